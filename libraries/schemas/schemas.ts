/**
 * `odradek/schemas`: codecs for Avro, Protobuf and JSON Schema, with any compatible registry.
 *
 *     const registry = schemaRegistry({ url: 'http://localhost:8081' })
 *     const value = await avro<Order>(registry, { subject: 'orders-value' })
 *     const orders = topic('orders', { value })
 */
import { delay } from '../../base/clock.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { checkOptionNames } from '../../base/option-names.ts'
import { realClock } from '../../base/real/clock.ts'
import { type Codec, NotReadyError } from '../client/topics/codec.ts'
import { Catalog, serialize } from './catalog.ts'
import type { ParsedSchema } from './formats.ts'
import { HEADER_NAMES, type Header, type SchemaKey, unframe } from './framing.ts'
import { httpTransport } from './http-transport.ts'
import { RestClient } from './rest-client.ts'
import { hasRules } from './rest-types.ts'
import { type Format, InvalidSchemaError, MAP_ENTRIES, type Reference, shown } from './schema.ts'

export { RegistryError } from './rest-types.ts'

export interface RegistryOptions {
  /** One URL, or several that are tried in turn. Each may contain `USER:PASSWORD@`. */
  readonly url: string | readonly string[]
  /** Returns a bearer token. It is called for each request. */
  readonly token?: () => string | Promise<string>
  /** The certificates, in PEM, of the CAs to trust. */
  readonly ca?: string
}

export interface SchemaRegistry {
  readonly kind: 'schema registry'
}

export interface CodecOptions {
  /** Usually `TOPIC-value` or `TOPIC-key`. */
  readonly subject: string
  /** The schema of the program's values. Default: the subject's latest version at this time. */
  readonly schema?: string | object
  readonly references?: readonly Reference[]
  /** Whether to register `schema`. A codec with an unregistered schema can only decode. */
  readonly register?: boolean
}

export interface ProtobufOptions extends CodecOptions {
  /** The type of the values. The default is the first message of the schema. */
  readonly message?: string
  /**
   * How the topic's serializers number a nested message that follows a map field. Confluent's
   * Python serializer counts the map's entry type, and its JavaScript serializer skips it. An error
   * asks for this option if a record could otherwise be taken for another message.
   */
  readonly mapEntries?: 'counted' | 'skipped'
}

const TIMEOUT_MS = 10_000
const RETRY_MS = 1000
/** How long an ID counts as unknown, and how many lookups a codec remembers. */
const MISSING_MS = 10_000
const KNOWN_MAX = 1000
const CODEC_OPTIONS = { subject: true, schema: true, references: true, register: true } as const
const PROTOBUF_OPTIONS = { ...CODEC_OPTIONS, message: true, mapEntries: true } as const

const catalogs = new WeakMap<SchemaRegistry, Catalog>()

/** Declares a registry. It sends no request until a codec needs one. */
export function schemaRegistry(options: RegistryOptions): SchemaRegistry {
  checkOptionNames('schemaRegistry()', options, { url: true, token: true, ca: true })
  const { url, token, ca } = options
  const transport = httpTransport({
    urls: [url ?? []].flat().flatMap((one) => one.split(',')),
    authorization: async () => token && `Bearer ${await token()}`,
    tls: ca === undefined ? undefined : { ca },
    timeoutMs: TIMEOUT_MS,
  })
  const registry = { kind: 'schema registry' } as const
  catalogs.set(registry, new Catalog(new RestClient(transport)))
  return registry
}

// These three functions reject with RegistryError if the registry is down or rejects the schema.

export const avro = <T>(registry: SchemaRegistry, options: CodecOptions): Promise<Codec<T>> =>
  codecOf('AVRO', registry, options)

export const jsonSchema = <T>(registry: SchemaRegistry, options: CodecOptions): Promise<Codec<T>> =>
  codecOf('JSON', registry, options)

export function protobuf<T>(registry: SchemaRegistry, options: ProtobufOptions): Promise<Codec<T>> {
  return codecOf('PROTOBUF', registry, options)
}

async function codecOf<T>(
  format: Format,
  registry: SchemaRegistry,
  options: ProtobufOptions,
): Promise<Codec<T>> {
  checkOptionNames(
    'a schema codec',
    options,
    format === 'PROTOBUF' ? PROTOBUF_OPTIONS : CODEC_OPTIONS,
  )
  const catalog = catalogs.get(registry)
  const { subject, message, mapEntries } = options
  if (mapEntries !== undefined && !MAP_ENTRIES.includes(mapEntries)) {
    throw new UserError(`mapEntries must be "counted" or "skipped", not ${shown(mapEntries)}`)
  }
  if (catalog === undefined || typeof subject !== 'string') {
    throw new UserError(
      "a schema codec needs schemaRegistry() and a subject such as 'orders-value'",
    )
  }
  const { id, schema } = await ownSchema(format, catalog, options)
  if (schema.format !== format) throw new UserError(`${subject} has a ${schema.format} schema`)
  const writers = new Writers(catalog)
  const part = subject.endsWith('-key') ? 'key' : 'value'
  const values = { style: 'native', message, mapEntries } as const
  // Otherwise each record would fail, and be taken for undecodable.
  schema.checkUsable(values)
  const decodeWithHeaders = (bytes: Buffer, headers: readonly Header[]): T => {
    const framed = unframe(bytes, part, headers)
    if (framed === undefined) throw new Error('it has no schema ID')
    const writer = framed.key === id ? schema : writers.get(framed.key)
    if (writer.format !== format) throw new Error(`schema ${framed.key} is ${writer.format}`)
    return schema.decode(framed.payload, writer, values) as T
  }
  const prepare = (bytes: Buffer, headers: readonly Header[]): void => {
    const key = unframe(bytes, part, headers)?.key
    if (key !== undefined && key !== id) writers.load(key)
  }
  return {
    name: format === 'JSON' ? 'jsonSchema' : format.toLowerCase(),
    encode: (value) => {
      if (id !== undefined) return serialize({ id, schema }, value, values)
      throw new UserError(`the schema is not a version of ${subject}; pass { register: true }`)
    },
    decode: (bytes) => decodeWithHeaders(bytes, []),
    decodeWithHeaders,
    framing: { id, header: HEADER_NAMES[part], prepare },
  }
}

async function ownSchema(schemaType: Format, catalog: Catalog, options: CodecOptions) {
  const { subject, schema: given, references, register } = options
  if (given === undefined) {
    const latest = await catalog.latest(subject)
    if (latest !== undefined) return latest
    throw new UserError(`subject ${subject} has no versions; register one, or pass { schema }`)
  }
  const text = typeof given === 'string' ? given : JSON.stringify(given)
  const body = { schemaType, schema: text, references }
  const schema = await catalog.parse(body)
  const { client } = catalog
  const found = await (register ? client.register(subject, body) : client.lookUp(subject, body))
  // Ignoring an encryption rule would expose the data.
  if (hasRules((found as { ruleSet?: unknown } | undefined)?.ruleSet)) {
    throw new UserError(`subject ${subject} has rules, which are not supported`)
  }
  return { id: found?.id, schema }
}

type Lookup =
  | { readonly schema: ParsedSchema }
  /** A record with this schema cannot be decoded. */
  | { readonly problem: string; readonly untilMs: number }
  | { readonly notReady: NotReadyError }

/** The schemas with which records were written. */
class Writers {
  readonly #catalog: Catalog
  readonly #lookups = new Map<SchemaKey, Lookup>()

  constructor(catalog: Catalog) {
    this.#catalog = catalog
  }

  /** Throws NotReadyError until the registry has returned the schema or reported it missing. */
  get(key: SchemaKey): ParsedSchema {
    const lookup = this.#lookups.get(key)
    if (lookup !== undefined && 'schema' in lookup) return lookup.schema
    if (lookup !== undefined && 'notReady' in lookup) throw lookup.notReady
    if (lookup !== undefined && realClock.monotonicMs() < lookup.untilMs) {
      throw new Error(lookup.problem)
    }
    if (this.#lookups.size >= KNOWN_MAX) this.#lookups.delete(this.#lookups.keys().next().value!)
    const notReady = new NotReadyError(`schema ${key} is being loaded`, this.#load(key), () =>
      this.load(key),
    )
    this.#lookups.set(key, { notReady })
    throw notReady
  }

  /** Works like `get`, but does not throw for a schema that cannot be used. */
  load(key: SchemaKey): void {
    try {
      this.get(key)
    } catch (error) {
      if (error instanceof NotReadyError) throw error
    }
  }

  /** Resolves with the reason if the registry gave no definite response. */
  async #load(key: SchemaKey): Promise<string | undefined> {
    const unusable = (problem: string) => ({
      problem,
      untilMs: realClock.monotonicMs() + MISSING_MS,
    })
    try {
      const schema = await this.#catalog.schema(key)
      this.#lookups.set(key, schema ? { schema } : unusable(`the registry has no schema ${key}`))
    } catch (error) {
      if (error instanceof InvalidSchemaError) {
        this.#lookups.set(key, unusable(`schema ${key} is invalid: ${error.message}`))
        return undefined
      }
      await delay(realClock, RETRY_MS)
      this.#lookups.delete(key)
      return `cannot load schema ${key}: ${messageOf(error)}`
    }
    return undefined
  }
}
