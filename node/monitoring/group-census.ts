/**
 * Counts the groups that this node coordinates, and selects those that are monitored one by one.
 * Clients can abandon any number of groups, so the scan runs in slices, and its result has a
 * bounded number of groups without members.
 */
import { getHeapStatistics } from 'node:v8'
import type { Clock } from '../../base/clock.ts'
import { Slices } from '../../base/slices.ts'
import { MAX_WAIT } from '../../kafka/config/group-settings.ts'
import type { GroupStats } from '../../kafka/coordinator/group/group-reads.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'

/** The history of a group takes as much memory as that of this many offsets. */
const GROUP_COST = 10
/** A census that omits groups is reused, so that no more than this many are scanned on average. */
const GROUPS_PER_SECOND = 4000

export interface CensusLimits {
  /** Up to this many groups and offsets, all are reported. */
  readonly reported: number
  /** The total cost, in offsets, of the groups that are watched for their recent commits. */
  readonly recent: number
}

export type CountedGroup = Omit<GroupStats, 'offsets' | 'state' | 'waitingJoins'> & {
  readonly offsetCount: number
}

export interface Census {
  readonly counts: readonly { state: string; protocol: string; count: number }[]
  readonly groupCount: number
  readonly waitingJoins: number
  /**
   * The groups whose progress is judged: those with members or a declared wait, those that have
   * committed most recently, and the one that is furthest behind in each partition. If any group
   * is late in a partition, a watched one is therefore late too.
   */
  readonly watched: ReadonlyMap<string, CountedGroup>
  /** The groups that have metrics: all of them within the limit, and otherwise the watched ones. */
  readonly reported: ReadonlyMap<string, CountedGroup>
}

export interface GroupCensusDeps {
  readonly clock: Clock
  readonly groups: { stats(): Iterable<GroupStats> }
  image(): MetadataImage
}

const HEAP_KIB = Math.floor(getHeapStatistics().heap_size_limit / 1024)
const LIMITS = {
  reported: Math.min(120_000, HEAP_KIB / 2),
  recent: Math.min(30_000, HEAP_KIB / 16),
}
/** A list of more groups and offsets than this could exhaust the heap. */
export const LISTED_MAX = HEAP_KIB

export class GroupCensus {
  /** The result of the last scan. */
  latest: Census
  readonly #deps: GroupCensusDeps
  readonly #limits: CensusLimits
  #scanning: Promise<Census> | undefined
  #reusedUntilMs = Number.NEGATIVE_INFINITY

  constructor(deps: GroupCensusDeps, limits: CensusLimits = LIMITS) {
    this.#deps = deps
    this.#limits = limits
    this.latest = new Tally(limits).finish()
  }

  /** Concurrent calls share one scan. */
  async take(): Promise<Census> {
    if (this.#deps.clock.monotonicMs() < this.#reusedUntilMs) return this.latest
    this.#scanning ??= this.#scan().finally(() => {
      this.#scanning = undefined
    })
    // A long scan continues in the background.
    const isLong = this.latest.reported.size < this.latest.groupCount
    return isLong ? this.latest : this.#scanning
  }

  /** Visits every group, including those that are not reported, in slices. */
  each(visit: (group: GroupStats) => void): Promise<void> {
    return new Slices(this.#deps.clock).each(this.#deps.groups.stats(), visit)
  }

  async #scan(): Promise<Census> {
    const { clock, image } = this.#deps
    const tally = new Tally(this.#limits)
    await this.each((group) =>
      tally.add(group, overridesOf(image(), RESOURCE.group, group.groupId).has(MAX_WAIT)),
    )
    this.latest = tally.finish()
    const { reported, groupCount } = this.latest
    if (reported.size < groupCount) {
      this.#reusedUntilMs = clock.monotonicMs() + (1000 * groupCount) / GROUPS_PER_SECOND
    }
    return this.latest
  }
}

/** The state of one scan. */
class Tally {
  readonly #limits: CensusLimits
  readonly #counts = new Map<string, Census['counts'][number]>()
  readonly #watched = new Map<string, CountedGroup>()
  /** The lowest committed offset, by topic and partition. */
  readonly #lowest = new Map<string, Map<number, { group: CountedGroup; offset: number }>>()
  #all: Map<string, CountedGroup> | undefined = new Map()
  #recent: { group: CountedGroup; committedMs: number }[] = []
  #groupCount = 0
  #offsetCount = 0
  #waitingJoins = 0

  constructor(limits: CensusLimits) {
    this.#limits = limits
  }

  add(stats: GroupStats, hasDeclaredWait: boolean): void {
    const { groupId, kind, state, memberCount, rebalancingMs, offsets } = stats
    const key = `${state} ${kind}`
    if (!this.#counts.has(key)) this.#counts.set(key, { state, protocol: kind, count: 0 })
    this.#counts.get(key)!.count++
    const group = { groupId, kind, memberCount, rebalancingMs, offsetCount: 0 }
    for (const partitions of offsets.values()) group.offsetCount += partitions.size
    this.#groupCount++
    this.#offsetCount += group.offsetCount
    this.#waitingJoins += stats.waitingJoins
    if (this.#groupCount + this.#offsetCount > this.#limits.reported) this.#all = undefined
    this.#all?.set(groupId, group)
    if (memberCount > 0 || hasDeclaredWait) this.#watched.set(groupId, group)
    else this.#addIdle(group, offsets)
  }

  #addIdle(group: CountedGroup, offsets: GroupStats['offsets']): void {
    // A share group has no commits that would show it to be abandoned.
    let committedMs = group.kind === 'share' ? Number.MAX_SAFE_INTEGER : 0
    for (const [topic, partitions] of offsets) {
      if (!this.#lowest.has(topic)) this.#lowest.set(topic, new Map())
      const lowest = this.#lowest.get(topic)!
      for (const [index, { offset, commitTimestampMs }] of partitions) {
        committedMs = Math.max(committedMs, commitTimestampMs)
        const isLowest = offset >= 0 && offset < (lowest.get(index)?.offset ?? Infinity)
        if (isLowest) lowest.set(index, { group, offset })
      }
    }
    const count = this.#recent.push({ group, committedMs })
    if (count * GROUP_COST > 2 * this.#limits.recent) this.#trim()
  }

  #trim(): void {
    let cost = 0
    this.#recent.sort((a, b) => b.committedMs - a.committedMs)
    this.#recent = this.#recent.filter(({ group }) => {
      cost += GROUP_COST + group.offsetCount
      return cost <= this.#limits.recent
    })
  }

  finish(): Census {
    this.#trim()
    const watched = this.#watched
    for (const some of [this.#recent, ...this.#lowest.values()]) {
      for (const { group } of some.values()) watched.set(group.groupId, group)
    }
    return {
      counts: [...this.#counts.values()],
      groupCount: this.#all?.size ?? this.#groupCount,
      waitingJoins: this.#waitingJoins,
      watched,
      reported: this.#all ?? watched,
    }
  }
}
