/** Converts the rows of a CSV file to JSON objects, whose properties are named by its header. */
import { setTimeout as sleep } from 'node:timers/promises'
import { UserError } from '../../base/errors.ts'
import { TextBytes } from '../../base/text-bytes.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { type Row, RowSplitter } from './csv-rows.ts'
import { decoded, type LineOptions, type Lines } from './input-lines.ts'
import { jsonOfText } from './record-fields.ts'

export interface CsvOptions extends LineOptions {
  readonly delimiter?: string | undefined
  readonly nullMarker?: string | undefined
  /** The names of the columns, separated by commas. The file then needs no header. */
  readonly columns?: string | undefined
  /** Declares that the first row is a header. */
  readonly headerRow?: boolean | undefined
  readonly keyField?: string | undefined
  readonly timestampField?: string | undefined
  /** The type of a row. Without it, all cells are strings. */
  readonly type?: ValueType | undefined
}

const HELD_BYTES_MAX = 16 * 1024 * 1024
const HEADER_BYTES_MAX = 1024 * 1024
const DELIMITERS = [',', ';', '\t', '|']
/** Excel reads the delimiter from a first line of this form. */
const HINT = /^"?sep=(.)"?$/
const FIRST_LINE = /^((?:[^"\r\n]|"[^"]*")*)[\r\n]/
const LINE_END = /\r\n?|\n/g
/** The name of the column in which pandas and R number the rows. They leave it unnamed. */
const ROW_NUMBERS = 'column1'
const ABOVE_HEADER = 'remove any title or comments above the header'
const DECLARE =
  'if it is, name the columns with --columns a,b,c; if it is the header, pass --header-row; ' +
  `otherwise ${ABOVE_HEADER}`
/** A number, an amount, or a date or time without its words. */
const DIGITS = /^[-−+(]?\p{Sc}?\.?\d[\d\s.,:/'+-]*(?:e[-+]?\d+)?[%)\p{Sc}]?$/iu
const MONTH = '(?:jan|feb|ma[ry]|apr|ju[nl]|aug|sep|oct|nov|dec)'
const DATE_WORDS = new RegExp(
  [
    // Months and weekdays. Without a day before it, "Decile 1" must not pass for a month.
    String.raw`(?<=\d[\s./-]+)${MONTH}\w*(?=\W+\d)`,
    String.raw`\b${MONTH}(?:r?uary|ch|il|[eyt]|ust|t?ember|ober)?\b[.,-]?`,
    String.raw`^(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?\b,?`,
    // AM, PM and time zones, and then the letters inside a date.
    String.raw`(?<=:\d\d(?:\.\d+)?)(?:\s*[a-z]{1,4}\b){1,2}`,
    String.raw`(?<=\d)(?:T(?=\d)|(?:st|nd|rd|th)(?=\W)|[年月日])|(?<=\d{4})Z$`,
  ].join('|'),
  'gi',
)
/** A title or a comment that is taken for the header shows within this many lines. */
const TRIAL_LINES = 100
const IDLE_MS = 1000

/**
 * Works like `linesOf`. A line on which no row of data begins is blank, so that lines keep their
 * numbers. Throws UserError, which concerns the next line.
 */
export async function* csvLinesOf(
  input: AsyncIterable<Buffer> | Iterable<Buffer>,
  options: CsvOptions,
): AsyncGenerator<Lines> {
  const chunks = decoded(input, { ...options, charset: options.charset ?? 'utf-8' })
  const converter = new RowConverter(options)
  try {
    const { head, header } = await readHeader(chunks)
    const parsed = rowsOf(head, chunks, header, options.delimiter)
    for (let next = parsed.next(); ; next = parsed.next()) {
      if (converter.isOnTrial && (await isIdle(next))) yield converter.take()
      const { value } = await next
      if (value === undefined) break
      for (const row of value) converter.add(row)
      if (!converter.isOnTrial) yield converter.take()
    }
    converter.end()
    yield converter.take()
  } catch (thrown) {
    const error = converter.isOnTrial ? converter.withdraw(thrown) : thrown
    yield converter.take()
    throw error
  } finally {
    // A read of an idle pipe may be pending.
    chunks.return(undefined).catch(() => {})
  }
}

/** Collects the lines of JSON. Without `columns`, the first row that is not empty is the header. */
class RowConverter {
  readonly #options: CsvOptions
  #names: readonly string[] | undefined
  #writeRow: ReturnType<typeof jsonWriter> | undefined
  readonly #out = new TextBytes()
  /** Where each line ends in `#out`. */
  readonly #ends: number[] = []
  #hasSent = false
  /** Whether an option says what the first row is. */
  #isDeclared: boolean

  constructor(options: CsvOptions) {
    this.#options = options
    this.#isDeclared = options.headerRow === true || options.columns !== undefined
    if (options.columns !== undefined && !options.headerRow) this.#names = this.#namesOf([])
  }

  add(row: Row): void {
    const names = this.#names
    const first = row.cell(0).trim()
    const isEmpty =
      (first === '' && row.cells().every(isBlank)) ||
      (!this.#writeRow && HINT.test(row.cells().join()))
    let lineCount = 1
    if (!isEmpty && names !== undefined) {
      this.#writeRow ??= jsonWriter(names, row.cells(), this.#options)
      checkRow(names, row, first, this.#options)
      lineCount += this.#writeRow(this.#out, row)
    } else {
      const cells = row.cells()
      if (!isEmpty) this.#names = this.#namesOf(cells)
      lineCount += lineEndsIn(cells.join())
    }
    for (; lineCount > 0; lineCount--) this.#ends.push(this.#out.sizeBytes)
  }

  get #heldBytes(): number {
    return this.#ends.at(-1) ?? 0
  }

  #namesOf(header: readonly string[]): string[] {
    const { columns, keyField, timestampField, notify } = this.#options
    const cells = header.map((cell) => cell.trim())
    this.#isDeclared ||= cells.some((cell) => cell === keyField || cell === timestampField)
    const data = cells.find((cell) => DIGITS.test(cell.replace(DATE_WORDS, ' ').trim()))
    if (data !== undefined && !this.#isDeclared)
      throw new UserError(
        `the first row has ${JSON.stringify(data)}, so it may be data; ${DECLARE}`,
      )
    const names = namesOf(columns?.split(',') ?? header, columns !== undefined)
    notify(`the columns are ${names.map((one) => JSON.stringify(one)).join(', ')}`)
    return names
  }

  /** Throws UserError if the only row has been taken for a header. */
  end(): void {
    if (this.#names === undefined || this.#writeRow !== undefined || this.#isDeclared) return
    this.#ends.length = 0
    throw new UserError(`the file has only one row, so it may be data; ${DECLARE}`)
  }

  /** Whether the rows are held back, because the header may still prove to be a title. */
  get isOnTrial(): boolean {
    return !this.#hasSent && this.#ends.length < TRIAL_LINES && this.#heldBytes < HELD_BYTES_MAX
  }

  take(): Lines {
    this.#hasSent ||= this.#heldBytes > 0
    const bytes = Buffer.from(this.#out.take())
    const lines = this.#ends.splice(0).map((end, at, ends) => {
      const start = at === 0 ? 0 : ends[at - 1]!
      return { bytes, start, length: end - start }
    })
    return { lines }
  }

  /** Drops the rows that are held back, but keeps their lines. */
  withdraw(error: unknown): unknown {
    if (this.#heldBytes === 0 || !(error instanceof UserError)) return error
    this.#ends.fill(0)
    return new UserError(`${error.message}. Then send the whole file again`)
  }
}

/** The rows of a live pipe must not wait for a hundred more. */
function isIdle(next: Promise<unknown>): Promise<boolean> {
  const isSettled = () => false
  return Promise.race([next.then(isSettled, isSettled), sleep(IDLE_MS, true, { ref: false })])
}

/** Yields the rows that each chunk completes. They must be read before the next chunk. */
async function* rowsOf(
  head: Buffer,
  chunks: AsyncIterator<Buffer>,
  header: string,
  given: string | undefined,
): AsyncGenerator<Iterable<Row>, undefined> {
  const delimiter = given?.replace('\\t', '\t') ?? delimiterIn(header)
  // The header shows whether spaces after a delimiter are layout.
  const trims = delimiter !== '\t' && withoutQuoted(header).includes(`${delimiter} `)
  const splitter = new RowSplitter(delimiter, trims)
  for (let chunk: Buffer | undefined = head; chunk; chunk = (await chunks.next()).value)
    yield splitter.add(chunk)
  yield splitter.end()
}

/** Reads at least the first line that is not blank. */
async function readHeader(chunks: AsyncIterator<Buffer>) {
  for (let head = Buffer.alloc(0); head.length <= HEADER_BYTES_MAX;) {
    const { value, done } = await chunks.next()
    if (!done) head = Buffer.concat([head, value])
    const text = head.toString().trimStart()
    if (text.includes('\0'))
      throw new UserError('the input is not UTF-8 text; save it as CSV in UTF-8, or pass --charset')
    const header = FIRST_LINE.exec(text)?.[1]
    if (header !== undefined || done) return { head, header: header ?? text }
  }
  throw new UserError(`the header has an open quote, or more than ${HEADER_BYTES_MAX} bytes`)
}

const isBlank = (cell: string): boolean => cell.trim() === ''

const lineEndsIn = (text: string): number => text.match(LINE_END)?.length ?? 0

const withoutQuoted = (line: string): string => line.replace(/"[^"]*"/g, '""')

function delimiterIn(header: string): string {
  const hinted = HINT.exec(header)?.[1]
  const found = DELIMITERS.filter((one) => withoutQuoted(header).includes(one))
  if (found.length < 2) return hinted ?? found[0] ?? ','
  const list = found.map((one) => JSON.stringify(one)).join(' and ')
  throw new UserError(`the header contains ${list}; choose one with --delimiter`)
}

function namesOf(cells: readonly string[], isOption: boolean): string[] {
  const names = cells.map((cell) => cell.trim().replace(LINE_END, '\n'))
  while (names.at(-1) === '') names.pop()
  const seen = new Set<string>()
  for (const name of names.filter(Boolean)) {
    if (seen.has(name)) {
      if (isOption) throw new UserError(`--columns has ${JSON.stringify(name)} twice`)
      const problem = `the header has two columns ${JSON.stringify(name)}`
      throw new UserError(`${problem}; if the file has no header, pass --columns a,b,c`)
    }
    seen.add(name)
  }
  return names
}

/**
 * Returns a function that writes a row, and returns the number of line ends in its cells. The first
 * row shows whether the rows are numbered.
 */
function jsonWriter(names: readonly string[], first: readonly string[], options: CsvOptions) {
  const isNumbered = names[0] === '' && !names.includes(ROW_NUMBERS) && /^\d+$/.test(first[0]!)
  const fields = options.type?.kind === 'record' ? options.type.fields : undefined
  const columns = (isNumbered ? names.with(0, ROW_NUMBERS) : names).map((name) =>
    name === ''
      ? undefined
      : { label: Buffer.from(`${JSON.stringify(name)}:`), type: fields?.get(name) },
  )
  const firstColumn = isNumbered && fields?.has(ROW_NUMBERS) === false ? 1 : 0
  return (out: TextBytes, row: Row): number => {
    out.byte(0x7b /* { */)
    const start = out.sizeBytes
    let lineEnds = 0
    for (let at = 0; at < row.length; at++) {
      const column = columns[at]
      if (column === undefined || at < firstColumn) {
        const cell = row.cell(at)
        if (at >= firstColumn && !isBlank(cell)) throw unnamed(at, options)
        lineEnds += lineEndsIn(cell)
        continue
      }
      const memberStart = out.sizeBytes
      if (memberStart > start) out.byte(0x2c /* , */)
      out.bytes(column.label)
      const isNull = options.nullMarker !== undefined && row.cell(at) === options.nullMarker
      if (column.type === undefined && !isNull && writeString(out, row, at)) continue
      const cell = row.cell(at)
      const text = cell.includes('\r') ? cell.replace(LINE_END, '\n') : cell
      if (text.includes('\n')) lineEnds += lineEndsIn(text)
      const json = text === options.nullMarker ? 'null' : jsonOfText(text, column.type)
      if (json === undefined) out.sizeBytes = memberStart
      else out.text(json)
    }
    out.byte(0x7d /* } */)
    return lineEnds
  }
}

/** Writes a cell as a JSON string, and returns true, unless it has a control character. */
function writeString(out: TextBytes, row: Row, cell: number): boolean {
  const source = row.bytes
  const end = row.ends[cell]!
  let at = row.starts[cell]!
  const bytes = out.reserve(2 * (end - at) + 2)
  let to = out.sizeBytes
  bytes[to++] = 0x22 /* " */
  while (at < end) {
    const byte = source[at++]!
    if (byte < 0x20) return false
    if (byte === 0x22 /* " */ || byte === 0x5c /* \ */) {
      bytes[to++] = 0x5c /* \ */
      if (byte === 0x22 /* " */) at++
    }
    bytes[to++] = byte
  }
  bytes[to++] = 0x22 /* " */
  out.sizeBytes = to
  return true
}

function unnamed(at: number, { columns }: CsvOptions): UserError {
  if (columns !== undefined) return misfit(`column ${at + 1} has no name`)
  const advice = `name the column, ${ABOVE_HEADER}, or quote cells that contain the delimiter`
  return new UserError(`column ${at + 1} has a value, but no name in the header; ${advice}`)
}

const misfit = (problem: string) =>
  new UserError(`${problem}; --columns needs one name for each column, separated by commas`)

/** `first` is the first cell, trimmed. */
function checkRow(names: readonly string[], row: Row, first: string, options: CsvOptions): void {
  if (row.length < names.length) {
    if (options.columns !== undefined)
      throw misfit(`the row has only ${row.length} of ${names.length} columns`)
    const problem = `the row has only ${row.length} of the header's ${names.length} columns`
    throw new UserError(`${problem}; complete it, or ${ABOVE_HEADER}`)
  }
  if (names.length === 1 && options.delimiter === undefined && /[;\t|]/.test(row.cell(0))) {
    throw new UserError(`the header has one column; ${ABOVE_HEADER}, or pass --delimiter`)
  }
  if (names.length === 1 || first !== names[0]) return
  if (names.every((name, at) => row.cell(at).trim() === name)) {
    throw new UserError('the row repeats the header; remove it, or send each file separately')
  }
}
