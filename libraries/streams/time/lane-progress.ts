/**
 * How far a lane has come. It has two frontiers, because records and time advance separately:
 *
 *     records    done <= reached     `done` stays behind while a record waits for a row
 *     time       horizon             windows close and timers fire before it
 *
 * Invariant: none of the three ever moves back, and the horizon never passes a record that the lane
 * knows of. Only a record that is written after its turn can have a stamp before one of them.
 */
import { assert } from '../../../base/assert.ts'
import {
  AFTER_PHASES,
  after,
  isBefore,
  later,
  type ProgressMs,
  passedMs,
  START,
  type Stamp,
  type WallMs,
} from './stamp.ts'

export class LaneProgress {
  #reached = START
  #done = START
  #horizon = START
  #seenMs: WallMs = -1
  /** A time that the inputs have reached while none had a record, and when that was noticed. */
  #target: { readonly timeMs: ProgressMs; readonly seenMs: WallMs } = { timeMs: -1, seenMs: -1 }

  /** The latest stamp among the records that have been started. */
  get reached(): Stamp {
    return this.#reached
  }

  /** The stamp up to which the records have been processed. */
  get done(): Stamp {
    return this.#done
  }

  /** The stamp before which windows may close and timers may fire. */
  get horizon(): Stamp {
    return this.#horizon
  }

  /** The `seenMs` of the results that time causes. */
  get seenMs(): WallMs {
    return this.#seenMs
  }

  /** The stamp before which the lane has started all its work. */
  get startedTo(): Stamp {
    assert(!isBefore(this.#reached, this.#done), 'a record is started before it is done')
    return later(this.#done === START ? START : after(this.#done), this.#horizon)
  }

  /** Notes that a record starts. */
  start(stamp: Stamp): void {
    this.#reached = later(this.#reached, stamp)
  }

  /** Notes that every record which has been started is processed. */
  finish(): void {
    this.#done = this.#reached
  }

  /** Whether the windows and timers of a millisecond are all before the horizon. */
  covers(timeMs: ProgressMs): boolean {
    const { ms, tie } = this.#horizon
    return timeMs < ms || (timeMs === ms && tie === AFTER_PHASES)
  }

  /**
   * Returns when the lane began to wait for a time while it had no records. It keeps its target
   * until the horizon is there, or else it would forever wait for the reports on a later moment.
   */
  aimAt(timeMs: ProgressMs, nowMs: () => WallMs): WallMs {
    if (passedMs(this.#horizon, AFTER_PHASES) >= this.#target.timeMs) {
      this.#target = { timeMs, seenMs: nowMs() }
    }
    return this.#target.seenMs
  }

  /** Moves the horizon forward, given the input that existed at `seenMs`. */
  advance(to: Stamp, seenMs: WallMs): void {
    assert(Number.isFinite(to.ms), 'the horizon is a time that an input has reached')
    if (!isBefore(this.#horizon, to)) return
    this.#horizon = to
    this.#seenMs = seenMs
  }
}
