/**
 * Records what the application's event loop is doing, in memory shared with the keep-alive thread.
 * Each record costs four plain writes. There are no locks, so the thread trusts a call only after
 * it has been unchanged for a second.
 */

/** A handler, or the operators of an application, with one of the topics that it reads. */
export interface Reader {
  readonly name: string
  readonly topic: string
}

/** A handler, or the application's operators, processing one record. */
export interface Call extends Reader {
  readonly partition: number
  readonly offset: number
}

/** The maximum number of concurrent async handler calls that are tracked. */
const AWAITED_MAX = 256
const PULSE_AT = 0
const PROGRESS_AT = 1
const ACCEPTED_AT = 2
const EVICTED_AT = 3
const EPOCH_AT = 4
const RUNNING_AT = 5
/** A call takes three cells: the reader (numbered from 1, or 0 for none), partition and offset. */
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

  /** Returns the number that identifies a reader to `enter` and `addAwaited`. */
  numberOf({ name, topic }: Reader): number {
    return this.readers.findIndex((one) => one.name === name && one.topic === topic) + 1
  }

  /** Signals that the event loop is running. */
  pulse(): void {
    this.#cells[PULSE_AT] = this.pulseCount + 1
  }

  get pulseCount(): number {
    return this.#cells[PULSE_AT]!
  }

  /** Signals that a handler has ended, although the event loop may not have turned. */
  progress(): void {
    this.#cells[PROGRESS_AT] = this.progressCount + 1
  }

  get progressCount(): number {
    return this.#cells[PROGRESS_AT]!
  }

  /** When the thread sent the last heartbeat that the coordinator, or every leader, accepted. */
  get acceptedMs(): number {
    return this.#cells[ACCEPTED_AT] || Number.NEGATIVE_INFINITY
  }

  set acceptedMs(sentMs: number) {
    this.#cells[ACCEPTED_AT] = sentMs
  }

  /** When the thread sent the last heartbeat that found the member removed from its group. */
  get evictedMs(): number {
    return this.#cells[EVICTED_AT] || Number.NEGATIVE_INFINITY
  }

  set evictedMs(sentMs: number) {
    this.#cells[EVICTED_AT] = sentMs
  }

  /** The member epoch under KIP-848, which a heartbeat of either thread can raise. */
  get epoch(): number {
    return this.#cells[EPOCH_AT]!
  }

  set epoch(epoch: number) {
    this.#cells[EPOCH_AT] = epoch
  }

  enter(reader: number, partition: number, offset: number): void {
    this.#write(RUNNING_AT, reader, partition, offset)
  }

  leave(): void {
    this.#cells[RUNNING_AT] = 0
  }

  /** Tracks a handler that returned a promise and may resume at any time. Returns its slot. */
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
