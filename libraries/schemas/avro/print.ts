/**
 * Prints an Avro schema with its attributes in the order of Avro's Java library, so that its GUID
 * is the same as in other registries. Unlike Parsing Canonical Form, it keeps docs and defaults.
 */
import { type JsonObject, parseJson, printJson } from '../json-text.ts'
import type { AvroSchema } from './parse.ts'
import { type AvroType, type NamedType, namespaceOf, shortName } from './types.ts'

/** Normalization sorts aliases and custom attributes. */
export function printAvro({ type: root, imported }: AvroSchema, isNormalized: boolean): string {
  const printed = new Set(imported)
  const sorted = <T>(json: T): T =>
    isNormalized && json !== undefined ? (parseJson(printJson(json, true)) as T) : json
  const listed = (names: readonly string[]) => {
    if (names.length === 0) return undefined
    return isNormalized ? names.toSorted() : names
  }
  const relative = (name: string, namespace: string) =>
    namespaceOf(name) === namespace ? shortName(name) : name

  const bodyOf = (type: NamedType): JsonObject => {
    if (type.kind === 'fixed') return { size: type.size }
    if (type.kind === 'enum') return { symbols: type.symbols, default: type.default }
    const fields = [...type.fields.values()].map((field) => ({
      name: field.name,
      type: jsonOf(field.type, namespaceOf(type.name)),
      doc: field.doc,
      default: sorted(field.default),
      order: field.order,
      aliases: listed(field.aliases),
      ...sorted(field.properties),
    }))
    return { fields }
  }

  const jsonOf = (type: AvroType, enclosing: string): unknown => {
    const properties = sorted(type.properties)
    if (type.kind === 'union') return type.branches.map((one) => jsonOf(one, enclosing))
    if ('items' in type) {
      const key = type.kind === 'array' ? 'items' : 'values'
      return { type: type.kind, [key]: jsonOf(type.items, enclosing), ...properties }
    }
    if (!('name' in type)) {
      return Object.keys(properties).length === 0 ? type.kind : { type: type.kind, ...properties }
    }
    if (printed.has(type)) return relative(type.name, enclosing)
    printed.add(type)
    const namespace = namespaceOf(type.name)
    const aliases = type.aliases.map((alias) =>
      namespace !== '' && !alias.includes('.') ? `.${alias}` : relative(alias, namespace),
    )
    return {
      type: type.kind === 'record' && type.isError ? 'error' : type.kind,
      name: shortName(type.name),
      namespace: namespace === enclosing ? undefined : namespace,
      doc: type.doc,
      ...bodyOf(type),
      ...properties,
      aliases: listed(aliases),
    }
  }
  return printJson(jsonOf(root, ''))
}
