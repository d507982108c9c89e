/**
 * Decides which timestamps move the clock of an input partition (decision 34). One that does not
 * is an outlier, whose record is processed like any other.
 *
 * A time that is ahead of the wall clock never moves the clock. Any other time does, unless it is
 * a jump, more than `jumpMs` ahead of the clock, from which the records that follow it return.
 * These are its witnesses.
 */
import { assert } from '../../../base/assert.ts'
import type { EventMs, ProgressMs, WallMs } from './stamp.ts'

/** Clocks that differ by up to this much agree. */
export const JUMP_MS = 10_000
/** This many witnesses make a jump real, so a longer run of outliers is taken for a gap. */
export const CONFIRMATIONS = 32
/** The limits on the records after a jump that are examined. */
export const WITNESSES_MAX = 256
const WITNESS_BYTES_MAX = 4 * 1024 * 1024
/** How long a sudden jump at the end of its partition waits for witnesses. */
export const JUMP_WAIT_MS = 5000
/** No traffic pauses for 20 years, so the earlier side of such a jump comes from a wrong clock. */
export const GAP_MS_MAX = 20 * 365 * 86_400_000
/** One record that returns from a jump is merely late, so it takes this many to disprove it. */
const RETURNS = 2

/** Whether a stored timestamp came from an outlier, so that later records must not inherit it. */
export function isAheadOfClock(timestampMs: EventMs, clockMs: ProgressMs): boolean {
  return clockMs > 0 && timestampMs > clockMs + JUMP_MS
}

/** A record that jumps, or that follows a jump. */
export interface Witness {
  readonly offset: number
  /** The event time, or -1 if the record cannot move the clock. */
  readonly eventMs: EventMs
  /** The time that the record shows to have come, which is later for a delayed event. */
  readonly timeMs: EventMs
  readonly arrivedMs: WallMs
  /** The moment by which the time is in the future or not: its arrival, or an earlier one. */
  readonly presentMs: WallMs
  readonly writtenMs: number
  readonly sizeBytes: number
}

/** Returns one of the records after a jump, or undefined past the last one that is fetched. */
export type WitnessAt = (index: number) => Witness | undefined

/** The time to which a record moves the clock. It is provisional if the witnesses have run out. */
export interface Judgement {
  readonly timeMs: number
  readonly isFinal: boolean
}

/** Judges a timestamp by the records after it. */
export function judge(
  clockMs: ProgressMs,
  timeMs: EventMs,
  jumpMs: number,
  witnessAt: WitnessAt,
): Judgement {
  if (timeMs <= clockMs + jumpMs) return { timeMs, isFinal: true }
  // Without a clock, a witness that returns may itself be the outlier.
  const margin = clockMs > 0 ? 0 : 2
  let [confirming, returning, sizeBytes] = [0, 0, 0]
  let lowest = { at: -1, timeMs }
  for (let at = 0; at < WITNESSES_MAX && sizeBytes < WITNESS_BYTES_MAX; at++) {
    const witness = witnessAt(at)
    if (witness === undefined) return { timeMs, isFinal: false }
    sizeBytes += witness.sizeBytes
    // Mutation test: streams-past-witness
    if (witness.timeMs < Math.max(0, clockMs - jumpMs)) continue
    if (witness.timeMs < lowest.timeMs) lowest = { at, timeMs: witness.timeMs }
    if (witness.timeMs < timeMs - jumpMs) returning++
    // Without a clock, only its own timestamp can tell that a witness is an outlier too.
    else if (clockMs <= 0 && witness.timeMs > witness.writtenMs + JUMP_MS) continue
    else if (++confirming === CONFIRMATIONS) break
    // Mutation test: streams-follow-outlier
    if (returning < Math.max(RETURNS, confirming + margin)) continue
    // Witnesses that have made most of the jump show a real gap, as far as they have come.
    if (lowest.timeMs - clockMs <= timeMs - lowest.timeMs) return { timeMs: clockMs, isFinal: true }
    return judge(clockMs, lowest.timeMs, jumpMs, (index) => witnessAt(lowest.at + 1 + index))
  }
  return { timeMs, isFinal: true }
}

/**
 * Tells whether a record's timestamp is evidence against its `time`. It is not if the clock has
 * moved far past the previous timestamp, as with a placeholder or the start time of an export.
 */
export class TimestampLag {
  #lastMs = Number.NaN
  /** Whether the clock has outrun the last timestamp that came with a move of it. */
  #isBehind: boolean
  /** The same for the timestamp before that one, if there was any. */
  #wasBehind: boolean | undefined

  constructor(isBehind = false) {
    this.#isBehind = isBehind
  }

  get isBehind(): boolean {
    return this.#isBehind || this.#wasBehind === true
  }

  trusts(writtenMs: number): boolean {
    return !this.#isBehind && (writtenMs !== this.#lastMs || this.#wasBehind === false)
  }

  /** Accounts for a record that has moved the clock to its time. */
  pass(timeMs: EventMs, writtenMs: number): void {
    const isFirst = Number.isNaN(this.#lastMs) && !this.#isBehind
    if (writtenMs !== this.#lastMs && !isFirst) this.#wasBehind = this.#isBehind
    this.#lastMs = writtenMs
    this.#isBehind = timeMs > writtenMs + JUMP_MS
  }
}

/** Consecutive records from the future: the first one's moments, and the first and last time. */
interface FutureRun {
  readonly arrivedMs: WallMs
  readonly presentMs: WallMs
  readonly firstMs: EventMs
  lastMs: EventMs
  count: number
}

/** Invariant: `reachedMs` never decreases. */
export class PartitionClock {
  readonly #jumpMs: number
  #reachedMs: ProgressMs
  /** How long after its time the record that last moved the clock has arrived. */
  #lagMs: number
  /** The lag of a punctual record: 0, except in the test driver, whose `WallMs` starts at 0. */
  readonly #punctualLagMs: number
  /** Set while the latest records are all from the future. */
  #future: FutureRun | undefined

  /** `startMs` is the time that the partition is taken to have at `nowMs`, if it has no clock. */
  constructor(reachedMs: ProgressMs, startMs: number, nowMs: WallMs, jumpMs: number) {
    this.#jumpMs = jumpMs
    this.#reachedMs = reachedMs
    this.#punctualLagMs = nowMs - startMs
    this.#lagMs = nowMs - (reachedMs > 0 ? reachedMs : startMs)
  }

  /** The place of the last record that has been processed, or -1. */
  get reachedMs(): ProgressMs {
    return this.#reachedMs
  }

  /** Returns the time of a punctual record that arrives at `arrivedMs`. */
  punctualMsAt(arrivedMs: WallMs): number {
    return Math.round(arrivedMs - this.#punctualLagMs)
  }

  /** Whether a time was clearly ahead of the wall clock when its record arrived. */
  wasFuture(timeMs: number, arrivedMs: WallMs): boolean {
    return timeMs > this.punctualMsAt(arrivedMs) + JUMP_MS
  }

  /** Whether a time jumps further than the wall clock has advanced, unlike sparse traffic. */
  isSudden(clockMs: ProgressMs, timeMs: number, arrivedMs: WallMs): boolean {
    const expectedMs = arrivedMs - this.#lagMs
    if (this.#reachedMs <= 0 && timeMs < expectedMs - this.#jumpMs) return true
    return timeMs > Math.max(clockMs, expectedMs) + this.#jumpMs
  }

  /**
   * Counts the run of future records that the current one belongs to, as far as its witnesses go.
   * `endAt` is the witness that ends the run. The count is not final if they have run out.
   */
  futureRun(witnessAt: WitnessAt): { count: number; isFinal: boolean; endAt?: number } {
    let [count, sizeBytes] = [(this.#future?.count ?? 0) + 1, 0]
    for (let at = 0; at < WITNESSES_MAX && sizeBytes < WITNESS_BYTES_MAX; at++) {
      const witness = witnessAt(at)
      if (witness === undefined) return { count, isFinal: false }
      sizeBytes += witness.sizeBytes
      if (this.wasFuture(witness.timeMs, witness.presentMs)) count++
      else if (witness.timeMs >= 0) return { count, isFinal: true, endAt: at }
    }
    return { count, isFinal: true }
  }

  /**
   * Returns the time that the partition has reached at `atMs`, or -1. Once it has had only future
   * records for `waitMs`, it advances at the pace of the wall clock. It keeps its earlier lag until
   * the time of the first one is past, when a backlog would accept that time too. Only the real
   * time of arrival tells how long the partition `isIdle`.
   */
  pacedMsAt(atMs: WallMs, waitMs: number, isIdle: boolean): ProgressMs {
    const run = this.#future
    if (run === undefined || atMs - (isIdle ? run.arrivedMs : run.presentMs) < waitMs) return -1
    const presentMs = this.punctualMsAt(atMs)
    const pacedMs = run.firstMs + waitMs <= presentMs ? presentMs : atMs - this.#lagMs
    return Math.floor(Math.min(run.lastMs, presentMs, pacedMs))
  }

  /**
   * Accounts for a record that has been processed. `timeMs` is -1 if it has no valid time, and
   * `presentMs` is given if that time is in the future.
   */
  pass(timeMs: EventMs, placeMs: ProgressMs, arrivedMs: WallMs, presentMs?: WallMs): void {
    assert(placeMs >= this.#reachedMs, "a partition's clock never goes back")
    this.#reachedMs = placeMs
    if (timeMs === Number(placeMs)) this.#lagMs = arrivedMs - timeMs
    if (presentMs !== undefined) {
      this.#future ??= { arrivedMs, presentMs, firstMs: timeMs, lastMs: timeMs, count: 0 }
      this.#future.lastMs = timeMs
      this.#future.count++
    } else if (timeMs >= 0) this.#future = undefined
  }
}
