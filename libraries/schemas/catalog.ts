/** Loads and caches the schemas of a registry. */
import { type ParsedSchema, parseSchema } from './formats.ts'
import type { SchemaKey } from './framing.ts'
import { areCompatible, type WriterSchema } from './history.ts'
import type { FetchedVersions, RestClient } from './rest-client.ts'
import { hasRules, type SchemaBody, type VersionBody } from './rest-types.ts'
import { InvalidSchemaError } from './schema.ts'

const CACHED_BYTES_MAX = 16 * 1024 * 1024
/** The approximate memory of a small parsed schema. */
const OVERHEAD_BYTES = 2048
/** How many versions of a subject are requested concurrently. */
const REQUESTS_MAX = 8

type Version = WriterSchema & { readonly version: number }

/** A cache of parsed schemas. Its methods reject with RegistryError or InvalidSchemaError. */
export class Catalog {
  readonly client: RestClient
  /** How long codecs retry a rejection, because credentials and ACLs take time to propagate. */
  readonly rejectedMsMax: number
  /** An ID never changes its meaning, so nothing here expires. */
  readonly #schemas = new Map<SchemaKey, Promise<ParsedSchema | undefined>>()
  #sizeBytes = 0

  constructor(client: RestClient, rejectedMsMax = 60_000) {
    this.rejectedMsMax = rejectedMsMax
    this.client = client
  }

  /** Resolves to undefined if the registry has no such schema. That is not cached. */
  schema(key: SchemaKey): Promise<ParsedSchema | undefined> {
    const known = this.#schemas.get(key)
    if (known !== undefined) return known
    const loading = this.#load(key)
    const forget = () => this.#schemas.delete(key)
    loading.then((schema) => schema ?? forget(), forget)
    this.#schemas.set(key, loading)
    return loading
  }

  async #load(key: SchemaKey): Promise<ParsedSchema | undefined> {
    const body = await this.client.schema(key)
    if (body === undefined) return undefined
    this.#sizeBytes += OVERHEAD_BYTES + body.schema.length
    if (this.#sizeBytes > CACHED_BYTES_MAX) {
      this.#schemas.clear()
      this.#sizeBytes = 0
    }
    return this.parse(body)
  }

  async parse(body: SchemaBody, fetched?: FetchedVersions): Promise<ParsedSchema> {
    return parseSchema(await this.client.sourceOf(body, fetched))
  }

  async writer(body: VersionBody, fetched?: FetchedVersions): Promise<WriterSchema> {
    // Ignoring an encryption rule would expose the data.
    if (!hasRules(body.ruleSet)) return { id: body.id, schema: await this.parse(body, fetched) }
    throw new InvalidSchemaError(`${body.subject} has rules, which are not supported`)
  }

  /**
   * Returns the latest version of a subject and those that it follows, since the last incompatible
   * change, oldest first. A later soft deletion does not take a version out of that chain.
   *
   * With `before`, the chain ends before that version, and includes the preceding versions also in
   * a registry that does not say which one a version follows.
   */
  async history(subject: string, before?: number): Promise<Version[]> {
    const live = await this.client.versions(subject)
    let wanted = live.reduce((a, b) => Math.max(a, b), 0)
    const all = wanted === live.length ? live : await this.client.versions(subject, true)
    const numbers = all
      .filter((one) => one <= wanted && one < (before ?? Infinity))
      .sort((a, b) => b - a)
    const fetched: FetchedVersions = new Map()
    const history: Version[] = []
    while (wanted > 0 && numbers.length > 0) {
      const batch = numbers.splice(0, history.length === 0 ? 1 : REQUESTS_MAX)
      for (const body of await Promise.all(batch.map((one) => this.client.version(subject, one)))) {
        if (body === undefined || body.version > wanted) continue
        const later = history[0]
        const version = await this.writer(body, fetched).catch((error: unknown) => {
          if (later && error instanceof InvalidSchemaError) return undefined
          throw error
        })
        if (!version || (later && !areCompatible(later.schema, version.schema))) return history
        history.unshift({ ...version, version: body.version })
        wanted = body.follows ?? (before === undefined ? 0 : body.version - 1)
      }
    }
    return history
  }
}
