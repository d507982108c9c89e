/**
 * Copies a partition's records from a backup or a mirror's source into its leader's log, with their
 * offsets. The log end offset is the only progress, so any leader can continue the copy.
 *
 * The records are copied instead of being read in place, because two clusters would otherwise share
 * objects that neither could delete.
 */
import { StorageError } from '../../../base/errors.ts'
import { isObjectError, ObjectStoreError } from '../../../base/object-store.ts'
import {
  BASE_OFFSET_AT,
  baseOffsetAt,
  batchSizeAt,
  LEADER_EPOCH_AT,
  lastOffsetAt,
  NO_TIMESTAMP,
  PRODUCER_ID_AT,
  producerIdAt,
  sealBatch,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { placeholderBatch } from '../../../base/wire/batch/empty-batch.ts'
import { errorName, NONE } from '../../../base/wire/errors.ts'
import type { Slots } from '../../log/concurrency.ts'
import type { CorruptRange } from '../../log/partition-log.ts'
import { encodeMarker } from '../../log/producers/transaction-index.ts'
import { type AppendMark, NO_APPEND_TIME } from '../../log/state/append-times.ts'
import type { Bucket } from '../bucket.ts'
import type { Extent, PartitionCopy, Span } from '../format.ts'
import { StoredLog } from '../stored-log.ts'
import type { TieredTerm } from '../tiering.ts'
import { checkCurrent, localBytesFrom, OBJECT_BYTES, Superseded } from '../upload.ts'

/**
 * Added to the producer ID of each restored batch. Every cluster counts its IDs from 0, so the
 * first batch of a new producer could otherwise be taken for a duplicate, and never be written.
 */
const RESTORED_PRODUCER_IDS = 2 ** 52

const BLOCKS_AHEAD = 4
const UNCOMMITTED_BLOCKS_MAX = 8
/** A tiered partition may not fit on a disk, so the copy waits while this much is not uploaded. */
const UNTIERED_BYTES_MAX = 8 * OBJECT_BYTES
const POLL_MS = 100

export interface RestoredTerm extends TieredTerm {
  /** Returns an error code. Throws CorruptionError. */
  append(batches: Buffer, appendTimes: readonly AppendMark[]): number
  /** Resolves when the records below `offset` are committed, or after an error or a timeout. */
  committed(offset: number): Promise<void>
  /** DeleteRecords. Resolves with an error code. */
  deleteBefore(offset: number): Promise<number>
  /** `corrupt.skip.ranges`: the offsets whose loss the operator has accepted. */
  skippable(): readonly CorruptRange[]
  /** Opens the partition to clients. Rejects with Superseded. */
  finishRestore(): Promise<void>
}

/** Stands for missing records, which may have included the markers of the open transactions. */
export const LOST = undefined

/**
 * Verified batches, `LOST`, the source's new log start offset, or the next batches' times. With
 * 'now', they are dated like any other append.
 */
export type RestoreStep =
  | Buffer
  | typeof LOST
  | { readonly deleteBefore: number }
  | { readonly appendTimes: readonly AppendMark[] | 'now' }

/** A record that its source does not date counts from its timestamp, and never from the copy. */
const UNDATED: readonly AppendMark[] = [
  { endOffset: Number.MAX_SAFE_INTEGER, timeMs: NO_APPEND_TIME },
]

export interface RestoreSource {
  /** Continues the log from its present end. */
  readonly steps: AsyncIterator<RestoreStep, void>
  /** Called after the last step. */
  range(): Pick<PartitionCopy, 'earliestOffset' | 'endOffset'>
  /** Rejects with Superseded if the node is stopping. */
  sleep(delayMs: number): Promise<void>
  /** Limits the requests to the controller, if many partitions can end at the same moment. */
  readonly finishing?: Slots
}

/** Rejects with Superseded, CorruptionError, StorageError, or an error of the source. */
export async function restorePartition(term: RestoredTerm, source: RestoreSource): Promise<void> {
  const { log, leaderEpoch } = term
  checkCurrent(term)
  const uncommitted: number[] = []
  let offset = log.logEndOffset
  let appendTimes = UNDATED
  // This function returns before any wait, so an idle partition keeps no fetched buffer alive.
  const applyNext = async (): Promise<boolean> => {
    const { done, value: step } = await source.steps.next()
    if (done) return false
    if (step === LOST) offset = abortOpenTransactions(term, offset)
    else if ('appendTimes' in step) {
      appendTimes = step.appendTimes === 'now' ? [] : [...step.appendTimes, ...UNDATED]
    } else if ('deleteBefore' in step) {
      offset = extendTo(term, step.deleteBefore, offset)
      await deleteBefore(term, step.deleteBefore)
    } else {
      offset = append(term, adapt(step, offset, leaderEpoch), offset, appendTimes)
      uncommitted.push(offset)
    }
    return true
  }
  while (await applyNext()) {
    if (uncommitted.length > UNCOMMITTED_BLOCKS_MAX) await commit(term, uncommitted.shift()!)
    await waitForTier(term, source)
  }
  const { earliestOffset, endOffset } = source.range()
  await commit(term, abortOpenTransactions(term, extendTo(term, endOffset, offset)))
  await deleteBefore(term, earliestOffset)
  const finish = () => {
    checkCurrent(term)
    return term.finishRestore()
  }
  await (source.finishing?.run(finish) ?? finish())
}

export function backupSource(
  bucket: Bucket,
  term: RestoredTerm,
  copy: PartitionCopy,
): RestoreSource {
  return {
    steps: blocksOf(bucket, copy, term.log.logEndOffset, term.skippable()),
    range: () => copy,
    async sleep(delayMs) {
      if (bucket.isClosed) throw new Superseded('the node is stopping')
      await bucket.sleep(delayMs)
    },
  }
}

/** Fills the place of last batches that were compacted or deleted. Returns the log end offset. */
function extendTo(term: RestoredTerm, endOffset: number, offset: number): number {
  if (offset >= endOffset) return offset
  const { leaderEpoch } = term
  const last = placeholderBatch(NO_TIMESTAMP, { baseOffset: endOffset - 1, leaderEpoch })
  return append(term, last, offset)
}

async function deleteBefore(term: RestoredTerm, offset: number): Promise<void> {
  await commit(term, offset)
  const error = await term.deleteBefore(offset)
  if (error !== NONE) throw new Superseded(`deleting old records failed: ${errorName(error)}`)
}

/** Returns the new log end offset. */
function abortOpenTransactions(term: RestoredTerm, endOffset: number): number {
  let offset = endOffset
  for (const producer of term.log.producers.describeOpen()) {
    const timestampMs = producer.lastTimestampMs
    const marker = encodeMarker({ ...producer, coordinatorEpoch: 0, timestampMs, isAbort: true })
    writeInt64(marker, BASE_OFFSET_AT, offset)
    writeInt32(marker, LEADER_EPOCH_AT, term.leaderEpoch)
    offset = append(term, marker, offset)
  }
  return offset
}

/**
 * Yields the verified blocks of a copy that end after `offset`, and reads a few ahead. Yields
 * `LOST` in place of an object that is lost, if one of the skippable ranges covers it.
 */
async function* blocksOf(
  bucket: Bucket,
  copy: PartitionCopy,
  offset: number,
  skippable: readonly CorruptRange[],
) {
  const ahead: Promise<RestoreStep>[] = []
  // An extent without bytes stands for records that the cluster had lost before the backup.
  const isWanted = ({ startOffset, endOffset, sizeBytes }: Extent) =>
    endOffset > offset && startOffset < copy.endOffset && sizeBytes > 0
  for (const { directory, manifest } of offset < copy.endOffset ? copy.parts : []) {
    const log = new StoredLog(bucket, directory, manifest)
    for await (const object of log.objects(isWanted)) {
      const { startOffset, endOffset } = object
      const maySkip = skippable.some(
        (it) => it.fromOffset <= startOffset && endOffset <= it.toOffset,
      )
      const onError = (error: unknown): undefined => {
        if (!isObjectError(error)) throw error
        if (!maySkip) throw withOffsets(error, object)
      }
      const index = await log.index(object).catch(onError)
      ahead.push(Promise.resolve(index ? { appendTimes: index.appendTimes ?? [] } : LOST))
      for (const entry of index?.blocks.filter(isWanted) ?? []) {
        await bucket.pace('fetch', entry.sizeBytes)
        const read = log.read(object, entry).then((block) => before(block, copy.endOffset), onError)
        read.catch(() => {}) // The error is thrown when the block is due.
        ahead.push(read)
        while (ahead.length > BLOCKS_AHEAD) yield await ahead.shift()!
      }
    }
  }
  for (const read of ahead) yield await read
}

function withOffsets({ code, message }: ObjectStoreError, object: Span): ObjectStoreError {
  const offsets = `${object.startOffset}-${object.endOffset - 1}`
  return new ObjectStoreError(
    code,
    `${message} (corrupt.skip.ranges can skip its offsets ${offsets})`,
  )
}

function before(block: Buffer, offset: number): Buffer {
  let at = 0
  while (at < block.length && baseOffsetAt(block, at) < offset) at += batchSizeAt(block, at)
  return block.subarray(0, at)
}

/** Returns the batches from `fromOffset` on, after changing them in place. */
export function adapt(block: Buffer, fromOffset: number, leaderEpoch: number): Buffer {
  let start = 0
  for (let at = 0; at < block.length; at += batchSizeAt(block, at)) {
    const end = at + batchSizeAt(block, at)
    if (lastOffsetAt(block, at) < fromOffset) start = end
    writeInt32(block, at + LEADER_EPOCH_AT, leaderEpoch)
    const producerId = producerIdAt(block, at)
    // Mutation test: restore-producer-ids
    if (producerId < 0 || producerId >= RESTORED_PRODUCER_IDS) continue
    writeInt64(block, at + PRODUCER_ID_AT, producerId + RESTORED_PRODUCER_IDS)
    sealBatch(block, at, end)
  }
  return block.subarray(start)
}

/** Dates a batch that the source does not have, without changing when the earlier ones expire. */
function timeOfLastRecord({ log }: RestoredTerm): readonly AppendMark[] {
  if (log.logEndOffset === log.logStartOffset) return UNDATED
  const timeMs = log.appendTimes.latest(log.logEndOffset - 1, log.logEndOffset)
  return Number.isFinite(timeMs) ? [{ endOffset: Number.MAX_SAFE_INTEGER, timeMs }] : []
}

/** Returns the new log end offset. */
function append(
  term: RestoredTerm,
  batches: Buffer,
  expectedOffset: number,
  appendTimes = timeOfLastRecord(term),
): number {
  const { log } = term
  checkCurrent(term)
  // A full disk removes the batches that it could not write.
  if (log.logEndOffset !== expectedOffset) {
    throw new StorageError('ENOSPC', log.directory, { text: 'restore records to' })
  }
  const error = term.append(batches, appendTimes)
  if (error === NONE) return log.logEndOffset
  const reason = errorName(error)
  throw new StorageError('UNKNOWN', log.directory, { text: 'restore records to' }, { reason })
}

async function commit(term: RestoredTerm, offset: number): Promise<void> {
  if (term.highWatermark() < offset) await term.committed(offset)
  checkCurrent(term)
  if (term.highWatermark() < offset) throw new Superseded('the followers have not caught up')
}

async function waitForTier(term: RestoredTerm, source: RestoreSource): Promise<void> {
  for (;;) {
    checkCurrent(term)
    if (term.log.config.tier?.isCopyDisabled !== false) return
    const untiered = localBytesFrom(term.log, term.pointer()?.range.endOffset ?? 0)
    if (untiered - localBytesFrom(term.log, term.lastStableOffset()) < UNTIERED_BYTES_MAX) return
    await source.sleep(POLL_MS)
  }
}
