/** ListOffsets for one partition: special timestamps and the search by time (KIP-79, 405, 734). */

import { StorageError } from '../base/errors.ts'
import { ObjectStoreError } from '../base/object-store.ts'
import {
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_NOT_AVAILABLE,
} from '../base/wire/errors.ts'
import type { FoundOffset } from '../storage/log/partition-log.ts'
import { searchTierMaxTimestamp, searchTierTime } from '../storage/tier/time-search.ts'
import type { ServingReplica } from './serving-replica.ts'

const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6

export interface ListedOffset {
  error: number
  /** -1 if no record matches. */
  offset: number
  timestampMs: number
  leaderEpoch: number
}

interface OffsetSource {
  readonly replica: ServingReplica
  readonly reads: {
    readonly isWatermarkKnown: boolean
    readLimit(isolation: 'uncommitted' | 'committed'): number
  }
  /** Waits for the commit of acknowledged records that need only the leader's own fsync. */
  ownCommit(): Promise<void> | undefined
}

const NOTHING: ListedOffset = { error: 0, offset: -1, timestampMs: -1, leaderEpoch: -1 }

/**
 * Looks up an offset below the consumer's limit (high watermark or last stable offset). It waits
 * for `ownCommit`, so that a client sees the records it has just produced, as it would in Kafka.
 */
export async function offsetForListing(
  { replica, reads, ownCommit }: OffsetSource,
  timestampMs: number,
  isolation: 'uncommitted' | 'committed',
  isLogEnd: boolean,
): Promise<ListedOffset> {
  const { log, tier } = replica
  const needsWatermark = timestampMs >= 0 || timestampMs === LATEST || timestampMs === MAX_TIMESTAMP
  const commit = needsWatermark ? ownCommit() : undefined
  if (commit !== undefined) await commit
  // Without a lease, another leader may exist and may have advanced the log start offset.
  // Mutation test: stale-log-start
  const needsLease = needsWatermark || timestampMs === EARLIEST || timestampMs === EARLIEST_LOCAL
  if ((needsWatermark && !reads.isWatermarkKnown) || (needsLease && !replica.lease.isHeld)) {
    return { ...NOTHING, error: OFFSET_NOT_AVAILABLE }
  }
  const limit = reads.readLimit(isolation)
  switch (timestampMs) {
    case LATEST: {
      const offset = isLogEnd ? log.logEndOffset : limit
      return { error: 0, offset, timestampMs: -1, leaderEpoch: replica.leaderEpoch }
    }
    case EARLIEST:
    case EARLIEST_LOCAL: {
      const offset = timestampMs === EARLIEST ? tier.earliestOffset : log.logStartOffset
      // An empty log begins with the records that this leader will write.
      const known = log.epochForOffset(offset)
      const leaderEpoch = known === -1 && offset === log.logEndOffset ? replica.leaderEpoch : known
      return { error: 0, offset, timestampMs: -1, leaderEpoch }
    }
    case LATEST_TIERED:
    case EARLIEST_PENDING_UPLOAD: {
      const range = tier.pointer?.range
      if (range === undefined || range.manifest === '') return { ...NOTHING }
      if (timestampMs === LATEST_TIERED) {
        return { ...NOTHING, offset: range.endOffset - 1, leaderEpoch: range.epochs.at(-1)!.epoch }
      }
      const offset = Math.max(range.endOffset, log.logStartOffset)
      return { ...NOTHING, offset, leaderEpoch: log.epochForOffset(offset) }
    }
    default:
      return search(replica, timestampMs, limit).catch((error: unknown) => {
        if (!(error instanceof StorageError)) throw error
        return { ...NOTHING, error: log.isClosed ? NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR }
      })
  }
}

/** Searches by time in the tier and the local log, and starts again if their boundary has moved. */
async function search(
  replica: ServingReplica,
  timestampMs: number,
  limit: number,
): Promise<ListedOffset> {
  const { log, tier } = replica
  const isMax = timestampMs === MAX_TIMESTAMP
  for (;;) {
    const range = { fromOffset: tier.earliestOffset, toOffset: log.logStartOffset }
    const { reader, gap } = tier
    let found: FoundOffset | undefined
    if (range.fromOffset < range.toOffset) {
      if (reader === undefined) return { ...NOTHING, error: KAFKA_STORAGE_ERROR }
      try {
        found = await (isMax
          ? searchTierMaxTimestamp(reader, range)
          : searchTierTime(reader, range, timestampMs))
      } catch (error) {
        if (!(error instanceof ObjectStoreError)) throw error
        return { ...NOTHING, error: KAFKA_STORAGE_ERROR }
      }
      if (replica.state !== 'leading') return { ...NOTHING, error: NOT_LEADER_OR_FOLLOWER }
      if (found !== undefined && !isMax) return { error: 0, ...found }
      if (gap !== undefined) return { ...NOTHING, error: KAFKA_STORAGE_ERROR }
    }
    const local = await (isMax
      ? log.maxTimestamp(limit)
      : log.offsetForTimestamp(timestampMs, limit))
    if (tier.pointer !== undefined && log.logStartOffset !== range.toOffset) continue
    if (local !== undefined && (found === undefined || local.timestampMs > found.timestampMs)) {
      found = local
    }
    return found === undefined ? { ...NOTHING } : { error: 0, ...found }
  }
}
