/**
 * Tracks the records of one input partition from fetch to commit, along with their keys' state.
 *
 * Invariant: results are taken in record order, so the results taken so far are exactly those of
 * the records before some offset.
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

/** The maximum records per partition in one commit, so that a transaction does not time out. */
const TAKEN_MAX = 10_000

export interface Taken {
  /** Whether more finished work remains to be taken. */
  readonly hasMore: boolean
  readonly outputs: readonly Output[]
  readonly changes: readonly StateChange[]
  readonly offset: number
}

/** A record and its results so far. */
export interface Entry {
  readonly record: ConsumedRecord
  /** The key as returned by `textOf`, or an empty string if the record has no key. */
  readonly key: string
  readonly home: Partition
  /** The number of handlers that have not finished with this record. */
  left: number
  readonly outputs: Output[]
  readonly changes: StateChange[]
}

/** A change to the state that a step stores for a key. */
export interface StateChange {
  readonly step: string
  readonly key: string
  /** Null if the state was deleted. */
  readonly kept: Kept | null
}

/**
 * Converts bytes to a string with one character per byte. Long-lived data is held as strings,
 * because a small Buffer is a slice of a larger allocation and would keep all of it alive.
 */
export function textOf(bytes: Uint8Array): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString('latin1')
  const { buffer, byteOffset, length } = bytes
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

/** Up to this length, a loop is cheaper than a call into Node's native code. */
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
  /** Changes when the partition is reopened, so that a hung earlier call does not block its key. */
  readonly serial: number
  /** The state stores, by step name. */
  readonly stores: ReadonlyMap<string, WorkingStore>
  readonly #entries: Entry[] = []
  /** All records before this offset have been fetched. */
  #readTo: number
  #committedTo: number
  /** The partition's end offset as of the last fetch. */
  endOffset = 0
  /** Whether the partition has been revoked, so that results still in progress are discarded. */
  isDropped = false
  /** Whether the partition is being revoked, so that no new work starts. */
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

  /** The number of fetched records whose results have not yet been taken for a commit. */
  get size(): number {
    return this.#entries.length
  }

  get readTo(): number {
    return this.#readTo
  }

  /** The offset to commit, as of the last `take`. */
  get committedTo(): number {
    return this.#committedTo
  }

  add(record: ConsumedRecord, functions: number): Entry {
    assert(record.offset >= this.#readTo, 'records must arrive in offset order')
    this.#readTo = record.offset + 1
    const key = record.key === null ? '' : textOf(record.key)
    const entry = { record, key, home: this, left: functions, outputs: [], changes: [] }
    this.#entries.push(entry)
    return entry
  }

  /** Advances the read position to `offset`, skipping offsets that have no record. */
  passTo(offset: number, endOffset: number): void {
    this.endOffset = endOffset
    this.#readTo = Math.max(this.#readTo, offset)
  }

  /** Takes the results that can be committed, or returns undefined if there is no progress. */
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
    return { hasMore: finished > done.length, outputs, changes, offset }
  }
}
