/** Decides whether one Avro schema can read the data of another, by Avro's resolution rules. */
import { PairMemo } from '../pair-memo.ts'
import type { Incompatibility, Roles } from '../schema.ts'
import {
  type AvroEnum,
  type AvroRecord,
  type AvroType,
  describe,
  isPromotable,
  type NamedType,
  nameOf,
  namesMatch,
  shortName,
  writerFieldOf,
} from './types.ts'

export function avroProblems(reader: AvroType, writer: AvroType, roles: Roles): Incompatibility[] {
  const path = 'name' in reader ? shortName(reader.name) : '(root)'
  return new Checker(roles).check(reader, writer, path)
}

class Checker {
  readonly #roles: Roles
  readonly #memo = new PairMemo<AvroType>()

  constructor(roles: Roles) {
    this.#roles = roles
  }

  check(reader: AvroType, writer: AvroType, path: string): Incompatibility[] {
    return this.#memo.of(reader, writer, () => this.#compare(reader, writer, path))
  }

  #compare(reader: AvroType, writer: AvroType, path: string): Incompatibility[] {
    if (writer.kind === 'union')
      return writer.branches.flatMap((one) => this.check(reader, one, path))
    if (reader.kind === 'union') return this.#branch(reader.branches, writer, path)
    const roles = this.#roles
    if (reader.kind !== writer.kind) {
      if (isPromotable(reader, writer)) return []
      const problem =
        `${roles.reader} has type ${describe(reader)}, which cannot read type ` +
        `${describe(writer)} of ${roles.writer}`
      const advice =
        roles.isReaderNew && writer.kind === 'null'
          ? 'keep "null" in the union'
          : 'keep the old type, and add a field with a default for the new type'
      return [{ rule: 'TYPE_MISMATCH', path, problem, advice }]
    }
    if ('items' in reader) {
      return this.check(reader.items, (writer as typeof reader).items, `${path}[]`)
    }
    if (!('name' in reader)) return []
    const found = this.#names(reader, writer as NamedType, path)
    if (reader.kind === 'record') return found.concat(this.#fields(reader, writer as never, path))
    if (reader.kind === 'enum') return found.concat(this.#symbols(reader, writer as never, path))
    const { size } = writer as typeof reader
    if (size === reader.size) return found
    const problem = `the size is ${reader.size} in ${roles.reader} and ${size} in ${roles.writer}`
    return [...found, { rule: 'FIXED_SIZE_MISMATCH', path, problem, advice: 'keep the old size' }]
  }

  #branch(branches: readonly AvroType[], writer: AvroType, path: string): Incompatibility[] {
    // A branch with another name cannot match, and comparing its fields would only cost time.
    const candidates = branches.filter((one) => {
      if (one.kind !== writer.kind) return isPromotable(one, writer)
      return !('name' in one) || namesMatch(one, writer as NamedType)
    })
    const results = candidates.map((one) => this.check(one, writer, path))
    if (results.length > 0) return results.find(({ length }) => length === 0) ?? results[0]!
    const roles = this.#roles
    const name = nameOf(writer)
    const problem = `the union of ${roles.reader} has no branch for type ${name} of ${roles.writer}`
    const advice = roles.isReaderNew
      ? `add ${name} to the union`
      : `put ${name} into a new field with a default instead`
    return [{ rule: 'MISSING_UNION_BRANCH', path, problem, advice }]
  }

  #names(reader: NamedType, writer: NamedType, path: string): Incompatibility[] {
    if (namesMatch(reader, writer)) return []
    const roles = this.#roles
    const problem =
      `the ${reader.kind} is named ${reader.name} in ${roles.reader} and ${writer.name} in ` +
      roles.writer
    const advice = roles.isReaderNew
      ? `keep the old name, or add "aliases": ["${writer.name}"]`
      : 'keep the old name'
    return [{ rule: 'NAME_MISMATCH', path, problem, advice }]
  }

  #symbols(reader: AvroEnum, writer: AvroEnum, path: string): Incompatibility[] {
    const missing = writer.symbols.filter((symbol) => !reader.indexes.has(symbol))
    if (missing.length === 0 || reader.default !== undefined) return []
    const roles = this.#roles
    const symbols = missing.slice(0, 10).join(', ')
    const problem = `the enum of ${roles.reader} lacks the symbols ${symbols} of ${roles.writer}`
    const advice = roles.isReaderNew
      ? 'keep the symbols, or give the enum a "default"'
      : 'first register a version in which the enum has a "default"'
    return [{ rule: 'MISSING_ENUM_SYMBOLS', path, problem, advice }]
  }

  #fields(reader: AvroRecord, writer: AvroRecord, path: string): Incompatibility[] {
    const roles = this.#roles
    return [...reader.fields.values()].flatMap((field) => {
      const at = `${path}.${field.name}`
      const written = writerFieldOf(field, writer)
      if (written !== undefined) return this.check(field.type, written.type, at)
      if (field.default !== undefined) return []
      const where = `in ${roles.reader}, and is missing in ${roles.writer}`
      const problem = `the field ${field.name} has no default ${where}`
      const advice = roles.isReaderNew
        ? 'give the field a "default", or list its old name in "aliases" if it was renamed'
        : 'keep the field, or first register a version in which it has a "default"'
      return [{ rule: 'READER_FIELD_MISSING_DEFAULT_VALUE', path: at, problem, advice }]
    })
  }
}
