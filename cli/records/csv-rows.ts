/** Splits CSV into rows of cells, as RFC 4180 describes it, with any kind of line end. */

const ROW_LENGTH_MAX = 16 * 1024 * 1024
const STRAY_QUOTE = 'a cell has a stray quote; put the cell in quotes, and double those inside it'
const [QUOTE, CR, LF] = [0x22, 0x0d, 0x0a]

export interface Rows {
  readonly rows: readonly (readonly string[])[]
  /** What is wrong with the row after these. */
  readonly problem?: string | undefined
}

export class RowSplitter {
  readonly #delimiter: string
  readonly #trims: boolean
  /** The beginning of a row that has not ended. */
  #rest = ''
  #isAfterCr = false

  /** With `trims`, white space around a cell is layout. */
  constructor(delimiter: string, trims: boolean) {
    this.#delimiter = delimiter
    this.#trims = trims
  }

  /** Returns the rows that a chunk completes. */
  add(chunk: string): Rows {
    const isRestOfCrLf = this.#isAfterCr && this.#rest === '' && chunk.startsWith('\n')
    if (chunk !== '') this.#isAfterCr = chunk.endsWith('\r')
    this.#rest += isRestOfCrLf ? chunk.slice(1) : chunk
    const found = /[\r\n]/.test(chunk) ? this.#split() : { rows: [] }
    if (this.#rest.length <= ROW_LENGTH_MAX) return found
    const problem = `a quote is not closed, or the row has more than ${ROW_LENGTH_MAX} characters`
    return { problem, ...found }
  }

  /** Returns the last row, if it has no line end. */
  end(): Rows {
    if (this.#rest === '') return { rows: [] }
    this.#rest += '\n'
    const found = this.#split()
    return this.#rest === '' ? found : { problem: 'a quote is not closed', ...found }
  }

  #split(): Rows {
    const [text, delimiter] = [this.#rest, this.#delimiter]
    const rows: string[][] = []
    let cells: string[] = []
    let rowStart = 0
    for (let start = 0; start < text.length;) {
      let end = this.#boundaryFrom(text, start)
      let cell = text.slice(start, end)
      if (this.#trims) cell = cell.trim()
      if (text.charCodeAt(end) === QUOTE) {
        if (cell !== '') return { rows, problem: STRAY_QUOTE }
        let close = text.indexOf('"', end + 1)
        while (close >= 0 && text.charCodeAt(close + 1) === QUOTE)
          close = text.indexOf('"', close + 2)
        if (close < 0) break
        cell = text.slice(end + 1, close)
        if (cell.includes('"')) cell = cell.replaceAll('""', '"')
        end = this.#boundaryFrom(text, close + 1)
        if (end === text.length) break
        const isLayout = end === close + 1 || (this.#trims && !text.slice(close + 1, end).trim())
        if (!isLayout || text.charCodeAt(end) === QUOTE) return { rows, problem: STRAY_QUOTE }
      }
      cells.push(cell)
      const code = text.charCodeAt(end)
      if (code !== CR && code !== LF) start = end + delimiter.length
      else {
        rows.push(cells)
        cells = []
        start = rowStart = end + (code === CR && text.charCodeAt(end + 1) === LF ? 2 : 1)
      }
    }
    this.#rest = text.slice(rowStart)
    return { rows }
  }

  /** Returns the position of the next delimiter, quote or line end, or else the text's length. */
  #boundaryFrom(text: string, start: number): number {
    const delimiter = this.#delimiter
    const first = delimiter.charCodeAt(0)
    for (let at = start; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (code === QUOTE || code === CR || code === LF) return at
      if (code === first && (delimiter.length === 1 || text.startsWith(delimiter, at))) return at
    }
    return text.length
  }
}
