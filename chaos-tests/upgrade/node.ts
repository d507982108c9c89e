/** The single node that writes or opens a fixture, and a client for it. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { type Ports, prepareServer, type ServerProcess } from '../../tools/rig/processes.ts'
import { settingsFor } from './contents.ts'

export interface FixtureNode {
  readonly server: ServerProcess
  /** The directory of the object store, which is used from format 4, like the registry. */
  readonly store: string
  /** Has the name and password of the first user. */
  readonly registryUrl: string
}

/** Creates the node without starting it. Without `program`, it runs the current code. */
export async function prepareNode(
  format: number,
  properties: Record<string, string> = {},
  program?: string,
): Promise<FixtureNode> {
  const server = await prepareServer({ peer: 'odradek', program })
  const store = join(server.directory, 'store')
  mkdirSync(store)
  const [registryPort] = await freePorts(1)
  server.options.properties = {
    ...settingsFor(format),
    ...serviceSettings(format, store, { ...server.ports, registry: registryPort! }),
    ...(program !== undefined && switchesFor(format)),
    ...properties,
  }
  return { server, store, registryUrl: registryUrlOf(registryPort!) }
}

export const registryUrlOf = (port: number): string => `http://ann:secret@127.0.0.1:${port}`

/** Returns the settings of the object store and the registry, if the format uses them. */
export function serviceSettings(
  format: number,
  store: string,
  ports: Ports & { readonly registry: number },
): Record<string, string> {
  if (format < 4) return {}
  return {
    'remote.log.storage.system.enable': 'true',
    'rsm.config.storage.root': store,
    'schema.registry.address': `127.0.0.1:${ports.registry}`,
    // The registry needs a login, because a listener authenticates.
    listeners: [
      `PLAINTEXT://127.0.0.1:${ports.kafka}`,
      'SASL_PLAINTEXT://127.0.0.1:0',
      `CONTROLLER://127.0.0.1:${ports.controller}`,
    ].join(),
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'super.users': 'User:ANONYMOUS;User:ann',
  }
}

/** Returns what the releases before 0.8.0 need for the registry's login. Later ones reject it. */
export const switchesFor = (format: number): Record<string, string> =>
  format === 4 || format === 5 ? { 'http.login': 'true' } : {}

export function clientOf(port: number): Cluster {
  const world = { clock: realClock, network: realNetwork }
  const bootstrap = [`127.0.0.1:${port}`]
  return new Cluster(world, { bootstrap, clientId: 'upgrade', timeoutMs: 10_000 })
}
