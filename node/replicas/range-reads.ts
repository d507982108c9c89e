/** The call with which a replica obtains a range of offsets from another one, to repair its log. */
import { RpcError, type RpcIdentity, type RpcPeer } from '../../base/rpc.ts'
import type { RangeCopy, RangeRequest } from '../../log/repair/range-messages.ts'
import { ProtocolError, readRangeRequest, readRangeResponse } from '../../proto/codecs.ts'
import { CLUSTER_RANGE } from '../../proto/methods.ts'
import { noCopy } from '../../replication/repair/range-copy.ts'
import { ANY_NODE, helloOf, rejectionReason, type SelfIdentity } from '../peers/hello.ts'

const TIMEOUT_MS = 3000

export interface RangeReadsDeps {
  readonly self: SelfIdentity
  peer(nodeId: number): RpcPeer
  /** Reads from this node's log. Undefined while the node is still starting. */
  copy(range: RangeRequest): Promise<RangeCopy> | undefined
}

export class RangeReads {
  readonly #deps: RangeReadsDeps

  constructor(deps: RangeReadsDeps) {
    this.#deps = deps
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
      // UNSUPPORTED makes the caller fall back to the replication stream, which also works for a
      // batch that is too large for a call.
      const isUnsupported = error.code === 'denied' || error.code === 'too-large'
      return noCopy(isUnsupported ? 'UNSUPPORTED' : 'UNAVAILABLE')
    }
  }

  /** Handles a peer's request. Rejects nodes of another cluster with RpcError. */
  async answer(bytes: Buffer, identity?: RpcIdentity): Promise<Uint8Array> {
    const { self } = this.#deps
    const { hello, ...range } = readRangeRequest.decode(bytes)
    const rejection =
      hello === null
        ? 'the request has no handshake that identifies the sending node'
        : rejectionReason(self, hello, { identity })
    // Do not use the code 'denied', which the caller interprets as a release without this call.
    if (rejection !== undefined) throw new RpcError('unavailable', rejection)
    const copy = await this.#deps.copy(range)
    return readRangeResponse.encode({
      hello: helloOf(self, hello?.nodeId ?? ANY_NODE),
      ...(copy ?? noCopy('UNAVAILABLE')),
    })
  }
}
