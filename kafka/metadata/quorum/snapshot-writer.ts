/** Writes an image as a snapshot file: a header batch, the record batches and a footer batch. */
import { SNAPSHOT_BATCH_BYTES } from '../../../base/size-limits.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import type { Snapshot } from '../../../raft/storage.ts'
import { encodeRecord, type MetadataRecord } from '../image/records.ts'
import { snapshotFooterBatch, snapshotHeaderBatch } from './control-records.ts'
import type { Checkpoints } from './snapshot-files.ts'

/** Records per batch, which bounds how long the event loop is blocked. */
const BATCH_RECORDS = 500

type Id = Pick<Snapshot, 'endOffset' | 'term' | 'membership'>

export interface SnapshotContent {
  readonly records: Iterable<MetadataRecord>
  readonly nowMs: number
  readonly pause: () => Promise<void>
}

/** Resolves to false if a newer snapshot arrived meanwhile. Rejects with StorageError. */
export function takeSnapshot(
  checkpoints: Checkpoints,
  id: Id,
  content: SnapshotContent,
): Promise<boolean> {
  return checkpoints.write(id, snapshotBatches(id, content), content.pause)
}

export function* snapshotBatches(
  id: Id,
  { records, nowMs }: Omit<SnapshotContent, 'pause'>,
): Generator<Buffer> {
  const options = { leaderEpoch: id.term, nowMs }
  yield snapshotHeaderBatch(id.membership, options)
  let baseOffset = 3
  let rows: { timestampMs: number; key: null; value: Buffer }[] = []
  let sizeBytes = 0
  for (const record of records) {
    const value = encodeRecord(record)
    rows.push({ timestampMs: nowMs, key: null, value })
    sizeBytes += value.length
    if (rows.length < BATCH_RECORDS && sizeBytes < SNAPSHOT_BATCH_BYTES) continue
    yield encodeBatch(rows, { baseOffset, leaderEpoch: id.term })
    baseOffset += rows.length
    rows = []
    sizeBytes = 0
  }
  if (rows.length > 0) {
    yield encodeBatch(rows, { baseOffset, leaderEpoch: id.term })
    baseOffset += rows.length
  }
  yield snapshotFooterBatch({ ...options, baseOffset })
}
