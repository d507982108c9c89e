/** Converts between Avro's logical types and the types that they annotate. */
import { narrowed } from '../bytes.ts'
import { exactNumber, integerOf, numberOf } from '../json-text.ts'
import { hasIsoTimes, isForApi, mismatch, type Style } from '../schema.ts'
import { dateOf, isDate, isoTime, timeCount } from '../times.ts'
import type { AvroType } from './types.ts'

export interface LogicalType {
  /** The unit of a date or time. */
  readonly unitNanos?: bigint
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

/**
 * As the specification requires, an unknown or invalid logical type is ignored. The HTTP API shows
 * a decimal as a number even if its precision is missing or too small.
 */
export function logicalTypeOf(type: AvroType, style: Style = 'native'): LogicalType | undefined {
  const name = type.properties['logicalType']
  if (name === undefined) return undefined
  if (!known.has(type)) known.set(type, create(type, String(name)))
  const isShown = name === 'decimal' && isForApi(style)
  return known.get(type) ?? (isShown ? decimal(type, DECIMAL_DIGITS_MAX) : undefined)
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

const nanosOf = (digits: number) => 10n ** BigInt(9 - digits)

const isCount = (value: unknown) => integerOf(value) !== undefined

const DATE: LogicalType = {
  unitNanos: DAY_SECONDS * nanosOf(0),
  decode: (days: number, style) => {
    const text = style === 'stored' ? undefined : isoTime(BigInt(days) * DAY_SECONDS, 0)
    return (
      text && (hasIsoTimes(style) ? text.split('T')[0] : dateOf(Number(DAY_SECONDS) * 1000 * days))
    )
  },
  encode: (value) => {
    if (isCount(value)) return value
    const seconds = isDate(value) ? Math.floor(value.getTime() / 1000) : timeCount(value, 0)
    if (Number.isNaN(Number(seconds))) throw mismatch('a date such as 2026-01-31', value)
    return Math.floor(Number(seconds) / Number(DAY_SECONDS))
  },
}

function timestamp(digits: number, name: string): LogicalType {
  const isLocal = name === 'local-timestamp'
  return {
    unitNanos: nanosOf(digits),
    decode: (count: number | bigint, style) => {
      if (hasIsoTimes(style)) return isoTime(count, digits)?.slice(0, isLocal ? -1 : undefined)
      // A Date is an instant, and has only milliseconds.
      const fits =
        style === 'native' && digits === 3 && !isLocal && Math.abs(Number(count)) <= DATE_MS_MAX
      return fits ? dateOf(Number(count)) : undefined
    },
    encode: (value) => {
      const count = isCount(value) ? value : timeCount(value, digits)
      if (count === undefined) throw mismatch('a time such as 2026-01-31T12:00:00Z', value)
      return typeof count === 'bigint' ? narrowed(count) : count
    },
  }
}

function timeOfDay(digits: number): LogicalType {
  return {
    unitNanos: nanosOf(digits),
    decode: (count: number | bigint, style) => {
      const text = hasIsoTimes(style) ? isoTime(count, digits) : undefined
      return text?.startsWith('1970-01-01T') ? text.slice('1970-01-01T'.length, -1) : undefined
    },
    encode: (value) => {
      const count = isCount(value) ? value : timeCount(`1970-01-01T${String(value)}Z`, digits)
      if (count === undefined) throw mismatch('a time of day such as 12:00:00', value)
      return count
    },
  }
}

function decimal(type: AvroType, precision: number): LogicalType | undefined {
  if (type.kind !== 'bytes' && type.kind !== 'fixed') return undefined
  const scale = numberOf(type.properties['scale'] ?? 0) ?? -1
  const isValid = Number.isInteger(scale) && scale >= 0 && scale <= precision
  if (!isValid || precision < 1 || precision > DECIMAL_DIGITS_MAX) return undefined
  return {
    decode: (bytes: Buffer, style) => {
      if (bytes.length > DECIMAL_BYTES_MAX) return undefined
      const unscaled = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString('hex')}`))
      const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0')
      const size = scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`
      const text = unscaled < 0n ? `-${size}` : size
      return style === 'native' ? text : exactNumber(text)
    },
    encode: (value) => {
      if (ArrayBuffer.isView(value)) return value
      const unscaled = unscaledOf(value, scale)
      if (unscaled === undefined || String(unscaled).replace('-', '').length > precision) {
        throw mismatch(`a decimal of up to ${precision} digits, ${scale} after the point`, value)
      }
      const bits = (unscaled < 0n ? ~unscaled : unscaled).toString(2).length + 1
      const sizeBytes = Math.max(Math.ceil(bits / 8), type.kind === 'fixed' ? type.size : 0)
      const hex = BigInt.asUintN(8 * sizeBytes, unscaled).toString(16)
      return Buffer.from(hex.padStart(2 * sizeBytes, '0'), 'hex')
    },
  }
}

/** Returns undefined if the value is not a number, or would have to be rounded. */
function unscaledOf(value: unknown, scale: number): bigint | undefined {
  if (typeof value !== 'string' && numberOf(value) === undefined) return undefined
  const found = /^(-?\d{1,1100})(?:\.(\d{1,1100}))?(?:e([+-]?\d{1,3}))?$/i.exec(String(value))
  if (found === null) return undefined
  const [, whole, fraction = '', exponent = '0'] = found
  const shift = scale + Number(exponent) - fraction.length
  const digits = BigInt(whole + fraction)
  const factor = 10n ** BigInt(Math.abs(shift))
  if (shift >= 0) return digits * factor
  return digits % factor === 0n ? digits / factor : undefined
}
