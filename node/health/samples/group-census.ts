/**
 * Counts the groups that this node coordinates, and selects those that are monitored one by one.
 * Clients can create any number of groups, so the scan runs in slices, and its result has a
 * bounded number of groups.
 */

import { getHeapStatistics } from 'node:v8'
import type { Clock } from '../../../base/clock.ts'
import { Slices } from '../../../base/slices.ts'
import { MAX_WAIT } from '../../../kafka/config/group-settings.ts'
import type { GroupStats } from '../../../kafka/coordinator/group/group-reads.ts'
import {
  type MetadataImage,
  overridesOf,
  parseConfigKey,
  RESOURCE,
} from '../../../kafka/metadata/image/image.ts'
import { budgetOf } from '../../client-state/heap.ts'

/** The cost of watching a group is counted in offsets, whose history takes this much memory. */
const OFFSET_BYTES = 600
/** The history of a group's lag in one topic. That of its progress costs the same again. */
const TOPIC_COST = 10
/** A census that omits groups is reused, so that no more than this many are scanned on average. */
const GROUPS_PER_SECOND = 4000

export interface CensusLimits {
  /** Up to this many groups and offsets, all are reported. */
  readonly reported: number
  /** The total cost of the groups that are watched for their members or their declared wait. */
  readonly active: number
  /** The same for their recent commits, and again for being furthest behind. */
  readonly recent: number
}

export type CountedGroup = Omit<
  GroupStats,
  'offsets' | 'state' | 'waitingJoins' | 'countAssigned' | 'isUnused'
> & {
  readonly offsetCount: number
}

export interface Census {
  readonly counts: readonly { state: string; protocol: string; count: number }[]
  /** The groups in use. The unused ones are neither watched nor reported. */
  readonly groupCount: number
  readonly unusedCount: number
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
  readonly heapBytes?: number | undefined
  image(): MetadataImage
}

const HEAP_KIB = Math.floor(getHeapStatistics().heap_size_limit / 1024)
/** A list of more groups and offsets than this could exhaust the heap. */
export const LISTED_MAX = HEAP_KIB

/** The histories are not in the memory budget, and take at most a fifth of its size. */
function limitsOf(heapBytes: number | undefined): CensusLimits {
  const active = budgetOf(heapBytes) / 10 / OFFSET_BYTES
  return { reported: Math.min(120_000, HEAP_KIB / 2), active, recent: Math.min(30_000, active / 2) }
}

const prefixes = new WeakMap<object, { prefix: string; waitMs: string }[]>()

/** Returns the `lag.max.wait.ms` of the longest name that ends in `*` and matches the group. */
export function waitByPrefix({ configs }: MetadataImage, group: string): string | undefined {
  if (!prefixes.has(configs)) {
    const all = [...configs.entries()].flatMap(([key, overrides]) => {
      const waitMs = overrides.get(MAX_WAIT)
      if (waitMs === undefined || !key.endsWith('*')) return []
      return { prefix: parseConfigKey(key).name.slice(0, -1), waitMs }
    })
    prefixes.set(
      configs,
      all.sort((a, b) => b.prefix.length - a.prefix.length),
    )
  }
  return prefixes.get(configs)!.find(({ prefix }) => group.startsWith(prefix))?.waitMs
}

export class GroupCensus {
  /** The result of the last scan. */
  latest: Census
  readonly #deps: GroupCensusDeps
  readonly #limits: CensusLimits
  #scanning: Promise<Census> | undefined
  #reusedUntilMs = Number.NEGATIVE_INFINITY

  constructor(deps: GroupCensusDeps, limits: CensusLimits = limitsOf(deps.heapBytes)) {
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
    return this.#isLong ? this.latest : this.#scanning
  }

  get #isLong(): boolean {
    const { reported, groupCount, unusedCount } = this.latest
    return reported.size < groupCount || unusedCount > GROUPS_PER_SECOND
  }

  /** Visits every group, including those that are not reported, in slices. */
  each(visit: (group: GroupStats) => void): Promise<void> {
    return new Slices(this.#deps.clock).each(this.#deps.groups.stats(), visit)
  }

  async #scan(): Promise<Census> {
    const { clock, image } = this.#deps
    const tally = new Tally(this.#limits)
    await this.each((group) =>
      tally.add(group, {
        hasDeclaredWait: overridesOf(image(), RESOURCE.group, group.groupId).has(MAX_WAIT),
        hasWaitByPrefix: waitByPrefix(image(), group.groupId) !== undefined,
        wasWatched: this.latest.watched.has(group.groupId),
      }),
    )
    this.latest = tally.finish()
    const count = this.latest.groupCount + this.latest.unusedCount
    if (this.#isLong) this.#reusedUntilMs = clock.monotonicMs() + (1000 * count) / GROUPS_PER_SECOND
    return this.latest
  }
}

interface Candidate {
  readonly group: CountedGroup
  readonly cost: number
}

/** Keeps the groups of the highest rank whose costs fit within a limit. */
class Shortlist {
  readonly #limit: number
  #entries: (Candidate & { readonly rank: number })[] = []

  constructor(limit: number) {
    this.#limit = limit
  }

  add({ group, cost }: Candidate, rank: number): void {
    if (this.#entries.push({ group, cost, rank }) * TOPIC_COST > 2 * this.#limit) this.trim()
  }

  trim(): readonly Candidate[] {
    let left = this.#limit
    this.#entries.sort((a, b) => b.rank - a.rank)
    this.#entries = this.#entries.filter(({ cost }) => {
      if (cost > left) return false
      left -= cost
      return true
    })
    return this.#entries
  }
}

/** The state of one scan. */
class Tally {
  readonly #limits: CensusLimits
  readonly #counts = new Map<string, Census['counts'][number]>()
  readonly #active: Shortlist
  readonly #recent: Shortlist
  /** The lowest offset of the groups with members and of the others, by topic and partition. */
  readonly #lowest = new Map<string, Map<number, { candidate: Candidate; offset: number }>>()
  #all: Map<string, CountedGroup> | undefined = new Map()
  #groupCount = 0
  #unusedCount = 0
  #offsetCount = 0
  #waitingJoins = 0

  constructor(limits: CensusLimits) {
    this.#limits = limits
    this.#active = new Shortlist(limits.active)
    this.#recent = new Shortlist(limits.recent)
  }

  add(
    stats: GroupStats,
    known: Readonly<Record<'hasDeclaredWait' | 'hasWaitByPrefix' | 'wasWatched', boolean>>,
  ): void {
    const { groupId, kind, state, memberCount, rebalancingMs, offsets } = stats
    const key = `${state} ${kind}`
    this.#counts.getOrInsertComputed(key, () => ({ state, protocol: kind, count: 0 })).count++
    if (stats.isUnused) {
      this.#unusedCount++
      return
    }
    const group = { groupId, kind, memberCount, rebalancingMs, offsetCount: 0 }
    for (const partitions of offsets.values()) group.offsetCount += partitions.size
    this.#groupCount++
    this.#offsetCount += group.offsetCount
    this.#waitingJoins += stats.waitingJoins
    if (this.#groupCount + this.#offsetCount > this.#limits.reported) this.#all = undefined
    this.#all?.set(groupId, group)
    const topicsCost = TOPIC_COST * Math.max(1, offsets.size)
    const cost =
      memberCount > 0
        ? 2 * topicsCost + Math.max(group.offsetCount, stats.countAssigned())
        : topicsCost + group.offsetCount
    const candidate = { group, cost }
    if (known.hasDeclaredWait) {
      this.#active.add(candidate, 2)
      return
    }
    // Only the groups with the default wait can stand in for each other.
    const committedMs = known.hasWaitByPrefix ? 0 : this.#addOffsets(candidate, offsets)
    // New groups must not displace the services that are being watched.
    if (memberCount > 0) this.#active.add(candidate, known.wasWatched ? 1 : 0)
    // Neither may the countless abandoned groups that a prefix can match.
    else if (known.hasWaitByPrefix) this.#active.add(candidate, -1)
    // A share group has no commits that would show it to be abandoned.
    else this.#recent.add(candidate, kind === 'share' ? Number.MAX_SAFE_INTEGER : committedMs)
  }

  /** Returns the time of the last commit. */
  #addOffsets(candidate: Candidate, offsets: GroupStats['offsets']): number {
    let committedMs = 0
    for (const [topic, partitions] of offsets) {
      const key = candidate.group.memberCount > 0 ? `${topic} with members` : topic
      const lowest = this.#lowest.getOrInsertComputed(key, () => new Map())
      for (const [index, { offset, commitTimestampMs }] of partitions) {
        committedMs = Math.max(committedMs, commitTimestampMs)
        const isLowest = offset >= 0 && offset < (lowest.get(index)?.offset ?? Infinity)
        if (isLowest) lowest.set(index, { candidate, offset })
      }
    }
    return committedMs
  }

  finish(): Census {
    const chosen = [...this.#active.trim(), ...this.#recent.trim()]
    const watched = new Map(chosen.map(({ group }) => [group.groupId, group]))
    // Each topic gets its first group before any topic gets another.
    const behind = new Shortlist(this.#limits.recent)
    const seen = new Set(watched.values())
    for (const lowest of this.#lowest.values()) {
      let rank = 0
      for (const { candidate } of lowest.values()) {
        if (!seen.has(candidate.group)) behind.add(candidate, rank--)
        seen.add(candidate.group)
      }
    }
    for (const { group } of behind.trim()) watched.set(group.groupId, group)
    return {
      counts: [...this.#counts.values()],
      groupCount: this.#all?.size ?? this.#groupCount,
      unusedCount: this.#unusedCount,
      waitingJoins: this.#waitingJoins,
      watched,
      reported: this.#all ?? watched,
    }
  }
}
