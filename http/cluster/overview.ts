/** The overview of the cluster, and its live stream. */
import { delay } from '../../base/clock.ts'
import { inBackground, type Steps, walk } from '../../base/slices.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { isBookkeepingTopic } from '../../kafka/metadata/image/image.ts'
import type { Overview, OverviewPartition, PartitionHealth } from '../api/cluster.ts'
import type { Handlers } from '../server/handlers.ts'
import { compare } from './lists.ts'
import { HEALTH_ORDER, minIsrOf, nodeSummaries, placementOf } from './placement.ts'
import type { RateCache, Rates } from './rates.ts'
import type { UserCluster } from './user-cluster.ts'

const PARTITIONS_DEFAULT = 500
const LIVE_INTERVAL_MS = 1000

export function overviewHandlers(rates: RateCache): Handlers {
  const read = async (cluster: UserCluster, listedMax = PARTITIONS_DEFAULT) =>
    inBackground(cluster.clock, overviewOf(cluster, await rates.read(), listedMax))
  return {
    overview: ({ partitionsMax }, { cluster }) => read(cluster, partitionsMax),
    async live({ partitionsMax }, { cluster }, send) {
      let sentUntilMs = Number.NEGATIVE_INFINITY
      for (;;) {
        const overview = await read(cluster, partitionsMax)
        const history = overview.history.filter(({ atMs }) => atMs > sentUntilMs)
        sentUntilMs = history.at(-1)?.atMs ?? sentUntilMs
        await send('overview', { ...overview, history })
        await delay(cluster.clock, LIVE_INTERVAL_MS)
      }
    },
  }
}

function* overviewOf(cluster: UserCluster, rates: Rates, listedMax: number): Steps<Overview> {
  const { image, node, permissions } = cluster
  const partitions: OverviewPartition[] = []
  const throughput = {
    recordsPerSecond: 0,
    bytesPerSecond: 0,
    internalRecordsPerSecond: 0,
    internalBytesPerSecond: 0,
  }
  const totals = { topics: 0, partitions: 0, internalPartitions: 0 }
  const counts = new Map<PartitionHealth, number>()
  const count = (health: PartitionHealth) => counts.get(health) ?? 0
  for (const { name: topic, partitions: states } of image.topics.values()) {
    yield
    if (!permissions.allows('describe', 'topic', topic)) continue
    const isInternal = isInternalTopic(topic)
    if (!isInternal) {
      totals.topics++
      totals.partitions += states.length
    } else totals.internalPartitions += states.length
    const minIsr = minIsrOf(cluster, topic)
    yield* walk(states, (state) => {
      const placement = placementOf(image, state, minIsr, rates)
      const { recordsPerSecond, bytesPerSecond } = rates.of(topic, state)
      throughput.recordsPerSecond += recordsPerSecond ?? 0
      throughput.bytesPerSecond += bytesPerSecond ?? 0
      if (isBookkeepingTopic(image, topic)) {
        throughput.internalRecordsPerSecond += recordsPerSecond ?? 0
        throughput.internalBytesPerSecond += bytesPerSecond ?? 0
      }
      if (isInternal && placement.health === 'healthy') return
      counts.set(placement.health, count(placement.health) + 1)
      partitions.push({ topic, ...placement, recordsPerSecond, bytesPerSecond })
      if (partitions.length > 2 * listedMax) keepMostNotable(partitions, listedMax)
    })
  }
  keepMostNotable(partitions, listedMax)
  return {
    atMs: cluster.clock.nowMs(),
    clusterId: node.identity.clusterId,
    controller: node.quorum.leaderId < 0 ? null : node.quorum.leaderId,
    nodes: yield* nodeSummaries(cluster, rates),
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
    partitions: partitions.sort((a, b) => compare(a.topic, b.topic) || a.partition - b.partition),
    unreachableNodes: rates.unreachableNodes,
  }
}

function keepMostNotable(partitions: OverviewPartition[], count: number): void {
  partitions.sort(
    (a, b) =>
      HEALTH_ORDER.indexOf(b.health) - HEALTH_ORDER.indexOf(a.health) ||
      (b.bytesPerSecond ?? 0) - (a.bytesPerSecond ?? 0),
  )
  partitions.splice(count)
}
