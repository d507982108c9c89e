/** Describes the values of any schema, in the `json` style, with one set of types. */

import { defaultValue } from './avro/decode.ts'
import { logicalTypeOf } from './avro/logical-types.ts'
import { isDefaultOf } from './avro/parse.ts'
import { type AvroField, type AvroType, branchesOf } from './avro/types.ts'
import type { JsonSchema } from './json/load.ts'
import { isObject, type JsonObject, numberOf } from './json-text.ts'
import { own } from './properties.ts'
import { decodeProtobuf } from './protobuf/decode.ts'
import type { Field, Message } from './protobuf/types.ts'

export type ScalarKind =
  | 'null'
  | 'boolean'
  | 'int'
  | 'long'
  | 'float'
  | 'double'
  | 'string'
  | 'bytes'
  | 'date'
  | 'time'
  | 'interval'
  | 'timestamp'
  | 'timestamp-nanos'
  | 'local-timestamp'

/** Values of type `json` have several forms. Nothing is known about those of type `unknown`. */
export type ValueType = {
  /** What the values stand for, if they do not sort by it in this form. */
  readonly meaning?: 'duration' | 'number' | 'mixed'
  /** The type as which to read a cell of CSV, if it is another. */
  readonly cell?: ValueType
} & (
  | { readonly kind: ScalarKind | 'json' | 'unknown' }
  | { readonly kind: 'decimal'; readonly precision: number; readonly scale: number }
  | { readonly kind: 'list' | 'map'; readonly items: ValueType }
  | {
      readonly kind: 'record'
      readonly fields: ReadonlyMap<string, ValueType>
      readonly implied?: readonly ImpliedField[] | undefined
    }
)

/** A field that only other versions have. It is another name of `source`, or else has a default. */
export interface ImpliedField {
  readonly name: string
  readonly type: ValueType
  readonly source?: string
  readonly default?: unknown
}

/** Describes a record. Its fields have a history if its schema is a result of `inFormOf`. */
function recordType<F extends AvroField | Field>(
  all: Iterable<F>,
  typeOf: (field: F) => ValueType,
  absent: (field: F) => Omit<ImpliedField, 'name'>,
): ValueType {
  const fields = new Map<string, ValueType>()
  const implied = [...all].flatMap((field) => {
    const source = (field.history ? field.history.declared : field)?.name
    const origin = source === undefined ? absent(field) : { type: typeOf(field), source }
    if (source !== undefined) fields.set(source, origin.type)
    return [field.name, ...(field.history?.laterNames ?? [])].map((name) => ({ name, ...origin }))
  })
  return { kind: 'record', fields, implied: implied.filter(({ name }) => !fields.has(name)) }
}

/** A schema can use one definition many times per level, so the size of a type is limited. */
const PARTS_MAX = 10_000
const UNKNOWN: ValueType = { kind: 'unknown' }
/** The empty string is no symbol. */
const ENUM: ValueType = { kind: 'string', cell: UNKNOWN }

/** Describes a part of a schema. A part that contains itself, or exceeds the limit, is `json`. */
function describe<T>(root: T, typeOf: (part: T, inner: (part: T) => ValueType) => ValueType) {
  const path = new Set<T>()
  let count = 0
  const inner = (part: T): ValueType => {
    if (path.has(part) || ++count > PARTS_MAX) return { kind: 'json' }
    path.add(part)
    const type = typeOf(part, inner)
    path.delete(part)
    return type
  }
  return inner(root)
}

export function avroValueType(root: AvroType): ValueType {
  return describe(root, (type, inner) => {
    const logical = logicalTypeOf(type)
    if (logical?.scale !== undefined) {
      const precision = numberOf(type.properties['precision'])!
      return { kind: 'decimal', precision, scale: logical.scale }
    }
    if (logical !== undefined) return { kind: timeKindOf(String(type.properties['logicalType'])) }
    const name = type.properties['logicalType']
    if (name === 'big-decimal' && type.kind === 'bytes') return { kind: 'bytes', meaning: 'number' }
    if (name === 'duration' && type.kind === 'fixed' && type.size === 12)
      return { kind: 'bytes', meaning: 'duration' }
    switch (type.kind) {
      case 'union': {
        // The branches of other versions come last.
        const declared = type.branches.slice(0, branchesOf(type.history?.declared ?? type).length)
        const branches = declared.filter(({ kind }) => kind !== 'null')
        if (branches.length <= 1) return branches[0] ? inner(branches[0]) : UNKNOWN
        const isNumber = (one: AvroType) =>
          /int|long|float|double/.test(one.kind) && !logicalTypeOf(one)
        return branches.every(isNumber) ? { kind: 'json', meaning: 'number' } : { kind: 'json' }
      }
      case 'record':
        return recordType(
          type.fields.values(),
          (field) => inner(field.type),
          ({ history }) => {
            const { type: of, default: json } = history!.defaulted ?? {}
            if (of === undefined || json === null || !isDefaultOf(of, json))
              return { type: UNKNOWN }
            return { type: inner(of), default: defaultValue(of, json, 'json') }
          },
        )
      case 'array':
      case 'map':
        return { kind: type.kind === 'map' ? 'map' : 'list', items: inner(type.items) }
      case 'enum':
        return ENUM
      case 'fixed':
        return { kind: 'bytes' }
      case 'null':
        return { kind: 'unknown' }
      default:
        return { kind: type.kind }
    }
  })
}

function timeKindOf(logicalType: string): ScalarKind {
  if (logicalType.endsWith('timestamp-nanos')) return 'timestamp-nanos'
  return logicalType.replace(/-(millis|micros|nanos)$/, '') as ScalarKind
}

export function protobufValueType(root: Message): ValueType {
  return describe(root, (message, inner) => {
    const itemOf = (field: Field) =>
      field.target?.kind === 'message' ? inner(field.target) : scalarTypeOf(field)
    const known = /^google\.protobuf\.(\w+)$/.exec(message.fullName)?.[1] ?? ''
    if (message !== root) {
      if (known === 'Timestamp') return { kind: 'timestamp' }
      if (known === 'Duration') return { kind: 'string', meaning: 'duration' }
      if (known === 'FieldMask') return { kind: 'string' }
      if (/^(Any|Struct|Value|ListValue)$/.test(known)) return { kind: 'json' }
      if (/^(?!Enum)\w+Value$/.test(known)) return itemOf(asDeclared(message.fields[0]!))
    }
    const typeOf = (field: Field): ValueType => {
      if (field.form !== 'map') {
        return field.label === 'repeated' ? { kind: 'list', items: itemOf(field) } : itemOf(field)
      }
      const value = (field.target as Message).fields.find(({ number }) => number === 2)!
      return { kind: 'map', items: itemOf(asDeclared(value)) }
    }
    const absent = (field: Field) => {
      const empty = decodeProtobuf(Buffer.alloc(0), { ...message, fields: [field] }, 'json')
      const value = own(empty as JsonObject, field.name)
      return { type: value === undefined ? UNKNOWN : typeOf(field), default: value }
    }
    const record = recordType(message.fields, (field) => typeOf(asDeclared(field)), absent)
    const isDecimal = /^(google|confluent)\.type\.Decimal$/.test(message.fullName)
    return isDecimal ? { ...record, meaning: 'number' } : record
  })
}

/** Returns a field as its own version declares it, but keeps the history of a nested message. */
function asDeclared(field: Field): Field {
  const declared = field.history?.declared ?? field
  return declared.target?.kind === field.target?.kind
    ? { ...declared, target: field.target }
    : declared
}

function scalarTypeOf({ type, target }: Field): ValueType {
  if (target !== undefined) return ENUM
  if (type === 'uint64' || type === 'fixed64') return { kind: 'decimal', precision: 20, scale: 0 }
  if (type.endsWith('64') || type === 'uint32' || type === 'fixed32') return { kind: 'long' }
  if (type.endsWith('32')) return { kind: 'int' }
  return { kind: type === 'bool' ? 'boolean' : (type as ScalarKind) }
}

/** A JSON Schema does not limit the digits of a number, so only the values can tell those. */
export function jsonValueType(schema: JsonSchema): ValueType {
  return describe<unknown>(schema.root, (node, inner) => {
    if (!isObject(node)) return { kind: 'unknown' }
    const target = schema.targetOf(node)
    if (target !== undefined) return inner(target)
    const [type, other] = [node['type']].flat().filter((one) => one !== 'null')
    if (other !== undefined) return { kind: 'unknown' }
    const symbols = [node['enum'] ?? []].flat().filter((one) => one !== null)
    if (type === 'string' && symbols.length > 0 && !symbols.includes('')) return ENUM
    if (type === 'string' || type === 'boolean') return { kind: type }
    if (type === 'integer' || type === 'number') return { kind: 'long' }
    if (type === 'array') return { kind: 'list', items: inner(node['items']) }
    if (!isObject(node['properties'])) {
      const branches = [node['anyOf'] ?? node['oneOf'] ?? []].flat()
      const [only, second] = branches.filter((one) => isObject(one) && one['type'] !== 'null')
      return only && !second ? { kind: 'unknown', cell: inner(only) } : UNKNOWN
    }
    const fields = Object.entries(node['properties']).map(
      ([name, one]) => [name, inner(one)] as const,
    )
    return { kind: 'record', fields: new Map(fields) }
  })
}
