/**
 * A cursor over the fetched records of one input partition of a task.
 *
 * Invariant: the current record is the first one that has not been processed, by offset or, if the
 * input has a sort buffer, by order time.
 */

import type { Clock } from '../../base/clock.ts'
import type { BatchReader, ConsumedRecord, FetchedBatches } from '../../client/fetched-batches.ts'
import { type Codec, decodeAt } from '../../client/topics/codec.ts'
import type { RecordHeader } from '../../wire/batch/records.ts'
import type { Position } from '../partition.ts'
import { BadTime, unreadable } from '../record-error.ts'
import type { Node, Source } from './graph.ts'
import { KeyRules } from './key-rules.ts'
import { orderTimeOf, withoutOrderTime } from './order/order-time.ts'
import { SortBuffer } from './order/sort-buffer.ts'
import type { Spill } from './order/spill.ts'
import { RecordQueue } from './record-queue.ts'
import { Feed, isWatermark } from './watermarks.ts'

/** A fetch that is older than this no longer shows that a partition has no records. */
const FRESH_MS = 2000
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
  /** Set if the records are sorted before they are processed. */
  readonly buffer: SortBuffer | undefined
  /** The partition's end offset as of the last fetch, or undefined before the first. */
  endOffset: number | undefined
  /** The monotonic time at which the last successful fetch was sent. */
  fetchedMs = Number.NEGATIVE_INFINITY
  /**
   * The records that were written before this monotonic time precede `endOffset`. It is earlier
   * than `fetchedMs` while a transaction is open.
   */
  stableMs = Number.NEGATIVE_INFINITY
  /** The monotonic time at which the current or last record arrived, or the input was opened. */
  receivedMs: number
  /** The position to commit, as of the last `take`. */
  committed: Position
  /** The number of records processed since the last `take`. */
  doneCount = 0
  /** The offset of the current record, or -1 if there is none. */
  offset = -1
  /** The event time of the current record, or -1 if it has none. */
  timestampMs = -1
  /** The time by which the task orders the current record among those of its other inputs. */
  orderMs = -1
  /** The highest order time among the records that have been processed. */
  reachedMs: number
  /** How far past its timestamp the current record lets other inputs go, to wait for a row. */
  waitMs = 0
  readonly #timed: Source | undefined
  readonly #isTable: boolean
  /** See `Position.delayMs`. It is -1 if unknown. */
  #delayMs: number
  readonly #queue: RecordQueue
  /** The monotonic time at which the last fetch that reached the partition's end was sent. */
  #atEndMs = Number.NEGATIVE_INFINITY
  /** A high watermark that `endOffset` has yet to reach, and when it was fetched. */
  #unstable: { readonly offset: number; readonly atMs: number } | undefined
  /** The records before this offset were known to exist at this monotonic time. */
  #known = { toOffset: -1, atMs: 0 }
  #reader: BatchReader | undefined
  #headers: readonly RecordHeader[] | undefined
  /** The current value as decoded for `time`, and the error if the time is unavailable. */
  #value: unknown = NOT_DECODED
  #timeError: unknown

  /** The records are sorted if `spill` is given. */
  constructor(
    nodes: readonly Node[],
    position: Position,
    reader: number,
    nowMs: number,
    spill?: Spill,
  ) {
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
    this.#isTable = nodes.some(({ store }) => store !== undefined)
    this.#delayMs = position.delayMs ?? -1
    this.topic = position.topic
    this.index = position.partition
    this.#queue = new RecordQueue(position)
    this.buffer = spill && new SortBuffer(position, this.#queue, spill)
    this.committed = position
    this.feed = new Feed(position.timeMs ?? -1)
    this.reachedMs = position.reachedMs ?? -1
    this.receivedMs = nowMs
  }

  /** All records before this offset have been fetched. */
  get readTo(): number {
    return this.#queue.readTo
  }

  set readTo(offset: number) {
    this.#queue.readTo = offset
  }

  /** The size of the batches that have been fetched but neither processed nor sorted. */
  get queuedBytes(): number {
    return this.#queue.sizeBytes
  }

  get hasRecord(): boolean {
    return this.offset !== -1
  }

  /** Whether every record that the partition had at the last fetch has been processed. */
  get isCaughtUp(): boolean {
    if (this.hasRecord || (this.buffer !== undefined && this.buffer.size > 0)) return false
    return this.endOffset !== undefined && this.readTo >= this.endOffset
  }

  /** Whether a recent fetch has shown that the partition has no more records. */
  isEmptyAt(nowMs: number): boolean {
    return this.isCaughtUp && nowMs - this.fetchedMs <= FRESH_MS
  }

  /** Whether an open transaction may hide records of a stream that were written before a time. */
  isHeldUpAt(atMs: number): boolean {
    return this.#unstable !== undefined && this.stableMs < atMs && !this.isOwn && !this.#isTable
  }

  /** Whether a sort buffer downstream can stop waiting for more records of this input. */
  isExhausted(nowMs: number): boolean {
    if (!this.isEmptyAt(nowMs) || this.isHeldUpAt(nowMs - FRESH_MS)) return false
    if (this.buffer !== undefined) return this.buffer.upstream.behindMs(nowMs) === Infinity
    const { quietMs } = this.timing
    return quietMs === undefined || Math.min(nowMs, this.stableMs) - this.receivedMs >= quietMs
  }

  /** Returns the earliest order time still to come: -1 if unknown, and Infinity if none is due. */
  earliestMs(nowMs: number): number {
    if (this.hasRecord) return this.orderMs
    const { buffer } = this
    if (buffer !== undefined) return Math.min(buffer.heldMs, buffer.upstream.behindMs(nowMs))
    return this.isCaughtUp && !this.isHeldUpAt(nowMs - FRESH_MS) ? Infinity : -1
  }

  /**
   * Whether this input, which has no current record, can still yield one with an order time before
   * `orderMs` that has to precede the current record of `other`.
   */
  mayPrecede(other: Input, orderMs: number, clock: Clock): boolean {
    const { buffer } = this
    if (buffer === undefined || buffer.upstream.isEmpty) {
      return !this.isCaughtUp || this.fetchedMs < other.receivedMs
    }
    return Math.min(buffer.heldMs, buffer.upstream.limitAt(other.#knownMs(clock))) < orderMs
  }

  /** Returns a monotonic time at which the current record existed. A backlog shares one time. */
  #knownMs(clock: Clock): number {
    if (this.offset >= this.#known.toOffset) {
      this.#known = {
        toOffset: Math.max(this.readTo, this.endOffset ?? 0),
        atMs: clock.monotonicMs(),
      }
    }
    return this.#known.atMs
  }

  /** The order time that the input reaches with the current record. */
  get reachingMs(): number {
    return Math.max(this.reachedMs, this.orderMs)
  }

  /** The number of fetched records whose results have not yet been taken for a commit. */
  get size(): number {
    return this.doneCount + this.#queue.size + (this.buffer?.size ?? 0)
  }

  /** The offset of the oldest unprocessed record. */
  get nextOffset(): number {
    return (this.buffer ?? this.#queue).offset
  }

  /** Returns the position from which another instance would continue with the current record. */
  position(): Position {
    const { offset, processed } = this.buffer ?? this.#queue
    const position = { topic: this.topic, partition: this.index, offset, timeMs: this.feed.timeMs }
    if (this.#delayMs !== -1) return { ...position, delayMs: this.#delayMs }
    return processed === undefined ? position : { ...position, processed }
  }

  /** Queues fetched batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches, receivedMs: number): number {
    const count = this.#queue.add(batches, receivedMs, Math.min(this.#atEndMs, receivedMs))
    if (!this.hasRecord) this.#next()
    return count
  }

  /** Records the outcome of a fetch, which may have skipped offsets that have no record. */
  onFetched(offset: number, endOffset: number, sentMs: number, highWatermark = endOffset): void {
    if (this.#unstable !== undefined && endOffset >= this.#unstable.offset) {
      this.stableMs = this.#unstable.atMs
      this.#unstable = undefined
    }
    if (highWatermark > endOffset) this.#unstable ??= { offset: highWatermark, atMs: sentMs }
    else {
      this.stableMs = sentMs
      this.#unstable = undefined
    }
    this.readTo = Math.max(this.readTo, offset)
    this.endOffset = endOffset
    this.fetchedMs = sentMs
    if (offset >= endOffset) this.#atEndMs = sentMs
    if (!this.hasRecord) this.#next()
  }

  /** Sets the upstream tasks that the sort buffer waits for. */
  expect(writers: readonly string[]): void {
    this.buffer!.upstream.expect(writers)
    if (!this.hasRecord) this.#next()
  }

  rewind(offset: number): void {
    this.buffer?.clear()
    this.#queue.rewind(offset)
    this.#known.toOffset = -1
    this.#next()
  }

  /** Marks the current record as processed and moves to the next. Throws CorruptionError. */
  shift(): void {
    this.doneCount++
    ;(this.buffer ?? this.#queue).shift()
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
    const reader = this.#reader!
    this.#headers ??= this.isOwn ? withoutOrderTime(reader.headers()) : reader.headers()
    return this.#headers
  }

  get isWatermark(): boolean {
    return this.isOwn && isWatermark(this.#reader!)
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
    const record = this.#reader!.record()
    return this.isOwn ? { ...record, headers: this.headers } : record
  }

  #next(): void {
    this.offset = -1
    this.waitMs = 0
    this.#headers = undefined
    const { buffer } = this
    const reader = buffer === undefined ? this.#queue.reader : buffer.next()
    this.#reader = reader
    if (reader === undefined) return
    this.receivedMs = (buffer ?? this.#queue).receivedMs
    this.offset = reader.offset
    this.timestampMs = reader.timestampMs
    if (this.#timed !== undefined) this.#extractTime(this.#timed)
    // A watermark is applied as soon as the records before it have been processed.
    else if (this.isWatermark) this.timestampMs = -1
    this.orderMs = buffer === undefined ? this.timestampMs : orderTimeOf(reader)
  }

  #extractTime({ topic, time }: Source): void {
    this.#value = NOT_DECODED
    this.#timeError = undefined
    if (!this.hasTime) {
      const estimatedMs = this.#delayMs === -1 ? 0 : this.writtenMs - this.#delayMs
      this.timestampMs = Math.max(0, this.feed.timeMs, estimatedMs)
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
      if (this.#isTable) this.#delayMs = Math.max(0, this.writtenMs - this.timestampMs)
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
