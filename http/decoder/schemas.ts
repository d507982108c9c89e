/**
 * Finds the schema of a key or value, in the registry or in the operator's directory. A schema that
 * cannot be loaded fails to decode, so that the reason is shown with each record.
 */
import { Catalog } from '../../libraries/schemas/catalog.ts'
import { type Header, type Part, type SchemaKey, unframe } from '../../libraries/schemas/framing.ts'
import { afterIndexes } from '../../libraries/schemas/protobuf/message-indexes.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, type Transport } from '../../libraries/schemas/rest-types.ts'
import { subjectOf } from '../../libraries/schemas/subjects.ts'
import { type Decoded, type Found, TopicJson } from '../../libraries/schemas/topic-json.ts'
import type { Job } from './jobs.ts'
import { SchemaFile } from './schema-files.ts'

/** A schema together with the data that it applies to. */
export interface Schema {
  readonly name: string
  readonly format: 'json' | 'avro' | 'protobuf'
  /** Throws if the data does not fit the schema. */
  decode(): Decoded
}

/** How long files, subjects and failed lookups are cached. */
const CACHE_MS = 5000
/** How long the user may go on using a schema after losing the permission to read it. */
const CATALOG_MS = 60_000
/** Binary data can look framed, with a different ID in each record. */
const MISSES_PER_PERIOD_MAX = 20

/** Removes any framing from Protobuf. A message itself never starts with a zero byte. */
export function unframed(bytes: Buffer): Buffer {
  const framed = unframe(bytes, 'value', [])
  return framed === undefined ? bytes : afterIndexes(framed.payload)
}

function unusable(name: string, error: unknown): Schema {
  return {
    name,
    format: 'avro',
    decode() {
      throw error
    },
  }
}

function registered({ key, schema, decode }: Found): Schema | undefined {
  return (
    schema && {
      name: `schema ${key}`,
      format: schema.format.toLowerCase() as Schema['format'],
      decode,
    }
  )
}

/** Unframed Avro can start like a frame, so a file that fits the whole data takes precedence. */
function fromFile(
  file: SchemaFile,
  bytes: Buffer,
  framed: ReturnType<typeof unframe>,
  other?: Schema,
): Schema {
  const { name, format } = file
  if (framed === undefined) return { name, format, decode: () => file.decode(bytes) }
  try {
    const whole = format === 'avro' && !framed.isInHeader && file.decode(bytes)
    if (whole) return { name, format, decode: () => whole }
  } catch {
    // The data has a frame after all.
  }
  return other ?? { name, format, decode: () => file.decode(bytes, framed) }
}

/** What is known about the keys or the values of one topic. */
interface Source {
  readonly file: SchemaFile | undefined
  readonly registry: TopicJson | undefined
  readonly failures: Map<SchemaKey, Schema>
  /** The IDs that were looked up in vain. */
  readonly misses: Set<SchemaKey>
}

export class Schemas {
  readonly #client: RestClient
  #catalog:
    | { readonly catalog: Catalog; readonly scope: string; readonly endsMs: number }
    | undefined
  /** The sources of the current period, by subject. */
  readonly #sources = new Map<string, Source>()
  #outage: Schema | undefined
  #periodEndsMs = 0

  /** `transport` reaches the registry as the user of the current job. */
  constructor(transport: Transport) {
    this.#client = new RestClient(transport)
  }

  /** Schemas are cached for one scope at a time, because users have different permissions. */
  catalogFor(scope: string | null): Catalog | undefined {
    if (scope === null) return undefined
    const nowMs = performance.now()
    if (this.#catalog?.scope !== scope || nowMs > this.#catalog.endsMs) {
      this.#catalog = { catalog: new Catalog(this.#client), scope, endsMs: nowMs + CATALOG_MS }
      this.#periodEndsMs = 0
    }
    return this.#catalog.catalog
  }

  /** Makes the next record see a schema that has just been registered or saved. */
  refresh(): void {
    this.#periodEndsMs = 0
  }

  #sourceOf({ sources, topic, hasRecordKeys = false }: Job, part: Part): Source {
    const { directory, registryScope } = sources
    const catalog = this.catalogFor(registryScope)
    if (performance.now() > this.#periodEndsMs) {
      this.#sources.clear()
      this.#outage = undefined
      this.#periodEndsMs = performance.now() + CACHE_MS
    }
    const subject = subjectOf(topic, part)
    const known = this.#sources.get(subject)
    if (known !== undefined && !known.registry === !catalog) return known
    const registry =
      catalog && new TopicJson(catalog, topic, part, { hasRecordKeys: () => hasRecordKeys })
    const source = {
      file: SchemaFile.of(directory, subject),
      registry,
      failures: new Map(),
      misses: new Set<SchemaKey>(),
    }
    this.#sources.set(subject, source)
    return source
  }

  /** Returns a function that finds the schema for the keys or values of a topic. */
  finderOf(job: Job, part: Part) {
    const { file, registry, failures, misses } = this.#sourceOf(job, part)
    type Result = Schema | undefined
    return (bytes: Buffer, headers: readonly Header[]): Result | Promise<Result> => {
      const framed = unframe(bytes, part, headers)
      const orFile = (other?: Schema) => (file ? fromFile(file, bytes, framed, other) : other)
      if (registry === undefined || framed === undefined || !registry.mayBeFramed(bytes, framed))
        return orFile()
      const { key } = framed
      const chosen = (found: Found | undefined): Result => {
        const schema = found && registered(found)
        if (found !== undefined && schema === undefined && framed.isInHeader) {
          return orFile(unusable(`schema ${key}`, new Error('the registry has no such schema')))
        }
        return schema && found.isExpected ? schema : orFile(schema)
      }
      if (!registry.has(key)) {
        const failure = failures.get(key) ?? this.#outage
        if (failure !== undefined || misses.size >= MISSES_PER_PERIOD_MAX) return orFile(failure)
      }
      const found = registry.find(bytes, headers)
      if (!(found instanceof Promise)) return chosen(found)
      const onFound = (one: Found | undefined) => {
        if (one?.schema === undefined) misses.add(key)
        return chosen(one)
      }
      return found.then(onFound, (error: unknown) => {
        misses.add(key)
        failures.set(key, unusable(`schema ${key}`, error))
        if (error instanceof RegistryError && error.status !== 403) {
          this.#outage = unusable('the schema registry', error)
          this.#periodEndsMs = performance.now() + CACHE_MS
        }
        return orFile(failures.get(key))
      })
    }
  }
}
