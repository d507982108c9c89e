/**
 * The event loop of a simulation. Events run in order of virtual time and then sequence number, and
 * all pending promise callbacks run between two events. Virtual time is in whole microseconds.
 *
 * Invariant: which events run, and in what order, depends only on the seed. The trace hash covers
 * every event and note, so it reveals any difference between two runs of the same seed.
 */
import { assert } from '../assert.ts'
import { Heap } from '../heap.ts'
import { hashText } from './random.ts'

/** How many events run before the real event loop gets a turn (test timeouts, rejections). */
const EVENTS_BETWEEN_REAL_TURNS = 512
/** The immediate queue is compacted once this many of its events have run. */
const ROW_SPENT_MAX = 1024
/** Cancelled events are not purged from a heap that is smaller than this. */
const HEAP_SMALL = 256

export interface SimEvent {
  readonly atUs: number
  cancel(): void
}

class ScheduledEvent implements SimEvent {
  readonly atUs: number
  readonly sequence: number
  readonly label: string
  run: (() => void) | undefined
  constructor(atUs: number, sequence: number, label: string, run: () => void) {
    this.atUs = atUs
    this.sequence = sequence
    this.label = label
    this.run = run
  }
  cancel(): void {
    this.run = undefined
  }
}

export class Scheduler {
  /** Microseconds since the start of the simulation. */
  nowUs = 0
  /** The number of events that have run. */
  eventCount = 0
  /** Called when real I/O schedules an event between two runs. */
  onOutsideEvent: (() => void) | undefined
  #heap = new Heap(isBefore)
  /** The heap size at which cancelled events are purged. Most timeouts end up cancelled. */
  #heapFull = HEAP_SMALL
  /**
   * The queue of events that were due immediately. They are already in order, so they skip the
   * heap.
   */
  #row: ScheduledEvent[] = []
  #rowStart = 0
  readonly #labels = new Map<string, number>()
  #sequence = 0
  #hashA = 0x811c9dc5 | 0
  #hashB = 0x01234567 | 0
  #isRunning = false

  get nowMs(): number {
    return this.nowUs / 1000
  }

  /** The time of the next event, or Infinity if there is none. */
  get nextAtMs(): number {
    return (this.#first()?.atUs ?? Number.POSITIVE_INFINITY) / 1000
  }

  /** Schedules `run` for `atUs`, or for now if that has passed. Ties run in scheduling order. */
  at(atUs: number, label: string, run: () => void): SimEvent {
    assert(Number.isSafeInteger(atUs), 'virtual time is whole microseconds')
    const event = new ScheduledEvent(Math.max(atUs, this.nowUs), this.#sequence++, label, run)
    if (event.atUs === this.nowUs) this.#row.push(event)
    else {
      if (this.#heap.size >= this.#heapFull) this.#dropCancelled()
      this.#heap.push(event)
    }
    if (!this.#isRunning) this.onOutsideEvent?.()
    return event
  }

  after(delayUs: number, label: string, run: () => void): SimEvent {
    return this.at(this.nowUs + Math.max(0, Math.ceil(delayUs)), label, run)
  }

  /** Adds an occurrence that is not a scheduler event to the trace hash. */
  note(label: string, value: number): void {
    this.#fold(this.#labelHash(label))
    this.#fold(value | 0)
  }

  /** Returns a hash of everything that has happened so far. */
  traceHash(): string {
    return hex(this.#hashA) + hex(this.#hashB)
  }

  /** Runs all events up to the virtual time `untilMs`, and advances the clock to it. */
  async run(untilMs: number): Promise<void> {
    const untilUs = Math.ceil(untilMs * 1000)
    await this.#loop(untilUs, () => false)
    // Do not advance past an event that was scheduled from outside in the meantime.
    const nextUs = this.#first()?.atUs ?? untilUs
    this.nowUs = Math.max(this.nowUs, Math.min(untilUs, nextUs))
  }

  async runFor(durationMs: number): Promise<void> {
    await this.run(this.nowMs + durationMs)
  }

  /** Runs until `condition` holds; throws when it doesn't within `limitMs` of virtual time. */
  async runUntil(condition: () => boolean, limitMs: number): Promise<void> {
    if (await this.#loop(this.nowUs + Math.ceil(limitMs * 1000), condition)) return
    throw new Error(
      this.#first() === undefined
        ? `no event is left at ${this.nowMs} ms, and the condition does not hold: ${condition}`
        : `condition not met within ${limitMs} virtual ms: ${condition}`,
    )
  }

  /** Runs until `promise` settles, then returns its value or throws its error. */
  async complete<T>(promise: Promise<T>, limitMs = 60_000): Promise<T> {
    let isSettled = false
    promise.then(
      () => {
        isSettled = true
      },
      () => {
        isSettled = true
      },
    )
    await this.runUntil(() => isSettled, limitMs)
    return promise
  }

  /** Runs events up to `untilUs`. Returns true as soon as the condition holds. */
  async #loop(untilUs: number, condition: () => boolean): Promise<boolean> {
    assert(!this.#isRunning, 'one run at a time')
    this.#isRunning = true
    try {
      for (;;) {
        const isOver = await realTurn(() => this.#turn(untilUs, condition))
        if (isOver !== undefined) return isOver
      }
    } finally {
      this.#isRunning = false
      await realTurn(() => {}) // lets unhandled rejections surface
    }
  }

  /** Runs one batch of events. Returns the result of `#loop`, or undefined if it must continue. */
  #turn(untilUs: number, condition: () => boolean): boolean | undefined {
    for (let left = EVENTS_BETWEEN_REAL_TURNS; left > 0; left--) {
      if (condition()) return true
      const event = this.#first()
      if (event === undefined || event.atUs > untilUs) return false
      this.#take(event)
      const { run } = event
      if (run === undefined) continue
      event.run = undefined
      this.#begin(event)
      run()
      settlePromises()
    }
    return undefined
  }

  #first(): ScheduledEvent | undefined {
    const soonest = this.#heap.peek()
    const next = this.#row[this.#rowStart]
    if (next === undefined || soonest === undefined) return next ?? soonest
    return isBefore(soonest, next) ? soonest : next
  }

  #take(first: ScheduledEvent): void {
    if (first !== this.#row[this.#rowStart]) {
      this.#heap.pop()
      return
    }
    if (++this.#rowStart < ROW_SPENT_MAX) return
    this.#row = this.#row.slice(this.#rowStart)
    this.#rowStart = 0
  }

  #begin(event: ScheduledEvent): void {
    assert(event.atUs >= this.nowUs, 'time goes forward')
    this.nowUs = event.atUs
    this.eventCount++
    this.#fold(event.atUs | 0)
    this.#fold(this.#labelHash(event.label))
  }

  #labelHash(label: string): number {
    let hash = this.#labels.get(label)
    if (hash === undefined) {
      hash = hashText(label, 0)
      this.#labels.set(label, hash)
    }
    return hash
  }

  #fold(value: number): void {
    this.#hashA = Math.imul(this.#hashA ^ value, 0x01000193)
    this.#hashB = (Math.imul(this.#hashB, 0x9e3779b1) + (value ^ (this.#hashA >>> 15))) | 0
  }

  #dropCancelled(): void {
    const all = this.#heap
    this.#heap = new Heap(isBefore)
    for (let event = all.pop(); event !== undefined; event = all.pop()) {
      if (event.run !== undefined) this.#heap.push(event)
    }
    this.#heapFull = Math.max(HEAP_SMALL, 2 * this.#heap.size)
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.atUs < b.atUs || (a.atUs === b.atUs && a.sequence < b.sequence)
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0')
}

/** Calls `run` outside any microtask, so that it can drain the microtask queue between events. */
function realTurn<T>(run: () => T): Promise<T> {
  return new Promise((resolve, reject) => {
    setImmediate(() => {
      try {
        resolve(run())
      } catch (error) {
        reject(error)
      }
    })
  })
}

/**
 * Drains the microtask queue, as Node does after each event. Using a real event loop turn for each
 * virtual event would be several times slower.
 */
const settlePromises = (process as unknown as { _tickCallback(): void })._tickCallback
