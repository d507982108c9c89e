/**
 * A cursor over the fetched records of one input partition of a task.
 *
 * Invariant: the current record is the first one that has not been processed.
 */
import {
  BatchReader,
  type ConsumedRecord,
  type FetchedBatches,
} from '../../kafka/client/fetched-batches.ts'
import { unreadable } from '../attempt.ts'
import { type Codec, decodeAt } from '../codec.ts'
import type { Node, Source } from './graph.ts'
import { KeyRules } from './key-rules.ts'

export class Input {
  readonly topic: string
  readonly index: number
  readonly node: Node
  readonly source: Source
  /** The index of this input's reader in `Activity`. */
  readonly reader: number
  /** All records before this offset have been fetched. */
  readTo: number
  /** The partition's end offset as of the last fetch. */
  endOffset = 0
  /** The offset to commit, as of the last `take`. */
  committedTo: number
  /** The number of records processed since the last `take`. */
  doneCount = 0
  /** The offset of the current record, or -1 if there is none. */
  offset = -1
  timestampMs = -1
  readonly rules = new KeyRules()
  #waiting: BatchReader[] = []
  #reader: BatchReader | undefined

  constructor(
    node: Node,
    place: { topic: string; partition: number; offset: number },
    reader: number,
  ) {
    this.reader = reader
    this.node = node
    this.source = node.source!
    this.topic = place.topic
    this.index = place.partition
    this.readTo = place.offset
    this.committedTo = place.offset
  }

  get hasRecord(): boolean {
    return this.offset !== -1
  }

  /** The number of fetched records whose results have not yet been taken for a commit. */
  get size(): number {
    let count = this.doneCount + (this.hasRecord ? 1 : 0) + (this.#reader?.left ?? 0)
    for (const { left } of this.#waiting) count += left
    return count
  }

  /** The offset of the first unprocessed record, where a restart would resume. */
  get nextOffset(): number {
    return this.hasRecord ? this.offset : this.readTo
  }

  /** Queues fetched batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches): number {
    const reader = new BatchReader(batches)
    const count = reader.left
    this.readTo = Math.max(this.readTo, reader.toOffset)
    this.#waiting.push(reader)
    if (!this.hasRecord) this.#next()
    return count
  }

  passTo(offset: number, endOffset: number): void {
    this.readTo = Math.max(this.readTo, offset)
    this.endOffset = endOffset
  }

  rewind(offset: number): void {
    this.#waiting = []
    this.#reader = undefined
    this.offset = -1
    this.readTo = offset
  }

  /** Marks the current record as processed and moves to the next. Throws CorruptionError. */
  shift(): void {
    this.doneCount++
    this.#next()
  }

  get keyBytes(): Buffer | null {
    const { bytes, keyStart, keyLength } = this.#reader!
    return keyLength === -1 ? null : bytes.subarray(keyStart, keyStart + keyLength)
  }

  /** Decodes the current record's key. Throws Unreadable. */
  key(codec: Codec<unknown>): unknown {
    const { bytes, keyStart, keyLength } = this.#reader!
    return this.#decoded(codec, 'key', bytes, keyStart, keyLength)
  }

  /** Decodes the current record's value, which may be null. Throws Unreadable. */
  value(codec: Codec<unknown>): unknown {
    const { bytes, valueStart, valueLength } = this.#reader!
    if (valueLength === -1) return null
    return this.#decoded(codec, 'value', bytes, valueStart, valueLength)
  }

  /** Returns the current record as a ConsumedRecord. */
  record(): ConsumedRecord {
    return this.#reader!.record()
  }

  #decoded(codec: Codec<unknown>, what: string, bytes: Buffer, at: number, length: number) {
    if (length === -1) throw unreadable(what)
    try {
      return decodeAt(codec, bytes, at, at + length)
    } catch (error) {
      throw unreadable(what, codec.name, error)
    }
  }

  #next(): void {
    this.offset = -1
    while (this.#reader?.next() !== true) {
      this.#reader = this.#waiting.shift()
      if (this.#reader === undefined) return
    }
    this.offset = this.#reader.offset
    this.timestampMs = this.#reader.timestampMs
  }
}
