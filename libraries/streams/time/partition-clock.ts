/**
 * Decides which timestamps move the clock of an input partition (decision 34). One that does not
 * is an outlier, whose record is processed like any other.
 *
 * 1. A time more than `clockSkew` ahead of the wall clock when it is fetched is an outlier.
 * 2. If windows or timers depend on the topic, a past time is an outlier if it jumps ahead of the
 *    clock, and the records that already follow it, its witnesses, return from the jump.
 * 3. Every other time moves the clock.
 */
import { assert } from '../../../base/assert.ts'
import type { EventMs, ProgressMs, WallMs } from './stamp.ts'

/** Clocks that differ by up to this much agree. */
export const JUMP_MS = 10_000
/** This many witnesses make a jump real, so a longer run of outliers is taken for a gap. */
const CONFIRMATIONS = 32
/** The limits on the records after a jump that are examined. */
export const WITNESSES_MAX = 256
export const WITNESS_BYTES_MAX = 4 * 1024 * 1024
/** No traffic pauses for 20 years, so the earlier side of such a jump comes from a wrong clock. */
export const GAP_MS_MAX = 20 * 365 * 86_400_000
/** One record that returns from a jump is merely late, so it takes this many to disprove it. */
const RETURNS = 2

/** Whether a stored timestamp came from an outlier, so that later records must not inherit it. */
export function isAheadOfClock(timestampMs: EventMs, clockMs: ProgressMs): boolean {
  return clockMs > 0 && timestampMs > clockMs + JUMP_MS
}

/** A record that follows a jump. */
export interface Witness {
  readonly offset: number
  /** The event time, or -1 if the record cannot move the clock. */
  readonly timeMs: EventMs
  readonly sizeBytes: number
}

/** The time to which a record moves the clock. It is provisional if the witnesses have run out. */
export interface Judgement {
  readonly timeMs: number
  readonly isFinal: boolean
}

/** Judges a timestamp by the records after it. `witnessAt` returns undefined past the last one. */
export function judge(
  clockMs: ProgressMs,
  timeMs: EventMs,
  jumpMs: number,
  witnessAt: (index: number) => Witness | undefined,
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
    else if (++confirming === CONFIRMATIONS) break
    // Mutation test: streams-follow-outlier
    if (returning < Math.max(RETURNS, confirming + margin)) continue
    // Witnesses that have made most of the jump show a real gap, as far as they have come.
    if (lowest.timeMs - clockMs <= timeMs - lowest.timeMs) return { timeMs: clockMs, isFinal: true }
    return judge(clockMs, lowest.timeMs, jumpMs, (index) => witnessAt(lowest.at + 1 + index))
  }
  return { timeMs, isFinal: true }
}

/** Invariant: `reachedMs` never decreases. */
export class PartitionClock {
  #reachedMs: ProgressMs
  /** How long after its time the record that last moved the clock has arrived. */
  #lagMs: number
  /** The lag of a punctual record: 0, except in the test driver, whose `WallMs` starts at 0. */
  readonly #punctualLagMs: number
  /** Set while the latest records are all outliers: when the first arrived, and their times. */
  #outliers: { readonly sinceMs: WallMs; readonly firstMs: EventMs; lastMs: EventMs } | undefined

  /** `startMs` is the time that the partition is taken to have at `nowMs`, if it has no clock. */
  constructor(reachedMs: ProgressMs, startMs: number, nowMs: WallMs) {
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

  /**
   * Returns the time that a partition has reached by `atMs` if it has had only outliers since then,
   * or -1. Its time approaches theirs at the pace of the wall clock, so that a producer whose clock
   * is always fast delays windows but does not keep them open.
   */
  pacedMsAt(atMs: WallMs): ProgressMs {
    if (this.#outliers === undefined || atMs < this.#outliers.sinceMs) return -1
    return Math.floor(Math.min(this.#outliers.lastMs, atMs - this.#lagMs))
  }

  /** Accounts for a record that has been processed. `timeMs` is -1 if it has no valid time. */
  pass(timeMs: EventMs, placeMs: ProgressMs, arrivedMs: WallMs): void {
    assert(placeMs >= this.#reachedMs, "a partition's clock never goes back")
    this.#reachedMs = placeMs
    if (timeMs === Number(placeMs)) this.#lagMs = arrivedMs - timeMs
    if (timeMs > placeMs) {
      this.#outliers ??= { sinceMs: arrivedMs, firstMs: timeMs, lastMs: timeMs }
      this.#outliers.lastMs = timeMs
      // The first of these future times has come, so the partition is no longer in the past.
      const dueMs = this.#outliers.firstMs + this.#punctualLagMs
      if (this.#outliers.sinceMs < dueMs && dueMs <= arrivedMs) this.#lagMs = this.#punctualLagMs
    } else if (timeMs >= 0) this.#outliers = undefined
  }
}
