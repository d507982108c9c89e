/**
 * The recent causes of each group's rebalances, which tell an operator why a group rebalanced. The
 * history is kept in memory only, so a new coordinator starts without it.
 */
import type { Clock } from '../../../base/clock.ts'
import type { RebalanceReason } from '../probe.ts'
import type { Group } from './group.ts'

export interface RebalanceCause {
  readonly reason: RebalanceReason
  /** The member that caused the rebalance, if one did. */
  readonly memberId?: string | null
  readonly clientId?: string | null
  /** The reason that the client gave in JoinGroup or LeaveGroup (KIP-800). */
  readonly clientReason?: string | null
}

export interface RebalanceEntry extends Required<RebalanceCause> {
  /** Wall-clock time. */
  readonly atMs: number
  /** The time until the group was stable or empty again, or null if it is still rebalancing. */
  readonly durationMs: number | null
}

interface Entry extends Required<RebalanceCause> {
  readonly atMs: number
  readonly startedMs: number
  durationMs: number | null
}

const ENTRIES_MAX = 20
const PAST_ENTRIES_MAX = 500
/** A shard keeps the history of this many groups after their last member has left. */
const EMPTY_GROUPS_MAX = 20
/** Kafka's clients truncate their reasons to the same length. */
const TEXT_MAX = 255

export class RebalanceHistory {
  readonly #clock: Clock
  readonly #entries = new Map<string, Entry[]>()
  /** Monotonic start times of the rebalances in progress. */
  readonly #running = new Map<string, number>()
  /** In the order in which the groups became empty. */
  readonly #empty = new Set<string>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records a cause. It joins the rebalance in progress, if there is one. */
  start(groupId: string, cause: RebalanceCause): void {
    const startedMs = this.#clock.monotonicMs()
    this.#empty.delete(groupId)
    if (!this.#running.has(groupId)) this.#running.set(groupId, startedMs)
    const entries = this.#entries.getOrInsert(groupId, [])
    if (entries.length === ENTRIES_MAX) entries.shift()
    entries.push({
      reason: cause.reason,
      memberId: truncated(cause.memberId),
      clientId: truncated(cause.clientId),
      clientReason: truncated(cause.clientReason),
      atMs: this.#clock.nowMs(),
      startedMs,
      durationMs: null,
    })
  }

  /** Ends the rebalance in progress and returns its duration, or undefined if there is none. */
  finish({ groupId, state }: Pick<Group, 'groupId' | 'state'>): number | undefined {
    if (state === 'Empty') this.#empty.add(groupId)
    if (this.#empty.size > EMPTY_GROUPS_MAX) this.forget(this.#empty.values().next().value!)
    const tookMs = this.runningMs(groupId)
    if (tookMs === undefined) return undefined
    this.#running.delete(groupId)
    const nowMs = this.#clock.monotonicMs()
    for (const entry of this.#entries.get(groupId) ?? []) {
      entry.durationMs ??= Math.round(nowMs - entry.startedMs)
    }
    return tookMs
  }

  /** Returns how long the group has been rebalancing, or undefined if it is not. */
  runningMs(groupId: string): number | undefined {
    const startedMs = this.#running.get(groupId)
    return startedMs === undefined ? undefined : this.#clock.monotonicMs() - startedMs
  }

  /** Returns the entries of a group, oldest first. */
  of(groupId: string): RebalanceEntry[] {
    return (this.#entries.get(groupId) ?? []).map(({ startedMs: _, ...entry }) => entry)
  }

  /** Yields the entries of all groups. */
  *all(): Generator<PastRebalance> {
    for (const groupId of this.#entries.keys()) {
      for (const entry of this.of(groupId)) yield { groupId, ...entry }
    }
  }

  forget(groupId: string): void {
    this.#entries.delete(groupId)
    this.#empty.delete(groupId)
    this.#running.delete(groupId)
  }
}

export interface PastRebalance extends RebalanceEntry {
  readonly groupId: string
}

/** The newest rebalances of the groups that this node has stopped coordinating, or has reloaded. */
export class PastRebalances {
  /** Oldest first. */
  entries: readonly PastRebalance[] = []
  /** The time of the newest entry that has been dropped, or 0. */
  droppedUntilMs = 0

  add(history: RebalanceHistory): void {
    const added = history.all().filter(({ atMs }) => atMs > this.droppedUntilMs)
    const all = [...this.entries, ...added].sort((a, b) => a.atMs - b.atMs)
    this.droppedUntilMs = all.at(-PAST_ENTRIES_MAX - 1)?.atMs ?? this.droppedUntilMs
    this.entries = all.slice(-PAST_ENTRIES_MAX)
  }
}

/** Copies a long text, because a slice would retain all of it. */
function truncated(text: string | null | undefined): string | null {
  if (!text) return null
  return text.length <= TEXT_MAX ? text : Buffer.from(text.slice(0, TEXT_MAX)).toString()
}
