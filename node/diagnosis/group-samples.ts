/** Samples the groups that this node coordinates. A group's history restarts when it moves. */

import type { Clock } from '../../base/clock.ts'
import { groupBy } from '../../base/group-by.ts'
import { NONE } from '../../base/wire/errors.ts'
import { isReplayGroup } from '../../base/wire/queue/replay-groups.ts'
import { groupSettingValue } from '../../kafka/config/group-values.ts'
import type { GroupSnapshot, RebalanceEntry } from '../../kafka/coordinator/group/group-reads.ts'
import { overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import type { Finding } from '../health/findings.ts'
import type { Guarded } from '../health/visibility.ts'
import type { NodeView } from '../node-view.ts'
import type { LagTrend } from './lag-trend.ts'
import { lagTrendOf, NO_TREND, type Progress } from './lag-trend.ts'
import { rebalanceStorms, STORM_WINDOW_MS } from './rules/rebalance-storm.ts'
import { type Owner, stuckConsumers, stuckQueues } from './rules/stuck-consumer.ts'
import { DeletedRecords, type Reading, staleConsumers } from './rules/unread-records.ts'
import { HOUR_MS, Series } from './series.ts'
import { Waits } from './waits.ts'

/** Bounds the work and memory of sampling. With more offsets than this, the groups take turns. */
const OFFSETS_PER_SAMPLE = 1000
/** A share group counts as this many offsets, because its own are read from other nodes. */
const SHARE_GROUP_COST = 20
const REBALANCES_MAX = 200
/** A group that is empty for less than this has not been stopped. */
const REJOIN_MS = 30_000
/** Without `--group`, Kafka's console consumer makes up such a name and never commits. */
const THROWAWAY_GROUP = /^console-consumer-\d+$/

interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

interface Position extends TopicPartition {
  readonly offset: number
}

/** A group's offset in one partition. NaN means that a value is unknown. */
interface Measured extends Reading {
  /** The age of the oldest unread record, or undefined if it is not known. */
  readonly ageMs: number | undefined
  /** False if the offset is only a baseline. */
  readonly isCommitted: boolean
  /** The jobs after a share group's start offset that are finished. */
  readonly finishedCount?: number
  /** The age at which a share group's jobs become due, which is infinite during a pause. */
  readonly delayMs?: number
  readonly rateIntervalMs?: number
}

function ageOf(lag: number, timestampMs: number, nowMs: number): number | undefined {
  if (lag === 0) return 0
  return timestampMs < 0 ? undefined : Math.max(0, nowMs - timestampMs)
}

const keyOf = (topic: string, partition: number) => `${topic}/${partition}`

class GroupHistory {
  topics = new Map<string, Progress>()
  findings: readonly Guarded<Finding>[] = []
  hasMembers = false
  assignedTopics: readonly string[] = []
  /** Where each assigned partition without a committed offset ended when it was first seen. */
  baselines = new Map<string, Position>()
  uncommitted: readonly Measured[] = []
  readonly #deleted = new DeletedRecords()
  #offsets = new Map<string, number>()
  readonly #waits = new Waits()
  #rebalances: readonly RebalanceEntry[] = []

  add(group: GroupSnapshot, offsets: readonly Measured[], atMs: number, wallMs: number): void {
    const { groupId, rebalances } = group
    this.hasMembers = group.members.length > 0
    const assigned = group.members.flatMap(({ assignment }) => assignment ?? [])
    this.assignedTopics = [...new Set(assigned.map(({ topic }) => topic))]
    const committed = offsets.filter(({ isCommitted }) => isCommitted)
    this.#addProgress(committed, atMs)
    this.uncommitted = offsets.filter(({ isCommitted, lag }) => !isCommitted && lag >= 0)
    // The coordinator keeps too few causes to cover the storm of a large group.
    const forgotten = this.#rebalances.filter((one) => one.atMs < (rebalances[0]?.atMs ?? 0))
    this.#rebalances = [...forgotten.map(ended), ...rebalances]
      .filter((one) => one.atMs + (one.durationMs ?? Infinity) > wallMs - STORM_WINDOW_MS)
      .slice(-REBALANCES_MAX)
    this.findings = [
      ...this.#deleted.update(groupId, committed, atMs),
      ...staleConsumers(groupId, committed),
      ...(group.kind === 'share'
        ? this.#stuckQueues(group, offsets, atMs)
        : this.#stuckConsumers(group, offsets, atMs, wallMs)),
      ...rebalanceStorms(groupId, this.#rebalances, wallMs),
    ]
  }

  #addProgress(offsets: readonly Measured[], atMs: number): void {
    const totals = new Map<string, { lag: number; advance: number }>()
    for (const { topic, partition, offset, lag } of offsets) {
      const total = totals.get(topic) ?? { lag: 0, advance: 0 }
      totals.set(topic, total)
      total.lag += lag
      const before = this.#offsets.get(keyOf(topic, partition)) ?? offset
      if (offset > before) total.advance += offset - before
    }
    this.#offsets = new Map(offsets.map((one) => [keyOf(one.topic, one.partition), one.offset]))
    const known = this.topics
    this.topics = new Map()
    for (const [topic, { lag, advance }] of totals) {
      const progress = known.get(topic) ?? {
        lag: new Series(HOUR_MS),
        consumed: new Series(HOUR_MS),
      }
      progress.lag.add(atMs, lag)
      progress.consumed.add(atMs, (progress.consumed.latest || 0) + advance)
      this.topics.set(topic, progress)
    }
  }

  #stuckConsumers(
    group: GroupSnapshot,
    offsets: readonly Measured[],
    atMs: number,
    wallMs: number,
  ) {
    const assigned = assignmentsOf(group)
    const observed = offsets.map((one) => {
      const key = keyOf(one.topic, one.partition)
      const owner = assigned.get(key)?.owner
      // A record that crashes each owner in turn causes rebalances, which must not end the wait.
      const isAssigned =
        owner !== undefined || (isRebalancing(group, wallMs) && this.#waits.isWaiting(key))
      const mark = one.isCommitted ? one.offset : -1
      return { ...one, key, owner, mark, isWaiting: isAssigned && one.lag > 0 }
    })
    const waits = this.#waits.update(observed, atMs)
    return stuckConsumers({ group: group.groupId, waits, commitDelaysMs: this.#waits.delaysMs })
  }

  /** One slow job holds back a start offset, so any finished job of the topic is progress. */
  #stuckQueues({ groupId, members }: GroupSnapshot, offsets: readonly Measured[], atMs: number) {
    const observed = [...groupBy(offsets, ({ topic }) => topic)].map(([key, partitions]) => {
      const workers = members.filter((one) => one.assignment?.some(({ topic }) => topic === key))
      const lag = partitions.reduce((sum, one) => sum + one.lag, 0)
      const mark = partitions.reduce((sum, one) => sum + one.offset + (one.finishedCount ?? 0), 0)
      const largest = partitions.reduce((most, one) => (one.lag > most.lag ? one : most))
      const isDue = partitions.some(({ ageMs = 0, delayMs = 0 }) => ageMs >= delayMs)
      // Up to one job per worker may be a long job with nothing waiting behind it.
      const isWaiting = workers.length > 0 && lag > workers.length && isDue
      return { ...largest, key, workers, lag, mark, isWaiting }
    })
    return stuckQueues(groupId, this.#waits.update(observed, atMs), this.#waits.delaysMs)
  }
}

/** A cause that the coordinator has forgotten will never be given its duration. */
const ended = (entry: RebalanceEntry) => ({ ...entry, durationMs: entry.durationMs ?? 0 })

/** KafkaJS leaves its group when a handler keeps failing, and librdkafka after a poll timeout. */
function isRebalancing({ members, state, rebalances }: GroupSnapshot, wallMs: number): boolean {
  if (members.length > 0) return state !== 'Stable'
  return wallMs - (rebalances.at(-1)?.atMs ?? 0) < REJOIN_MS
}

function assignmentsOf({ members }: GroupSnapshot): Map<string, TopicPartition & { owner: Owner }> {
  const assigned = new Map<string, TopicPartition & { owner: Owner }>()
  for (const owner of members) {
    for (const { topic, partitions } of owner.assignment ?? []) {
      for (const partition of partitions) {
        assigned.set(keyOf(topic, partition), { topic, partition, owner })
      }
    }
  }
  return assigned
}

const partitionCountOf = (group: GroupSnapshot) =>
  Math.max(group.offsets.length, assignmentsOf(group).size)

/** The partitions that are assigned, or were before the current rebalance, and have no commit. */
function uncommittedOf(
  group: GroupSnapshot,
  before: GroupHistory['baselines'],
  wallMs: number,
): Map<string, TopicPartition> {
  if (group.kind === 'share' || THROWAWAY_GROUP.test(group.groupId)) return new Map()
  const places = new Map<string, TopicPartition>([
    ...(isRebalancing(group, wallMs) ? before : []),
    ...assignmentsOf(group),
  ])
  for (const { topic, partition } of group.offsets) places.delete(keyOf(topic, partition))
  return places
}

export class GroupSamples {
  readonly #node: Pick<NodeView, 'groups' | 'lags' | 'quorum' | 'settings'>
  readonly #clock: Clock
  readonly #histories = new Map<string, GroupHistory>()
  /** The groups that have not had their turn in this round. */
  #due: string[] = []

  constructor(node: Pick<NodeView, 'groups' | 'lags' | 'quorum' | 'settings'>, clock: Clock) {
    this.#node = node
    this.#clock = clock
  }

  async sample(atMs: number): Promise<void> {
    const groups = this.#nextGroups()
    const histories = groups.map(({ groupId }) => {
      const history = this.#histories.get(groupId) ?? new GroupHistory()
      this.#histories.set(groupId, history)
      return history
    })
    await this.#updateBaselines(groups, histories)
    const positions = groups.map(({ offsets }, at) => [
      ...offsets,
      ...histories[at]!.baselines.values(),
    ])
    const [lags, shared] = await Promise.all([
      this.#node.lags.measure(positions.flat()),
      Promise.all(groups.map((group) => this.#shareOffsetsOf(group))),
    ])
    const wallMs = this.#clock.nowMs()
    let next = 0
    for (const [at, group] of groups.entries()) {
      let commits: GroupSnapshot['offsets'] | undefined
      const latest = (topic: string, partition: number) => {
        commits ??= this.#node.groups.groupSnapshot(group.groupId)?.offsets
        return (
          commits?.find((one) => one.topic === topic && one.partition === partition)?.offset ?? -1
        )
      }
      const measured = positions[at]!.map(({ topic, partition, offset }, index) => {
        const { isKnown, records, oldestTimestampMs, endOffset, ...log } = lags[next++]!
        const lag = isKnown ? records : Number.NaN
        const ageMs = ageOf(lag, oldestTimestampMs, wallMs)
        // A streams application may commit and delete its records during the measurement.
        const isOutdated = log.startOffset > offset && latest(topic, partition) >= log.startOffset
        const startOffset = isOutdated ? offset : log.startOffset
        const isCommitted = index < group.offsets.length
        return { topic, partition, offset, isCommitted, lag, ageMs, startOffset, endOffset }
      })
      histories[at]!.add(group, [...measured, ...shared[at]!], atMs, wallMs)
    }
  }

  /**
   * A broker does not know whether a consumer without a committed offset starts at the oldest or
   * the newest record. Only the records that arrive after the assignment are certainly its work.
   */
  async #updateBaselines(groups: readonly GroupSnapshot[], histories: readonly GroupHistory[]) {
    const added: (TopicPartition & { key: string; history: GroupHistory })[] = []
    for (const [at, history] of histories.entries()) {
      const places = uncommittedOf(groups[at]!, history.baselines, this.#clock.nowMs())
      history.baselines = new Map([...history.baselines].filter(([key]) => places.has(key)))
      for (const [key, { topic, partition }] of places) {
        if (!history.baselines.has(key)) added.push({ topic, partition, key, history })
      }
    }
    const ends = await this.#node.lags.highWatermarks(added)
    for (const [at, { topic, partition, key, history }] of added.entries()) {
      const offset = ends[at]
      if (offset !== undefined) history.baselines.set(key, { topic, partition, offset })
    }
  }

  /** A share group has start offsets instead of committed ones, and measures its own lag. */
  async #shareOffsetsOf({ groupId, kind, members }: GroupSnapshot): Promise<Measured[]> {
    if (kind !== 'share') return []
    const positions = await this.#node.groups.share.positions(groupId)
    // The leader counts deleted records when a member fetches, and then skips them.
    const idle = members.length === 0 ? positions : []
    const logs = await this.#node.lags.measure(
      idle.map(({ topic, partition, startOffset: offset }) => ({ topic, partition, offset })),
    )
    return positions.flatMap((position, at) => {
      const { topic, partition, startOffset, finishedCount, lag, errorCode } = position
      const ageMs = ageOf(lag, position.oldestTimestampMs, this.#clock.nowMs())
      const log = { startOffset: logs[at]?.startOffset ?? 0, endOffset: logs[at]?.endOffset ?? 0 }
      const pace = this.#paceOf(groupId, topic)
      const place = { topic, partition, ageMs, isCommitted: true, ...log, ...pace }
      if (errorCode !== NONE) return [{ ...place, offset: Number.NaN, lag: Number.NaN }]
      // No member has fetched from a partition without a start offset.
      if (startOffset < 0) return []
      return [{ ...place, offset: startOffset, finishedCount, lag: lag < 0 ? Number.NaN : lag }]
    })
  }

  #paceOf(groupId: string, topic: string): Pick<Measured, 'delayMs' | 'rateIntervalMs'> {
    const overrides = overridesOf(this.#node.quorum.image, RESOURCE.group, groupId)
    const text = (name: string) => groupSettingValue(name, overrides, this.#node.settings, topic)
    if (text('share.paused').toLowerCase() === 'true') return { delayMs: Infinity }
    const isLimited = Number(text('share.rate.limit.records')) > 0
    const rateIntervalMs = isLimited ? Number(text('share.rate.limit.interval.ms')) : 0
    return { rateIntervalMs, delayMs: Number(text('share.delivery.delay.ms')) }
  }

  *findings(): Generator<Guarded<Finding>> {
    for (const { findings } of this.#histories.values()) yield* findings
  }

  /** Counts the records of the assigned partitions in which a group has no committed offset. */
  *uncommitted(): Generator<{ group: string; topic: string; records: number }> {
    for (const [group, { uncommitted }] of this.#histories) {
      for (const [topic, some] of groupBy(uncommitted, (one) => one.topic)) {
        const counts = some.map((one) => one.lag + Math.max(0, one.offset - one.startOffset))
        yield { group, topic, records: counts.reduce((sum, count) => sum + count) }
      }
    }
  }

  /** The topics that are assigned to the members of groups. */
  *consumedTopics(): Generator<string> {
    for (const { assignedTopics } of this.#histories.values()) yield* assignedTopics
  }

  trend(group: string, isVisible: (topic: string) => boolean): LagTrend {
    const history = this.#histories.get(group)
    if (history === undefined) return NO_TREND
    return lagTrendOf({
      topics: [...history.topics].filter(([topic]) => isVisible(topic)).map(([, one]) => one),
      hasMembers: history.hasMembers,
      isStuck: history.findings.some(
        ({ kind, subject }) => kind === 'stuck-consumer' && isVisible(subject.topic!),
      ),
      wallOffsetMs: this.#clock.nowMs() - this.#clock.monotonicMs(),
    })
  }

  #nextGroups(): GroupSnapshot[] {
    if (this.#due.length === 0) {
      const ids = new Set(Array.from(this.#node.groups.stats(), ({ groupId }) => groupId))
      for (const id of this.#histories.keys()) if (!ids.has(id)) this.#histories.delete(id)
      this.#due = [...ids]
    }
    const groups: GroupSnapshot[] = []
    for (let budget = OFFSETS_PER_SAMPLE; budget > 0 && this.#due.length > 0; ) {
      const group = this.#node.groups.groupSnapshot(this.#due.pop()!)
      if (group === undefined || recordsReplays(group, this.#node)) continue
      groups.push({ ...group, offsets: group.offsets.filter(({ offset }) => offset >= 0) })
      budget -= group.kind === 'share' ? SHARE_GROUP_COST : Math.max(1, partitionCountOf(group))
    }
    return groups
  }
}

/** Returns true for a group whose offsets only record which dead letters were replayed. */
export function recordsReplays(
  { groupId, protocolType, offsets }: GroupSnapshot,
  { quorum }: Pick<NodeView, 'quorum'>,
): boolean {
  const hasOffsetsOf = (name: string) => offsets.some(({ topic }) => topic === name)
  const group = { groupId, protocolType, hasOffsetsOf }
  return isReplayGroup(group, (name) => quorum.image.topics.has(name))
}
