/** The layouts of a tier's pointer and of a restore, in metadata records and in requests. */
import { array, bool, int32, int64, string, struct, uuid } from '../../../base/wire/schema.ts'

const extent = {
  startOffset: int64(),
  endOffset: int64(),
  sizeBytes: int64(),
  maxTimestampMs: int64(),
}

/** See `StoredRange` in storage/tier/format.ts. */
export const storedRange = struct({
  ...extent,
  manifest: string(),
  oldest: struct(extent),
  epochs: array({ epoch: int32(), startOffset: int64() }),
})

/** Sets a partition's `TierPointer`. */
export const tierRecord = struct({
  topicId: uuid(),
  partitionId: int32(),
  version: int64(),
  earliestOffset: int64(),
  range: storedRange,
  recoveryId: string(),
})

/** Sets a partition's `RestoreImage`. */
export const restoreRecord = struct({
  topicId: uuid(),
  partitionId: int32(),
  clusterId: string(),
  backupId: string(),
  stage: string(),
  /** See `PartitionCopy` in storage/tier/format.ts. */
  source: struct({
    startOffset: int64(),
    earliestOffset: int64(),
    endOffset: int64(),
    sizeBytes: int64(),
    oldestTimestampMs: int64(),
    parts: array({ directory: string(), manifest: string() }),
  }),
  // Stored records may have tag 0, so it must not be reused.
  sourceTopic: string({ tag: 1 }),
  mirrorId: string({ tag: 2 }),
  sourceTopicId: string({ tag: 3 }),
  syncedMs: int64({ tag: 4 }),
  hasGaps: bool({ tag: 5 }),
  stopReason: string({ tag: 6 }),
})
