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
import type { RecordHeader } from '../../log/format/records.ts'
import { type Codec, decodeAt } from '../codec.ts'
import type { Position } from '../partition.ts'
import { BadTime, unreadable } from '../record-error.ts'
import type { Node, Source } from './graph.ts'
import { KeyRules } from './key-rules.ts'
import { Feed, isWatermark } from './watermarks.ts'

interface Fetched {
  readonly reader: BatchReader
  readonly sizeBytes: number
  /** The monotonic time at which the batches arrived. */
  readonly receivedMs: number
}

const NOT_DECODED = Symbol('not decoded')

export class Input {
  readonly topic: string
  readonly index: number
  /** The source nodes that read the topic: its stream or table, and one for each handler. */
  readonly nodes: readonly Node[]
  readonly isOwn: boolean
  readonly timing: Pick<Source, 'idleMs' | 'quietMs'>
  /** How far ahead of the wall clock a record can be before one of the nodes rejects it. */
  readonly maxAheadMs: number
  /** The index of this input's reader in `Activity`. */
  readonly reader: number
  readonly rules = new KeyRules()
  /** The event time that the partition has reached. */
  readonly feed: Feed
  /** All records before this offset have been fetched. */
  readTo: number
  /** The partition's end offset as of the last fetch, or undefined before the first. */
  endOffset: number | undefined
  /** The monotonic time at which the last successful fetch was sent. */
  fetchedMs = Number.NEGATIVE_INFINITY
  /** The monotonic time at which the current or last record arrived, or the input was opened. */
  receivedMs: number
  /** The offset to commit and the event time at that offset, as of the last `take`. */
  committedTo: number
  committedTimeMs: number
  /** The number of records processed since the last `take`. */
  doneCount = 0
  /** The size of the batches that have been fetched but not yet processed. */
  queuedBytes = 0
  /** The offset of the current record, or -1 if there is none. */
  offset = -1
  /** The event time of the current record, or -1 if it has none. */
  timestampMs = -1
  /** How far past its timestamp the current record lets other inputs go, to wait for a row. */
  waitMs = 0
  readonly #timed: Source | undefined
  #waiting: Fetched[] = []
  #fetched: Fetched | undefined
  #reader: BatchReader | undefined
  #headers: readonly RecordHeader[] | undefined
  /** The current value as decoded for `time`, and the error if the time is unavailable. */
  #value: unknown = NOT_DECODED
  #timeError: unknown

  constructor(nodes: readonly Node[], position: Position, reader: number, nowMs: number) {
    const sources = nodes.map(({ source }) => source!)
    this.reader = reader
    this.nodes = nodes
    this.isOwn = sources[0]!.isOwn
    this.timing = {
      idleMs: sources.find(({ idleMs }) => idleMs !== undefined)?.idleMs,
      quietMs: sources.find(({ quietMs }) => quietMs !== undefined)?.quietMs,
    }
    this.maxAheadMs = Math.min(...sources.map(({ maxAheadMs }) => maxAheadMs))
    this.#timed = sources.find(({ time }) => time !== undefined)
    this.topic = position.topic
    this.index = position.partition
    this.readTo = position.offset
    this.committedTo = position.offset
    this.committedTimeMs = position.timeMs ?? -1
    this.feed = new Feed(this.committedTimeMs)
    this.receivedMs = nowMs
  }

  get hasRecord(): boolean {
    return this.offset !== -1
  }

  /** Whether every record that the partition had at the last fetch has been processed. */
  get isCaughtUp(): boolean {
    return !this.hasRecord && this.endOffset !== undefined && this.readTo >= this.endOffset
  }

  /** The number of fetched records whose results have not yet been taken for a commit. */
  get size(): number {
    let count = this.doneCount + (this.hasRecord ? 1 : 0) + (this.#reader?.left ?? 0)
    for (const { reader } of this.#waiting) count += reader.left
    return count
  }

  get committed(): Position {
    const { topic, index: partition, committedTo: offset, committedTimeMs: timeMs } = this
    return { topic, partition, offset, timeMs }
  }

  /** The offset of the first unprocessed record. */
  get nextOffset(): number {
    return this.hasRecord ? this.offset : this.readTo
  }

  /** Queues fetched batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches, receivedMs: number): number {
    const reader = new BatchReader(batches)
    const count = reader.left
    const sizeBytes = batches.end - batches.start
    this.readTo = Math.max(this.readTo, reader.toOffset)
    this.queuedBytes += sizeBytes
    this.#waiting.push({ reader, sizeBytes, receivedMs })
    if (!this.hasRecord) this.#next()
    return count
  }

  /** Records the outcome of a fetch, which may have skipped offsets that have no record. */
  onFetched(offset: number, endOffset: number, sentMs: number): void {
    this.readTo = Math.max(this.readTo, offset)
    this.endOffset = endOffset
    this.fetchedMs = sentMs
  }

  rewind(offset: number): void {
    this.#waiting = []
    this.#fetched = undefined
    this.#reader = undefined
    this.queuedBytes = 0
    this.offset = -1
    this.readTo = offset
  }

  /** Marks the current record as processed and moves to the next. Throws CorruptionError. */
  shift(): void {
    this.doneCount++
    this.#next()
  }

  get hasKey(): boolean {
    return this.#reader!.keyLength !== -1
  }

  get keyBytes(): Buffer | null {
    const { bytes, keyStart, keyLength } = this.#reader!
    return keyLength === -1 ? null : bytes.subarray(keyStart, keyStart + keyLength)
  }

  get sizeBytes(): number {
    return this.#reader!.sizeBytes
  }

  /** The timestamp that the producer or the broker gave the current record. */
  get writtenMs(): number {
    return this.#reader!.timestampMs
  }

  get headers(): readonly RecordHeader[] {
    this.#headers ??= this.#reader!.headers()
    return this.#headers
  }

  get isWatermark(): boolean {
    return this.isOwn && !this.hasKey && isWatermark(this.headers)
  }

  /** Decodes the current record's key. Throws Unreadable. */
  key(codec: Codec<unknown>): unknown {
    const { bytes, keyStart, keyLength } = this.#reader!
    return decoded(codec, 'key', bytes, keyStart, keyLength)
  }

  /** Decodes the current record's value, which may be null. Throws Unreadable. */
  value(codec: Codec<unknown>): unknown {
    if (this.#value !== NOT_DECODED && codec === this.#timed!.topic.value) return this.#value
    const { bytes, valueStart, valueLength } = this.#reader!
    return valueLength === -1 ? null : decoded(codec, 'value', bytes, valueStart, valueLength)
  }

  /** Throws the error, if any, that occurred while the time was taken from the record's value. */
  checkTime(): void {
    if (this.#timeError !== undefined) throw this.#timeError
  }

  /** Whether the current record tells the time. A tombstone has no value to take it from. */
  get hasTime(): boolean {
    return this.#timed === undefined || this.#reader!.valueLength !== -1
  }

  /** Returns the current record as a ConsumedRecord. */
  record(): ConsumedRecord {
    return this.#reader!.record()
  }

  #next(): void {
    this.offset = -1
    this.waitMs = 0
    this.#headers = undefined
    while (this.#reader?.next() !== true) {
      this.queuedBytes -= this.#fetched?.sizeBytes ?? 0
      this.#fetched = this.#waiting.shift()
      this.#reader = this.#fetched?.reader
      if (this.#reader === undefined) return
    }
    this.receivedMs = this.#fetched!.receivedMs
    this.offset = this.#reader.offset
    this.timestampMs = this.#reader.timestampMs
    if (this.#timed !== undefined) this.#extractTime(this.#timed)
    // A watermark is applied as soon as the records before it have been processed.
    else if (this.isWatermark) this.timestampMs = -1
  }

  #extractTime({ topic, time }: Source): void {
    this.#value = NOT_DECODED
    this.#timeError = undefined
    if (!this.hasTime) {
      this.timestampMs = Math.max(0, this.feed.timeMs)
      return
    }
    try {
      this.#value = this.value(topic.value)
      const key = topic.key === undefined ? null : this.key(topic.key)
      const timeMs = time!(this.#value, key, { timestampMs: this.writtenMs, headers: this.headers })
      if (typeof timeMs !== 'number' || !(timeMs >= 0 && timeMs <= Number.MAX_SAFE_INTEGER)) {
        throw new BadTime(`time returned ${String(timeMs)} instead of milliseconds since 1970`)
      }
      this.timestampMs = Math.floor(timeMs)
    } catch (error) {
      this.timestampMs = -1
      this.#timeError = error ?? new BadTime('time failed')
    }
  }
}

function decoded(codec: Codec<unknown>, what: string, bytes: Buffer, at: number, length: number) {
  if (length === -1) throw unreadable(what)
  try {
    return decodeAt(codec, bytes, at, at + length)
  } catch (error) {
    throw unreadable(what, codec.name, error)
  }
}
