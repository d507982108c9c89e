/**
 * Splits input into lines of bytes. Only what frames a text file is removed: a byte order mark
 * (BOM) and the line ends. The lines are decoded only if a BOM or the user names an encoding.
 */

import { isUtf8 } from 'node:buffer'
import { UserError } from '../../base/errors.ts'
import { encodingOfBom } from '../../base/text.ts'
import { type ByteRange, rangeOf } from '../../base/wire/batch/new-value.ts'

export interface LineOptions {
  /** A charset to convert to UTF-8, or BINARY to split at LF and change nothing. */
  readonly charset?: string | undefined
  readonly notify: (message: string) => void
}

export interface Lines {
  readonly lines: readonly ByteRange[]
  /** True if all lines are known to be UTF-8 without NUL and CR, so that none needs a check. */
  readonly isText?: boolean
}

const BINARY = 'binary'
/** Above the largest request that a broker accepts by default. */
export const RECORD_BYTES_MAX = 128 * 1024 * 1024
const LF = 0x0a
const CR = 0x0d
const BOM_BYTES_MAX = 3

type Chunks = AsyncIterable<Buffer> | Iterable<Buffer>

/** Throws UserError unless `charset` is supported. */
export function checkCharset(charset: string): void {
  try {
    if (charset !== BINARY) new TextDecoder(charset)
  } catch (error) {
    const message = `--charset must be ${BINARY} or a name such as windows-1252, not '${charset}'`
    throw new UserError(message, 2, { cause: error })
  }
}

/** Yields the lines that each chunk completes. Throws UserError, which concerns the next line. */
export async function* linesOf(input: Chunks, options: LineOptions): AsyncGenerator<Lines> {
  const isBinary = options.charset === BINARY
  let parts: Buffer[] = []
  let partBytes = 0
  for await (const chunk of isBinary ? input : decoded(input, options)) {
    const end = chunk.lastIndexOf(LF) + 1
    if (end > 0) {
      const lines: ByteRange[] = []
      // Only the line that began in an earlier chunk is copied.
      const start = chunk.indexOf(LF) + 1
      const pieces = [
        Buffer.concat([...parts, chunk.subarray(0, start)]),
        chunk.subarray(start, end),
      ]
      for (const piece of pieces) addLines(lines, piece, isBinary)
      yield { lines, isText: !isBinary && pieces.every(isText) }
      parts = []
      partBytes = 0
    }
    if (end < chunk.length) parts.push(chunk.subarray(end))
    partBytes += chunk.length - end
    if (partBytes > RECORD_BYTES_MAX) throw new UserError(`longer than ${RECORD_BYTES_MAX} bytes`)
  }
  if (partBytes > 0) yield { lines: [rangeOf(Buffer.concat(parts))] }
}

/** `bytes` has only whole lines. */
function addLines(lines: ByteRange[], bytes: Buffer, keepsCr: boolean): void {
  for (let start = 0; start < bytes.length;) {
    const lf = bytes.indexOf(LF, start)
    const end = !keepsCr && lf > start && bytes[lf - 1] === CR ? lf - 1 : lf
    lines.push({ bytes, start, length: end - start })
    start = lf + 1
  }
}

function isText(bytes: Buffer): boolean {
  let cr = bytes.indexOf(CR)
  while (cr >= 0 && bytes[cr + 1] === LF) cr = bytes.indexOf(CR, cr + 1)
  return cr < 0 && !bytes.includes(0) && isUtf8(bytes)
}

/**
 * Yields UTF-8 without a BOM, or the bytes as they are if nothing names their encoding. Throws
 * UserError after it has yielded the text before an invalid byte.
 */
export async function* decoded(input: Chunks, options: LineOptions): AsyncGenerator<Buffer> {
  let convert: ((chunk?: Buffer) => Iterable<Buffer>) | undefined
  for await (const chunk of withWholeHead(input)) {
    if (convert === undefined) {
      const marked = encodingOfBom(chunk)
      if (marked?.startsWith('utf-16'))
        options.notify(`converting the input from ${marked} to UTF-8`)
      const charset = marked ?? options.charset
      convert = charset === undefined ? (one) => (one ? [one] : []) : converterOf(charset)
    }
    yield* convert(chunk)
  }
  yield* convert?.() ?? []
}

/** Joins the first chunks until they can hold a BOM, but never delays a whole line. */
async function* withWholeHead(input: Chunks): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of input) {
    const joined: Buffer = head === undefined ? chunk : Buffer.concat([head, chunk])
    head =
      head !== undefined && joined.length < BOM_BYTES_MAX && !joined.includes(LF)
        ? joined
        : undefined
    if (head === undefined) yield joined
  }
  if (head !== undefined) yield head
}

/** The returned function is called with each chunk, and then once without. */
function converterOf(charset: string): (chunk?: Buffer) => Iterable<Buffer> {
  // A fatal decoder does not tell where it has failed.
  const [strict, loose] = [new TextDecoder(charset, { fatal: true }), new TextDecoder(charset)]
  function* convert(chunk?: Buffer) {
    const mode = { stream: chunk !== undefined }
    const text = loose.decode(chunk, mode)
    try {
      strict.decode(chunk, mode)
    } catch (cause) {
      yield Buffer.from(text.slice(0, text.indexOf('\uFFFD')))
      const advice = 'save it as UTF-8, or pass its --charset, such as windows-1252'
      throw new UserError(`the input is not valid ${charset}; ${advice}`, 1, { cause })
    }
    yield Buffer.from(text)
  }
  if (strict.encoding !== 'utf-8') return convert
  // Whole lines need only a check. The decoders get the ends, which may split a character.
  let count = 0
  return function* (chunk) {
    // The first chunk stays whole, because the CSV reader judges by it whether the input is text.
    if (chunk === undefined || count++ === 0) return yield* convert(chunk)
    const [start, end] = [chunk.indexOf(LF) + 1, chunk.lastIndexOf(LF) + 1]
    if (start === end || !isUtf8(chunk.subarray(start, end))) return yield* convert(chunk)
    yield* convert(chunk.subarray(0, start))
    yield chunk.subarray(start, end)
    yield* convert(chunk.subarray(end))
  }
}
