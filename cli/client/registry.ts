/** Connects a command to a schema registry. */
import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { httpTransport, isHttpUrl } from '../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, MAP_ENTRIES } from '../../libraries/schemas/schema.ts'
import { printStatus } from '../output.ts'
import { HttpClient } from './http-client.ts'
import { DEFAULT_BOOTSTRAP, EXIT, type SharedOptions, withCluster } from './session.ts'

/** The three nodes of `odradek dev`. */
export const DEFAULT_URLS = 'http://127.0.0.1:8081,http://127.0.0.1:8181,http://127.0.0.1:8281'
const TIMEOUT_MS = 30_000

export interface RegistryOptions {
  readonly registry: string
}

type Target = RegistryOptions & Partial<SharedOptions>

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
  try {
    return await work(new RestClient(httpTransport({ urls, request, timeoutMs: TIMEOUT_MS })))
  } catch (cause) {
    throw userErrorOf(cause)
  }
}

/** If a command names a registry and no brokers, only the file's CAs identify the cluster. */
async function isOwnCluster(options: Target, id: string | undefined, hasOwnCa: boolean) {
  const implied = options.registry === DEFAULT_URLS ? DEFAULT_BOOTSTRAP : undefined
  const { bootstrap = implied, timeout = `${TIMEOUT_MS}` } = options
  if (id === undefined) return false
  if (bootstrap === undefined) return hasOwnCa
  return withCluster(
    { ...options, bootstrap, timeout, output: 'text' },
    async (cluster) => (await cluster.metadata([])).clusterId === id,
  )
}

/**
 * Warns and resolves to true if the user has named no registry, and the default one reports that it
 * belongs to another cluster. The same schema ID means something else there.
 */
export async function isForeignRegistry(cluster: Cluster, command: Command) {
  if (command.getOptionValueSource('registry') !== 'default') return false
  type Identity = { scope?: { clusters?: Record<string, string> } }
  // Some registries lack this route. Any other failure recurs when a schema is requested.
  const identity = await withRegistry(command.opts<Target>(), (client) =>
    client.call<Identity>('GET', '/v1/metadata/id'),
  ).catch(() => undefined)
  const owner = identity?.scope?.clusters?.['kafka-cluster']
  if (!owner || owner === (await cluster.metadata([])).clusterId) return false
  printStatus('warning: the default schema registry belongs to another cluster; pass --registry')
  return true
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
