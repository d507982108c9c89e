/**
 * Repairs leaders and ISRs after brokers register, leave or are fenced. The changes are derived
 * from the image alone, never from the triggering event. They can therefore be made in several
 * batches, and a new controller can finish what its predecessor started.
 */

import type { PartitionImage, TopicImage } from '../image/image.ts'
import { type MetadataRecord, NO_LEADER } from '../image/records.ts'
import type { ClusterRules } from './cluster-rules.ts'
import {
  changePartition,
  type PartitionRules,
  plannedHandoverOf,
  requiredIsr,
} from './partition-change.ts'

/**
 * The limit on partition changes per batch. It is small because each node applies a batch in a
 * single event loop iteration.
 */
export const CHANGES_PER_BATCH = 250

/** Yields one repair record for each unhealthy partition. */
function* repairs(
  rules: ClusterRules,
  topics: Iterable<TopicImage> = rules.image.topics.values(),
): Generator<MetadataRecord> {
  for (const topic of topics) {
    const ofTopic = rules.of(topic.name)
    for (const partition of topic.partitions) {
      if (isHealthy(partition, ofTopic)) continue
      const record = changePartition(topic.id, partition, {}, ofTopic)
      if (record !== undefined) yield record
    }
  }
}

/** Returns at most `limit` repair records. */
export function nextRepairs(rules: ClusterRules, limit = CHANGES_PER_BATCH): MetadataRecord[] {
  return take(repairs(rules), limit, () => true)
}

/** Like `nextRepairs`, without planned handovers, which would postpone the whole batch. */
export function urgentRepairs(
  rules: ClusterRules,
  limit = CHANGES_PER_BATCH,
  topics?: Iterable<TopicImage>,
): MetadataRecord[] {
  return take(repairs(rules, topics), limit, (record) => plannedHandoverOf(record) === undefined)
}

function take(
  all: Iterable<MetadataRecord>,
  limit: number,
  isWanted: (record: MetadataRecord) => boolean,
): MetadataRecord[] {
  const records: MetadataRecord[] = []
  if (limit <= 0) return records
  for (const record of all) {
    if (isWanted(record)) records.push(record)
    if (records.length >= limit) break
  }
  return records
}

function isHealthy(partition: PartitionImage, rules: PartitionRules): boolean {
  const { leader, isr, replicas, eligibleLeaderReplicas, lastKnownElr } = partition
  const isSole = rules.isDurable && replicas.length === 1 && isr.length === 1
  if (isSole && leader === replicas[0] && rules.isKept(partition, leader)) {
    return partition.addingReplicas.length === 0 && partition.removingReplicas.length === 0
  }
  if (leader === NO_LEADER || !isr.every((id) => rules.isActive(partition, id))) return false
  if (rules.isDedicated(leader) || isr.some((id) => rules.isDemoted(id))) return false
  if (partition.addingReplicas.length > 0 || partition.removingReplicas.length > 0) return false
  const minIsr = requiredIsr(rules.minInsyncReplicas, partition)
  const hasNoElr = eligibleLeaderReplicas.length === 0 && lastKnownElr.length === 0
  return hasNoElr || (rules.isElrEnabled && isr.length < minIsr)
}

/**
 * Returns true if a broker's controlled shutdown should wait: it leads a partition that another
 * replica could lead, or an ISR would fall below the minimum without it and another replica could
 * still join that ISR.
 */
export function isNeeded(rules: ClusterRules, brokerId: number): boolean {
  for (const topic of rules.image.topics.values()) {
    const ofTopic = rules.of(topic.name)
    for (const partition of topic.partitions) {
      if (isNeededIn(partition, ofTopic, brokerId)) return true
    }
  }
  return false
}

function isNeededIn(partition: PartitionImage, rules: PartitionRules, brokerId: number): boolean {
  const { isr, leader, replicas } = partition
  if (!isr.includes(brokerId)) return false
  const others = replicas.filter((id) => id !== brokerId && rules.isActive(partition, id))
  if (leader === brokerId && others.length > 0) return true
  const minIsr = requiredIsr(rules.minInsyncReplicas, partition)
  return isr.length - 1 < minIsr && others.some((id) => !isr.includes(id))
}
