/** Selects the records whose times are worth a warning. No result depends on this. */
import { GAP_MS_MAX } from '../time/partition-clock.ts'
import type { EventMs, ProgressMs } from '../time/stamp.ts'

/** A record that is this far behind the clock is reported, even if no window misses it. */
const FAR_BEHIND_MS = 86_400_000
/** A partition's first record is reported if the next one is this much later. */
const FIRST_GAP_MS_MAX = 365 * 86_400_000

/** A record whose time does not fit its partition. */
export interface TimeFinding {
  /**
   * 'unconfirmed' is a leap that has moved the clock. 'followed' is any jump that has moved it, and
   * from which later records have returned.
   */
  readonly kind: 'outlier' | 'unconfirmed' | 'followed'
  readonly offset: number
  readonly timestampMs: EventMs
  readonly clockMs: ProgressMs
}

export class TimeFindings {
  readonly #jumpMs: number
  /** The offset of the record that last moved the clock, or -1 if an earlier owner processed it. */
  #movedAt = -1
  /** Whether that record has set the clock, so that no other has agreed with it. */
  #isAlone = false
  /** The last jump that moved the clock, until a record returns from it. */
  #jump: TimeFinding | undefined

  constructor(jumpMs: number) {
    this.#jumpMs = jumpMs
  }

  /** Examines a record with which the clock moves from `clockMs` to `placeMs`. */
  add(
    offset: number,
    timeMs: EventMs,
    clockMs: ProgressMs,
    placeMs: ProgressMs,
    isLeap: boolean,
  ): TimeFinding | undefined {
    const movedAt = this.#movedAt
    const gapMsMax = this.#isAlone ? FIRST_GAP_MS_MAX : GAP_MS_MAX
    if (timeMs === Number(placeMs)) {
      this.#movedAt = offset
      this.#isAlone = clockMs < 0
    }
    if (timeMs <= placeMs && Math.abs(timeMs - clockMs) <= this.#jumpMs) return undefined
    const finding = { kind: 'outlier', offset, timestampMs: timeMs, clockMs } as const
    if (timeMs > placeMs) return finding
    if (timeMs < placeMs) return this.#onBehind(finding)
    this.#jump = { ...finding, kind: 'followed' }
    if (isLeap) return { ...finding, kind: 'unconfirmed' }
    if (movedAt === -1 || timeMs - clockMs <= gapMsMax) return undefined
    return { kind: 'outlier', offset: movedAt, timestampMs: Number(clockMs), clockMs: placeMs }
  }

  #onBehind(finding: TimeFinding): TimeFinding | undefined {
    const { timestampMs, clockMs } = finding
    const jump = this.#jump
    const jumpMs = this.#jumpMs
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
