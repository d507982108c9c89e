/** Prints the result of a query, a chunk of rows at a time, so that its size does not matter. */
import type { DuckDBDataChunk, DuckDBResult, DuckDBType, DuckDBValue } from '@duckdb/node-api'
import { UserError } from '../../base/errors.ts'
import { nameText } from '../../base/units.ts'
import { exactNumber, isObject, parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import { escaped, type Format, writeData } from '../output.ts'
import { FORMULA_PROBLEM, isFormula } from './formulas.ts'

export type ResultFormat = Format | 'csv'

/** Most of a statement's work, and so most errors, come before its first chunk. */
export interface StartedResult {
  readonly result: DuckDBResult
  readonly firstChunk: DuckDBDataChunk | null
}

/** One long value must not widen its column for all rows. */
const PADDING_MAX = 60

/** Returns the text for some rows. The first call has `isFirst`, even if there are no rows. */
type Printer = (rows: readonly (readonly unknown[])[], isFirst: boolean) => string

/** Resolves to false if the reader has closed the pipe. `prefix` precedes the first rows. */
export async function printResult(
  { result, firstChunk }: StartedResult,
  format: ResultFormat,
  prefix: string,
  isExact: boolean,
): Promise<boolean> {
  const types = result.columnTypes()
  const names = result.deduplicatedColumnNames()
  const guarded = <T>(value: T, at: number) => {
    if (format !== 'csv' || isExact || typeof value !== 'string' || !isFormula(value)) return value
    throw new UserError(`column ${nameText(names[at]!)} ${FORMULA_PROBLEM}`)
  }
  const isText = types.map((type) => !/^(FLOAT|DOUBLE|INTERVAL|DATE|TIME)/.test(String(type)))
  const printer = printerOf(names.map(guarded), format, isExact)
  if (prefix !== '') process.stdout.write(prefix)
  let count = 0
  for (let chunk = firstChunk; ; chunk = await result.fetchChunk()) {
    const rows = (chunk?.getRows() ?? []).map((row) =>
      row.map((value, at) => {
        const cell = plain(value, types[at]!)
        return isText[at] ? guarded(cell, at) : cell
      }),
    )
    const isFirst = count === 0
    count += rows.length
    let text = rows.length > 0 || isFirst ? printer(rows, isFirst) : ''
    if (rows.length === 0 && format === 'json') text += isFirst ? ']\n' : '\n]\n'
    if (!(await writeData(Buffer.from(text)))) return false
    if (rows.length === 0) return true
  }
}

/** Converts a value to one that `printJson` prints exactly. */
function plain(value: DuckDBValue, type: DuckDBType): unknown {
  if (typeof value === 'string') return type.alias === 'JSON' ? jsonOrText(value) : value
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) return String(value)
    return String(type) === 'FLOAT' ? shortestFloat(value) : value
  }
  if (typeof value !== 'object' || value === null) return value
  if ('scale' in value) return exactNumber(String(value))
  if ('items' in value && 'valueType' in type) {
    return value.items.map((item) => plain(item, type.valueType))
  }
  if ('entries' in value && 'entryNames' in type) {
    const entries = value.entries as Readonly<Record<string, DuckDBValue>>
    return Object.fromEntries(
      type.entryNames.map((name, at) => [name || at, plain(entries[name]!, type.entryTypes[at]!)]),
    )
  }
  if ('entries' in value && 'keyType' in type && Array.isArray(value.entries)) {
    return Object.fromEntries(
      value.entries.map((one) => [String(one.key), plain(one.value, type.valueType)]),
    )
  }
  return String(value)
}

function jsonOrText(text: string): unknown {
  try {
    return parseJson(text)
  } catch {
    return text
  }
}

function shortestFloat(value: number): number {
  for (let digits = 1; ; digits++) {
    const shorter = Number(value.toPrecision(digits))
    if (Math.fround(shorter) === value) return shorter
  }
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : printJson(value))

function printerOf(names: readonly string[], format: ResultFormat, isExact: boolean): Printer {
  if (format === 'text' || format === 'wide') return tablePrinter(names)
  if (format === 'csv') {
    const line = (row: readonly unknown[]) =>
      `${row.map((one) => csvCell(one, isExact)).join(',')}\n`
    return (rows, isFirst) => (isFirst ? [names, ...rows] : rows).map(line).join('')
  }
  const pairsOf = (row: readonly unknown[], separator: string) =>
    row.map((value, at) => escaped(JSON.stringify(names[at]) + separator + printJson(value)))
  const objectOf = (row: readonly unknown[]) => `{${pairsOf(row, ':').join(',')}}`
  if (format === 'ndjson') return (rows) => rows.map((row) => `${objectOf(row)}\n`).join('')
  if (format === 'yaml') {
    // JSON is valid YAML.
    return (rows) => rows.map((row) => `- ${pairsOf(row, ': ').join('\n  ')}\n`).join('') || '[]\n'
  }
  return (rows, isFirst) =>
    (isFirst ? '[' : ',') + rows.map((row) => `\n  ${objectOf(row)}`).join(',')
}

/** NULL is an empty cell, and an empty string has quotes, as in PostgreSQL and DuckDB. */
function csvCell(value: unknown, isExact: boolean): string {
  if (value === null) return ''
  const text = textOf(value)
  // A spreadsheet may also split unquoted text at semicolons and tabs.
  const isUnsafe = !isExact && /[;\t]/.test(text) && text.split(/[;\t]/).some(isFormula)
  return isUnsafe || /^$|[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}

/** The first rows decide the widths of the columns. Numbers are aligned to the right. */
function tablePrinter(names: readonly string[]): Printer {
  const titles = names.map((name) => escaped(name))
  let layout: { width: number; isNumeric: boolean }[] = []
  return (rows, isFirst) => {
    const cells = rows.map((row) =>
      row.map((one) => (one === null ? 'NULL' : escaped(textOf(one)))),
    )
    if (isFirst) {
      cells.unshift(titles)
      layout = titles.map((_, at) => ({
        width: Math.min(PADDING_MAX, Math.max(...cells.map((row) => row[at]!.length))),
        isNumeric: rows.length > 0 && rows.every((row) => isNumberOrNull(row[at])),
      }))
    }
    const padded = (cell: string, at: number) => {
      const { width, isNumeric } = layout[at]!
      if (isNumeric) return cell.padStart(width)
      return at === layout.length - 1 ? cell : cell.padEnd(width)
    }
    return cells.map((row) => `${row.map(padded).join('  ')}\n`).join('')
  }
}

const isNumberOrNull = (value: unknown): boolean =>
  !['string', 'boolean'].includes(typeof value) && !Array.isArray(value) && !isObject(value)
