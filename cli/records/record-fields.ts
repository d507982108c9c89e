/** Takes the key and the timestamp of a record from the fields of its JSON value. */
import { UserError } from '../../base/errors.ts'
import { JsonProjection } from '../../base/json-projection.ts'
import { bufferOf, type NewValue, rangeOf } from '../../base/wire/batch/new-value.ts'
import type { OutgoingRecord } from '../../libraries/client/producer.ts'
import { isObject, parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import { shown } from '../../libraries/schemas/schema.ts'
import { timeCount } from '../../libraries/schemas/times.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'

export interface FieldOptions {
  readonly input?: string
  readonly keyField?: string
  readonly timestampField?: string
}

const UTF8 = new TextDecoder('utf-8', { fatal: true })
const NUMBER = /^(?:\+|(-))?(\d+)((?:\.\d+)?(?:e[+-]?\d+)?)$/i
const MILLISECONDS = /^(\d{13}|[3-9]\d{11})$/
const SECONDS = /^\d{9,10}(\.\d+)?$/
const NUMERIC_KINDS = /^(int|long|float|double|.*timestamp.*)$/

/**
 * Returns a function that adds the key and the timestamp to a record, and throws UserError.
 * `keyType` is set if the keys have a schema, and must therefore be JSON.
 */
export function fieldReader(
  { input, keyField, timestampField }: FieldOptions,
  keyType?: ValueType,
): (record: OutgoingRecord) => OutgoingRecord {
  const names = new Set([keyField, timestampField].filter((name) => name !== undefined))
  // The JSON of a CSV row is valid and has no name twice, so the rest of it need not be read.
  const projection = new JsonProjection(
    (name) => names.has(name),
    input === 'csv' ? names.size : -1,
  )
  const keyOf = (bytes: Buffer) => {
    const json = keyType && jsonOfText(String(bytes), keyType)
    return json === undefined ? bytes : Buffer.from(json)
  }
  return ({ key = null, value, headers = [], partition, timestampMs }) => {
    const json = value && rangeOf(value)
    const isRead =
      json !== null && projection.read(json.bytes, json.start, json.start + json.length)
    const textOf = (name: string) =>
      (isRead && projection.bytesOf(name)) || Buffer.from(parsedField(value, name))
    if (keyField !== undefined) key = keyOf(textOf(keyField))
    if (timestampField !== undefined) timestampMs = timeMsOf(String(textOf(timestampField)).trim())
    return { key, value, headers, partition, timestampMs }
  }
}

function parsedField(json: NewValue | null, name: string): string {
  const row = json && attemptJson(() => UTF8.decode(bufferOf(json)))
  if (!isObject(row)) throw new UserError('the value has no fields, as it is not a JSON object')
  if (!Object.hasOwn(row, name)) {
    const names = Object.keys(row).slice(0, 20).map(shown).join(', ')
    throw new UserError(`the field ${shown(name)} is missing; the fields are ${names}`)
  }
  const value = row[name] ?? ''
  if (value === '') throw new UserError(`the field ${shown(name)} is empty`)
  return typeof value === 'string' ? value : printJson(value)
}

/** Spreadsheets omit the hour's leading zero, and PostgreSQL the minutes of the offset. */
const isoOf = (text: string): string =>
  text
    .replace(/ UTC$/, 'Z')
    .replace(/ (\d:)/, ' 0$1')
    .replace(/(:[\d.]+[+-]\d\d)$/, '$1:00')

/** Other numbers may be days, compact dates or microseconds. */
function timeMsOf(text: string): number {
  if (MILLISECONDS.test(text)) return Number(text)
  if (SECONDS.test(text)) return Math.round(Number(text) * 1000)
  const nanos = timeCount(isoOf(text), 9)
  if (nanos !== undefined && nanos >= 0) return Number(nanos / 1_000_000n)
  throw new UserError(
    `the timestamp ${shown(text)} must have the form 2026-12-31 or 2026-12-31T23:59:00+01:00, ` +
      'or be seconds or milliseconds since 1970',
  )
}

/**
 * Returns the JSON of a text that stands for a value of this type, or undefined for no value. Text
 * that does not fit stays a string, so that the schema reports it.
 */
export function jsonOfText(whole: string, type: ValueType | undefined): string | undefined {
  if (type?.cell !== undefined) return jsonOfText(whole, type.cell)
  if (type === undefined || type.kind === 'string') return JSON.stringify(whole)
  const { kind, meaning } = type
  const text = whole.trim()
  if (text === '') return undefined
  if (kind === 'boolean' && /^(true|false)$/i.test(text)) return text.toLowerCase()
  if (kind.includes('timestamp') && (SECONDS.test(text) || MILLISECONDS.test(text))) {
    return JSON.stringify(new Date(timeMsOf(text)))
  }
  if (NUMERIC_KINDS.test(kind) || (kind === 'json' && meaning === 'number')) {
    const [, sign = '', digits, rest] = NUMBER.exec(text) ?? []
    if (digits !== undefined) return sign + digits.replace(/^0+(?=\d)/, '') + rest
  }
  if (kind.includes('timestamp')) return JSON.stringify(isoOf(text))
  const isNested = kind === 'list' || kind === 'map' || kind === 'record'
  if (isNested && attemptJson(() => text) !== undefined) return text
  return JSON.stringify(kind === 'json' || kind === 'unknown' ? whole : text)
}

function attemptJson(text: () => string): unknown {
  try {
    return parseJson(text())
  } catch {
    return undefined
  }
}
