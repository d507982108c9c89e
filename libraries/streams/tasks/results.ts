/**
 * The output of a task since its last commit, including that of records whose asynchronous calls
 * are still running.
 *
 * Invariant: output is released in record order, so the released output is exactly that of the
 * records before some offset of each input.
 */

import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import { sizeOf } from '../../client/producer-record.ts'
import type { Output, Position } from '../partition.ts'
import type { Input } from './input.ts'

/** Roughly what the objects of an output and of an unfinished record occupy on the heap. */
const OUTPUT_OBJECT_BYTES = 100
const UNIT_OBJECT_BYTES = 400

export interface Origin {
  readonly topic: string
  readonly offset: number
}

/** An input record, or a step that passing time caused, and its effects so far. */
export class Unit {
  readonly input: Input | undefined
  /** The record, or the one that has caused this work in an earlier stage. */
  origin: Origin | undefined
  /** The position of the input before the record. */
  readonly from: Position | undefined
  readonly sizeBytes: number
  readonly outputs: Output[] = []
  readonly effects: (() => void)[] = []
  /** The number of steps and calls that have not finished. */
  left = 1
  next: Unit | undefined

  constructor(input: Input | undefined) {
    this.input = input
    this.origin = input && { topic: input.topic, offset: input.record.offset }
    this.from = input?.position()
    this.sizeBytes = UNIT_OBJECT_BYTES + (input?.record.sizeBytes ?? 0)
  }
}

export const NO_HEADERS: readonly RecordHeader[] = []

export class Results {
  /** The output that can be committed. */
  released: Output[] = []
  unfinishedCount = 0
  unfinishedBytes = 0
  /** Whether a unit has finished since the last `take`. */
  hasFinished = false
  #releasedBytes = 0
  #countedTo = 0
  #first: Unit | undefined
  #last: Unit | undefined

  /** The memory that the released output occupies. Do not call this in the middle of a step. */
  get releasedBytes(): number {
    for (; this.#countedTo < this.released.length; this.#countedTo++) {
      const { record } = this.released[this.#countedTo]!
      this.#releasedBytes += OUTPUT_OBJECT_BYTES + sizeOf(record)
    }
    return this.#releasedBytes
  }

  begin(input: Input | undefined): Unit {
    const unit = new Unit(input)
    if (this.#first === undefined) this.#first = unit
    else this.#last!.next = unit
    this.#last = unit
    this.unfinishedCount++
    this.unfinishedBytes += unit.sizeBytes
    return unit
  }

  /** Ends one step or call of a unit. Returns true if this released any unit. */
  end(unit: Unit): boolean {
    unit.left--
    const before = this.#first
    for (; this.#first?.left === 0; this.#first = this.#first.next) {
      for (const output of this.#first.outputs) this.released.push(output)
      for (const apply of this.#first.effects) apply()
      this.hasFinished ||= this.#first.effects.length > 0
      this.unfinishedCount--
      this.unfinishedBytes -= this.#first.sizeBytes
    }
    return this.#first !== before
  }

  /** Returns the oldest unfinished record of an input. */
  oldestOf(input: Input): Unit | undefined {
    let unit = this.#first
    while (unit !== undefined && unit.input !== input) unit = unit.next
    return unit
  }

  take(): Output[] {
    const { released } = this
    this.released = []
    this.hasFinished = false
    this.#releasedBytes = 0
    this.#countedTo = 0
    return released
  }
}
