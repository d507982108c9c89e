/** ListOffsets for one partition: special timestamps and the search by time (KIP-79, 405, 734). */
import type { PartitionLog } from '../log/partition-log.ts'
import { OFFSET_NOT_AVAILABLE } from '../wire/errors.ts'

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

interface Replica {
  readonly log: PartitionLog
  readonly leaderEpoch: number
  /** False on a new leader whose high watermark may still be below the previous leader's. */
  readonly isWatermarkKnown: boolean
  /** False if the leader's lease has expired, so it may have been replaced without knowing. */
  readonly holdsLease: boolean
  /**
   * The log end offset if only a local fsync is needed to commit all records (the leader is the
   * only in-sync replica). Otherwise, the high watermark.
   */
  readonly certainEnd: number
  readonly highWatermark: number
  committed(offset: number, timeoutMs: number): Promise<void>
  readLimit(isolation: 'uncommitted' | 'committed'): number
}

/** Maximum time that a lookup waits for the records below `certainEnd` to be committed. */
const CERTAIN_LIMIT_MS = 1_000

const NOTHING: ListedOffset = { error: 0, offset: -1, timestampMs: -1, leaderEpoch: -1 }

/**
 * Looks up an offset below the consumer's limit (high watermark or last stable offset). A leader
 * that is the only in-sync replica acknowledges acks=1 before the fsync that commits the records.
 * The lookup waits for that fsync, so that a client sees the records it has just produced, as it
 * would in Kafka.
 */
export async function offsetForListing(
  replica: Replica,
  timestampMs: number,
  isolation: 'uncommitted' | 'committed',
): Promise<ListedOffset> {
  const { log } = replica
  const needsWatermark = timestampMs >= 0 || timestampMs === LATEST || timestampMs === MAX_TIMESTAMP
  if (needsWatermark && replica.certainEnd > replica.highWatermark) {
    await replica.committed(replica.certainEnd, CERTAIN_LIMIT_MS)
  }
  // Without a lease, another leader may exist and may have advanced the log start offset.
  const needsLease = needsWatermark || timestampMs === EARLIEST || timestampMs === EARLIEST_LOCAL
  if ((needsWatermark && !replica.isWatermarkKnown) || (needsLease && !replica.holdsLease)) {
    return { ...NOTHING, error: OFFSET_NOT_AVAILABLE }
  }
  const limit = replica.readLimit(isolation)
  switch (timestampMs) {
    case LATEST:
      return { error: 0, offset: limit, timestampMs: -1, leaderEpoch: replica.leaderEpoch }
    case EARLIEST:
    case EARLIEST_LOCAL: {
      const offset = log.logStartOffset
      // An empty log begins with the records that this leader will write.
      const known = log.epochForOffset(offset)
      const leaderEpoch = known === -1 && offset === log.logEndOffset ? replica.leaderEpoch : known
      return { error: 0, offset, timestampMs: -1, leaderEpoch }
    }
    case LATEST_TIERED:
    case EARLIEST_PENDING_UPLOAD: // There is no tiered storage.
      return { ...NOTHING }
    case MAX_TIMESTAMP: {
      const found = await log.maxTimestamp(limit)
      return found === undefined ? { ...NOTHING } : { error: 0, ...found }
    }
    default: {
      const found = await log.offsetForTimestamp(timestampMs, limit)
      return found === undefined ? { ...NOTHING } : { error: 0, ...found }
    }
  }
}
