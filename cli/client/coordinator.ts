/** Finds the coordinator of a consumer group. */
import { type Cluster, check } from '../../kafka/client/cluster.ts'
import type { BrokerConnection } from '../../kafka/client/connection.ts'
import { lookUpCoordinator } from '../../kafka/client/coordinator.ts'

/** Returns a connection to the group's coordinator. Throws KafkaError. */
export async function coordinatorOf(cluster: Cluster, group: string): Promise<BrokerConnection> {
  const found = await lookUpCoordinator(cluster, group)
  check(found.errorCode, found.errorMessage ?? `coordinator of ${group}`)
  await cluster.metadata([])
  return cluster.node(found.nodeId)
}
