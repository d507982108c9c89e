/** Compiles the encoder of a Protobuf message. */
import { isDeepStrictEqual } from 'node:util'
import { ByteWriter, expectBytes, expectFloat, expectInteger, expectText } from '../bytes.ts'
import { exactNumber, isMap, isRecord, type JsonObject } from '../json-text.ts'
import { objectWriter, type Write, type WritePart, writeItems } from '../objects.ts'
import { KnownNames, notAField, own, visible } from '../properties.ts'
import { InvalidValueError, mismatch, type Style } from '../schema.ts'
import { written } from '../typed.ts'
import { zeroOf } from './decode.ts'
import { fromStandardJson, hasSpecialForm, isStructPart, takesNull } from './standard-json.ts'
import {
  type Enum,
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
import { contentsOf, DEPTH_MAX, fitOf, valuesIn, wireFieldsOf, wireTypeOf } from './wire.ts'

const NUMERIC = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/

/** Throws InvalidValueError. */
export type Encode = (output: ByteWriter, value: unknown, depth: number) => void

/** Writes a value without its tag, and returns whether it is the zero of its type. */
type WriteScalar = (output: ByteWriter, value: unknown) => boolean

/** Says for each oneof of a message whether a member has been written. */
type Oneofs = boolean[]

const NO_ONEOFS: Oneofs = []
const encoders = { native: new WeakMap<Message, Encode>(), json: new WeakMap<Message, Encode>() }

export const encoderOf = (message: Message, style: Style): Encode =>
  encoders[style].getOrInsertComputed(message, () => compile(message, style))

function compile(message: Message, style: Style): Encode {
  const fields = [...message.fields, ...((style === 'json' && message.added) || [])]
  const oneofs = new Map<string, number>()
  const parts = fields.map((field) => partOf(message, field, style, oneofs))
  const writeFields = objectWriter(parts)
  const known = new KnownNames(fields.flatMap((field) => namesOf(field, style)))
  const noneSet: Oneofs = Array.from(oneofs, () => false)
  // An instance of a class may keep the value of each of its getters in a property.
  const hasOnePerField = (value: JsonObject) =>
    !fields.some(({ history }) => history) &&
    Object.keys(value).length ===
      parts.filter(
        ({ name, get }) => (get ? get(value) : (own(value, name) ?? undefined)) !== undefined,
      ).length
  return (output, value, depth) => {
    if (depth > DEPTH_MAX) throw new InvalidValueError(`has more than ${DEPTH_MAX} levels`)
    if (!isRecord(value)) throw mismatch(`a message ${message.fullName}`, value)
    writeFields(output, value, depth + 1, noneSet.length === 0 ? NO_ONEOFS : noneSet.slice())
    const unknown = known.unknownIn(value)
    if (unknown !== undefined && !hasOnePerField(value)) throw notAField(unknown, message.fullName)
  }
}

function namesOf(field: Field, style: Style): string[] {
  const { name, history, extendee } = field
  const names = [name, ...(history?.laterNames ?? [])]
  if (style === 'native') return names
  if (extendee !== undefined) return [name, `[${name.slice(1)}]`]
  return [...new Set([...names, jsonNameOf(field), jsonNameOf(history?.declared ?? field)])]
}

/** Returns undefined if the value of the field is simply the property with its name. */
function getterOf(field: Field, style: Style): WritePart<Oneofs>['get'] {
  const { name, options } = field
  if (style === 'native') {
    const mayBeHidden = options.length > 0
    return mayBeHidden ? (value) => visible(value, name) ?? undefined : undefined
  }
  const names = namesOf(field, style)
  const isNullAValue = takesNull(field)
  return (value) => {
    let found: unknown
    for (const key of names) {
      const one = own(value, key)
      if (one === undefined) continue
      if (found !== undefined) throw new InvalidValueError('is set under both of its names')
      found = one
    }
    return found === null && !isNullAValue ? undefined : found
  }
}

function partOf(
  message: Message,
  field: Field,
  style: Style,
  oneofs: Map<string, number>,
): WritePart<Oneofs> {
  const declared = field.history ? field.history.declared : field
  const isNeeded = declared !== undefined && isRequired(declared, message)
  const isNullAbsent = style === 'native'
  const oneof = field.oneof === undefined ? -1 : oneofs.getOrInsert(field.oneof, oneofs.size)
  const writeField =
    declared === field
      ? fieldWriter(message, field, style)
      : formWriter(message, field, declared, style)
  const write: Write<Oneofs> = (output, value, depth, areSet) => {
    if (value === undefined || (value === null && isNullAbsent)) {
      if (isNeeded) throw mismatch('', undefined)
      return
    }
    const start = output.length
    writeField(output, value, depth)
    if (oneof < 0 || output.length === start) return
    if (areSet[oneof]) {
      throw new InvalidValueError(`cannot be set with another field of oneof ${field.oneof}`)
    }
    areSet[oneof] = true
  }
  return { name: field.name, get: getterOf(field, style), write }
}

/** Writes a value that has the form of an earlier version, if this version can hold it. */
function formWriter(
  message: Message,
  field: Field,
  declared: Field | undefined,
  style: Style,
): Encode {
  if (declared === undefined) {
    const isList = field.label === 'repeated'
    const hasZero = isList || !hasPresence(field, message)
    const zero = () => (isList ? (field.form === 'map' ? {} : []) : zeroOf(field, style, 0))
    return (_, value) => {
      if (hasZero && isDeepStrictEqual(value, written(zero(), 'json'))) return
      throw new InvalidValueError(`is not a field of ${message.fullName}`)
    }
  }
  const writeEarlier = fieldWriter(message, field, style)
  const writeDeclared = fieldWriter(message, declared, style)
  const isSame = field.type === declared.type && field.label === declared.label
  const fit = fitOf(message, declared, field)
  return (output, value, depth) => {
    const start = output.length
    try {
      writeEarlier(output, value, depth)
      if (isSame) return
      const values = wireFieldsOf(output.finish().subarray(start)).flatMap((one) =>
        valuesIn(field, one),
      )
      fit?.checkCount(values.length)
      for (const one of values) fit?.checkValue(contentsOf(one))
    } catch {
      // This accepts the form of this version, and otherwise explains what is wrong.
      output.length = start
      writeDeclared(output, value, depth)
    }
  }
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

/** Returns a function that writes all tags and values of a field. */
function fieldWriter(message: Message, field: Field, style: Style): Encode {
  if (field.label !== 'repeated') {
    // A field that has moved into a oneof is still read as zero while another member is set.
    const source = (field.oneof === undefined && field.history?.declared) || field
    return valueWriter(message, field, style, hasPresence(source, message) || message.isMapEntry)
  }
  if (!isPacked(field, message)) {
    const writeAll = listWriter(valueWriter(message, field, style, true))
    if (field.form !== 'map') return writeAll
    return (output, value, depth) => writeAll(output, entriesOf(field, value, style), depth)
  }
  const writeAll = listWriter(scalarWriterOf(field, style))
  const tag = field.number * 8 + SIZED
  return (output, value, depth) => {
    if (Array.isArray(value) && value.length === 0) return
    output.varint(tag)
    const start = output.beginSized()
    writeAll(output, value, depth)
    output.endSized(start)
  }
}

function listWriter(write: Encode): Encode {
  return (output, items, depth) => {
    if (!Array.isArray(items)) throw mismatch('an array', items)
    writeItems(output, items, depth, write)
  }
}

function entriesOf({ target }: Field, map: unknown, style: Style): JsonObject[] {
  const { fields, options } = target as Message
  // A file that spells out the entries also allows a list of them.
  if (Array.isArray(map) && options.length > 0) return map
  const isPlain = isRecord(map)
  if (!isPlain && !isMap(map)) throw mismatch('an object', map)
  const isBool = fields[0]!.type === 'bool'
  return (isPlain ? Object.keys(map) : [...map.keys()]).map((key) => {
    const value = isPlain ? map[key as string] : map.get(key)
    if (value === undefined || (value === null && !(style === 'json' && takesNull(fields[1]!))))
      throw InvalidValueError.within(String(key), mismatch('set', value))
    return {
      key: isBool && /^(true|false)$/.test(String(key)) ? String(key) === 'true' : key,
      value,
    }
  })
}

/** Returns a function that writes a tag and a value. */
function valueWriter(message: Message, field: Field, style: Style, writesZero: boolean): Encode {
  const { target, number } = field
  if (target?.kind !== 'message') {
    const tag = number * 8 + wireTypeOf(field)
    const write = scalarWriterOf(field, style)
    return (output, value) => {
      const start = output.length
      output.varint(tag)
      if (write(output, value) && !writesZero) output.length = start
    }
  }
  const isConverted = hasSpecialForm(target) && !isStructPart(message)
  const isGroup = isDelimited(field.history?.declared ?? field, message)
  let encode: Encode | undefined
  return (output, given, depth) => {
    encode ??= encoderOf(target, style)
    const value = isConverted ? plain(target, given, style, depth) : given
    output.varint(number * 8 + (isGroup ? GROUP_START : SIZED))
    const start = isGroup ? 0 : output.beginSized()
    encode(output, value, depth)
    if (isGroup) output.varint(number * 8 + GROUP_END)
    else output.endSized(start)
  }
}

function plain(message: Message, value: unknown, style: Style, depth: number): unknown {
  return fromStandardJson(message, value, style, (type, inner) => {
    const output = new ByteWriter()
    encoderOf(type, style)(output, plain(type, inner, style, depth + 1), depth + 1)
    return output.finish()
  })
}

/** Protobuf's JSON has numbers in strings, and so do the keys of an object. */
const numeric = (value: unknown): unknown =>
  typeof value === 'string' && NUMERIC.test(value) ? exactNumber(value) : value

function writeString(output: ByteWriter, value: unknown): boolean {
  const start = output.beginSized()
  output.text(expectText(value))
  output.endSized(start)
  return output.length === start
}

function writeBool(output: ByteWriter, value: unknown): boolean {
  if (typeof value !== 'boolean') throw mismatch('true or false', value)
  output.byte(value ? 1 : 0)
  return !value
}

const enumWriters = new WeakMap<Enum, WriteScalar>()

function enumWriterOf({ values }: Enum): WriteScalar {
  const numbers = new Map<unknown, number>(
    values.toReversed().map(({ name, number }) => [name, number]),
  )
  return (output, value) => {
    const named = numbers.get(value ?? 'NULL_VALUE')
    if (named === undefined && typeof value !== 'number') {
      throw mismatch(`one of ${values.slice(0, 20).map(({ name }) => name)}`, value)
    }
    const number = named ?? expectInteger(value, 32)
    output.varint(number)
    return number === 0
  }
}

export function scalarWriterOf({ type, target }: Field, style: Style): WriteScalar {
  if (target?.kind === 'enum') return enumWriters.getOrInsertComputed(target, enumWriterOf)
  if (type === 'string') return writeString
  if (type === 'bool') return writeBool
  if (type === 'bytes') {
    return (output, value) => {
      const bytes = expectBytes(value, style)
      output.varint(bytes.length)
      output.raw(bytes)
      return bytes.length === 0
    }
  }
  if (type === 'float' || type === 'double') {
    // A literal, unlike a part of the schema's text, is compared without reading its characters.
    const name = type === 'float' ? 'float' : 'double'
    return (output, value) => {
      const number = expectFloat(style === 'json' ? numeric(value) : value, name, style)
      if (name === 'float') output.float(number)
      else output.double(number)
      return Object.is(number, 0)
    }
  }
  const bits = type.endsWith('64') ? 64 : 32
  const [isSigned, isFixed, isZigzag] = [/^[si]/, /fixed/, /^sint/].map((one) => one.test(type))
  return (output, value) => {
    const integer = expectInteger(numeric(value), bits, isSigned)
    if (isFixed) output.fixed(integer, bits === 64 ? 8 : 4)
    else if (isZigzag) output.zigzag(integer)
    else output.varint(integer)
    return Number(integer) === 0
  }
}
