/**
 * Runs long computations in steps, so that together they take only a few milliseconds of each event
 * loop iteration, across all shards. They take turns, so a long one does not starve a short one.
 */
import type { Clock } from '../../../base/clock.ts'

const TURN_MS = 5

export class TimeSlices {
  readonly #clock: Clock
  readonly #waiting: Iterator<void>[] = []
  #usedMs = 0
  #isScheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Advances `work` immediately if this iteration has time left, and finishes it in later ones. */
  run(work: Iterator<void>): void {
    let isDone = false
    while (!isDone && this.#usedMs < TURN_MS) {
      const startMs = this.#clock.monotonicMs()
      isDone = work.next().done === true
      this.#usedMs += this.#clock.monotonicMs() - startMs
    }
    if (!isDone) this.#waiting.push(work)
    if (this.#usedMs === 0 || this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.soon(() => this.#startTurn())
  }

  #startTurn(): void {
    this.#isScheduled = false
    this.#usedMs = 0
    while (this.#waiting.length > 0 && this.#usedMs < TURN_MS) this.run(this.#waiting.shift()!)
  }
}
