/**
 * Reads the JSON form of a record for `produce`. `libraries/client/record-json.ts` writes that
 * form.
 */
import { isUtf8 } from 'node:buffer'
import { UserError } from '../../base/errors.ts'
import { utf8At } from '../../base/utf8.ts'
import {
  type ByteRange,
  bufferOf,
  type NewValue,
  sizedText,
} from '../../base/wire/batch/new-value.ts'
import type { OutgoingRecord } from '../../libraries/client/producer.ts'

const FIELDS: readonly string[] = [
  ...['topic', 'partition', 'offset', 'timestamp'],
  ...['key', 'keyEncoding', 'value', 'valueEncoding', 'headers'],
]
const START = /^\{"topic":"[^"]+","partition":\d+,"offset":\d+,"timestamp":-?\d+,"key":/
/** Enough for `START` with the longest topic name. */
const START_BYTES = 400

/** Whether a line starts exactly as those of `consume -o json` do. */
export function isFromConsume(line: Buffer): boolean {
  return START.test(line.toString('latin1', 0, START_BYTES))
}

/**
 * Only `value` is required, and `topic` and `offset` are ignored. `isText` says that the line is
 * known to be UTF-8. Throws UserError.
 */
export function recordOfJson(line: ByteRange, isText: boolean): OutgoingRecord {
  if (!isText && !isUtf8(bufferOf(line)))
    throw new UserError('not valid UTF-8; name the encoding with --charset')
  const fields = objectOf(utf8At(line.bytes, line.start, line.start + line.length))
  for (const name in fields) {
    if (FIELDS.includes(name)) continue
    throw new UserError(`unknown field '${name}'; the fields are ${FIELDS.join(', ')}`)
  }
  const { key = null, keyEncoding, value, valueEncoding, headers = [] } = fields
  const { partition, timestamp } = fields
  if (!Array.isArray(headers)) throw new UserError('headers must be an array')
  return {
    key: bytesOf(key, keyEncoding, 'key'),
    value: fieldOf(value, valueEncoding, 'value'),
    headers: headers.map(headerOf),
    partition: integerOf(partition, 0, 'partition'),
    timestampMs: integerOf(timestamp, -1, 'timestamp'),
  }
}

/** Decodes base64 strictly, because `Buffer.from` skips invalid characters. Throws UserError. */
export function fromBase64(text: string, what: string): Buffer {
  const bytes = Buffer.from(text, 'base64')
  const bare = text
    .replace(/={1,2}$/, '')
    .replaceAll('+', '-')
    .replaceAll('/', '_')
  if (bytes.toString('base64url') !== bare) throw new UserError(`the ${what} is not valid base64`)
  return bytes
}

function objectOf(line: string): Record<string, unknown> {
  let parsed: unknown
  try {
    parsed = JSON.parse(line)
  } catch (error) {
    throw new UserError(`not valid JSON (${(error as Error).message})`, 1, { cause: error })
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw new UserError('expected a JSON object such as {"key":"k","value":"v"}')
  }
  return parsed as Record<string, unknown>
}

function headerOf(header: unknown): { key: string; value: Buffer | null } {
  if (!Array.isArray(header) || typeof header[0] !== 'string' || header.length > 3) {
    throw new UserError('each header must be [name, value] or [name, value, "base64"]')
  }
  return { key: header[0], value: bytesOf(header[1], header[2], `header '${header[0]}'`) }
}

function bytesOf(text: unknown, encoding: unknown, what: string): Buffer | null {
  const value = fieldOf(text, encoding, what)
  return value && bufferOf(value)
}

function fieldOf(text: unknown, encoding: unknown, what: string): NewValue | null {
  if (text === null) return null
  if (typeof text !== 'string') throw new UserError(`the ${what} must be a string or null`)
  if (encoding === 'base64') return fromBase64(text, what)
  if (encoding !== undefined) throw new UserError(`the encoding of the ${what} must be "base64"`)
  if (!text.isWellFormed()) throw new UserError(`the ${what} has an unpaired surrogate`)
  return sizedText(text)
}

function integerOf(value: unknown, least: number, name: string): number | undefined {
  if (value === undefined) return undefined
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= least) return value
  throw new UserError(`${name} must be an integer of at least ${least}`)
}
