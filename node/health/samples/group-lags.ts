/**
 * The lag of the groups that this node coordinates. Metric families cannot wait for other nodes, so
 * a scrape first awaits `refresh` and the families then read its results.
 */

import type { Clock } from '../../../base/clock.ts'
import { unlessLate } from '../../../base/clock.ts'
import { Slices } from '../../../base/slices.ts'
import { VERIFY_PREFIX } from '../../../base/wire/topic-names.ts'
import type { GroupSnapshot } from '../../../kafka/coordinator/group/group-reads.ts'
import type { NodeView } from '../../node-view.ts'
import type { PartitionLag } from './cluster-lags.ts'

/** After this long, a scrape uses the previous results of the groups that are not measured yet. */
const TIMEOUT_MS = 3000
const OFFSETS_PER_BATCH = 1000
/** A share group counts as this many offsets, because its own are read from other nodes. */
const SHARE_GROUP_COST = 32
const FIELDS = 4

/** NaN means that no replica of the partition has provided a value. */
type Measurement = [partition: number, offset: number, records: number, oldestMs: number]

/** The lag of one group in one topic. */
export class TopicLag {
  readonly group: string
  readonly topic: string
  readonly isShared: boolean
  /** The measurements one after another, which take a fraction of the memory of objects. */
  readonly #values: number[]

  constructor({ groupId, kind }: GroupSnapshot, topic: string, all: readonly Measurement[]) {
    this.group = groupId
    this.topic = topic
    this.isShared = kind === 'share'
    this.#values = all.flat().slice()
  }

  *partitions(): Generator<Measurement> {
    for (let at = 0; at < this.#values.length; at += FIELDS) {
      yield this.#values.slice(at, at + FIELDS) as Measurement
    }
  }

  /** The unread records, or undefined if they are known in no partition. */
  get records(): number | undefined {
    let sum: number | undefined
    for (const [, , records] of this.partitions()) if (records >= 0) sum = (sum ?? 0) + records
    return sum
  }

  /** Returns the age of the oldest unread record: 0 if there is none, undefined if unknown. */
  ageMs(nowMs: number): number | undefined {
    let most: number | undefined
    for (const [, , records, oldestMs] of this.partitions()) {
      const ageMs = records === 0 ? 0 : nowMs - oldestMs
      if (!Number.isNaN(ageMs)) most = Math.max(most ?? 0, ageMs)
    }
    return most
  }
}

type MeasuredNode = Pick<NodeView, 'census' | 'lags' | 'groups'>

export class GroupLags {
  readonly #node: MeasuredNode
  readonly #clock: Clock
  readonly #groups = new Map<string, readonly TopicLag[]>()
  #refreshing: Promise<void> | undefined

  constructor(node: MeasuredNode, clock: Clock) {
    this.#node = node
    this.#clock = clock
  }

  *all(): Generator<TopicLag> {
    for (const id of this.#node.census.latest.reported.keys()) yield* this.#groups.get(id) ?? []
  }

  /** Takes a census, and measures the reported groups. Concurrent calls share that work. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = undefined
    })
    return unlessLate(this.#clock, TIMEOUT_MS, this.#refreshing)
  }

  async #refresh(): Promise<void> {
    const { reported } = await this.#node.census.take()
    const slices = new Slices(this.#clock)
    await slices.each(this.#groups.keys(), (id) => reported.has(id) || this.#groups.delete(id))
    const batch: GroupSnapshot[] = []
    let cost = 0
    for (const id of reported.keys()) {
      const group = this.#node.groups.monitoredSnapshot(id)
      if (slices.isOver()) await slices.rest()
      // `odradek cluster verify` does not commit all that it writes, which must raise no lag alert.
      if (group === undefined || id.startsWith(VERIFY_PREFIX)) {
        this.#groups.delete(id)
        continue
      }
      batch.push(group)
      cost += group.kind === 'share' ? SHARE_GROUP_COST : 1 + group.offsets.length
      if (cost < OFFSETS_PER_BATCH) continue
      cost = 0
      await this.#measure(batch.splice(0))
    }
    await this.#measure(batch)
  }

  async #measure(groups: readonly GroupSnapshot[]): Promise<void> {
    await Promise.all([
      this.#measureConsumers(groups.filter(({ kind }) => kind !== 'share')),
      ...groups.filter(({ kind }) => kind === 'share').map((one) => this.#measureQueue(one)),
    ])
  }

  async #measureConsumers(groups: readonly GroupSnapshot[]): Promise<void> {
    const lags = await this.#node.lags.measure(groups.flatMap(({ offsets }) => offsets))
    let next = 0
    for (const group of groups) {
      const rows = group.offsets.map(({ topic, partition, offset }): [string, Measurement] => {
        const lag = lags[next++]!
        const records = lag.isKnown ? lag.records + lag.blockedRecords : Number.NaN
        return [topic, [partition, offset, records, this.#oldestMsOf(lag)]]
      })
      this.#store(group, rows)
    }
  }

  #oldestMsOf({ records, blockedRecords, blockedMs, oldestTimestampMs }: PartitionLag): number {
    if (records === 0 && blockedRecords > 0) return this.#clock.nowMs() - blockedMs
    return oldestTimestampMs < 0 ? Number.NaN : oldestTimestampMs
  }

  async #measureQueue(group: GroupSnapshot): Promise<void> {
    const positions = await this.#node.groups.share.positions(group.groupId)
    const rows = positions.map((one): [string, Measurement] => {
      if (one.lag < 0) return [one.topic, [one.partition, 0, Number.NaN, Number.NaN]]
      const oldestMs = one.oldestTimestampMs < 0 ? Infinity : one.oldestTimestampMs
      return [one.topic, [one.partition, 0, one.lag, oldestMs]]
    })
    this.#store(group, rows)
  }

  #store(group: GroupSnapshot, rows: readonly [topic: string, Measurement][]): void {
    const before = this.#groups.get(group.groupId)
    const topics = [...Map.groupBy(rows, ([topic]) => topic)].map(([topic, some]) => {
      let known: Map<number, Measurement[]> | undefined
      const measurements = some.map(([, measurement]): Measurement => {
        const [partition, offset, records] = measurement
        if (records >= 0) return measurement
        // An offline partition keeps its last lag, less what the group has committed since.
        known ??= Map.groupBy(
          [...(before?.find((one) => one.topic === topic)?.partitions() ?? [])],
          ([index]) => index,
        )
        const [, oldOffset, oldRecords, oldestMs] = known.get(partition)?.[0] ?? measurement
        return [partition, offset, Math.max(0, oldRecords - (offset - oldOffset)), oldestMs]
      })
      return new TopicLag(group, topic, measurements)
    })
    this.#groups.set(group.groupId, topics)
  }
}
