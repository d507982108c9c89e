/** Parses an Avro schema by the rules of specification 1.12. */
import { messageOf } from '../../../base/errors.ts'
import {
  integerOf,
  isObject,
  type JsonObject,
  numberOf,
  parseJson,
  schemaJson,
} from '../json-text.ts'
import { own } from '../properties.ts'
import { type Import, InvalidSchemaError, shown } from '../schema.ts'
import {
  type AvroField,
  type AvroRecord,
  type AvroType,
  describe,
  type NamedType,
  nameOf,
  namespaceOf,
  PRIMITIVES,
  shortName,
} from './types.ts'

export interface AvroSchema {
  readonly type: AvroType
  /** The types that referenced schemas define. */
  readonly imported: ReadonlySet<AvroType>
  readonly records: readonly AvroRecord[]
  /** The names that two of the texts define with different binary layouts. */
  readonly redefined: readonly string[]
}

const NAME = /^[\p{L}_][\p{L}\p{Nd}_]*$/u
const NAMED_KEYS = ['type', 'name', 'namespace', 'aliases', 'doc']
const FIELD_KEYS = ['type', 'name', 'aliases', 'doc', 'default', 'order']
const ORDERS: readonly unknown[] = [undefined, 'ascending', 'descending', 'ignore']

/** Throws InvalidSchemaError. Defaults are checked separately, by `checkDefaults`. */
export function parseAvro(text: string, imports: readonly Import[] = []): AvroSchema {
  const parser = new Parser()
  for (const one of imports) parser.parse(one.text)
  const imported = new Set<AvroType>(parser.named.values())
  const type = parser.parse(text)
  const records = [...parser.named.values()].filter((one) => one.kind === 'record')
  const redefined = parser.replaced
    .filter((one) => layoutOf(one) !== layoutOf(parser.named.get(one.name)!))
    .map(({ name }) => name)
  return { type, imported, records: records.filter((one) => !imported.has(one)), redefined }
}

/** Describes how a type is encoded. The named types within it appear only as their names. */
function layoutOf(type: AvroType): string {
  const inner = (one: AvroType) => ('name' in one ? one.name : layoutOf(one))
  if (type.kind === 'record') {
    return `{${[...type.fields.values()].map((field) => `${field.name}:${inner(field.type)}`)}}`
  }
  if (type.kind === 'union') return `[${type.branches.map(inner)}]`
  if (type.kind === 'enum') return `enum(${type.symbols})`
  if (type.kind === 'fixed') return `fixed(${type.size})`
  return 'items' in type ? `${type.kind}(${inner(type.items)})` : type.kind
}

const invalid = (path: string, problem: string) =>
  new InvalidSchemaError(path === '' ? problem : `${path}: ${problem}`)

const rest = (json: JsonObject, known: readonly string[]): JsonObject =>
  Object.fromEntries(Object.entries(json).filter(([name]) => !known.includes(name)))

const docOf = ({ doc }: JsonObject) => (typeof doc === 'string' ? doc : undefined)

function namesIn(json: JsonObject, key: string, path: string): string[] {
  const names = json[key] ?? (key === 'aliases' ? [] : undefined)
  if (Array.isArray(names) && names.every((one) => typeof one === 'string')) return names
  throw invalid(path, `"${key}" must be an array of strings`)
}

function checkedName(name: unknown, what: string, path: string): string {
  if (typeof name === 'string' && NAME.test(name)) return name
  if (name === undefined) throw invalid(path, `a ${what} has no "name"`)
  const rule = 'use letters, digits and underscores, and do not start with a digit'
  throw invalid(path, `${shown(name)} is not a valid name for a ${what}; ${rule}`)
}

const qualified = (name: string, namespace: string) =>
  name.includes('.') || namespace === '' ? name.replace(/^\./, '') : `${namespace}.${name}`

class Parser {
  readonly named = new Map<string, NamedType>()
  /** The types whose name a later text has defined again. */
  readonly replaced: NamedType[] = []
  /** The names that the current text defines. Two imports may both define a type. */
  readonly #defined = new Set<string>()

  parse(text: string): AvroType {
    let json: unknown
    try {
      json = parseJson(schemaJson(text))
    } catch (error) {
      throw invalid('', `the schema cannot be read as JSON: ${messageOf(error)}`)
    }
    this.#defined.clear()
    return this.#type(json, '', '')
  }

  #type(json: unknown, namespace: string, path: string): AvroType {
    if (typeof json === 'string') return this.#byName(json, {}, namespace, path)
    if (Array.isArray(json)) return this.#union(json, namespace, path)
    if (!isObject(json) || typeof json['type'] !== 'string') {
      throw invalid(path, 'a type must be a name, an array, or an object whose "type" is a name')
    }
    const kind = json['type']
    if (kind === 'array' || kind === 'map') {
      const key = kind === 'array' ? 'items' : 'values'
      if (json[key] === undefined) throw invalid(path, `the ${kind} has no "${key}"`)
      const items = this.#type(json[key], namespace, path)
      return { kind, items, properties: rest(json, ['type', key]) }
    }
    if (kind === 'record' || kind === 'error') return this.#record(json, namespace, path)
    if (kind === 'enum') return this.#enum(json, namespace, path)
    if (kind !== 'fixed') return this.#byName(kind, rest(json, ['type']), namespace, path)
    const named = this.#namedOf(json, namespace, path, ['size'])
    const size = Number(integerOf(json['size']))
    if (!(size >= 0 && size < 2 ** 31)) throw invalid(named.name, '"size" must be a whole number')
    return this.#define({ kind, size, ...named })
  }

  #byName(name: string, properties: JsonObject, namespace: string, path: string): AvroType {
    const kind = PRIMITIVES.find((one) => one === name)
    if (kind !== undefined) return { kind, properties }
    const found = this.named.get(qualified(name, namespace)) ?? this.named.get(name)
    if (found !== undefined) return found
    throw invalid(path, `type ${shown(name)} is not defined; define it first, or add a reference`)
  }

  #union(json: readonly unknown[], namespace: string, path: string): AvroType {
    const branches = json.map((one) => this.#type(one, namespace, path))
    const seen = new Set<string>()
    for (const branch of branches) {
      if (branch.kind === 'union') throw invalid(path, 'a union cannot contain another union')
      if (seen.has(nameOf(branch))) throw invalid(path, `the union has ${nameOf(branch)} twice`)
      seen.add(nameOf(branch))
    }
    return { kind: 'union', branches, properties: {} }
  }

  #namedOf(json: JsonObject, enclosing: string, path: string, keys: readonly string[]) {
    const { name: given, namespace } = json
    const what = String(json['type'])
    checkedName(typeof given === 'string' ? shortName(given) : given, what, path)
    const name = qualified(given as string, typeof namespace === 'string' ? namespace : enclosing)
    if (PRIMITIVES.some((one) => one === name)) throw invalid(path, `${name} cannot be redefined`)
    const aliases = namesIn(json, 'aliases', name).map((one) => qualified(one, namespaceOf(name)))
    return { name, aliases, doc: docOf(json), properties: rest(json, [...NAMED_KEYS, ...keys]) }
  }

  #define<T extends NamedType>(type: T): T {
    if (this.#defined.has(type.name)) throw invalid(type.name, 'the type is defined twice')
    this.#defined.add(type.name)
    const earlier = this.named.get(type.name)
    if (earlier !== undefined) this.replaced.push(earlier)
    this.named.set(type.name, type)
    return type
  }

  #enum(json: JsonObject, namespace: string, path: string): AvroType {
    const named = this.#namedOf(json, namespace, path, ['symbols', 'default'])
    const symbols = namesIn(json, 'symbols', named.name)
    const indexes = new Map<string, number>()
    for (const symbol of symbols) {
      if (indexes.has(symbol)) throw invalid(named.name, `the enum has ${symbol} twice`)
      indexes.set(checkedName(symbol, 'symbol', named.name), indexes.size)
    }
    const fallback = (json['default'] ?? undefined) as string | undefined
    if (fallback !== undefined && !indexes.has(fallback)) {
      throw invalid(named.name, `the default ${shown(fallback)} is not one of the symbols`)
    }
    return this.#define({ kind: 'enum', symbols, indexes, default: fallback, ...named })
  }

  #record(json: JsonObject, namespace: string, path: string): AvroType {
    const named = this.#namedOf(json, namespace, path, ['fields'])
    const fields = new Map<string, AvroField>()
    const isError = json['type'] === 'error'
    const record = this.#define({ kind: 'record', isError, fields, ...named })
    if (!Array.isArray(json['fields'])) throw invalid(named.name, '"fields" must be an array')
    for (const field of json['fields'] as unknown[]) {
      if (!isObject(field)) throw invalid(named.name, 'each field must be an object')
      const name = checkedName(field['name'], 'field', named.name)
      const at = `${named.name}.${name}`
      if (fields.has(name)) throw invalid(at, 'the field is defined twice')
      if (field['type'] === undefined) throw invalid(at, 'the field has no "type"')
      const order = (field['order'] as string | undefined)?.toString().toLowerCase()
      if (!ORDERS.includes(order)) throw invalid(at, `${shown(order)} is not a sort order`)
      fields.set(name, {
        name,
        type: this.#type(field['type'], namespaceOf(named.name), at),
        doc: docOf(field),
        default: field['default'],
        order: order === 'ascending' ? undefined : order,
        aliases: namesIn(field, 'aliases', at),
        properties: rest(field, FIELD_KEYS),
      })
    }
    return record
  }
}

/** Throws InvalidSchemaError if a default does not have the type of its field. */
export function checkDefaults({ records }: AvroSchema): void {
  for (const record of records) {
    for (const { name, type, default: json } of record.fields.values()) {
      if (json === undefined || isDefaultOf(type, json)) continue
      const problem = `the default ${shown(json)} is not a value of type ${describe(type)}`
      throw invalid(`${record.name}.${name}`, problem)
    }
  }
}

export function isDefaultOf(type: AvroType, json: unknown): boolean {
  switch (type.kind) {
    case 'null':
      return json === null
    case 'boolean':
      return typeof json === 'boolean'
    case 'int':
    case 'long': {
      const limit = type.kind === 'int' ? 2 ** 31 : 2 ** 63
      const integer = integerOf(json)
      return integer !== undefined && integer >= -limit && integer < limit
    }
    case 'float':
    case 'double':
      return numberOf(json) !== undefined || /^(NaN|-?Infinity)$/.test(String(json))
    case 'enum':
      return type.indexes.has(json as string)
    case 'array':
      return Array.isArray(json) && json.every((one) => isDefaultOf(type.items, one))
    case 'map':
      return isObject(json) && Object.values(json).every((one) => isDefaultOf(type.items, one))
    case 'union':
      return type.branches.some((branch) => isDefaultOf(branch, json))
    case 'record':
      return (
        isObject(json) &&
        type.fields.values().every((field) => {
          const given = own(json, field.name)
          return given === undefined ? field.default !== undefined : isDefaultOf(field.type, given)
        })
      )
    default:
      return typeof json === 'string'
  }
}
