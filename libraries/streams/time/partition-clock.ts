/**
 * Decides which timestamps move the clock of an input partition (decision 34). One that does not
 * is an outlier, whose record is processed like any other.
 *
 * A jump is a time that is more than `jumpMs` ahead of the clock. Every other time moves the clock.
 *
 * 1. A jump is an outlier if the records that follow it, its witnesses, return from it.
 *    A stream with lookups, but without windows or timers, accepts a past time unless a long run
 *    of records returns from it.
 * 2. A leap is a jump into the future that the partition's earlier lead over the wall clock does
 *    not explain. It is an outlier unless its witnesses confirm it.
 * 3. If a leap could make punctual records late, and the topic meets no other in a lookup, join or
 *    merge, its lead must also last. One batch does not.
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
/** Future records that keep arriving for this long, or are this many, are not one batch. */
const LASTING_MS = 3000
const LASTING_RECORDS = 2000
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
  readonly timeMs: EventMs
  readonly arrivedMs: WallMs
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
    else if (++confirming === CONFIRMATIONS) break
    // Mutation test: streams-follow-outlier
    if (returning < Math.max(RETURNS, confirming + margin)) continue
    // Witnesses that have made most of the jump show a real gap, as far as they have come.
    if (lowest.timeMs - clockMs <= timeMs - lowest.timeMs) return { timeMs: clockMs, isFinal: true }
    return judge(clockMs, lowest.timeMs, jumpMs, (index) => witnessAt(lowest.at + 1 + index))
  }
  return { timeMs, isFinal: true }
}

/** Whether many witnesses in a row are before a time. Returns undefined if they run out first. */
export function hasRunBefore(timeMs: number, witnessAt: WitnessAt): boolean | undefined {
  let [runLength, sizeBytes] = [0, 0]
  for (let at = 0; at - runLength <= CONFIRMATIONS && sizeBytes < WITNESS_BYTES_MAX; at++) {
    const witness = witnessAt(at)
    if (witness === undefined) return undefined
    sizeBytes += witness.sizeBytes
    if (witness.timeMs < 0) continue
    runLength = witness.timeMs < timeMs ? runLength + 1 : 0
    if (runLength === CONFIRMATIONS) return true
  }
  return false
}

/** Invariant: `reachedMs` never decreases. */
export class PartitionClock {
  readonly #jumpMs: number
  #reachedMs: ProgressMs
  /** How long after its time the record that last moved the clock has arrived. */
  #lagMs: number
  /** The lag of a punctual record: 0, except in the test driver, whose `WallMs` starts at 0. */
  readonly #punctualLagMs: number
  /** Set while the latest records are all outliers: when the first arrived, and their times. */
  #outliers: { readonly sinceMs: WallMs; readonly firstMs: EventMs; lastMs: EventMs } | undefined
  /** The number of those outliers. */
  #outlierCount = 0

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

  get outlierCount(): number {
    return this.#outlierCount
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

  isLeap(clockMs: ProgressMs, timeMs: number, arrivedMs: WallMs): boolean {
    return this.isSudden(clockMs, timeMs, arrivedMs) && this.wasFuture(timeMs, arrivedMs)
  }

  /**
   * Whether the lead of a leap lasts: future records keep arriving, or their times advance by as
   * much as the lead, as in a simulation. It does not if punctual records return before that.
   * Returns undefined if the witnesses run out first.
   */
  lasts(leap: Witness, witnessAt: WitnessAt): boolean | undefined {
    const { sinceMs = leap.arrivedMs, firstMs = leap.timeMs } = this.#outliers ?? {}
    const leadMs = leap.timeMs - this.punctualMsAt(leap.arrivedMs)
    let [returning, sizeBytes] = [0, 0]
    for (let at = 0; at < LASTING_RECORDS && sizeBytes < WITNESS_BYTES_MAX; at++) {
      const witness = at === 0 ? leap : witnessAt(at - 1)
      if (witness === undefined) return undefined
      const { timeMs, arrivedMs } = witness
      sizeBytes += witness.sizeBytes
      if (this.wasFuture(timeMs, arrivedMs)) {
        if (arrivedMs - sinceMs >= LASTING_MS || timeMs - firstMs >= leadMs) return true
      } else if (timeMs >= 0 && timeMs < leap.timeMs - this.#jumpMs) returning++
      if (returning === RETURNS) return false
    }
    return true
  }

  /**
   * Returns the time that a silent partition has reached by `atMs`, or -1. If its last records were
   * outliers, nothing has disproved them, so time approaches them at the pace of the wall clock.
   */
  pacedMsAt(atMs: WallMs): ProgressMs {
    if (this.#outliers === undefined) return -1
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
      this.#outlierCount++
    } else if (timeMs >= 0) {
      this.#outliers = undefined
      this.#outlierCount = 0
    }
  }
}
