/**
 * The message indexes of Confluent's wire format, with which a record names a message of its
 * schema: the position of a message in the file, then that of a message nested in it, and so on.
 *
 * A map field implicitly declares a nested message for its entries. Confluent's Python serializer
 * counts that message and its JavaScript serializer skips it, and a record does not say which.
 *
 * Invariant: indexes resolve to the message that their writer meant, or else to an error.
 */
import { ByteReader, type ByteWriter } from '../bytes.ts'
import { InvalidSchemaError, type MapEntries } from '../schema.ts'
import { type Message, optionOf, type ProtoFile, type Scope } from './types.ts'

/** An entry that no map field uses still has its place in the numbering. */
export const isEntry = (message: Message): boolean =>
  message.isMapEntry || optionOf(message.options, 'map_entry') === 'true'

const numbered = ({ messages }: Scope, mapEntries: MapEntries): readonly Message[] =>
  mapEntries === 'counted' ? messages : messages.filter((message) => !isEntry(message))

/** Reads the indexes at the front of a payload. */
export function readIndexes(input: ByteReader): number[] {
  const indexes: number[] = []
  for (let left = Number(input.zigzag()); left > 0; left--) indexes.push(Number(input.zigzag()))
  return indexes.length === 0 ? [0] : indexes
}

export function afterIndexes(payload: Buffer): Buffer {
  const input = new ByteReader(payload)
  readIndexes(input)
  return input.take(input.leftBytes)
}

/** Returns the message with this name, which may lack the package. The default is the first. */
export const messageNamed = (file: ProtoFile, name: string | undefined): Message =>
  pathTo(file, name).at(-1)!

/**
 * Writes the indexes of a message. Without `mapEntries`, the entries are skipped, and indexes that
 * `messageAt` could not resolve throw InvalidSchemaError.
 */
export function writeIndexes(
  output: ByteWriter,
  file: ProtoFile,
  name: string | undefined,
  mapEntries: MapEntries | undefined,
): void {
  const indexes = pathTo(file, name).map((message, depth, path) =>
    numbered(path[depth - 1] ?? file, mapEntries ?? 'skipped').indexOf(message),
  )
  messageAt(file, indexes, mapEntries)
  // The first message is abbreviated as an empty list.
  const written = indexes.length === 1 && indexes[0] === 0 ? [] : indexes
  for (const number of [written.length, ...written]) output.zigzag(number)
}

/**
 * Returns the message with these indexes. `mapEntries` is needed only if the two numberings give
 * different messages. Throws InvalidSchemaError.
 */
export function messageAt(
  file: ProtoFile,
  indexes: readonly number[],
  mapEntries: MapEntries | undefined,
): Message {
  const counted = follow(file, indexes, 'counted')
  const skipped = follow(file, indexes, 'skipped')
  if (counted === undefined || skipped === undefined || counted === skipped) {
    const only = counted ?? skipped
    if (only !== undefined) return only
    throw new InvalidSchemaError(`the schema has no message with the indexes [${indexes}]`)
  }
  if (mapEntries !== undefined) return mapEntries === 'counted' ? counted : skipped
  throw new InvalidSchemaError(
    `the message indexes [${indexes}] are ambiguous; set mapEntries in a codec, or --map-entries ` +
      `in a command, to "counted" for ${counted.fullName} (as Confluent's Python ` +
      `serializer writes) or "skipped" for ${skipped.fullName}`,
  )
}

function follow(file: ProtoFile, indexes: readonly number[], mapEntries: MapEntries) {
  let found: Message | undefined
  for (const index of indexes) {
    found = numbered(found ?? file, mapEntries)[index]
    if (found === undefined || isEntry(found)) return undefined
  }
  return found
}

/** Returns the messages that enclose a message, outermost first, and then the message itself. */
function pathTo(file: ProtoFile, name: string | undefined): Message[] {
  const prefix = `${file.package}.`
  const parts = (name?.startsWith(prefix) ? name.slice(prefix.length) : name)?.split('.')
  let scope: Scope = file
  return (parts ?? [file.messages[0]?.name]).map((part) => {
    const found = scope.messages.find((message) => message.name === part && !isEntry(message))
    if (found === undefined) {
      throw new InvalidSchemaError(`the schema has no message ${name ?? ''}`.trim())
    }
    scope = found
    return found
  })
}
