/**
 * Compiles the decoder of a Protobuf message, for one version of its writer.
 *
 * Fields may come in any order and may repeat, so a message is decoded in two passes. The first
 * checks the tags, and notes where the values of each field are. The second converts the values in
 * the order of the schema. One pass suffices for a message that is in that order.
 */
import { ByteReader, floatIn, narrowed, VARINT_BYTES_MAX } from '../bytes.ts'
import { type Data, objectReader, type ReadObject, type ReadPart } from '../objects.ts'
import { hide, put } from '../properties.ts'
import type { Style } from '../schema.ts'
import { Typed } from '../typed.ts'
import { type Convert, inOrderReader, type ReadField } from './in-order.ts'
import { hasSpecialForm, isStructPart, toStandardJson } from './standard-json.ts'
import {
  camelCase,
  FIXED_64,
  type Field,
  fieldOf,
  GROUP_START,
  hasPresence,
  integerToken,
  isInteger,
  type Message,
  optionOf,
  SIZED,
  unquoted,
  VARINT,
} from './types.ts'
import {
  DEPTH_MAX,
  type Fit,
  fitOf,
  isPackedAs,
  readTag,
  scalarOf,
  scalarReaderOf,
  skipGroup,
  skipValue,
  wireFieldsOf,
  wireTypeOf,
} from './wire.ts'

const JSON_VALUE = 'google.protobuf.Value'
const NOTHING = Buffer.alloc(0)
const ZEROS = Buffer.alloc(8)
/** Fields with lower numbers are found in an array. */
const LOW_NUMBERS = 32
/**
 * After a message that is out of order, its decoder uses two passes for this many records. Trying
 * again within the record would read nested messages exponentially often.
 */
const TWO_PASS_RECORDS = 64

/**
 * The notes of the first pass, in a stack that has a frame for each open message. A frame has a
 * mark for each field, then the member that is set in each oneof, and then further marks. A mark
 * has the start and the end of a value, and the next mark of its field or 0. The start is 0 if the
 * field is absent. Decoding calls no code of the program, so all decoders can share the stack.
 */
const INITIAL_NOTES = new Int32Array(8192)
const stack = { notes: INITIAL_NOTES, top: 1, recordCount: 0 }
const [START, END, NEXT, MARK_SIZE] = [0, 1, 2, 3]
/** The first mark of a field also has the place of the last one. */
const [LAST, HEAD_SIZE] = [3, 4]

function reserve(count: number): number {
  const at = stack.top
  stack.top = at + count
  if (stack.top > stack.notes.length) {
    const larger = new Int32Array(2 * stack.top)
    larger.set(stack.notes)
    stack.notes = larger
  }
  return at
}

function addMark(head: number, start: number, end: number): void {
  const mark = stack.notes[head + START] === 0 ? head : appendMark(head)
  const { notes } = stack
  notes[mark + START] = start
  notes[mark + END] = end
  notes[mark + NEXT] = 0
  notes[head + LAST] = mark
}

function appendMark(head: number): number {
  const mark = reserve(MARK_SIZE)
  stack.notes[stack.notes[head + LAST]! + NEXT] = mark
  return mark
}

/** Returns 0 if the field is absent. */
const firstMark = (head: number): number => (stack.notes[head + START] === 0 ? 0 : head)

/** Limits the input to the value of a mark. */
function focus(input: ByteReader, mark: number): ByteReader {
  input.offset = stack.notes[mark + START]!
  input.end = stack.notes[mark + END]!
  return input
}

function marksOf(head: number): number[] {
  const marks: number[] = []
  for (let mark = firstMark(head); mark !== 0; mark = stack.notes[mark + NEXT]!) marks.push(mark)
  return marks
}

/** The places of a field in a frame. */
interface Slot {
  readonly field: Field
  readonly wireType: number
  readonly head: number
  /** This is 0 for a field outside a oneof. */
  readonly oneof: number
}

export class MessageDecoder {
  static readonly #known = {
    native: new WeakMap<Message, WeakMap<Message, MessageDecoder>>(),
    json: new WeakMap<Message, WeakMap<Message, MessageDecoder>>(),
  }

  readonly #slots = new Map<number, Slot>()
  readonly #lowSlots: readonly (Slot | undefined)[]
  readonly #fieldCount: number
  readonly #headerSize: number
  readonly #build: ReadObject
  readonly #readInOrder: ReadObject | undefined
  /** The value of `stack.recordCount` from which one pass is tried again. */
  #inOrderFrom = 0

  /** `writer` is the version of the message with which the bytes were written. */
  static of(message: Message, style: Style, writer: Message): MessageDecoder {
    return MessageDecoder.#known[style]
      .getOrInsertComputed(message, () => new WeakMap())
      .getOrInsertComputed(writer, () => new MessageDecoder(message, style, writer))
  }

  private constructor(message: Message, style: Style, writer: Message) {
    const fields = [...message.fields, ...((style === 'json' && message.added) || [])]
    const oneofs = new Map<string, number>()
    const placeOf = (oneof: string) =>
      oneofs.getOrInsert(oneof, HEAD_SIZE * fields.length + oneofs.size)
    const byOneof = Map.groupBy(fields, ({ oneof }) => oneof)
    const parts = fields.map((field, at) => {
      const oneof = field.oneof === undefined ? 0 : placeOf(field.oneof)
      this.#slots.getOrInsert(field.number, {
        field,
        wireType: wireTypeOf(field),
        head: HEAD_SIZE * at,
        oneof,
      })
      const written = (writer !== message && fieldOf(writer, field.number)) || field
      const members = field.oneof === undefined ? [] : byOneof.get(field.oneof)!
      return partOf(message, field, written, style, HEAD_SIZE * at, members)
    })
    const lowCount = fields.reduce(
      (max, { number }) => Math.max(max, Math.min(number + 1, LOW_NUMBERS)),
      0,
    )
    this.#lowSlots = Array.from({ length: lowCount }, (_, number) => this.#slots.get(number))
    this.#fieldCount = fields.length
    this.#headerSize = HEAD_SIZE * fields.length + oneofs.size
    this.#build = objectReader(parts)
    if (parts.every(({ inOrder }) => inOrder !== undefined))
      this.#readInOrder = objectReader(parts.map((one) => ({ ...one, read: one.inOrder! })))
  }

  /** Skips unknown fields. An absent field is left out if it has presence, or else is zero. */
  decode(bytes: Buffer, start: number, depth: number): Data {
    const { top } = stack
    if (depth === 0) stack.recordCount++
    try {
      return this.read(new ByteReader(bytes, start), depth)
    } finally {
      stack.top = top
      if (top === 1) stack.notes = INITIAL_NOTES
    }
  }

  /** Reads what is left of the input. It must be called from within `decode`. */
  read(input: ByteReader, depth: number): Data {
    if (depth > DEPTH_MAX) throw new Error(`the data has more than ${DEPTH_MAX} levels`)
    const { offset, end } = input
    if (this.#readInOrder !== undefined && stack.recordCount >= this.#inOrderFrom) {
      const { top } = stack
      try {
        const data = this.#readInOrder(input, depth + 1)
        if (input.offset === end || this.#skipsUnknown(input)) return data
      } catch {
        // The two passes report the error, unless a later occurrence replaces the bad value.
      }
      this.#inOrderFrom = stack.recordCount + TWO_PASS_RECORDS
      stack.top = top
      input.offset = offset
      input.end = end
    }
    return this.#readInAnyOrder(input, depth)
  }

  /** Whether only unknown fields are left, such as those that a later version has appended. */
  #skipsUnknown(input: ByteReader): boolean {
    while (input.offset < input.end) {
      const tag = readTag(input)
      if (this.#slots.has(tag >>> 3)) return false
      skipValue(input, tag & 7)
    }
    return true
  }

  #readInAnyOrder(input: ByteReader, depth: number): Data {
    const frame = reserve(this.#headerSize)
    const { notes, top } = stack
    let at = frame
    for (let left = this.#fieldCount; left > 0; left--, at += HEAD_SIZE) notes[at + START] = 0
    for (; at < top; at++) notes[at] = 0
    this.#scan(input, frame)
    const data = this.#build(input, depth + 1, frame)
    stack.top = frame
    return data
  }

  #scan(input: ByteReader, frame: number): void {
    const { bytes, end: limit } = input
    const lowSlots = this.#lowSlots
    for (let at = input.offset; at < limit;) {
      let tag = bytes[at]!
      let start = at + 1
      let end = tag >= 8 && tag < 0x80 && start < limit ? usualEnd(bytes, tag & 7, start, limit) : 0
      if (end > 0 && end <= limit) {
        if ((tag & 7) === SIZED) start++
        at = end
      } else {
        input.offset = at
        tag = readTag(input) | 0
        start = (tag & 7) === GROUP_START ? input.offset : skipValue(input, tag & 7)
        end = (tag & 7) === GROUP_START ? skipGroup(input) : input.offset
        at = input.offset
      }
      const number = tag >>> 3
      const wireType = tag & 7
      const slot = number < lowSlots.length ? lowSlots[number] : this.#slots.get(number)
      if (slot === undefined) continue
      if (slot.oneof !== 0) choose(slot, frame)
      if (wireType === slot.wireType) addMark(frame + slot.head, start, end)
      else {
        input.offset = at
        addOtherMarks(input, slot, frame + slot.head, wireType, start, end)
      }
    }
  }
}

/** A shortcut for `skipValue`, which returns the end of the value, or else 0. */
function usualEnd(bytes: Buffer, wireType: number, start: number, limit: number): number {
  if (wireType === SIZED) return bytes[start]! < 0x80 ? start + 1 + bytes[start]! : 0
  if (wireType !== VARINT) return wireType === FIXED_64 ? start + 8 : 0
  let last = start
  while (last < limit && bytes[last]! >= 0x80) last++
  return last - start < VARINT_BYTES_MAX ? last + 1 : 0
}

/** If a oneof has several members set, the last one wins. */
function choose({ head, oneof }: Slot, frame: number): void {
  const { notes } = stack
  const before = notes[frame + oneof]! - 1
  if (before >= 0 && before !== head) notes[frame + before + START] = 0
  notes[frame + oneof] = head + 1
}

/** Notes a group, or the values of a packed field. */
function addOtherMarks(
  input: ByteReader,
  slot: Slot,
  head: number,
  wireType: number,
  start: number,
  end: number,
): void {
  const { offset: next, end: limit } = input
  try {
    if (!isPackedAs(slot.field, wireType, slot.wireType)) addMark(head, start, end)
    else {
      input.offset = start
      input.end = end
      while (input.offset < end) addMark(head, skipValue(input, slot.wireType), input.offset)
      input.end = limit
    }
  } catch (error) {
    // If the rest is not Protobuf at all, that is the better explanation.
    wireFieldsOf(input.bytes.subarray(next, limit))
    throw error
  }
}

export const decodeProtobuf = (bytes: Buffer, message: Message, style: Style, depth = 0): unknown =>
  MessageDecoder.of(message, style, message).decode(bytes, 0, depth)

export function zeroOf(field: Field, style: Style, depth: number): unknown {
  const { target } = field
  if (target?.kind === 'message') return decodeProtobuf(NOTHING, target, style, depth)
  return scalarOf(field, wireTypeOf(field) === SIZED ? NOTHING : ZEROS, style)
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

function converterOf(message: Message, field: Field, written: Field, style: Style): Convert {
  const { target } = field
  if (target?.kind !== 'message') return scalarReaderOf(field, style)
  const source = written.target?.kind === 'message' ? written.target : target
  let decoder: MessageDecoder | undefined
  const convert: Convert = (input, depth) => {
    decoder ??= MessageDecoder.of(target, style, source)
    return decoder.read(input, depth)
  }
  if (style === 'native' || isStructPart(message) || !hasSpecialForm(target)) return convert
  return (input, depth) => standard(target, convert(input, depth), depth)
}

function partOf(
  message: Message,
  field: Field,
  written: Field,
  style: Style,
  head: number,
  oneof: readonly Field[],
): ReadPart & { readonly inOrder?: ReadField | undefined } {
  const isValue = style === 'json' && message.fullName === JSON_VALUE
  const name = isValue ? camelCase(field.name) : field.name
  const convert = converterOf(message, field, written, style)
  const isList = field.label === 'repeated'
  const hasZero = isList || message.isMapEntry || !hasPresence(field, message)
  let absent: ReadField = () => undefined
  let read: ReadField
  if (isList) read = (field.form === 'map' ? mapReader : listReader)(head, convert)
  else {
    absent = hasZero
      ? zeroReader(field, style, convert)
      : defaultReader(message, field, style, name)
    read = (field.target?.kind === 'message' ? messageReader : lastReader)(head, convert, absent)
  }
  const fit = fitOf(message, field, written)
  if (fit !== undefined) read = fitting(head, fit, read)
  if (field.extendee !== undefined)
    return { name: undefined, isOptional: true, read: extensionReader(head, name, read) }
  if (fit !== undefined || isValue) return { name, isOptional: !hasZero, read }
  return { name, isOptional: !hasZero, read, inOrder: inOrderReader(field, convert, absent, oneof) }
}

/** The last occurrence of a field applies, unless its value is a message. */
const lastReader =
  (head: number, convert: Convert, absent: ReadField): ReadField =>
  (input, depth, frame, data) => {
    const { notes } = stack
    if (notes[frame + head + START] === 0) return absent(input, depth, frame, data)
    return convert(focus(input, notes[frame + head + LAST]!), depth)
  }

/** The occurrences of a message are merged. */
const messageReader =
  (head: number, convert: Convert, absent: ReadField): ReadField =>
  (input, depth, frame, data) => {
    const first = firstMark(frame + head)
    if (first === 0) return absent(input, depth, frame, data)
    const isSplit = stack.notes[first + NEXT] !== 0
    return convert(isSplit ? concatenated(input, first) : focus(input, first), depth)
  }

const concatenated = (input: ByteReader, first: number): ByteReader =>
  new ByteReader(
    Buffer.concat(marksOf(first).map((mark) => focus(input, mark).take(input.leftBytes))),
  )

const listReader =
  (head: number, convert: Convert): ReadField =>
  (input, depth, frame) => {
    const items: unknown[] = []
    for (let mark = firstMark(frame + head); mark !== 0; mark = stack.notes[mark + NEXT]!) {
      items.push(convert(focus(input, mark), depth))
    }
    return items
  }

const mapReader =
  (head: number, convert: Convert): ReadField =>
  (input, depth, frame) => {
    const entries: Data = {}
    for (let mark = firstMark(frame + head); mark !== 0; mark = stack.notes[mark + NEXT]!) {
      const { key, value } = convert(focus(input, mark), depth) as Data
      put(entries, key as string, value)
    }
    return entries
  }

const fitting =
  (head: number, fit: Fit, read: ReadField): ReadField =>
  (input, depth, frame, data) => {
    const marks = marksOf(frame + head)
    fit.checkCount(marks.length)
    for (const mark of marks) fit.checkValue(focus(input, mark))
    return read(input, depth, frame, data)
  }

/** An extension has one name in each notation. */
const extensionReader =
  (head: number, name: string, read: ReadField): ReadField =>
  (input, depth, frame, data) => {
    const value = read(input, depth, frame, data)
    if (value === undefined) return
    put(data, name, new Typed(undefined, value))
    if (firstMark(frame + head) !== 0) put(data, `[${name.slice(1)}]`, new Typed(value, undefined))
  }

function zeroReader(field: Field, style: Style, convert: Convert): ReadField {
  if (field.target?.kind === 'message' && style === 'json') {
    return (_, depth) => new Typed(convert(new ByteReader(NOTHING), depth), null)
  }
  if (field.target?.kind === 'message' || field.type === 'bytes') {
    return (_, depth) => zeroOf(field, style, depth)
  }
  const zero = zeroOf(field, style, 0)
  return () => zero
}

/** The default of an absent field is not part of the data, so it is not written back. */
function defaultReader(message: Message, field: Field, style: Style, name: string): ReadField {
  if (field.target?.kind !== 'message' && field.oneof === undefined) {
    if (style === 'native' && optionOf(field.options, 'default') !== undefined) {
      const get = () => defaultOf(field, style)
      return (_input, _depth, _frame, data) => hide(data, name, get)
    }
    if (style === 'json' && message.file!.syntax !== 'proto3' && field.label !== 'required') {
      return () => new Typed(undefined, defaultOf(field, style))
    }
  }
  return () => undefined
}

function standard(message: Message, data: unknown, depth: number): unknown {
  return toStandardJson(message, data as Data, (type, bytes) =>
    standard(type, decodeProtobuf(bytes, type, 'json', depth + 1), depth + 1),
  )
}
