/**
 * Decodes fetched records with the codecs of their topic.
 *
 * Invariant: a decoded record shares no memory with the fetched bytes. A handler may change it, and
 * a retry or a dead letter still gets the record that is in the log.
 */
import { messageOf } from '../../../base/errors.ts'
import { ProcessingError } from '../errors.ts'
import type { BatchReader, ConsumedRecord } from '../fetched-batches.ts'
import { type Codec, copyOf, decodeCopyAt, NotReadyError } from '../topics/codec.ts'
import type { Topic } from '../topics/topic.ts'
import type { ConsumerRecord } from '../types.ts'

type AnyTopic = Topic<unknown, unknown>
type AnyRecord = ConsumerRecord<unknown, unknown>
type Envelope = Omit<ConsumedRecord, 'key' | 'value'>

/** A fetched record, and its decoded form for the next attempt of a handler. */
export class Item {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly headers: ConsumedRecord['headers']
  /** Exactly one of `record` and `error` is set. */
  record: AnyRecord | undefined
  error: ProcessingError | NotReadyError | undefined
  readonly #codecs: AnyTopic
  readonly #bytes: Buffer
  readonly #keyStart: number
  readonly #keyLength: number
  readonly #valueStart: number
  readonly #valueLength: number

  /** Decodes the record that the reader is on. */
  constructor(reader: BatchReader, topic: AnyTopic, partition: number) {
    this.topic = topic.name
    this.partition = partition
    this.offset = reader.offset
    this.timestampMs = reader.timestampMs
    this.headers = reader.headers()
    this.#codecs = topic
    this.#bytes = reader.bytes
    this.#keyStart = reader.keyStart
    this.#keyLength = reader.keyLength
    this.#valueStart = reader.valueStart
    this.#valueLength = reader.valueLength
    this.decode()
  }

  get raw(): ConsumedRecord {
    const { topic, partition, offset, timestampMs, headers } = this
    const slice = (start: number, length: number) =>
      length === -1 ? null : this.#bytes.subarray(start, start + length)
    const key = slice(this.#keyStart, this.#keyLength)
    const value = slice(this.#valueStart, this.#valueLength)
    return { topic, partition, offset, timestampMs, key, value, headers }
  }

  /** Replaces `record` and `error`. */
  decode(): void {
    const { key, value } = this.#codecs
    this.record = this.error = undefined
    try {
      this.record = recordOf(
        this,
        field(this, 'key', key, this.#bytes, this.#keyStart, this.#keyLength),
        field(this, 'value', value, this.#bytes, this.#valueStart, this.#valueLength),
      )
    } catch (thrown) {
      this.error = thrown as Item['error']
    }
  }
}

/** Throws ProcessingError or NotReadyError. */
export function decoded(raw: ConsumedRecord, topic: AnyTopic): AnyRecord {
  const { key, value } = raw
  return recordOf(
    raw,
    key && field(raw, 'key', topic.key, key, 0, key.length),
    value && field(raw, 'value', topic.value, value, 0, value.length),
  )
}

function recordOf(raw: Envelope, key: unknown, value: unknown): AnyRecord {
  const { topic, partition, offset, timestampMs } = raw
  const headers =
    raw.headers.length === 0
      ? {}
      : Object.fromEntries(raw.headers.map((one) => [one.key, one.value && Buffer.from(one.value)]))
  return { topic, partition, offset, timestampMs, key, value, headers }
}

function field(
  at: Envelope,
  what: 'key' | 'value',
  codec: Codec<unknown> | undefined,
  bytes: Buffer,
  start: number,
  length: number,
): unknown {
  if (codec === undefined || length === -1) return null
  try {
    if (codec.decodeWithHeaders === undefined)
      return decodeCopyAt(codec, bytes, start, start + length)
    return codec.decodeWithHeaders(copyOf(bytes, start, start + length), at.headers)
  } catch (cause) {
    throw decodingError(at, what, codec, cause)
  }
}

/** Returns the error to throw after a codec has thrown `cause`. */
export function decodingError(
  at: Pick<Envelope, 'topic' | 'partition' | 'offset'>,
  what: 'key' | 'value',
  codec: Codec<unknown>,
  cause: unknown,
): ProcessingError | NotReadyError {
  if (cause instanceof NotReadyError) return cause
  const where = `${at.topic}-${at.partition} offset ${at.offset}`
  const text = `the ${what} at ${where} is not valid ${codec.name} (${messageOf(cause)})`
  return new ProcessingError(text, at, cause, 'undecodable')
}
