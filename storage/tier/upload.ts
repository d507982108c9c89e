/**
 * Copies the next records of a leader's log into one object. The log is read as a consumer reads
 * it, never from its files, which can shrink or be replaced.
 */
import { crc32c } from '../../base/crc32c.ts'
import { CorruptionError, StorageError } from '../../base/errors.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  leaderEpochAt,
  maxTimestampAt,
} from '../../base/wire/batch/batch-layout.ts'
import { NONE, OFFSET_OUT_OF_RANGE } from '../../base/wire/errors.ts'
import { type PartitionLog, ReadPlan } from '../log/partition-log.ts'
import { type AppendMark, latestOf, NO_APPEND_TIME } from '../log/state/append-times.ts'
import type { EpochStart } from '../log/state/leader-epochs.ts'
import type { Bucket } from './bucket.ts'
import {
  type BlockEntry,
  extentOf,
  newName,
  type ObjectIndex,
  type Span,
  type Writer,
} from './format.ts'
import { type NewObject, StoredLog } from './stored-log.ts'

export const OBJECT_BYTES = 16 * 1024 * 1024
const BLOCK_BYTES = 1024 * 1024

/** A replica during one term as the leader. */
export interface Term {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
  readonly log: PartitionLog
  /** False once the epoch has ended, or the replica has been closed. */
  isCurrent(): boolean
  highWatermark(): number
  lastStableOffset(): number
}

/** The work was overtaken by a change of the leader, the log or the metadata. */
export class Superseded extends Error {
  override readonly name = 'Superseded'
}

export function checkCurrent(term: Term): void {
  if (!term.isCurrent()) throw new Superseded('the leader has changed')
}

export interface Upload {
  readonly term: Term
  readonly directory: string
  readonly writer: Writer
  readonly fromOffset: number
  readonly upTo: number
  /** Ends the object before records that expire later, because it is deleted as a whole. */
  readonly expiresAsOne?: boolean
  /** Stands in for the timestamp of records that have neither that nor an append time. */
  readonly nowMs: number
  /** Receives the offset after the object's records, before they are stored. */
  onRead?(endOffset: number): void
}

/** The bytes in the local log from `offset` on, or 0 if they cannot be determined. */
export function localBytesFrom(log: PartitionLog, offset: number): number {
  return storedBytesFrom(log, Math.max(offset, log.logStartOffset))
}

/** Also counts the deleted records that the segments still have. */
export function storedBytesFrom(log: PartitionLog, offset: number): number {
  const plan = new ReadPlan()
  plan.includesDeleted = true
  log.reader.locate(offset, log.acceptedOffset, plan)
  return plan.availableBytes
}

/**
 * Returns undefined if there is no batch in the range. Rejects with Superseded, ObjectStoreError,
 * and with CorruptionError or StorageError if the log cannot be read.
 */
export async function uploadObject(bucket: Bucket, upload: Upload): Promise<NewObject | undefined> {
  const { term, directory, writer, nowMs } = upload
  const object = await readObject(bucket, upload)
  if (object.blocks.length === 0) return undefined
  const extent = extentOf(object.blocks)
  upload.onRead?.(extent.endOffset)
  const name = newName(extent.startOffset, writer, bucket.random)
  await putObject(bucket, { term, directory, name }, object)
  const appendedMs = latestOf(object.appendTimes)
  const standInMs = appendedMs === NO_APPEND_TIME ? nowMs : appendedMs
  const maxTimestampMs = extent.maxTimestampMs < 0 ? standInMs : extent.maxTimestampMs
  return { span: { name, ...extent, maxTimestampMs, appendedMs }, epochs: object.epochs }
}

/**
 * Writes an object again, under its name. Returns false if the log does not have all of its
 * batches. The log must continue the range that the object belongs to.
 */
export async function uploadObjectAgain(bucket: Bucket, term: Term, directory: string, span: Span) {
  const { name, startOffset: fromOffset, endOffset: upTo } = span
  if (name === '' || fromOffset < term.log.reader.firstStoredOffset) return false
  // Compaction may have removed batches since.
  const localBytes = storedBytesFrom(term.log, fromOffset) - storedBytesFrom(term.log, upTo)
  if (localBytes !== span.sizeBytes) return false
  const object = await readObject(bucket, { term, fromOffset, upTo })
  if (object.bytes.length !== span.sizeBytes) return false
  await putObject(bucket, { term, directory, name }, object)
  return true
}

/** The contents of an object, as they were read from the log. */
interface LocalObject {
  readonly bytes: Buffer
  readonly blocks: BlockEntry[]
  readonly epochs: EpochStart[]
  readonly appendTimes: AppendMark[]
}

async function putObject(
  bucket: Bucket,
  { term, directory, name }: Pick<Upload, 'term' | 'directory'> & { readonly name: string },
  { bytes, blocks, appendTimes }: LocalObject,
): Promise<void> {
  const { startOffset, endOffset } = extentOf(blocks)
  const ranges = term.log.abortedRanges(startOffset, endOffset)
  const aborted = ranges.map(({ lastStableOffset: _, ...transaction }) => transaction)
  const index: ObjectIndex = { blocks, aborted, appendTimes }
  await bucket.pace('copy', bytes.length)
  checkCurrent(term)
  await new StoredLog(bucket, directory, '').write(name, bytes, index)
  if (bytes.buffer.byteLength === OBJECT_BYTES && !bucket.isClosed) bucket.buffers.giveBack(bytes)
}

async function readObject(
  bucket: Bucket,
  { term, fromOffset, upTo, expiresAsOne }: Omit<Upload, 'directory' | 'writer' | 'nowMs'>,
): Promise<LocalObject> {
  const { log } = term
  const blocks: BlockEntry[] = []
  const epochs: EpochStart[] = []
  const plan = new ReadPlan()
  plan.includesDeleted = true
  let bytes: Buffer = Buffer.alloc(0)
  let position = 0
  for (let offset = fromOffset; ; offset = plan.nextOffset) {
    checkCurrent(term)
    log.reader.locate(offset, upTo, plan)
    if (plan.error === OFFSET_OUT_OF_RANGE) throw new Superseded('the records were deleted')
    if (plan.error !== NONE && position === 0) {
      throw new CorruptionError(log.directory, `cannot read offset ${offset}`)
    }
    const { firstBatchBytes } = plan
    if (plan.error !== NONE || firstBatchBytes === 0) break
    if (position === 0) {
      if (expiresAsOne)
        upTo = Math.min(upTo, log.retention.mergeableTo(plan.nextOffset, OBJECT_BYTES))
      const wantedBytes = Math.min(OBJECT_BYTES, storedBytesFrom(log, offset))
      bytes = bucket.buffers.take(Math.max(wantedBytes, firstBatchBytes))
    }
    const limitBytes = Math.min(bytes.length - position, Math.max(BLOCK_BYTES, firstBatchBytes))
    if (limitBytes < firstBatchBytes) break
    const sizeBytes = await log.reader.copyAsync(plan, upTo, bytes, position, limitBytes)
    if (sizeBytes === 0 && position === 0) {
      const reason = 'the segment was replaced during the read'
      throw new StorageError('UNKNOWN', log.directory, { text: 'copy' }, { reason })
    }
    if (sizeBytes === 0) break
    const block = bytes.subarray(position, position + sizeBytes)
    blocks.push({
      // DeleteRecords can leave the start of a log in the middle of a batch.
      startOffset: Math.min(offset, baseOffsetAt(block, 0)),
      endOffset: plan.nextOffset,
      sizeBytes,
      maxTimestampMs: scanBlock(block, epochs),
      position,
      crc: crc32c(block),
    })
    position += sizeBytes
  }
  checkCurrent(term)
  // A deleted segment takes its part of the transaction index with it.
  if (fromOffset < log.reader.firstStoredOffset) throw new Superseded('the records were deleted')
  log.appendTimes.sample()
  const appendTimes = log.appendTimes.between(fromOffset, blocks.at(-1)?.endOffset ?? fromOffset)
  return { bytes: bytes.subarray(0, position), blocks, epochs, appendTimes }
}

/** Returns the largest timestamp, and adds the leader epochs that begin in the block. */
function scanBlock(block: Buffer, epochs: EpochStart[]): number {
  let maxTimestampMs = -1
  for (let at = 0; at < block.length; at += batchSizeAt(block, at)) {
    maxTimestampMs = Math.max(maxTimestampMs, maxTimestampAt(block, at))
    const epoch = leaderEpochAt(block, at)
    if (epoch !== epochs.at(-1)?.epoch) epochs.push({ epoch, startOffset: baseOffsetAt(block, at) })
  }
  return maxTimestampMs
}
