/**
 * Reads the fields of a message in one pass, if they are in the order of the schema, as nearly
 * every writer puts them. Each reader takes its field if that comes next. Anything else, such as an
 * unknown or a repeated occurrence, remains in the input for the caller.
 */
import { type ByteReader, ByteWriter } from '../bytes.ts'
import type { Data, ReadPart } from '../objects.ts'
import { put } from '../properties.ts'
import { type Field, SIZED } from './types.ts'
import { wireTypeOf } from './wire.ts'

/** Reads one value of a field. A value with a size is all that is left of the input. */
export type Convert = (input: ByteReader, depth: number) => unknown
export type ReadField = ReadPart['read']

/** Returns a function that moves past the tag if it comes next. */
function tagSkipper({ number }: Field, wireType: number): (input: ByteReader) => boolean {
  const output = new ByteWriter()
  output.varint(8 * number + wireType)
  const tag = output.finish()
  const [first, { length }] = [tag[0], tag]
  return (input) => {
    const { bytes, offset } = input
    if (offset + length > input.end || bytes[offset] !== first) return false
    for (let at = 1; at < length; at++) if (bytes[offset + at] !== tag[at]) return false
    input.offset = offset + length
    return true
  }
}

/** Limits the input to the value whose size comes next, and returns its former end. */
function enter(input: ByteReader): number {
  const { end } = input
  const start = input.skip(input.varint() as number)
  input.end = input.offset
  input.offset = start
  return end
}

const sized =
  (convert: Convert): Convert =>
  (input, depth) => {
    const outerEnd = enter(input)
    const { end } = input
    const value = convert(input, depth)
    input.offset = end
    input.end = outerEnd
    return value
  }

/** `oneof` has the members of the field's oneof, if it is in one. */
export function inOrderReader(
  field: Field,
  convert: Convert,
  absent: ReadField,
  oneof: readonly Field[],
): ReadField {
  const wireType = wireTypeOf(field)
  const skipsTag = tagSkipper(field, wireType)
  const read = wireType === SIZED ? sized(convert) : convert
  if (field.form === 'map') {
    return (input, depth) => {
      const entries: Data = {}
      while (skipsTag(input)) {
        const { key, value } = read(input, depth) as Data
        put(entries, key as string, value)
      }
      return entries
    }
  }
  if (field.label === 'repeated') {
    const skipsPackedTag = tagSkipper(field, SIZED)
    return (input, depth) => {
      const items: unknown[] = []
      while (skipsTag(input)) items.push(read(input, depth))
      if (!skipsPackedTag(input)) return items
      const outerEnd = enter(input)
      while (input.offset < input.end) items.push(convert(input, depth))
      input.end = outerEnd
      return items
    }
  }
  if (oneof.length < 2) {
    return (input, depth, frame, data) =>
      skipsTag(input) ? read(input, depth) : absent(input, depth, frame, data)
  }
  return (input, depth, frame, data) => {
    const { offset } = input
    if (!skipsTag(input)) return absent(input, depth, frame, data)
    if (!oneof.some(({ name }) => Object.hasOwn(data, name))) return read(input, depth)
    input.offset = offset
    return undefined
  }
}
