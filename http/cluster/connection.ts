/** Tells the console how an `odradek` command reaches this cluster and its schema registry. */
import type { Connection } from '../api/common.ts'
import { registryUrlOf } from '../decoder/schema-sources.ts'
import type { UserCluster } from './user-cluster.ts'

export function connectionOf(cluster: UserCluster): Connection {
  return { options: cluster.connectionOptions, registry: externalRegistryOf(cluster) }
}

/** A command asks the brokers for the cluster's own registry, so only another one needs a URL. */
function externalRegistryOf({ node, permissions }: UserCluster): string | undefined {
  const url = registryUrlOf(node.settings)
  if (url === null) return undefined
  if (!permissions.allows('describeConfigs', 'cluster')) return 'REGISTRY_URL'
  // The setting may contain credentials.
  const { origin, pathname } = new URL(url)
  return origin + pathname.replace(/\/$/, '')
}
