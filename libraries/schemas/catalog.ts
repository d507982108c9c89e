/** Loads and caches the schemas of a registry, and encodes values with them. */
import { ByteWriter } from './bytes.ts'
import { type ParsedSchema, parseSchema, type ValueOptions } from './formats.ts'
import { idFrame, type SchemaKey } from './framing.ts'
import type { RestClient } from './rest-client.ts'
import { hasRules, type SchemaBody } from './rest-types.ts'
import { InvalidSchemaError } from './schema.ts'

const CACHED_BYTES_MAX = 16 * 1024 * 1024
/** The approximate memory of a small parsed schema. */
const OVERHEAD_BYTES = 2048

/** A schema with which records are written. */
export interface WriterSchema {
  readonly id: number
  readonly schema: ParsedSchema
}

/** Returns a key or value in Confluent's wire format. Throws InvalidValueError. */
export function serialize({ id, schema }: WriterSchema, value: unknown, options: ValueOptions) {
  const output = new ByteWriter()
  output.raw(idFrame(id))
  schema.encode(output, value, options)
  return output.finish()
}

/** A cache of parsed schemas. Its methods reject with RegistryError or InvalidSchemaError. */
export class Catalog {
  readonly client: RestClient
  /** An ID never changes its meaning, so nothing here expires. */
  readonly #schemas = new Map<SchemaKey, Promise<ParsedSchema | undefined>>()
  #sizeBytes = 0

  constructor(client: RestClient) {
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

  async parse(body: SchemaBody): Promise<ParsedSchema> {
    return parseSchema(await this.client.sourceOf(body))
  }

  /** Resolves to undefined if the subject has no versions. */
  async latest(subject: string): Promise<WriterSchema | undefined> {
    const body = await this.client.version(subject, 'latest')
    if (body === undefined) return undefined
    // Ignoring an encryption rule would expose the data.
    if (hasRules(body.ruleSet))
      throw new InvalidSchemaError(`${subject} has rules, which are not supported`)
    return { id: body.id, schema: await this.parse(body) }
  }
}
