/** Finds the coordinator of a consumer group. */
import { type Cluster, check } from '../../client/cluster.ts'
import type { BrokerConnection } from '../../client/connection.ts'
import { CoordinatorLink, lookUpCoordinator } from '../../client/coordinator.ts'
import { persist } from '../../client/retry.ts'

/** Returns a connection to the group's coordinator. Throws KafkaError. */
export async function coordinatorOf(cluster: Cluster, group: string): Promise<BrokerConnection> {
  const found = await lookUpCoordinator(cluster, group)
  check(found.errorCode, found.errorMessage ?? `coordinator of ${group}`)
  await cluster.metadata([])
  return cluster.node(found.nodeId)
}

/** Runs `ask` with a link to the group's coordinator, and retries it after a transient error. */
export function fromCoordinator<T>(
  cluster: Cluster,
  group: string,
  ask: (link: CoordinatorLink, options: { timeoutMs: number }) => Promise<T>,
): Promise<T> {
  const { timeoutMs } = cluster.options
  return persist(cluster, cluster.clock.monotonicMs() + timeoutMs, () => {
    return ask(new CoordinatorLink(cluster, group), { timeoutMs })
  })
}
