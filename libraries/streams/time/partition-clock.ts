/**
 * Decides which timestamps move the clock of an input partition (decision 34).
 *
 * A jump is a timestamp that is ahead of the clock by more than the program's grace and `JUMP_MS`.
 * The records that follow are its witnesses: they stay with a real gap, and return from an outlier.
 * An outlier is processed like any record, but does not move the clock.
 *
 * The verdict depends on the wall clock only if the partition ends before its witnesses decide.
 * Unless the jump has kept pace with the wall clock, it is then reported.
 */
import type { EventMs, ProgressMs, WallMs } from './stamp.ts'

export const JUMP_MS = 10_000
/** This many witnesses make a jump real, so a longer run of outliers is taken for a gap. */
const CONFIRMATIONS = 32
/** The limits on the records after a jump that are examined. */
export const WITNESSES_MAX = 256
const WITNESS_BYTES_MAX = 4 * 1024 * 1024
/** A record that is this far behind the clock is reported, even if no window misses it. */
const FAR_BEHIND_MS = 86_400_000
/** No traffic pauses for 20 years, so the earlier side of such a jump comes from a wrong clock. */
export const GAP_MS_MAX = 20 * 365 * 86_400_000
/** One record that returns from a jump is merely late, so it takes this many to disprove it. */
const RETURNS = 2
/** A partition's first record is reported if the next one is this much later. */
const FIRST_GAP_MS_MAX = 365 * 86_400_000

/** Whether a stored timestamp came from an outlier, so that later records must not inherit it. */
export function isAheadOfClock(timestampMs: EventMs, clockMs: ProgressMs): boolean {
  return clockMs > 0 && timestampMs > clockMs + JUMP_MS
}

/** 'assumed' counts as real, although neither the records nor the wall clock have confirmed it. */
export type Verdict = 'real' | 'assumed' | 'outlier' | 'undecided'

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

/** A record whose time does not fit its partition. */
export interface TimeFinding {
  /**
   * 'followed' is a jump that has moved the clock, and from which later records have returned.
   * 'unconfirmed' is an accepted time that may have been in the future when it was written, and
   * `clockMs` is then the time that casts doubt on it.
   */
  readonly kind: 'outlier' | 'followed' | 'unconfirmed'
  readonly offset: number
  readonly timestampMs: EventMs
  readonly clockMs: ProgressMs
}

export interface ClockOptions {
  readonly jumpMs: number
  /** How long a jump at the end of the partition waits for witnesses. */
  readonly waitMs: number
}

export class PartitionClock {
  readonly #options: ClockOptions
  #reachedMs: ProgressMs
  /** How long after its time the record that last moved the clock has arrived. */
  #lagMs: number
  /** The offset of that record, or -1 if an earlier owner has processed it. */
  #movedAt = -1
  /** Whether that record has set the clock, so that no other has agreed with it. */
  #isAlone = false
  /** The outliers since the clock last moved, and the time of the last one. */
  #outlierCount = 0
  #outlierMs: EventMs = -1
  /** The last jump that moved the clock, until a record returns from it. */
  #jump: TimeFinding | undefined
  /** The last unconfirmed record, and how far ahead the last reported one was. */
  #doubted = { offset: -Infinity, aheadMs: 0 }

  /** `startMs` is the time that the partition is taken to have at `nowMs`, if it has no clock. */
  constructor(reachedMs: ProgressMs, startMs: number, nowMs: WallMs, options: ClockOptions) {
    this.#options = options
    this.#reachedMs = reachedMs
    this.#lagMs = nowMs - (reachedMs > 0 ? reachedMs : startMs)
  }

  /** The place of the last record that has been processed, or -1. */
  get reachedMs(): ProgressMs {
    return this.#reachedMs
  }

  /** Judges a jump that is still undecided at the end of the partition. */
  settle(timeMs: EventMs, arrivedMs: WallMs, nowMs: WallMs, isFuture: boolean): Verdict {
    // Time that has kept pace with the wall clock has not jumped, so sparse traffic does not wait.
    const aheadMs = timeMs - (arrivedMs - this.#lagMs)
    if ((this.#reachedMs > 0 ? aheadMs : Math.abs(aheadMs)) <= this.#options.jumpMs) return 'real'
    if (nowMs - arrivedMs < this.#options.waitMs) return 'undecided'
    return isFuture && this.#outlierCount < CONFIRMATIONS ? 'outlier' : 'assumed'
  }

  /** Reports the first of a series of unconfirmed records, and any that is twice as far ahead. */
  doubt(offset: number, timestampMs: EventMs, clockMs: ProgressMs): TimeFinding | undefined {
    const last = this.#doubted
    const aheadMs = timestampMs - clockMs
    const isNew = offset > last.offset + CONFIRMATIONS || aheadMs > 2 * last.aheadMs
    this.#doubted = { offset, aheadMs: isNew ? aheadMs : last.aheadMs }
    return isNew ? { kind: 'unconfirmed', offset, timestampMs, clockMs } : undefined
  }

  /**
   * Returns the time that a silent partition has reached by `atMs`, or -1. If its last records were
   * outliers, nothing has disproved them, so time approaches them at the pace of the wall clock.
   */
  silentMsAt(atMs: WallMs): ProgressMs {
    return this.#outlierCount === 0 ? -1 : Math.floor(Math.min(this.#outlierMs, atMs - this.#lagMs))
  }

  /** Accounts for a record that has been processed. `timeMs` is -1 if it has no valid time. */
  pass(
    offset: number,
    timeMs: EventMs,
    placeMs: ProgressMs,
    arrivedMs: WallMs,
  ): TimeFinding | undefined {
    const clockMs = this.#reachedMs
    const movedAt = this.#movedAt
    const gapMsMax = this.#isAlone ? FIRST_GAP_MS_MAX : GAP_MS_MAX
    this.#reachedMs = placeMs
    if (timeMs < 0) return undefined
    if (timeMs <= placeMs) this.#outlierCount = 0
    if (timeMs === Number(placeMs)) {
      this.#lagMs = arrivedMs - timeMs
      this.#movedAt = offset
      this.#isAlone = clockMs < 0
    }
    if (timeMs > placeMs) {
      this.#outlierCount++
      this.#outlierMs = timeMs
    }
    const { jumpMs } = this.#options
    if (Math.abs(timeMs - clockMs) <= jumpMs) return undefined
    const finding = { kind: 'outlier', offset, timestampMs: timeMs, clockMs } as const
    if (timeMs > placeMs) return finding
    if (timeMs < placeMs) return this.#onBehind(finding, jumpMs)
    this.#jump = { ...finding, kind: 'followed' }
    if (movedAt === -1 || timeMs - clockMs <= gapMsMax) return undefined
    return { kind: 'outlier', offset: movedAt, timestampMs: Number(clockMs), clockMs: placeMs }
  }

  #onBehind(finding: TimeFinding, jumpMs: number): TimeFinding | undefined {
    const { timestampMs, clockMs } = finding
    const jump = this.#jump
    const isFarBehind = clockMs - timestampMs > FAR_BEHIND_MS
    // A partition's first record has left no earlier time, so later records vouch for it instead.
    const hasReturned =
      jump !== undefined &&
      (jump.clockMs >= 0 ? timestampMs >= jump.clockMs - jumpMs : this.#isAlone || !isFarBehind) &&
      timestampMs < jump.timestampMs - jumpMs
    if (!hasReturned) return isFarBehind ? finding : undefined
    this.#jump = undefined
    return jump
  }
}
