/** Handles ElectLeaders (KIP-460) and the periodic election of preferred leaders. */

import {
  ELECTION_NOT_NEEDED,
  ELIGIBLE_LEADERS_NOT_AVAILABLE,
  INVALID_REQUEST,
  NONE,
  PREFERRED_LEADER_NOT_AVAILABLE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import {
  type ElectLeadersRequest,
  type ElectLeadersResponse,
  PREFERRED_ELECTION,
  UNCLEAN_ELECTION,
} from '../../../base/wire/messages/43-elect-leaders.ts'
import type { Decision, View } from '../controller/decision.ts'
import { leaderOf, type PartitionImage, type TopicImage } from '../image/image.ts'
import { type MetadataRecord, NO_LEADER } from '../image/records.ts'
import { ClusterRules } from './cluster-rules.ts'
import { CHANGES_PER_BATCH } from './leadership.ts'
import { changePartition, isLeaderUnknown, RECOVERING } from './partition-change.ts'
import type { Favorites } from './readable-ends.ts'
import type { RecoveredPartitions } from './recovered-partitions.ts'
import { revival } from './replica-facts.ts'

interface Outcome {
  readonly errorCode: number
  readonly errorMessage: string | null
}

const DONE: Outcome = { errorCode: NONE, errorMessage: null }

const MESSAGES: ReadonlyMap<number, string> = new Map([
  [ELECTION_NOT_NEEDED, 'Leader election not needed for topic partition.'],
  [
    PREFERRED_LEADER_NOT_AVAILABLE,
    'The preferred leader was not available: it is offline or not in the ISR.',
  ],
  [ELIGIBLE_LEADERS_NOT_AVAILABLE, 'Eligible topic partition leaders are not available.'],
])

const rejected = (errorCode: number, errorMessage?: string): Outcome => ({
  errorCode,
  errorMessage: errorMessage ?? MESSAGES.get(errorCode) ?? null,
})

export function decideElectLeaders(
  view: View,
  request: ElectLeadersRequest,
  recovered?: Pick<RecoveredPartitions, 'elected'>,
  favorites: Favorites = new Map(),
): Decision<ElectLeadersResponse> {
  const { electionType } = request
  if (electionType !== PREFERRED_ELECTION && electionType !== UNCLEAN_ELECTION) {
    return { records: [], result: { errorCode: INVALID_REQUEST, replicaElectionResults: [] } }
  }
  const election = new Election(view, electionType === UNCLEAN_ELECTION, recovered, favorites)
  const replicaElectionResults =
    request.topicPartitions === null
      ? election.all()
      : [...request.topicPartitions].map(({ topic, partitions }) => ({
          topic,
          partitionResult: [...partitions].map((partitionId) => ({
            partitionId,
            ...election.one(topic, partitionId),
          })),
        }))
  return { records: election.records, result: { errorCode: NONE, replicaElectionResults } }
}

class Election {
  readonly records: MetadataRecord[] = []
  readonly #view: View
  readonly #isUnclean: boolean
  readonly #rules: ClusterRules
  readonly #recovered: Pick<RecoveredPartitions, 'elected'> | undefined
  readonly #favorites: Favorites
  readonly #done = new Set<string>()

  constructor(
    view: View,
    isUnclean: boolean,
    recovered: Pick<RecoveredPartitions, 'elected'> | undefined,
    favorites: Favorites,
  ) {
    this.#favorites = favorites
    this.#view = view
    this.#recovered = recovered
    this.#isUnclean = isUnclean
    this.#rules = new ClusterRules(view.image, view.settings)
  }

  one(name: string, index: number): Outcome {
    const topic = this.#view.image.topics.get(name)
    if (topic === undefined) {
      return rejected(UNKNOWN_TOPIC_OR_PARTITION, `No such topic as ${name}`)
    }
    const partition = topic.partitions[index]
    if (partition === undefined) {
      return rejected(UNKNOWN_TOPIC_OR_PARTITION, `No such partition as ${name}-${index}`)
    }
    const key = `${topic.id}/${index}`
    if (this.#done.has(key)) return rejected(ELECTION_NOT_NEEDED)
    return this.#elect(topic, partition)
  }

  /** Runs an election for each partition that needs one, up to the batch limit. */
  all(): ElectLeadersResponse['replicaElectionResults'] {
    const results: { topic: string; partitionResult: ({ partitionId: number } & Outcome)[] }[] = []
    for (const topic of this.#view.image.topics.values()) {
      const partitionResult = topic.partitions.flatMap((partition) => {
        if (this.records.length >= CHANGES_PER_BATCH) return []
        const outcome = this.#elect(topic, partition)
        if (outcome.errorCode === ELECTION_NOT_NEEDED) return []
        return [{ partitionId: partition.index, ...outcome }]
      })
      if (partitionResult.length > 0) results.push({ topic: topic.name, partitionResult })
    }
    return results
  }

  #change(topic: TopicImage, partition: PartitionImage, favorite: number | undefined) {
    const rules = this.#rules.of(topic.name)
    if (this.#isUnclean && isLeaderUnknown(partition.leaderRecoveryState)) {
      return this.#recovered?.elected(topic, partition, rules)
    }
    const election = this.#isUnclean ? 'unclean' : 'preferred'
    const forced = favorite !== undefined && {
      favorite,
      leaderRecoveryState: RECOVERING,
      ...revival(partition, favorite, rules),
    }
    return changePartition(topic.id, partition, { election, ...forced }, rules)
  }

  #elect(topic: TopicImage, partition: PartitionImage): Outcome {
    const { image } = this.#view
    const isNeeded = this.#isUnclean
      ? leaderOf(image, partition) === NO_LEADER
      : partition.leader !== partition.replicas[0]
    if (!isNeeded) return rejected(ELECTION_NOT_NEEDED)
    const favorite = this.#favorites.get(`${topic.id}/${partition.index}`)
    if (favorite !== undefined && 'silentId' in favorite) {
      return rejected(
        ELIGIBLE_LEADERS_NOT_AVAILABLE,
        `Node ${favorite.silentId} may have the most records, but has not responded. Try again, ` +
          'or stop that node to elect a leader without it.',
      )
    }
    const record = this.#change(topic, partition, favorite?.nodeId)
    const hasWon =
      record !== undefined &&
      record.leader >= 0 &&
      (this.#isUnclean || record.leader === (record.replicas ?? partition.replicas)[0])
    if (!hasWon) {
      // A dedicated controller is passed over on purpose.
      const isDedicated = this.#rules.of(topic.name).isDedicated(partition.replicas[0]!)
      if (isDedicated && leaderOf(image, partition) !== NO_LEADER)
        return rejected(ELECTION_NOT_NEEDED)
      return rejected(
        this.#isUnclean ? ELIGIBLE_LEADERS_NOT_AVAILABLE : PREFERRED_LEADER_NOT_AVAILABLE,
      )
    }
    this.#done.add(`${topic.id}/${partition.index}`)
    this.records.push(record)
    return DONE
  }
}

/**
 * Limit on leader changes per round, so that no broker takes over too many partitions at a time.
 */
export const BALANCE_MAX = 1_000

/** Elects up to BALANCE_MAX preferred replicas that are in the ISR but are not the leader. */
export function balanceRecords({ image, settings }: View): MetadataRecord[] {
  const rules = new ClusterRules(image, settings)
  const records: MetadataRecord[] = []
  for (const topic of image.topics.values()) {
    const ofTopic = rules.of(topic.name)
    for (const partition of topic.partitions) {
      const [first] = partition.replicas
      if (partition.leader === first || !partition.isr.includes(first!)) continue
      if (partition.addingReplicas.length > 0 || !rules.isActive(first!)) continue
      const record = changePartition(topic.id, partition, { election: 'preferred' }, ofTopic)
      if (record !== undefined) records.push(record)
      if (records.length >= BALANCE_MAX) return records
    }
  }
  return records
}
