/**
 * Saves other jobs' attempts from one that crashes its worker. A crash costs an attempt of every
 * job that the worker holds, so jobs that were fetched together would run out of attempts together.
 * When a job whose last worker disappeared arrives on one of its last two attempts, the worker
 * takes one job at a time for a moment. A new worker starts that way too, because it may replace
 * one that has crashed, and would otherwise fetch a suspect from every broker concurrently.
 */
import type { Clock } from '../../base/clock.ts'
import type { Grant } from '../client/share/locks.ts'

/** Kafka does not say why it delivers a job again. A handler error explains it for this long. */
const EXPLAINED_MS = 600_000
/** The longest that one suspect keeps the worker from fetching. */
const ALONE_MS = 2000
/** How long after that the worker still takes single jobs, unless an ordinary one arrives. */
const CAUTION_MS = 2000
/** The same for a new worker, whose predecessor's jobs arrive only after their backoff. */
const START_CAUTION_MS = 60_000

export class CrashGuard {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #suspectFrom: number
  #explainedUntilMs = Number.NEGATIVE_INFINITY
  #aloneUntilMs = Number.NEGATIVE_INFINITY
  #cautiousUntilMs: number
  #suspects = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, attempts: number) {
    this.#clock = clock
    this.#suspectFrom = Math.max(2, attempts - 1)
    this.#cautiousUntilMs = clock.monotonicMs() + START_CAUTION_MS
  }

  /** The most jobs that the worker should fetch now. */
  get limit(): number {
    if (this.#aloneMs > 0) return 0
    return this.#clock.monotonicMs() < this.#cautiousUntilMs ? 1 : Number.POSITIVE_INFINITY
  }

  /** Returns how long a job that has been fetched should wait for a suspect that is running. */
  waitMs(grant: Grant): number {
    return this.#isSuspect(grant) ? this.#aloneMs : 0
  }

  /** Returns true if the job is a suspect, in which case `onSuspectSettled` must follow. */
  onDelivery(grant: Grant): boolean {
    if (!this.#isSuspect(grant)) {
      this.#cautiousUntilMs = Number.NEGATIVE_INFINITY
      return false
    }
    this.#suspects++
    this.#aloneUntilMs = this.#clock.monotonicMs() + ALONE_MS
    this.#cautiousUntilMs = Math.max(this.#cautiousUntilMs, this.#aloneUntilMs + CAUTION_MS)
    return true
  }

  onSuspectSettled(): void {
    this.#suspects--
  }

  onHandlerError(): void {
    this.#explainedUntilMs = this.#clock.monotonicMs() + EXPLAINED_MS
  }

  get #aloneMs(): number {
    return this.#suspects === 0 ? 0 : Math.max(0, this.#aloneUntilMs - this.#clock.monotonicMs())
  }

  #isSuspect({ deliveryCount, isKept, wasAbandoned }: Grant): boolean {
    if (deliveryCount < this.#suspectFrom) return false
    return isKept ? wasAbandoned : this.#clock.monotonicMs() >= this.#explainedUntilMs
  }
}
