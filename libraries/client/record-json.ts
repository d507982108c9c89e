/**
 * Writes the JSON form of a record, for `odradek consume -o json` and for exports over HTTP. It is
 * lossless: bytes that are not valid UTF-8 are written in base64 and marked as such.
 */
import { isUtf8 } from 'node:buffer'
import type { ConsumedRecord } from './fetched-batches.ts'

export function jsonOf(record: ConsumedRecord, isAllBase64: boolean): object {
  return {
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    ...keyAndValueOf(record, isAllBase64),
    headers: record.headers.map((header) => [header.key, ...encode(header.value, isAllBase64)]),
  }
}

export function keyAndValueOf(record: Pick<ConsumedRecord, 'key' | 'value'>, isAllBase64: boolean) {
  const [key, keyEncoding] = encode(record.key, isAllBase64)
  const [value, valueEncoding] = encode(record.value, isAllBase64)
  return {
    key,
    ...(keyEncoding && { keyEncoding }),
    value,
    ...(valueEncoding && { valueEncoding }),
  }
}

function encode(bytes: Buffer | null, isAllBase64: boolean): [string | null] | [string, 'base64'] {
  if (bytes === null) return [null]
  return isAllBase64 || !isUtf8(bytes) ? [bytes.toString('base64'), 'base64'] : [bytes.toString()]
}
