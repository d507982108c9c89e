/**
 * A queue of reports from this node's replicas to the controller. There are separate queues for ISR
 * changes, replica failures and objections to a leader.
 *
 * Reports are sent in rounds, one round at a time, so a failure that affects thousands of
 * partitions causes a bounded number of requests in flight. A report that is added during a round
 * is sent in the next round, as is a report on which the controller has not decided yet.
 */
import type { Clock, Timer } from '../base/clock.ts'
import { forEachConcurrently } from '../base/concurrency.ts'

/**
 * Without `batchSize`, up to this many requests are sent concurrently, so that the controller can
 * write their changes as one batch.
 */
export const REPORTS_IN_FLIGHT_MAX = 64

export interface FinishedRound {
  /** Whether every report of the round was decided. */
  readonly isComplete: boolean
  readonly hasNewReports: boolean
  readonly pendingCount: number
}

export interface ControllerQueueOptions<Report, Outcome> {
  readonly clock: Clock
  /** Sends one request and never rejects. A report whose outcome is undefined is sent again. */
  send(reports: readonly Report[]): Promise<readonly (Outcome | undefined)[]>
  /**
   * For an API that takes many partitions: a round is a single request with up to this many
   * reports, sent at the end of the event loop turn. By default, a round starts immediately and
   * sends every report in a request of its own.
   */
  readonly batchSize?: number
  /** If present, a report replaces the pending one with the same key. */
  keyOf?(report: Report): string
  /** The outcome of a report that was replaced, or was still pending when the queue was closed. */
  readonly dropped: Outcome
  /** No round starts while this returns false. Call `flush` once it has become true. */
  isReady?(): boolean
  /** Called after each round, and returns the delay before the next. By default there is none. */
  afterRound?(round: FinishedRound): number
}

interface Pending<Report, Outcome> {
  readonly key: string | symbol
  readonly report: Report
  readonly resolve: (outcome: Outcome) => void
}

export class ControllerQueue<Report, Outcome> {
  readonly #options: ControllerQueueOptions<Report, Outcome>
  readonly #pending = new Map<string | symbol, Pending<Report, Outcome>>()
  #timer: Timer | undefined
  #isInRound = false
  #hasNewReports = false
  #isClosed = false

  constructor(options: ControllerQueueOptions<Report, Outcome>) {
    this.#options = options
  }

  /** Resolves with the controller's decision, however long that takes. */
  add(report: Report): Promise<Outcome> {
    const key = this.#options.keyOf?.(report) ?? Symbol()
    return new Promise((resolve) => {
      this.#pending.get(key)?.resolve(this.#options.dropped)
      this.#pending.set(key, { key, report, resolve })
      this.#hasNewReports = true
      this.flush()
    })
  }

  /** Starts a round without waiting for the retry delay, unless one is in progress. */
  flush(): void {
    const { clock, batchSize, isReady } = this.#options
    if (this.#isInRound || this.#isClosed || this.#pending.size === 0) return
    if (isReady?.() === false) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isInRound = true
    if (batchSize === undefined) void this.#runRound()
    else clock.soon(() => void this.#runRound())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const { resolve } of this.#pending.values()) resolve(this.#options.dropped)
    this.#pending.clear()
  }

  async #runRound(): Promise<void> {
    const { clock, batchSize, afterRound } = this.#options
    this.#hasNewReports = false
    const all = [...this.#pending.values()]
    const requests = batchSize === undefined ? all.map((one) => [one]) : [all.slice(0, batchSize)]
    let isComplete = true
    await forEachConcurrently(requests, REPORTS_IN_FLIGHT_MAX, async (request) => {
      if (!this.#isClosed && !(await this.#send(request))) isComplete = false
    })
    this.#isInRound = false
    if (this.#isClosed) return
    const pendingCount = this.#pending.size
    const delayMs = afterRound?.({ isComplete, hasNewReports: this.#hasNewReports, pendingCount })
    if (delayMs === undefined) this.flush()
    else if (pendingCount > 0) this.#timer = clock.after(delayMs, () => this.flush())
  }

  /** Returns true if all reports of the request were decided. */
  async #send(request: readonly Pending<Report, Outcome>[]): Promise<boolean> {
    const outcomes = await this.#options.send(request.map(({ report }) => report))
    let isComplete = true
    for (const [i, pending] of request.entries()) {
      const outcome = outcomes[i]
      if (outcome === undefined) {
        isComplete = false
        continue
      }
      if (this.#pending.get(pending.key) === pending) this.#pending.delete(pending.key)
      pending.resolve(outcome)
    }
    return isComplete
  }
}
