/** Tells the console how an `odradek` command reaches this cluster and its schema registry. */
import { hostPort, WILDCARDS } from '../../base/address.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Connection } from '../api/common.ts'
import { registryUrlOf } from '../decoder/schema-sources.ts'
import type { NodeQuery, UserCluster } from './user-cluster.ts'

/** The URL at which a node serves the schema registry, or null. */
export const REGISTRY_URL: NodeQuery<null, string | null> = {
  name: 'registry-url',
  answer(_request, { settings, quorum }) {
    const address = settings.address('schema.registry.address')
    if (address === undefined) return null
    const advertised = quorum.image.brokers.get(settings.nodeId)?.endpoints[0]?.host
    const host = WILDCARDS.includes(address.host) ? (advertised ?? 'localhost') : address.host
    const scheme = nodeSecurity(settings).httpTls === 'node' ? 'https' : 'http'
    return `${scheme}://${hostPort({ host, port: address.port })}`
  },
}

export async function connectionOf(cluster: UserCluster): Promise<Connection> {
  return { options: cluster.connectionOptions, registry: await registryOf(cluster) }
}

async function registryOf(cluster: UserCluster): Promise<string | undefined> {
  const { node, permissions } = cluster
  const external = registryUrlOf(node.settings)
  if (external !== null) {
    if (!permissions.allows('describeConfigs', 'cluster')) return 'REGISTRY_URL'
    // The setting may contain credentials.
    const { origin, pathname } = new URL(external)
    return origin + pathname.replace(/\/$/, '')
  }
  const own = await REGISTRY_URL.answer(null, node, permissions, cluster)
  if (own !== null) return own
  const { results } = await cluster.askAll(REGISTRY_URL, null)
  return [...results.values()].find((url) => url !== null)
}
