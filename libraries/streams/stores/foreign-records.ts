/**
 * How the keys and rows that other programs have written are stored.
 *
 * A key is encoded again, so that keys which decode to equal values have equal bytes. A row keeps
 * its bytes, because its codec can leave out fields that a later release reads.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import type { Log } from '../../client/observe/log.ts'
import { bytes, type Codec, NotReadyError, storedJson, string } from '../../client/topics/codec.ts'
import type { StoreSource } from '../state/committed-store.ts'
import { hasSchemas, type SchemaWaiter } from './schema-codecs.ts'
import type { Store } from './store.ts'
import { sourceOf } from './store-form.ts'

type AnyCodec = Codec<unknown>
type Headers = readonly RecordHeader[]
type RecordPlace = Pick<ConsumedRecord, 'topic' | 'partition' | 'offset'>

/** Whether each value of a codec has only one encoding. */
export const isExact = (codec: AnyCodec): boolean => codec === string || codec === bytes

const LONG_INTEGERS = /(?<![.\d])\d{16,}/g

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** Returns a key as the codec itself encodes it, unless it is invalid. Throws NotReadyError. */
export function ownKeyOf(codec: AnyCodec, key: Buffer, headers: Headers): Buffer {
  // Mutation test: streams-raw-keys
  if (isExact(codec)) return key
  try {
    const value = codec.decodeWithHeaders
      ? codec.decodeWithHeaders(key, headers)
      : codec.decode(key)
    return Buffer.from(codec.encode(value))
  } catch (error) {
    if (error instanceof NotReadyError) throw error
    return key
  }
}

/** Whether decoding has rounded a 64-bit integer in a JSON key, so that other keys can equal it. */
export function isRounded(codec: AnyCodec, written: Buffer, own: Buffer): boolean {
  const integers = codec.name === 'json' ? `${written}`.match(LONG_INTEGERS) : null
  return integers?.some((digits) => !own.includes(digits)) === true
}

export function logRounded(log: Log, { topic, partition, offset }: RecordPlace): void {
  log(
    `the key at ${topic}-${partition} offset ${offset} has an integer that decoding rounds, so ` +
      'it can share its row or state with other keys; read the topic with the key codec string',
    { event: 'streams.key_rounded', topic, partition, offset },
  )
}

/** Like `ownKeyOf`, for a handler, which receives the bytes and so can keep rounded keys apart. */
export function handlerKeyOf(codec: AnyCodec, key: Buffer, headers: Headers): Buffer {
  const own = ownKeyOf(codec, key, headers)
  return isRounded(codec, key, own) ? key : own
}

/** Returns a variant of a JSON codec that writes properties in the order of their names. */
export function withSortedProperties(codec: AnyCodec): AnyCodec {
  if (codec.name !== 'json') return codec
  const sorted = (_: string, value: unknown) => {
    if (!isObject(value) || Array.isArray(value)) return value
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
  }
  const encode = (key: unknown) => {
    const own = codec.encode(key)
    return isObject(key)
      ? Buffer.from(JSON.stringify(JSON.parse(`${Buffer.from(own)}`), sorted))
      : own
  }
  return { ...codec, encode }
}

/** The codec of a table's rows, if decoding them can lose something. */
interface RowCodec extends AnyCodec {
  /** Notes the record from which a row was decoded. */
  remember(row: unknown, value: Buffer, headers: Headers): void
}

export const isRowCodec = (codec: AnyCodec): codec is RowCodec => 'remember' in codec

/**
 * Returns a codec that encodes each row as the bytes from which it was decoded. Every store and
 * topic that passes a row on unchanged uses the table's codec, and therefore keeps it whole.
 */
export function rowCodecOf(codec: AnyCodec): AnyCodec | RowCodec {
  if (isExact(codec) || codec === storedJson) return codec
  const texts = new WeakMap<object, string>()
  const remember: RowCodec['remember'] = (row, value, headers) => {
    if (isObject(row)) texts.set(row, textOf(withFrame(codec, value, headers)))
  }
  return {
    ...codec,
    remember,
    encode: (row) => {
      // Mutation test: streams-strip-rows
      const text = isObject(row) ? texts.get(row) : undefined
      return text === undefined ? codec.encode(row) : bytesOf(text)
    },
    decode: (value) => {
      const row = codec.decode(value)
      remember(row, value, [])
      return row
    },
  }
}

/** Moves a schema ID from its header to the front of the value, because a store has no headers. */
function withFrame({ framing }: AnyCodec, value: Buffer, headers: Headers): Buffer {
  const frame = framing && headers.findLast(({ key }) => key === framing.header)?.value
  return frame ? Buffer.concat([frame, value]) : value
}

/** Returns a function that converts a record of a table's topic to its entry in the store. */
export function rewriterOf(store: Store, waiter: SchemaWaiter): StoreSource['rewrite'] {
  if (isExact(store.key) && !hasSchemas(store)) return undefined
  const keyOf = store.handler === undefined ? ownKeyOf : handlerKeyOf
  const rewrite = (record: ConsumedRecord): ConsumedRecord => {
    const { key, value, headers } = record
    if (value !== null) store.value.framing?.prepare(value, headers)
    return {
      ...record,
      key: key && keyOf(store.key, key, headers),
      value: value && withFrame(store.value, value, headers),
    }
  }
  return (record) => waiter.run(() => rewrite(record))
}

/** Describes a store's changelog for a copy that is queried by keys in their own encoding. */
export function querySourceOf(store: Store, waiter: SchemaWaiter): StoreSource {
  if (store.isCopy) return topicSourceOf(store, waiter)
  return { ...sourceOf(store), rewrite: store.handler ? rewriterOf(store, waiter) : undefined }
}

/** Describes a table's own topic as the changelog of its store. */
export function topicSourceOf(store: Store, waiter: SchemaWaiter): StoreSource {
  // The form is stored with the local state, and keeps files with keys as written from being used.
  const form = isExact(store.key) && !isRowCodec(store.value) ? '' : 'whole rows'
  return { ...sourceOf(store), form, rewrite: rewriterOf(store, waiter) }
}
