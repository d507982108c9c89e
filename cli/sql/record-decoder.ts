/**
 * Turns the records of one topic into text that DuckDB reads, and learns the types of their fields.
 */
import { isUtf8 } from 'node:buffer'
import { messageOf } from '../../base/errors.ts'
import { JsonProjection } from '../../base/json-projection.ts'
import { TextBytes } from '../../base/text-bytes.ts'
import { counted } from '../../base/units.ts'
import type { BatchReader, ConsumedRecord } from '../../libraries/client/fetched-batches.ts'
import type { ParsedSchema } from '../../libraries/schemas/formats.ts'
import { type Part, schemaKeyAt, unframe } from '../../libraries/schemas/framing.ts'
import {
  isObject,
  type JsonObject,
  parseJson,
  printJson,
} from '../../libraries/schemas/json-text.ts'
import { isPermanent, RegistryError, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError } from '../../libraries/schemas/schema.ts'
import type { Decoded, Found, TopicJson } from '../../libraries/schemas/topic-json.ts'
import { Typed, written } from '../../libraries/schemas/typed.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { ForeignRegistryError, userErrorOf } from '../client/registry.ts'
import type { FieldUsage } from './field-usage.ts'
import { JsonShape } from './json-shape.ts'
import { converted, fieldType, withImplied } from './schema-fields.ts'
import { blobText, mergeTypes } from './sql-types.ts'

/** Matches the numbers that `JSON.parse` could round. */
const INEXACT = /\d[\d.]{15}|\d[eE][+-]?\d{3,}\s*[,}\]]/
/** Matches a surrogate pair, a lone surrogate, which DuckDB rejects, or any other escape. */
const ESCAPE = /\\ud[89ab]..\\ud[c-f]..|\\ud[89a-f]..|\\./gi
const OBJECT_START = /^\s*\{/
/** If most of a record has to be parsed anyway, this many more are parsed without a projection. */
const UNPROJECTED_RECORDS = 20

type Place = Pick<ConsumedRecord, 'partition' | 'offset'>

export interface Row {
  /** Null also if the query does not need it. */
  readonly key: string | null
  /** Empty if the query does not need it. */
  readonly value: string | null
  /** The JSON object from which the fields are read, or null if the value has no fields. */
  readonly fields: string | JsonProjection | null
  /** Whether the types of the fields come from a schema, and not from their values. */
  readonly isTyped: boolean
}

export interface SchemaSources {
  readonly key: TopicJson
  readonly value: TopicJson
  /** If false, the records are read without a registry that is down or is not the cluster's. */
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
  readonly usage: FieldUsage
  needsKey: boolean
  readonly #needs = (name: string) => this.usage.needs(name)
  readonly #isNamed = (name: string) => this.usage.named.has(name)
  readonly #needsValue: boolean
  readonly #projection = new JsonProjection(this.#needs)
  readonly #projected = new TextBytes()
  #shape = new JsonShape(this.#isNamed)
  #unprojected = 0
  #unresolved: string | undefined
  readonly #declared = new Map<ParsedSchema, Map<string | undefined, ValueType>>()
  #hasTypeField = false
  #fieldless = { count: 0, first: '' }
  #framed = { count: 0, first: '' }
  #unrepresentable = { count: 0, first: '' }
  readonly #undecodable = { key: { count: 0, first: '' }, value: { count: 0, first: '' } }

  constructor(sources: SchemaSources | undefined, usage: FieldUsage) {
    this.#sources = sources
    this.usage = usage
    this.needsKey = usage.needs('_key')
    this.#needsValue = usage.needs('_value')
  }

  /** Returns a promise only if the registry is needed. It rejects with UserError. */
  decode(reader: BatchReader): Row | Promise<Row> {
    if (this.#needsOnlyFields(reader)) {
      const { bytes, valueStart, valueLength } = reader
      const fields = this.#project(bytes, valueStart, valueStart + valueLength, reader)
      if (fields !== undefined) return { key: null, value: '', fields, isTyped: false }
      // A second projection would not report the new names again.
      this.#unprojected = 1
    }
    const record = reader.record()
    const key = record.key && this.#sources?.key.find(record.key, record.headers)
    const value = record.value && this.#sources?.value.find(record.value, record.headers)
    if (!(key instanceof Promise || value instanceof Promise)) return this.#row(record, key, value)
    return this.#fromRegistry(Promise.all([key, value])).then((found = [undefined, undefined]) =>
      this.#row(record, ...found),
    )
  }

  /** Whether leaving out some plain JSON values could change the columns or the problems. */
  get isMixed(): boolean {
    return this.#shape.isMixed || this.#fieldless.count > 0
  }

  /** Forgets the plain JSON values, so that `infer` can be given only some of them again. */
  resetInference(): void {
    this.#shape = new JsonShape(this.#isNamed)
    this.#fieldless = { count: 0, first: '' }
  }

  /** Learns from a value without a schema. Returns its `fields`. */
  infer(text: string, place: Place): string | null {
    let json = text[0] === '\ufeff' ? text.slice(1) : text
    let value: unknown
    try {
      if (OBJECT_START.test(json)) value = INEXACT.test(json) ? parseJson(json) : JSON.parse(json)
    } catch {
      // The record is counted below.
    }
    if (value === undefined) {
      if (this.#fieldless.count++ === 0) this.#fieldless.first = placeOf(place)
      return null
    }
    if (json.includes('\\u')) {
      const whole = json.replace(ESCAPE, (one) => (one.length === 6 ? '\ufffd' : one))
      if (whole !== json) [json, value] = [whole, parseJson(whole)]
    }
    this.#shape.addFields(value as JsonObject, this.#needs)
    return json
  }

  /** Adds the columns of the subject's latest schema, if there is one. */
  async addLatestSchema(): Promise<void> {
    const schema = this.#sources && (await this.#fromRegistry(this.#sources.value.latest()))
    if (schema) await this.#declare(schema, { type: schema.types[0] })
  }

  /** The fields of all records so far. */
  fields(): ReadonlyMap<string, ValueType> {
    const declared = [...this.#declared.values()].flatMap((types) => [...types.values()])
    const records = declared.filter(({ kind }) => kind === 'record')
    const fields = new Map(this.#hasTypeField ? [['@type', { kind: 'string' } as const]] : [])
    const own = records.reduce(mergeTypes, { kind: 'record', fields })
    const all = this.#shape.type(
      records.reduce((sum, one) => withImplied(sum, one, this.usage), own),
    )
    return all.kind === 'record' ? all.fields : fields
  }

  /** Describes the values that the columns lack. */
  losses(): string[] {
    const { omittedCount } = this.#shape
    const hasOmitted = omittedCount > 0 && this.usage.needsAll
    const hasFields = this.fields().size > 0
    return [
      ...(hasFields ? described(this.#fieldless, 'whose value is not a JSON object in UTF-8') : []),
      ...described(this.#undecodable.value, 'whose value the registered schema cannot decode'),
      ...described(this.#unrepresentable, 'with a time or number that is out of range'),
      ...(hasOmitted ? [`${counted(omittedCount, 'value')} in fields that have no column`] : []),
      ...(this.#unresolved !== undefined && this.#declared.size > 1 ? [this.#unresolved] : []),
    ]
  }

  /** Describes the keys and values that are shown as bytes, although they may have a schema. */
  warnings(): string[] {
    return [
      ...described(this.#undecodable.key, 'whose key the registered schema cannot decode'),
      ...described(this.#framed, 'that may have a schema, for which --registry is needed'),
    ]
  }

  /** Whether a record can be projected in place. No JSON object starts like a schema's ID. */
  #needsOnlyFields({ bytes, cursor, keyStart, keyLength, valueLength }: BatchReader): boolean {
    if (this.needsKey || this.#needsValue || this.#unprojected > 0 || valueLength <= 0) return false
    return cursor.headerCount === 0 && schemaKeyAt(bytes, keyStart, keyLength) === undefined
  }

  /** Resolves to undefined if the records have to be read without the registry from now on. */
  async #fromRegistry<T>(request: Promise<T>): Promise<T | undefined> {
    const { isRequired } = this.#sources!
    try {
      return await request
    } catch (error) {
      const isDown = error instanceof RegistryError && error.code === UNAVAILABLE
      if (isRequired || !(isDown || error instanceof ForeignRegistryError)) throw userErrorOf(error)
    }
    this.#sources = undefined
    return undefined
  }

  #row(record: ConsumedRecord, foundKey?: Found | null, found?: Found | null): Row | Promise<Row> {
    const decodedKey = foundKey?.schema && this.#decoded(record, 'key', foundKey)
    let key: string | null = null
    if (this.needsKey)
      key = decodedKey ? textOfData(decodedKey.data) : record.key && textOf(record.key)
    if (record.value === null) return { key, value: null, fields: null, isTyped: false }
    if (!found && !this.#needsValue && --this.#unprojected < 0) {
      const fields = this.#project(record.value, 0, record.value.length, record)
      if (fields !== undefined) return { key, value: '', fields, isTyped: false }
    }
    const isFramed = !this.#sources && unframe(record.value, 'value', record.headers)
    if (isFramed && this.#framed.count++ === 0) this.#framed.first = placeOf(record)
    const decoded = found && this.#decoded(record, 'value', found)
    if (!decoded) {
      const text = textOf(record.value)
      const fields = found ? null : this.infer(text, record)
      return { key, value: this.#needsValue ? text : '', fields, isTyped: Boolean(found) }
    }
    return this.#decodedRow(record, key, found.schema!, decoded)
  }

  /** Returns undefined if the value must be parsed whole, which also learns any new names. */
  #project(bytes: Buffer, start: number, end: number, place: Place): Row['fields'] | undefined {
    const projection = this.#projection
    if (!projection.read(bytes, start, end) || projection.hasNewName) return undefined
    if (projection.isPlain) {
      this.#shape.addProjected(projection)
      return projection
    }
    projection.writeTo(this.#projected)
    const json = this.#projected.take()
    if (2 * json.length > end - start) this.#unprojected = UNPROJECTED_RECORDS
    return this.infer(json.toString(), place)
  }

  #decodedRow(record: Place, key: string | null, schema: ParsedSchema, decoded: Decoded) {
    const rowOf = (type: ValueType): Row => {
      const { data } = decoded
      const value = this.#needsValue ? textOfData(data) : ''
      this.#hasTypeField ||= data instanceof Typed && isObject(data.json) && '@type' in data.json
      if (type.kind !== 'record' || schema.format === 'JSON') {
        return { key, value, fields: this.infer(value || textOfData(data), record), isTyped: false }
      }
      const faults: unknown[] = []
      const fields = printJson(converted(data, type, faults, this.#needs))
      if (faults.length > 0 && this.#unrepresentable.count++ === 0) {
        this.#unrepresentable.first = placeOf(record)
      }
      return { key, value, fields, isTyped: true }
    }
    const known = this.#declared.get(schema)?.get(decoded.type)
    return known ? rowOf(known) : this.#declare(schema, decoded).then(rowOf)
  }

  #decoded(record: ConsumedRecord, part: Part, found: Found): Decoded | undefined {
    try {
      return found.decode()
    } catch (error) {
      const tally = this.#undecodable[part]
      if (tally.count++ === 0) tally.first = `${placeOf(record)}: ${messageOf(error)}`
      return undefined
    }
  }

  async #declare(schema: ParsedSchema, { type, place }: Omit<Decoded, 'data'>): Promise<ValueType> {
    const resolved = await this.#sources!.value.resolved(schema, place).catch((error: unknown) => {
      if (!(error instanceof InvalidSchemaError || isPermanent(error))) throw userErrorOf(error)
      this.#unresolved = `the names and defaults of other versions are missing: ${messageOf(error)}`
      return schema
    })
    const declared = fieldType(resolved.valueType(type), this.usage)
    this.#declared.set(schema, (this.#declared.get(schema) ?? new Map()).set(type, declared))
    return declared
  }
}

const described = ({ count, first }: { count: number; first: string }, what: string): string[] =>
  count === 0 ? [] : [`${counted(count, 'record')} ${what} (the first at ${first})`]

const placeOf = ({ partition, offset }: Place) => `partition ${partition} offset ${offset}`

/** A string has no quotes, so that a key with a schema equals the same string in a field. */
function textOfData(data: unknown): string {
  const value = written(data, 'json')
  return typeof value === 'string' ? value : printJson(value)
}
