/**
 * The readiness check: the node serves clients and all its replicas are in sync. A rolling restart
 * must wait for it, however long that takes, or stopping the next node could leave a partition with
 * a single in-sync replica. Whether the process needs a restart is a matter for `/livez`.
 */
import type { MetadataImage } from '../kafka/metadata/image/image.ts'
import type { NodeView } from '../node/node-view.ts'
import type { Readiness } from './api/node.ts'

export function readinessOf(
  node: Pick<NodeView, 'state' | 'settings' | 'partitions' | 'member'>,
): Readiness {
  const { settings, partitions, member } = node
  // Liveness checks end a node that is not `running`, so only `status` shows fencing.
  const state = node.state === 'fenced' ? 'running' : node.state
  const reasons =
    state === 'running'
      ? notReadyReasons(settings.nodeId, partitions.image, member.hasController())
      : [state]
  return { isReady: reasons.length === 0, state, status: node.state, reasons }
}

/** Returns the reasons why the node is not ready; empty if it is ready. */
export function notReadyReasons(
  nodeId: number,
  image: Pick<MetadataImage, 'brokers' | 'topics'>,
  hasController: boolean,
): string[] {
  const reasons: string[] = []
  const self = image.brokers.get(nodeId)
  if (self === undefined) reasons.push('not registered with the controller')
  else if (self.isFenced) reasons.push('fenced by the controller')
  if (!hasController) reasons.push('the metadata quorum has no leader')
  const count = outOfSync(nodeId, image)
  if (count > 0) reasons.push(`${count} replicas are not in sync yet`)
  return reasons
}

/** Counts this node's replicas that are needed but are not in the ISR. */
function outOfSync(nodeId: number, { topics }: Pick<MetadataImage, 'topics'>): number {
  let count = 0
  for (const { partitions } of topics.values()) {
    for (const { leader, replicas, isr, addingReplicas } of partitions) {
      // A replica that a reassignment is adding is not needed yet.
      const isNeeded = replicas.includes(nodeId) && !addingReplicas.includes(nodeId)
      if (isNeeded && leader >= 0 && !isr.includes(nodeId)) count++
    }
  }
  return count
}
