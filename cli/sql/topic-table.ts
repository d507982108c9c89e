/**
 * Copies the records of a topic to temporary files, and defines the view through which DuckDB reads
 * them. The types of the columns are known only after the last record, so the files hold JSON.
 */

import { appendFileSync, rmSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import type { TimeRange } from '../client/time-range.ts'
import { type RecordDecoder, type Row, textOf } from './record-decoder.ts'
import { identifier, literal, sqlTypeOf, structNames } from './sql-types.ts'

/** A watch deletes whole files, once all their records have left the range. */
const FILE_BYTES = 32 * 1024 * 1024
const WRITE_LENGTH = 64 * 1024
const BUFFER_BYTES_MIN = 4 * 1024 * 1024
const SEPARATOR = '\x1f'
const UNSAFE = new RegExp(`[\\0\\n\\r${SEPARATOR}]`)
/** The first character of a text cell says how to read it. An empty cell is NULL. */
const PLAIN = '='
const BASE64 = '~'
const SAME_AS_VALUE = '^'
/** The partition, offset, time, key, headers, value and fields. */
const CELLS = `{p: 'INTEGER', o: 'BIGINT', t: 'BIGINT',
  k: 'VARCHAR', h: 'VARCHAR', v: 'VARCHAR', f: 'VARCHAR'}`
const HEADERS: ValueType = { kind: 'map', items: { kind: 'string' } }
const OWN_COLUMNS = ['_key', '_time', '_partition', '_offset', '_headers', '_value']

interface StagedFile {
  readonly path: string
  sizeBytes: number
  newestMs: number
}

export interface TopicTableOptions {
  readonly topic: string
  /** The path to which a file's number is appended. */
  readonly prefix: string
  readonly decoder: RecordDecoder
  /** Whether the table has only the newest record of each key. */
  readonly isLatest: boolean
}

export class TopicTable {
  readonly topic: string
  readonly isLatest: boolean
  readonly decoder: RecordDecoder
  /** The next offset to read in each partition. */
  readonly positions = new Map<number, number>()
  readonly #prefix: string
  #files: StagedFile[] = []
  #fileCount = 0
  #lineLengthMax = 0

  constructor({ topic, prefix, decoder, isLatest }: TopicTableOptions) {
    this.topic = topic
    this.isLatest = isLatest
    this.decoder = decoder
    this.#prefix = prefix
    this.#write('', Number.NEGATIVE_INFINITY)
  }

  async append(records: Iterable<ConsumedRecord>): Promise<void> {
    let text = ''
    let newestMs = Number.NEGATIVE_INFINITY
    for (const record of records) {
      const row = this.decoder.decode(record)
      const line = lineOf(record, row instanceof Promise ? await row : row)
      this.#lineLengthMax = Math.max(this.#lineLengthMax, line.length)
      newestMs = Math.max(newestMs, record.timestampMs)
      text += line
      if (text.length < WRITE_LENGTH) continue
      this.#write(text, newestMs)
      text = ''
    }
    this.#write(text, newestMs)
  }

  dropBefore(timeMs: number): void {
    const isOld = (file: StagedFile) => file.newestMs < timeMs && file !== this.#files.at(-1)
    for (const { path } of this.#files.filter(isOld)) rmSync(path)
    this.#files = this.#files.filter((file) => !isOld(file))
  }

  /** Returns the statement that creates the view. `sql` is only a hint for its speed. */
  view({ sinceMs, untilMs }: TimeRange, sql: string): string {
    const paths = this.#files.map(({ path }) => literal(path)).join(', ')
    // A character takes up to three bytes in UTF-8.
    const lineBytes = Math.max(BUFFER_BYTES_MIN, 3 * this.#lineLengthMax + 1)
    const staged = `read_csv([${paths}], columns = ${CELLS}, delim = ${literal(SEPARATOR)},
      quote = '', escape = '', new_line = '\\n', header = false, auto_detect = false,
      hive_partitioning = false, max_line_size = ${lineBytes}, buffer_size = ${2 * lineBytes})`
    const bounds = [`t >= ${sinceMs}`, `t < ${untilMs}`].filter((one) => !one.includes('Infinity'))
    const condition = this.isLatest ? isNewest(staged) : bounds.join(' AND ') || 'true'
    const fields = this.decoder.fields()
    // One parse serves all fields of a STRUCT, and DuckDB skips a STRUCT that the query does not
    // use.
    const structOf = (name: string) => (sql.includes(name.toLowerCase()) ? 'named' : 'other')
    const shared = new Map(structNames([...fields.keys()]).map((name) => [name, structOf(name)]))
    const structs = ['named', 'other'].map((struct) => {
      const members = new Map([...fields].filter(([name]) => shared.get(name) === struct))
      return `${fromJson('j', { kind: 'record', fields: members })} AS ${struct}`
    })
    const columns = [
      ...fieldColumns(fields, shared),
      `${textIn('k')} AS _key`,
      'make_timestamptz(CASE WHEN t BETWEEN 0 AND 9e15 THEN t * 1000 END) AS _time',
      'p AS _partition',
      'o AS _offset',
      `${fromJson(`coalesce(${textIn('h')}, '{}')`, HEADERS)} AS _headers`,
      `${textIn('v')} AS _value`,
    ]
    const json = `CASE WHEN f = '${SAME_AS_VALUE}' THEN ${textIn('v')} ELSE ${textIn('f')} END`
    return `CREATE OR REPLACE VIEW ${identifier(this.topic)} AS SELECT ${columns.join(', ')}
      FROM (SELECT *, ${structs.join(', ')} FROM (
        SELECT *, ${json} AS j FROM ${staged} WHERE ${condition}))`
  }

  #write(text: string, newestMs: number): void {
    let file = this.#files.at(-1)
    if (file === undefined || file.sizeBytes >= FILE_BYTES) {
      file = { path: `${this.#prefix}${this.#fileCount++}`, sizeBytes: 0, newestMs }
      this.#files.push(file)
    }
    try {
      appendFileSync(file.path, text)
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException
      if (code !== 'ENOSPC' && code !== 'EDQUOT') throw cause
      const advice = 'read less with --since, or set TMPDIR to a larger disk'
      throw new UserError(`there is no space for ${file.path}; ${advice}`, 1, { cause })
    }
    file.sizeBytes += text.length
    file.newestMs = Math.max(file.newestMs, newestMs)
  }
}

function lineOf(record: ConsumedRecord, { key, value, fields }: Row): string {
  const { partition, offset, timestampMs, headers } = record
  const headerCell = headers.length === 0 ? '' : cellOf(jsonOfHeaders(record))
  const fieldsCell = fields !== null && fields === value ? SAME_AS_VALUE : cellOf(fields)
  const place = `${partition}\x1f${offset}\x1f${timestampMs}`
  return `${place}\x1f${cellOf(key)}\x1f${headerCell}\x1f${cellOf(value)}\x1f${fieldsCell}\n`
}

const jsonOfHeaders = ({ headers }: ConsumedRecord): string =>
  JSON.stringify(Object.fromEntries(headers.map(({ key, value }) => [key, value && textOf(value)])))

function cellOf(text: string | null): string {
  if (text === null) return ''
  return UNSAFE.test(text) ? BASE64 + Buffer.from(text).toString('base64') : PLAIN + text
}

const textIn = (cell: string): string =>
  `CASE WHEN prefix(${cell}, '${PLAIN}') THEN ${cell}[2:] ELSE decode(from_base64(${cell}[2:])) END`

/** Only a cast from text reads the escapes of a BLOB. */
function fromJson(json: string, type: ValueType): string {
  const structure = literal(JSON.stringify(sqlTypeOf(type, 'VARCHAR')))
  return `CAST(from_json(${json}, ${structure}) AS ${sqlTypeOf(type)})`
}

/** Within a partition the offset decides, as in compaction. Between partitions the time does. */
const isNewest = (staged: string): string => `v IS NOT NULL AND {p: p, o: o} IN (
  SELECT arg_max({p: p, o: o}, (t, p)) FROM (
    SELECT k, p, max(o) AS o, arg_max(t, o) AS t FROM ${staged} WHERE k IS NOT NULL GROUP BY k, p
  ) GROUP BY k)`

/** Column names ignore case, so a name that is taken gets underscores appended. */
function fieldColumns(
  fields: ReadonlyMap<string, ValueType>,
  shared: ReadonlyMap<string, string>,
): string[] {
  const names = [...fields.keys()].filter((name) => !name.includes('\0'))
  const taken = new Set(['', ...OWN_COLUMNS])
  return names.map((name) => {
    let column = name
    while (taken.has(column.toLowerCase())) column += '_'
    taken.add(column.toLowerCase())
    const pointer = literal(`/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`)
    const value = shared.has(name)
      ? `struct_extract(${shared.get(name)}, ${literal(name)})`
      : fromJson(`json_extract(j, ${pointer})`, fields.get(name)!)
    return `${value} AS ${identifier(column)}`
  })
}
