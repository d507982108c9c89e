/** A clock that advances only when a test tells it to. */
import type { Clock, Timer } from '../../../base/clock.ts'
import type { WallClock } from '../time/wall-clock.ts'

const READING_MS = 2 ** -18

interface Due {
  readonly atMs: number
  readonly run: () => void
}

export class VirtualClock implements Clock {
  readonly #startMs: number
  readonly #timers = new Set<Due>()
  #elapsedMs = 0
  #readingCount = 0
  /** Tells which of two events came first, although no time has passed between them. */
  readonly wallClock: WallClock = {
    nowMs: () => this.#elapsedMs + ++this.#readingCount * READING_MS,
    at: (monotonicMs) => monotonicMs,
  }

  constructor(startMs: number) {
    this.#startMs = startMs
  }

  nowMs(): number {
    return this.#startMs + Math.floor(this.#elapsedMs)
  }

  monotonicMs(): number {
    return this.#elapsedMs
  }

  after(delayMs: number, run: () => void): Timer {
    const due = { atMs: this.#elapsedMs + Math.max(0, delayMs), run }
    this.#timers.add(due)
    return { cancel: () => this.#timers.delete(due) }
  }

  soon(run: () => void): void {
    setImmediate(run)
  }

  /**
   * Advances to the next timer and runs it. If none is due by `untilMs`, stops there with false.
   */
  step(untilMs: number): boolean {
    let next: Due | undefined
    for (const due of this.#timers) {
      if (due.atMs <= untilMs && (next === undefined || due.atMs < next.atMs)) next = due
    }
    this.#elapsedMs = next?.atMs ?? untilMs
    if (next === undefined) return false
    this.#timers.delete(next)
    next.run()
    return true
  }
}
