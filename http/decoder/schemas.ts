/**
 * Finds the schema of a key or value: in the registry if the record names one, and otherwise in the
 * operator's directory. A schema that cannot be loaded fails to decode, so that the reason is shown
 * with each record.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeAvro } from '../../libraries/schemas/avro/decode.ts'
import { parseAvro } from '../../libraries/schemas/avro/parse.ts'
import { Catalog } from '../../libraries/schemas/catalog.ts'
import {
  type Framed,
  type Header,
  type Part,
  type SchemaKey,
  subjectOf,
  unframe,
} from '../../libraries/schemas/framing.ts'
import { decodeProtobuf } from '../../libraries/schemas/protobuf/decode.ts'
import { loadProtobuf } from '../../libraries/schemas/protobuf/load.ts'
import { messageAt, splitIndexes } from '../../libraries/schemas/protobuf/message-indexes.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, type Transport } from '../../libraries/schemas/rest-types.ts'
import type { Style } from '../../libraries/schemas/schema.ts'
import type { SchemaSources } from './jobs.ts'

export interface Schema {
  readonly name: string
  readonly format: 'json' | 'avro' | 'protobuf'
  /** Throws if the bytes do not fit the schema. */
  decode(bytes: Buffer, style: Style): unknown
}

/** How long files and failed lookups are cached. */
const CACHE_MS = 5000
/** How long the user may go on using a schema after losing the permission to read it. */
const CATALOG_MS = 60_000
/** Binary data can look framed, with a different ID in each record. */
const MISSES_PER_PERIOD_MAX = 20
const FIRST_MESSAGE = Buffer.of(0)

type Decode = (payload: Buffer, style: Style) => unknown
type Loaded = Omit<Schema, 'decode'> & { readonly decode: Decode }

/** Removes any framing from Protobuf. A message itself never starts with a zero byte. */
export function unframed(bytes: Buffer): Buffer {
  const framed = unframe(bytes, 'value', [])
  return framed === undefined ? bytes : splitIndexes(framed.payload).bytes
}

const withPayload = (loaded: Loaded, payload: Buffer): Schema => ({
  ...loaded,
  decode: (_, style) => loaded.decode(payload, style),
})

/** Applies a file's schema. Protobuf without framing is the first message of the file. */
function boundTo(file: Loaded, bytes: Buffer, framed: Framed | undefined): Schema {
  if (file.format !== 'protobuf') return file
  return withPayload(file, framed?.payload ?? Buffer.concat([FIRST_MESSAGE, bytes]))
}

function unusable(name: string, format: Schema['format'], error: unknown): Schema {
  return {
    name,
    format,
    decode() {
      throw error
    },
  }
}

export class Schemas {
  readonly #client: RestClient
  #catalog:
    | { readonly catalog: Catalog; readonly scope: string; readonly endsMs: number }
    | undefined
  /** The lookups of the current period. Undefined stands for a missing file or ID. */
  readonly #files = new Map<string, Loaded | undefined>()
  readonly #registered = new Map<SchemaKey, Loaded | undefined>()
  #misses = 0
  #outage: Schema | undefined
  #periodEndsMs = 0

  /** `transport` reaches the registry as the user of the current job. */
  constructor(transport: Transport) {
    this.#client = new RestClient(transport)
  }

  /** Schemas are cached for one scope at a time, because users have different permissions. */
  catalogFor(scope: string): Catalog {
    const nowMs = performance.now()
    if (this.#catalog?.scope !== scope || nowMs > this.#catalog.endsMs) {
      this.#catalog = { catalog: new Catalog(this.#client), scope, endsMs: nowMs + CATALOG_MS }
      this.#periodEndsMs = 0
    }
    return this.#catalog.catalog
  }

  /** Returns a function that finds the schema for the keys or values of a topic. */
  finderOf({ directory, registryScope }: SchemaSources, topic: string, part: Part) {
    const catalog = registryScope === null ? undefined : this.catalogFor(registryScope)
    if (performance.now() > this.#periodEndsMs) {
      this.#files.clear()
      this.#registered.clear()
      this.#misses = 0
      this.#outage = undefined
      this.#periodEndsMs = performance.now() + CACHE_MS
    }
    const subject = subjectOf(topic, part)
    if (directory !== null && !this.#files.has(subject)) {
      this.#files.set(subject, fromDirectory(directory, subject))
    }
    const inDirectory = this.#files.get(subject)
    type Found = Schema | undefined
    return (bytes: Buffer, headers: readonly Header[]): Found | Promise<Found> => {
      const framed = unframe(bytes, part, headers)
      const file = inDirectory && boundTo(inDirectory, bytes, framed)
      if (catalog === undefined || framed === undefined || Number(framed.key) <= 0) return file
      const { key, payload } = framed
      const bound = (found: Loaded | undefined): Found =>
        found === undefined ? file : withPayload(found, payload)
      if (this.#registered.has(key)) return bound(this.#registered.get(key))
      if (this.#outage !== undefined || this.#misses >= MISSES_PER_PERIOD_MAX)
        return this.#outage ?? file
      return this.#lookUp(catalog, key).then(bound)
    }
  }

  async #lookUp(catalog: Catalog, key: SchemaKey): Promise<Loaded | undefined> {
    const name = `schema ${key}`
    let found: Loaded | undefined
    try {
      const schema = await catalog.schema(key)
      if (schema === undefined) this.#misses++
      else {
        const format = schema.format.toLowerCase() as Schema['format']
        found = {
          name,
          format,
          decode: (payload, style) => schema.decode(payload, schema, { style }),
        }
      }
    } catch (error) {
      this.#misses++
      found = unusable(name, 'avro', error)
      if (error instanceof RegistryError && error.status !== 403) {
        this.#outage = unusable('the schema registry', 'avro', error)
        this.#periodEndsMs = performance.now() + CACHE_MS
      }
    }
    this.#registered.set(key, found)
    return found
  }
}

function fromDirectory(directory: string, subject: string): Loaded | undefined {
  const exists = (file: string) => existsSync(join(directory, file))
  const name = [`${subject}.avsc`, `${subject}.proto`].find(exists)
  if (name === undefined) return undefined
  const read = (file: string) => readFileSync(join(directory, file), 'utf8')
  const format = name.endsWith('.avsc') ? 'avro' : 'protobuf'
  try {
    if (format === 'avro') {
      const { type } = parseAvro(read(name))
      return { name, format, decode: (bytes, style) => decodeAvro(bytes, type, type, style) }
    }
    const { file } = loadProtobuf(read(name), (path) => (exists(path) ? read(path) : undefined))
    const decode: Decode = (payload, style) => {
      const { indexes, bytes } = splitIndexes(payload)
      return decodeProtobuf(bytes, messageAt(file, indexes, undefined), style)
    }
    return { name, format, decode }
  } catch (error) {
    return unusable(name, format, error)
  }
}
