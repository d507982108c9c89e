/** The entries of the stores in `pending-stores.ts`, and their encoding. */
import type * as V8 from 'node:v8'
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { Codec } from '../../client/topics/codec.ts'
import type { EventMs, WallMs } from '../time/stamp.ts'

/** A record that waits, or a row as it was before a change. */
export interface Entry {
  readonly key: unknown
  readonly value: unknown
  readonly timestampMs: EventMs
  readonly headers: readonly RecordHeader[]
  readonly seenMs: WallMs
}

/** A key or value that has no codec is copied as `structuredClone` does it. */
export function entryCodec(key?: Codec<unknown>, value?: Codec<unknown>): Codec<Entry> {
  const encode = (codec: Codec<unknown> | undefined, one: unknown) => {
    return codec === undefined || one === null || one === undefined
      ? [one]
      : textOf(codec.encode(one))
  }
  const decode = (codec: Codec<unknown> | undefined, one: unknown) => {
    return typeof one === 'string' ? codec!.decode(bytesOf(one)) : (one as unknown[])[0]
  }
  // Few programs need this module, and importing it takes several milliseconds.
  const { deserialize, serialize }: typeof V8 = process.getBuiltinModule('node:v8')
  return {
    name: 'pending record',
    encode: (entry) => {
      const { timestampMs, headers, seenMs } = entry
      return serialize([
        encode(key, entry.key),
        encode(value, entry.value),
        timestampMs,
        headers,
        seenMs,
      ])
    },
    decode: (bytes) => {
      const fields = deserialize(bytes) as [unknown, unknown, EventMs, RecordHeader[], WallMs]
      const [, , timestampMs, headers, seenMs] = fields
      return {
        key: decode(key, fields[0]),
        value: decode(value, fields[1]),
        timestampMs,
        headers,
        seenMs,
      }
    },
  }
}
