/**
 * The schema language for messages. Each message is one literal, from which its codecs
 * (compile.ts), layouts (testing/layout.ts), fuzz inputs and TypeScript types are derived. A schema
 * describes every version of a message, and `compile` selects one.
 */

/** The zero UUID, which means "no topic ID". */
export const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'
/** The maximum int64. As a `number` it is represented by Number.MAX_SAFE_INTEGER. */
export const INT64_MAX = 2n ** 63n - 1n

export interface Options<T> {
  /** The first and last versions that have the field. The default is all versions. */
  readonly since?: number
  readonly until?: number
  /** Allows null, either in all versions or from `nullableSince` on. */
  readonly nullable?: boolean
  readonly nullableSince?: number
  /**
   * Makes this a tagged field with the given tag. It is not written if it has its default value.
   */
  readonly tag?: number
  /** The value decoded when the field is absent. A default makes the field optional for writers. */
  readonly default?: T | null
  /** Allows a non-default value to be dropped silently in versions that lack the field. */
  readonly ignorable?: boolean
  /** Disables the compact encoding in all versions, as for the client ID in request headers. */
  readonly flexible?: false
  /** For int64, clamps values beyond 2^53 to the nearest safe integer instead of rejecting them. */
  readonly saturates?: boolean
  /**
   * Gives an array of a request its own limit, because its handler works in slices. The limit on
   * the elements of a request then applies to each element of this array separately.
   */
  readonly lengthMax?: number
}

export type Kind =
  | 'bool'
  | 'int8'
  | 'int16'
  | 'uint16'
  | 'int32'
  | 'int64'
  | 'float64'
  | 'uuid'
  | 'string'
  | 'bytes'
  | 'records'
  | 'array'
  | 'struct'

export type Fields = { readonly [name: string]: Field }

declare const types: unique symbol

/** A field or an array element. `R` is its decoded type and `W` the type accepted for encoding. */
export interface Field<R = unknown, W = unknown, Optional extends boolean = boolean> {
  readonly kind: Kind
  readonly options: Options<unknown>
  /** The element type, if this is an array. */
  readonly element?: Field
  /** The member fields, if this is a struct. */
  readonly fields?: Fields
  readonly [types]?: { read: R; written: W; optional: Optional }
}

export interface Struct<F extends Fields = Fields, R = unknown, W = unknown>
  extends Field<R, W, boolean> {
  readonly kind: 'struct'
  readonly fields: F
}

type Flat<T> = { [K in keyof T]: T[K] }
type ReadOf<F> = F extends Field<infer R, infer _W, infer _O> ? R : never
type WrittenOf<F> = F extends Field<infer _R, infer W, infer _O> ? W : never
type IsOptional<F> = F extends Field<infer _R, infer _W, infer O> ? O : never

type ReadFields<F extends Fields> = { [K in keyof F]: ReadOf<F[K]> }
type WrittenFields<F extends Fields> = Flat<
  { [K in keyof F as IsOptional<F[K]> extends true ? never : K]: WrittenOf<F[K]> } & {
    [K in keyof F as IsOptional<F[K]> extends true ? K : never]?: WrittenOf<F[K]> | undefined
  }
>

/** The decoded type: every field of the latest version, with defaults filled in. */
export type Infer<S extends Field> = ReadOf<S>
/** The type accepted for encoding. Fields with a default, a tag or a version range are optional. */
export type Written<S extends Field> = WrittenOf<S>

type Nullable<T, O> = O extends { nullable: true } | { nullableSince: number } ? T | null : T
/** Writers may omit a field that has a default or a tag, or that only some versions have. */
type HasDefault<O> = O extends
  | { default: unknown }
  | { tag: number }
  | { since: number }
  | { until: number }
  ? true
  : false
type Simple<T, O> = Field<Nullable<T, O>, Nullable<T, O>, HasDefault<O>>

function simple<T>(kind: Kind) {
  return <const O extends Options<T>>(options?: O): Simple<T, O> => ({
    kind,
    options: options ?? {},
  })
}

export const bool = simple<boolean>('bool')
export const int8 = simple<number>('int8')
export const int16 = simple<number>('int16')
export const uint16 = simple<number>('uint16')
export const int32 = simple<number>('int32')
/** A safe integer. See `saturates`, and `CompileOptions.isLossless` for all 64 bits as a bigint. */
export const int64 = <const O extends Options<number | bigint>>(
  options?: O,
): Simple<number, O> => ({ kind: 'int64', options: options ?? {} })
export const float64 = simple<number>('float64')
/** A UUID, represented as 22 characters of base64url. */
export const uuid = simple<string>('uuid')
export const string = simple<string>('string')
/** A view of the decoded buffer, not a copy. */
export const bytes = simple<Buffer>('bytes')
/** Record batches, which are encoded like `bytes`. */
export const records = simple<Buffer>('records')

export function nullableString<const O extends Options<string>>(
  options?: O,
): Field<string | null, string | null, HasDefault<O>> {
  return { kind: 'string', options: { ...options, nullable: true } }
}

export function nullableBytes<const O extends Options<Buffer>>(
  options?: O,
): Field<Buffer | null, Buffer | null, HasDefault<O>> {
  return { kind: 'bytes', options: { ...options, nullable: true } }
}

type ReadElement<E> = E extends Field ? ReadOf<E> : E extends Fields ? Flat<ReadFields<E>> : never
type WrittenElement<E> = E extends Field
  ? WrittenOf<E>
  : E extends Fields
    ? WrittenFields<E>
    : never

/** An array of fields, or of structs when `element` is a record of fields. */
export function array<const E extends Field | Fields, const O extends Options<readonly never[]>>(
  element: E,
  options?: O,
): Field<
  Nullable<readonly ReadElement<E>[], O>,
  Nullable<readonly WrittenElement<E>[], O>,
  HasDefault<O>
> {
  return {
    kind: 'array',
    options: options ?? {},
    element: isField(element) ? element : struct(element),
  }
}

/** A message, or a struct inside one. */
export function struct<const F extends Fields, const O extends Options<never>>(
  fields: F,
  options?: O,
): Struct<F, Nullable<Flat<ReadFields<F>>, O>, Nullable<WrittenFields<F>, O>> &
  Field<Nullable<Flat<ReadFields<F>>, O>, Nullable<WrittenFields<F>, O>, HasDefault<O>> {
  return { kind: 'struct', options: options ?? {}, fields }
}

function isField(element: Field | Fields): element is Field {
  return 'kind' in element && typeof element.kind === 'string'
}

/** Returns true if a writer may omit the field. */
export function isOptional(field: Field): boolean {
  const { default: given, tag, since, until } = field.options
  return [given, tag, since, until].some((option) => option !== undefined)
}

/** Returns true if the field exists in this version. */
export function isPresent(field: Field, version: number): boolean {
  const { since = 0, until = Number.POSITIVE_INFINITY } = field.options
  return version >= since && version <= until
}

/** Returns true if the field may be null in this version. */
export function isNullable(field: Field, version: number): boolean {
  const { nullable, nullableSince } = field.options
  return nullable === true || (nullableSince !== undefined && version >= nullableSince)
}
