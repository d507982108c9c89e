/**
 * Loads a coordinator's log in slices, yielding to the event loop between them. If the log has a
 * table (see log-table.ts), the table is loaded first, followed by the rest of the log.
 *
 * Invariant: log records are replayed once each, in order, excluding control batches. Table rows
 * have unique keys and may come in any order.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { CorruptionError, messageOf } from '../../base/errors.ts'
import type { Slices } from '../../base/slices.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  isTransactionalAt,
  lastOffsetAt,
  producerEpochAt,
  producerIdAt,
  recordCountAt,
} from '../../base/wire/batch/batch-layout.ts'
import { BATCH_HEADER_BYTES } from '../../base/wire/batch/batch-validation.ts'
import { decodeBatch, type LogRecord } from '../../base/wire/batch/records.ts'
import { readMarker } from '../../storage/log/producers/transaction-index.ts'
import type { OpenTransaction } from './decision.ts'
import type { CoordinatorLog } from './log.ts'

const SLICE_BYTES = 256 * 1024
/** A shorter read is replayed without waiting for its turn. */
const SHORT_BYTES = 8 * 1024
const READ_AGAIN_MS = 5

/** The log cannot be read. This does not indicate a bug in the coordinator. */
export class LoadError extends Error {
  override readonly name = 'LoadError'
}

export interface LoadOptions {
  readonly log: Pick<
    CoordinatorLog,
    'logStartOffset' | 'logEndOffset' | 'read' | 'isEmptyFrom' | 'table'
  >
  readonly clock: Clock
  /** Limits the time that concurrent loads take in one turn of the event loop. */
  readonly slices?: Slices | undefined
  /** Returns false to cancel the load. */
  isWanted(): boolean
  /** If `transaction` is set, the record takes effect only when that transaction commits. */
  replay(key: Buffer, value: Buffer | null, transaction?: OpenTransaction): void
  endTransaction?(producerId: number, isCommit: boolean): void
  /** Discards everything replayed so far, because the load is starting over. */
  forget(): void
}

/**
 * Replays the log up to its current end; nothing is appended during a load. Resolves with the
 * number of records, or rejects with LoadError.
 */
export async function loadLog(options: LoadOptions): Promise<number> {
  const { log, isWanted, forget } = options
  const { table } = log
  const rows = await table?.load(options)
  if (!isWanted()) return 0
  if (rows !== undefined) {
    const records = await replayFrom(rows.endOffset, options, true)
    if (records !== undefined) return rows.records + records
    table!.drop()
  }
  if (table !== undefined) forget()
  const records = await replayFrom(log.logStartOffset, options, false)
  assert(records !== undefined, 'a full load must tolerate gaps')
  return records
}

/**
 * Replays the log from `startOffset` and resolves with the number of records. If `isWhole` is true
 * and compaction has left a gap in that range, resolves to undefined instead.
 */
async function replayFrom(
  startOffset: number,
  options: LoadOptions,
  isWhole: boolean,
): Promise<number | undefined> {
  const { log, clock, slices, isWanted } = options
  // Mutation test: load-skips-last-commit
  const endOffset = log.logEndOffset
  let offset = startOffset
  let records = 0
  assert(offset <= endOffset, 'the load must start at or before the log end offset')
  while (offset < endOffset) {
    const bytes = await read(log, offset)
    while (bytes.length > SHORT_BYTES && slices?.isOver()) await slices.rest()
    if (!isWanted()) return records
    if (bytes.length === 0) {
      if (offset < log.logEndOffset && log.isEmptyFrom(offset)) return isWhole ? undefined : records
      // The last append has not reached the page cache yet, or its write is about to fail.
      if (offset >= log.logEndOffset) break
      await new Promise<void>((resolve) => clock.after(READ_AGAIN_MS, resolve))
      if (!isWanted()) return records
      continue
    }
    if (isWhole && !isWithoutGaps(bytes, offset)) return undefined
    records += replayBatches(bytes, offset, options)
    const nextOffset = endOf(bytes)
    assert(nextOffset > offset, 'each read must advance the load')
    offset = nextOffset
  }
  return records
}

async function read(log: LoadOptions['log'], offset: number): Promise<Buffer> {
  try {
    return await log.read(offset, SLICE_BYTES)
  } catch (cause) {
    throw new LoadError(messageOf(cause), { cause })
  }
}

/** Replays the records from `offset` onward and returns their count. */
function replayBatches(
  bytes: Buffer,
  offset: number,
  { replay, endTransaction }: LoadOptions,
): number {
  let records = 0
  let size = 0
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; at += size) {
    size = batchSizeAt(bytes, at)
    if (at + size > bytes.length) break
    const batch = decode(bytes, at)
    if (isControlAt(bytes, at)) {
      const marker = readMarker(bytes, at, at + size)
      if (marker === undefined || lastOffsetAt(bytes, at) < offset) continue
      endTransaction?.(marker.producerId, !marker.isAbort)
      continue
    }
    const transaction = isTransactionalAt(bytes, at)
      ? { producerId: producerIdAt(bytes, at), producerEpoch: producerEpochAt(bytes, at) }
      : undefined
    for (const record of batch) {
      if (record.offset < offset) continue
      records++
      if (record.key !== null) replay(record.key, record.value, transaction)
    }
  }
  return records
}

function decode(bytes: Buffer, at: number): LogRecord[] {
  try {
    return decodeBatch(bytes, at)
  } catch (cause) {
    if (!(cause instanceof CorruptionError)) throw cause
    throw new LoadError(cause.message, { cause })
  }
}

/** Returns true if the batches are contiguous from `offset`, with no gaps left by compaction. */
export function isWithoutGaps(bytes: Buffer, offset: number): boolean {
  let expected = offset
  for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
    const next = lastOffsetAt(bytes, at) + 1
    if (baseOffsetAt(bytes, at) !== expected) return false
    if (recordCountAt(bytes, at) !== next - expected) return false
    expected = next
  }
  return true
}

/** The offset after the last whole batch. */
function endOf(bytes: Buffer): number {
  let end = -1
  for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; at += batchSizeAt(bytes, at)) {
    assert(
      batchSizeAt(bytes, at) >= BATCH_HEADER_BYTES,
      'the batch size must be valid after decoding',
    )
    if (at + batchSizeAt(bytes, at) <= bytes.length) end = lastOffsetAt(bytes, at) + 1
  }
  return end
}
