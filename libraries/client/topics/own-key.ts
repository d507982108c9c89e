/** Gives keys that decode to equal values equal bytes, whichever program has written them. */
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import { bytes, type Codec, NotReadyError, string } from './codec.ts'
import { KEY, sortedJson } from './exact-json.ts'

type AnyCodec = Codec<unknown>
type Headers = readonly RecordHeader[]

/** Whether each value of a codec has only one encoding. */
export const isExact = (codec: AnyCodec): boolean => codec === string || codec === bytes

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

/** Returns a variant of a JSON codec that writes properties in the order of their names. */
export function withSortedProperties(codec: AnyCodec): AnyCodec {
  if (codec.name !== 'json') return codec
  const encode = (key: unknown) => {
    const own = codec.encode(key)
    return typeof key === 'object' && key !== null
      ? Buffer.from(sortedJson(`${Buffer.from(own)}`, KEY))
      : own
  }
  return { ...codec, encode }
}
