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
/** The size of each byte in a JSON string. */
const WRITTEN_BYTES = Uint8Array.from({ length: 256 }, (_, code) =>
  code < 0x80 ? JSON.stringify(String.fromCharCode(code)).length - 2 : 1,
)

/** Returns false, and writes nothing, if the bytes need base64. */
type StringWriter = (out: TextBytes, text: Buffer) => boolean

/** Returns a function that writes a record of this partition as one line. */
export function jsonLineWriter(topic: string, partition: number, isAllBase64: boolean) {
  return lineWriter(topic, partition, isAllBase64 ? () => false : writeString)
}

/** Like `jsonLineWriter`, but faster, because only the size of what it writes is meaningful. */
export function jsonLineMeasurer(topic: string, partition: number) {
  return lineWriter(topic, partition, skipString)
}

function lineWriter(topic: string, partition: number, write: StringWriter) {
  const start = Buffer.from(`{"topic":${JSON.stringify(topic)},"partition":${partition},"offset":`)
  return (out: TextBytes, { offset, timestampMs, key, value, headers }: LogRecord): void => {
    out.bytes(start)
    out.integer(offset)
    out.text(',"timestamp":')
    out.integer(timestampMs)
    out.text(',"key":')
    writeField(out, key, write, ',"keyEncoding":"base64"')
    out.text(',"value":')
    writeField(out, value, write, ',"valueEncoding":"base64"')
    out.text(',"headers":[')
    for (let at = 0; at < headers.length; at++) {
      out.text(`${at === 0 ? '' : ','}[${JSON.stringify(headers[at]!.key)},`)
      writeField(out, headers[at]!.value, write, ',"base64"')
      out.text(']')
    }
    out.text(']}\n')
  }
}

function writeField(out: TextBytes, bytes: Buffer | null, write: StringWriter, mark: string): void {
  if (bytes === null) out.text('null')
  else if (!write(out, bytes)) out.text(`"${bytes.toString('base64')}"${mark}`)
}

function skipString(out: TextBytes, text: Buffer): boolean {
  let sizeBytes = 2
  let bits = 0
  for (let at = 0, end = text.length; at < end; at++) {
    sizeBytes += WRITTEN_BYTES[text[at]!]!
    bits |= text[at]!
  }
  if (bits >= 0x80 && !isUtf8(text)) return false
  out.reserve(sizeBytes)
  out.sizeBytes += sizeBytes
  return true
}

/** Writes what `JSON.stringify` would. */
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
