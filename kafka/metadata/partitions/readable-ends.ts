/**
 * Prepares an operator's unclean election where a replica that should have every committed record
 * cannot read the end of its log. The election gives up only that end: it chooses an online replica
 * that has all of the readable records, or else the unreadable replica itself, which then drops its
 * end (node/replicas/unreadable-logs.ts).
 *
 * Neither a longer log nor a newer epoch shows that a replica has those records, because it may
 * have diverged. It is therefore asked where the epoch of the last readable record ends in its log.
 * If a running node does not respond, the choice would be a guess, and the election is rejected.
 */
import type { ElectLeadersRequest } from '../../../base/wire/messages/43-elect-leaders.ts'
import { isActive, type MetadataImage, type PartitionImage } from '../image/image.ts'
import { NO_LEADER } from '../image/records.ts'
import { isCounted } from './partition-change.ts'
import { type AskLogEnds, isNewer, type StoredEnd } from './recovered-partitions.ts'
import { isOffline } from './replica-facts.ts'

/** The replica to elect, or a node without whose response that is unknown. */
export type Favorite = { readonly nodeId: number } | { readonly silentId: number }

/** Keyed by `topicId/index`. */
export type Favorites = ReadonlyMap<string, Favorite>

interface Contest {
  readonly topicId: string
  readonly partition: PartitionImage
  /** The unreadable replica with the most readable records. */
  unreadable?: Answer
  /** An online replica that has all of them. */
  online?: Answer
  /** A node that was asked and has not responded. */
  silentId?: number
}

type Answer = StoredEnd & { readonly nodeId: number }

/** Asks the brokers about the logs of the request's partitions. Never rejects. */
export async function findFavorites(
  image: MetadataImage,
  request: ElectLeadersRequest,
  ask: AskLogEnds,
): Promise<Favorites> {
  const contests: Contest[] = [...requested(image, request)].filter(
    ({ partition }) => partition.leader === NO_LEADER,
  )
  const poll = async (isAsked: (contest: Contest, nodeId: number) => boolean) => {
    const askOne = async (nodeId: number) => {
      const own = contests.filter((one) => {
        return one.partition.replicas.includes(nodeId) && isAsked(one, nodeId)
      })
      if (own.length === 0 || !isActive(image, nodeId)) return []
      const queries = own.map(({ topicId, partition, unreadable }) => {
        return { topicId, partition: partition.index, epoch: unreadable?.epoch ?? -1 }
      })
      const ends = await ask(nodeId, queries)
      if (ends === undefined) for (const one of own) one.silentId = nodeId
      return (ends ?? []).map((end, at): [Contest, Answer] => [own[at]!, { ...end, nodeId }])
    }
    return (await Promise.all([...image.brokers.keys()].map(askOne))).flat()
  }
  const isCandidate = ({ partition }: Contest, id: number) =>
    isOffline(partition, id) && isCounted(partition, id)
  for (const [contest, end] of await poll(isCandidate)) {
    if (end.state !== 'UNREADABLE' || end.endOffset === 0) continue
    if (!contest.unreadable || isNewer(end, contest.unreadable)) contest.unreadable = end
  }
  const isRival = ({ partition, unreadable }: Contest, id: number) =>
    unreadable !== undefined && !isOffline(partition, id)
  for (const [contest, end] of await poll(isRival)) {
    const { epoch, endOffset } = contest.online ?? contest.unreadable!
    const isIntact = end.state === 'STORED' && end.isCorrupt !== true
    const isSameEpoch = end.epoch === epoch || contest.unreadable!.epoch < 0
    if (isIntact && isSameEpoch && end.endOffset >= endOffset) contest.online = end
  }
  const favorites = new Map<string, Favorite>()
  for (const { topicId, partition, online, unreadable, silentId } of contests) {
    const favorite = silentId === undefined ? (online ?? unreadable) : { silentId }
    if (favorite !== undefined) favorites.set(`${topicId}/${partition.index}`, favorite)
  }
  return favorites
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
