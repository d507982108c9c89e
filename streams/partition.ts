/**
 * The records of one partition between their reading and their commit, and the state of their keys.
 *
 * Invariant: results leave in the order of the records, so what has left is the work of all records
 * before one offset, and of no other.
 */
import { assert } from '../base/assert.ts'
import type { ConsumedRecord } from '../kafka/client/consumer.ts'
import type { ProducerRecord } from '../kafka/client/producer.ts'
import type { CommittedStore, Kept } from './state/committed-store.ts'
import { WorkingStore } from './state/working-store.ts'

export interface Output {
  readonly topic: string
  readonly record: ProducerRecord
}

/** One commit has no more of a partition: a transaction has to end in time. */
const TAKEN_MAX = 10_000

export interface Taken {
  /** Finished work is left. */
  readonly isCut: boolean
  readonly outputs: readonly Output[]
  readonly changes: readonly StateChange[]
  readonly offset: number
}

/** A record, and what came of it so far. */
export interface Entry {
  readonly record: ConsumedRecord
  /** As `textOf` gives it; empty when it has none. */
  readonly key: string
  readonly home: Partition
  /** Functions that have yet to finish with it. */
  left: number
  readonly outputs: Output[]
  readonly changes: StateChange[]
}

/** Of the state that a step keeps for a key. */
export interface StateChange {
  readonly step: string
  readonly key: string
  /** Null: it is deleted. */
  readonly kept: Kept | null
}

/**
 * A character a byte. What is kept for long is kept as text: a small buffer is a part of a large
 * one, which would stay with it.
 */
export function textOf(bytes: Uint8Array): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString('latin1')
  const { buffer, byteOffset, length } = bytes
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

/** Up to here a loop costs less than the call into Node. */
const SHORT_TEXT = 32

export function bytesOf(text: string): Buffer {
  if (text.length > SHORT_TEXT) return Buffer.from(text, 'latin1')
  const bytes = Buffer.allocUnsafe(text.length)
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}

export class Partition {
  readonly topic: string
  readonly index: number
  /** Differs when it is opened again: a function that hangs since before holds up nothing then. */
  readonly serial: number
  /** By the name of a step. */
  readonly stores: ReadonlyMap<string, WorkingStore>
  readonly #entries: Entry[] = []
  /** Before it everything was taken in. */
  #readTo: number
  #committedTo: number
  /** What the topic had when it was last read. */
  endOffset = 0
  /** It is another process's now: nothing that is still under way counts. */
  isDropped = false
  /** It will be: nothing more begins. */
  isFinishing = false

  constructor(
    place: {
      readonly topic: string
      readonly partition: number
      readonly offset: number
      readonly serial: number
    },
    stores: ReadonlyMap<string, CommittedStore>,
  ) {
    this.topic = place.topic
    this.index = place.partition
    this.serial = place.serial
    this.#readTo = place.offset
    this.#committedTo = place.offset
    this.stores = new Map([...stores].map(([step, store]) => [step, new WorkingStore(store)]))
  }

  /** Records that were read, and whose results have not left. */
  get size(): number {
    return this.#entries.length
  }

  get readTo(): number {
    return this.#readTo
  }

  /** As of the last `take`. */
  get committedTo(): number {
    return this.#committedTo
  }

  add(record: ConsumedRecord, functions: number): Entry {
    assert(record.offset >= this.#readTo, 'records come in order')
    this.#readTo = record.offset + 1
    const key = record.key === null ? '' : textOf(record.key)
    const entry = { record, key, home: this, left: functions, outputs: [], changes: [] }
    this.#entries.push(entry)
    return entry
  }

  /** Nothing else is before `offset`: not every offset has a record. */
  passTo(offset: number, endOffset: number): void {
    this.endOffset = endOffset
    this.#readTo = Math.max(this.#readTo, offset)
  }

  /** What may be committed by now. Undefined when that is no more than before. */
  take(): Taken | undefined {
    if (this.#readTo === this.#committedTo) return undefined
    const open = this.#entries.findIndex(({ left }) => left > 0)
    const finished = open === -1 ? this.#entries.length : open
    const done = this.#entries.splice(0, Math.min(finished, TAKEN_MAX))
    const offset = this.#entries[0]?.record.offset ?? this.#readTo
    if (offset === this.#committedTo) return undefined
    this.#committedTo = offset
    const outputs: Output[] = []
    const changes: StateChange[] = []
    for (const entry of done) {
      for (const output of entry.outputs) outputs.push(output)
      for (const change of entry.changes) changes.push(change)
    }
    return { isCut: finished > done.length, outputs, changes, offset }
  }
}
