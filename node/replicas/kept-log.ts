/** Describes the records of a reassigned log that the new replicas must have before it goes. */
import type { PartitionImage } from '../../kafka/metadata/image/image.ts'
import { RECOVERED } from '../../kafka/metadata/partitions/partition-change.ts'
import type { Partition } from '../../replication/partition.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'

/** The state of a replica's log when the replica was removed from this node. */
export interface Departure {
  /** No record at or after this offset was committed. */
  readonly endOffset: number
  /** All records below this offset are known to be committed. */
  readonly committedEnd: number
  /** The epoch of the leader that took over, if both replicas were in sync; otherwise -1. */
  readonly successorEpoch: number
}

/** A log that is kept until the new replicas have its records. */
export interface KeptLog extends Departure {
  readonly log: PartitionLog
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  /** The leader epoch of the record before `endOffset`. */
  readonly epoch: number
  readonly sinceMs: number
  /** The leader is known to lack the records from `endOffset` on. */
  readonly hasDiverged?: boolean
  /** A leader has found its copy intact below this offset. */
  verifiedOffset: number
  hasWarned: boolean
}

export function departureOf(partition: Partition, next: PartitionImage, nodeId: number): Departure {
  const { log, leader, highWatermark, watermark, partitionEpoch } = partition
  // The next leader is known to be cleanly elected only if exactly one partition change has
  // happened. With several, an unclean election among them might no longer be visible.
  const isClean =
    next.partitionEpoch === partitionEpoch + 1 && next.leaderRecoveryState === RECOVERED
  // Outside the ISR, this log may have records that the leader has lost without noticing.
  const isInSync = partition.isr.includes(nodeId)
  const successorEpoch = isClean && isInSync ? next.leaderEpoch : -1
  const committedEnd = watermark.sure
  if (leader === undefined) {
    return { endOffset: log.logEndOffset, committedEnd, successorEpoch }
  }
  // A leader commits nothing above its high watermark, but earlier leaders may have.
  const endOffset = Math.max(highWatermark, leader.startOffset)
  return { endOffset, committedEnd, successorEpoch }
}
