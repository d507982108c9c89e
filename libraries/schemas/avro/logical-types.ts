/** Converts between Avro's logical types and the types that they annotate. */
import { narrowed } from '../bytes.ts'
import { exactNumber, integerOf, numberOf, scaledBy } from '../json-text.ts'
import { mismatch, type Style } from '../schema.ts'
import { dateOf, isoTime, timeCount } from '../times.ts'
import { type Order, Typed } from '../typed.ts'
import type { AvroType } from './types.ts'

export interface LogicalType {
  /** The unit of a date or time. */
  readonly unitNanos?: bigint
  /** The digits of a decimal after its point. */
  readonly scale?: number
  /** Returns undefined if the underlying value should be used. */
  decode(underlying: never, style: Style): unknown
  /** Returns the underlying value. Throws InvalidValueError. */
  encode(value: unknown): unknown
}

const DAY_SECONDS = 86_400n
const DATE_MS_MAX = 8.64e15
const DECIMAL_BYTES_MAX = 512
const DECIMAL_DIGITS_MAX = 2 * DECIMAL_BYTES_MAX
const DIGITS: Readonly<Record<string, number>> = { millis: 3, micros: 6, nanos: 9 }
const known = new WeakMap<AvroType, LogicalType | undefined>()

/** As the specification requires, an unknown or invalid logical type is ignored. */
export function logicalTypeOf(type: AvroType): LogicalType | undefined {
  const name = type.properties['logicalType']
  if (name === undefined) return undefined
  if (!known.has(type)) known.set(type, create(type, String(name)))
  return known.get(type)
}

/** The `stored` notation shows a decimal as a number even if its precision is not valid. */
export function shownBytes(type: AvroType, bytes: Buffer): unknown {
  const isDecimal = type.properties['logicalType'] === 'decimal'
  const number = isDecimal && decimal(type, DECIMAL_DIGITS_MAX)?.decode(bytes as never, 'json')
  return number ? new Typed(bytes.toString('base64'), number) : bytes.toString('base64')
}

function create(type: AvroType, name: string): LogicalType | undefined {
  const { kind } = type
  if (name === 'decimal') return decimal(type, numberOf(type.properties['precision']) ?? 0)
  if (name === 'date' && kind === 'int') return DATE
  const [, what, unit] = /^(time|timestamp|local-timestamp)-(millis|micros|nanos)$/.exec(name) ?? []
  if (what === undefined || kind !== (name === 'time-millis' ? 'int' : 'long')) return undefined
  return what === 'time' ? timeOfDay(DIGITS[unit!]!) : timestamp(DIGITS[unit!]!, what)
}

/** Converts a date or time to the reader's unit, rounding down. */
export function inUnitOf(reader: LogicalType, writer: LogicalType, count: number | bigint) {
  const [to, from] = [reader.unitNanos, writer.unitNanos]
  if (to === undefined || from === undefined || to === from) return count
  const nanos = BigInt(count) * from
  return narrowed(nanos / to - (nanos % to < 0n ? 1n : 0n))
}

/** Adds or removes trailing zeros, so that a decimal is spelled as the reader would write it. */
export function inScaleOf({ scale = 0 }: LogicalType, decimal: unknown): unknown {
  if (typeof decimal !== 'string') return decimal
  const [whole, fraction = ''] = decimal.split('.')
  const digits = fraction.replace(/0+$/, '').padEnd(scale, '0')
  return digits === '' ? whole : `${whole}.${digits}`
}

const nanosOf = (digits: number) => 10n ** BigInt(9 - digits)

/** Each encoder leaves a count as it is. The range of its type is checked when it is written. */
export const isCount = (value: unknown): boolean => integerOf(value) !== undefined

function shownTime(
  text: string | undefined,
  count: number | bigint,
  unitNanos: bigint,
  kind: Exclude<Order['kind'], 'number'> = 'instant',
): Typed {
  return new Typed(text ?? count, count, { kind, nanos: BigInt(count) * unitNanos })
}

const DAY_NANOS = DAY_SECONDS * nanosOf(0)

const DATE: LogicalType = {
  unitNanos: DAY_NANOS,
  decode: (days: number, style) => {
    const text = isoTime(BigInt(days) * DAY_SECONDS, 0)
    if (style === 'json') return shownTime(text?.split('T')[0], days, DAY_NANOS)
    return text && dateOf(Number(DAY_SECONDS) * 1000 * days)
  },
  encode: (value) => {
    if (isCount(value)) return value
    const seconds = timeCount(value, 0)
    if (seconds !== undefined && seconds % DAY_SECONDS === 0n) return Number(seconds / DAY_SECONDS)
    throw mismatch('a date such as "2026-01-31", or a Date at midnight in UTC', value)
  },
}

function timestamp(digits: number, name: string): LogicalType {
  const isLocal = name === 'local-timestamp'
  const unitNanos = nanosOf(digits)
  return {
    unitNanos,
    decode: (count: number | bigint, style) => {
      if (style === 'json') {
        return shownTime(
          isoTime(count, digits)?.slice(0, isLocal ? -1 : undefined),
          count,
          unitNanos,
        )
      }
      // A Date is an instant, and has only milliseconds.
      const fits = digits === 3 && !isLocal && Math.abs(Number(count)) <= DATE_MS_MAX
      return fits ? dateOf(Number(count)) : undefined
    },
    encode: (value) => {
      if (isCount(value)) return value
      const count = timeCount(value, digits)
      if (count !== undefined) return narrowed(count)
      const example = `"2026-01-31T12:00:00.${'0'.repeat(digits)}${isLocal ? '' : 'Z'}"`
      throw mismatch(`a time such as ${example}`, value)
    },
  }
}

function timeOfDay(digits: number): LogicalType {
  const unitNanos = nanosOf(digits)
  return {
    unitNanos,
    decode: (count: number | bigint, style) => {
      if (style === 'native') return undefined
      const text = /^1970-01-01T(.*)Z$/.exec(isoTime(count, digits) ?? '')?.[1]
      return shownTime(text, count, unitNanos, 'time of day')
    },
    encode: (value) => {
      const count = isCount(value) ? value : timeCount(`1970-01-01T${String(value)}Z`, digits)
      if (count === undefined) throw mismatch('a time of day such as 12:00:00', value)
      return count
    },
  }
}

const unscaledOf = (bytes: Buffer): bigint =>
  BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString('hex')}`))

function decimal(type: AvroType, precision: number): LogicalType | undefined {
  if (type.kind !== 'bytes' && type.kind !== 'fixed') return undefined
  const scale = numberOf(type.properties['scale'] ?? 0) ?? -1
  const isValid = Number.isInteger(scale) && scale >= 0 && scale <= precision
  if (!isValid || precision < 1 || precision > DECIMAL_DIGITS_MAX) return undefined
  return {
    scale,
    decode: (bytes: Buffer, style) => {
      if (bytes.length > DECIMAL_BYTES_MAX) return undefined
      const unscaled = unscaledOf(bytes)
      const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0')
      const size = scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`
      const text = unscaled < 0n ? `-${size}` : size
      return style === 'native' ? text : exactNumber(text)
    },
    encode: (value) => {
      const isBytes = ArrayBuffer.isView(value)
      if (isBytes && value.byteLength > DECIMAL_BYTES_MAX) return value
      const isNumeric = typeof value === 'string' || numberOf(value) !== undefined
      let unscaled = isNumeric ? scaledBy(String(value), scale) : undefined
      if (isBytes)
        unscaled = unscaledOf(Buffer.from(value.buffer, value.byteOffset, value.byteLength))
      if (unscaled === undefined || String(unscaled).replace('-', '').length > precision) {
        throw mismatch(`a decimal of up to ${precision} digits, ${scale} after the point`, value)
      }
      if (isBytes) return value
      const bits = (unscaled < 0n ? ~unscaled : unscaled).toString(2).length + 1
      const sizeBytes = Math.max(Math.ceil(bits / 8), type.kind === 'fixed' ? type.size : 0)
      const hex = BigInt.asUintN(8 * sizeBytes, unscaled).toString(16)
      return Buffer.from(hex.padStart(2 * sizeBytes, '0'), 'hex')
    },
  }
}
