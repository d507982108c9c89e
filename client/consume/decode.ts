/** Decodes fetched records with the codecs of their topic. */
import { messageOf } from '../../base/errors.ts'
import { ProcessingError } from '../errors.ts'
import type { BatchReader, ConsumedRecord } from '../fetched-batches.ts'
import { type Codec, decodeStrictlyAt, NotReadyError } from '../topics/codec.ts'
import type { Topic } from '../topics/topic.ts'
import type { ConsumerRecord } from '../types.ts'

type AnyTopic = Topic<unknown, unknown>
type Mutable<T> = { -readonly [P in keyof T]: T[P] }

export interface Item {
  /** If there is an `error`, the key and the value may be missing. */
  readonly record: ConsumerRecord<unknown, unknown>
  readonly headers: ConsumedRecord['headers']
  /** The undecoded record, if it was asked for. */
  readonly raw: ConsumedRecord | undefined
  /** With NotReadyError, `raw` is set, and `itemOfRaw` must decode it again. */
  readonly error: ProcessingError | NotReadyError | undefined
}

const NO_HEADERS = Object.freeze({})

/** Decodes the record that the reader is on. */
export function itemOf(
  reader: BatchReader,
  topic: AnyTopic,
  partition: number,
  keepsRaw: boolean,
): Item {
  const headers = reader.headers()
  const { bytes, offset, timestampMs } = reader
  const record = blankRecord({ topic: topic.name, partition, offset, timestampMs, headers })
  let error: Item['error']
  try {
    record.key = field(record, headers, 'key', topic.key, bytes, reader.keyStart, reader.keyLength)
    record.value = field(
      record,
      headers,
      'value',
      topic.value,
      bytes,
      reader.valueStart,
      reader.valueLength,
    )
  } catch (thrown) {
    error = thrown as Item['error']
  }
  const raw = keepsRaw || error instanceof NotReadyError ? reader.record() : undefined
  return { record, headers, raw, error }
}

/** Throws NotReadyError. */
export function itemOfRaw(raw: ConsumedRecord, topic: AnyTopic): Item {
  const { headers } = raw
  try {
    return { record: decoded(raw, topic), headers, raw, error: undefined }
  } catch (error) {
    if (!(error instanceof ProcessingError)) throw error
    return { record: blankRecord(raw), headers, raw, error }
  }
}

/** Throws ProcessingError or NotReadyError. */
export function decoded(raw: ConsumedRecord, topic: AnyTopic): ConsumerRecord<unknown, unknown> {
  const { key, value } = raw
  const record = blankRecord(raw)
  record.key = key && field(record, raw.headers, 'key', topic.key, key, 0, key.length)
  record.value = value && field(record, raw.headers, 'value', topic.value, value, 0, value.length)
  return record
}

function blankRecord(raw: Omit<ConsumedRecord, 'key' | 'value'>): Mutable<Item['record']> {
  const { topic, partition, offset, timestampMs } = raw
  const headers =
    raw.headers.length === 0
      ? NO_HEADERS
      : Object.fromEntries(raw.headers.map(({ key, value }) => [key, value]))
  return { topic, partition, offset, timestampMs, key: null, value: null, headers }
}

function field(
  at: Item['record'],
  headers: Item['headers'],
  what: 'key' | 'value',
  codec: Codec<unknown> | undefined,
  bytes: Buffer,
  start: number,
  length: number,
): unknown {
  if (codec === undefined || length === -1) return null
  try {
    if (codec.decodeWithHeaders === undefined)
      return decodeStrictlyAt(codec, bytes, start, start + length)
    return codec.decodeWithHeaders(bytes.subarray(start, start + length), headers)
  } catch (cause) {
    if (cause instanceof NotReadyError) throw cause
    const where = `${at.topic}-${at.partition} offset ${at.offset}`
    const text = `the ${what} at ${where} is not valid ${codec.name} (${messageOf(cause)})`
    throw new ProcessingError(text, at, cause)
  }
}
