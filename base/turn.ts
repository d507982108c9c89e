/**
 * Batches work at the end of an event loop turn, so that many events share one write (group
 * commit). Two queues are flushed in order: stores write their appends, and then connections write
 * their responses. An item may queue further items, which run in the same pass.
 *
 * A queue that exceeds its time budget continues in the next turn, so that other events are handled
 * in between. For example, thousands of logs may open their first file at the same time.
 */
import { assert } from './assert.ts'
import type { Clock } from './clock.ts'

export interface Flushable {
  /** True while the item is queued. Only `Turn` sets it. */
  queued: boolean
  /** Must not throw. The owner handles its own failures. */
  flush(): void
}

/** The event loop time that each queue may use per turn. */
const ROW_MS = 10

export class Turn {
  readonly #clock: Clock
  readonly #stores: Flushable[] = []
  readonly #connections: Flushable[] = []
  readonly #run = () => this.#pass()
  #scheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Queues `item.flush()` to run once at the end of this turn, before any connection is flushed.
   */
  stores(item: Flushable): void {
    this.#add(this.#stores, item)
  }

  /** Queues `item.flush()` to run once at the end of this turn, after the stores are flushed. */
  connections(item: Flushable): void {
    this.#add(this.#connections, item)
  }

  #add(row: Flushable[], item: Flushable): void {
    if (item.queued) return
    item.queued = true
    row.push(item)
    if (this.#scheduled) return
    this.#scheduled = true
    this.#clock.soon(this.#run)
  }

  #pass(): void {
    assert(this.#scheduled)
    // Flushing a store can produce responses, and flushing a connection can cause more appends. The
    // loop terminates because only new input creates new work, and input is read between turns.
    const lateMs = this.#clock.monotonicMs() + ROW_MS
    do {
      this.#drain(this.#stores)
      this.#drain(this.#connections)
    } while (this.#isWaiting && this.#clock.monotonicMs() < lateMs)
    this.#scheduled = this.#isWaiting
    if (this.#scheduled) this.#clock.soon(this.#run)
  }

  get #isWaiting(): boolean {
    return this.#stores.length > 0 || this.#connections.length > 0
  }

  /** Flushes a queue until its time budget is used. The remaining items stay queued. */
  #drain(row: Flushable[]): void {
    if (row.length === 0) return
    const untilMs = this.#clock.monotonicMs() + ROW_MS
    for (let i = 0; i < row.length; i++) {
      const item = row[i]!
      item.queued = false
      item.flush()
      if (i + 1 < row.length && this.#clock.monotonicMs() >= untilMs) {
        row.splice(0, i + 1)
        return
      }
    }
    row.length = 0
  }
}
