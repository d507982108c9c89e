/**
 * Reads and writes with the compatible versions of a subject, for users who name no schema.
 *
 * Invariant: a new compatible version only adds to what is read, and never changes the bytes of a
 * key that could be written before.
 */
import { ByteWriter } from './bytes.ts'
import type { ParsedSchema, ValueOptions } from './formats.ts'
import { idFrame, type Part } from './framing.ts'
import { Differences, InvalidValueError } from './schema.ts'

/** A schema with which records are written. */
export interface WriterSchema {
  readonly id: number
  readonly schema: ParsedSchema
  /** The subject has several versions, and its registry does not say which one programs use. */
  readonly isUnstable?: boolean
  /** A soft-deleted version still writes keys, whose bytes must not change, but no values. */
  readonly isDeleted?: boolean | undefined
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
export function fullNameIn(versions: readonly WriterSchema[], name: string): string | undefined {
  const types = versions.flatMap(({ schema }) => schema.types)
  // A nested message needs the names of those around it, or a later version could take its name.
  const shortestFirst = types.filter(
    (one) =>
      `.${one}`.endsWith(`.${name}`) && !types.includes(`.${one}`.slice(1, -name.length - 1)),
  )
  return shortestFirst.sort((a, b) => a.length - b.length)[0]
}

/**
 * Returns a key or value in Confluent's wire format. A value is written with the newest version
 * that can hold it, and a key with the oldest. An earlier JSON Schema would only validate less, so
 * a JSON value needs the newest. Throws the newest version's InvalidValueError.
 */
export function serialize(
  versions: readonly WriterSchema[],
  part: Part,
  value: unknown,
  options: ValueOptions,
): Buffer {
  const last = versions.length - 1
  let failure: unknown
  for (let tried = 0; tried <= last; tried++) {
    const at = part === 'key' ? tried : last - tried
    if (part === 'value' && at < last && versions[at]!.isDeleted) continue
    try {
      const output = new ByteWriter()
      output.raw(idFrame(versions[at]!.id))
      versions[at]!.schema.encode(output, value, options)
      return output.finish()
    } catch (error) {
      // An earlier version may also be unusable, for example because of a pattern.
      if (at === last && !(error instanceof InvalidValueError)) throw error
      if (at === last) failure = error
      const isFinal = part === 'value' && versions[at]!.schema.format === 'JSON'
      if (isFinal || (error as InvalidValueError).isAmbiguous) throw error
    }
  }
  if (last > 0) (failure as Error).message += ' (in the latest version; no earlier one fits either)'
  throw failure
}

/** Returns the schema that reads all versions, and each version as it writes the values of that. */
export function merged(versions: readonly WriterSchema[]) {
  const schemas = versions.map(({ schema }) => schema)
  const differences = new Differences()
  const reader = schemas.reduce((earlier, one, at) =>
    one.inFormOf(earlier, at === schemas.length - 1 ? differences : undefined),
  )
  const writers = versions.map(({ id, isDeleted, schema: declared }, at): WriterSchema => {
    let schema = at === versions.length - 1 ? reader : undefined
    return {
      id,
      isDeleted,
      get schema() {
        schema ??= declared.inFormOf(reader)
        return schema
      },
    }
  })
  return { reader, writers, changed: [...differences.changed] }
}
