/**
 * Merges the compatible versions of a subject, for the commands, whose users name no schema.
 *
 * A codec needs `schema` or `version` instead. With the latest version, an unchanged program would
 * read other names after a restart, and a merge cannot tell which field a reused name means.
 *
 * Invariant: a new compatible version only adds names to those that SQL knows, and never changes
 * the bytes of a key that could be written before.
 */
import { ByteWriter } from './bytes.ts'
import type { ParsedSchema, ValueOptions } from './formats.ts'
import { ID_MAGIC } from './framing.ts'
import { Differences, InvalidValueError } from './schema.ts'

/** A schema with which records are written. */
export interface WriterSchema {
  readonly id: number
  readonly schema: ParsedSchema
}

const ROLES = { reader: 'one', writer: 'the other', isReaderNew: true, isLenient: true }

/** Whether either version can read the data of the other. */
export const areCompatible = (a: ParsedSchema, b: ParsedSchema): boolean =>
  a.format === b.format &&
  (a.problemsReading(b, ROLES).length === 0 || b.problemsReading(a, ROLES).length === 0)

/** Whether the JSON of each record of `earlier` is valid in `later`, and means the same there. */
export function takesJsonOf(later: ParsedSchema, earlier: ParsedSchema): boolean {
  if (later.format !== earlier.format) return false
  if (later.problemsReading(earlier, { ...ROLES, isLenient: false }).length > 0) return false
  const differences = new Differences()
  later.inFormOf(earlier, differences)
  return differences.changed.size + differences.narrowed.size === 0
}

/** Returns the full name of a Protobuf message, whose name may lack the package. */
export function fullNameIn(
  versions: readonly Pick<WriterSchema, 'schema'>[],
  name: string,
): string | undefined {
  const types = versions.flatMap(({ schema }) => schema.types)
  // A nested message needs the names of those around it, or a later version could take its name.
  const shortestFirst = types.filter(
    (one) =>
      `.${one}`.endsWith(`.${name}`) && !types.includes(`.${one}`.slice(1, -name.length - 1)),
  )
  return shortestFirst.sort((a, b) => a.length - b.length)[0]
}

/** The writer that `serialize` reuses, unless a large record has made it grow. */
let idle: ByteWriter | undefined
const REUSED_BYTES_MAX = 256 * 1024

/** Returns a key or value in Confluent's wire format. Throws InvalidValueError. */
export function serialize(
  { id, schema }: WriterSchema,
  value: unknown,
  options: ValueOptions,
): Buffer {
  // A getter or a `toJSON` of the value may encode another record, which must not share the writer.
  const output = idle ?? new ByteWriter()
  idle = undefined
  output.byte(ID_MAGIC)
  output.int32BigEndian(id)
  schema.encode(output, value, options)
  const bytes = output.drain()
  if (bytes.length <= REUSED_BYTES_MAX) idle = output
  return bytes
}

/** Writes a key with the oldest version that can hold it. Throws the newest version's error. */
export function serializeKey(
  versions: readonly WriterSchema[],
  key: unknown,
  options: ValueOptions,
): Buffer {
  for (const version of versions.slice(0, -1)) {
    try {
      return serialize(version, key, options)
    } catch (error) {
      // An earlier version may also be unusable, for example because of a pattern.
      if ((error as InvalidValueError).isAmbiguous) throw error
    }
  }
  try {
    return serialize(versions.at(-1)!, key, options)
  } catch (error) {
    if (error instanceof InvalidValueError && !error.isAmbiguous && versions.length > 1)
      error.message += ' (in the latest version; no earlier one fits either)'
    throw error
  }
}

/** Returns the names and forms of all versions, and each version as it writes values of those. */
export function merged(versions: readonly WriterSchema[]): {
  readonly forms: ParsedSchema
  readonly writers: WriterSchema[]
} {
  const forms = versions.map(({ schema }) => schema).reduce((earlier, one) => one.inFormOf(earlier))
  const writers = versions.map(({ id, schema: declared }, at): WriterSchema => {
    let schema = at === versions.length - 1 ? forms : undefined
    return {
      id,
      get schema() {
        schema ??= declared.inFormOf(forms)
        return schema
      },
    }
  })
  return { forms, writers }
}
