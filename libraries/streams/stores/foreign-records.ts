/**
 * How the keys and rows that other programs have written are stored.
 *
 * A key is encoded again, so that keys which decode to equal values have equal bytes. A row keeps
 * its bytes, because its codec can leave out fields that a later release reads.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import { type Codec, isPlainJson } from '../../client/topics/codec.ts'
import { isExact, ownKeyOf } from '../../client/topics/own-key.ts'
import type { StoreSource } from '../state/committed-store.ts'
import { hasSchemas, type SchemaWaiter } from './schema-codecs.ts'
import type { Store } from './store.ts'
import { sourceOf } from './store-form.ts'

type AnyCodec = Codec<unknown>
type Headers = readonly RecordHeader[]

const NO_VALUE = Buffer.alloc(0)

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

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
  if (isExact(codec) || isPlainJson(codec)) return codec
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
  const rewrite = (record: ConsumedRecord): ConsumedRecord => {
    const { key, value, headers } = record
    if (value !== null) store.value.framing?.prepare(value, headers)
    return {
      ...record,
      key: key && ownKeyOf(store.key, key, headers),
      value: value && withFrame(store.value, value, headers),
    }
  }
  return (record) => waiter.run(() => rewrite(record))
}

/** Describes the topic from which a read-only copy of a store is built. */
export function querySourceOf(store: Store, waiter: SchemaWaiter): StoreSource {
  return store.isCopy ? topicSourceOf(store, waiter) : sourceOf(store)
}

/** Describes a table's own topic as the changelog of its store. */
export function topicSourceOf(store: Store, waiter: SchemaWaiter): StoreSource {
  // The form is stored with the local state, and keeps files from being used whose keys are as
  // written, or whose integers are rounded.
  let form = isExact(store.key) && !isRowCodec(store.value) ? '' : 'whole rows'
  if (store.key.name === 'json' || isPlainJson(store.value)) form = 'exact rows'
  return { ...sourceOf(store), form, rewrite: rewriterOf(store, waiter) }
}

/** Describes a store that has the key and the time of a topic's records, even of its tombstones. */
export function keysSourceOf(
  { name, changelog, rewrite }: StoreSource,
  suffix: string,
  keyOf = ({ key }: ConsumedRecord) => key,
): StoreSource {
  const withoutValue: StoreSource['rewrite'] = async (given) => {
    const record = rewrite ? await rewrite(given) : given
    return { ...record, key: keyOf(record), value: NO_VALUE }
  }
  return { name: `${name}+${suffix}`, changelog, isRebuilt: true, rewrite: withoutValue }
}
