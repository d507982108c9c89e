/** Encodes a value as a Protobuf message. */
import { ByteWriter, expectBytes, expectFloat, expectInteger } from '../bytes.ts'
import { exactNumber, isMap, isRecord, type JsonObject } from '../json-text.ts'
import { InvalidValueError, mismatch, own, type Style } from '../schema.ts'
import { isDate, timeCount } from '../times.ts'
import { DEPTH_MAX, TIMESTAMP, wireTypeOf } from './decode.ts'
import {
  type Field,
  featureOf,
  GROUP_END,
  GROUP_START,
  hasPresence,
  isDelimited,
  isEdition,
  isRequired,
  type Message,
  optionOf,
  SIZED,
} from './types.ts'

const NANOS_PER_SECOND = 10n ** 9n

/** Throws InvalidValueError. */
export function encodeProtobuf(
  output: ByteWriter,
  message: Message,
  given: unknown,
  style: Style,
  depth = 0,
): void {
  if (depth > DEPTH_MAX) throw new InvalidValueError(`has more than ${DEPTH_MAX} levels`)
  const isTime = message.fullName === TIMESTAMP && (typeof given === 'string' || isDate(given))
  const value = isTime ? timestampOf(given) : given
  if (!isRecord(value)) throw mismatch(`a message ${message.fullName}`, value)
  const oneofs = new Set<string | undefined>()
  let knownCount = 0
  for (const field of message.fields) {
    const one = own(value, field.name) ?? undefined
    try {
      if (one === undefined && isRequired(field, message)) throw mismatch('', one)
      if (one === undefined) continue
      if (oneofs.has(field.oneof)) {
        throw new InvalidValueError(`cannot be set with another field of oneof ${field.oneof}`)
      }
      if (field.oneof !== undefined) oneofs.add(field.oneof)
      knownCount++
      writeField({ output, message, field, style, depth }, one)
    } catch (error) {
      throw InvalidValueError.within(field.name, error)
    }
  }
  const names = Object.keys(value)
  if (names.length > knownCount) checkNames(message, names, value)
}

function checkNames({ fields, fullName }: Message, names: string[], value: JsonObject): void {
  const isKnown = (name: string) => fields.some((field) => field.name === name)
  const unknown = names.find((name) => value[name] !== undefined && !isKnown(name))
  if (unknown === undefined) return
  throw InvalidValueError.within(unknown, new InvalidValueError(`is not a field of ${fullName}`))
}

function timestampOf(time: unknown): JsonObject {
  const count = timeCount(time, 9)
  if (count === undefined) throw mismatch('a time such as 2026-01-31T12:00:00Z', time)
  const nanos = ((count % NANOS_PER_SECOND) + NANOS_PER_SECOND) % NANOS_PER_SECOND
  return { seconds: (count - nanos) / NANOS_PER_SECOND, nanos }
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

function isPacked(field: Field, message: Message): boolean {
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
    if (isZero && !hasPresence(field, message) && !message.isMapEntry) output.length = start
    return
  }
  const items = field.form === 'map' ? entriesOf(field, value) : value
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

function entriesOf({ target }: Field, map: unknown): JsonObject[] {
  if (!isMap(map) && !isRecord(map)) throw mismatch('an object', map)
  const isBool = (target as Message).fields[0]!.type === 'bool'
  return (isMap(map) ? [...map] : Object.entries(map)).map(([key, value]) => {
    if ((value ?? null) === null)
      throw InvalidValueError.within(String(key), mismatch('set', value))
    return {
      key: isBool && /^(true|false)$/.test(String(key)) ? String(key) === 'true' : key,
      value,
    }
  })
}

/** Writes a tag and a value. Returns whether that is the zero of a scalar type. */
function writeValue({ output, message, field, style, depth }: Target, value: unknown): boolean {
  const { target, number } = field
  if (target?.kind !== 'message') {
    output.varint(number * 8 + wireTypeOf(field))
    return writeScalar(output, field, value, style)
  }
  if (isDelimited(field, message)) {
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

/** Returns whether the value is the zero of its type. */
export function writeScalar(output: ByteWriter, field: Field, value: unknown, style: Style) {
  const { type, target } = field
  if (target?.kind === 'enum') {
    const named = target.values.find(({ name }) => name === value)
    if (named === undefined && typeof value !== 'number') {
      throw mismatch(`one of ${target.values.slice(0, 20).map(({ name }) => name)}`, value)
    }
    const number = named?.number ?? expectInteger(value, 32)
    output.varint(number)
    return number === 0
  }
  if (type === 'string' || type === 'bytes') {
    if (type === 'string' && typeof value !== 'string') throw mismatch('a string', value)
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
  if (type === 'float' || type === 'double') {
    output[type](expectFloat(value, type, style))
    return Object.is(value, 0)
  }
  // Protobuf's JSON has integers in strings, and so do the keys of an object.
  const given =
    typeof value === 'string' && /^-?(0|[1-9]\d*)$/.test(value) ? exactNumber(value) : value
  const bits = type.endsWith('64') ? 64 : 32
  const integer = expectInteger(given, bits, /^[si]/.test(type))
  if (type.includes('fixed')) output.fixed(integer, bits === 64 ? 8 : 4)
  else if (type.startsWith('s')) output.zigzag(integer)
  else output.varint(integer)
  return Number(integer) === 0
}
