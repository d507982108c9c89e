/** Connects a command to a schema registry. */
import { Option } from 'commander'
import { isLoopbackHost } from '../../base/address.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { REGISTRY_URL } from '../../base/wire/topic-meaning.ts'
import { readConfigs } from '../../libraries/client/admin/configs.ts'
import { once, remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { ClientError, KafkaError } from '../../libraries/client/errors.ts'
import { httpTransport, isHttpUrl } from '../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, type Transport, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, MAP_ENTRIES } from '../../libraries/schemas/schema.ts'
import { securityOf } from './client-properties.ts'
import { HttpClient } from './http-client.ts'
import {
  DEFAULT_BOOTSTRAP,
  EXIT,
  namedBrokers,
  type SharedOptions,
  withCluster,
} from './session.ts'

/** The three nodes of `odradek dev`, for a cluster that advertises no registry. */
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
  return option.default(DEFAULT_URLS, "the cluster's own")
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
  if (!options.registry.split(',').every(isHttpUrl)) {
    throw new UserError('a schema registry needs a URL such as http://localhost:8081', EXIT.usage)
  }
  let found: Promise<Transport> | undefined
  const lazy: Transport = async (one) => {
    found ??= transportOf(options, typeof target !== 'string' && options.registry === DEFAULT_URLS)
    return (await found)(one)
  }
  try {
    return await work(new RestClient(lazy))
  } catch (cause) {
    throw userErrorOf(cause)
  }
}

async function transportOf(options: Target, isDefault: boolean): Promise<Transport> {
  const brokers = namedBrokers(options)
  const hasCluster = brokers !== undefined || options.bootstrap !== undefined
  const advertised = isDefault && hasCluster ? await inCluster(options, advertisedUrls) : []
  const urls = advertised.length > 0 ? advertised : options.registry.split(',')
  // Without TLS to the brokers, anyone on the network path could have named another machine.
  const isTrusted =
    advertised.every((url) => isLoopbackHost(new URL(url).hostname)) ||
    securityOf(options.commandConfig).trust !== undefined
  const http = new HttpClient(options.commandConfig, (id, hasOwnCa) => {
    return isTrusted && isOwnCluster(options, id, hasOwnCa)
  })
  const transport = httpTransport({ urls, request: http.request.bind(http), timeoutMs: TIMEOUT_MS })
  if (isDefault ? hasCluster : options.isRegistryInherited && brokers !== undefined) {
    await expectOwnRegistry(new RestClient(transport), options, advertised)
  }
  return transport
}

function inCluster<T>(options: Target, work: (cluster: Cluster) => Promise<T>): Promise<T> {
  const { bootstrap = DEFAULT_BOOTSTRAP, timeout = `${TIMEOUT_MS}` } = options
  return withCluster({ ...options, bootstrap, timeout, output: 'text' }, work)
}

const clusterIdOf = (options: Target) =>
  inCluster(options, async (cluster) => (await cluster.metadata([])).clusterId)

/** Leaves out a broker that is down, or that does not know the setting. */
async function advertisedUrls(cluster: Cluster): Promise<string[]> {
  const requests = once(remoteRequests(cluster))
  const urlOf = async ({ nodeId, host }: { nodeId: number; host: string }) => {
    try {
      const configs = await readConfigs(requests, { broker: nodeId }, nodeId, [REGISTRY_URL])
      const own = host.includes(':') ? `[${host}]` : host
      return configs.get(REGISTRY_URL)?.value?.replace('//0.0.0.0:', `//${own}:`) ?? ''
    } catch (error) {
      if (error instanceof KafkaError || error instanceof ClientError) return ''
      throw error
    }
  }
  const urls = await Promise.all((await cluster.metadata([])).brokers.map(urlOf))
  return [...new Set(urls.filter(isHttpUrl))]
}

/** If a command names a registry and no brokers, only the file's CAs identify the cluster. */
async function isOwnCluster(options: Target, id: string | undefined, hasOwnCa: boolean) {
  if (id === undefined) return false
  if (options.bootstrap === undefined && options.registry !== DEFAULT_URLS) return hasOwnCa
  return (await clusterIdOf(options)) === id
}

/**
 * Next to brokers that the user has named, a registry that the user has not named must report their
 * cluster ID, because a loopback address may lead to another one. An inherited one must not report
 * another ID.
 */
async function expectOwnRegistry(client: RestClient, options: Target, advertised: string[]) {
  const brokers = namedBrokers(options)
  type Identity = { scope?: { clusters?: Record<string, string> } }
  // Some registries lack this route. Any other failure recurs when a schema is requested.
  let failure = 'it does not belong to this cluster'
  const identity = await client.call<Identity>('GET', '/v1/metadata/id').catch((error: unknown) => {
    failure = messageOf(error)
  })
  const owner = identity?.scope?.clusters?.['kafka-cluster']
  const isDefault = options.registry === DEFAULT_URLS
  const isAccepted = !isDefault || (brokers === undefined && advertised.length === 0)
  if (owner ? owner === (await clusterIdOf(options)) : isAccepted) return
  const place = isDefault ? advertised.join(', ') : 'SCHEMA_REGISTRY_URL'
  const problem = place
    ? `has no usable schema registry at ${place} (${failure})`
    : 'advertises no schema registry'
  throw new ForeignRegistryError(
    `the cluster at ${brokers ?? DEFAULT_BOOTSTRAP} ${problem}; pass its URL with --registry`,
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
