/** The call with which a replica obtains a range of offsets from another one, to repair its log. */

import { RpcError, type RpcPeer } from '../../base/rpc.ts'
import { ProtocolError, readRangeRequest, readRangeResponse } from '../../proto/codecs.ts'
import type { ReadRangeRequest } from '../../proto/generated/messages.ts'
import { CLUSTER_RANGE } from '../../proto/methods.ts'
import { noCopy } from '../../replication/repair/range-copy.ts'
import type { RangeCopy, RangeRequest } from '../../storage/log/repair/range-messages.ts'
import { type CallRoute, callRoute } from '../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../peers/hello.ts'

const TIMEOUT_MS = 3000

export interface RangeReadsDeps {
  readonly self: SelfIdentity
  peer(nodeId: number): RpcPeer
  /** Reads from this node's log. Undefined while the node is still starting. */
  copy(range: RangeRequest): Promise<RangeCopy> | undefined
}

export class RangeReads {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: RangeReadsDeps

  constructor(deps: RangeReadsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [readRangeRequest, readRangeResponse], (request) =>
      this.#answer(request),
    )
  }

  async read(nodeId: number, range: RangeRequest): Promise<RangeCopy> {
    const { self, peer } = this.#deps
    const request = readRangeRequest.encode({ hello: helloOf(self, nodeId), ...range })
    try {
      const response = readRangeResponse.decode(
        await peer(nodeId).call(CLUSTER_RANGE, request, TIMEOUT_MS),
      )
      return { ...response, records: Buffer.from(response.records) }
    } catch (error) {
      if (error instanceof ProtocolError) return noCopy('UNAVAILABLE')
      if (!(error instanceof RpcError)) throw error
      // UNSUPPORTED makes the caller fall back to the replication stream.
      return noCopy(error.code === 'too-large' ? 'UNSUPPORTED' : 'UNAVAILABLE')
    }
  }

  async #answer({ hello: _, ...range }: ReadRangeRequest) {
    return (await this.#deps.copy(range)) ?? noCopy('UNAVAILABLE')
  }
}
