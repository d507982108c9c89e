/** Encodes a value as a Protobuf message. */
import { isDeepStrictEqual } from 'node:util'
import { ByteWriter, expectBytes, expectFloat, expectInteger, expectText } from '../bytes.ts'
import { exactNumber, isMap, isRecord, type JsonObject } from '../json-text.ts'
import { notAField, own, visible } from '../properties.ts'
import { InvalidValueError, mismatch, type Style } from '../schema.ts'
import { written } from '../typed.ts'
import { checkFit, DEPTH_MAX, valuesIn, wireFieldsOf, wireTypeOf, zeroOf } from './decode.ts'
import { fromStandardJson, isStructPart, takesNull } from './standard-json.ts'
import {
  type Field,
  featureOf,
  GROUP_END,
  GROUP_START,
  hasPresence,
  isDelimited,
  isEdition,
  isRequired,
  jsonNameOf,
  type Message,
  optionOf,
  SIZED,
} from './types.ts'

const NUMERIC = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/

/** Throws InvalidValueError. */
export function encodeProtobuf(
  output: ByteWriter,
  message: Message,
  value: unknown,
  style: Style,
  depth = 0,
): void {
  if (depth > DEPTH_MAX) throw new InvalidValueError(`has more than ${DEPTH_MAX} levels`)
  if (!isRecord(value)) throw mismatch(`a message ${message.fullName}`, value)
  const fields =
    style === 'json' && message.added ? [...message.fields, ...message.added] : message.fields
  const oneofs = new Set<string | undefined>()
  let knownCount = 0
  for (const field of fields) {
    const declared = field.history ? field.history.declared : field
    try {
      const one = givenFor(field, value, style)
      if (one === undefined && declared && isRequired(declared, message)) throw mismatch('', one)
      if (one === undefined) continue
      const start = output.length
      const target = { output, message, field, style, depth }
      if (field.history === undefined) knownCount++
      if (declared === field) writeField(target, one)
      else writeInForm(target, declared, one)
      if (field.oneof === undefined || output.length === start) continue
      if (oneofs.has(field.oneof)) {
        throw new InvalidValueError(`cannot be set with another field of oneof ${field.oneof}`)
      }
      oneofs.add(field.oneof)
    } catch (error) {
      throw InvalidValueError.within(field.name, error)
    }
  }
  const names = Object.keys(value)
  if (names.length === knownCount && !fields.some(({ history }) => history)) return
  const known = new Set(fields.flatMap((field) => namesOf(field, style)))
  const unknown = names.find((name) => value[name] !== undefined && !known.has(name))
  if (unknown !== undefined) throw notAField(unknown, message.fullName)
}

function namesOf(field: Field, style: Style): string[] {
  const { name, history, extendee } = field
  const names = [name, ...(history?.laterNames ?? [])]
  if (style === 'native') return names
  if (extendee !== undefined) return [name, `[${name.slice(1)}]`]
  return [...new Set([...names, jsonNameOf(field), jsonNameOf(history?.declared ?? field)])]
}

/** Returns undefined if the field is not set. */
function givenFor(field: Field, value: JsonObject, style: Style): unknown {
  const { name, options } = field
  if (style === 'native') return (options.length > 0 ? visible : own)(value, name) ?? undefined
  const [one, other] = namesOf(field, style)
    .map((key) => own(value, key))
    .filter((one) => one !== undefined)
  if (other !== undefined) throw new InvalidValueError('is set under both of its names')
  return one === null && !takesNull(field) ? undefined : one
}

/** Writes a value that has the form of an earlier version, if this version can hold it. */
function writeInForm(target: Target, declared: Field | undefined, value: unknown): void {
  const { output, message, field, style } = target
  if (declared === undefined) {
    const isList = field.label === 'repeated'
    const hasZero = isList || !hasPresence(field, message)
    const zero = () => (isList ? (field.form === 'map' ? {} : []) : zeroOf(field, style, 0))
    if (hasZero && isDeepStrictEqual(value, written(zero(), 'json'))) return
    throw new InvalidValueError(`is not a field of ${message.fullName}`)
  }
  const start = output.length
  try {
    writeField(target, value)
    if (field.type === declared.type && field.label === declared.label) return
    const values = wireFieldsOf(output.finish().subarray(start)).flatMap((one) =>
      valuesIn(field, one),
    )
    checkFit(message, declared, field, values)
  } catch {
    // This accepts the form of this version, and otherwise explains what is wrong.
    output.length = start
    writeField({ ...target, field: declared }, value)
  }
}

interface Target {
  readonly output: ByteWriter
  readonly message: Message
  readonly field: Field
  readonly style: Style
  readonly depth: number
}

export function writeSized(output: ByteWriter, number: number, bytes: Uint8Array): void {
  output.varint(number * 8 + SIZED)
  output.varint(bytes.length)
  output.raw(bytes)
}

function isPacked(given: Field, message: Message): boolean {
  const field = given.history?.declared ?? given
  if (wireTypeOf(field) === SIZED) return false
  const file = message.file!
  if (isEdition(file)) return featureOf('repeated_field_encoding', field, message) !== 'EXPANDED'
  return (optionOf(field.options, 'packed') ?? String(file.syntax === 'proto3')) === 'true'
}

function writeField(target: Target, value: unknown): void {
  const { output, message, field, style } = target
  if (field.label !== 'repeated') {
    const start = output.length
    const isZero = writeValue(target, value)
    // A field that has moved into a oneof is still read as zero while another member is set.
    const source = (field.oneof === undefined && field.history?.declared) || field
    if (isZero && !hasPresence(source, message) && !message.isMapEntry) output.length = start
    return
  }
  const items = field.form === 'map' ? entriesOf(field, value, style) : value
  if (!Array.isArray(items)) throw mismatch('an array', value)
  const packed = items.length > 0 && isPacked(field, message) ? new ByteWriter() : undefined
  for (const [at, item] of items.entries()) {
    try {
      if (packed === undefined) writeValue(target, item)
      else writeScalar(packed, field, item, style)
    } catch (error) {
      throw InvalidValueError.within(at, error)
    }
  }
  if (packed !== undefined) writeSized(output, field.number, packed.finish())
}

function entriesOf({ target }: Field, map: unknown, style: Style): JsonObject[] {
  const { fields, options } = target as Message
  // A file that spells out the entries also allows a list of them.
  if (Array.isArray(map) && options.length > 0) return map
  if (!isMap(map) && !isRecord(map)) throw mismatch('an object', map)
  const isBool = fields[0]!.type === 'bool'
  return (isMap(map) ? [...map] : Object.entries(map)).map(([key, value]) => {
    if (value === undefined || (value === null && !(style === 'json' && takesNull(fields[1]!))))
      throw InvalidValueError.within(String(key), mismatch('set', value))
    return {
      key: isBool && /^(true|false)$/.test(String(key)) ? String(key) === 'true' : key,
      value,
    }
  })
}

/** Writes a tag and a value. Returns whether that is the zero of a scalar type. */
function writeValue({ output, message, field, style, depth }: Target, given: unknown): boolean {
  const { target, number } = field
  if (target?.kind !== 'message') {
    output.varint(number * 8 + wireTypeOf(field))
    return writeScalar(output, field, given, style)
  }
  const value = isStructPart(message) ? given : plain(target, given, style, depth + 1)
  if (isDelimited(field.history?.declared ?? field, message)) {
    output.varint(number * 8 + GROUP_START)
    encodeProtobuf(output, target, value, style, depth + 1)
    output.varint(number * 8 + GROUP_END)
  } else {
    const inner = new ByteWriter()
    encodeProtobuf(inner, target, value, style, depth + 1)
    writeSized(output, number, inner.finish())
  }
  return false
}

function plain(message: Message, value: unknown, style: Style, depth: number): unknown {
  return fromStandardJson(message, value, style, (type, inner) => {
    const output = new ByteWriter()
    encodeProtobuf(output, type, plain(type, inner, style, depth + 1), style, depth + 1)
    return output.finish()
  })
}

/** Returns whether the value is the zero of its type. */
export function writeScalar(output: ByteWriter, field: Field, value: unknown, style: Style) {
  const { type, target } = field
  if (target?.kind === 'enum') {
    const named = target.values.find(({ name }) => name === (value ?? 'NULL_VALUE'))
    if (named === undefined && typeof value !== 'number') {
      throw mismatch(`one of ${target.values.slice(0, 20).map(({ name }) => name)}`, value)
    }
    const number = named?.number ?? expectInteger(value, 32)
    output.varint(number)
    return number === 0
  }
  if (type === 'string' || type === 'bytes') {
    if (type === 'string') expectText(value)
    const bytes = type === 'string' ? Buffer.from(value as string) : expectBytes(value, style)
    output.varint(bytes.length)
    output.raw(bytes)
    return bytes.length === 0
  }
  if (type === 'bool') {
    if (typeof value !== 'boolean') throw mismatch('true or false', value)
    output.byte(Number(value))
    return !value
  }
  // Protobuf's JSON has numbers in strings, and so do the keys of an object.
  const given = typeof value === 'string' && NUMERIC.test(value) ? exactNumber(value) : value
  if (type === 'float' || type === 'double') {
    const number = expectFloat(style === 'json' ? given : value, type, style)
    output[type](number)
    return Object.is(number, 0)
  }
  const bits = type.endsWith('64') ? 64 : 32
  const integer = expectInteger(given, bits, /^[si]/.test(type))
  if (type.includes('fixed')) output.fixed(integer, bits === 64 ? 8 : 4)
  else if (type.startsWith('s')) output.zigzag(integer)
  else output.varint(integer)
  return Number(integer) === 0
}
