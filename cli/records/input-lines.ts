/**
 * Splits input into lines of bytes. Only what frames a text file is removed: a byte order mark
 * (BOM) and the line ends. The lines are not decoded unless the input is UTF-16, whose line ends
 * are not single bytes, or the user names a charset.
 */
import { UserError } from '../../base/errors.ts'

export interface LineOptions {
  /** A charset to convert to UTF-8, or BINARY to split at LF and change nothing. */
  readonly charset?: string | undefined
  readonly notify: (message: string) => void
}

const BINARY = 'binary'
/** Above the largest request that a broker accepts by default. */
export const RECORD_BYTES_MAX = 128 * 1024 * 1024
const LF = 0x0a
const CR = 0x0d
const UTF8_BOM = Buffer.from([0xef, 0xbb, 0xbf])
/** The number of bytes needed to recognize an encoding. */
const HEAD_BYTES = 4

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
export async function* linesOf(input: Chunks, options: LineOptions): AsyncGenerator<Buffer[]> {
  const isBinary = options.charset === BINARY
  let parts: Buffer[] = []
  let partBytes = 0
  for await (const chunk of isBinary ? input : decoded(input, options)) {
    const lines: Buffer[] = []
    let start = 0
    for (let end = chunk.indexOf(LF); end >= 0; end = chunk.indexOf(LF, start)) {
      const last = chunk.subarray(start, end)
      const line = parts.length === 0 ? last : Buffer.concat([...parts, last])
      lines.push(!isBinary && line.at(-1) === CR ? line.subarray(0, -1) : line)
      parts = []
      partBytes = 0
      start = end + 1
    }
    if (start < chunk.length) parts.push(chunk.subarray(start))
    partBytes += chunk.length - start
    if (lines.length > 0) yield lines
    if (partBytes > RECORD_BYTES_MAX) throw new UserError(`longer than ${RECORD_BYTES_MAX} bytes`)
  }
  if (partBytes > 0) yield [Buffer.concat(parts)]
}

/** Removes the BOM, and converts to UTF-8 if there is a charset to convert from. */
export async function* decoded(input: Chunks, options: LineOptions): AsyncGenerator<Buffer> {
  let convert: ((chunk?: Buffer) => Buffer) | undefined
  let isFirst = true
  for await (const chunk of withWholeHead(input)) {
    const hasBom = isFirst && chunk.subarray(0, UTF8_BOM.length).equals(UTF8_BOM)
    if (isFirst && !hasBom) {
      const charset = options.charset ?? detectUtf16(chunk, options)
      if (charset !== undefined) convert = converterOf(charset)
    }
    isFirst = false
    yield convert?.(chunk) ?? (hasBom ? chunk.subarray(UTF8_BOM.length) : chunk)
  }
  if (convert !== undefined) yield convert()
}

/** Joins the first chunks until the encoding can be recognized, but never delays a whole line. */
async function* withWholeHead(input: Chunks): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of input) {
    const joined: Buffer = head === undefined ? chunk : Buffer.concat([head, chunk])
    head =
      head !== undefined && joined.length < HEAD_BYTES && !joined.includes(LF) ? joined : undefined
    if (head === undefined) yield joined
  }
  if (head !== undefined) yield head
}

/**
 * Binary data can start with the bytes of a BOM too, so the input must also look like text: it
 * starts with an ASCII character or contains a line end.
 */
function detectUtf16(head: Buffer, { notify }: LineOptions): string | undefined {
  for (const charset of ['utf-16le', 'utf-16be']) {
    const text = new TextDecoder(charset, { ignoreBOM: true }).decode(head)
    if (/^\uFEFF(?:[\t -~]|[^\n]*\n)/.test(text)) {
      notify(`converting the input from ${charset} to UTF-8; --charset ${BINARY} keeps the bytes`)
      return charset
    }
    // Without a BOM, it could as well be a series of small binary numbers.
    if (/^[ -~]{2}[^\n]*\n|^[ -~]{8}|^[ -~]\r?\n/.test(text)) {
      throw new UserError(
        `the input looks like UTF-16; pass --charset ${charset} to convert it, ` +
          `or --charset ${BINARY} to keep the bytes`,
      )
    }
  }
  return undefined
}

/** The returned function is called with each chunk, and then once without. */
function converterOf(charset: string): (chunk?: Buffer) => Buffer {
  const decoder = new TextDecoder(charset, { fatal: true })
  return (chunk) => {
    try {
      return Buffer.from(decoder.decode(chunk, { stream: chunk !== undefined }))
    } catch (error) {
      throw new UserError(`this or a later line is not valid ${charset}`, 1, { cause: error })
    }
  }
}
