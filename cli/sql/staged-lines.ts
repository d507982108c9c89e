/** The format of the temporary files, which have a line of cells for each record. */
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import type { JsonProjection } from './json-projection.ts'
import { type Row, textOf } from './record-decoder.ts'

export const SEPARATOR = '\x1f'
const UNSAFE = new RegExp(`[\\0\\n\\r${SEPARATOR}]`)
/** The first character of a text cell says how to read it. An empty cell is NULL. */
const PLAIN = '='
const BASE64 = '~'
const SAME_AS_VALUE = '^'
/** The partition, offset, time, key, headers, value and fields, and `Row.isTyped`. */
export const CELLS = `{p: 'INTEGER', o: 'BIGINT', t: 'BIGINT',
  k: 'VARCHAR', h: 'VARCHAR', v: 'VARCHAR', f: 'VARCHAR', is_typed: 'BOOLEAN'}`
/** A loop copies text of this length faster than a call of `Buffer.write`. */
const SHORT_LENGTH = 32
/** The space for the marks and separators of a line. */
const SPARE_BYTES = 16

export const textIn = (cell: string): string =>
  `CASE WHEN prefix(${cell}, '${PLAIN}') THEN substr(${cell}, 2)
  ELSE decode(from_base64(${cell}[2:])) END`

export const FIELDS = `CASE WHEN f = '${SAME_AS_VALUE}' THEN ${textIn('v')} ELSE ${textIn('f')} END`

export class StagedLines {
  #bytes = Buffer.alloc(0)
  /** Consecutive records often have the same timestamp. */
  #time = { ms: 0, text: '0' }
  sizeBytes = 0

  add(record: ConsumedRecord, { key, value, fields, isTyped }: Row): void {
    this.#integer(record.partition)
    this.#integer(record.offset)
    if (record.timestampMs !== this.#time.ms)
      this.#time = { ms: record.timestampMs, text: String(record.timestampMs) }
    this.#cell(this.#time.text)
    // A binary key must differ from the text that spells it.
    this.#text(key, key?.includes('\\x') && key !== record.key!.toString())
    this.#text(record.headers.length === 0 ? null : jsonOfHeaders(record))
    this.#text(value)
    if (fields !== null && fields === value) this.#cell(SAME_AS_VALUE)
    else if (fields === null || typeof fields === 'string') this.#text(fields)
    else this.#copy(fields)
    this.#mark(isTyped ? '1' : '0')
    this.#mark('\n')
  }

  /** Returns the lines and starts again. The next line overwrites the result. */
  take(): Buffer {
    const lines = this.#bytes.subarray(0, this.sizeBytes)
    this.sizeBytes = 0
    return lines
  }

  /** Unlike `String`, this allocates nothing. The value must not be negative. */
  #integer(value: number): void {
    let length = 1
    for (let limit = 10; value >= limit; limit *= 10) length++
    const bytes = this.#reserve(length)
    for (let at = length - 1, rest = value; at >= 0; at--, rest = Math.floor(rest / 10)) {
      bytes[this.sizeBytes + at] = 0x30 + (rest - 10 * Math.floor(rest / 10))
    }
    this.sizeBytes += length
    this.#mark(SEPARATOR)
  }

  #text(text: string | null, isBinary = false): void {
    const isEncoded = text && (isBinary || UNSAFE.test(text))
    if (text !== null) this.#mark(isEncoded ? BASE64 : PLAIN)
    if (text) this.#cell(isEncoded ? Buffer.from(text).toString('base64') : text)
    else this.#mark(SEPARATOR)
  }

  #cell(text: string): void {
    // A character takes up to three bytes in UTF-8.
    const bytes = this.#reserve(3 * text.length)
    const start = this.sizeBytes
    let at = 0
    if (text.length <= SHORT_LENGTH) {
      for (; at < text.length && text.charCodeAt(at) < 0x80; at++)
        bytes[start + at] = text.charCodeAt(at)
    }
    this.sizeBytes += at === text.length ? at : bytes.write(text, start)
    this.#mark(SEPARATOR)
  }

  #copy({ output, length }: JsonProjection): void {
    const bytes = this.#reserve(length)
    this.#mark(PLAIN)
    for (let at = 0, start = this.sizeBytes; at < length; at++) bytes[start + at] = output[at]!
    this.sizeBytes += length
    this.#mark(SEPARATOR)
  }

  #mark(character: string): void {
    this.#bytes[this.sizeBytes++] = character.charCodeAt(0)
  }

  #reserve(count: number): Buffer {
    const needed = this.sizeBytes + count + SPARE_BYTES
    if (needed > this.#bytes.length)
      this.#bytes = Buffer.concat([this.#bytes], needed + this.sizeBytes)
    return this.#bytes
  }
}

const jsonOfHeaders = ({ headers }: ConsumedRecord): string =>
  JSON.stringify(Object.fromEntries(headers.map(({ key, value }) => [key, value && textOf(value)])))
