/**
 * Decides whether a follower may resume from the end of its log, by comparing its leader epochs
 * with the leader's (KIP-101, KIP-279, KIP-595). A divergent follower truncates and asks again.
 */
import { assert } from '../../base/assert.ts'
import { CorruptionError } from '../../base/errors.ts'
import { batchSizeAt, leaderEpochAt, RECORDS_AT } from '../../base/wire/batch/batch-layout.ts'
import {
  FENCED_LEADER_EPOCH,
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_OUT_OF_RANGE,
} from '../../base/wire/errors.ts'
import type { EpochEnd, PartitionLog } from '../../storage/log/partition-log.ts'
import type { Subscribe } from '../stream/messages.ts'
import type { Leader } from './leader.ts'
import type { RemoteReplica } from './remote-replica.ts'

export type Admission =
  | { readonly kind: 'admitted'; readonly remote: RemoteReplica }
  /** The subscription has to wait, for example because this node's metadata is behind. */
  | { readonly kind: 'deferred' }
  | { readonly kind: 'refused'; readonly error: number }
  | { readonly kind: 'diverged'; readonly epoch: number; readonly endOffset: number }

/** The replica that receives the subscription. */
export interface Admitting {
  readonly log: PartitionLog
  readonly leader: Leader | undefined
  readonly leaderEpoch: number
  /** The metadata image names this replica as the leader, though it may not have taken over yet. */
  readonly isLeading: boolean
  readonly canServe: boolean
}

export function admit(asked: Admitting, followerId: number, subscribe: Subscribe): Admission {
  const { log, leader, leaderEpoch } = asked
  if (subscribe.leaderEpoch > leaderEpoch) return { kind: 'deferred' }
  // Mutation test: admit-stale-epoch
  if (subscribe.leaderEpoch < leaderEpoch) return refused(FENCED_LEADER_EPOCH)
  if (leader === undefined) {
    return asked.isLeading ? { kind: 'deferred' } : refused(NOT_LEADER_OR_FOLLOWER)
  }
  if (!asked.canServe) return refused(KAFKA_STORAGE_ERROR)
  const remote = leader.remote(followerId)
  if (remote === undefined) return { kind: 'deferred' }
  assert(leader.epoch === leaderEpoch, 'the leader is in the current epoch')
  const { fetchOffset, lastEpoch } = subscribe
  if (isBeforeAll(log, fetchOffset)) return refused(OFFSET_OUT_OF_RANGE)
  if (lastEpoch >= 0) {
    // The follower may have the only copy of a hole, or a diverged one that would pass for it.
    // Mutation test: truncate-hidden-epoch
    if (log.mayHideEpoch(lastEpoch, fetchOffset)) return refused(KAFKA_STORAGE_ERROR)
    const { epoch, endOffset } = endOfEpoch(log, leaderEpoch, lastEpoch)
    // Mutation test: skip-epoch-check
    if (epoch < lastEpoch || endOffset < fetchOffset) return { kind: 'diverged', epoch, endOffset }
  }
  if (fetchOffset > log.logEndOffset) return refused(OFFSET_OUT_OF_RANGE)
  return { kind: 'admitted', remote }
}

function refused(error: number): Admission {
  return { kind: 'refused', error }
}

/** Whether `offset` precedes the first batch, which may begin below the log start offset. */
export function isBeforeAll(log: PartitionLog, offset: number): boolean {
  // Mutation test: reject-straddling-batch
  return offset < log.logStartOffset && offset < log.reader.firstBatchOffset()
}

/**
 * Returns the end offset of the requested epoch according to the leader, even if that epoch has no
 * records. An empty log may have no epoch history. In that case, all records before its log end
 * offset were committed and then deleted, so the log end offset is returned.
 */
export function endOfEpoch(log: PartitionLog, leaderEpoch: number, requested: number): EpochEnd {
  const { latestEpoch, logEndOffset } = log
  // Mutation test: truncate-without-epochs
  const isForgotten = latestEpoch < 0
  if (requested === leaderEpoch || isForgotten) return { epoch: requested, endOffset: logEndOffset }
  if (requested < latestEpoch) return log.endOffsetForEpoch(requested)
  return { epoch: latestEpoch, endOffset: logEndOffset }
}

/** Rejects batches from a future epoch. The CRC does not cover the epoch, so it may be corrupt. */
export function checkEpochs(
  source: Buffer,
  start: number,
  end: number,
  leaderEpoch: number,
  path: string,
): void {
  for (let at = start; at + RECORDS_AT <= end;) {
    if (leaderEpochAt(source, at) > leaderEpoch) {
      throw new CorruptionError(path, 'a fetched batch has a leader epoch from the future')
    }
    const size = batchSizeAt(source, at)
    if (size < RECORDS_AT) return // The log will reject this batch.
    at += size
  }
}
