/** A record of an input partition, which is decoded at most once, and its event time. */
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { BatchReader, ConsumedRecord } from '../../client/fetched-batches.ts'
import { type Codec, decodeAt } from '../../client/topics/codec.ts'
import type { Topic } from '../../client/topics/topic.ts'
import type { Source } from '../graph/graph.ts'
import { BadTime, unreadable } from '../record-error.ts'
import { hasSchemas, notReadyIn, withoutFraming } from '../stores/schema-codecs.ts'
import { isWatermark } from '../time/reports.ts'
import type { EventMs, ProgressMs } from '../time/stamp.ts'
import { withoutStamp } from '../time/stamp-headers.ts'
import type { InputPlan } from './plan.ts'

const NOT_DECODED = Symbol('not decoded')
/** Stands for a value that no operator uses. */
const UNUSED = Symbol('unused')

/** One object serves all the records of a partition, so that a record allocates nothing. */
export class InputRecord {
  /** The declarations of the topic whose codecs load schemas. */
  readonly framed: readonly Topic<unknown, unknown>[]
  /** The event time, or -1 if the record has none. */
  timestampMs: EventMs = -1
  /** See `Position.delayMs`. It is -1 if unknown. */
  delayMs: number
  readonly #plan: InputPlan
  readonly #isOwn: boolean
  /** The source whose codecs decode a record to find its time. */
  readonly #decoding: Source | undefined
  readonly #time: Source['time']
  #reader: BatchReader | undefined
  #headers: readonly RecordHeader[] | undefined
  /** The key and value as decoded by `#decoding`, and the error if `time` failed. */
  #key: unknown = NOT_DECODED
  #value: unknown = NOT_DECODED
  #timeError: unknown

  constructor(plan: InputPlan, delayMs = -1) {
    const sources = plan.nodes.map(({ source }) => source!)
    const timed = sources.find(({ time }) => time !== undefined)
    this.#plan = plan
    this.#isOwn = sources[0]!.isOwn
    this.framed = sources.map(({ topic }) => topic).filter(hasSchemas)
    this.#time = timed?.time
    this.#decoding = timed ?? sources.find(({ handler }) => handler === undefined)
    this.delayMs = delayMs
  }

  /** Moves to the record at which a reader stands. */
  read(reader: BatchReader | undefined): void {
    this.#headers = this.#timeError = undefined
    this.#key = this.#value = NOT_DECODED
    this.#reader = reader
    if (reader !== undefined) this.timestampMs = reader.timestampMs
  }

  /** The offset, or -1 if there is no record. */
  get offset(): number {
    return this.#reader?.offset ?? -1
  }

  get hasKey(): boolean {
    return this.#reader!.keyLength !== -1
  }

  get keyBytes(): Buffer | null {
    const { bytes, keyStart, keyLength } = this.#reader!
    return keyLength === -1 ? null : bytes.subarray(keyStart, keyStart + keyLength)
  }

  /** The key, with one character per byte. */
  get keyText(): string {
    const { bytes, keyStart, keyLength } = this.#reader!
    return bytes.toString('latin1', keyStart, keyStart + keyLength)
  }

  get valueBytes(): Buffer | null {
    const { bytes, valueStart, valueLength } = this.#reader!
    return valueLength === -1 ? null : bytes.subarray(valueStart, valueStart + valueLength)
  }

  /** The headers as they were written, including those that name a schema. */
  get rawHeaders(): readonly RecordHeader[] {
    return this.#reader!.headers()
  }

  get sizeBytes(): number {
    return this.#reader!.sizeBytes
  }

  /** The timestamp that the producer or the broker gave the record. */
  get writtenMs(): number {
    return this.#reader!.timestampMs
  }

  get headers(): readonly RecordHeader[] {
    if (this.#headers !== undefined) return this.#headers
    const headers = withoutStamp(this.#reader!.headers())
    this.#headers = this.framed.length === 0 ? headers : withoutFraming(headers, this.framed)
    return this.#headers
  }

  /** Whether the record is a watermark that no sort buffer has taken in. */
  get isWatermark(): boolean {
    return this.#isOwn && isWatermark(this.#reader!)
  }

  /** Decodes the record's key. Throws Unreadable. */
  key(topic: Topic<unknown, unknown>): unknown {
    if (this.#key !== NOT_DECODED && topic === this.#decoding!.topic) return this.#key
    const { bytes, keyStart, keyLength } = this.#reader!
    if (topic.key === undefined) return null
    const key = this.#decoded(topic.key, 'key', bytes, keyStart, keyLength)
    if (topic === this.#decoding?.topic) this.#key = key
    return key
  }

  /** Decodes the record's value, which may be null. Throws Unreadable. */
  value(topic: Topic<unknown, unknown>): unknown {
    if (this.#value !== NOT_DECODED && topic === this.#decoding!.topic) return this.#value
    const { bytes, valueStart, valueLength } = this.#reader!
    if (this.#plan.skipsValues) return valueLength === -1 ? null : UNUSED
    return valueLength === -1
      ? null
      : this.#decoded(topic.value, 'value', bytes, valueStart, valueLength)
  }

  /** Throws the error, if any, that occurred while the time was taken from the record's value. */
  checkTime(): void {
    if (this.#timeError !== undefined) throw this.#timeError
  }

  /** Returns the record as a ConsumedRecord. With `isRaw`, it keeps its stamp. */
  consumed(isRaw = false): ConsumedRecord {
    const record = this.#reader!.record()
    if (isRaw || record.headers.length === 0) return record
    return { ...record, headers: withoutStamp(record.headers) }
  }

  /** Decodes the record and finds its event time. Returns false if that fails. */
  findTime(reachedMs: ProgressMs): boolean {
    const time = this.#time
    if (this.#decoding === undefined) return true
    if (time !== undefined && this.#reader!.valueLength === -1) {
      const estimatedMs = this.delayMs === -1 ? 0 : this.writtenMs - this.delayMs
      this.timestampMs = Math.max(0, reachedMs, estimatedMs)
      return false
    }
    try {
      const { topic } = this.#decoding
      const key = this.key(topic)
      this.#value = this.value(topic)
      if (time === undefined) return true
      const info = { timestampMs: this.writtenMs, headers: this.headers }
      const timeMs = time(this.#value, key, info)
      if (typeof timeMs !== 'number' || !(timeMs >= 0 && timeMs <= Number.MAX_SAFE_INTEGER)) {
        throw new BadTime(`time returned ${String(timeMs)} instead of milliseconds since 1970`)
      }
      this.timestampMs = Math.floor(timeMs)
      if (this.#plan.isTable) this.delayMs = Math.max(0, this.writtenMs - this.timestampMs)
      return true
    } catch (error) {
      if (time === undefined && notReadyIn(error) === undefined) return false
      this.timestampMs = -1
      this.#timeError = error ?? new BadTime('time failed')
      return false
    }
  }

  #decoded(codec: Codec<unknown>, what: string, bytes: Buffer, at: number, length: number) {
    if (length === -1) throw unreadable(what)
    try {
      if (codec.decodeWithHeaders === undefined || this.#isOwn)
        return decodeAt(codec, bytes, at, at + length)
      return codec.decodeWithHeaders(bytes.subarray(at, at + length), this.#reader!.headers())
    } catch (error) {
      throw unreadable(what, codec.name, error)
    }
  }
}
