/**
 * Writes the JSON form of a record, for `odradek consume -o json` and for exports over HTTP. It is
 * lossless: bytes that are not valid UTF-8 are written in base64 and marked as such.
 */
import { isUtf8 } from 'node:buffer'
import type { ConsumedRecord } from './fetched-batches.ts'

export function jsonOf(record: ConsumedRecord, isAllBase64: boolean): object {
  const encode = (bytes: Buffer | null): [string | null] | [string, 'base64'] => {
    if (bytes === null) return [null]
    return isAllBase64 || !isUtf8(bytes) ? [bytes.toString('base64'), 'base64'] : [bytes.toString()]
  }
  const [key, keyEncoding] = encode(record.key)
  const [value, valueEncoding] = encode(record.value)
  return {
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    key,
    ...(keyEncoding && { keyEncoding }),
    value,
    ...(valueEncoding && { valueEncoding }),
    headers: record.headers.map((header) => [header.key, ...encode(header.value)]),
  }
}
