/**
 * The schema language of the HTTP API. A schema is a JSON Schema object that also carries a
 * TypeScript type, so one definition gives the type, the validation and the OpenAPI document.
 *
 * Nothing in this folder imports from outside it, so browser code can use it.
 */

/** The subset of JSON Schema that the API uses. */
export interface JsonSchema {
  readonly title?: string
  readonly description?: string
  readonly type?: 'string' | 'integer' | 'number' | 'boolean' | 'array' | 'object' | 'null'
  readonly enum?: readonly string[]
  readonly format?: 'int64'
  readonly contentEncoding?: 'base64'
  readonly minimum?: number
  readonly maximum?: number
  readonly maxLength?: number
  readonly maxItems?: number
  readonly items?: JsonSchema
  readonly properties?: Readonly<Record<string, JsonSchema>>
  readonly required?: readonly string[]
  readonly additionalProperties?: false
  readonly anyOf?: readonly JsonSchema[]
}

export interface Schema<T = unknown> {
  readonly json: JsonSchema
  /** Never set. It only carries the type. */
  readonly type?: T
}

export interface Optional<T = unknown> extends Schema<T> {
  readonly isOptional: true
}

export type Infer<S> = S extends Schema<infer T> ? T : never

export type Fields = Readonly<Record<string, Schema>>

type Flat<T> = { [K in keyof T]: T[K] } & {}

export type ObjectOf<F extends Fields> = Flat<
  { readonly [K in keyof F as F[K] extends Optional ? never : K]: Infer<F[K]> } & {
    readonly [K in keyof F as F[K] extends Optional ? K : never]?: Infer<F[K]> | undefined
  }
>

const schemaOf = <T>(json: JsonSchema, description?: string): Schema<T> => ({
  json: description === undefined ? json : { ...json, description },
})

export const text = (description?: string, maxLength?: number): Schema<string> =>
  schemaOf({ type: 'string', ...(maxLength !== undefined && { maxLength }) }, description)

export const int = (description?: string): Schema<number> =>
  schemaOf({ type: 'integer' }, description)

export const between = (minimum: number, maximum: number, description?: string): Schema<number> =>
  schemaOf({ type: 'integer', minimum, maximum }, description)

export const real = (description?: string): Schema<number> =>
  schemaOf({ type: 'number' }, description)

export const bool = (description?: string): Schema<boolean> =>
  schemaOf({ type: 'boolean' }, description)

/** A 64-bit integer in decimal. It is a string because JSON parsers round large numbers. */
export const int64 = (description?: string): Schema<string> =>
  schemaOf({ type: 'string', format: 'int64' }, description)

export const base64 = (description?: string): Schema<string> =>
  schemaOf({ type: 'string', contentEncoding: 'base64' }, description)

export const oneOf = <const V extends readonly string[]>(
  values: V,
  description?: string,
): Schema<V[number]> => schemaOf({ type: 'string', enum: values }, description)

export const list = <T>(
  items: Schema<T>,
  description?: string,
  maxItems?: number,
): Schema<readonly T[]> =>
  schemaOf(
    { type: 'array', items: items.json, ...(maxItems !== undefined && { maxItems }) },
    description,
  )

export const nullable = <T>(schema: Schema<T>, description?: string): Schema<T | null> =>
  schemaOf({ anyOf: [schema.json, { type: 'null' }] }, description)

export const optional = <T>(schema: Schema<T>): Optional<T> => ({ ...schema, isOptional: true })

export function object<F extends Fields>(fields: F): Schema<ObjectOf<F>> {
  const entries = Object.entries(fields)
  return schemaOf({
    type: 'object',
    properties: Object.fromEntries(entries.map(([name, field]) => [name, field.json])),
    required: entries.filter(([, field]) => !('isOptional' in field)).map(([name]) => name),
    additionalProperties: false,
  })
}

/** An object that is listed by name among the components of the OpenAPI document. */
export const named = <F extends Fields>(title: string, fields: F): Schema<ObjectOf<F>> =>
  schemaOf({ title, ...object(fields).json })

/** Any JSON value. */
export const anything = (description: string): Schema<unknown> => schemaOf({}, description)
