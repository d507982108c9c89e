/**
 * Infers the type of JSON values from all of them. Where values of several kinds meet, the type is
 * JSON, which changes none of them.
 */
import type { JsonProjection } from '../../base/json-projection.ts'
import { isObject, type JsonObject } from '../../libraries/schemas/json-text.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import {
  DECIMAL_DIGITS_MAX,
  DECIMAL_SCALE_MAX,
  isColumnName,
  mergeTypes,
  NUMBERS,
} from './sql-types.ts'

/** An object with more names than this is probably a map, whose keys are data. */
const FIELDS_MAX = 1000
const DEPTH_MAX = 16
const NUMBER = /^-?(?=\d)0*(\d*)(?:\.(\d*?)0*)?(?:e([+-]?\d+))?$/i
/** A double holds any number of this many digits. */
const DOUBLE_DIGITS = 15
const UNKNOWN: ValueType = { kind: 'unknown' }
const MIXED: ValueType = { kind: 'json', meaning: 'mixed' }
const LONG_LIMIT = 2n ** 63n

type Kind = 'object' | 'array' | 'number' | 'boolean' | 'string'

/** Returns the kind of JSON value that a type holds, or undefined if it holds any. */
function kindOf({ kind }: ValueType): Kind | undefined {
  if (kind === 'json' || kind === 'unknown' || kind === 'null') return undefined
  if (kind === 'record' || kind === 'map') return 'object'
  if (kind === 'list') return 'array'
  if (NUMBERS.includes(kind)) return 'number'
  return kind === 'boolean' ? kind : 'string'
}

export class JsonShape {
  readonly #isNamed: (name: string) => boolean
  readonly #depth: number
  readonly #counts: Record<Kind, number> = { object: 0, array: 0, number: 0, boolean: 0, string: 0 }
  readonly #fields = new Map<string, JsonShape>()
  #items: JsonShape | undefined
  #isNeeded: boolean | undefined
  #omittedCount = 0
  /** Strings that start like a date or a time. */
  #timeStrings = 0
  #longFractions = 0
  #wholeDigits = 0
  #scale = 0
  /** No number below this needs more than `#wholeDigits`. */
  #wholeLimit = 0
  #fitsLong = true
  #fitsDouble = true

  /** The fields that the query names are exempt from the limit on their number. */
  constructor(isNamed: (name: string) => boolean, depth = 0) {
    this.#isNamed = isNamed
    this.#depth = depth
  }

  /** Takes a result of `JSON.parse` or `parseJson`. */
  add(value: unknown): void {
    if (typeof value === 'string') {
      this.#counts.string++
      if (value[4] === '-' || value[2] === ':') this.#timeStrings++
    } else if (typeof value === 'number') {
      this.#counts.number++
      if (!this.#holds(value)) this.#addDigits(String(value))
    } else if (typeof value === 'boolean') this.#counts.boolean++
    else if (Array.isArray(value)) this.#addItems(value)
    else if (isObject(value)) this.addFields(value)
    else if (value !== null) {
      this.#counts.number++
      this.#addDigits(String(value))
    }
  }

  /** `declared` is the type that registered schemas give this place. */
  type(declared: ValueType = UNKNOWN): ValueType {
    const kind = declared.kind === 'unknown' ? this.#kind() : kindOf(declared)
    const count = Object.values(this.#counts).reduce((sum, one) => sum + one)
    if (kind === undefined || count === 0) return declared
    const isTime = /date|time/.test(declared.kind)
    if (count > (isTime ? this.#timeStrings : this.#counts[kind])) return MIXED
    if (declared.kind === 'map') return declared
    if (kind === 'number') {
      const type = mergeTypes(declared, this.#numberType())
      return type.kind === 'decimal' && type.precision > DECIMAL_DIGITS_MAX
        ? { kind: 'json', meaning: 'number' }
        : type
    }
    if (kind === 'string' || kind === 'boolean')
      return declared.kind === 'unknown' ? { kind } : declared
    if (this.#depth === DEPTH_MAX) return declared.kind === 'unknown' ? { kind: 'json' } : declared
    if (kind === 'array') {
      return {
        kind: 'list',
        items: this.#items!.type('items' in declared ? declared.items : UNKNOWN),
      }
    }
    const fields = new Map(declared.kind === 'record' ? declared.fields : [])
    for (const [name, shape] of this.#fields) fields.set(name, shape.type(fields.get(name)))
    // The empty name stands for the omitted fields. No STRUCT can have it, so the object is JSON.
    if (this.#isOpaque && declared.kind === 'unknown') fields.set('', { kind: 'json' })
    return { kind: 'record', fields }
  }

  /** The number of values in fields that are not part of the type. */
  get omittedCount(): number {
    return this.#omittedCount
  }

  /** Whether some of the values, taken alone, could have a type of another kind. */
  get isMixed(): boolean {
    const kinds = Object.values(this.#counts).filter((count) => count > 0)
    const parts = [...this.#fields.values(), this.#items]
    return kinds.length > 1 || this.#omittedCount > 0 || parts.some((part) => part?.isMixed)
  }

  /** Whether only the named fields are known. The top level always has columns. */
  get #isOpaque(): boolean {
    return this.#depth > 0 && this.#omittedCount > 0
  }

  #kind(): Kind | undefined {
    return (Object.keys(this.#counts) as Kind[]).find((kind) => this.#counts[kind] > 0)
  }

  #addItems(items: readonly unknown[]): void {
    this.#counts.array++
    if (this.#depth === DEPTH_MAX) return
    this.#items ??= new JsonShape(this.#isNamed, this.#depth + 1)
    for (const item of items) this.#items.add(item)
  }

  /** Keeps only the name of a field that is not needed. */
  addFields(object: JsonObject, isNeeded?: (name: string) => boolean): void {
    this.#counts.object++
    if (this.#depth === DEPTH_MAX) return
    for (const name in object) this.#addMember(name, object[name], isNeeded)
  }

  addProjected({ names, values, count }: JsonProjection): void {
    this.#counts.object++
    for (let at = 0; at < count; at++) this.#addMember(names[at]!, values[at])
  }

  #addMember(name: string, value: unknown, isNeeded?: (name: string) => boolean): void {
    const shape = this.#fields.get(name) ?? this.#addField(name)
    if (shape === undefined) return
    shape.#isNeeded ??= isNeeded?.(name) ?? true
    if (shape.#isNeeded) shape.add(value)
  }

  #addField(name: string): JsonShape | undefined {
    const hasRoom = this.#fields.size < FIELDS_MAX && !this.#isOpaque
    if (isColumnName(name) && (hasRoom || this.#isNamed(name))) {
      return this.#fields.set(name, new JsonShape(this.#isNamed, this.#depth + 1)).get(name)
    }
    if (this.#omittedCount++ === 0 && this.#isOpaque) {
      for (const one of this.#fields.keys()) if (!this.#isNamed(one)) this.#fields.delete(one)
    }
    return undefined
  }

  /** A quick test that may miss. The division is exact only for a number that has the scale. */
  #holds(value: number): boolean {
    const unit = 10 ** this.#scale
    const isShort =
      this.#scale <= DECIMAL_SCALE_MAX && this.#wholeDigits + this.#scale <= DOUBLE_DIGITS
    const hasScale = isShort
      ? Math.round(value * unit) / unit === value
      : Number.isSafeInteger(value)
    return hasScale && Math.abs(value) < this.#wholeLimit
  }

  /** Widens the numeric type. */
  #addDigits(text: string): void {
    const [, whole = '', fraction = '', exponent = '0'] = NUMBER.exec(text) ?? []
    const wholeDigits = whole.length + Number(exponent)
    this.#scale = Math.max(this.#scale, fraction.length - Number(exponent))
    if (fraction.length - Number(exponent) > DECIMAL_SCALE_MAX) this.#longFractions++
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
  }

  #numberType(): ValueType {
    const scale = this.#scale
    const precision = this.#wholeDigits + scale
    if (scale === 0 && this.#fitsLong) return { kind: 'long' }
    const isWide = 2 * this.#longFractions > this.#counts.number || precision > DECIMAL_DIGITS_MAX
    return isWide && this.#fitsDouble ? { kind: 'double' } : { kind: 'decimal', precision, scale }
  }
}

const significantDigits = (text: string): string =>
  text.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '')
