/**
 * Copies the members that a query needs out of a JSON object, and only validates the others. It
 * allocates nothing, which makes it several times faster than `JSON.parse`.
 */
import { isUtf8 } from 'node:buffer'

const NAMES_MAX = 4096
const NAME_BYTES_MAX = 1024
const DEPTH_MAX = 64
/** A loop copies this many bytes faster than a call of `Buffer.copy`. */
const LOOP_BYTES_MAX = 64
/** A double holds any number of this many digits. */
const DIGITS_MAX = 15
/** The position after text that is not JSON. No byte is there, so every later step fails too. */
const INVALID = 2 ** 29

const QUOTE = 0x22
const PLUS = 0x2b
const COMMA = 0x2c
const MINUS = 0x2d
const DOT = 0x2e
const ZERO = 0x30
const COLON = 0x3a
const ARRAY_START = 0x5b
const BACKSLASH = 0x5c
const ARRAY_END = 0x5d
const OBJECT_START = 0x7b
const OBJECT_END = 0x7d
const ESCAPED = new Set(Buffer.from('"\\/bfnrt'))
const HEX_DIGITS = new Set(Buffer.from('0123456789abcdefABCDEF'))
const WORDS = [true, false, null].map((value) => ({ value, bytes: Buffer.from(String(value)) }))

interface Name {
  readonly bytes: Buffer
  readonly text: string
  readonly isNeeded: boolean
  readonly isPlain: boolean
  /** The name that followed this one last time, and probably does again. */
  next: Name | undefined
}

export class JsonProjection {
  /** The copied object is in output[0, length), until the next call of `read`. */
  output = Buffer.alloc(0)
  length = 0
  /** The first `count` entries describe its members. A string is only '' or the start of a time. */
  readonly names: string[] = []
  readonly values: unknown[] = []
  count = 0
  /** False if some value needs a parser, and so is missing from `values`. */
  isPlain = true
  readonly #isNeeded: (name: string) => boolean
  readonly #known = new Map<string, Name>()
  #last: Name | undefined
  /** The value that was skipped last, or undefined if it needs a parser. */
  #value: unknown
  #isAscii = true

  constructor(isNeeded: (name: string) => boolean) {
    this.#isNeeded = isNeeded
  }

  /** Returns false if the text must be parsed whole: it is invalid or deep, or has a new name. */
  read(json: Buffer): boolean {
    if (json[0] !== OBJECT_START) return false
    if (this.output.length < json.length) this.output = Buffer.alloc(2 * json.length, '{')
    this.length = 1
    this.count = 0
    this.isPlain = true
    this.#isAscii = true
    const end = afterSpace(json, this.#afterContainer(json, 0, 0))
    this.output[this.length++] = OBJECT_END
    return end === json.length && (this.#isAscii || isUtf8(json))
  }

  #afterContainer(json: Buffer, start: number, depth: number): number {
    const closer = json[start] === OBJECT_START ? OBJECT_END : ARRAY_END
    let at = afterSpace(json, start + 1)
    if (json[at] === closer) return at + 1
    while (depth < DEPTH_MAX) {
      at =
        closer === OBJECT_END
          ? this.#afterMember(json, at, depth)
          : this.#afterValue(json, at, depth)
      at = afterSpace(json, at)
      if (json[at] !== COMMA) return json[at] === closer ? at + 1 : INVALID
      at = afterSpace(json, at + 1)
    }
    return INVALID
  }

  #afterMember(json: Buffer, start: number, depth: number): number {
    const name = depth === 0 ? this.#nameAt(json, start) : undefined
    if (depth === 0 && name === undefined) return INVALID
    const nameEnd = name ? start + name.bytes.length : this.#afterString(json, start)
    const colon = afterSpace(json, nameEnd)
    if (json[colon] !== COLON) return INVALID
    const valueStart = afterSpace(json, colon + 1)
    const end = this.#afterValue(json, valueStart, depth)
    if (!name?.isNeeded || end >= INVALID) return end
    const { output } = this
    let { length } = this
    if (this.count > 0) output[length++] = COMMA
    for (let at = start; at < nameEnd; at++) output[length++] = json[at]!
    output[length++] = COLON
    if (end - valueStart > LOOP_BYTES_MAX) length += json.copy(output, length, valueStart, end)
    else for (let at = valueStart; at < end; at++) output[length++] = json[at]!
    this.length = length
    this.isPlain &&= name.isPlain && this.#value !== undefined
    this.names[this.count] = name.text
    this.values[this.count++] = this.#value
    return end
  }

  #nameAt(json: Buffer, start: number): Name | undefined {
    let name = this.#last?.next
    if (name === undefined || !startsWith(json, start, name.bytes)) name = this.#lookUp(json, start)
    if (this.#last !== undefined) this.#last.next = name
    this.#last = name
    return name
  }

  #lookUp(json: Buffer, start: number): Name | undefined {
    const end = this.#afterString(json, start)
    if (end - start > NAME_BYTES_MAX) return undefined
    const key = json.toString('latin1', start, end)
    const known = this.#known.get(key)
    if (known !== undefined || this.#known.size >= NAMES_MAX) return known
    const bytes = Buffer.from(key, 'latin1')
    const text: string = JSON.parse(bytes.toString())
    const name = {
      bytes,
      text,
      isNeeded: this.#isNeeded(text),
      isPlain: this.#value !== undefined,
      next: undefined,
    }
    if (isUtf8(bytes)) this.#known.set(key, name)
    return undefined
  }

  #afterValue(json: Buffer, start: number, depth: number): number {
    const first = json[start]!
    if (first === QUOTE) return this.#afterString(json, start)
    if (first === MINUS || isDigit(first)) return this.#afterNumber(json, start)
    if (first === OBJECT_START || first === ARRAY_START) {
      const end = this.#afterContainer(json, start, depth + 1)
      this.#value = undefined
      return end
    }
    for (const { value, bytes } of WORDS) {
      this.#value = value
      if (startsWith(json, start, bytes)) return start + bytes.length
    }
    return INVALID
  }

  #afterString(json: Buffer, start: number): number {
    if (json[start] !== QUOTE) return INVALID
    this.#value = ''
    for (let at = start + 1, end = json.length; at < end; at++) {
      const byte = json[at]!
      if (byte > QUOTE && byte < 0x80 && byte !== BACKSLASH) continue
      if (byte === QUOTE) {
        const isTime = at > start + 5 && (json[start + 5] === MINUS || json[start + 3] === COLON)
        if (isTime && this.#value === '') this.#value = '00:'
        return at + 1
      }
      if (byte < 0x20) break
      if (byte >= 0x80) this.#isAscii = false
      if (byte !== BACKSLASH || ESCAPED.has(json[++at]!)) continue
      // An escape with \u may be a lone surrogate.
      if (json[at] !== 0x75) break
      for (let left = 4; left > 0; left--) if (!HEX_DIGITS.has(json[++at]!)) return INVALID
      this.#value = undefined
    }
    return INVALID
  }

  /** Leaves out the sign, which has no effect on the type. */
  #afterNumber(json: Buffer, start: number): number {
    const first = json[start] === MINUS ? start + 1 : start
    const point = json[first] === ZERO ? first + 1 : afterDigits(json, first)
    const end = json[point] === DOT ? afterDigits(json, point + 1) : point
    this.#value = undefined
    if (json[end] === 0x65 || json[end] === 0x45) {
      return afterDigits(
        json,
        json[end + 1] === PLUS || json[end + 1] === MINUS ? end + 2 : end + 1,
      )
    }
    if (end - first > DIGITS_MAX) return end
    let digits = 0
    let unit = 1
    for (let at = first; at < end; at++) {
      if (at !== point) digits = 10 * digits + json[at]! - ZERO
      if (at > point) unit *= 10
    }
    this.#value = digits / unit
    return end
  }
}

const isDigit = (byte: number): boolean => byte >= ZERO && byte <= ZERO + 9
const isSpace = (byte: number): boolean =>
  byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09

function afterDigits(json: Buffer, start: number): number {
  let at = start
  while (isDigit(json[at]!)) at++
  return at > start ? at : INVALID
}

function afterSpace(json: Buffer, start: number): number {
  let at = start
  while (at < json.length && isSpace(json[at]!)) at++
  return at
}

function startsWith(json: Buffer, start: number, bytes: Buffer): boolean {
  for (let at = 0; at < bytes.length; at++) if (json[start + at] !== bytes[at]) return false
  return true
}
