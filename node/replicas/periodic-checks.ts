/**
 * Checks registered items periodically until each one is done. All items share one timer, which
 * runs only while there is something to check.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import { Slices } from '../../base/slices.ts'

export interface PeriodicChecksOptions<T> {
  readonly clock: Clock
  readonly everyMs: number
  /** Checks one item. Returns false if it needs no further checks. */
  readonly check: (item: T, nowMs: number) => boolean
}

export class PeriodicChecks<T> {
  readonly #options: PeriodicChecksOptions<T>
  readonly #items = new Set<T>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: PeriodicChecksOptions<T>) {
    this.#options = options
  }

  add(item: T): void {
    this.#items.add(item)
    if (this.#timer === undefined && !this.#isClosed) this.#schedule()
  }

  delete(item: T): void {
    this.#items.delete(item)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #schedule(): void {
    const { clock, everyMs } = this.#options
    this.#timer = clock.after(everyMs, () => this.#check(this.#items.values()))
  }

  /** Yields to the event loop between slices, since there may be thousands of items. */
  #check(items: Iterator<T, undefined>): void {
    if (this.#isClosed) return
    const { clock, check } = this.#options
    const nowMs = clock.monotonicMs()
    const slice = new Slices(clock)
    for (let next = items.next(); next.done !== true; next = items.next()) {
      if (!check(next.value, nowMs)) this.#items.delete(next.value)
      if (!slice.isOver()) continue
      clock.soon(() => this.#check(items))
      return
    }
    this.#timer = undefined
    if (this.#items.size > 0) this.#schedule()
  }
}
