/**
 * Converts between the keys or values of a topic and JSON, for the command line and the HTTP API.
 *
 * Invariant: the JSON of a record encodes to a record of the same type and with the same data.
 */
import type { Catalog } from './catalog.ts'
import type { ParsedSchema } from './formats.ts'
import { type Framed, type Header, type Part, type SchemaKey, unframe } from './framing.ts'
import {
  areCompatible,
  fullNameIn,
  merged,
  serialize,
  serializeKey,
  takesJsonOf,
  type WriterSchema,
} from './history.ts'
import { isRecord } from './json-text.ts'
import { isPermanent, RegistryError } from './rest-types.ts'
import { InvalidSchemaError, InvalidValueError, type MapEntries, shown } from './schema.ts'
import { subjectBy, subjectOf } from './subjects.ts'
import { Typed } from './typed.ts'
import type { ValueType } from './value-type.ts'

/** A Java Long from 2^24 to 2^56 starts with a zero byte and a positive ID, just like a frame. */
const LONG_BYTES = 8
/** Longer data does not start with a known ID by chance, as a key made of several Longs does. */
const GUESSED_BYTES_MAX = 1024
const LOOKUPS_MAX = 1000
const RECORD_STRATEGIES = ['TopicRecordNameStrategy', 'RecordNameStrategy'] as const

export interface Place {
  readonly subject: string
  readonly version: number
}

export interface Decoded {
  /** The value in the `json` style. */
  readonly data: unknown
  readonly type: string | undefined
  readonly place?: Place | undefined
}

/** The schema that a key or value names. */
export interface Found {
  readonly key: SchemaKey
  /** Undefined if the registry has no such schema. */
  readonly schema: ParsedSchema | undefined
  /** Whether the topic has a subject for the data, or a header names the schema. */
  readonly isExpected: boolean
  /** Throws if the data does not fit the schema. */
  decode(): Decoded
}

interface Lookup {
  readonly schema: ParsedSchema | undefined
  /** The topic's own subject comes first. */
  readonly places: readonly Place[]
  readonly hasRecordSubject: boolean
  /** The schema's ID, if JSON without it would be encoded as other data or as another key. */
  readonly neededId: number | undefined
}

export interface TopicOptions {
  readonly mapEntries?: MapEntries | undefined
  /** Leaves out `@schemaId`, for JSON that will not be encoded again. */
  readonly omitsIds?: boolean
  /** Whether the topic's settings say that the subjects of its keys are named after records. */
  readonly hasRecordKeys?: () => boolean | Promise<boolean>
}

/** Whether a value of this type needs no `@type`. */
export function isOnlyType({ types }: ParsedSchema, type: string | undefined): boolean {
  return type === types[0] && types.every((one) => one === type || one.startsWith(`${type}.`))
}

const MARKS = ['@type', '@schemaId', '@value']

/** Adds the type of a value in `@type`, as Protobuf's JSON does for an Any, and its schema's ID. */
export function withType(type: string | undefined, data: unknown, id?: number): unknown {
  if ((type ?? id) === undefined) return data
  const isMerged = isRecord(data) && !(data instanceof Typed) && !MARKS.some((one) => one in data)
  return new Typed(
    {
      ...(type && { '@type': type }),
      ...(id && { '@schemaId': id }),
      ...(isMerged ? data : { '@value': data }),
    },
    data,
  )
}

/** The inverse of `withType`. */
export function splitType(json: unknown): {
  type?: string | undefined
  id?: number | undefined
  data: unknown
} {
  if (!isRecord(json)) return { data: json }
  const { '@type': url, '@schemaId': given, ...rest } = json
  // The JSON of a Protobuf Any has a URL.
  const type = typeof url === 'string' ? url.replace(/^type\.googleapis\.com\//, '') : undefined
  const id = Number.isSafeInteger(given) ? (given as number) : undefined
  if ((type ?? id) === undefined) return { data: json }
  return { type, id, data: '@value' in rest ? rest['@value'] : rest }
}

/** A new first message does not change what a value without a type is. */
function impliedTypeOf(versions: readonly WriterSchema[]): string | undefined {
  const latest = versions.at(-1)!.schema
  return (isOnlyType(latest, latest.types[0]) ? latest : versions[0]!.schema).types[0]
}

function succeeds(attempt: () => unknown): boolean {
  try {
    attempt()
    return true
  } catch {
    return false
  }
}

/** A registry may deny a request that only improves the display, or may lack its route. */
const orElse =
  <T>(fallback: T) =>
  (error: unknown): T => {
    if (error instanceof RegistryError && [403, 404, 405].includes(error.status)) return fallback
    throw error
  }

/** Its methods reject with RegistryError or InvalidSchemaError. It caches for its whole life. */
export class TopicJson {
  readonly #catalog: Catalog
  readonly #topic: string
  readonly #part: Part
  readonly #subject: string
  readonly #options: TopicOptions
  readonly #lookups = new Map<SchemaKey, Lookup>()
  readonly #histories = new Map<string, Promise<WriterSchema[]>>()
  /** Each subject's runs of compatible versions, the newest first. */
  readonly #chains = new Map<string, { first: number; forms: ParsedSchema | undefined }[]>()
  #hasSubject: boolean | undefined
  #latest: ParsedSchema | undefined

  constructor(catalog: Catalog, topic: string, part: Part, options: TopicOptions = {}) {
    this.#catalog = catalog
    this.#topic = topic
    this.#part = part
    this.#subject = subjectOf(topic, part)
    this.#options = options
  }

  /** Returns false if the data is known to have no frame, although it starts like one. */
  mayBeFramed(bytes: Buffer, { key, isInHeader }: Framed): boolean {
    // A subject that is named after a record does not say whether it is for keys.
    const isLongKey = this.#part === 'key' && bytes.length === LONG_BYTES && !isInHeader
    return !(Number(key) <= 0 || (isLongKey && this.#hasSubject === false))
  }

  /** Whether `find` needs no request for this schema. */
  has(key: SchemaKey): boolean {
    return this.#lookups.has(key)
  }

  /** Returns undefined if the data has no schema, and a promise only if the registry is needed. */
  find(bytes: Buffer, headers: readonly Header[]): Found | undefined | Promise<Found | undefined> {
    const framed = unframe(bytes, this.#part, headers)
    if (framed === undefined || !this.mayBeFramed(bytes, framed)) return undefined
    if (this.#hasSubject === undefined)
      return this.#findSubject().then(() => this.find(bytes, headers))
    const isExpected = this.#hasSubject || framed.isInHeader
    const mayBeLong = !isExpected && bytes.length === LONG_BYTES
    const isGuess = mayBeLong || (!isExpected && this.#part === 'key')
    const bound = (lookup: Lookup): Found | undefined => {
      const { schema, hasRecordSubject } = lookup
      const found = {
        key: framed.key,
        schema,
        isExpected,
        decode: () => this.#decode(lookup, framed),
      }
      if (isExpected || (hasRecordSubject && !isGuess)) return found
      // A copy of another topic has that topic's schemas, but then its data fits them.
      if (schema === undefined || (mayBeLong && !hasRecordSubject)) return undefined
      return bytes.length > GUESSED_BYTES_MAX || succeeds(found.decode) ? found : undefined
    }
    const known = this.#lookups.get(framed.key)
    return known ? bound(known) : this.#lookUp(framed.key, isGuess).then(bound)
  }

  /** Returns the latest schema of the topic's own subject, if it has one. */
  async latest(): Promise<ParsedSchema | undefined> {
    if (this.#hasSubject === undefined) await this.#findSubject()
    return this.#latest
  }

  /**
   * Returns a schema with the names and defaults that the compatible versions of its subject give
   * its records.
   */
  async resolved(schema: ParsedSchema, place: Place | undefined): Promise<ParsedSchema> {
    if (schema.format === 'JSON') return schema
    const { subject = this.#subject, version = Infinity } = place ?? {}
    const chains = this.#chains.getOrInsert(subject, [])
    while (!chains.some(({ first }) => first <= version)) {
      const versions = await this.#catalog.history(subject, chains.at(-1)?.first ?? Infinity)
      chains.push({
        first: versions[0]?.version ?? 0,
        forms: versions[0] && merged(versions).forms,
      })
    }
    const { forms } = chains.find(({ first }) => first <= version)!
    const isRelated = forms?.format === schema.format && (place || areCompatible(forms, schema))
    return isRelated ? schema.inFormOf(forms) : schema
  }

  async #findSubject(): Promise<void> {
    const body = await this.#catalog.client
      .version(this.#subject, 'latest')
      .catch(orElse(undefined))
    // Older records stay readable even if the latest version is not.
    this.#latest = body && (await this.#catalog.parse(body).catch(() => undefined))
    const { hasRecordKeys } = this.#part === 'key' ? this.#options : ({} as TopicOptions)
    this.#hasSubject = body !== undefined || (await hasRecordKeys?.()) === true
  }

  async #lookUp(key: SchemaKey, isGuess: boolean): Promise<Lookup> {
    const loading = this.#catalog.schema(key)
    const schema = await (isGuess ? loading.catch(orElse(undefined)) : loading)
    const id = schema && (await this.#catalog.client.idOf(key).catch(orElse(undefined)))
    const users = id ? await this.#catalog.client.usersOf(id).catch(orElse([])) : []
    const isOwn = (place: Place) => Number(place.subject === this.#subject)
    const places = users.toSorted((a, b) => isOwn(b) - isOwn(a))
    const byName = schema?.types.flatMap((type) => this.#placeOf(places, type) ?? []) ?? []
    let neededId: number | undefined
    for (const { subject } of places[0] && isOwn(places[0]) ? [places[0]] : byName) {
      if (!(await this.#isImplied(subject, { id: id!, schema: schema! }))) neededId = id
    }
    const lookup = { schema, places, hasRecordSubject: byName.length > 0, neededId }
    if (this.#lookups.size >= LOOKUPS_MAX) this.#lookups.clear()
    this.#lookups.set(key, lookup)
    return lookup
  }

  /** Whether the JSON of this version needs no ID. */
  async #isImplied(subject: string, { id, schema }: WriterSchema): Promise<boolean> {
    if (this.#options.omitsIds) return true
    try {
      if (this.#part === 'key') return (await this.#history(subject))[0]?.id === id
      const latest = await this.#catalog.client.version(subject, 'latest')
      if (latest === undefined || latest.id === id) return true
      const parsed = await this.#catalog.schema(latest.id)
      return parsed !== undefined && takesJsonOf(parsed, schema)
    } catch (error) {
      if (error instanceof InvalidSchemaError || isPermanent(error)) return false
      throw error
    }
  }

  #recordSubjects(type: string): string[] {
    return RECORD_STRATEGIES.map((one) => subjectBy(one, this.#topic, this.#part, type))
  }

  #placeOf(places: readonly Place[], type: string | undefined): Place | undefined {
    const subjects = type === undefined ? [] : this.#recordSubjects(type)
    return subjects.flatMap((name) => places.findLast(({ subject }) => subject === name) ?? [])[0]
  }

  #decode({ schema, places, neededId }: Lookup, { payload }: Framed): Decoded {
    if (schema === undefined) throw new Error('the registry has no such schema')
    const { mapEntries } = this.#options
    const type = schema.typeIn(payload, mapEntries)
    const byName = places[0]?.subject === this.#subject ? undefined : this.#placeOf(places, type)
    const data = schema.decode(payload, schema, { style: 'json', mapEntries })
    const isImplied =
      schema.format === 'JSON' ||
      [schema, this.#latest ?? schema].every((one) => isOnlyType(one, type))
    return {
      data: withType(byName || !isImplied ? type : undefined, data, neededId),
      type,
      place: byName ?? places[0],
    }
  }

  /** Keys keep the forms of the oldest version, and values have those that each one declares. */
  #history(subject: string): Promise<WriterSchema[]> {
    const load = async () => {
      const versions = await this.#catalog.history(subject)
      return this.#part === 'key' && versions.length > 0 ? merged(versions).writers : versions
    }
    return this.#histories.getOrInsertComputed(subject, () => load())
  }

  /** The JSON may come from another topic or cluster, where the ID means something else. */
  async #versionWith(id: number): Promise<WriterSchema> {
    const { schema, places, hasRecordSubject } =
      this.#lookups.get(id) ?? (await this.#lookUp(id, true))
    if (schema && (hasRecordSubject || places[0]?.subject === this.#subject)) return { id, schema }
    const advice = 'register that schema for this topic and give its ID, or remove the property'
    throw new InvalidValueError(
      `has "@schemaId": ${id}, which is not a schema of this topic; ${advice}`,
    )
  }

  /**
   * Encodes JSON with the version that its `@schemaId` names, or with the subject that its `@type`,
   * or else `defaultType`, selects. Resolves to undefined if it has no type and the topic has no
   * subject. Also rejects with InvalidValueError.
   */
  async encode(json: unknown, defaultType?: string): Promise<Buffer | undefined> {
    const { type = defaultType, id, data } = splitType(json)
    const named = id === undefined ? undefined : await this.#versionWith(id)
    if (named !== undefined)
      return this.#write([named], type && (fullNameIn([named], type) ?? type), data)
    const own = await this.#history(this.#subject)
    const latest = own.at(-1)?.schema
    const isJson = latest?.format === 'JSON'
    if (type === undefined) return latest && this.#write(own, impliedTypeOf(own), data)
    const declared = fullNameIn(own, type)
    if (declared !== undefined) return this.#write(own, declared, isJson ? json : data)
    let denial: unknown
    // The `@type` of a document may happen to be the name of any subject.
    for (const subject of this.#recordSubjects(type).slice(
      0,
      isJson && !defaultType ? 1 : undefined,
    )) {
      const versions = await this.#history(subject).catch((error: unknown) => {
        denial ??= error
        return orElse([])(error)
      })
      if (versions.length > 0) return this.#write(versions, type, data)
    }
    // In a JSON document, such as one of JSON-LD, `@type` may be data.
    if (isJson && defaultType === undefined) return this.#write(own, undefined, json)
    const subjects = [this.#subject, ...this.#recordSubjects(type)].join(', ')
    throw (
      denial ??
      new InvalidValueError(
        `has the type ${shown(type)}, which is in none of the subjects ${subjects}`,
      )
    )
  }

  /** Describes the values that `encode` takes with this `defaultType`, if it has a schema. */
  async valueType(type?: string): Promise<ValueType | undefined> {
    for (const subject of [this.#subject, ...(type ? this.#recordSubjects(type) : [])]) {
      const versions = await this.#history(subject).catch(orElse([]))
      if (versions.length === 0) continue
      const name = type ? fullNameIn(versions, type) : impliedTypeOf(versions)
      if (type && name === undefined && subject === this.#subject) continue
      const having = versions.findLast(({ schema }) => schema.types.includes(name!))
      return (having ?? versions.at(-1)!).schema.valueType(name)
    }
    return undefined
  }

  #write(all: readonly WriterSchema[], type: string | undefined, data: unknown): Buffer {
    const message = all[0]!.schema.format === 'PROTOBUF' ? type : undefined
    const having = all.filter(({ schema }) => schema.types.includes(message!))
    const options = { style: 'json', message, mapEntries: this.#options.mapEntries } as const
    const versions = having.length > 0 ? having : all
    if (this.#part === 'key') return serializeKey(versions, data, options)
    return serialize(versions.at(-1)!, data, options)
  }
}
