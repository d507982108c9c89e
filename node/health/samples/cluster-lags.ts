/**
 * Consumer lag across the cluster. A group's coordinator knows the committed offsets but may host
 * none of the partitions, so it sends each offset to the partition's leader, which measures the
 * lag.
 */

import type { Clock } from '../../../base/clock.ts'
import { unlessLate } from '../../../base/clock.ts'
import type { RpcPeer } from '../../../base/rpc.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { lagRequest, lagResponse } from '../../../proto/codecs.ts'
import type { CommittedPosition, PartitionLag } from '../../../proto/generated/messages.ts'
import { CLUSTER_LAG } from '../../../proto/methods.ts'
import { type CallRoute, callRoute, unlessFailed } from '../../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../../peers/hello.ts'
import { PAST_END, type PartitionLags, UNKNOWN_LAG } from './partition-lags.ts'

export type { CommittedPosition, PartitionLag } from '../../../proto/generated/messages.ts'

/** Limits how long a stalled leader or disk can delay a scrape, for each of two attempts. */
const TIMEOUT_MS = 1000
const REQUEST_POSITIONS_MAX = 5000

export interface ClusterLagsDeps {
  readonly self: SelfIdentity
  readonly clock: Clock
  readonly local: Pick<PartitionLags, 'measure' | 'measureWaiting'>
  image(): MetadataImage
  peer(nodeId: number): RpcPeer
}

function pastEnd({ topic, partition }: Omit<CommittedPosition, 'offset'>): CommittedPosition {
  return { topic, partition, offset: PAST_END }
}

export class ClusterLags {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: ClusterLagsDeps

  constructor(deps: ClusterLagsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [lagRequest, lagResponse], async (request) => ({
      lags: await this.#ask(deps.self.nodeId, request.positions, request.shareGroup),
    }))
  }

  /**
   * Returns one result for each position, in the same order. If a leader does not respond, another
   * in-sync replica is asked. The lag is unknown if that fails too.
   */
  async measure(positions: readonly CommittedPosition[]): Promise<PartitionLag[]> {
    const { image, self } = this.#deps
    const { topics } = image()
    const lags = positions.map(() => UNKNOWN_LAG)
    const states = positions.map(({ topic, partition }) => topics.get(topic)?.partitions[partition])
    await this.#fill(positions, lags, (at) => states[at]?.leader)
    await this.#fill(positions, lags, (at) => {
      const state = states[at]
      const followers = state?.isr.filter((id) => id !== state.leader) ?? []
      return followers.includes(self.nodeId) ? self.nodeId : followers[0]
    })
    return lags
  }

  /** Returns 0 for a partition that no replica has reported on. */
  async logStartOffsets(
    partitions: readonly Omit<CommittedPosition, 'offset'>[],
  ): Promise<number[]> {
    const lags = await this.measure(partitions.map(pastEnd))
    return lags.map(({ isKnown, startOffset }) => (isKnown ? startOffset : 0))
  }

  /**
   * Returns the end offset of each empty partition, and undefined for the others. Only leaders are
   * asked, because a follower may lack records.
   */
  async emptyOffsets(
    partitions: readonly Omit<CommittedPosition, 'offset'>[],
  ): Promise<(number | undefined)[]> {
    const { topics } = this.#deps.image()
    const lags = partitions.map(() => UNKNOWN_LAG)
    const leaders = partitions.map(({ topic, partition }) => {
      const state = topics.get(topic)?.partitions[partition]
      // A partition that is being restored has yet to receive its old records.
      return (state?.restore?.stage ?? 'done') === 'done' ? state?.leader : undefined
    })
    await this.#fill(partitions.map(pastEnd), lags, (at) => leaders[at])
    return lags.map(({ isKnown, startOffset, endOffset }) =>
      isKnown && startOffset === endOffset ? endOffset : undefined,
    )
  }

  /** Asks the leaders for the records after these start offsets that no member has received. */
  async measureWaiting(
    positions: readonly CommittedPosition[],
    shareGroup: string,
  ): Promise<PartitionLag[]> {
    const { topics } = this.#deps.image()
    const lags = positions.map(() => UNKNOWN_LAG)
    const leaders = positions.map((one) => topics.get(one.topic)?.partitions[one.partition]?.leader)
    await this.#fill(positions, lags, (at) => leaders[at], shareGroup)
    return lags
  }

  /** Asks the chosen node for each lag that is still unknown. */
  async #fill(
    positions: readonly CommittedPosition[],
    lags: PartitionLag[],
    nodeOf: (at: number) => number | undefined,
    shareGroup = '',
  ): Promise<void> {
    const requests: { nodeId: number; slots: number[] }[] = []
    const filling = new Map<number, number[]>()
    lags.forEach(({ isKnown }, at) => {
      const nodeId = isKnown ? -1 : (nodeOf(at) ?? -1)
      if (nodeId < 0) return
      let slots = filling.get(nodeId)
      if (slots === undefined || slots.length === REQUEST_POSITIONS_MAX) {
        slots = []
        filling.set(nodeId, slots)
        requests.push({ nodeId, slots })
      }
      slots.push(at)
    })
    await Promise.all(
      requests.map(async ({ nodeId, slots }) => {
        const asked = slots.map((at) => positions[at]!)
        const results = await unlessLate(
          this.#deps.clock,
          TIMEOUT_MS,
          this.#ask(nodeId, asked, shareGroup),
        )
        for (const [i, at] of slots.entries()) lags[at] = results?.[i] ?? UNKNOWN_LAG
      }),
    )
  }

  async #ask(
    nodeId: number,
    positions: readonly CommittedPosition[],
    shareGroup: string,
  ): Promise<readonly PartitionLag[]> {
    const { self, local, peer } = this.#deps
    if (nodeId === self.nodeId) {
      return shareGroup === ''
        ? local.measure(positions)
        : local.measureWaiting(positions, shareGroup)
    }
    const request = lagRequest.encode({ hello: helloOf(self, nodeId), positions, shareGroup })
    const call = async () =>
      lagResponse.decode(await peer(nodeId).call(CLUSTER_LAG, request, TIMEOUT_MS))
    return (await unlessFailed(call))?.lags ?? []
  }
}
