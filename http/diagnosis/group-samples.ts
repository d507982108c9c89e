/** Samples the groups that this node coordinates. A group's history restarts when it moves. */
import type { Clock } from '../../base/clock.ts'
import type { GroupSnapshot, RebalanceEntry } from '../../coordinator/group/group-reads.ts'
import { isFailure } from '../../kafka/share-ports.ts'
import type { Node } from '../../node/node.ts'
import { NONE } from '../../wire/errors.ts'
import type { Finding, LagTrend } from '../api/diagnosis.ts'
import { lagTrendOf, NO_TREND, type Progress } from './lag-trend.ts'
import { rebalanceStorms, STORM_WINDOW_MS } from './rules/rebalance-storm.ts'
import { type Owner, stuckConsumers, type Wait } from './rules/stuck-consumer.ts'
import { HOUR_MS, Series } from './series.ts'
import type { Guarded } from './visibility.ts'

/** Bounds the work and memory of sampling. With more offsets than this, the groups take turns. */
const OFFSETS_PER_SAMPLE = 1000
/** A share group counts as this many offsets, because its own are read from other nodes. */
const SHARE_GROUP_COST = 20
const COMMIT_DELAYS_MAX = 5
const REBALANCES_MAX = 200

/** A group's offset in one partition. NaN means that a value is unknown. */
interface Measured {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly lag: number
}

interface Position {
  readonly offset: number
  /** Since when the partition has been assigned, with unread records, at this offset. */
  readonly waitingSinceMs: number | undefined
}

const keyOf = (topic: string, partition: number) => `${topic}/${partition}`

class GroupHistory {
  topics = new Map<string, Progress>()
  findings: readonly Guarded<Finding>[] = []
  hasMembers = false
  #positions = new Map<string, Position>()
  #commitDelaysMs: readonly number[] = []
  #rebalances: readonly RebalanceEntry[] = []

  add(group: GroupSnapshot, offsets: readonly Measured[], atMs: number, wallMs: number): void {
    const { groupId, rebalances } = group
    this.hasMembers = group.members.length > 0
    this.#addProgress(offsets, atMs)
    const waits = this.#updatePositions(group, offsets, atMs)
    // The coordinator keeps too few causes to cover the storm of a large group.
    const forgotten = this.#rebalances.filter((one) => one.atMs < (rebalances[0]?.atMs ?? 0))
    this.#rebalances = [...forgotten.map(ended), ...rebalances]
      .filter((one) => one.atMs + (one.durationMs ?? Infinity) > wallMs - STORM_WINDOW_MS)
      .slice(-REBALANCES_MAX)
    this.findings = [
      ...stuckConsumers({ group: groupId, waits, commitDelaysMs: this.#commitDelaysMs }),
      ...rebalanceStorms(groupId, this.#rebalances, wallMs),
    ]
  }

  #addProgress(offsets: readonly Measured[], atMs: number): void {
    const totals = new Map<string, { lag: number; advance: number }>()
    for (const { topic, partition, offset, lag } of offsets) {
      const total = totals.get(topic) ?? { lag: 0, advance: 0 }
      totals.set(topic, total)
      total.lag += lag
      const before = this.#positions.get(keyOf(topic, partition))?.offset ?? offset
      if (offset > before) total.advance += offset - before
    }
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

  #updatePositions(group: GroupSnapshot, offsets: readonly Measured[], atMs: number): Wait[] {
    const owners = ownersOf(group)
    const isRebalancing = this.hasMembers && group.state !== 'Stable'
    const known = this.#positions
    this.#positions = new Map()
    const waits: Wait[] = []
    let delayMs = -1
    for (const { topic, partition, offset, lag } of offsets) {
      const key = keyOf(topic, partition)
      const [before, owner] = [known.get(key), owners.get(key)]
      let sinceMs = before?.waitingSinceMs
      if (before !== undefined && before.offset !== offset) {
        delayMs = Math.max(delayMs, atMs - (sinceMs ?? atMs))
        sinceMs = undefined
      }
      // A record that crashes each owner in turn causes rebalances, which must not end the wait.
      const isAssigned = owner !== undefined || (isRebalancing && sinceMs !== undefined)
      const waitingSinceMs = isAssigned && lag > 0 ? (sinceMs ?? atMs) : undefined
      this.#positions.set(key, { offset, waitingSinceMs })
      if (waitingSinceMs === undefined) continue
      waits.push({ topic, partition, offset, lag, owner, waitedMs: atMs - waitingSinceMs })
    }
    if (delayMs >= 0) {
      this.#commitDelaysMs = [...this.#commitDelaysMs, delayMs].slice(-COMMIT_DELAYS_MAX)
    }
    return waits
  }
}

/** A cause that the coordinator has forgotten will never be given its duration. */
const ended = (entry: RebalanceEntry) => ({ ...entry, durationMs: entry.durationMs ?? 0 })

/** The partitions of a share group have no single owner, and one slow job holds back its offset. */
function ownersOf({ kind, members }: GroupSnapshot): Map<string, Owner> {
  const owners = new Map<string, Owner>()
  for (const member of kind === 'share' ? [] : members) {
    for (const { topic, partitions } of member.assignment ?? []) {
      for (const partition of partitions) owners.set(keyOf(topic, partition), member)
    }
  }
  return owners
}

export class GroupSamples {
  readonly #node: Pick<Node, 'groups' | 'lags'>
  readonly #clock: Clock
  readonly #histories = new Map<string, GroupHistory>()
  /** The groups that have not had their turn in this round. */
  #due: string[] = []

  constructor(node: Pick<Node, 'groups' | 'lags'>, clock: Clock) {
    this.#node = node
    this.#clock = clock
  }

  async sample(atMs: number): Promise<void> {
    const groups = this.#nextGroups()
    const [lags, shared] = await Promise.all([
      this.#node.lags.measure(groups.flatMap(({ offsets }) => offsets)),
      Promise.all(groups.map((group) => this.#shareOffsetsOf(group))),
    ])
    const wallMs = this.#clock.nowMs()
    let next = 0
    for (const [at, group] of groups.entries()) {
      const committed = group.offsets.map(({ topic, partition, offset }) => {
        const { isKnown, records } = lags[next++]!
        return { topic, partition, offset, lag: isKnown ? records : Number.NaN }
      })
      const history = this.#histories.get(group.groupId) ?? new GroupHistory()
      this.#histories.set(group.groupId, history)
      history.add(group, [...committed, ...shared[at]!], atMs, wallMs)
    }
  }

  /** A share group has start offsets instead of committed ones, and measures its own lag. */
  async #shareOffsetsOf({ groupId, kind }: GroupSnapshot): Promise<Measured[]> {
    if (kind !== 'share') return []
    const topics = await this.#node.groups.share.describeOffsets({ groupId, topics: null })
    if (isFailure(topics)) return []
    return topics.flatMap(({ topicName: topic, partitions }) =>
      partitions.flatMap(({ partitionIndex: partition, startOffset, lag = -1, errorCode }) => {
        const unknown = { topic, partition, offset: Number.NaN, lag: Number.NaN }
        if (errorCode !== NONE) return [unknown]
        // No member has fetched from a partition without a start offset.
        if (startOffset < 0) return []
        return [{ topic, partition, offset: startOffset, lag: lag < 0 ? Number.NaN : lag }]
      }),
    )
  }

  *findings(): Generator<Guarded<Finding>> {
    for (const { findings } of this.#histories.values()) yield* findings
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
      if (group === undefined) continue
      groups.push({ ...group, offsets: group.offsets.filter(({ offset }) => offset >= 0) })
      budget -= group.kind === 'share' ? SHARE_GROUP_COST : Math.max(1, group.offsets.length)
    }
    return groups
  }
}
