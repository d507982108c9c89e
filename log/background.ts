/**
 * The order of work that goes on beside appends and reads: shared by all callers (`SharedWork`),
 * one operation at a time (`Lock`), so many at once (`Slots`), or in slices of the loop's time
 * (`Slices`, and `Starts` where thousands are asked for in one turn).
 */
import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import { isShortage } from '../base/errors.ts'

/**
 * One run at a time, and one more for all calls that came while it was under way.
 *
 * Invariant: what `request` returns resolves when a run that began at or after the call has ended.
 */
export class SharedWork {
  readonly #run: () => Promise<void>
  #running: Promise<void> | undefined = undefined
  #next: Promise<void> | undefined = undefined

  constructor(run: () => Promise<void>) {
    this.#run = run
  }

  /** The run that is under way or waits; undefined when there is none. */
  get current(): Promise<void> | undefined {
    return this.#next ?? this.#running
  }

  /** Rejects as the run does. */
  request(): Promise<void> {
    if (this.#next !== undefined) return this.#next
    if (this.#running === undefined) return this.#start()
    const start = () => this.#start()
    this.#next = this.#running.then(start, start)
    return this.#next
  }

  #start(): Promise<void> {
    this.#next = undefined
    this.#running = this.#run().finally(() => {
      this.#running = undefined
    })
    return this.#running
  }
}

/** One operation at a time. When `settled` resolves, none is under way. */
export class Lock {
  #busy: Promise<void> | undefined = undefined

  get isBusy(): boolean {
    return this.#busy !== undefined
  }

  async run<T>(operation: () => Promise<T>): Promise<T> {
    // No await between the last look and the start, or two that waited would start together.
    while (this.#busy !== undefined) await this.#busy
    const running = operation()
    this.#busy = running.then(
      () => {},
      () => {},
    )
    try {
      return await running
    } finally {
      this.#busy = undefined
    }
  }

  async settled(): Promise<void> {
    while (this.#busy !== undefined) await this.#busy
  }
}

/**
 * So many operations at once, the others in order: upkeep leaves threads to those that read
 * records.
 */
export class Slots {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(count: number) {
    assert(count > 0, 'a slot')
    this.#free = count
  }

  async run<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await operation()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}

/** Rejects as the first that does, but not before all have ended. */
export async function allOf(work: readonly Promise<unknown>[]): Promise<void> {
  const results = await Promise.allSettled(work)
  const errors: unknown[] = results.flatMap((one) =>
    one.status === 'rejected' ? [one.reason] : [],
  )
  // A shortage is retried, so it must not hide a failed fsync.
  if (errors.length > 0) throw errors.find((error) => !isShortage(error)) ?? errors[0]
}

const SLICE_MS = 2

/**
 * Long work rests whenever it has taken a slice of time, so that the event loop turns. Many workers
 * may share it: they rest together, and then share the next slice.
 */
export class Slices {
  readonly #clock: Clock
  #since: number
  #rest: Promise<void> | undefined = undefined

  constructor(clock: Clock) {
    this.#clock = clock
    this.#since = clock.monotonicMs()
  }

  isOver(): boolean {
    return this.#clock.monotonicMs() - this.#since >= SLICE_MS
  }

  /** No timer: where several are due again before the last has run, Node handles nothing else. */
  rest(): Promise<void> {
    this.#rest ??= new Promise((resolve) => {
      this.#clock.soon(() => {
        this.#rest = undefined
        this.#since = this.#clock.monotonicMs()
        resolve()
      })
    })
    return this.#rest
  }
}

/**
 * Each `wait` resolves in the order of the calls, at once while there are few; the loop turns
 * whenever those that went on have taken a slice of time.
 */
export class Starts {
  readonly #clock: Clock
  #waiting: (() => void)[] = []
  #isRunning = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve)
      if (!this.#isRunning) void this.#run()
    })
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    const slices = new Slices(this.#clock)
    while (this.#waiting.length > 0) {
      for (const start of this.#waiting.splice(0)) {
        if (slices.isOver()) await slices.rest()
        start()
        await undefined // what has waited goes on before the next look at the clock
      }
    }
    this.#isRunning = false
  }
}
