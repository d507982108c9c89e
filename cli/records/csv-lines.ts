/** Converts the rows of a CSV file to JSON objects, whose properties are named by its header. */
import { type CsvError, parse } from 'csv-parse'
import { UserError } from '../../base/errors.ts'
import { shown } from '../../libraries/schemas/schema.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { decoded, type LineOptions } from './input-lines.ts'
import { jsonOfText } from './record-fields.ts'

export interface CsvOptions extends LineOptions {
  readonly delimiter?: string | undefined
  readonly nullMarker?: string | undefined
  /** The type of a row. Without it, all cells are strings. */
  readonly type?: ValueType | undefined
}

const ROW_BYTES_MAX = 16 * 1024 * 1024
const HEADER_BYTES_MAX = 1024 * 1024
const DELIMITERS = [',', ';', '\t', '|']
/** Excel reads the delimiter from a first line of this form. */
const HINT = /^"?sep=(.)"?$/
const FIRST_LINE = /^((?:[^"\r\n]|"[^"]*")*)[\r\n]/
const LINE_END = /\r\n?|\n/g
/** CSV has no syntax for comments, and a header such as `# x,y` can begin like one. */
const COMMENT = /^\s*(?:#(?![,;\t|])|\/[/*]|--|%)/
const ABOVE_HEADER = 'remove any title or comments above the header'
/** The name of the column in which pandas and R number the rows. They leave it unnamed. */
const ROW_NUMBERS = 'column1'
const BLANK = Buffer.alloc(0)
const PROBLEMS: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: 'a quote is not closed',
  CSV_MAX_RECORD_SIZE: `a quote is not closed, or the row has more than ${ROW_BYTES_MAX} bytes`,
}
const STRAY_QUOTE = 'a cell has a stray quote; put the cell in quotes, and double those inside it'

/**
 * Works like `linesOf`. A line on which no row of data begins is blank, so that lines keep their
 * numbers. Throws UserError, which concerns the next line.
 */
export async function* csvLinesOf(
  input: AsyncIterable<Buffer> | Iterable<Buffer>,
  options: CsvOptions,
): AsyncGenerator<Buffer[]> {
  const chunks = decoded(input, options)
  let converter: RowConverter | undefined
  try {
    const { head, header } = await readHeader(chunks)
    converter = new RowConverter(header, options)
    for await (const { rows, problem } of rowsOf(head, chunks, header, options.delimiter)) {
      for (const cells of rows) converter.add(cells)
      if (problem !== undefined) throw new UserError(problem)
      if (!converter.mayBeInComments) yield converter.take()
    }
    yield converter.take()
  } catch (error) {
    if (converter === undefined || !(error instanceof UserError)) throw error
    const reported = converter.fail(error)
    yield converter.take()
    throw reported
  } finally {
    await chunks.return(undefined)
  }
}

/**
 * Collects the lines of JSON. A title or a comment is read as a header at first, and the real
 * header then fails as a row, so the rows below a doubtful header are withdrawn on an error.
 */
class RowConverter {
  /** True while all rows have begun like comments. Their lines should not be taken yet. */
  mayBeInComments: boolean
  readonly #options: CsvOptions
  #names: readonly string[] | undefined
  #isNumbered: boolean | undefined
  #lines: Buffer[] = []
  /** The index of the header's line, until it is taken, if it may be a title or a comment. */
  #doubtfulAt: number | undefined
  #commentBytes = 0
  #takenCount = 0

  constructor(firstLine: string, options: CsvOptions) {
    this.#options = options
    this.mayBeInComments = COMMENT.test(firstLine)
  }

  add(cells: readonly string[]): void {
    const text = cells.join(',')
    if (this.#options.charset === undefined && text.includes('\uFFFD')) {
      throw new UserError('the text is not UTF-8; pass its --charset, such as windows-1252')
    }
    const isEmpty = cells.every((cell) => cell.trim() === '') || (!this.#names && HINT.test(text))
    let line: Buffer = BLANK
    if (!isEmpty && this.#names !== undefined) {
      this.#isNumbered ??= this.#checkRowNumbers(this.#names, cells)
      line = jsonOf(this.#names, this.#isNumbered, cells, this.#options)
      if (this.mayBeInComments) this.#checkComment(cells, line.length)
    } else if (!isEmpty) {
      this.mayBeInComments = COMMENT.test(text)
      this.#names = namesOf(cells)
      if (this.mayBeInComments) {
        const problem = `the header begins with ${shown(cells[0])}, which may be a comment`
        this.#options.notify(`warning: ${problem}; if it is one, remove its line`)
      }
      const isSingle = this.#names.filter(Boolean).length === 1
      if (this.mayBeInComments || isSingle) this.#doubtfulAt = this.#lines.length
    }
    this.#lines.push(line)
    for (const _ of text.match(LINE_END) ?? []) this.#lines.push(BLANK)
  }

  take(): Buffer[] {
    this.#doubtfulAt = undefined
    this.#takenCount += this.#lines.length
    return this.#lines.splice(0)
  }

  /** Returns the error to report for the line after those that are left. */
  fail(error: UserError): UserError {
    const below = this.#lines.slice(this.#doubtfulAt ?? Infinity)
    if (!this.mayBeInComments && below.every((line) => line === BLANK)) return error
    this.#lines.length -= below.length
    const line = this.#takenCount + this.#lines.length + below.length + 1
    const text = `this line may be a title or a comment, because at line ${line} ${error.message}`
    return new UserError(text.includes(ABOVE_HEADER) ? text : `${text}; ${ABOVE_HEADER}`)
  }

  /** Only a number is accepted, because text below an empty name may be a header below a title. */
  #checkRowNumbers(names: readonly string[], firstRow: readonly string[]): boolean {
    if (names[0] !== '' || names.includes(ROW_NUMBERS) || !/^\d+$/.test(firstRow[0]!)) return false
    this.#options.notify('warning: the first column has no name, so it is read as row numbers')
    return true
  }

  /** A header that begins like a comment is accepted once an ordinary row fits it. */
  #checkComment(cells: readonly string[], sizeBytes: number): void {
    const isComment = COMMENT.test(cells[0]!)
    if (isComment) this.#commentBytes += sizeBytes
    if (isComment && this.#commentBytes < ROW_BYTES_MAX) return
    this.mayBeInComments = false
    this.#doubtfulAt = undefined
  }
}

/** Yields the rows that each chunk completes, and any syntax error that follows them. */
async function* rowsOf(
  head: Buffer,
  chunks: AsyncIterator<Buffer>,
  header: string,
  given: string | undefined,
) {
  const delimiter = given?.replace('\\t', '\t') ?? delimiterIn(header)
  const rows: string[][] = []
  const parser = parse({
    delimiter,
    record_delimiter: ['\r\n', '\n', '\r'],
    // The header shows whether spaces after a delimiter are layout.
    trim: delimiter !== '\t' && withoutQuoted(header).includes(`${delimiter} `),
    relax_column_count: true,
    max_record_size: ROW_BYTES_MAX,
    on_record: (cells) => void rows.push(cells),
  })
  // The callbacks below receive the errors too.
  parser.on('error', () => {})
  for (let chunk: Buffer | undefined = head; ; chunk = (await chunks.next()).value) {
    const error = await new Promise<unknown>((done) => {
      if (chunk === undefined) parser.end(done as () => void)
      else parser.write(chunk, done)
    })
    const problem = error ? (PROBLEMS[(error as CsvError).code] ?? STRAY_QUOTE) : undefined
    yield { rows: rows.splice(0), problem }
    if (chunk === undefined) return
  }
}

/** Reads at least the first line that is not blank. */
async function readHeader(chunks: AsyncIterator<Buffer>) {
  for (let head = BLANK; head.length <= HEADER_BYTES_MAX; ) {
    const { value, done } = await chunks.next()
    if (!done) head = Buffer.concat([head, value])
    const text = head.toString().trimStart()
    if (text.includes('\0')) throw new UserError('the input is not text; save the sheet as CSV')
    const header = FIRST_LINE.exec(text)?.[1]
    if (header !== undefined || done) return { head, header: header ?? text }
  }
  throw new UserError(`the header has an open quote, or more than ${HEADER_BYTES_MAX} bytes`)
}

const withoutQuoted = (line: string): string => line.replace(/"[^"]*"/g, '""')

function delimiterIn(header: string): string {
  const hinted = HINT.exec(header)?.[1]
  const found = DELIMITERS.filter((one) => withoutQuoted(header).includes(one))
  if (found.length < 2) return hinted ?? found[0] ?? ','
  const list = found.map((one) => JSON.stringify(one)).join(' and ')
  throw new UserError(`the header contains ${list}; choose one with --delimiter`)
}

function namesOf(cells: readonly string[]): string[] {
  const names = cells.map((cell) => cell.trim().replace(LINE_END, '\n'))
  while (names.at(-1) === '') names.pop()
  const seen = new Set<string>()
  for (const name of names.filter(Boolean)) {
    if (seen.has(name)) throw new UserError(`the header has two columns ${JSON.stringify(name)}`)
    seen.add(name)
  }
  return names
}

function jsonOf(
  names: readonly string[],
  isNumbered: boolean,
  cells: readonly string[],
  options: CsvOptions,
): Buffer {
  if (cells.length < names.length) {
    throw new UserError(`the row has only ${cells.length} of the header's ${names.length} columns`)
  }
  if (names.length === 1 && options.delimiter === undefined && /[;\t|]/.test(cells[0]!)) {
    throw new UserError(`the header has one column; ${ABOVE_HEADER}, or pass --delimiter`)
  }
  if (names.length > 1 && names.every((name, at) => cells[at]!.trim() === name)) {
    throw new UserError('the row repeats the header; remove it, or send each file separately')
  }
  const fields = options.type?.kind === 'record' ? options.type.fields : undefined
  const properties = cells.flatMap((cell, at) => {
    const isRowNumber = isNumbered && at === 0
    if (isRowNumber && fields?.has(ROW_NUMBERS) === false) return []
    const name = isRowNumber ? ROW_NUMBERS : names[at]
    if (!name && cell.trim() === '') return []
    if (!name) {
      const advice = `name the column, ${ABOVE_HEADER}, or quote cells that contain the delimiter`
      throw new UserError(`column ${at + 1} has a value, but no name in the header; ${advice}`)
    }
    const text = cell.replace(LINE_END, '\n')
    const json = text === options.nullMarker ? 'null' : jsonOfText(text, fields?.get(name))
    return json === undefined ? [] : [`${JSON.stringify(name)}:${json}`]
  })
  return Buffer.from(`{${properties.join(',')}}`)
}
