/** Counts this controller's leader elections by kind, and logs unclean ones. */
import type { Logger } from '../../../base/logger.ts'
import { isActive, type MetadataImage, topicById } from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { electsLastKnownLeader, RECOVERING } from './partition-change.ts'

export type ElectionKind = 'preferred' | 'failover' | 'reassign' | 'unclean'

export class ElectionCounts {
  /** Totals since the node started. */
  readonly counts: Readonly<Record<ElectionKind, number>>
  /** The partitions, as `topic:index`, with an unclean election that health has not taken yet. */
  readonly unclean = new Set<string>()
  readonly #counts = { preferred: 0, failover: 0, reassign: 0, unclean: 0 }
  readonly #logger: Logger

  constructor(logger: Logger) {
    this.#logger = logger
    this.counts = this.#counts
  }

  /** Counts the elections in committed `records`. `before` is the image they were based on. */
  committed(records: readonly MetadataRecord[], before: MetadataImage): void {
    for (const record of records) {
      if (record.type !== 'PartitionChangeRecord' || record.leader < 0) continue
      const kind = kindOf(record, before)
      if (kind === undefined) continue
      this.#counts[kind]++
      const isLastKnown = electsLastKnownLeader(record)
      if (kind !== 'unclean' && !isLastKnown) continue
      const topic = before.topicNames.get(record.topicId) ?? record.topicId
      const fields = { topic, partition: record.partitionId, leader: record.leader }
      if (isLastKnown) {
        const message = 'Elected the last known leader, because every replica was truncated'
        this.#logger.warn(message, { event: 'controller.last_known_leader_elected', ...fields })
      } else {
        this.unclean.add(`${topic}:${record.partitionId}`)
        const message =
          'Unclean leader election: the new leader may be missing acknowledged records'
        this.#logger.warn(message, { event: 'controller.unclean_election', ...fields })
      }
    }
  }
}

function kindOf(
  record: RecordOf<'PartitionChangeRecord'>,
  before: MetadataImage,
): ElectionKind | undefined {
  const partition = topicById(before, record.topicId)?.partitions[record.partitionId]
  if (partition === undefined) return undefined
  if (electsLastKnownLeader(record)) return 'failover'
  if (record.leaderRecoveryState === RECOVERING) return 'unclean'
  if (record.leader === partition.leader) return undefined
  if (record.replicas !== null) return 'reassign'
  const isRestored = record.leader === partition.replicas[0] && isActive(before, partition.leader)
  return isRestored ? 'preferred' : 'failover'
}
