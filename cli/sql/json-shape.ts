/**
 * Infers the type of JSON values from all of them. Where values of several kinds meet, the most
 * frequent kind decides, so that one bad record does not change a column for all the others.
 */
import { isObject } from '../../libraries/schemas/json-text.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { DECIMAL_DIGITS_MAX } from './sql-types.ts'

/** An object with more names than this is probably a map, whose keys are data. */
const FIELDS_MAX = 1000
const DEPTH_MAX = 16
/**
 * Numbers with a longer fraction are measurements, and exact as doubles if they were written so.
 */
const DECIMAL_SCALE_MAX = 9
const NUMBER = /^-?(?=\d)0*(\d*)(?:\.(\d*?)0*)?(?:e([+-]?\d+))?$/i
/** A double holds any number of this many digits. */
const DOUBLE_DIGITS = 15
const LONG_LIMIT = 2n ** 63n

type Kind = 'object' | 'array' | 'number' | 'boolean' | 'string'

export class JsonShape {
  readonly #depth: number
  readonly #counts: Record<Kind, number> = { object: 0, array: 0, number: 0, boolean: 0, string: 0 }
  readonly #fields = new Map<string, JsonShape>()
  #items: JsonShape | undefined
  #omittedCount = 0
  /** Strings such as "12.5", which a numeric column converts. */
  #numericStrings = 0
  #wholeDigits = 0
  #scale = 0
  /** No number below this needs more than `#wholeDigits`. */
  #wholeLimit = 0
  #fitsLong = true
  #fitsDouble = true

  constructor(depth = 0) {
    this.#depth = depth
  }

  /** Takes a result of `JSON.parse` or `parseJson`. */
  add(value: unknown): void {
    if (typeof value === 'string') {
      this.#counts.string++
      const first = value.charCodeAt(0)
      if (first >= 0x2d && first <= 0x39 && this.#addDigits(value)) this.#numericStrings++
    } else if (typeof value === 'number') {
      this.#counts.number++
      if (!this.#holds(value)) this.#addDigits(String(value))
    } else if (typeof value === 'boolean') this.#counts.boolean++
    else if (Array.isArray(value)) this.#addItems(value)
    else if (isObject(value)) this.#addFields(value)
    else if (value !== null) {
      this.#counts.number++
      this.#addDigits(String(value))
    }
  }

  type(): ValueType {
    const kind = this.#kind()
    if (kind === undefined) return { kind: 'unknown' }
    if (kind === 'string' || kind === 'boolean') return { kind }
    if (kind === 'number') return this.#numberType()
    if (this.#isOpaque) return { kind: 'json' }
    if (kind === 'array') return { kind: 'list', items: this.#items!.type() }
    const fields = [...this.#fields].map(([name, shape]) => [name, shape.type()] as const)
    return { kind: 'record', fields: new Map(fields) }
  }

  /** Yields each place whose type does not hold all its values. */
  *misfits(path = ''): Generator<{ path: string; count: number; problem: string }> {
    const kind = this.#kind()
    // Text holds any value, as its JSON.
    if (kind === undefined || kind === 'string' || this.#isOpaque) return
    const all = Object.values(this.#counts).reduce((sum, count) => sum + count)
    const count = all - this.#counts[kind] - (kind === 'number' ? this.#numericStrings : 0)
    if (count > 0) yield { path, count, problem: `not of type ${kind}` }
    if (this.#omittedCount > 0) {
      yield { path, count: this.#omittedCount, problem: 'in fields that have no column' }
    }
    if (kind === 'array') yield* this.#items!.misfits(`${path}[]`)
    if (kind !== 'object') return
    for (const [name, shape] of this.#fields) yield* shape.misfits(path ? `${path}.${name}` : name)
  }

  /** Whether objects and arrays are left as JSON. The top level always has columns. */
  get #isOpaque(): boolean {
    const isNested = this.#counts.object + this.#counts.array > 0
    return (this.#depth === DEPTH_MAX && isNested) || (this.#depth > 0 && this.#omittedCount > 0)
  }

  #kind(): Kind | undefined {
    const counts = Object.entries(this.#counts) as [Kind, number][]
    const [kind, count] = counts.reduce((best, one) => (one[1] > best[1] ? one : best))
    return count === 0 ? undefined : kind
  }

  #addItems(items: readonly unknown[]): void {
    this.#counts.array++
    if (this.#depth === DEPTH_MAX) return
    this.#items ??= new JsonShape(this.#depth + 1)
    for (const item of items) this.#items.add(item)
  }

  #addFields(object: Readonly<Record<string, unknown>>): void {
    this.#counts.object++
    if (this.#isOpaque) return
    for (const name in object) {
      let shape = this.#fields.get(name)
      if (shape === undefined && this.#fields.size < FIELDS_MAX && !name.includes('\0')) {
        shape = new JsonShape(this.#depth + 1)
        this.#fields.set(name, shape)
      }
      if (shape === undefined) this.#omittedCount++
      else shape.add(object[name])
    }
    if (this.#isOpaque) this.#fields.clear()
  }

  /** A quick test that may miss. The division is exact only for a number that has the scale. */
  #holds(value: number): boolean {
    const unit = 10 ** this.#scale
    const isShort = this.#wholeDigits + this.#scale <= DOUBLE_DIGITS
    const hasScale = isShort
      ? Math.round(value * unit) / unit === value
      : Number.isSafeInteger(value)
    return hasScale && Math.abs(value) < this.#wholeLimit
  }

  /** Widens the numeric type. Returns false if the text is not a number. */
  #addDigits(text: string): boolean {
    const found = NUMBER.exec(text)
    if (found === null) return false
    const [, whole = '', fraction = '', exponent = '0'] = found
    const wholeDigits = whole.length + Number(exponent)
    this.#scale = Math.max(this.#scale, fraction.length - Number(exponent))
    if (wholeDigits > this.#wholeDigits) {
      this.#wholeDigits = wholeDigits
      this.#wholeLimit = 10 ** Math.min(wholeDigits, DOUBLE_DIGITS)
    }
    if (wholeDigits > 18) {
      this.#fitsLong &&= whole.length === 19 && wholeDigits === 19 && BigInt(whole) < LONG_LIMIT
    }
    if (whole.length + fraction.length > DOUBLE_DIGITS || Math.abs(Number(exponent)) > 290) {
      this.#fitsDouble &&= significantDigits(String(Number(text))) === significantDigits(text)
    }
    return true
  }

  #numberType(): ValueType {
    const scale = this.#scale
    const precision = this.#wholeDigits + scale
    if (scale === 0 && this.#fitsLong) return { kind: 'long' }
    const isWide = scale > DECIMAL_SCALE_MAX || precision > DECIMAL_DIGITS_MAX
    return isWide && this.#fitsDouble ? { kind: 'double' } : { kind: 'decimal', precision, scale }
  }
}

const significantDigits = (text: string): string =>
  text.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '')
