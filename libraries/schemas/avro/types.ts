/** A parsed Avro schema. A recursive schema is a cyclic graph. */
import type { JsonObject } from '../json-text.ts'

export const PRIMITIVES = [
  'null',
  'boolean',
  'int',
  'long',
  'float',
  'double',
  'bytes',
  'string',
] as const

interface Attributes {
  /** The attributes that have no meaning of their own here, including `logicalType`. */
  readonly properties: JsonObject
  /** The earlier version of a scalar type, which decides how its values are represented. */
  readonly form?: AvroType
}

interface Named extends Attributes {
  /** The full name. */
  readonly name: string
  /** Full names. */
  readonly aliases: readonly string[]
  readonly doc: string | undefined
}

export interface AvroField extends Attributes {
  readonly name: string
  readonly type: AvroType
  readonly doc: string | undefined
  /** The default as JSON. Undefined, unlike null, means that there is none. */
  readonly default: unknown
  readonly order: string | undefined
  readonly aliases: readonly string[]
  /** Set in the result of `inFormOf`, where `name` and `type` are those of the values. */
  readonly history?: FieldHistory
}

export interface FieldHistory {
  /** The field as this version declares it, or undefined if only other versions have it. */
  readonly declared: AvroField | undefined
  /** The first declaration that has a default. */
  readonly defaulted: AvroField | undefined
  readonly laterNames: readonly string[]
  /** An earlier version had no default and wrote null, which a later default must not change. */
  readonly isNullIfOmitted?: boolean
}

/** Returns the declaration whose default applies to a record that lacks the field. */
export const defaultedOf = (field: AvroField): AvroField | undefined =>
  field.history ? field.history.defaulted : field.default === undefined ? undefined : field

export interface AvroRecord extends Named {
  readonly kind: 'record'
  readonly isError: boolean
  readonly fields: Map<string, AvroField>
}

export interface AvroEnum extends Named {
  readonly kind: 'enum'
  /** The index of each symbol. */
  readonly indexes: ReadonlyMap<string, number>
  readonly symbols: readonly string[]
  readonly default: string | undefined
}

export type NamedType =
  AvroRecord | AvroEnum | (Named & { readonly kind: 'fixed'; readonly size: number })

export interface AvroUnion extends Attributes {
  readonly kind: 'union'
  readonly branches: AvroType[]
  /** Set in the result of `inFormOf`, where the branches of other versions follow the own ones. */
  readonly history?: {
    /** The type as this version declares it, which need not be a union. */
    readonly declared: AvroType
    readonly wrappers: ReadonlyMap<AvroType, string | undefined>
  }
}

export const branchesOf = (type: AvroType): readonly AvroType[] =>
  type.kind === 'union' ? type.branches : [type]

export type AvroType =
  | (Attributes & { readonly kind: (typeof PRIMITIVES)[number] })
  | (Attributes & { readonly kind: 'array' | 'map'; readonly items: AvroType })
  | AvroUnion
  | NamedType

export const shortName = (name: string): string => name.slice(name.lastIndexOf('.') + 1)

export const namespaceOf = (name: string): string =>
  name.slice(0, Math.max(0, name.lastIndexOf('.')))

/** The name that identifies a type among the branches of a union. */
export const nameOf = (type: AvroType): string => ('name' in type ? type.name : type.kind)

export function describe(type: AvroType): string {
  if (type.kind === 'union') return `[${type.branches.map(nameOf).join(', ').slice(0, 200)}]`
  return 'name' in type ? `${type.kind} ${type.name}` : type.kind
}

// The rules of schema resolution, which both the compatibility check and the decoder follow.

const PROMOTIONS: Readonly<Record<string, readonly string[]>> = {
  int: ['long', 'float', 'double'],
  long: ['float', 'double'],
  float: ['double'],
  string: ['bytes'],
  bytes: ['string'],
}

export const isPromotable = (reader: AvroType, writer: AvroType): boolean =>
  PROMOTIONS[writer.kind]?.includes(reader.kind) === true

export const namesMatch = (reader: NamedType, writer: NamedType): boolean =>
  shortName(reader.name) === shortName(writer.name) || reader.aliases.includes(writer.name)

export function writerFieldOf(field: AvroField, writer: AvroRecord): AvroField | undefined {
  const name = [field.name, ...field.aliases].find((one) => writer.fields.has(one))
  return name === undefined ? undefined : writer.fields.get(name)
}
