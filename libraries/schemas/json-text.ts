/** Parses and prints JSON without rounding its numbers. */
import { LosslessNumber } from 'lossless-json'
import { classOf, InvalidValueError, mismatch, NESTING_MAX } from './schema.ts'

export type JsonObject = Readonly<Record<string, unknown>>

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|[[\]{}]/g

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' &&
  value !== null &&
  !Array.isArray(value) &&
  !(value instanceof LosslessNumber)

/** Whether an object has its data in its properties, unlike a Set, a Date or a Promise. */
export const isRecord = (value: unknown): value is JsonObject =>
  isObject(value) && classOf(value) === 'Object'

export const isMap = (value: unknown): value is Map<unknown, unknown> =>
  isObject(value) && classOf(value) === 'Map'

/** Throws InvalidValueError for data that JSON.stringify would replace by `null` or `{}`. */
export function expectJson(value: unknown): void {
  if (typeof value === 'number' && !Number.isFinite(value)) throw mismatch('finite', value)
  if (isObject(value) && typeof value['toJSON'] === 'function') return
  if (isObject(value) && !isRecord(value)) throw mismatch('a JSON value', value)
  if (!isObject(value) && !Array.isArray(value)) return
  for (const [name, one] of Object.entries(value)) {
    try {
      expectJson(one)
    } catch (error) {
      throw InvalidValueError.within(Array.isArray(value) ? Number(name) : name, error)
    }
  }
}

/** `exact` converts each number that JavaScript would print differently. */
export function parseJson(text: string, exact = exactNumber): unknown {
  const plain: unknown = JSON.parse(text)
  let depth = 0
  let hasExact = false
  // Each number becomes its index in this list, and is put back after parsing.
  const numbers: unknown[] = []
  const indexed = text.replace(TOKEN, (token) => {
    const first = token[0]
    if (first === '[' || first === '{') {
      if (++depth > NESTING_MAX) throw new SyntaxError(`it has more than ${NESTING_MAX} levels`)
    } else if (first === ']' || first === '}') depth--
    else if (first !== '"') {
      const isPlain = String(Number(token)) === token
      hasExact ||= !isPlain
      return String(numbers.push(isPlain ? Number(token) : exact(token)) - 1)
    }
    return token
  })
  if (!hasExact) return plain
  return JSON.parse(indexed, (_, value) => (typeof value === 'number' ? numbers[value] : value))
}

/** Like JSON.parse, but an integer that a number would round becomes a bigint. */
export function parseNative(text: string): unknown {
  if (!/\d{16}/.test(text)) return JSON.parse(text)
  return parseJson(text, (token) => (/^-?\d{16,1000}$/.test(token) ? BigInt(token) : Number(token)))
}

/** Like JSON.stringify, but it also prints a bigint. */
export function printNative(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch (error) {
    if (!/BigInt/.test(String(error))) throw error
    return printJson(value)
  }
}

/** Prints compact JSON. Properties that are undefined are left out. */
export function printJson(value: unknown, isSorted = false): string {
  if (value instanceof LosslessNumber || typeof value === 'bigint') return value.toString()
  if (Array.isArray(value)) return `[${value.map((one) => printJson(one, isSorted)).join(',')}]`
  if (!isObject(value)) return JSON.stringify(value) ?? 'null'
  if (typeof value['toJSON'] === 'function') return JSON.stringify(value)
  const names = Object.keys(value).filter((name) => value[name] !== undefined)
  if (isSorted) names.sort()
  const members = names.map((name) => `${JSON.stringify(name)}:${printJson(value[name], isSorted)}`)
  return `{${members.join(',')}}`
}

export const exactNumber = (text: string): unknown => new LosslessNumber(text)

/** Returns the value as a double, or undefined if it is not a number. */
export function numberOf(value: unknown): number | undefined {
  if (typeof value === 'number') return value
  if (typeof value === 'bigint') return Number(value)
  return value instanceof LosslessNumber ? Number(value.value) : undefined
}

/** Returns undefined for any value that is not exactly an integer. */
export function integerOf(value: unknown): number | bigint | undefined {
  if (typeof value === 'bigint') return value
  if (value instanceof LosslessNumber && /^-?\d{1,40}$/.test(value.value)) {
    return BigInt(value.value)
  }
  const number = numberOf(value)
  if (Number.isSafeInteger(number)) return number
  // JSON such as 9007199254740994 happens to survive as a double.
  return Number.isInteger(number) && Math.abs(number!) < 1e21 ? BigInt(String(number)) : undefined
}
