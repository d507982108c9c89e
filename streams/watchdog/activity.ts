/**
 * What the event loop of an application is doing, in memory that the watchdog's thread reads too.
 * A record costs four plain stores. Nothing is locked: what is read counts only once it has stayed
 * the same for a second.
 */
import type { Reader } from '../step.ts'

/** A function, or the operators of an application, at a record. */
export interface Call extends Reader {
  readonly partition: number
  readonly offset: number
}

/** Async functions beyond so many at a time are not named. */
const AWAITED_MAX = 256
const PULSE_AT = 0
const RUNNING_AT = 1
/** The reader counted from 1 (0: none), the partition, the offset. */
const CALL_CELLS = 3
const AWAITED_AT = RUNNING_AT + CALL_CELLS
const CELLS = AWAITED_AT + AWAITED_MAX * CALL_CELLS

export class Activity {
  readonly readers: readonly Reader[]
  readonly memory: SharedArrayBuffer
  readonly #cells: Float64Array
  readonly #free = Array.from({ length: AWAITED_MAX }, (_, i) => AWAITED_AT + i * CALL_CELLS)

  constructor(
    readers: readonly Reader[],
    memory = new SharedArrayBuffer(CELLS * Float64Array.BYTES_PER_ELEMENT),
  ) {
    this.readers = readers
    this.memory = memory
    this.#cells = new Float64Array(memory)
  }

  /** By which `enter` and `addAwaited` know a reader. */
  numberOf({ name, topic }: Reader): number {
    return this.readers.findIndex((one) => one.name === name && one.topic === topic) + 1
  }

  /** The event loop turns. */
  pulse(): void {
    this.#cells[PULSE_AT] = this.pulseCount + 1
  }

  get pulseCount(): number {
    return this.#cells[PULSE_AT]!
  }

  enter(reader: number, partition: number, offset: number): void {
    this.#write(RUNNING_AT, reader, partition, offset)
  }

  leave(): void {
    this.#cells[RUNNING_AT] = 0
  }

  /** A function has returned a promise: the rest of it may run at any time. Gives its slot. */
  addAwaited(reader: number, partition: number, offset: number): number | undefined {
    const slot = this.#free.pop()
    if (slot !== undefined) this.#write(slot, reader, partition, offset)
    return slot
  }

  deleteAwaited(slot: number | undefined): void {
    if (slot === undefined) return
    this.#cells[slot] = 0
    this.#free.push(slot)
  }

  get running(): Call | undefined {
    return this.#read(RUNNING_AT)
  }

  get awaited(): Call[] {
    const calls: Call[] = []
    for (let at = CELLS - CALL_CELLS; at >= AWAITED_AT; at -= CALL_CELLS) {
      const call = this.#read(at)
      if (call !== undefined) calls.push(call)
    }
    return calls
  }

  #write(at: number, reader: number, partition: number, offset: number): void {
    this.#cells[at] = reader
    this.#cells[at + 1] = partition
    this.#cells[at + 2] = offset
  }

  #read(at: number): Call | undefined {
    const reader = this.#cells[at]!
    if (reader === 0) return undefined
    const [partition, offset] = [this.#cells[at + 1]!, this.#cells[at + 2]!]
    return { ...this.readers[reader - 1]!, partition, offset }
  }
}
