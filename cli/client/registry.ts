/** Connects a command to a schema registry. */
import { Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { httpTransport, isHttpUrl } from '../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, type Transport, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, MAP_ENTRIES } from '../../libraries/schemas/schema.ts'
import { HttpClient } from './http-client.ts'
import {
  DEFAULT_BOOTSTRAP,
  EXIT,
  namedBrokers,
  type SharedOptions,
  withCluster,
} from './session.ts'

/** The three nodes of `odradek dev`. */
export const DEFAULT_URLS = 'http://127.0.0.1:8081,http://127.0.0.1:8181,http://127.0.0.1:8281'
const TIMEOUT_MS = 30_000

export interface RegistryOptions {
  readonly registry: string
  /** Set if the environment names the registry, and the command line may name another cluster. */
  readonly isRegistryInherited?: boolean
}

type Target = RegistryOptions & Partial<SharedOptions>

/** The default registry may belong to another cluster, in which an ID means another schema. */
export class ForeignRegistryError extends UserError {}

export function registryOption(): Option {
  const help = 'URLs of the schema registry, which may contain USER:PASSWORD@'
  const option = new Option('--registry <urls>', help).env('SCHEMA_REGISTRY_URL')
  return option.default(DEFAULT_URLS, 'those of odradek dev')
}

export function mapEntriesOption(note = ' (implies --schema)'): Option {
  const help = `How serializers number nested Protobuf messages after a map field${note}`
  return new Option('--map-entries <rule>', help).choices(MAP_ENTRIES).implies({ schema: true })
}

/**
 * Its errors are UserErrors. Given only URLs, as for another cluster's registry, it uses nothing
 * from --command-config.
 */
export async function withRegistry<T>(
  target: Target | string,
  work: (client: RestClient) => Promise<T>,
) {
  const options: Target = typeof target === 'string' ? { registry: target } : target
  const urls = options.registry.split(',')
  if (!urls.every(isHttpUrl)) {
    throw new UserError('a schema registry needs a URL such as http://localhost:8081', EXIT.usage)
  }
  const http = new HttpClient(options.commandConfig, isOwnCluster.bind(undefined, options))
  const request = http.request.bind(http)
  const transport = httpTransport({ urls, request, timeoutMs: TIMEOUT_MS })
  const isDefault = typeof target !== 'string' && options.registry === DEFAULT_URLS
  let isChecked = !isDefault && !(options.isRegistryInherited && namedBrokers(options))
  const checked: Transport = async (one) => {
    if (!isChecked) await expectOwnRegistry(new RestClient(transport), options)
    isChecked = true
    return transport(one)
  }
  try {
    return await work(new RestClient(checked))
  } catch (cause) {
    throw userErrorOf(cause)
  }
}

function clusterIdOf(options: Target) {
  const { bootstrap = DEFAULT_BOOTSTRAP, timeout = `${TIMEOUT_MS}` } = options
  return withCluster(
    { ...options, bootstrap, timeout, output: 'text' },
    async (cluster) => (await cluster.metadata([])).clusterId,
  )
}

/** If a command names a registry and no brokers, only the file's CAs identify the cluster. */
async function isOwnCluster(options: Target, id: string | undefined, hasOwnCa: boolean) {
  if (id === undefined) return false
  if (options.bootstrap === undefined && options.registry !== DEFAULT_URLS) return hasOwnCa
  return (await clusterIdOf(options)) === id
}

/**
 * Next to brokers that the user has named, the default registry must report their cluster ID, and
 * an inherited one must not report another.
 */
async function expectOwnRegistry(client: RestClient, options: Target): Promise<void> {
  const brokers = namedBrokers(options)
  if (brokers === undefined && options.bootstrap === undefined) return
  type Identity = { scope?: { clusters?: Record<string, string> } }
  // Some registries lack this route. Any other failure recurs when a schema is requested.
  const identity = await client.call<Identity>('GET', '/v1/metadata/id').catch(() => undefined)
  const owner = identity?.scope?.clusters?.['kafka-cluster']
  const isDefault = options.registry === DEFAULT_URLS
  if (owner ? owner === (await clusterIdOf(options)) : !isDefault || brokers === undefined) return
  const place = isDefault ? 'the default address' : 'SCHEMA_REGISTRY_URL'
  throw new ForeignRegistryError(
    `the schema registry of the cluster at ${brokers ?? DEFAULT_BOOTSTRAP} was not found at ` +
      `${place}; pass its URL with --registry`,
    EXIT.usage,
  )
}

/** Returns any error that does not come from a registry or a schema as it is. */
export function userErrorOf(cause: unknown): unknown {
  if (cause instanceof InvalidSchemaError) return new UserError(`invalid schema: ${cause.message}`)
  if (!(cause instanceof RegistryError)) return cause
  const byStatus: Record<number, number> = {
    401: EXIT.denied,
    403: EXIT.denied,
    404: EXIT.notFound,
  }
  const code = cause.code === UNAVAILABLE ? EXIT.unreachable : byStatus[cause.status]
  return new UserError(cause.message, code, { cause })
}
