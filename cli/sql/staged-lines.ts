/** The format of the temporary files, which have a line of cells for each record. */
import type { TextBytes } from '../../base/text-bytes.ts'
import type { RecordHeader } from '../../base/wire/batch/records.ts'
import type { BatchReader } from '../../libraries/client/fetched-batches.ts'
import { type Row, textOf } from './record-decoder.ts'

export const SEPARATOR = '\x1f'
const UNSAFE = new RegExp(`[\\0\\n\\r${SEPARATOR}]`)
/** The first character of a text cell says how to read it. An empty cell is NULL. */
const PLAIN = '='
const BASE64 = '~'
const SAME_AS_VALUE = '^'
const SEPARATOR_BYTE = SEPARATOR.charCodeAt(0)
const PLAIN_BYTE = PLAIN.charCodeAt(0)
const BASE64_BYTE = BASE64.charCodeAt(0)
/** The partition, offset, time, key, headers, value and fields, and `Row.isTyped`. */
export const CELLS = `{p: 'INTEGER', o: 'BIGINT', t: 'BIGINT',
  k: 'VARCHAR', h: 'VARCHAR', v: 'VARCHAR', f: 'VARCHAR', is_typed: 'BOOLEAN'}`

export const textIn = (cell: string): string =>
  `CASE WHEN prefix(${cell}, '${PLAIN}') THEN substr(${cell}, 2)
  ELSE decode(from_base64(${cell}[2:])) END`

export const FIELDS = `CASE WHEN f = '${SAME_AS_VALUE}' THEN ${textIn('v')} ELSE ${textIn('f')} END`

/** The headers are left out unless the query needs them. */
export function stageLine(
  out: TextBytes,
  record: BatchReader,
  row: Row,
  hasHeaders: boolean,
): void {
  const { key, value, fields, isTyped } = row
  stageInteger(out, record.partition)
  stageInteger(out, record.offset)
  stageInteger(out, record.timestampMs)
  // A binary key must differ from the text that spells it.
  stageText(out, key, key?.includes('\\x') && key !== record.record().key!.toString())
  stageText(out, hasHeaders && record.cursor.headerCount > 0 ? jsonOf(record.headers()) : null)
  stageText(out, value)
  if (fields !== null && fields === value) out.text(SAME_AS_VALUE + SEPARATOR)
  else if (fields === null || typeof fields === 'string') stageText(out, fields)
  else {
    out.byte(PLAIN_BYTE)
    fields.writeTo(out)
    out.byte(SEPARATOR_BYTE)
  }
  out.text(isTyped ? '1\n' : '0\n')
}

function stageInteger(out: TextBytes, value: number): void {
  out.integer(value)
  out.byte(SEPARATOR_BYTE)
}

function stageText(out: TextBytes, text: string | null, isBinary = false): void {
  const isEncoded = text && (isBinary || UNSAFE.test(text))
  if (text !== null) out.byte(isEncoded ? BASE64_BYTE : PLAIN_BYTE)
  if (text) out.text(isEncoded ? Buffer.from(text).toString('base64') : text)
  out.byte(SEPARATOR_BYTE)
}

const jsonOf = (headers: readonly RecordHeader[]): string =>
  JSON.stringify(Object.fromEntries(headers.map(({ key, value }) => [key, value && textOf(value)])))
