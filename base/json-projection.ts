/**
 * Finds the members that a reader needs in a JSON object, and only validates the others. It
 * allocates little, which makes it faster than `JSON.parse`. Characters are written as their
 * codes, because the bundler turns constants into variables, which are slower.
 */
import { isUtf8 } from 'node:buffer'
import type { TextBytes } from './text-bytes.ts'
import { utf8At } from './utf8.ts'

const NAMES_MAX = 4096
const NAME_BYTES_MAX = 1024
const DEPTH_MAX = 64
/** A double holds any number of this many digits. */
const DIGITS_MAX = 15
/** Only a longer run of plain text is worth the DataView with which it is read in words. */
const BYTEWISE_MAX = 256
/** The position after text that is not JSON. No byte is there, so every later step fails too. */
const INVALID = 0x2000_0000

const IS_PLAIN = new Uint8Array(256).fill(1, 0x20, 0x80).with(0x22, 0).with(0x5c, 0)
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
  /**
   * The first `count` entries describe the needed members of the object that was read last. A
   * string is only '' or the start of a time, and a number has no sign.
   */
  readonly names: string[] = []
  readonly values: unknown[] = []
  count = 0
  /** False if a member spans lines, or needs a parser and so is missing from `values`. */
  isPlain = true
  /** Whether the object has a name that no earlier one had. */
  hasNewName = false
  /** Where each needed member starts, and where its value starts and ends. */
  readonly #bounds: number[] = []
  #json: Buffer = Buffer.alloc(0)
  #end = 0
  readonly #isNeeded: (name: string) => boolean
  readonly #countMax: number
  readonly #known = new Map<string, Name>()
  #last: Name | undefined
  /** The value that was skipped last: 0 for a number, and undefined if it needs a parser. */
  #value: unknown
  #isAscii = true

  /** Reading ends after `countMax` needed members. Pass it only if the JSON is always valid. */
  constructor(isNeeded: (name: string) => boolean, countMax = -1) {
    this.#countMax = countMax
    this.#isNeeded = isNeeded
  }

  /** Returns false if the text must be parsed whole: it is invalid or deep, or has many names. */
  read(json: Buffer, start = 0, end: number = json.length): boolean {
    if (json[start] !== 0x7b /* { */) return false
    this.#json = json
    this.#end = end
    this.count = 0
    this.isPlain = true
    this.hasNewName = false
    this.#isAscii = true
    let at = this.#afterContainer(json, start, 0)
    while (at < end && isSpace(json[at]!)) at++
    return at === end && (this.#isAscii || isUtf8(json.subarray(start, end)))
  }

  /**
   * Returns a view of a member that is a number, or a string that has characters and no escapes.
   * Anything else needs a parser.
   */
  bytesOf(name: string): Buffer | undefined {
    let at = this.count - 1
    while (at >= 0 && this.names[at] !== name) at--
    if (at < 0) return undefined
    const json = this.#json
    const start = this.#bounds[3 * at + 1]!
    const end = this.#bounds[3 * at + 2]!
    const first = json[start]!
    if (first === 0x2d /* - */ || isDigit(first)) return json.subarray(start, end)
    if (first !== 0x22 /* " */ || end - start === 2) return undefined
    for (let i = start; i < end; i++) if (json[i] === 0x5c /* \ */) return undefined
    return json.subarray(start + 1, end - 1)
  }

  /** Returns the needed members. `parse` gets the text of each value that needs a parser. */
  toObject(parse: (text: string) => unknown): object {
    const json = this.#json
    const object: Record<string, unknown> = {}
    for (let at = 0; at < this.count; at++) {
      const name = this.names[at]!
      const start = this.#bounds[3 * at + 1]!
      const end = this.#bounds[3 * at + 2]!
      let value = this.values[at]
      if (typeof value === 'number' && json[start] === 0x2d /* - */) value = -value
      else if (typeof value === 'string') {
        const text = utf8At(json, start + 1, end - 1)
        value = text.includes('\\') ? undefined : text
      }
      if (value === undefined) value = parse(utf8At(json, start, end))
      if (name !== '__proto__') object[name] = value
      else Object.defineProperty(object, name, { value, enumerable: true, configurable: true })
    }
    return object
  }

  /** Writes the needed members as an object. It has no line breaks if `isPlain` is true. */
  writeTo(out: TextBytes): void {
    out.byte(0x7b /* { */)
    for (let at = 0; at < this.count; at++) {
      const start = this.#bounds[3 * at]!
      if (at > 0) out.byte(0x2c /* , */)
      out.bytes(this.#json, start, this.#bounds[3 * at + 2]! - start)
    }
    out.byte(0x7d /* } */)
  }

  #afterContainer(json: Buffer, start: number, depth: number): number {
    const closer = json[start] === 0x7b /* { */ ? 0x7d /* } */ : 0x5d /* ] */
    let at = afterSpace(json, start + 1)
    if (json[at] === closer) return at + 1
    while (depth < DEPTH_MAX) {
      at =
        closer === 0x7d /* } */
          ? this.#afterMember(json, at, depth)
          : this.#afterValue(json, at, depth)
      if (at >= this.#end) break
      if (this.count === this.#countMax) return this.#end
      at = afterSpace(json, at)
      if (json[at] !== 0x2c /* , */) return json[at] === closer ? at + 1 : INVALID
      at = afterSpace(json, at + 1)
    }
    return INVALID
  }

  #afterMember(json: Buffer, start: number, depth: number): number {
    const name = depth === 0 ? this.#nameAt(json, start) : undefined
    if (depth === 0 && name === undefined) return INVALID
    const nameEnd = name ? start + name.bytes.length : this.#afterString(json, start)
    const colon = afterSpace(json, nameEnd)
    if (json[colon] !== 0x3a /* : */) return INVALID
    const valueStart = afterSpace(json, colon + 1)
    const end = this.#afterValue(json, valueStart, depth)
    if (!name?.isNeeded || end >= INVALID) return end
    // Any longer white space may be a line break.
    const isOneLine = colon === nameEnd && (valueStart === colon + 1 || isOneSpace(json, colon + 1))
    this.isPlain &&= name.isPlain && isOneLine && this.#value !== undefined
    this.#bounds[3 * this.count] = start
    this.#bounds[3 * this.count + 1] = valueStart
    this.#bounds[3 * this.count + 2] = end
    this.names[this.count] = name.text
    this.values[this.count++] = this.#value === 0 ? magnitudeAt(json, valueStart, end) : this.#value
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
    if (!isUtf8(bytes)) return undefined
    this.#known.set(key, name)
    this.hasNewName = true
    return name
  }

  #afterValue(json: Buffer, start: number, depth: number): number {
    const first = json[start]!
    if (first === 0x22 /* " */) return this.#afterString(json, start)
    if (first === 0x2d /* - */ || isDigit(first)) return this.#afterNumber(json, start)
    if (first === 0x7b /* { */ || first === 0x5b /* [ */) {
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
    if (json[start] !== 0x22 /* " */) return INVALID
    this.#value = ''
    for (let at = start + 1, end = this.#end; at < end; at++) {
      at = afterPlainText(json, at, end)
      if (at === end) break
      const byte = json[at]!
      if (byte === 0x22 /* " */) {
        const isTime =
          at > start + 5 && (json[start + 5] === 0x2d /* - */ || json[start + 3] === 0x3a) /* : */
        if (isTime && this.#value === '') this.#value = '00:'
        return at + 1
      }
      if (byte < 0x20) break
      if (byte >= 0x80) this.#isAscii = false
      if (byte !== 0x5c /* \ */ || ESCAPED.has(json[++at]!)) continue
      // An escape with \u may be a lone surrogate.
      if (json[at] !== 0x75 /* u */) break
      for (let left = 4; left > 0; left--) if (!HEX_DIGITS.has(json[++at]!)) return INVALID
      this.#value = undefined
    }
    return INVALID
  }

  #afterNumber(json: Buffer, start: number): number {
    const first = json[start] === 0x2d /* - */ ? start + 1 : start
    const point = json[first] === 0x30 /* 0 */ ? first + 1 : afterDigits(json, first)
    const end = json[point] === 0x2e /* . */ ? afterDigits(json, point + 1) : point
    const hasExponent = json[end] === 0x65 /* e */ || json[end] === 0x45 /* E */
    this.#value = hasExponent || end - first > DIGITS_MAX ? undefined : 0
    if (!hasExponent) return end
    return afterDigits(
      json,
      json[end + 1] === 0x2b /* + */ || json[end + 1] === 0x2d /* - */ ? end + 2 : end + 1,
    )
  }
}

/** Skips printable ASCII other than a quote or a backslash. It may stop up to three bytes early. */
function afterPlainText(json: Buffer, start: number, end: number): number {
  const last = Math.min(end, start + BYTEWISE_MAX)
  for (let at = start; at < last; at++) if (IS_PLAIN[json[at]!] === 0) return at
  return last < end ? afterPlainWords(json, last, end) : end
}

/** Tests four bytes at a time. A subtraction sets the high bit of a byte that is too small. */
function afterPlainWords(json: Buffer, start: number, end: number): number {
  const words = new DataView(json.buffer, json.byteOffset, end)
  let at = start
  for (; at + 4 <= end; at += 4) {
    const word = words.getInt32(at, true)
    const marks = ((word ^ 0x2222_2222) - 0x0101_0101) | ((word ^ 0x5c5c_5c5c) - 0x0101_0101)
    if (((word | (word - 0x2020_2020) | marks) & 0x8080_8080) !== 0) break
  }
  return at
}

/** Reads a short number. Leaves out the sign, which has no effect on the type. */
function magnitudeAt(json: Buffer, start: number, end: number): number {
  let digits = 0
  let unit = 0
  for (let at = start; at < end; at++) {
    unit = json[at] === 0x2e /* . */ ? 1 : 10 * unit
    if (isDigit(json[at]!)) digits = 10 * digits + json[at]! - 0x30 /* 0 */
  }
  return digits / (unit || 1)
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 /* 0 */ && byte <= 0x39 /* 9 */
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09
}

function isOneSpace(json: Buffer, at: number): boolean {
  return json[at] === 0x20 && json[at + 1]! > 0x20
}

function afterDigits(json: Buffer, start: number): number {
  let at = start
  while (isDigit(json[at]!)) at++
  return at > start ? at : INVALID
}

function afterSpace(json: Buffer, start: number): number {
  let at = start
  while (json[at]! <= 0x20 && isSpace(json[at]!)) at++
  return at
}

function startsWith(json: Buffer, start: number, bytes: Buffer): boolean {
  for (let at = 0, end = bytes.length; at < end; at++)
    if (json[start + at] !== bytes[at]) return false
  return true
}
