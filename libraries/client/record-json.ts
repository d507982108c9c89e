/**
 * Writes the JSON form of a record, for `odradek consume -o json` and for exports over HTTP. It is
 * lossless: bytes that are not valid UTF-8 are written in base64 and marked as such.
 */
import { isUtf8 } from 'node:buffer'
import type { TextBytes } from '../../base/text-bytes.ts'
import type { LogRecord } from '../../base/wire/batch/records.ts'

/** The space for escapes is reserved for this many bytes at a time. */
const PIECE_BYTES = 16 * 1024
const ESCAPE_BYTES_MAX = 6
const CONTROL_ESCAPES = Array.from({ length: 0x20 }, (_, code) =>
  Array.from(JSON.stringify(String.fromCharCode(code)).slice(1, -1), (one) => one.charCodeAt(0)),
)

/** Returns a function that writes a record of this partition as one line. */
export function jsonLineWriter(topic: string, partition: number, isAllBase64: boolean) {
  const start = Buffer.from(`{"topic":${JSON.stringify(topic)},"partition":${partition},"offset":`)
  return (out: TextBytes, { offset, timestampMs, key, value, headers }: LogRecord): void => {
    out.bytes(start)
    out.integer(offset)
    out.text(',"timestamp":')
    out.integer(timestampMs)
    out.text(',"key":')
    writeField(out, key, isAllBase64, ',"keyEncoding":"base64"')
    out.text(',"value":')
    writeField(out, value, isAllBase64, ',"valueEncoding":"base64"')
    out.text(',"headers":[')
    for (let at = 0; at < headers.length; at++) {
      out.text(`${at === 0 ? '' : ','}[${JSON.stringify(headers[at]!.key)},`)
      writeField(out, headers[at]!.value, isAllBase64, ',"base64"')
      out.text(']')
    }
    out.text(']}\n')
  }
}

function writeField(out: TextBytes, bytes: Buffer | null, isBase64: boolean, mark: string): void {
  if (bytes === null) out.text('null')
  else if (isBase64 || !writeString(out, bytes)) out.text(`"${bytes.toString('base64')}"${mark}`)
}

/** Writes what `JSON.stringify` would. Returns false, and writes nothing, unless it is UTF-8. */
function writeString(out: TextBytes, text: Buffer): boolean {
  const start = out.sizeBytes
  let isChecked = false
  out.byte(0x22 /* " */)
  for (let from = 0; from < text.length; from += PIECE_BYTES) {
    const end = Math.min(text.length, from + PIECE_BYTES)
    const bytes = out.reserve(ESCAPE_BYTES_MAX * (end - from))
    let to = out.sizeBytes
    for (let at = from; at < end; at++) {
      const byte = text[at]!
      if (byte >= 0x80 && !isChecked) {
        isChecked = isUtf8(text)
        out.sizeBytes = start
        if (!isChecked) return false
      }
      if (byte === 0x22 /* " */ || byte === 0x5c /* \ */) bytes[to++] = 0x5c /* \ */
      if (byte >= 0x20) bytes[to++] = byte
      else for (const one of CONTROL_ESCAPES[byte]!) bytes[to++] = one
    }
    out.sizeBytes = to
  }
  out.byte(0x22 /* " */)
  return true
}

export function keyAndValueOf(record: Pick<LogRecord, 'key' | 'value'>, isAllBase64: boolean) {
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
