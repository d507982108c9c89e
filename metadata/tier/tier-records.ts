/** The layout of a tier's pointer, in metadata records and in requests. */
import { array, int32, int64, string, struct, uuid } from '../../wire/schema.ts'

const extent = {
  startOffset: int64(),
  endOffset: int64(),
  sizeBytes: int64(),
  maxTimestampMs: int64(),
}

/** See `StoredRange` in tier/format.ts. */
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
