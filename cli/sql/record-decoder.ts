/**
 * Turns the records of one topic into text that DuckDB reads, and learns the types of their fields.
 */
import { isUtf8 } from 'node:buffer'
import { messageOf } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import type { ParsedSchema } from '../../libraries/schemas/formats.ts'
import { type Part, unframe } from '../../libraries/schemas/framing.ts'
import { isObject, numberOf, parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import { RegistryError, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import type { Decoded, Found, TopicJson } from '../../libraries/schemas/topic-json.ts'
import { Typed, written } from '../../libraries/schemas/typed.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { userErrorOf } from '../client/registry.ts'
import { JsonShape } from './json-shape.ts'
import { blobText, mergeTypes } from './sql-types.ts'

/** Matches JSON that DuckDB could round or reject: long numbers, huge exponents and surrogates. */
const NEEDS_CARE = /\d[\d.]{15}|\d[eE][+-]?\d{3,}\s*[,}\]]|\\u[dD]/
const ESCAPE = /\\(?:ud[89a-f]..|.)/g
const OBJECT_START = /^\ufeff?\s*\{/
const MISFITS_MAX = 10

export interface Row {
  readonly key: string | null
  readonly value: string | null
  /** The JSON object from which the fields are read, or null if the value has no fields. */
  readonly fields: string | null
}

export interface SchemaSources {
  readonly key: TopicJson
  readonly value: TopicJson
  /** If false, the records are read without a registry that cannot be reached. */
  readonly isRequired: boolean
}

/** Text stays as it is, and binary data gets the notation of a BLOB. */
export function textOf(bytes: Buffer): string {
  const text = bytes.toString()
  const isBinary = text.includes('\0') || (text.includes('\ufffd') && !isUtf8(bytes))
  return isBinary ? blobText(bytes) : text
}

export class RecordDecoder {
  #sources: SchemaSources | undefined
  readonly #shape = new JsonShape()
  readonly #declared = new Map<ParsedSchema, Map<string | undefined, ValueType>>()
  #hasTypeField = false
  #fieldless = { count: 0, first: '' }
  #framed = { count: 0, first: '' }
  #undecodable = { count: 0, first: '' }

  constructor(sources: SchemaSources | undefined) {
    this.#sources = sources
  }

  /** Returns a promise only if the registry is needed. It rejects with UserError. */
  decode(record: ConsumedRecord): Row | Promise<Row> {
    const key = record.key && this.#sources?.key.find(record.key, record.headers)
    const value = record.value && this.#sources?.value.find(record.value, record.headers)
    if (!(key instanceof Promise || value instanceof Promise)) return this.#row(record, key, value)
    return Promise.all([key, value]).then(
      (found) => this.#row(record, ...found),
      (error: unknown) => {
        const isUnreachable = error instanceof RegistryError && error.code === UNAVAILABLE
        if (!isUnreachable || this.#sources!.isRequired) throw userErrorOf(error)
        this.#sources = undefined
        return this.decode(record)
      },
    )
  }

  /** The columns of all records so far. */
  fields(): ReadonlyMap<string, ValueType> {
    const declared = [...this.#declared.values()].flatMap((types) => [...types.values()])
    const records = [...declared, this.#shape.type()].filter(({ kind }) => kind === 'record')
    const fields = new Map(this.#hasTypeField ? [['@type', { kind: 'string' } as const]] : [])
    const merged = records.reduce(mergeTypes, { kind: 'record', fields })
    return merged.kind === 'record' ? merged.fields : fields
  }

  /** Describes what the columns do not show. */
  warnings(): string[] {
    const misfits = [...this.#shape.misfits()].sort((a, b) => b.count - a.count)
    const lines = misfits.slice(0, MISFITS_MAX).map(({ path, count, problem }) => {
      return `${counted(count, 'value')}${path && ` of ${path}`} ${problem}`
    })
    if (misfits.length > MISFITS_MAX) {
      lines.push(
        `${counted(misfits.length - MISFITS_MAX, 'more field')} with values of other types`,
      )
    }
    const note = ({ count, first }: { count: number; first: string }, what: string) => {
      if (count > 0) lines.push(`${counted(count, 'record')} ${what} (the first at ${first})`)
    }
    if (this.fields().size > 0) note(this.#fieldless, 'whose value is not a JSON object')
    note(this.#undecodable, 'that the registered schema cannot decode')
    note(this.#framed, 'that may have a schema, for which --registry is needed')
    return lines
  }

  #row(record: ConsumedRecord, foundKey?: Found | null, found?: Found | null): Row {
    const decodedKey = foundKey?.schema && this.#decoded(record, 'key', foundKey)
    const key = decodedKey ? textOfData(decodedKey.data) : record.key && textOf(record.key)
    if (record.value === null) return { key, value: null, fields: null }
    const isFramed = !this.#sources && unframe(record.value, 'value', record.headers)
    if (isFramed && this.#framed.count++ === 0) this.#framed.first = placeOf(record)
    const decoded = found && this.#decoded(record, 'value', found)
    const value = decoded ? textOfData(decoded.data) : textOf(record.value)
    if (found && !decoded) return { key, value, fields: null }
    const type = decoded ? this.#typeOf(found.schema!, decoded) : undefined
    const isTyped = type?.kind === 'record' && found!.schema!.format !== 'JSON'
    const fields = isTyped ? printFields(converted(decoded!.data, type)) : this.#infer(value)
    if (fields === null && this.#fieldless.count++ === 0) this.#fieldless.first = placeOf(record)
    return { key, value, fields }
  }

  #decoded(record: ConsumedRecord, part: Part, found: Found): Decoded | undefined {
    try {
      return found.decode()
    } catch (error) {
      if (this.#undecodable.count++ > 0) return undefined
      this.#undecodable.first = `${placeOf(record)}, in its ${part}: ${messageOf(error)}`
      return undefined
    }
  }

  #typeOf(schema: ParsedSchema, { type, data }: Decoded): ValueType {
    this.#hasTypeField ||= data instanceof Typed && isObject(data.json) && '@type' in data.json
    const types = this.#declared.get(schema) ?? new Map<string | undefined, ValueType>()
    if (!types.has(type)) this.#declared.set(schema, types.set(type, schema.valueType(type)))
    return types.get(type)!
  }

  /** Returns null unless the text is a JSON object. */
  #infer(text: string): string | null {
    const isPlain = text[0] === '{' && !NEEDS_CARE.test(text)
    if (!isPlain && !OBJECT_START.test(text)) return null
    let value: unknown
    try {
      value = isPlain ? JSON.parse(text) : parseJson(text.replace(/^\ufeff/, ''))
    } catch {
      return null
    }
    this.#shape.add(value)
    return isPlain ? text : printFields(value)
  }
}

const placeOf = ({ partition, offset }: ConsumedRecord) => `partition ${partition} offset ${offset}`

/** A string has no quotes, so that a key with a schema equals the same string in a field. */
function textOfData(data: unknown): string {
  const value = written(data, 'json')
  return typeof value === 'string' ? value : printJson(value)
}

/** Resolves a decoded value to plain JSON, with bytes in the notation of a BLOB. */
function converted(data: unknown, type: ValueType | undefined): unknown {
  // A proto2 field that is absent has its default only in the second notation.
  const value = written(data, 'json') ?? written(data, 'stored')
  if (typeof value === 'string' && type?.kind === 'bytes')
    return blobText(Buffer.from(value, 'base64'))
  const items = type !== undefined && 'items' in type ? type.items : undefined
  if (Array.isArray(value)) return value.map((item) => converted(item, items))
  if (!isObject(value)) return value
  const typeOf = (name: string) => (type?.kind === 'record' ? type.fields.get(name) : items)
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, converted(one, typeOf(name))]),
  )
}

/** Long numbers become strings, which DuckDB converts exactly. Lone surrogates are replaced. */
function printFields(value: unknown): string {
  const json = JSON.stringify(value, (_name, one: unknown) => {
    if (numberOf(one) === undefined) return one
    const text = String(one)
    return text.length > 15 || !Number.isFinite(Number(text)) ? text : Number(text)
  })
  return json.replace(ESCAPE, (one) => (one.length === 6 ? '\ufffd' : one))
}
