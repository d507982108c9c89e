/**
 * Measures how long records have waited for a group: the time since the end of the log passed the
 * group's offset. Every result is a lower bound, so a missing sample cannot raise an alert.
 *
 * Record timestamps and commit intervals differ between healthy applications, so a rule on them
 * would guess. The history of log ends is not stored, which would add writes for every partition.
 */
import { MINUTE_MS } from './series.ts'

/** Older samples are thinned out, which shortens a wait by at most this share. */
const PRECISION = 1 / 20

/** The past end offsets of one partition, which all groups share. */
export class LogEndHistory {
  /** The time of the newest sample. */
  lastMs = 0
  readonly #times: number[] = []
  readonly #ends: number[] = []

  add(atMs: number, endOffset: number): void {
    const [times, ends] = [this.#times, this.#ends]
    this.lastMs = atMs
    if (endOffset <= (ends.at(-1) ?? -1)) return
    times.push(atMs)
    ends.push(endOffset)
    for (let at = times.length - 2; at > 0; at--) {
      if (times[at + 1]! - times[at - 1]! > PRECISION * (atMs - times[at + 1]!)) continue
      times.splice(at, 1)
      ends.splice(at, 1)
    }
  }

  /** Returns the first time at which the record at `offset` is known to have been in the log. */
  arrivalMs(offset: number): number {
    return this.#times[this.#ends.findLastIndex((end) => end <= offset) + 1] ?? Infinity
  }
}

export interface Observation {
  /** The next record that the group has to process. */
  readonly offset: number
  readonly hasWork: boolean
  readonly isAssigned: boolean
  /** When that record arrived, according to the LogEndHistory. */
  readonly arrivalMs: number
  /** The age of that record or of the group's last commit, whichever is less. */
  readonly storedAgeMs: number
}

/** The position of one group in one partition. */
export class Wait {
  /** How long the next record has waited. */
  waitedMs = 0
  /** How long the offset has stayed the same although records were waiting. */
  stalledMs = 0
  /** The part of `stalledMs` since which the partition has had a consumer. */
  assignedMs = 0
  /** How long the records had waited that the group passed when it last advanced, and when. */
  passedWaitMs = 0
  advancedMs = Number.NEGATIVE_INFINITY
  isAssigned = false
  #offset = -1
  #lastMs = 0
  /** Whether the last sample had work, and whether it has been the same since the first one. */
  #work: 'unsampled' | 'inherited' | 'some' | 'none' = 'unsampled'

  update({ offset, hasWork, isAssigned, arrivalMs, storedAgeMs }: Observation, atMs: number): void {
    const elapsedMs = atMs - this.#lastMs
    // Records that a group reads again, or that precede its start, have not waited for it.
    const continues =
      hasWork && ['inherited', 'some'].includes(this.#work) && offset >= this.#offset
    const isStalled = continues && offset === this.#offset
    if (offset > this.#offset) [this.passedWaitMs, this.advancedMs] = [this.waitedMs, atMs]
    this.stalledMs = isStalled ? this.stalledMs + elapsedMs : 0
    this.assignedMs = isStalled && isAssigned && this.isAssigned ? this.assignedMs + elapsedMs : 0
    this.waitedMs = continues ? this.waitedMs + elapsedMs : 0
    if (!isStalled) {
      this.waitedMs = Math.max(0, Math.min(this.waitedMs, atMs - arrivalMs))
      this.#work = hasWork ? (this.#work === 'unsampled' ? 'inherited' : 'some') : 'none'
    } else if (this.#work === 'inherited' && this.stalledMs >= MINUTE_MS) {
      // Otherwise each restart of the coordinator would renew a wait that may last for a day.
      this.stalledMs = Math.max(this.stalledMs, storedAgeMs)
      this.waitedMs = this.stalledMs
    }
    this.isAssigned = isAssigned
    this.#offset = offset
    this.#lastMs = atMs
  }
}

export interface Owner {
  readonly memberId: string
  readonly clientId: string
  readonly clientHost: string
}

export interface WaitingPartition {
  readonly partition: number
  /** Without a commit, this is where the partition ended when it was assigned. */
  readonly offset: number
  readonly isCommitted: boolean
  /** Excludes transaction markers, aborted records and everything past the last stable offset. */
  readonly lag: number
  /** How long an open transaction has held back the records that follow. */
  readonly blockedMs: number
  readonly wait: Wait
  /** Undefined during a rebalance. */
  readonly owner: Owner | undefined
  /** Whether the owner is working through the backlog of any partition. */
  readonly isOwnerBusy: boolean
}

/** What a group does with one topic. */
export interface ReaderFacts {
  readonly group: string
  readonly topic: string
  readonly isQueue: boolean
  readonly hasMembers: boolean
  readonly limitMs: number
  /** Whether a backlog is acceptable as long as the group advances. */
  readonly mayHaveBacklog: boolean
  readonly partitions: readonly WaitingPartition[]
}
