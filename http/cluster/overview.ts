/** The overview of the cluster, and its live stream. */
import { delay } from '../../base/clock.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { isBookkeepingTopic } from '../../kafka/metadata/image/image.ts'
import type { Overview, OverviewPartition } from '../api/cluster.ts'
import type { Handlers } from '../server/handlers.ts'
import { compare } from './lists.ts'
import { HEALTH_ORDER, minIsrOf, nodeSummaries, placementOf } from './placement.ts'
import type { RateCache, Rates } from './rates.ts'
import type { UserCluster } from './user-cluster.ts'

const PARTITIONS_DEFAULT = 500
const LIVE_INTERVAL_MS = 1000

export function overviewHandlers(rates: RateCache): Handlers {
  return {
    overview: async ({ partitionsMax }, { cluster }) =>
      overviewOf(cluster, await rates.read(), partitionsMax),
    async live({ partitionsMax }, { cluster }, send) {
      let sentUntilMs = Number.NEGATIVE_INFINITY
      for (;;) {
        const overview = overviewOf(cluster, await rates.read(), partitionsMax)
        const history = overview.history.filter(({ atMs }) => atMs > sentUntilMs)
        sentUntilMs = history.at(-1)?.atMs ?? sentUntilMs
        await send('overview', { ...overview, history })
        await delay(cluster.clock, LIVE_INTERVAL_MS)
      }
    },
  }
}

function overviewOf(cluster: UserCluster, rates: Rates, listedMax = PARTITIONS_DEFAULT): Overview {
  const { image, node, permissions } = cluster
  const partitions: OverviewPartition[] = []
  const throughput = {
    recordsPerSecond: 0,
    bytesPerSecond: 0,
    internalRecordsPerSecond: 0,
    internalBytesPerSecond: 0,
  }
  const totals = { topics: 0, partitions: 0, internalPartitions: 0 }
  for (const { name: topic, partitions: states } of image.topics.values()) {
    if (!permissions.allows('describe', 'topic', topic)) continue
    const isInternal = isInternalTopic(topic)
    if (!isInternal) {
      totals.topics++
      totals.partitions += states.length
    } else totals.internalPartitions += states.length
    const minIsr = minIsrOf(cluster, topic)
    for (const state of states) {
      const placement = placementOf(image, state, minIsr, rates)
      const { recordsPerSecond, bytesPerSecond } = rates.of(topic, state)
      throughput.recordsPerSecond += recordsPerSecond ?? 0
      throughput.bytesPerSecond += bytesPerSecond ?? 0
      if (isBookkeepingTopic(image, topic)) {
        throughput.internalRecordsPerSecond += recordsPerSecond ?? 0
        throughput.internalBytesPerSecond += bytesPerSecond ?? 0
      }
      if (isInternal && placement.health === 'healthy') continue
      partitions.push({ topic, ...placement, recordsPerSecond, bytesPerSecond })
    }
  }
  const count = (health: string) => partitions.filter((one) => one.health === health).length
  return {
    atMs: cluster.clock.nowMs(),
    clusterId: node.identity.clusterId,
    controller: node.quorum.leaderId < 0 ? null : node.quorum.leaderId,
    nodes: nodeSummaries(cluster, rates),
    counts: {
      ...totals,
      underReplicated: count('under-replicated'),
      underMinIsr: count('under-min-isr'),
      unresponsive: count('unresponsive'),
      offline: count('offline'),
    },
    throughput,
    // The history is a total over all topics, including those that the user may not describe.
    history: permissions.allows('describe', 'cluster') ? rates.history : [],
    partitions: mostNotable(partitions, listedMax),
    unreachableNodes: rates.unreachableNodes,
  }
}

function mostNotable(partitions: OverviewPartition[], count: number): OverviewPartition[] {
  if (partitions.length > count) {
    partitions.sort(
      (a, b) =>
        HEALTH_ORDER.indexOf(b.health) - HEALTH_ORDER.indexOf(a.health) ||
        (b.bytesPerSecond ?? 0) - (a.bytesPerSecond ?? 0),
    )
  }
  return partitions
    .slice(0, count)
    .sort((a, b) => compare(a.topic, b.topic) || a.partition - b.partition)
}
