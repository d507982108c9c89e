/** Protobuf's wire format: tags, the extent of values, and the values that are not messages. */
import { isUtf8 } from 'node:buffer'
import { ByteReader, ByteWriter, bytesIn, floatIn, narrowed } from '../bytes.ts'
import type { Style } from '../schema.ts'
import { Typed } from '../typed.ts'
import {
  type Enum,
  FIELD_NUMBER_MAX,
  FIXED_32,
  FIXED_64,
  type Field,
  GROUP_END,
  GROUP_START,
  type Message,
  SCALARS,
  SIZED,
  VARINT,
} from './types.ts'

/** The limit of Google's libraries. */
export const DEPTH_MAX = 100
const UNKNOWN_DEPTH_MAX = 32
const TAG_MAX = 8 * FIELD_NUMBER_MAX + 7

/** A field as it is on the wire. A value that is not a varint is its bytes. */
export interface WireField {
  readonly number: number
  readonly wireType: number
  readonly value: number | bigint | Buffer
}

/** A tag has the wire type in its low three bits, and the field number above them. */
export function readTag(input: ByteReader): number {
  const tag = input.varint()
  if (typeof tag === 'number' && tag >= 8 && tag <= TAG_MAX) return tag
  throw new Error(`${Math.floor(Number(tag) / 8)} is not a field number`)
}

/** Moves past a value that is not a group, and returns the offset of its contents. */
export function skipValue(input: ByteReader, wireType: number): number {
  if (wireType === SIZED) return input.skip(Number(input.varint()))
  if (wireType === FIXED_32 || wireType === FIXED_64)
    return input.skip(wireType === FIXED_32 ? 4 : 8)
  if (wireType !== VARINT) throw new Error(`wire type ${wireType} is not valid here`)
  const start = input.offset
  input.int32()
  return start
}

/** Moves past the contents of a group and its closing tag, and returns the end of the contents. */
export function skipGroup(input: ByteReader): number {
  for (let depth = 1; ;) {
    const end = input.offset
    const wireType = readTag(input) & 7
    if (wireType === GROUP_START) depth++
    else if (wireType !== GROUP_END) skipValue(input, wireType)
    else if (--depth === 0) return end
  }
}

function wireValue(input: ByteReader, wireType: number): WireField['value'] {
  if (wireType === VARINT) return input.varint()
  if (wireType === GROUP_START) return input.bytes.subarray(input.offset, skipGroup(input))
  return input.bytes.subarray(skipValue(input, wireType), input.offset)
}

export function wireFieldsOf(bytes: Buffer): WireField[] {
  const input = new ByteReader(bytes)
  const fields: WireField[] = []
  while (input.leftBytes > 0) {
    const tag = readTag(input)
    fields.push({ number: tag >>> 3, wireType: tag & 7, value: wireValue(input, tag & 7) })
  }
  return fields
}

export function wireTypeOf({ type, target }: Field): number {
  return SCALARS.get(type)?.wireType ?? (target!.kind === 'enum' ? VARINT : SIZED)
}

/** Whether an occurrence of a field has several values. Throws if the field cannot have it. */
export function isPackedAs(field: Field, wireType: number, expected: number): boolean {
  if (wireType === expected) return false
  if (wireType === GROUP_START && field.target?.kind === 'message') return false
  if (wireType === SIZED && field.label === 'repeated') return true
  throw new Error(`the field ${field.name} has wire type ${wireType} instead of ${expected}`)
}

/** Returns the values that one occurrence of a field holds, which are several if it is packed. */
export function valuesIn(field: Field, { wireType, value }: WireField): WireField['value'][] {
  const expected = wireTypeOf(field)
  if (!isPackedAs(field, wireType, expected)) return [value]
  const input = new ByteReader(value as Buffer)
  const values: WireField['value'][] = []
  while (input.leftBytes > 0) values.push(wireValue(input, expected))
  return values
}

/** Reads a value whose contents are all that is left of the input. */
type ReadScalar = (input: ByteReader) => unknown

const READERS: Readonly<Record<string, ReadScalar>> = {
  string: (input) => input.text(input.leftBytes),
  bool: (input) => input.varint() !== 0,
  float: (input) => input.float(),
  double: (input) => input.double(),
  int32: (input) => input.int32(),
  uint32: (input) => input.int32() >>> 0,
  sint32: (input) => {
    const bits = input.int32()
    return (bits >>> 1) ^ (0 - (bits & 1))
  },
  int64: (input) => input.int64(),
  uint64: (input) => input.varint(),
  sint64: (input) => input.zigzag(),
  fixed32: (input) => input.fixed32() >>> 0,
  sfixed32: (input) => input.fixed32(),
  fixed64: (input) => input.fixed64(false),
  sfixed64: (input) => input.fixed64(true),
}

const enumNames = new WeakMap<Enum, ReadonlyMap<number, string>>()

/** Returns the reader of a field that is not a message. An enum value becomes its name. */
export function scalarReaderOf({ type, target }: Field, style: Style): ReadScalar {
  if (target?.kind === 'enum') {
    const names = enumNames.getOrInsertComputed(
      target,
      () => new Map(target.values.toReversed().map(({ number, name }) => [number, name])),
    )
    return (input) => {
      const value = input.int32()
      const name = names.get(value)
      if (name === undefined || style === 'native') return name ?? value
      return new Typed(name, name, { kind: 'number', value })
    }
  }
  if (type === 'bytes') return (input) => bytesIn(style, input.take(input.leftBytes))
  const read = READERS[type]!
  if (style === 'native' || (type !== 'float' && type !== 'double')) return read
  return (input) => floatIn(style, read(input) as number)
}

export function contentsOf(value: WireField['value']): ByteReader {
  if (typeof value === 'object') return new ByteReader(value)
  const output = new ByteWriter()
  output.varint(value)
  return new ByteReader(output.finish())
}

export const scalarOf = (field: Field, value: WireField['value'], style: Style): unknown =>
  scalarReaderOf(field, style)(contentsOf(value))

/** Returns the number that a value means in a field, including that of an enum or a bool. */
function numberIn({ type, target }: Field, input: ByteReader, start: number): unknown {
  input.offset = start
  const scalar = READERS[target === undefined ? type : 'int32']!(input)
  return type === 'bool' ? Number(scalar) : scalar
}

/**
 * Throws if `field` would change what was written as `written`. Protobuf calls such types
 * compatible, and its own libraries truncate the value.
 */
export interface Fit {
  checkCount(count: number): void
  /** The contents of the value are all that is left of the input. */
  checkValue(input: ByteReader): void
}

/** Returns undefined if everything fits. */
export function fitOf(message: Message, field: Field, written: Field): Fit | undefined {
  const misfit = (what: string) => {
    const advice = 'read it with the type that it was written with'
    const problem = `has ${what}, which does not fit ${field.type}; ${advice}`
    return new Error(`the field ${message.fullName}.${field.name} ${problem}`)
  }
  const wireType = wireTypeOf(field)
  const wasList = written.label === 'repeated' && field.label !== 'repeated'
  const isConverted = written.type !== field.type && wireTypeOf(written) === wireType
  if (!wasList && !isConverted) return undefined
  return {
    checkCount(count) {
      if (wasList && count > 1) throw misfit(`${count} values in a list`)
    },
    checkValue(input) {
      if (!isConverted) return
      if (wireType !== SIZED) {
        const start = input.offset
        const number = numberIn(written, input, start)
        if (number !== numberIn(field, input, start))
          throw misfit(`the ${written.type} value ${number}`)
      } else if (field.type === 'string' && !isUtf8(input.take(input.leftBytes))) {
        throw misfit('a value that is not UTF-8')
      }
    },
  }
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
