/** Divides long work into time slices, so that the event loop handles other events in between. */
import type { Clock } from './clock.ts'

const SLICE_MS = 2
const SHARED_SLICE_MS = 5
/** A replicated write takes several turns of the event loop, and waits for a slice in each. */
const BACKGROUND_SLICE_MS = 0.5
/** On a busy event loop, periodic work gets this fraction of the time that other work takes. */
const BACKGROUND_SHARE = 1 / 4
const ITEMS_PER_STEP = 50

/**
 * Resolves at the end of this turn of the event loop. It uses no timer, because timers that keep
 * becoming due can starve Node's I/O.
 */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.soon(resolve))
}

/** Long work that yields wherever it may be interrupted. */
export type Steps<T> = Generator<void, T, void>

/** Runs all steps without interruption. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const next = steps.next()
    if (next.done === true) return next.value
  }
}

/** Visits many cheap items in steps, so that the clock is not read for each. */
export function* walk<T>(items: Iterable<T>, visit: (item: T) => void): Steps<void> {
  let count = 0
  for (const item of items) {
    visit(item)
    if (++count % ITEMS_PER_STEP === 0) yield
  }
  yield
}

/** Returns the short slices in which periodic work runs (decision 57). */
export function backgroundSlices(clock: Clock): Slices {
  return new Slices(clock, BACKGROUND_SLICE_MS, BACKGROUND_SHARE)
}

export function inBackground<T>(clock: Clock, steps: Steps<T>): Promise<T> {
  return backgroundSlices(clock).finish(steps)
}

/** Times a loop. Workers that share an instance yield together and then share the next slice. */
export class Slices {
  readonly #clock: Clock
  readonly #sliceMs: number
  readonly #share: number
  #endMs: number
  #rest: Promise<void> | undefined = undefined
  #admitted: Promise<void> | undefined = undefined

  /** A slice lasts `sliceMs`, or `share` of the rest before it if that is longer. */
  constructor(clock: Clock, sliceMs = SLICE_MS, share = 0) {
    this.#clock = clock
    this.#sliceMs = sliceMs
    this.#share = share
    this.#endMs = clock.monotonicMs() + sliceMs
  }

  isOver(): boolean {
    return this.#clock.monotonicMs() >= this.#endMs
  }

  /** Calls `visit` for each item, and yields to the event loop whenever a slice is over. */
  async each<T>(items: Iterable<T>, visit: (item: T) => void): Promise<void> {
    for (const item of items) {
      visit(item)
      if (this.isOver()) await this.rest()
    }
  }

  /** Runs the first step immediately, and yields to the event loop whenever a slice is over. */
  async finish<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const next = steps.next()
      if (next.done === true) return next.value
      if (this.isOver()) await this.rest()
    }
  }

  /** Paces a burst of callers. They resume in order, each in a slice that has time left. */
  admit(): Promise<void> {
    const previous = this.#admitted ?? Promise.resolve()
    this.#admitted = previous.then(() => (this.isOver() ? this.rest() : undefined))
    return this.#admitted
  }

  /** Yields to the event loop, and starts the next slice. */
  rest(): Promise<void> {
    this.#rest ??= new Promise((resolve) => {
      const sinceMs = this.#clock.monotonicMs()
      this.#clock.soon(() => {
        const nowMs = this.#clock.monotonicMs()
        this.#rest = undefined
        this.#endMs = nowMs + Math.max(this.#sliceMs, this.#share * (nowMs - sinceMs))
        resolve()
      })
    })
    return this.#rest
  }
}

/**
 * Runs generators for synchronous code, which cannot await a slice. All generators share one slice
 * per turn, and they alternate, so a long one does not starve a short one.
 */
export class SlicedTasks {
  readonly #clock: Clock
  readonly #sliceMs: number
  readonly #waiting: Iterator<void>[] = []
  #usedMs = 0
  #isScheduled = false

  constructor(clock: Clock, sliceMs = SHARED_SLICE_MS) {
    this.#clock = clock
    this.#sliceMs = sliceMs
  }

  /** Advances `work` immediately if this turn has time left, and finishes it in later ones. */
  run(work: Iterator<void>): void {
    let isDone = false
    while (!isDone && this.#usedMs < this.#sliceMs) {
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
    while (this.#waiting.length > 0 && this.#usedMs < this.#sliceMs)
      this.run(this.#waiting.shift()!)
  }
}
