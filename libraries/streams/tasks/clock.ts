/** The time of one operator with windows or timers in one task. */
import { assert } from '../../../base/assert.ts'
import type { Keeper } from '../graph/graph.ts'
import {
  AFTER_PHASES,
  END,
  type EventMs,
  isBefore,
  Moment,
  type ProgressMs,
  passedMs,
  type Stamp,
  type WallMs,
} from '../time/stamp.ts'
import type { ClockPlan } from './plan.ts'

export class OperatorClock {
  readonly plan: ClockPlan
  /** Set once the operator is open. */
  keeper!: Keeper
  /** The moment whose results the operator is emitting, or has emitted last. */
  instant = new Moment(0, '', -1)
  #passedMs: EventMs = -1
  #passedTo: Stamp | undefined
  /** The last argument and result of `eventMsAt`, and of `stampOf`. */
  #progressMs: ProgressMs = Number.NaN
  #eventMs: EventMs = -1
  #dueMs: EventMs = Number.NaN
  #due: Stamp = END

  constructor(plan: ClockPlan) {
    this.plan = plan
  }

  /** Returns the operator's event time when work has reached a stamp. */
  eventMsAt(stamp: Stamp): EventMs {
    const progressMs = passedMs(stamp, this.plan.phase)
    if (progressMs !== this.#progressMs) {
      this.#progressMs = progressMs
      this.#eventMs = this.plan.eventMsAt(progressMs)
    }
    return this.#eventMs
  }

  /** Returns the stamp of the operator's next results if it is before `limit`, or else `END`. */
  dueBefore(limit: Stamp): Stamp {
    const byMs = this.eventMsAt(limit)
    const dueMs = this.keeper.dueMs!(byMs)
    if (dueMs > byMs || dueMs === Number.POSITIVE_INFINITY) return END
    const due = this.stampOf(dueMs)
    return isBefore(due, limit) ? due : END
  }

  /** Returns the stamp at which the operator reaches an event time. */
  stampOf(dueMs: EventMs): Stamp {
    if (dueMs === this.#dueMs) return this.#due
    const { eventMsAt, phase } = this.plan
    // Event time is never ahead of the clock, and never decreases.
    let [fromMs, stepMs] = [Math.ceil(dueMs), 1]
    while (eventMsAt(fromMs + stepMs - 1) < dueMs) [fromMs, stepMs] = [fromMs + stepMs, 2 * stepMs]
    for (stepMs /= 2; stepMs >= 1; stepMs /= 2) {
      if (eventMsAt(fromMs + stepMs - 1) < dueMs) fromMs += stepMs
    }
    this.#dueMs = dueMs
    this.#due = { ms: fromMs, tie: phase }
    return this.#due
  }

  /** Emits the results that are due at a stamp, or as many of them as fit in one step. */
  fire(due: Stamp, seenMs: WallMs): void {
    assert(due.tie === this.plan.phase, 'an operator fires in its own phase')
    this.instant = new Moment(due.ms, due.tie, seenMs)
    this.#passedMs = Math.max(this.#passedMs, this.eventMsAt(due))
    this.keeper.pass!(this.eventMsAt(due))
  }

  /** Advances to a stamp before which nothing is due. Returns false if the time is the same. */
  pass(to: Stamp): boolean {
    if (to === this.#passedTo) return false
    this.#passedTo = to
    const eventMs = this.eventMsAt({ ms: passedMs(to, `${this.plan.phase}\0`), tie: AFTER_PHASES })
    if (eventMs <= this.#passedMs) return false
    assert(this.keeper.dueMs!(eventMs) > eventMs, 'time does not skip a result')
    this.#passedMs = eventMs
    this.keeper.pass!(eventMs)
    return true
  }
}
