/** Derives the health of partitions and the state of nodes from the metadata. */

import { type Steps, walk } from '../../base/slices.ts'
import { isUnderReplicated } from '../../base/wire/replication-factor.ts'
import { effectiveValue, topicSetting } from '../../kafka/config/topic-log-config.ts'
import { statusOf } from '../../kafka/metadata/fitness/status.ts'
import { demotedNodes } from '../../kafka/metadata/image/demoted-nodes.ts'
import {
  leaderOf,
  type MetadataImage,
  overridesOf,
  type PartitionImage,
  RESOURCE,
} from '../../kafka/metadata/image/image.ts'
import { requiredIsr } from '../../kafka/metadata/partitions/partition-change.ts'
import { isRunning } from '../../node/node-view.ts'
import type { NodeSummary, PartitionHealth } from '../api/cluster.ts'
import type { Rates } from './rates.ts'
import type { UserCluster } from './user-cluster.ts'

/** From best to worst. */
export const HEALTH_ORDER: readonly PartitionHealth[] = [
  'healthy',
  'under-replicated',
  'under-min-isr',
  'unresponsive',
  'offline',
]

/** Returns the effective value of a topic setting. It does not check permissions. */
export function topicValue({ node, image }: UserCluster, topic: string, name: string): string {
  const overrides = overridesOf(image, RESOURCE.topic, topic)
  return effectiveValue(topicSetting(name)!, overrides, node.member.settings()) ?? ''
}

export const minIsrOf = (cluster: UserCluster, topic: string): number =>
  Number(topicValue(cluster, topic, 'min.insync.replicas'))

/** The metadata alone is not enough: without a quorum, it keeps dead nodes in every ISR. */
export function placementOf(
  image: MetadataImage,
  partition: PartitionImage,
  minIsr: number,
  { unreachableNodes }: Rates,
) {
  const { index, replicas, isr } = partition
  const leader = leaderOf(image, partition)
  let health: PartitionHealth = 'healthy'
  if (leader < 0) health = 'offline'
  else if (isr.some((id) => unreachableNodes.includes(id))) health = 'unresponsive'
  else if (isr.length < requiredIsr(minIsr, partition)) health = 'under-min-isr'
  else if (isUnderReplicated(partition)) health = 'under-replicated'
  return { partition: index, leader: leader < 0 ? null : leader, replicas, isr, health }
}

/** Counts only the partitions of the topics that the user may describe. */
export function* nodeSummaries(cluster: UserCluster, rates: Rates): Steps<NodeSummary[]> {
  const { image, node, permissions } = cluster
  const voters = node.quorum.voters.map(({ nodeId }) => nodeId)
  const ids = [...new Set([...image.brokers.keys(), ...voters])].sort((a, b) => a - b)
  const loads = new Map(ids.map((id) => [id, { leaders: 0, replicas: 0, records: 0, bytes: 0 }]))
  for (const { name, partitions } of image.topics.values()) {
    yield
    if (!permissions.allows('describe', 'topic', name)) continue
    yield* walk(partitions, (partition) => {
      for (const id of partition.replicas) if (loads.has(id)) loads.get(id)!.replicas++
      const load = loads.get(leaderOf(image, partition))
      if (load === undefined) return
      const { recordsPerSecond, bytesPerSecond } = rates.of(name, partition)
      load.leaders++
      load.records += recordsPerSecond ?? 0
      load.bytes += bytesPerSecond ?? 0
    })
  }
  return ids.map((id) => {
    const broker = image.brokers.get(id)
    const { leaders, replicas, records, bytes } = loads.get(id)!
    let state: NodeSummary['state'] = 'up'
    if (broker === undefined || broker.isFenced) state = 'down'
    else if (rates.unreachableNodes.includes(id)) state = 'unreachable'
    else if (broker.isInControlledShutdown) state = 'stopping'
    const isHeard = state === 'up' || state === 'stopping'
    const address = cluster.address(id)
    return {
      id,
      state,
      status: isRunning(node, id) ? statusOf(broker) : null,
      slowCause: demotedNodes(image).get(id)?.cause ?? null,
      isController: node.quorum.leaderId === id,
      isVoter: voters.includes(id),
      isBroker: address !== null,
      rack: broker?.rack ?? null,
      address,
      leaders,
      replicas,
      recordsPerSecond: isHeard ? records : null,
      bytesPerSecond: isHeard ? bytes : null,
    }
  })
}
