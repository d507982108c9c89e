/** Formats numbers, sizes, durations and times. An unknown value is shown as a dash, never as 0. */
import { commandOf } from '../../base/shell-command.ts'
import { durationText } from '../../base/units.ts'
import type { Connection } from '../api/common.ts'
import { escapeOf, splitInvisible } from '../api/display.ts'

export const UNKNOWN = '–'

type Maybe<T> = T | null | undefined

const GROUPED = new Intl.NumberFormat('en-US')
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

/** Formats an integer exactly. The API sends 64-bit integers as strings. */
export function count(value: Maybe<number | string | bigint>): string {
  if (value === null || value === undefined) return UNKNOWN
  return GROUPED.format(typeof value === 'string' ? BigInt(value) : value)
}

export function compact(value: Maybe<number | string>): string {
  if (value === null || value === undefined) return UNKNOWN
  const number = Number(value)
  return number > 0 && number < 0.1 ? '<0.1' : COMPACT.format(Math.round(number * 10) / 10)
}

export function rate(value: Maybe<number>): string {
  return value === null || value === undefined ? UNKNOWN : `${compact(value)}/s`
}

export function plural(value: number | string, one: string, many = `${one}s`): string {
  return `${count(value)} ${Number(value) === 1 ? one : many}`
}

const SIZE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB']

export function bytes(value: Maybe<number | string>): string {
  if (value === null || value === undefined) return UNKNOWN
  let size = Number(value)
  let unit = 0
  for (; size >= 999.5 && unit < SIZE_UNITS.length - 1; unit++) size /= 1000
  return `${size.toFixed(unit === 0 || size >= 99.95 ? 0 : 1)} ${SIZE_UNITS[unit]}`
}

export function byteRate(value: Maybe<number>): string {
  return value === null || value === undefined ? UNKNOWN : `${bytes(value)}/s`
}

export function duration(ms: Maybe<number>): string {
  return ms === null || ms === undefined ? UNKNOWN : durationText(ms)
}

export function lagCount(group: { lag: string | null; lagAtLeast?: string | undefined }): string {
  return group.lagAtLeast === undefined ? count(group.lag) : `≥ ${count(group.lagAtLeast)}`
}

export function lagTime(seconds: Maybe<number>): string {
  if (seconds === null || seconds === undefined) return UNKNOWN
  return seconds === 0 ? '0 s' : seconds < 1 ? '<1 s' : duration(seconds * 1000)
}

/** Returns `YYYY-MM-DD hh:mm:ss.mmm`. A producer may send a timestamp that is not a valid date. */
export function dateTime(ms: number, isUtc: boolean): string {
  const shifted = new Date(isUtc ? ms : ms - new Date(ms).getTimezoneOffset() * 60_000)
  if (Number.isNaN(shifted.getTime())) return String(ms)
  return shifted.toISOString().replace('T', ' ').slice(0, -1)
}

/** Parses the value of a `datetime-local` field. */
export function parseDateTime(text: string, isUtc: boolean): number | undefined {
  const ms = Date.parse(isUtc ? `${text}Z` : text)
  return Number.isNaN(ms) ? undefined : ms
}

/** Removes the separators from a number such as `1,000` or `1 000`. Other text is only trimmed. */
export function ungrouped(text: string): string {
  const trimmed = text.trim()
  return /^-?[1-9]\d{0,2}([,\s]\d{3})+(\.\d+)?$/.test(trimmed)
    ? trimmed.replace(/[,\s]/g, '')
    : trimmed
}

/** Returns undefined for an empty field, and NaN for text that is not a number. */
export function parseNumber(text: string): number | undefined {
  const plain = ungrouped(text)
  if (plain === '') return undefined
  return /^-?(\d+\.?\d*|\.\d+)$/.test(plain) ? Number(plain) : Number.NaN
}

/** Like `parseNumber`, but `1.000` is not a number, because it may mean 1 or 1,000. */
export const parseInteger = (text: string): number | undefined =>
  text.includes('.') ? Number.NaN : parseNumber(text)

const FIELD_LABELS: Readonly<Record<string, string>> = {
  partitionCount: 'the number of partitions',
  timestampMs: 'the time',
  toMs: 'the time',
}

/** Replaces the API's field names in an error message, such as `record.partition`, with words. */
export function withoutFieldNames(message: string): string {
  return message.replace(/`(?:record\.)?([a-z][A-Za-z]*)(?:\[\d+\])?`/g, (_, field: string) => {
    const words = field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
    return Object.hasOwn(FIELD_LABELS, field) ? FIELD_LABELS[field]! : `the ${words}`
  })
}

/**
 * Parses one `name=value` or `name: value` per line. A colon without a space after it belongs to
 * the name if an equals sign follows. The value of a line without a separator is null.
 */
export function pairsOf(text: string): { name: string; value: string | null }[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '')
  return lines.map((line) => {
    const at = line.search(line.includes('=') || line.includes(': ') ? /=|: / : ':')
    if (at < 0) return { name: line.trim(), value: null }
    return { name: line.slice(0, at).trim(), value: line.slice(at + 1).trim() }
  })
}

/** These commands do not connect to brokers, or take their settings from a file that they name. */
const LOCAL_COMMAND = /^(npx )?odradek (dev|doctor \S+|service|node drain)( |$)/
const COMMAND = /^(npx )?odradek /

/** An operator of the shell, or the command between two. */
const PART = / (?:&&|\|) |(?:\\.|'[^']*'|"[^"]*"|(?! (?:&&|\|) ).)+/gs

/** Adds the options that reach the cluster to each command of `code` that connects to one. */
export function withConnection(code: string, connection: Connection): string {
  return code.replace(PART, (part) => connected(part, connection))
}

function connected(code: string, connection: Connection): string {
  const { registry } = connection
  const usesRegistry = registry !== undefined && code.startsWith('odradek schema ')
  const options = [...connection.options, ...(usesRegistry ? ['--registry', registry] : [])]
  if (!COMMAND.test(code) || LOCAL_COMMAND.test(code) || options.length === 0) return code
  const added = commandOf(options[0]!, [], options.slice(1))
  // Only names may follow `--`. Quoted words are skipped, because a name may contain it.
  const end = [...code.matchAll(/\\.|'[^']*'|"[^"]*"| --(?= )/g)].find(([word]) => word === ' --')
  const at = end?.index ?? code.length
  return `${code.slice(0, at)} ${added}${code.slice(at)}`
}

/** Escapes invisible characters where only a string fits, as in a title or an option. */
export function visible(text: string): string {
  return splitInvisible(text)
    .map((part, at) => (at % 2 === 0 ? part : `‹${escapeOf(part)}›`))
    .join('')
}
