/**
 * The call with which the controller announces planned handovers to a leader, and learns whether
 * the successors have every acknowledged record.
 */
import { type Clock, delay } from '../../base/clock.ts'
import { RpcError, type RpcPeer } from '../../base/rpc.ts'
import type { AnnounceHandovers } from '../../kafka/metadata/partitions/planned-handovers.ts'
import { handoverRequest, handoverResponse, ProtocolError } from '../../proto/codecs.ts'
import type { PartitionHandover } from '../../proto/generated/messages.ts'
import { CLUSTER_HANDOVER } from '../../proto/methods.ts'
import type { Partition } from '../../replication/partition.ts'
import { type CallRoute, callRoute } from '../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../peers/hello.ts'

/** The pauses between the leader's checks. After the last one, the controller decides again. */
const PAUSES_MS = [1, 2, 4, 8, 15]

export interface HandoverCallsDeps {
  readonly self: SelfIdentity
  readonly clock: Clock
  peer(nodeId: number): RpcPeer
  replica(topicId: string, index: number): Partition | undefined
}

export class HandoverCalls {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: HandoverCallsDeps

  constructor(deps: HandoverCallsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [handoverRequest, handoverResponse], async (request) => ({
      isReplicated: await this.#prepare(request.partitions),
    }))
  }

  readonly announce: AnnounceHandovers = async (leaderId, partitions, timeoutMs) => {
    const { self, peer } = this.#deps
    if (leaderId === self.nodeId) return this.#prepare(partitions)
    const request = handoverRequest.encode({ hello: helloOf(self, leaderId), partitions })
    try {
      const response = await peer(leaderId).call(CLUSTER_HANDOVER, request, timeoutMs)
      return handoverResponse.decode(response).isReplicated
    } catch (error) {
      if (!(error instanceof RpcError || error instanceof ProtocolError)) throw error
      return undefined
    }
  }

  async #prepare(handovers: readonly PartitionHandover[]): Promise<boolean[]> {
    let results = handovers.map((one) => this.#announceLocally(one))
    for (const pauseMs of PAUSES_MS) {
      if (!results.includes(false)) break
      await delay(this.#deps.clock, pauseMs)
      results = handovers.map((one) => this.#announceLocally(one))
    }
    return results
  }

  #announceLocally({ topicId, partition, leaderEpoch, successorId }: PartitionHandover): boolean {
    const replica = this.#deps.replica(topicId, partition)
    if (replica?.leader?.epoch !== leaderEpoch) return false
    return replica.successors.announce(successorId, replica.leader, replica)
  }
}
