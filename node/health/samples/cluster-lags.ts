/**
 * Consumer lag across the cluster. A group's coordinator knows the committed offsets but may host
 * none of the partitions, so it sends each offset to the partition's leader, which measures the
 * lag.
 */

import type { Clock } from '../../../base/clock.ts'
import { RpcError, type RpcPeer } from '../../../base/rpc.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { lagRequest, lagResponse, ProtocolError } from '../../../proto/codecs.ts'
import type {
  CommittedPosition,
  LagRequest,
  PartitionLag,
} from '../../../proto/generated/messages.ts'
import { CLUSTER_LAG } from '../../../proto/methods.ts'
import { type CallRoute, callRoute } from '../../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../../peers/hello.ts'
import { type LogEnds, NEWEST_EPOCH } from '../../replicas/log-ends.ts'
import { type PartitionLags, UNKNOWN_LAG } from './partition-lags.ts'

export type { CommittedPosition, PartitionLag } from '../../../proto/generated/messages.ts'

/** Limits how long a stalled leader or disk can delay a scrape, for each of two attempts. */
const TIMEOUT_MS = 1000
const REQUEST_POSITIONS_MAX = 5000

export interface ClusterLagsDeps {
  readonly self: SelfIdentity
  readonly clock: Clock
  readonly local: Pick<PartitionLags, 'measure' | 'measureWaiting'>
  readonly logEnds: Pick<LogEnds, 'ask'>
  image(): MetadataImage
  peer(nodeId: number): RpcPeer
}

export class ClusterLags {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: ClusterLagsDeps

  constructor(deps: ClusterLagsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [lagRequest, lagResponse], (request) =>
      this.#answer(request),
    )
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

  /** Asks the leaders for the records after these start offsets that no member has received. */
  async measureWaiting(
    positions: readonly CommittedPosition[],
    shareGroup: string,
  ): Promise<PartitionLag[]> {
    const { topics } = this.#deps.image()
    const lags = positions.map(() => UNKNOWN_LAG)
    const leaders = positions.map((one) => topics.get(one.topic)?.partitions[one.partition]?.leader)
    await this.#fill(
      positions,
      lags,
      (at) => leaders[at],
      (id, some) => this.#ask(id, some, shareGroup),
    )
    return lags
  }

  /** Returns the high watermark of each partition, or undefined if its leader does not respond. */
  async highWatermarks(
    partitions: readonly Omit<CommittedPosition, 'offset'>[],
  ): Promise<(number | undefined)[]> {
    const { topics } = this.#deps.image()
    const positions = partitions.map(({ topic, partition }) => ({ topic, partition, offset: 0 }))
    const lags = positions.map(() => UNKNOWN_LAG)
    const leaders = positions.map((one) => topics.get(one.topic)?.partitions[one.partition]?.leader)
    const ask = this.#askHighWatermarks.bind(this)
    await this.#fill(positions, lags, (at) => leaders[at], ask)
    return lags.map(({ isKnown, records }) => (isKnown ? records : undefined))
  }

  async #answer({ positions, shareGroup }: LagRequest) {
    if (positions.length > REQUEST_POSITIONS_MAX) {
      throw new RpcError(
        'denied',
        `the request has ${positions.length} offsets; the limit is ${REQUEST_POSITIONS_MAX}`,
      )
    }
    return { lags: await this.#ask(this.#deps.self.nodeId, positions, shareGroup) }
  }

  /** Asks the chosen node for each lag that is still unknown. */
  async #fill(
    positions: readonly CommittedPosition[],
    lags: PartitionLag[],
    nodeOf: (at: number) => number | undefined,
    ask = this.#ask.bind(this),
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
        const results = await this.#withTimeout(ask(nodeId, asked))
        for (const [i, at] of slots.entries()) lags[at] = results[i] ?? UNKNOWN_LAG
      }),
    )
  }

  #withTimeout(results: Promise<readonly PartitionLag[]>): Promise<readonly PartitionLag[]> {
    return new Promise((resolve, reject) => {
      const timer = this.#deps.clock.after(TIMEOUT_MS, () => resolve([]))
      void results.then(resolve, reject).finally(() => timer.cancel())
    })
  }

  async #ask(
    nodeId: number,
    positions: readonly CommittedPosition[],
    shareGroup = '',
  ): Promise<readonly PartitionLag[]> {
    const { self, local, peer } = this.#deps
    if (nodeId === self.nodeId) {
      return shareGroup === ''
        ? local.measure(positions)
        : local.measureWaiting(positions, shareGroup)
    }
    const request = lagRequest.encode({ hello: helloOf(self, nodeId), positions, shareGroup })
    try {
      return lagResponse.decode(await peer(nodeId).call(CLUSTER_LAG, request, TIMEOUT_MS)).lags
    } catch (error) {
      if (!(error instanceof RpcError || error instanceof ProtocolError)) throw error
      return []
    }
  }

  async #askHighWatermarks(
    nodeId: number,
    positions: readonly CommittedPosition[],
  ): Promise<readonly PartitionLag[]> {
    const { logEnds, image } = this.#deps
    const { topics } = image()
    const questions = positions.map(({ topic, partition }) => {
      return { topicId: topics.get(topic)?.id ?? '', partition, epoch: NEWEST_EPOCH }
    })
    const ends = (await logEnds.ask(nodeId, questions)) ?? []
    return ends.map(({ state, highWatermark }, at) => {
      if (state !== 'LEADING') return UNKNOWN_LAG
      const records = Math.max(0, highWatermark - positions[at]!.offset)
      return { ...UNKNOWN_LAG, isKnown: true, records }
    })
  }
}
