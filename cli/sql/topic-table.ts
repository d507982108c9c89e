/**
 * Copies the records of a topic to temporary files, and defines the view through which DuckDB reads
 * them. The types of the columns are known only after the last record, so the files hold JSON.
 */

import { appendFileSync, rmSync } from 'node:fs'
import type { DuckDBConnection } from '@duckdb/node-api'
import { UserError } from '../../base/errors.ts'
import { TextBytes } from '../../base/text-bytes.ts'
import type { BatchReader } from '../../libraries/client/fetched-batches.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { ALL_TIME, type TimeRange } from '../client/time-range.ts'
import { ColumnTypes } from './column-types.ts'
import { fieldColumns, fromJson } from './field-columns.ts'
import type { RecordDecoder } from './record-decoder.ts'
import { identifier, literal } from './sql-types.ts'
import { CELLS, FIELDS, SEPARATOR, stageLine, textIn } from './staged-lines.ts'

/**
 * DuckDB processes 2,048 rows at a time whatever their size, but only from one file, so this bounds
 * its memory. A watch deletes whole files, once all their records have left the range.
 */
const FILE_BYTES = 4 * 1024 * 1024
const WRITE_BYTES = 256 * 1024
const BUFFER_BYTES_MIN = 1024 * 1024
/** A sort merges this many rows at a time, whatever their size. */
const ROW_GROUP_ROWS = 122_880
const HEADERS: ValueType = { kind: 'map', items: { kind: 'string' } }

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
  /** Whether the fields that cannot be read from a record are NULL, instead of an error. */
  readonly allowsInvalid?: boolean
}

export class TopicTable {
  readonly topic: string
  readonly isLatest: boolean
  readonly decoder: RecordDecoder
  /** The next offset to read in each partition. */
  readonly positions = new Map<number, number>()
  /** The columns to use while no record in the range has fields. */
  usualFields: ReadonlyMap<string, ValueType> | undefined
  #warnings: string[] = []
  readonly #allowsInvalid: boolean
  readonly #prefix: string
  readonly #staged = new TextBytes()
  #files: StagedFile[] = []
  #fileCount = 0
  #lineLengthMax = 0
  /** The lines, grouped by the power of two of their length, the longest first. */
  readonly #lines = Array.from({ length: 32 }, () => ({ count: 0, length: 0 }))
  #oldestMs = Number.POSITIVE_INFINITY
  /** Whether a record has ever been later than the range, as it can be in a watch. */
  #hasReadAhead = false
  /** The columns that the query names. They stay when their last value has left the table. */
  readonly #namedFields = new Map<string, ValueType>()

  constructor({ topic, prefix, decoder, isLatest, allowsInvalid = false }: TopicTableOptions) {
    this.topic = topic
    this.isLatest = isLatest
    this.decoder = decoder
    decoder.needsKey ||= isLatest
    this.#prefix = prefix
    this.#allowsInvalid = allowsInvalid
    this.#write(Number.NEGATIVE_INFINITY)
  }

  async append(records: Iterable<BatchReader>): Promise<void> {
    const staged = this.#staged
    const hasHeaders = this.decoder.usage.needs('_headers')
    let newestMs = Number.NEGATIVE_INFINITY
    for (const record of records) {
      const row = this.decoder.decode(record)
      const start = staged.sizeBytes
      stageLine(staged, record, row instanceof Promise ? await row : row, hasHeaders)
      const length = staged.sizeBytes - start
      this.#lineLengthMax = Math.max(this.#lineLengthMax, length)
      const similar = this.#lines[Math.clz32(length)]!
      similar.count++
      similar.length += length
      newestMs = Math.max(newestMs, record.timestampMs)
      this.#oldestMs = Math.min(this.#oldestMs, record.timestampMs)
      if (staged.sizeBytes >= WRITE_BYTES) this.#write(newestMs)
    }
    this.#write(newestMs)
  }

  dropBefore(timeMs: number): void {
    const isOld = (file: StagedFile) => file.newestMs < timeMs && file !== this.#files.at(-1)
    for (const { path } of this.#files.filter(isOld)) rmSync(path)
    this.#files = this.#files.filter((file) => !isOld(file))
  }

  /** The size of a row group of the largest records that were read. */
  get rowGroupBytes(): number {
    let [rows, bytes] = [0, 0]
    for (const { count, length } of this.#lines) {
      const taken = Math.min(count, ROW_GROUP_ROWS - rows)
      rows += taken
      if (taken > 0) bytes += (length * taken) / count
    }
    return bytes
  }

  /** Whether no record that was read has fields. */
  get lacksFields(): boolean {
    return this.decoder.fields().size === 0
  }

  warnings(): string[] {
    const lines = [...this.decoder.warnings(), ...this.#warnings]
    return lines.map((line) => `warning: ${this.topic}: ${line}`)
  }

  /** Creates the view. Throws UserError if the query would give a wrong result with it. */
  async define(connection: DuckDBConnection, queried: TimeRange): Promise<void> {
    const range = this.isLatest ? ALL_TIME : queried
    const rows = this.#rows(range)
    const { usage } = this.decoder
    this.#hasReadAhead ||= this.#files.some(({ newestMs }) => newestMs >= range.untilMs)
    const isOutdated = this.#oldestMs < range.sinceMs && this.decoder.isMixed
    if (this.isLatest || this.#hasReadAhead || isOutdated) {
      for (const [name, type] of this.decoder.fields()) {
        const isKnown = type.kind !== 'unknown' || !this.#namedFields.has(name)
        if (isKnown && usage.named.has(name)) this.#namedFields.set(name, type)
      }
      await this.#inferFrom(connection, rows)
    }
    const fields = new Map(this.lacksFields ? this.usualFields : this.decoder.fields())
    for (const [name, type] of this.#namedFields) {
      if ((fields.get(name)?.kind ?? 'unknown') === 'unknown') fields.set(name, type)
    }
    const types = new ColumnTypes(this.topic, fields, usage)
    this.#check(types)
    const { structs, columns } = fieldColumns(types, usage)
    const own = [
      `${textIn('k')} AS _key`,
      'make_timestamptz(CASE WHEN t BETWEEN 0 AND 9e15 THEN t * 1000 END) AS _time',
      'p AS _partition',
      'o AS _offset',
      `${fromJson(`coalesce(${textIn('h')}, '{}')`, HEADERS)} AS _headers`,
      `${textIn('v')} AS _value`,
    ]
    await connection.run(`CREATE OR REPLACE VIEW ${identifier(this.topic)} AS
      SELECT ${[...columns, ...own].join(', ')}
      FROM (SELECT *, ${structs.join(', ')} FROM (SELECT *, ${FIELDS} AS j FROM ${rows}))`)
  }

  #check({ types, errors, warnings }: ColumnTypes): void {
    const { usage } = this.decoder
    const isNamed = types.keys().some((name) => usage.named.has(name))
    const usesFields = !usage.onlyDescribes && (usage.needsAll || isNamed)
    // Records that cannot be decoded explain why a topic has no columns.
    const losses = usesFields || this.lacksFields ? this.decoder.losses() : []
    const isFatal = usesFields && losses.length > 0 && !this.#allowsInvalid
    this.#warnings = isFatal ? warnings : [...losses, ...warnings]
    const advice = 'find the originals in _value, or pass --allow-invalid to go on without them'
    const lines = isFatal ? [`${losses.join(', and ')}; ${advice}`, ...errors] : errors
    if (lines.length === 0) return
    throw new UserError(lines.map((line) => `${this.topic}: ${line}`).join('\n'))
  }

  /** Records that were replaced or are outside the range must not decide the types. */
  async #inferFrom(connection: DuckDBConnection, rows: string): Promise<void> {
    this.decoder.resetInference()
    const result = await connection.stream(
      `SELECT coalesce(${FIELDS}, ''), p, o FROM ${rows} AND v IS NOT NULL AND NOT is_typed`,
    )
    for await (const chunk of result.yieldRows()) {
      for (const [value, partition, offset] of chunk) {
        this.decoder.infer(String(value), { partition: Number(partition), offset: Number(offset) })
      }
    }
  }

  /** Returns the FROM and WHERE clauses that select the table's lines. */
  #rows({ sinceMs, untilMs }: TimeRange): string {
    const paths = this.#files.map(({ path }) => literal(path)).join(', ')
    const lineBytes = Math.max(BUFFER_BYTES_MIN, this.#lineLengthMax + 1)
    const staged = `read_csv([${paths}], columns = ${CELLS}, delim = ${literal(SEPARATOR)},
      quote = '', escape = '', new_line = '\\n', header = false, auto_detect = false,
      hive_partitioning = false, max_line_size = ${lineBytes}, buffer_size = ${2 * lineBytes})`
    const bounds = [`t >= ${sinceMs}`, `t < ${untilMs}`].filter((one) => !one.includes('Infinity'))
    const condition = this.isLatest ? isNewest(staged) : bounds.join(' AND ') || 'true'
    return `${staged} WHERE ${condition}`
  }

  #write(newestMs: number): void {
    const lines = this.#staged.take()
    let file = this.#files.at(-1)
    if (file === undefined || file.sizeBytes >= FILE_BYTES) {
      file = { path: `${this.#prefix}${this.#fileCount++}`, sizeBytes: 0, newestMs }
      this.#files.push(file)
    }
    try {
      appendFileSync(file.path, lines)
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException
      if (code !== 'ENOSPC' && code !== 'EDQUOT') throw cause
      const advice = 'read less with --since, or set TMPDIR to a larger disk'
      throw new UserError(`there is no space for ${file.path}; ${advice}`, 1, { cause })
    }
    file.sizeBytes += lines.length
    file.newestMs = Math.max(file.newestMs, newestMs)
  }
}

/** Within a partition the offset decides, as in compaction. Between partitions the time does. */
const isNewest = (staged: string): string => `v IS NOT NULL AND {p: p, o: o} IN (
  SELECT arg_max({p: p, o: o}, (t, p)) FROM (
    SELECT k, p, max(o) AS o, arg_max(t, o) AS t FROM ${staged} WHERE k IS NOT NULL GROUP BY k, p
  ) GROUP BY k)`
