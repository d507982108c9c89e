/** Converts the values of a registered schema to the JSON from which DuckDB reads their fields. */
import { ByteReader } from '../../libraries/schemas/bytes.ts'
import { exactNumber, isObject, type JsonObject } from '../../libraries/schemas/json-text.ts'
import { own, put } from '../../libraries/schemas/properties.ts'
import { written } from '../../libraries/schemas/typed.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import type { FieldUsage } from './field-usage.ts'
import { JsonShape } from './json-shape.ts'
import { blobText, DECIMAL_DIGITS_MAX, mergeTypes } from './sql-types.ts'

const DECIMAL_TEXT = /^(?:\+|(-))?(?=\.?\d)0*(\d*)\.?(\d*)(e[+-]?\d+)?$/i

/** `convert` throws for a value that the type cannot hold. */
export type FieldType = ValueType & { readonly convert?: (value: unknown) => unknown }

const bytesOf = (base64: unknown) => Buffer.from(base64 as string, 'base64')

/**
 * Returns the type in which a query reads a field. A duration or a number that is stored in another
 * form keeps that form, unless the query depends on its value.
 */
export function fieldType(type: ValueType, usage: FieldUsage, name = ''): FieldType {
  const isTakenApart =
    usage.hasRole(name, 'form') || (type.kind === 'record' && usage.membersOf(name).size > 0)
  if (name !== '' && usage.hasRole(name, 'value') && !isTakenApart) {
    const isWide = type.kind === 'decimal' && type.precision > DECIMAL_DIGITS_MAX
    if (type.meaning === 'number' || isWide) return numberType(type)
    if (type.meaning === 'duration') {
      return { kind: 'interval', convert: type.kind === 'bytes' ? avroDuration : String }
    }
  }
  if ('items' in type) return { ...type, items: fieldType(type.items, usage, name) }
  if (type.kind === 'bytes') return { ...type, convert: (value) => blobText(bytesOf(value)) }
  if (/date|time/.test(type.kind)) return { ...type, convert: checkedTime }
  if (type.kind !== 'record') return type
  const fields = [...type.fields].map(([one, of]) => [one, fieldType(of, usage, one)] as const)
  const implied = type.implied?.map((one) => ({
    ...one,
    type: fieldType(one.type, usage, one.name),
  }))
  return { ...type, fields: new Map(fields), implied }
}

/** A time beyond the year 9999 has a sign, or is a number. */
function checkedTime(value: unknown): unknown {
  if (typeof value === 'string' && /^\d/.test(value)) return value
  throw new RangeError('the time is out of range')
}

function avroDuration(value: unknown): string {
  const [months, days, millis] = [0, 4, 8].map((at) => bytesOf(value).readUInt32LE(at))
  return `${months} months ${days} days ${millis} milliseconds`
}

/** Only the values tell how many digits these numbers have, so the type widens with each one. */
function numberType(stored: ValueType): FieldType {
  const shape = new JsonShape(() => false)
  const convert = (value: unknown) => {
    const match = DECIMAL_TEXT.exec(numberText(value, stored))
    if (match === null) throw new RangeError('the value is not a finite number')
    const [, sign = '', whole, fraction, exponent = ''] = match
    const number = exactNumber(`${sign}${whole || 0}${fraction && `.${fraction}`}${exponent}`)
    shape.add(number)
    Object.assign(type, shape.type())
    return number
  }
  const type: FieldType = { kind: 'unknown', meaning: 'number', convert }
  return type
}

/** Reads Avro's big-decimal, Confluent's and Google's Decimal, or a plain number. */
function numberText(value: unknown, { kind }: ValueType): string {
  const scaled = (bytes: Buffer, scale: unknown) =>
    `${BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toString('hex')}`))}e${-Number(scale)}`
  if (kind === 'bytes') {
    const input = new ByteReader(bytesOf(value))
    return scaled(input.take(Number(input.zigzag())), input.zigzag())
  }
  if (kind !== 'record') return String(value)
  const { value: digits, scale } = value as JsonObject
  return scale === undefined ? String(digits || 0) : scaled(bytesOf(digits), scale)
}

/** Returns plain JSON. A value that its type cannot hold becomes null, and is added to `faults`. */
export function converted(
  data: unknown,
  type: FieldType | undefined,
  faults: unknown[],
  isNeeded: (name: string) => boolean = () => true,
): unknown {
  // A proto2 field that is absent has its default only in the second notation.
  const value = written(data, 'json') ?? written(data, 'stored')
  try {
    if (value != null && type?.convert) return type.convert(value)
  } catch {
    faults.push(value)
    return null
  }
  const items = type !== undefined && 'items' in type ? type.items : undefined
  if (Array.isArray(value)) return value.map((item) => converted(item, items, faults))
  if (!isObject(value)) return value
  const record = type?.kind === 'record' ? type : undefined
  const result = {}
  for (const name in value) {
    if (!isNeeded(name)) continue
    put(result, name, converted(value[name], record?.fields.get(name) ?? items, faults))
  }
  for (const field of record?.implied ?? []) {
    const found = field.source === undefined ? field.default : own(value, field.source)
    if (found != null && isNeeded(field.name))
      put(result, field.name, converted(found, field.type, faults))
  }
  return result
}

/**
 * Widens `all` for the fields that `one` implies. A field that is in none of the versions that were
 * read is added only if the query names it, so that registering a version changes no `select *`.
 */
export function withImplied(all: ValueType, one: ValueType, usage: FieldUsage): ValueType {
  if ('items' in all && 'items' in one)
    return { ...all, items: withImplied(all.items, one.items, usage) }
  if (all.kind !== 'record' || one.kind !== 'record') return all
  const fields = new Map(all.fields)
  const taken = new Set([...fields.keys()].map((name) => name.toLowerCase()))
  for (const [name, type] of one.fields)
    fields.set(name, withImplied(fields.get(name)!, type, usage))
  for (const { name, type } of one.implied ?? []) {
    if (!fields.has(name) && (!usage.named.has(name) || taken.has(name.toLowerCase()))) continue
    fields.set(name, withImplied(mergeTypes(fields.get(name) ?? type, type), type, usage))
  }
  return { ...all, fields }
}
