/**
 * Protects other jobs from one that crashes its worker. A crash costs an attempt of every job that
 * the worker holds, so jobs that were fetched together would run out of attempts together. When a
 * job arrives on one of its last two attempts and no recent handler error explains that, the worker
 * takes one job at a time for a moment.
 */
import type { Clock } from '../base/clock.ts'

/** How long a handler error counts as the explanation for redeliveries. */
const EXPLAINED_MS = 600_000
/** The longest that one suspect keeps the worker from fetching. */
const ALONE_MS = 2000
/** How long after that the worker still takes single jobs, unless an ordinary one arrives. */
const CAUTION_MS = 2000

export class CrashGuard {
  readonly #clock: Clock
  readonly #suspectFrom: number
  #explainedUntilMs = Number.NEGATIVE_INFINITY
  #aloneUntilMs = Number.NEGATIVE_INFINITY
  #isCautious = false
  #suspects = 0

  constructor(clock: Clock, attempts: number) {
    this.#clock = clock
    this.#suspectFrom = Math.max(2, attempts - 1)
  }

  /** The most jobs that the worker should fetch now. */
  get limit(): number {
    if (this.#suspects === 0 && !this.#isCautious) return Number.POSITIVE_INFINITY
    const nowMs = this.#clock.monotonicMs()
    if (this.#suspects > 0 && nowMs < this.#aloneUntilMs) return 0
    const isOver = !this.#isCautious || nowMs >= this.#aloneUntilMs + CAUTION_MS
    return isOver ? Number.POSITIVE_INFINITY : 1
  }

  /** Returns true if the job is a suspect, in which case `onSuspectSettled` must follow. */
  onDelivery(attempt: number): boolean {
    this.#isCautious =
      attempt >= this.#suspectFrom && this.#clock.monotonicMs() >= this.#explainedUntilMs
    if (!this.#isCautious) return false
    this.#suspects++
    this.#aloneUntilMs = this.#clock.monotonicMs() + ALONE_MS
    return true
  }

  onSuspectSettled(): void {
    this.#suspects--
  }

  onHandlerError(): void {
    this.#explainedUntilMs = this.#clock.monotonicMs() + EXPLAINED_MS
  }
}
