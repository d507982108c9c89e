/** Rate-limits a log line that could occur on every request to one every ten seconds. */
import type { Clock } from './clock.ts'

const EVERY_MS = 10_000

export class RepeatedLine {
  #dueMs = Number.NEGATIVE_INFINITY
  #leftOut = 0

  /**
   * Calls `log` with the number of lines suppressed since the last one, or suppresses this one.
   */
  write(clock: Clock, log: (leftOut: number) => void): void {
    const nowMs = clock.monotonicMs()
    if (nowMs < this.#dueMs) {
      this.#leftOut++
      return
    }
    this.#dueMs = nowMs + EVERY_MS
    log(this.#leftOut)
    this.#leftOut = 0
  }
}
