/**
 * JSON that changes no value. `JSON.parse` rounds 64-bit integers, and `JSON.stringify` rejects a
 * bigint and writes `null` or `{}` for what it cannot represent. Ordinary values still go through
 * those two functions, with a check that is much cheaper than a replacer or a reviver.
 *
 * Every form is valid JSON for any other reader. The forms differ only in how they spell numbers.
 */
import { digitsOf, hasDigits, STRINGS_AND_NUMBERS, withDigits } from './decimals.ts'

export interface JsonForm {
  /** Whether the form keeps Infinity, NaN and the type of a bigint that a number could hold. */
  readonly isInternal: boolean
  /**
   * Whether a number beyond 2^53 is written with an exponent, which tells it from a bigint.
   * Otherwise it has the digits that `JSON.stringify` gives it.
   */
  readonly hasExponents: boolean
}

/** The values of topics, whose readers in other languages expect the digits of an integer. */
export const VALUE: JsonForm = { isInternal: false, hasExponents: false }
/** The jobs of queues, which return to the program that has added them. */
export const JOB: JsonForm = { isInternal: false, hasExponents: true }
/** Keys. Equal numbers are one key in one partition, so a decimal does not keep its digits. */
export const KEY: JsonForm = { isInternal: false, hasExponents: false }
/** A topic's values in stores and repartition topics, which can hold the topic's own bytes. */
export const KEPT: JsonForm = { isInternal: true, hasExponents: true }
/** Computed values in stores and repartition topics. */
export const STORED: JsonForm = { isInternal: true, hasExponents: false }

const NAN = '0e999'
const BIGINT = 'E-0'
const LITERALS = new Map([
  [Number.POSITIVE_INFINITY, '1e999'],
  [Number.NEGATIVE_INFINITY, '-1e999'],
  [Number.NaN, NAN],
])
/** The number of digits of 2^53. */
const LONG_DIGITS = 16
const LONG_INTEGER = /^-?\d{16,}$/
const MARKED_INTEGER = /^-?\d+E-0$/
/** A deeper value may be circular, and is left to `printed`. */
const PLAIN_DEPTH_MAX = 64

/** Throws TypeError for a value that the form cannot represent, and names the property. */
export function printExactJson(value: unknown, form: JsonForm): string {
  // Fast path for counts and sums: String() gives the same text as JSON.stringify().
  if (Number.isSafeInteger(value)) return String(value)
  const keepsDigits = form !== KEY && hasDigits(value)
  const text =
    !keepsDigits && isPlain(value, 0)
      ? JSON.stringify(value)
      : printed(value, { ...form, keepsDigits }, [], [])
  if (text === undefined) throw new TypeError(`cannot encode ${String(value)} as JSON`)
  return text
}

/** Whether `JSON.stringify` writes the value as every form does. */
function isPlain(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return isPlainScalar(value)
  if (depth === PLAIN_DEPTH_MAX) return false
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      const one: unknown = value.at(at)
      if (typeof one === 'number') {
        if (!(Math.abs(one) <= Number.MAX_SAFE_INTEGER)) return false
      } else if (one === undefined || !isPlain(one, depth + 1)) return false
    }
    return true
  }
  if (value.constructor !== Object) {
    if (value.constructor === Date) return !Number.isNaN((value as Date).getTime())
    if ('toJSON' in value || classOf(value) !== 'Object' || isOpaque(value)) return false
  }
  for (const name in value) {
    const one = (value as Record<string, unknown>)[name]
    if (!(typeof one === 'object' ? isPlain(one, depth + 1) : isPlainScalar(one))) return false
  }
  return true
}

function isPlainScalar(value: unknown): boolean {
  if (typeof value === 'string') return true
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER
  // A function may be the `toJSON` of its object.
  return typeof value !== 'bigint' && typeof value !== 'function'
}

const classOf = (value: object): string => Object.prototype.toString.call(value).slice(8, -1)

/** Whether an object is an instance of a class, and has no public property. */
function isOpaque(value: object): boolean {
  // Test runners such as Jest have their own `Object`.
  const name: unknown = value.constructor?.name
  return name !== undefined && name !== 'Object' && Object.keys(value).length === 0
}

type Printing = JsonForm & { readonly keepsDigits: boolean }

function printed(given: unknown, form: Printing, path: string[], parents: object[]) {
  const fail = (what: string, remedy: string): never => {
    const where = path.length === 0 ? '' : ` in ${path.join('.')}`
    throw new TypeError(`cannot encode ${what}${where} as JSON; ${remedy}`)
  }
  let value = given
  // A program can define `BigInt.prototype.toJSON`, but state keeps its bigints.
  const mayConvert = typeof given === 'object' || (typeof given === 'bigint' && !form.isInternal)
  if (mayConvert && typeof (given as Date | null)?.toJSON === 'function') {
    value = (given as Date).toJSON(path.at(-1) ?? '')
    if (value === null && classOf(given as object) === 'Date')
      fail('an invalid Date', 'use null instead')
  }
  if (typeof value === 'bigint') return `${value}${form.isInternal ? BIGINT : ''}`
  const digits = form.keepsDigits && typeof value === 'number' && digitsOf(value, path, parents)
  if (digits) return digits
  if (typeof value === 'number' && !isPlainScalar(value)) {
    if (Number.isFinite(value)) return form.hasExponents ? value.toExponential() : String(value)
    return form.isInternal ? LITERALS.get(value) : fail(String(value), 'use null or a string')
  }
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (parents.includes(value)) fail('a circular reference', 'remove it')
  const isArray = Array.isArray(value)
  if (!isArray && classOf(value) !== 'Object')
    fail(`the ${classOf(value)}`, 'use an array, a plain object or a custom codec')
  if (!isArray && isOpaque(value))
    fail(`a ${value.constructor.name} without public fields`, 'give its class a toJSON method')
  parents.push(value)
  let text = ''
  for (const name of isArray ? (value as unknown[]).keys() : Object.keys(value)) {
    const one = (value as Record<string, unknown>)[name]
    path.push(String(name))
    const inner: string | undefined =
      (!form.keepsDigits || typeof one === 'string') && isPlain(one, PLAIN_DEPTH_MAX - 2)
        ? JSON.stringify(one)
        : printed(one, form, path, parents)
    // Null is the only spelling of a missing element, such as the other side of a left join.
    const isLost = isArray && inner === undefined && one !== undefined
    if (isLost && !form.isInternal) fail(typeof one, 'use null instead')
    path.pop()
    if (isArray) text += `,${inner ?? 'null'}`
    else if (inner !== undefined) text += `,${JSON.stringify(name)}:${inner}`
  }
  parents.pop()
  return isArray ? `[${text.slice(1)}]` : `{${text.slice(1)}}`
}

/** An integer beyond 2^53 becomes a bigint. Throws SyntaxError. */
export function parseExactJson(text: string, form: JsonForm): unknown {
  const plain: unknown = withDigits(JSON.parse(text), text)
  const hasMarks = form.isInternal && (text.includes(BIGINT) || text.includes(NAN))
  if (!hasMarks && !(mayHaveLongInteger(text) && hasUnsafeNumber(plain))) return plain
  // In a second document, the numbers in question are strings, which keep their spelling.
  const quoted = text.replace(STRINGS_AND_NUMBERS, (token) => {
    const isMarked = hasMarks && (token === NAN || MARKED_INTEGER.test(token))
    return isMarked || LONG_INTEGER.test(token) ? `"${token}"` : token
  })
  return quoted.length === text.length ? plain : revised(plain, JSON.parse(quoted), form)
}

function revised(plain: unknown, quoted: unknown, form: JsonForm): unknown {
  if (typeof plain === 'number' && typeof quoted === 'string') {
    if (quoted === NAN) return Number.NaN
    if (quoted.endsWith(BIGINT)) return BigInt(quoted.slice(0, -BIGINT.length))
    const isNumber = Number.isSafeInteger(plain) || (form === STORED && String(plain) === quoted)
    return isNumber ? plain : BigInt(quoted)
  }
  if (typeof plain !== 'object' || plain === null) return plain
  const [own, other] = [plain, quoted] as Record<string, unknown>[]
  for (const name of Object.keys(own!)) own![name] = revised(own![name], other![name], form)
  return plain
}

/** A long integer covers one of every 16 characters, so only those are examined at first. */
export function mayHaveLongInteger(text: string): boolean {
  const { length } = text
  for (let at = LONG_DIGITS - 1; at < length; at += LONG_DIGITS) {
    if (!isDigit(text.charCodeAt(at))) continue
    const isLong =
      isDigit(text.charCodeAt(at - 8)) || (at + 8 < length && isDigit(text.charCodeAt(at + 8)))
    if (!isLong) continue
    let start = at
    while (start > 0 && isDigit(text.charCodeAt(start - 1))) start--
    const last = start + LONG_DIGITS - 1
    if (last >= length || !isDigit(text.charCodeAt(last))) continue
    while (at + 1 < length && isDigit(text.charCodeAt(at + 1))) at++
    if (at >= last) return true
  }
  return false
}

/** Most long runs of digits are fractions or strings, which the parsed value shows sooner. */
function hasUnsafeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER
  if (typeof value !== 'object' || value === null) return false
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) {
      // With an index, V8 would convert an array of doubles to one of boxed numbers.
      const one: unknown = value.at(at)
      if (typeof one === 'number' ? Math.abs(one) > Number.MAX_SAFE_INTEGER : hasUnsafeNumber(one))
        return true
    }
    return false
  }
  for (const name in value) if (hasUnsafeNumber(value[name as keyof object])) return true
  return false
}

const isDigit = (code: number): boolean => code <= 0x39 && code >= 0x30

/** Returns the same document with the properties of each object in the order of their names. */
export function sortedJson(text: string, form: JsonForm): string {
  const sorted = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(sorted)
    if (typeof value !== 'object' || value === null) return value
    const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
    return Object.fromEntries(entries.map(([name, one]) => [name, sorted(one)]))
  }
  return printExactJson(sorted(parseExactJson(text, form)), form)
}
