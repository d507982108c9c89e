/** Splits CSV in UTF-8 into rows of cells, as RFC 4180 describes it, with any kind of line end. */
import { UserError } from '../../base/errors.ts'
import { utf8At } from '../../base/utf8.ts'

const ROW_BYTES_MAX = 16 * 1024 * 1024
const STRAY_QUOTE = 'a cell has a stray quote; put the cell in quotes, and double those inside it'
/** Within this distance, a loop finds a quote faster than a native call. */
const NEAR_BYTES = 32

/** The cells of a row, as ranges of the input. In a range, each quote is still doubled. */
export class Row {
  bytes: Buffer = Buffer.alloc(0)
  length = 0
  readonly starts: number[] = []
  readonly ends: number[] = []

  cell(at: number): string {
    const text = utf8At(this.bytes, this.starts[at]!, this.ends[at]!)
    return text.includes('"') ? text.replaceAll('""', '"') : text
  }

  cells(): string[] {
    return Array.from({ length: this.length }, (_, at) => this.cell(at))
  }
}

/** A row is valid until the next one is yielded. Throws UserError, which concerns the next row. */
export class RowSplitter {
  readonly #delimiter: Buffer
  readonly #trims: boolean
  readonly #row = new Row()
  /** The beginning of a row that has not ended. */
  #rest: Buffer[] = []
  #restBytes = 0
  #isAfterCr = false

  /** With `trims`, white space around a cell is layout. */
  constructor(delimiter: string, trims: boolean) {
    this.#delimiter = Buffer.from(delimiter)
    this.#trims = trims
  }

  /** Yields the rows that a chunk completes. */
  *add(chunk: Buffer): Generator<Row> {
    const isRestOfCrLf = this.#isAfterCr && this.#restBytes === 0 && chunk[0] === 0x0a
    if (chunk.length > 0) this.#isAfterCr = chunk.at(-1) === 0x0d
    const added = isRestOfCrLf ? chunk.subarray(1) : chunk
    this.#rest.push(added)
    this.#restBytes += added.length
    if (added.includes(0x0a) || added.includes(0x0d)) {
      const bytes = this.#restBytes === added.length ? added : Buffer.concat(this.#rest)
      this.#row.bytes = bytes
      let start = 0
      for (let end = this.#afterRow(bytes, 0); end >= 0; end = this.#afterRow(bytes, end)) {
        start = end
        yield this.#row
      }
      this.#rest = [bytes.subarray(start)]
      this.#restBytes = bytes.length - start
    }
    if (this.#restBytes > ROW_BYTES_MAX)
      throw new UserError(`a quote is not closed, or the row has more than ${ROW_BYTES_MAX} bytes`)
  }

  /** Yields the last row, if it has no line end. */
  *end(): Generator<Row> {
    if (this.#restBytes > 0) yield* this.add(Buffer.from('\n'))
    if (this.#restBytes > 0) throw new UserError('a quote is not closed')
  }

  /** Finds the cells of a row. Returns the position after it, or -1 if it has not ended. */
  #afterRow(bytes: Buffer, rowStart: number): number {
    const row = this.#row
    const size = bytes.length
    row.length = 0
    for (let start = rowStart; ;) {
      let end = this.#boundaryFrom(bytes, start, size)
      if (end === size) return -1
      let cellEnd = end
      if (bytes[end] === 0x22 /* " */) {
        if (!this.#isLayout(bytes, start, end)) throw new UserError(STRAY_QUOTE)
        start = end + 1
        cellEnd = closingQuoteFrom(bytes, start, size)
        end = cellEnd < 0 ? size : this.#boundaryFrom(bytes, cellEnd + 1, size)
        if (end === size) return -1
        if (!this.#isLayout(bytes, cellEnd + 1, end) || bytes[end] === 0x22 /* " */)
          throw new UserError(STRAY_QUOTE)
      } else if (this.#trims) {
        const text = utf8At(bytes, start, end).trimStart()
        start = end - Buffer.byteLength(text)
        cellEnd = start + Buffer.byteLength(text.trimEnd())
      }
      row.starts[row.length] = start
      row.ends[row.length++] = cellEnd
      if (bytes[end] === 0x0a) return end + 1
      if (bytes[end] === 0x0d) return end + (end + 1 < size && bytes[end + 1] === 0x0a ? 2 : 1)
      start = end + this.#delimiter.length
    }
  }

  #isLayout(bytes: Buffer, start: number, end: number): boolean {
    return start === end || (this.#trims && utf8At(bytes, start, end).trim() === '')
  }

  /** Returns the position of the next delimiter, quote or line end, or else `size`. */
  #boundaryFrom(bytes: Buffer, start: number, size: number): number {
    const delimiter = this.#delimiter
    const first = delimiter[0]!
    const { length } = delimiter
    for (let at = start; at < size; at++) {
      const byte = bytes[at]!
      if (byte > 0x22 /* " */ && byte !== first) continue
      if (byte === 0x22 /* " */ || byte === 0x0d || byte === 0x0a) return at
      if (byte !== first) continue
      if (length === 1 || delimiter.equals(bytes.subarray(at, at + length))) return at
    }
    return size
  }
}

/** Returns the position of the next quote that is not doubled, or -1. */
function closingQuoteFrom(bytes: Buffer, start: number, size: number): number {
  for (let at = start; ; at += 2) {
    const near = Math.min(at + NEAR_BYTES, size)
    while (at < near && bytes[at] !== 0x22 /* " */) at++
    if (at === near) at = bytes.indexOf(0x22, at)
    if (at < 0 || at + 1 === size || bytes[at + 1] !== 0x22 /* " */) return at
  }
}
