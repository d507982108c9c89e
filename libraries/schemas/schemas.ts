/**
 * `odradek/schemas`: codecs for Avro, Protobuf and JSON Schema, with any compatible registry.
 *
 *     const registry = schemaRegistry({ url: 'http://localhost:8081' })
 *     const value = await avro<Order>(registry, { subject: 'orders-value', version: 1 })
 *     const orders = topic('orders', { value })
 */
import { UserError } from '../../base/errors.ts'
import { checkOptionNames } from '../../base/option-names.ts'
import { httpsOptionsOf, readConfigFile } from '../client/options/config-file.ts'
import type { Duration } from '../client/options/duration.ts'
import { text, wholeMs } from '../client/options/values.ts'
import type { Codec } from '../client/topics/codec.ts'
import { whenAvailable } from './availability.ts'
import { Catalog } from './catalog.ts'
import type { NamedSchema, ProtobufOptions } from './codec-options.ts'
import { anyOfCodecs, codecOf, type Member } from './codecs.ts'
import { authorizationOf } from './file-credentials.ts'
import { httpTransport } from './http-transport.ts'
import { RestClient } from './rest-client.ts'
import { type Format, MAP_ENTRIES, shown } from './schema.ts'

export { UserError, type UserErrorCode } from '../../base/errors.ts'
export type { CodecOptions, NamedSchema, ProtobufOptions } from './codec-options.ts'
export { RegistryError } from './rest-types.ts'
export { InvalidSchemaError, InvalidValueError } from './schema.ts'

export interface RegistryOptions {
  /** One URL, or several that are tried in turn. Each may contain `USER:PASSWORD@`. */
  readonly url: string | readonly string[]
  /** Returns a bearer token. It is called for each request. */
  readonly token?: (() => string | Promise<string>) | undefined
  /** The certificates, in PEM, of the CAs to trust. */
  readonly ca?: string | undefined
  /**
   * The path of a Kafka client properties file, whose TLS settings and credentials are used unless
   * `ca`, `token` or the URL has others. Its credentials need an `https://` or a local URL.
   */
  readonly configFile?: string | undefined
  /** How long a new codec waits for a registry that is down or has no leader. Default: 30 s. */
  readonly connectTimeout?: Duration | undefined
}

export interface SchemaRegistry {
  readonly kind: 'schema registry'
}

const TIMEOUT_MS = 10_000
const CODEC_OPTIONS = {
  subject: true,
  topic: true,
  strategy: true,
  isKey: true,
  schema: true,
  version: true,
  references: true,
  register: true,
} as const
const PROTOBUF_OPTIONS = { ...CODEC_OPTIONS, message: true, mapEntries: true } as const

const catalogs = new WeakMap<SchemaRegistry, { catalog: Catalog; waitMs: number }>()
const members = new WeakMap<object, Member>()

/** Declares a registry. It sends no request until a codec needs one. */
export function schemaRegistry(options: RegistryOptions): SchemaRegistry {
  checkOptionNames('schemaRegistry()', options, {
    url: true,
    token: true,
    ca: true,
    configFile: true,
    connectTimeout: true,
  })
  const { url, token, ca, configFile } = options
  const urls = [url ?? []].flat().flatMap((one) => one.split(','))
  const config = configFile === undefined ? {} : readConfigFile(text('configFile', configFile))
  const transport = httpTransport({
    urls,
    ...(token
      ? { authorization: async () => `Bearer ${await token()}` }
      : authorizationOf(configFile!, config, urls)),
    tls: { ...httpsOptionsOf(config), ...(ca !== undefined && { ca }) },
    timeoutMs: TIMEOUT_MS,
  })
  const registry = { kind: 'schema registry' } as const
  const waitMs = wholeMs('connectTimeout', options.connectTimeout ?? '30s')
  catalogs.set(registry, { catalog: new Catalog(new RestClient(transport)), waitMs })
  return registry
}

/**
 * Creates a codec. Rejects with RegistryError if the registry stays down or rejects the schema.
 * Only `protobuf` accepts the options `message` and `mapEntries`.
 */
export type CodecFactory = <T>(
  registry: SchemaRegistry,
  options: ProtobufOptions & NamedSchema,
) => Promise<Codec<T>>

export const avro: CodecFactory = factoryOf('AVRO')
export const jsonSchema: CodecFactory = factoryOf('JSON')
export const protobuf: CodecFactory = factoryOf('PROTOBUF')

function factoryOf(format: Format): CodecFactory {
  return <T>(registry: SchemaRegistry, options: ProtobufOptions) =>
    create<T>(format, registry, options)
}

/** One of several types of record, as in `{ type: 'created', value: { id: 1 } }`. */
export type AnyOf<C> = {
  [N in keyof C]: { type: N; value: C[N] extends Codec<infer T> ? T : never }
}[keyof C]

/** Combines the codecs of this module into one for a topic that has several types of record. */
export function anyOf<C extends Readonly<Record<string, Codec<unknown>>>>(
  codecs: C,
): Codec<AnyOf<C>> {
  const named = Object.entries(codecs).map(([name, codec]) => {
    const member = members.get(codec)
    if (member !== undefined) return [name, member] as const
    throw new UserError(
      `anyOf() needs the result of avro(), protobuf() or jsonSchema() for ${name}`,
    )
  })
  return anyOfCodecs(new Map(named)) as Codec<AnyOf<C>>
}

async function create<T>(
  format: Format,
  registry: SchemaRegistry,
  options: ProtobufOptions,
): Promise<Codec<T>> {
  checkOptionNames(
    'a schema codec',
    options,
    format === 'PROTOBUF' ? PROTOBUF_OPTIONS : CODEC_OPTIONS,
  )
  const known = catalogs.get(registry)
  const { mapEntries } = options
  if (mapEntries !== undefined && !MAP_ENTRIES.includes(mapEntries)) {
    throw new UserError(`mapEntries must be "counted" or "skipped", not ${shown(mapEntries)}`)
  }
  if (known === undefined)
    throw new UserError('a schema codec needs the result of schemaRegistry()')
  const member = await whenAvailable(known.waitMs, () => codecOf(format, known.catalog, options))
  members.set(member.codec, member)
  return member.codec as Codec<T>
}
