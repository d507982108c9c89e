/** The permits with which one share-partition delivers under a rate limit (see rate-window.ts). */
import type { Clock } from '../../../../base/clock.ts'
import { NONE } from '../../../../base/wire/errors.ts'
import { ScheduledTask, type Timers } from '../../timers.ts'
import { BORROW, operation, type ShareStateClient, WHOLE_TOPIC } from '../operations.ts'
import { PERMIT_MS } from '../rate-window.ts'
import type { ShareKey } from '../records.ts'
import type { DeliverySettings } from './settings.ts'

export interface PermitsDeps {
  readonly clock: Clock
  readonly timers: Timers
  readonly states: ShareStateClient
  readonly key: ShareKey
  settings(): DeliverySettings
  /** Called when an acquisition may succeed. */
  wake(): void
}

/** One loan is at most this part of the limit, because idle permits hold up other partitions. */
const LOAN_SHARE = 0.1
const RETRY_MS = 100

export class Permits {
  readonly #deps: PermitsDeps
  readonly #expiry = new ScheduledTask(() => void this.#exchange(0))
  readonly #pause = new ScheduledTask(() => this.#deps.wake())
  #loan = { id: 0, permits: 0, used: 0, untilMs: 0 }
  #isAsking = false

  constructor(deps: PermitsDeps) {
    this.#deps = deps
  }

  /** The number of records that may be delivered now. */
  get available(): number {
    if (this.#deps.settings().rateLimit === 0) return Number.POSITIVE_INFINITY
    const { permits, used, untilMs } = this.#loan
    return this.#deps.clock.monotonicMs() < untilMs ? permits - used : 0
  }

  /** `wanted` is the number of records that were left for lack of permits. */
  use(count: number, wanted: number): void {
    const { rateLimit } = this.#deps.settings()
    if (rateLimit === 0) return
    this.#loan.used += count
    if (this.available > 0 || this.#isAsking || this.#pause.isSet) return
    if (count === 0 && wanted === 0) return
    void this.#exchange(Math.min(wanted, Math.ceil(rateLimit * LOAN_SHARE)))
  }

  close(): void {
    if (this.#expiry.isSet) void this.#exchange(0)
    this.#deps.timers.cancel(this.#pause)
  }

  /** Returns the current loan, and asks for a new one. */
  async #exchange(wantedPermits: number): Promise<void> {
    const { clock, timers, states, key, settings, wake } = this.#deps
    const { rateLimit, rateIntervalMs } = settings()
    const { id: loanId, used: usedPermits } = this.#loan
    const { partition } = key
    const request = { partition, rateLimit, rateIntervalMs, wantedPermits, loanId, usedPermits }
    const untilMs = clock.monotonicMs() + PERMIT_MS
    timers.cancel(this.#expiry)
    this.#loan = { id: 0, permits: 0, used: 0, untilMs: 0 }
    this.#isAsking = true
    const result = await states.perform(
      operation(BORROW, { ...key, partition: WHOLE_TOPIC }, { permitRequests: [request] }),
    )
    this.#isAsking = false
    if (result.permits > 0) {
      this.#loan = { id: result.loanId, permits: result.permits, used: 0, untilMs }
      timers.set(this.#expiry, Math.max(0, untilMs - clock.monotonicMs()))
    }
    const waitMs = result.errorCode === NONE ? result.waitMs : RETRY_MS
    if (waitMs > 0) timers.set(this.#pause, waitMs)
    else wake()
  }
}
