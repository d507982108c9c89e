/**
 * Prepares an operator's unclean election. A replica that cannot read the end of its log is
 * offline, but may still have far more records than the replicas that are online. It is then
 * elected instead, and drops only that end (node/replicas/unreadable-logs.ts).
 */
import type { ElectLeadersRequest } from '../../kafka/api/43-elect-leaders.ts'
import { isActive, type MetadataImage, type PartitionImage } from '../image/image.ts'
import { NO_LEADER } from '../image/records.ts'
import { isCounted } from './partition-change.ts'
import type { AskLogEnds, EpochEndQuery } from './recovered-partitions.ts'
import { isOffline } from './replica-facts.ts'

/** The offline replica to elect, by `topicId/index`. */
export type OfflineLeaders = ReadonlyMap<string, number>

/** Asks the brokers how far the logs of the request's partitions can be read. Never rejects. */
export async function findOfflineLeaders(
  image: MetadataImage,
  request: ElectLeadersRequest,
  ask: AskLogEnds,
): Promise<OfflineLeaders> {
  const contested = [...requested(image, request)].filter(({ partition }) => {
    const running = partition.replicas.filter((id) => isActive(image, id))
    const isOnline = (id: number) => !isOffline(partition, id)
    const hasBoth = running.some(isOnline) && running.some((id) => isCandidate(partition, id))
    return partition.leader === NO_LEADER && hasBoth
  })
  const best = new Map<string, number>()
  const leaders = new Map<string, number>()
  const askOne = async (id: number) => {
    const own = contested.filter(({ partition }) => partition.replicas.includes(id))
    if (own.length === 0 || !isActive(image, id)) return
    const queries = own.map(({ topicId, partition }): EpochEndQuery => {
      return { topicId, partition: partition.index, epoch: -1 }
    })
    const ends = await ask(id, queries)
    for (const [at, { topicId, partition }] of own.entries()) {
      const key = `${topicId}/${partition.index}`
      const { state, endOffset = 0 } = ends?.[at] ?? {}
      const isUnreadable = isCandidate(partition, id) && state === 'UNREADABLE' && endOffset > 0
      if (isOffline(partition, id) && !isUnreadable) continue
      // An online replica wins a tie.
      const rank = isUnreadable ? endOffset - 0.5 : endOffset
      if (rank <= (best.get(key) ?? -1)) continue
      best.set(key, rank)
      if (isUnreadable) leaders.set(key, id)
      else leaders.delete(key)
    }
  }
  await Promise.all([...image.brokers.keys()].map(askOne))
  return leaders
}

function isCandidate(partition: PartitionImage, id: number): boolean {
  return isOffline(partition, id) && isCounted(partition, id)
}

function* requested({ topics }: MetadataImage, { topicPartitions }: ElectLeadersRequest) {
  const indexes = new Map<string, Set<number>>()
  for (const { topic, partitions } of topicPartitions ?? []) {
    const known = indexes.get(topic) ?? new Set()
    for (const index of partitions) known.add(index)
    indexes.set(topic, known)
  }
  for (const { id: topicId, name, partitions } of topics.values()) {
    for (const partition of partitions) {
      const isWanted = topicPartitions === null || indexes.get(name)?.has(partition.index) === true
      if (isWanted) yield { topicId, partition }
    }
  }
}
