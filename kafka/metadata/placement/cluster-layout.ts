/** Describes a metadata image to the planner. */

import type { Settings } from '../../config/settings.ts'
import { demotedNodes } from '../image/demoted-nodes.ts'
import { type BrokerImage, isActive, type MetadataImage } from '../image/image.ts'
import { wantedReplicas } from '../partitions/partition-change.ts'
import { leavingNodes } from '../rebalance/stored-plan.ts'
import { Layout, type PlacementNode, type PlacementState } from './layout.ts'

/** Returns the registered nodes, sorted by ID. */
export function placementNodes(
  image: MetadataImage,
  settings: Settings,
  leaving: readonly number[] = leavingNodes(image),
): PlacementNode[] {
  const demoted = demotedNodes(image)
  const stateOf = (broker: BrokerImage): PlacementState => {
    const { id } = broker
    if (leaving.includes(id)) return 'leaving'
    if (isCordoned(broker)) return 'cordoned'
    if (isDedicated(broker, settings)) return 'dedicated'
    return isActive(image, id) && !demoted.has(id) ? 'available' : 'down'
  }
  return [...image.brokers.values()]
    .sort((one, other) => one.id - other.id)
    .map((broker) => {
      const { id, rack, endpoints } = broker
      return { id, rack, host: endpoints[0]?.host ?? null, state: stateOf(broker) }
    })
}

/** Returns a function that counts the load on first use, and then always returns that layout. */
export function lazyLayout(image: MetadataImage, settings: Settings): () => Layout {
  let layout: Layout | undefined
  return () => {
    layout ??= currentLayout(image, settings)
    return layout
  }
}

function currentLayout(image: MetadataImage, settings: Settings): Layout {
  const layout = new Layout(placementNodes(image, settings))
  for (const { partitions } of image.topics.values()) {
    for (const partition of partitions) {
      const isSettled = partition.removingReplicas.length === 0
      layout.count(layout.totals, isSettled ? partition.replicas : wantedReplicas(partition))
    }
  }
  return layout
}

/** Returns true for a controller that serves no clients. */
export function isDedicated({ endpoints }: BrokerImage, settings: Settings): boolean {
  const controllerListeners = settings.list('controller.listener.names')
  return endpoints.length > 0 && endpoints.every(({ name }) => controllerListeners.includes(name))
}

export function dedicatedNodes({ brokers }: MetadataImage, settings: Settings): Set<number> {
  return new Set(
    [...brokers.values()].filter((one) => isDedicated(one, settings)).map(({ id }) => id),
  )
}

/** Returns true if all of the broker's directories are closed to new replicas (KIP-1066). */
function isCordoned({ logDirs, cordonedLogDirs }: BrokerImage): boolean {
  return logDirs.length > 0 && logDirs.every((directory) => cordonedLogDirs.includes(directory))
}
