/** Describes the values of any schema, in the `json` style, with one set of types. */
import { logicalTypeOf } from './avro/logical-types.ts'
import type { AvroType } from './avro/types.ts'
import type { JsonSchema } from './json/load.ts'
import { isObject, numberOf } from './json-text.ts'
import type { Field, Message } from './protobuf/types.ts'

export type ScalarKind =
  | 'boolean'
  | 'int'
  | 'long'
  | 'float'
  | 'double'
  | 'string'
  | 'bytes'
  | 'date'
  | 'time'
  | 'timestamp'
  | 'timestamp-nanos'
  | 'local-timestamp'

/** Values of type `json` have several forms. Nothing is known about those of type `unknown`. */
export type ValueType =
  | { readonly kind: ScalarKind | 'json' | 'unknown' }
  | { readonly kind: 'decimal'; readonly precision: number; readonly scale: number }
  | { readonly kind: 'list' | 'map'; readonly items: ValueType }
  | { readonly kind: 'record'; readonly fields: ReadonlyMap<string, ValueType> }

/** A schema can use one definition many times per level, so the size of a type is limited. */
const PARTS_MAX = 10_000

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
    switch (type.kind) {
      case 'union': {
        const [first, second] = type.branches.filter(({ kind }) => kind !== 'null')
        if (first === undefined) return { kind: 'unknown' }
        return second === undefined ? inner(first) : { kind: 'json' }
      }
      case 'record': {
        const fields = [...type.fields].map(([name, field]) => [name, inner(field.type)] as const)
        return { kind: 'record', fields: new Map(fields) }
      }
      case 'array':
      case 'map':
        return { kind: type.kind === 'map' ? 'map' : 'list', items: inner(type.items) }
      case 'enum':
        return { kind: 'string' }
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
      if (known === 'Duration' || known === 'FieldMask') return { kind: 'string' }
      if (/^(Any|Struct|Value|ListValue)$/.test(known)) return { kind: 'json' }
      if (/^(?!Enum)\w+Value$/.test(known)) return itemOf(message.fields[0]!)
    }
    const typeOf = (field: Field): ValueType => {
      if (field.form !== 'map') {
        return field.label === 'repeated' ? { kind: 'list', items: itemOf(field) } : itemOf(field)
      }
      const value = (field.target as Message).fields.find(({ number }) => number === 2)!
      return { kind: 'map', items: itemOf(value) }
    }
    return { kind: 'record', fields: new Map(message.fields.map((one) => [one.name, typeOf(one)])) }
  })
}

function scalarTypeOf({ type, target }: Field): ValueType {
  if (target !== undefined) return { kind: 'string' }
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
    if (type === 'string' || type === 'boolean') return { kind: type }
    if (type === 'integer' || type === 'number') return { kind: 'long' }
    if (type === 'array') return { kind: 'list', items: inner(node['items']) }
    if (!isObject(node['properties'])) return { kind: 'unknown' }
    const fields = Object.entries(node['properties']).map(
      ([name, one]) => [name, inner(one)] as const,
    )
    return { kind: 'record', fields: new Map(fields) }
  })
}
