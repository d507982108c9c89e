/** Samples the groups that this node coordinates. A group's history restarts when it moves. */

import type { Clock } from '../../../base/clock.ts'
import { Slices } from '../../../base/slices.ts'
import { NONE } from '../../../base/wire/errors.ts'
import { isReplayGroup } from '../../../base/wire/queue/replay-groups.ts'
import { VERIFY_PREFIX } from '../../../base/wire/topic-names.ts'
import { MAX_WAIT, MAX_WAIT_DEFAULT_MS } from '../../../kafka/config/group-settings.ts'
import { groupSettingValue } from '../../../kafka/config/group-values.ts'
import type { GroupSnapshot, RebalanceEntry } from '../../../kafka/coordinator/group/group-reads.ts'
import type { Skip } from '../../../kafka/coordinator/group/skipped-records.ts'
import { overridesOf, RESOURCE } from '../../../kafka/metadata/image/image.ts'
import type { NodeView } from '../../node-view.ts'
import type { EventLog } from '../../timeline/event-log.ts'
import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import type { PartitionLag } from './cluster-lags.ts'
import type { Deletion, Reading } from './deleted-records.ts'
import { DeletedRecords } from './deleted-records.ts'
import { waitByPrefix } from './group-census.ts'
import { type LagTrend, lagTrendOf, NO_TREND, type Progress } from './lag-trend.ts'
import { UNKNOWN_LAG } from './partition-lags.ts'
import { HOUR_MS, MINUTE_MS, SAMPLE_MS, Series } from './series.ts'
import type { Owner, ReaderFacts } from './waits.ts'
import { LogEndHistory, Wait } from './waits.ts'

/** Bounds the work of sampling. With more offsets than fit these batches, groups take turns. */
const BATCHES_PER_SAMPLE = 5
const OFFSETS_PER_BATCH = 1000
/** A group is catching up if its lag has fallen by this share within the allowed wait. */
const CATCH_UP_SHARE = 0.05
/** A share group counts as this many offsets, because its own are read from other nodes. */
const SHARE_GROUP_COST = 20
/** Rebalances are remembered for this long. */
export const STORM_WINDOW_MS = 10 * MINUTE_MS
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
  /** False if the offset is only a baseline. */
  readonly isCommitted: boolean
  /** The first record that waits. For a share group, locked and finished jobs may precede it. */
  readonly waitingOffset: number
  /** The leader's measurement from that record on. */
  readonly waiting: PartitionLag
  readonly arrivalMs: number
  readonly storedAgeMs: number
}

/** How long the records of a topic may wait, by the settings of a group. */
interface Allowance {
  readonly limitMs: number
  readonly isDeclared: boolean
  readonly isPaused?: boolean
  readonly isRateLimited?: boolean
}

interface Sample {
  readonly group: GroupSnapshot
  readonly offsets: readonly Measured[]
  readonly skips: readonly Skip[]
  readonly atMs: number
  readonly wallMs: number
  allowanceOf(topic: string): Allowance
}

export interface GroupFacts {
  readonly group: string
  readonly readers: readonly ReaderFacts[]
  readonly deletions: readonly Deletion[]
  readonly rebalances: readonly RebalanceEntry[]
  readonly wallMs: number
}

/** Groups take turns, and their facts are large, so only the result of the rules is kept. */
type GroupRules = (facts: GroupFacts) => Guarded<Finding>[]

type SampledNode = Pick<NodeView, 'census' | 'groups' | 'lags' | 'quorum' | 'settings'>

const keyOf = (topic: string, partition: number) => `${topic}/${partition}`

class GroupHistory {
  topics = new Map<string, Progress>()
  findings: readonly Guarded<Finding>[] = []
  hasMembers = false
  sampledMs = 0
  assignedTopics: readonly string[] = []
  /** The topics with offsets to which no member subscribed when the group was last stable. */
  droppedTopics: ReadonlySet<string> = new Set()
  /** Where each assigned partition without a committed offset ended when it was first seen. */
  baselines = new Map<string, Position>()
  uncommitted: readonly Measured[] = []
  readonly #deleted = new DeletedRecords()
  #offsets = new Map<string, number>()
  #waits = new Map<string, Wait>()
  #rebalances: readonly RebalanceEntry[] = []

  add(sample: Sample): GroupFacts {
    const { group, offsets, atMs, wallMs, allowanceOf } = sample
    const { groupId, rebalances } = group
    this.sampledMs = atMs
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
    const deletions = this.#deleted
      .update(groupId, committed, atMs, sample.skips)
      .filter(({ topic }) => allowanceOf(topic).limitMs < Infinity)
    const readers = [...this.#readers(sample)]
    return { group: groupId, readers, deletions, rebalances: this.#rebalances, wallMs }
  }

  #addProgress(offsets: readonly Measured[], atMs: number): void {
    const totals = new Map<string, { lag: number; advance: number }>()
    for (const { topic, partition, offset, lag } of offsets) {
      const total = totals.getOrInsertComputed(topic, () => ({ lag: 0, advance: 0 }))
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

  *#readers({ group, offsets, atMs, wallMs, allowanceOf }: Sample): Generator<ReaderFacts> {
    const isQueue = group.kind === 'share'
    const assigned = assignmentsOf(group)
    // A record that crashes each owner in turn causes rebalances, which must not end the wait.
    const keepsOwners = isRebalancing(group, wallMs)
    const known = this.#waits
    this.#waits = new Map()
    // All workers of a queue share its partitions.
    const busy = new Set<Owner | string | undefined>()
    const wanted = offsets.filter(({ topic }) => !this.droppedTopics.has(topic))
    const topics = [...Map.groupBy(wanted, ({ topic }) => topic)].map(([topic, some]) => {
      const allowance = allowanceOf(topic)
      const { limitMs, isPaused } = allowance
      const partitions = some.flatMap((one) => {
        const { partition, isCommitted, waitingOffset: offset, arrivalMs, storedAgeMs } = one
        const { isKnown, records, blockedRecords } = one.waiting
        // Until a group commits, nothing shows that it can read past an open transaction.
        const blockedMs = blockedRecords > 0 || !isCommitted ? one.waiting.blockedMs : 0
        const lag = blockedMs > 0 && !isCommitted ? 0 : records
        const key = keyOf(topic, partition)
        const wait = known.get(key) ?? new Wait()
        if (!isPaused) this.#waits.set(key, wait)
        if (isPaused || !isKnown) return []
        const owner = assigned.get(key)?.owner
        const isAssigned = owner !== undefined || (keepsOwners && wait.isAssigned)
        wait.update({ offset, hasWork: lag > 0, isAssigned, arrivalMs, storedAgeMs }, atMs)
        const hasBacklog = isQueue || wait.passedWaitMs >= limitMs / 2
        if (hasBacklog && atMs - wait.advancedMs < limitMs) busy.add(isQueue ? topic : owner)
        return { partition, offset, isCommitted, lag, blockedMs, wait, owner }
      })
      return { topic, partitions, ...allowance }
    })
    for (const { topic, partitions, limitMs, isDeclared, isRateLimited } of topics) {
      const lag = this.topics.get(topic)?.lag
      const isCatchingUp =
        lag !== undefined && lag.latest < (1 - CATCH_UP_SHARE) * lag.at(atMs - limitMs)
      yield {
        group: group.groupId,
        topic,
        isQueue,
        hasMembers: this.hasMembers || keepsOwners,
        limitMs,
        mayHaveBacklog: !isDeclared && (isRateLimited || isCatchingUp),
        partitions: partitions.map((one) => ({
          ...one,
          isOwnerBusy: busy.has(isQueue ? topic : one.owner),
        })),
      }
    }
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
  readonly #node: SampledNode
  readonly #clock: Clock
  readonly #events: EventLog
  readonly #rules: GroupRules
  readonly #histories = new Map<string, GroupHistory>()
  /** By topic ID and partition. */
  readonly #logEnds = new Map<string, LogEndHistory>()
  /** The groups that have not had their turn in this round. */
  #due: string[] = []

  constructor(node: SampledNode, clock: Clock, events: EventLog, rules: GroupRules) {
    this.#rules = rules
    this.#events = events
    this.#node = node
    this.#clock = clock
  }

  async sample(atMs: number): Promise<void> {
    if (this.#due.length === 0) {
      const { watched } = await this.#node.census.take()
      for (const [id, { baselines, topics, sampledMs }] of this.#histories) {
        // A group without offsets can expire while its only member restarts.
        const mayRejoin = baselines.size > 0 && topics.size === 0 && atMs - sampledMs <= REJOIN_MS
        if (!watched.has(id) && !mayRejoin) this.#histories.delete(id)
      }
      for (const [key, { lastMs }] of this.#logEnds)
        if (atMs - lastMs > HOUR_MS) this.#logEnds.delete(key)
      this.#due = [...watched.keys()]
    }
    for (let batch = 0; batch < BATCHES_PER_SAMPLE && this.#due.length > 0; batch++) {
      await this.#sampleBatch(this.#nextGroups(), atMs)
    }
  }

  async #sampleBatch(groups: readonly GroupSnapshot[], atMs: number): Promise<void> {
    const histories = groups.map((group) => {
      const { groupId } = group
      const history = this.#histories.getOrInsertComputed(groupId, () => new GroupHistory())
      history.droppedTopics = this.#droppedTopicsOf(group) ?? history.droppedTopics
      return history
    })
    await this.#updateBaselines(groups, histories)
    const positions = groups.map(({ offsets }, at) => [
      ...offsets,
      ...histories[at]!.baselines.values(),
    ])
    const [lags, shared] = await Promise.all([
      this.#node.lags.measure(positions.flat()),
      Promise.all(groups.map((group) => this.#shareOffsetsOf(group, atMs))),
    ])
    const wallMs = this.#clock.nowMs()
    let next = 0
    await new Slices(this.#clock).each(groups.entries(), ([at, group]) => {
      let commits: GroupSnapshot['offsets'] | undefined
      const latest = (topic: string, partition: number) => {
        commits ??= this.#node.groups.groupSnapshot(group.groupId)?.offsets
        return (
          commits?.find((one) => one.topic === topic && one.partition === partition)?.offset ?? -1
        )
      }
      const measured = positions[at]!.map(({ topic, partition, offset }, index) => {
        const waiting = lags[next++]!
        const { isKnown, records, oldestTimestampMs, startOffset, endOffset } = waiting
        const committedAtMs = group.offsets[index]?.committedAtMs ?? wallMs
        // A streams application may commit and delete its records during the measurement.
        const isOutdated = startOffset > offset && latest(topic, partition) >= startOffset
        return {
          topic,
          partition,
          offset,
          isCommitted: index < group.offsets.length,
          lag: isKnown ? records : Number.NaN,
          startOffset: isOutdated ? offset : startOffset,
          endOffset,
          waitingOffset: offset,
          waiting,
          arrivalMs: this.#arrivalMs({ topic, partition, offset }, endOffset, atMs),
          storedAgeMs:
            oldestTimestampMs < 0 ? 0 : wallMs - Math.max(oldestTimestampMs, committedAtMs),
        }
      })
      const allowanceOf = (topic: string) => this.#allowanceOf(group, topic)
      const offsets = [...measured, ...shared[at]!]
      const history = histories[at]!
      const skips = this.#node.groups.skipped.take(group.groupId)
      const facts = history.add({ group, offsets, skips, atMs, wallMs, allowanceOf })
      history.findings = this.#rules(facts)
    })
  }

  /** Returns undefined unless the group consists of consumers whose subscriptions have settled. */
  #droppedTopicsOf({ groupId, state, protocolType, offsets }: GroupSnapshot) {
    if (state !== 'Stable' || protocolType !== 'consumer') return undefined
    const topics = offsets.map(({ topic }) => topic)
    return new Set(topics.filter((topic) => !this.#node.groups.isSubscribedTo(groupId, topic)))
  }

  /** Records the end of a partition, and returns when the record at the position arrived. */
  #arrivalMs({ topic, partition, offset }: Position, endOffset: number, atMs: number): number {
    const key = keyOf(this.#node.quorum.image.topics.get(topic)?.id ?? '', partition)
    const history = this.#logEnds.getOrInsertComputed(key, () => new LogEndHistory())
    history.add(atMs, endOffset)
    return history.arrivalMs(offset)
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
    // The measurement of an offset past the end reads nothing, and ends at the high watermark.
    const past = added.map(({ topic, partition }) => ({
      topic,
      partition,
      offset: Number.MAX_SAFE_INTEGER,
    }))
    const ends = await this.#node.lags.measure(past)
    for (const [at, { topic, partition, key, history }] of added.entries()) {
      const { isKnown, endOffset: offset } = ends[at]!
      if (isKnown) history.baselines.set(key, { topic, partition, offset })
    }
  }

  /** A share group has start offsets instead of committed ones, and measures its own lag. */
  async #shareOffsetsOf(
    { groupId, kind, members }: GroupSnapshot,
    atMs: number,
  ): Promise<Measured[]> {
    if (kind !== 'share') return []
    // No member has fetched from a partition without a start offset.
    const positions = (await this.#node.groups.share.positions(groupId))
      .filter(({ errorCode, startOffset }) => errorCode !== NONE || startOffset >= 0)
      .map((one) => ({ ...one, offset: one.startOffset }))
    const lags = await this.#node.lags.measureWaiting(positions, groupId)
    return positions.map(({ topic, partition, offset, lag, errorCode }, at) => {
      const waiting = errorCode === NONE ? lags[at]! : UNKNOWN_LAG
      const waitingOffset = Math.max(offset, waiting.waitingOffset)
      // The leader counts deleted records when a member fetches, and then skips them.
      const { startOffset, endOffset } = members.length === 0 ? waiting : UNKNOWN_LAG
      return {
        topic,
        partition,
        offset: errorCode === NONE ? offset : Number.NaN,
        isCommitted: true,
        lag: errorCode === NONE && lag >= 0 ? lag : Number.NaN,
        startOffset,
        endOffset,
        waitingOffset,
        waiting,
        arrivalMs: this.#arrivalMs(
          { topic, partition, offset: waitingOffset },
          waiting.endOffset,
          atMs,
        ),
        storedAgeMs: 0,
      }
    })
  }

  #allowanceOf({ groupId, kind }: GroupSnapshot, topic: string): Allowance {
    const { image } = this.#node.quorum
    const overrides = overridesOf(image, RESOURCE.group, groupId)
    const text = (name: string) => groupSettingValue(name, overrides, this.#node.settings, topic)
    const declared = overrides.get(MAX_WAIT) ?? waitByPrefix(image, groupId)
    const declaredMs = Number(declared ?? MAX_WAIT_DEFAULT_MS)
    const limitMs = declaredMs < 0 ? Infinity : Math.max(SAMPLE_MS, declaredMs)
    const isDeclared = declared !== undefined
    if (kind !== 'share') return { limitMs, isDeclared }
    const isRateLimited = Number(text('share.rate.limit.records')) > 0
    const intervalMs = isRateLimited ? Number(text('share.rate.limit.interval.ms')) : 0
    return {
      limitMs: limitMs + intervalMs + Number(text('share.delivery.delay.ms')),
      isDeclared,
      isRateLimited,
      isPaused: text('share.paused').toLowerCase() === 'true',
    }
  }

  *findings(): Generator<Guarded<Finding>> {
    for (const { findings } of this.#histories.values()) yield* findings
  }

  /** Counts the records of the assigned partitions in which a group has no committed offset. */
  *uncommitted(): Generator<{ group: string; topic: string; records: number }> {
    for (const [group, { uncommitted }] of this.#histories) {
      for (const [topic, some] of Map.groupBy(uncommitted, (one) => one.topic)) {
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
    const isRead = (topic: string) => isVisible(topic) && !history.droppedTopics.has(topic)
    const trend = lagTrendOf({
      topics: [...history.topics].filter(([topic]) => isRead(topic)).map(([, one]) => one),
      hasMembers: history.hasMembers,
      isStuck: history.findings.some(
        ({ kind, subject }) => kind === 'stuck-consumer' && isVisible(subject.topic!),
      ),
      wallOffsetMs: this.#clock.nowMs() - this.#clock.monotonicMs(),
    })
    return { ...trend, droppedTopics: [...history.droppedTopics].filter(isVisible) }
  }

  /** KafkaJS rejoins its group whenever a partition moves, as many do in a rolling restart. */
  #followsLeader({ reason, atMs }: RebalanceEntry): boolean {
    if (reason !== 'member-rejoined' || this.#clock.nowMs() - atMs > STORM_WINDOW_MS) return false
    return this.#events.hasLeaderChange(atMs - REJOIN_MS, atMs + SAMPLE_MS)
  }

  #nextGroups(): GroupSnapshot[] {
    const groups: GroupSnapshot[] = []
    for (let budget = OFFSETS_PER_BATCH; budget > 0 && this.#due.length > 0;) {
      const group = this.#node.groups.monitoredSnapshot(this.#due.pop()!)
      if (group === undefined || recordsReplays(group, this.#node)) continue
      // `odradek cluster verify` reports on its own groups.
      if (group.groupId.startsWith(VERIFY_PREFIX)) continue
      const offsets = group.offsets.filter(({ offset }) => offset >= 0)
      const rebalances = group.rebalances.filter((one) => !this.#followsLeader(one))
      groups.push({ ...group, offsets, rebalances })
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
