/** Decodes Protobuf, with a schema or by field numbers. */
import { isUtf8 } from 'node:buffer'
import { ByteReader, bytesIn, floatIn, narrowed } from '../bytes.ts'
import { hide, put } from '../properties.ts'
import type { Style } from '../schema.ts'
import { Typed } from '../typed.ts'
import { isStructPart, toStandardJson } from './standard-json.ts'
import {
  camelCase,
  FIELD_NUMBER_MAX,
  FIXED_32,
  FIXED_64,
  type Field,
  GROUP_END,
  GROUP_START,
  hasPresence,
  integerToken,
  type Message,
  optionOf,
  SCALARS,
  SIZED,
  unquoted,
  VARINT,
} from './types.ts'

/** The limit of Google's libraries. */
export const DEPTH_MAX = 100
const JSON_VALUE = 'google.protobuf.Value'
const UNKNOWN_DEPTH_MAX = 32

/** A field as it is on the wire. A value that is not a varint is its bytes. */
export interface WireField {
  readonly number: number
  readonly wireType: number
  readonly value: number | bigint | Buffer
}

export function wireFieldsOf(bytes: Buffer): WireField[] {
  const input = new ByteReader(bytes)
  const fields: WireField[] = []
  /** The tag of the group that is being skipped, and the start of its contents. */
  let group: { number: number; start: number } | undefined
  for (let depth = 0; input.leftBytes > 0 || depth > 0;) {
    const before = bytes.length - input.leftBytes
    const tag = Number(input.varint())
    const [number, wireType] = [Math.floor(tag / 8), tag % 8]
    if (number < 1 || number > FIELD_NUMBER_MAX) throw new Error(`${number} is not a field number`)
    if (wireType === GROUP_START) {
      if (depth++ === 0) group = { number, start: bytes.length - input.leftBytes }
    } else if (wireType === GROUP_END && depth > 0) {
      const value = bytes.subarray(group!.start, before)
      if (--depth === 0) fields.push({ number: group!.number, wireType: GROUP_START, value })
    } else {
      const value = wireValue(input, wireType)
      if (depth === 0) fields.push({ number, wireType, value })
    }
  }
  return fields
}

function wireValue(input: ByteReader, wireType: number): WireField['value'] {
  if (wireType === VARINT) return input.varint()
  if (wireType === SIZED) return input.take(Number(input.varint()))
  if (wireType === FIXED_32 || wireType === FIXED_64)
    return input.take(wireType === FIXED_32 ? 4 : 8)
  throw new Error(`wire type ${wireType} is not valid here`)
}

export function wireTypeOf({ type, target }: Field): number {
  return SCALARS.get(type)?.wireType ?? (target!.kind === 'enum' ? VARINT : SIZED)
}

/** Returns the values that one occurrence of a field holds, which are several if it is packed. */
export function valuesIn(field: Field, { wireType, value }: WireField): WireField['value'][] {
  const expected = wireTypeOf(field)
  if (wireType === expected) return [value]
  if (wireType === GROUP_START && field.target?.kind === 'message') return [value]
  if (wireType !== SIZED || field.label !== 'repeated') {
    throw new Error(`the field ${field.name} has wire type ${wireType} instead of ${expected}`)
  }
  const input = new ByteReader(value as Buffer)
  const values: WireField['value'][] = []
  while (input.leftBytes > 0) values.push(wireValue(input, expected))
  return values
}

/** Converts the value of a field that is not a message. An enum value becomes its name. */
export function scalarOf(field: Field, value: WireField['value'], style: Style): unknown {
  const { type, target } = field
  if (typeof value === 'object') {
    if (type === 'string') return value.toString()
    if (type === 'bytes') return bytesIn(style, value)
    if (type === 'float' || type === 'double') return floatIn(style, new ByteReader(value)[type]())
    if (type.endsWith('32')) return type === 'fixed32' ? value.readUInt32LE() : value.readInt32LE()
    return narrowed(type === 'fixed64' ? value.readBigUInt64LE() : value.readBigInt64LE())
  }
  if (type === 'bool') return Number(value) !== 0
  const bits = target === undefined && type.endsWith('64') ? 64 : 32
  let integer = value
  if (target === undefined && type.startsWith('s')) {
    const unsigned = BigInt.asUintN(bits, BigInt(value))
    integer = narrowed((unsigned >> 1n) ^ -(unsigned & 1n))
  } else if (value >= 2 ** 31) {
    const isUnsigned = target === undefined && type.startsWith('u')
    integer = narrowed((isUnsigned ? BigInt.asUintN : BigInt.asIntN)(bits, BigInt(value)))
  }
  if (target?.kind !== 'enum') return integer
  const name = target.values.find(({ number }) => number === integer)?.name
  if (name === undefined || style === 'native') return name ?? integer
  return new Typed(name, name, { kind: 'number', value: Number(integer) })
}

export const isInteger = ({ type, target }: Field): boolean =>
  target === undefined && /int|fixed/.test(type)

const NO_FIELDS: readonly Field[] = []
const ZEROS = Buffer.alloc(8)

export function zeroOf(field: Field, style: Style, depth: number): unknown {
  const { target } = field
  if (target?.kind === 'message')
    return decodeProtobuf(ZEROS.subarray(8), target, style, target, depth)
  const wireType = wireTypeOf(field)
  return scalarOf(
    field,
    wireType === VARINT ? 0 : ZEROS.subarray(wireType === SIZED ? 8 : 0),
    style,
  )
}

/** The value that a program reads from an absent field that is not a message. */
function defaultOf(field: Field, style: Style): unknown {
  const { type, target } = field
  const token = optionOf(field.options, 'default')
  if (target?.kind === 'enum') return token ?? target.values[0]!.name
  if (typeof token !== 'string') return zeroOf(field, style, 0)
  if (type === 'string' || type === 'bytes') return scalarOf(field, unquoted(token), style)
  if (type === 'bool') return token === 'true'
  const integer = integerToken(token)
  if (integer !== undefined) return isInteger(field) ? narrowed(integer) : Number(integer)
  return floatIn(style, Number(token.replace(/inf$/, 'Infinity')))
}

const fieldsByNumber = new WeakMap<Message, ReadonlyMap<number, Field>>()

export function fieldOf(message: Message, number: number): Field | undefined {
  let fields = fieldsByNumber.get(message)
  if (fields === undefined) {
    fields = new Map(message.fields.map((field) => [field.number, field]))
    fieldsByNumber.set(message, fields)
  }
  return fields.get(number)
}

/** Returns the number that a value means in a field, including that of an enum or a bool. */
function numberIn(field: Field, value: WireField['value']): unknown {
  const type = field.target !== undefined ? 'int32' : field.type
  const scalar = scalarOf({ ...field, type, target: undefined }, value, 'native')
  return type === 'bool' ? Number(scalar) : scalar
}

/**
 * Throws if `field` would change the values that were written as `written`. Protobuf calls such
 * types compatible, and its own libraries truncate the value.
 */
export function checkFit(
  message: Message,
  field: Field,
  written: Field,
  values: WireField['value'][],
) {
  const misfit = (what: string) => {
    const advice = 'read it with the type that it was written with'
    const problem = `has ${what}, which does not fit ${field.type}; ${advice}`
    return new Error(`the field ${message.fullName}.${field.name} ${problem}`)
  }
  if (written.label === 'repeated' && field.label !== 'repeated' && values.length > 1) {
    throw misfit(`${values.length} values in a list`)
  }
  if (written.type === field.type || wireTypeOf(written) !== wireTypeOf(field)) return
  for (const value of values) {
    if (wireTypeOf(field) !== SIZED) {
      const number = numberIn(written, value)
      if (number !== numberIn(field, value)) throw misfit(`the ${written.type} value ${number}`)
    } else if (field.type === 'string' && !isUtf8(value as Buffer)) {
      throw misfit('a value that is not UTF-8')
    }
  }
}

/** Groups the encoded values by field. If a oneof has several members set, the last one wins. */
function valuesByField(bytes: Buffer, message: Message, added: readonly Field[]) {
  const found = new Map<Field, WireField['value'][]>()
  const chosen = new Map<string, Field>()
  for (const wire of wireFieldsOf(bytes)) {
    const field = fieldOf(message, wire.number) ?? added.find((one) => one.number === wire.number)
    if (field === undefined) continue
    if (field.oneof !== undefined) {
      const before = chosen.get(field.oneof) ?? field
      if (before !== field) found.delete(before)
      chosen.set(field.oneof, field)
    }
    const values = found.get(field) ?? found.set(field, []).get(field)!
    for (const value of valuesIn(field, wire)) values.push(value)
  }
  return found
}

/**
 * Skips unknown fields. An absent field is left out if it has presence, and is zero otherwise.
 * `writer` is the version of the message with which the bytes were written.
 */
export function decodeProtobuf(
  bytes: Buffer,
  message: Message,
  style: Style,
  writer = message,
  depth = 0,
): unknown {
  if (depth > DEPTH_MAX) throw new Error(`the data has more than ${DEPTH_MAX} levels`)
  const isJson = style === 'json'
  const added = (isJson && message.added) || NO_FIELDS
  const found = valuesByField(bytes, message, added)
  const data: Record<string, unknown> = {}
  for (const field of added === NO_FIELDS ? message.fields : [...message.fields, ...added]) {
    const values = found.get(field)
    const written = (writer !== message && fieldOf(writer, field.number)) || field
    const { target } = field
    const name = isJson && message.fullName === JSON_VALUE ? camelCase(field.name) : field.name
    if (written !== field && values !== undefined) checkFit(message, field, written, values)
    const source = written.target?.kind === 'message' ? written.target : undefined
    const convert = (value: WireField['value']) => {
      if (target?.kind !== 'message') return scalarOf(field, value, style)
      const inner = decodeProtobuf(value as Buffer, target, style, source, depth + 1)
      return isJson && !isStructPart(message) ? standard(target, inner, depth + 1) : inner
    }
    let value: unknown
    if (field.label === 'repeated') {
      const items = values?.map(convert) ?? []
      const pairOf = (entry: unknown) => Object.values(entry as object) as [string, unknown]
      value = field.form === 'map' ? Object.fromEntries(items.map(pairOf)) : items
    } else if (values !== undefined) {
      // The parts of a message are merged, and of any other value the last one applies.
      const isSplit = target?.kind === 'message' && values.length > 1
      value = convert(isSplit ? Buffer.concat(values as Buffer[]) : values.at(-1)!)
    } else if (message.isMapEntry || !hasPresence(field, message)) {
      const isMessage = isJson && target?.kind === 'message'
      value = isMessage
        ? new Typed(convert(ZEROS.subarray(8)), null)
        : zeroOf(field, style, depth + 1)
    } else if (target?.kind !== 'message' && field.oneof === undefined) {
      // The default of an absent field is not part of the data, so it is not written back.
      if (!isJson && optionOf(field.options, 'default') !== undefined) {
        hide(data, name, () => defaultOf(field, style))
      } else if (isJson && message.file!.syntax !== 'proto3' && field.label !== 'required') {
        value = new Typed(undefined, defaultOf(field, style))
      }
    }
    if (value === undefined) continue
    if (field.extendee === undefined) put(data, name, value)
    else {
      put(data, name, new Typed(undefined, value))
      if (values !== undefined) put(data, `[${name.slice(1)}]`, new Typed(value, undefined))
    }
  }
  return data
}

function standard(message: Message, data: unknown, depth: number): unknown {
  return toStandardJson(message, data as Record<string, unknown>, (type, bytes) =>
    standard(type, decodeProtobuf(bytes, type, 'json', type, depth + 1), depth + 1),
  )
}

/** Decodes a message without its schema. A repeated field number becomes a list. */
export function fieldsOf(bytes: Buffer, depth = 0): Record<string, unknown> {
  const fields = new Map<number, unknown[]>()
  for (const field of wireFieldsOf(bytes)) {
    if (!fields.has(field.number)) fields.set(field.number, [])
    fields.get(field.number)!.push(unknownValue(field, depth))
  }
  return Object.fromEntries(
    [...fields].map(([number, values]) => [number, values.length === 1 ? values[0] : values]),
  )
}

function unknownValue({ wireType, value }: WireField, depth: number): unknown {
  if (typeof value !== 'object') return narrowed(BigInt.asIntN(64, BigInt(value)))
  if (wireType === FIXED_64) return narrowed(value.readBigUInt64LE())
  if (wireType === FIXED_32) return value.readUInt32LE()
  const isText = isUtf8(value)
  if (isText && !value.some((byte) => byte < 0x20)) return value.toString()
  try {
    if (depth < UNKNOWN_DEPTH_MAX) return fieldsOf(value, depth + 1)
  } catch {
    // The bytes are not a nested message.
  }
  return value.toString(isText ? 'utf8' : 'base64')
}
