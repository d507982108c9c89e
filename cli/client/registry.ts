/** Connects a command to a schema registry. */
import { Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { httpTransport, isHttpUrl } from '../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, UNAVAILABLE } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, MAP_ENTRIES } from '../../libraries/schemas/schema.ts'
import { EXIT } from './session.ts'

/** The three nodes of `odradek dev`. */
export const DEFAULT_URLS = 'http://127.0.0.1:8081,http://127.0.0.1:8181,http://127.0.0.1:8281'
const TIMEOUT_MS = 30_000

export interface RegistryOptions {
  readonly registry: string
}

export function registryOption(): Option {
  const help = 'URLs of the schema registry, which may contain USER:PASSWORD@'
  const option = new Option('--registry <urls>', help).env('SCHEMA_REGISTRY_URL')
  return option.default(DEFAULT_URLS, 'those of odradek dev')
}

export function mapEntriesOption(note = ' (implies --schema)'): Option {
  const help = `How serializers number nested Protobuf messages after a map field${note}`
  return new Option('--map-entries <rule>', help).choices(MAP_ENTRIES).implies({ schema: true })
}

/** Its errors are UserErrors. */
export async function withRegistry<T>(list: string, work: (client: RestClient) => Promise<T>) {
  const urls = list.split(',')
  if (!urls.every(isHttpUrl)) {
    throw new UserError('a schema registry needs a URL such as http://localhost:8081', EXIT.usage)
  }
  try {
    return await work(new RestClient(httpTransport({ urls, timeoutMs: TIMEOUT_MS })))
  } catch (cause) {
    throw userErrorOf(cause)
  }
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
