/** Gives a version of an Avro schema the forms that its values had in earlier versions. */
import { isDeepStrictEqual } from 'node:util'
import { printJson } from '../json-text.ts'
import type { Differences } from '../schema.ts'
import { logicalTypeOf } from './logical-types.ts'
import {
  type AvroField,
  type AvroRecord,
  type AvroType,
  branchesOf,
  defaultedOf,
  type NamedType,
  nameOf,
  namesMatch,
} from './types.ts'
import { areConfusable, wrapperOf } from './unions.ts'

/**
 * Returns a type that writes the bytes of `type`. Whatever `earlier` has keeps its name, its
 * representation and its default.
 */
export const avroInFormOf = (
  type: AvroType,
  earlier: AvroType,
  differences: Differences,
): AvroType => new Merger(differences).merge(type, earlier, 'the value')

type Test<T> = (own: T, earlier: T) => boolean

/** Pairs each item with at most one earlier item. The first test takes precedence. */
function pair<T>(items: readonly T[], earlier: readonly T[], tests: readonly Test<T>[]) {
  const pairs = new Map<T, T>()
  const left = new Set(earlier)
  for (const test of tests) {
    for (const item of items.filter((one) => !pairs.has(one))) {
      for (const other of left) {
        if (!test(item, other)) continue
        pairs.set(item, other)
        left.delete(other)
        break
      }
    }
  }
  return { pairs, left: [...left] }
}

const isPlainText = (type: AvroType) =>
  (type.kind === 'string' || type.kind === 'bytes') &&
  logicalTypeOf(type.form ?? type) === undefined

const BRANCH_TESTS: readonly Test<AvroType>[] = [
  (a, b) => a.kind === b.kind && nameOf(a) === nameOf(b),
  (a, b) =>
    a.kind === b.kind &&
    'name' in a &&
    (namesMatch(a, b as NamedType) || namesMatch(b as NamedType, a)),
  (a, b) => isPlainText(a) && isPlainText(b),
]

const laterNamesOf = (field: AvroField) => field.history?.laterNames ?? []

const FIELD_TESTS: readonly Test<AvroField>[] = [
  (a, b) => a.name === b.name,
  (a, b) => b.aliases.includes(a.name),
  (a, b) => [b.name, ...laterNamesOf(b)].some((name) => a.aliases.includes(name)),
]

const representationOf = ({ kind, properties }: AvroType): string =>
  printJson([kind, properties['logicalType'], properties['scale']])

const distinct = (...names: readonly (readonly string[])[]) => [...new Set(names.flat())]

/** A float that replaces a double takes its form, so that the encoder does not round to it. */
function newBranch(branch: AvroType, earlier: AvroType): AvroType {
  const form = branch.kind === 'float' && branchesOf(earlier).find(({ kind }) => kind === 'double')
  return form ? { ...branch, form } : branch
}

const isNullIfOmitted = (field: AvroField): boolean =>
  field.history?.isNullIfOmitted ||
  (defaultedOf(field) === undefined && branchesOf(field.type).some(({ kind }) => kind === 'null'))

class Merger {
  /** A recursive type reaches the same pair again. */
  readonly #records = new Map<AvroType, Map<AvroType, AvroRecord>>()
  readonly #differences: Differences

  constructor(differences: Differences) {
    this.#differences = differences
  }

  /** `path` names the field that has the type. */
  merge(type: AvroType, earlier: AvroType, path: string): AvroType {
    const { pairs, left } = pair(branchesOf(type), branchesOf(earlier), BRANCH_TESTS)
    const wrappers = new Map<AvroType, string | undefined>()
    for (const branch of branchesOf(type)) {
      const old = pairs.get(branch)
      const isConfusable = () => branchesOf(earlier).some((one) => areConfusable(one, branch))
      const own = wrapperOf(type, branch)
      const wrapper = old ? wrapperOf(earlier, old) : isConfusable() ? nameOf(branch) : own
      const merged = old ? this.#branch(branch, old, path) : newBranch(branch, earlier)
      if (wrapper !== own || merged.form !== undefined) this.#differences.changed.add(path)
      wrappers.set(merged, wrapper)
    }
    for (const old of left) wrappers.set(old, wrapperOf(earlier, old))
    const branches = [...wrappers.keys()]
    if (type.kind !== 'union' && earlier.kind !== 'union' && left.length === 0) return branches[0]!
    return { kind: 'union', branches, properties: {}, history: { declared: type, wrappers } }
  }

  #branch(type: AvroType, earlier: AvroType, path: string): AvroType {
    if ('items' in type)
      return { ...type, items: this.merge(type.items, (earlier as typeof type).items, path) }
    const form = earlier.form ?? earlier
    const isSame = representationOf(type) === representationOf(form)
    if (!('name' in type)) return isSame ? { ...type } : { ...type, form }
    const old = earlier as NamedType
    const aliases = distinct(type.aliases, [old.name], old.aliases)
    if (type.kind === 'record') return this.#record(type, old as AvroRecord, aliases)
    if (type.kind === 'fixed') return { ...type, aliases, ...(!isSame && { form }) }
    const { symbols } = old as typeof type
    if (symbols.some((one) => !type.indexes.has(one))) this.#differences.narrowed.add(path)
    return { ...type, aliases }
  }

  #record(type: AvroRecord, earlier: AvroRecord, aliases: readonly string[]): AvroRecord {
    const known = this.#records.get(type) ?? new Map<AvroType, AvroRecord>()
    if (known.has(earlier)) return known.get(earlier)!
    const record: AvroRecord = { ...type, aliases, fields: new Map() }
    this.#records.set(type, known.set(earlier, record))
    const own = [...type.fields.values()]
    const { pairs, left } = pair(own, [...earlier.fields.values()], FIELD_TESTS)
    const alone = (field: AvroField, declared: AvroField | undefined): AvroField => {
      const history = { laterNames: [], ...field.history, declared, defaulted: defaultedOf(field) }
      return { ...field, history }
    }
    const fields = own.map((field) =>
      pairs.has(field) ? this.#field(field, pairs.get(field)!, type) : alone(field, field),
    )
    for (const { name } of left) this.#differences.narrowed.add(`${type.name}.${name}`)
    for (const field of [...fields, ...left.map((one) => alone(one, undefined))]) {
      record.fields.set(field.name, field)
    }
    return record
  }

  #field(declared: AvroField, earlier: AvroField, record: AvroRecord): AvroField {
    const path = `${record.name}.${declared.name}`
    const { name } = earlier
    const laterNames = distinct(
      laterNamesOf(earlier),
      declared.name === name ? [] : [declared.name],
    )
    const defaulted = defaultedOf(earlier) ?? defaultedOf(declared)
    const isNull = isNullIfOmitted(earlier)
    const hasOtherDefault =
      declared.default !== undefined &&
      !isDeepStrictEqual(declared.default, isNull ? null : defaulted!.default)
    if (declared.name !== name || hasOtherDefault) this.#differences.changed.add(path)
    return {
      ...declared,
      name,
      type: this.merge(declared.type, earlier.type, path),
      aliases: distinct(laterNames, earlier.aliases, declared.aliases),
      history: { declared, defaulted, laterNames, isNullIfOmitted: isNull },
    }
  }
}
