/** The replication factor of a topic that is created without one. */
import type { View } from '../controller/decision.ts'
import { leavingNodes } from '../rebalance/stored-plan.ts'

export const DEFAULT_REPLICAS = 'default.replication.factor'

export type Membership = Pick<View, 'image' | 'voterIds'>

/**
 * Caps a replication factor at the size of the cluster, so that a single node works with a default
 * of three. Nodes that are down and voters that have not registered yet are counted, so that an
 * outage or a slow start never leaves a topic with too few replicas.
 */
export function cappedReplicas(wanted: number, { image, voterIds }: Membership): number {
  const nodes = new Set([...voterIds, ...image.brokers.keys()])
  for (const id of leavingNodes(image)) nodes.delete(id)
  return Math.min(wanted, Math.max(1, nodes.size))
}

/** Only the default is capped. A value that is set applies as it is, as in Kafka. */
export function defaultReplicas(view: Membership & Pick<View, 'settings'>): number {
  const wanted = view.settings.number(DEFAULT_REPLICAS)
  return view.settings.isSet(DEFAULT_REPLICAS) ? wanted : cappedReplicas(wanted, view)
}
