/**
 * Implements `share.ordering=key`: a record is withheld while an earlier record with the same key
 * is unfinished. Records without a key are never withheld. None of this is stored, because a new
 * leader derives it from the log.
 *
 * Invariant: a record is withheld until the end of its predecessor is stored. Otherwise a failover
 * could deliver the predecessor again after it.
 */
import { crc32c } from '../../../../base/crc32c.ts'
import type { LogRecord } from '../../../../base/wire/batch/records.ts'
import { AVAILABLE, WITHHELD } from '../state-batches.ts'
import type { InFlight } from './in-flight.ts'

/** A longer key is replaced by its checksum. A collision only orders two keys needlessly. */
const KEY_BYTES_MAX = 64

/** The offsets that wait for the head of a key are `offsets.slice(next)`. */
interface KeyQueue {
  readonly key: string
  offsets: number[]
  next: number
}

export class KeyOrder {
  readonly #flight: InFlight
  readonly #byKey = new Map<string, KeyQueue>()
  /** Keyed by each key's head: its first offset that is not stored as finished. */
  readonly #byHead = new Map<number, KeyQueue>()
  /** Waiting records that were acquired before the ordering was turned on. */
  readonly #acquired = new Set<number>()
  /** The finished heads, whose state has yet to be written, or is being written. */
  #unwritten: number[] = []
  #writing: number[] = []
  #waiting = 0

  constructor(flight: InFlight) {
    this.#flight = flight
  }

  /** The number of records that wait for an earlier one. */
  get waiting(): number {
    return this.#waiting
  }

  /** The number of keys whose next record, if there is one, waits only for a write. */
  get storing(): number {
    return this.#unwritten.length + this.#writing.length
  }

  /** Must be called in offset order. */
  add(records: readonly LogRecord[]): void {
    let firstOffset = 0
    let lastOffset = -1
    for (const { offset, key } of records) {
      if (key === null || this.#flight.isFinished(offset) || !this.#enqueue(offset, key)) continue
      if (this.#flight.stateAt(offset) !== AVAILABLE) this.#acquired.add(offset)
      if (offset > lastOffset + 1) {
        this.#move(firstOffset, lastOffset, AVAILABLE, WITHHELD)
        firstOffset = offset
      }
      lastOffset = offset
    }
    this.#move(firstOffset, lastOffset, AVAILABLE, WITHHELD)
  }

  /** Withholds the waiting records that have been released. Must precede each acquisition. */
  withholdReleased(): void {
    for (const offset of this.#acquired) {
      if (this.#flight.stateAt(offset) !== AVAILABLE) continue
      this.#acquired.delete(offset)
      this.#move(offset, offset, AVAILABLE, WITHHELD)
    }
  }

  onFinished(firstOffset: number, lastOffset: number): void {
    for (let offset = firstOffset; offset <= lastOffset && this.#byHead.size > 0; offset++) {
      if (this.#byHead.has(offset)) this.#unwritten.push(offset)
    }
  }

  /** Called when a write of all changes so far begins. */
  onWriting(): void {
    this.#writing = this.#writing.concat(this.#unwritten)
    this.#unwritten = []
  }

  /** Makes the successors of the written records available. Returns true if any key advanced. */
  onStored(): boolean {
    const offsets = this.#writing.splice(0)
    for (const offset of offsets) {
      const queue = this.#byHead.get(offset)!
      this.#byHead.delete(offset)
      const head = this.#dequeue(queue)
      if (head === undefined) this.#byKey.delete(queue.key)
      else {
        this.#byHead.set(head, queue)
        this.#move(head, head, WITHHELD, AVAILABLE)
      }
    }
    return offsets.length > 0
  }

  /** Forgets all keys, and makes the withheld records available. */
  clear(): void {
    this.#byKey.clear()
    this.#byHead.clear()
    this.#acquired.clear()
    this.#unwritten = []
    this.#writing = []
    this.#waiting = 0
    this.#move(0, this.#flight.endOffset - 1, WITHHELD, AVAILABLE)
  }

  /** Returns true if the record has to wait. */
  #enqueue(offset: number, bytes: Buffer): boolean {
    const key =
      bytes.length <= KEY_BYTES_MAX
        ? bytes.toString('latin1')
        : `${bytes.length} ${crc32c(bytes, 0, bytes.length)}`
    const queue = this.#byKey.get(key)
    if (queue === undefined) {
      const created = { key, offsets: [], next: 0 }
      this.#byKey.set(key, created)
      this.#byHead.set(offset, created)
      return false
    }
    queue.offsets.push(offset)
    this.#waiting++
    return true
  }

  /** Returns the next unfinished offset. Retention, for example, finishes records out of order. */
  #dequeue(queue: KeyQueue): number | undefined {
    while (queue.next < queue.offsets.length) {
      const offset = queue.offsets[queue.next++]!
      this.#waiting--
      this.#acquired.delete(offset)
      if (2 * queue.next >= queue.offsets.length) {
        queue.offsets = queue.offsets.slice(queue.next)
        queue.next = 0
      }
      if (!this.#flight.isFinished(offset)) return offset
    }
    return undefined
  }

  #move(firstOffset: number, lastOffset: number, from: number, to: number): void {
    this.#flight.update(firstOffset, lastOffset, from, (range) => {
      range.deliveryState = to
    })
  }
}
