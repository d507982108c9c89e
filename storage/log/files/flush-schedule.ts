/**
 * Schedules the fsyncs that no request waits for: after `flushMs` with `flush=interval`, and
 * otherwise after a minute. All logs of a node share one timer.
 *
 * Invariant: a log with unsynced records is either in the schedule or being synced.
 */
import { assert } from '../../../base/assert.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { StorageError } from '../../../base/errors.ts'

/** Uses half of the thread pool's 16 threads, leaving the rest for I/O that requests wait for. */
const PARALLEL_MAX = 8

export interface Flushable {
  sync(): Promise<unknown>
}

export class FlushSchedule {
  readonly #clock: Clock
  readonly #dueMs = new Map<Flushable, number>()
  #timer: Timer | undefined = undefined
  #timerMs = Number.POSITIVE_INFINITY
  #running = 0
  #isClosed = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#dueMs.size
  }

  /** `dueMs` is monotonic time. A log that is already scheduled keeps the earlier deadline. */
  add(log: Flushable, dueMs: number): void {
    if (this.#isClosed) return
    const earlier = Math.min(dueMs, this.#dueMs.get(log) ?? dueMs)
    this.#dueMs.set(log, earlier)
    if (earlier < this.#timerMs) this.#arm(earlier)
  }

  remove(log: Flushable): void {
    this.#dueMs.delete(log)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#dueMs.clear()
  }

  #arm(dueMs: number): void {
    this.#timer?.cancel()
    this.#timerMs = dueMs
    const delayMs = Math.max(0, dueMs - this.#clock.monotonicMs())
    this.#timer = this.#clock.after(delayMs, () => {
      this.#timer = undefined
      this.#timerMs = Number.POSITIVE_INFINITY
      this.#startDue()
    })
  }

  /** Starts the due fsyncs, up to PARALLEL_MAX concurrently. Each completion starts the next. */
  #startDue(): void {
    if (this.#isClosed) return
    const nowMs = this.#clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const [log, dueMs] of this.#dueMs) {
      if (dueMs > nowMs) {
        nextMs = Math.min(nextMs, dueMs)
        continue
      }
      if (this.#running === PARALLEL_MAX) return
      this.#dueMs.delete(log)
      this.#start(log)
    }
    if (nextMs < this.#timerMs) this.#arm(nextMs)
  }

  #start(log: Flushable): void {
    this.#running++
    assert(this.#running <= PARALLEL_MAX, 'concurrent fsyncs are within the limit')
    log.sync().then(
      () => this.#onEnd(),
      (error: unknown) => {
        this.#onEnd()
        if (!(error instanceof StorageError)) throw error // A failed log reports its own error.
      },
    )
  }

  #onEnd(): void {
    this.#running--
    this.#startDue()
  }
}
