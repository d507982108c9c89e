/**
 * Compaction of individual batches: reads their keys into the key map, or writes the records that
 * are retained. `CleanedTransactions` tracks which transactions were aborted.
 *
 * Invariants: batches are processed once each and in log order, because removing a marker depends
 * on what was read of its transaction. A batch keeps its base offset, last offset, leader epoch,
 * producer, sequence and type, so the offsets, epochs and producer state derived from the log do
 * not change.
 */

import { assert } from '../../../base/assert.ts'
import { varintBytes, writeVarint } from '../../../base/bytes.ts'
import { CorruptionError } from '../../../base/errors.ts'
import {
  ATTRIBUTES_AT,
  attributesAt,
  BASE_TIMESTAMP_AT,
  BATCH_LENGTH_AT,
  baseOffsetAt,
  baseSequenceAt,
  baseTimestampAt,
  batchSizeAt,
  CODEC_MASK,
  CONTROL_ABORT,
  CONTROL_COMMIT,
  DELETE_HORIZON_BIT,
  deleteHorizonAt,
  isControlAt,
  isLogAppendTimeAt,
  isTransactionalAt,
  KNOWN_ATTRIBUTES,
  LOG_OVERHEAD_BYTES,
  lastOffsetAt,
  MAX_TIMESTAMP_AT,
  maxTimestampAt,
  NO_TIMESTAMP,
  producerEpochAt,
  producerIdAt,
  RECORD_COUNT_AT,
  RECORDS_AT,
  readInt16,
  recordCountAt,
  safeTimestamp,
  sealBatch,
  writeInt16,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { CODECS, compress } from '../../../base/wire/batch/compression.ts'
import { emptyBatch } from '../../../base/wire/batch/empty-batch.ts'
import { RecordCursor } from '../../../base/wire/batch/record-cursor.ts'
import { DECODED_BYTES_MAX, recordBytes } from '../../../base/wire/batch/records.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { Thinning } from '../retention.ts'
import type { KeyMap } from './key-map.ts'

/** Number of records between checks of the time slice. */
const RECORDS_PER_SLICE_CHECK = 64

export interface CleaningTally {
  readBytes: number
  writtenBytes: number
  keptRecords: number
  droppedRecords: number
}

export interface BatchCleanerOptions {
  readonly map: KeyMap
  /** If set, it decides which records stay, in place of the map. */
  readonly thinning?: Thinning | undefined
  readonly slices: { isOver(): boolean; rest(): Promise<void> }
  readonly transactions: CleanedTransactions
  /** The first offset whose key is added to the map. */
  readonly startOffset: number
  /** Records from this offset on are retained, because the map does not cover them. */
  readonly endOffset: number
  readonly nowMs: number
  /** Tombstones and markers whose delete horizon is at or before this time may be removed. */
  readonly deletionsNowMs: number
  readonly deleteRetentionMs: number
  readonly markerRetentionMs: number
  readonly tally: CleaningTally
}

export interface BatchSink {
  readonly cleaned: { appendAborted(range: AbortedEntry): void }
  /** Copies the bytes, so the caller may reuse `source`. */
  write(source: Buffer, start: number, end: number): void
}

export class BatchCleaner {
  /** Keyed by producer ID. */
  lastOfProducers: Pick<ReadonlyMap<number, LastOfProducer>, 'get'> = new Map()
  /** An unknown producer that has written after this time was forgotten, and has not expired. */
  producersExpiredToMs = Number.POSITIVE_INFINITY
  /** The batch that ends here is never removed, because readers need it to reach the log end. */
  logEndOffset = -1
  /** The offset after the last expired tombstone or marker that was removed, or 0 if none was. */
  deletionsGoneTo = 0
  /** The earliest delete horizon of the tombstones that were retained. */
  tombstonesExpireMs = Number.POSITIVE_INFINITY
  readonly #options: BatchCleanerOptions
  readonly #cursor = new RecordCursor()
  readonly #rebuilt = new Scratch()

  constructor(options: BatchCleanerOptions) {
    this.#options = options
  }

  /** Adds the batch's keys to the map. Returns false if it filled up before all were added. */
  async readKeys(source: Buffer, position: number): Promise<boolean> {
    const { map, slices, startOffset } = this.#options
    if (this.#isDiscarded(source, position, () => {})) return true
    if (isControlAt(source, position)) return true
    const baseOffset = baseOffsetAt(source, position)
    const records = this.#open(source, position)
    for (let index = recordCountAt(source, position); index > 0; index--) {
      if (index % RECORDS_PER_SLICE_CHECK === 0 && slices.isOver()) await slices.rest()
      this.#step(position)
      const cursor = this.#cursor
      const offset = baseOffset + cursor.offsetDelta
      if (cursor.keyLength < 0 || offset < startOffset) continue
      if (!map.set(records, offset, cursor.keyStart, cursor.keyLength)) return false
    }
    return true
  }

  /** Writes the retained records of the batch to `sink`. */
  async cleanBatch(source: Buffer, position: number, sink: BatchSink): Promise<void> {
    const end = position + batchSizeAt(source, position)
    const isDiscarded = this.#isDiscarded(source, position, (range) =>
      sink.cleaned.appendAborted(range),
    )
    if (baseOffsetAt(source, position) >= this.#options.endOffset) {
      sink.write(source, position, end)
      return
    }
    const isControl = isControlAt(source, position)
    const horizon = deleteHorizonAt(source, position)
    const isPastHorizon = horizon !== undefined && horizon <= this.#options.deletionsNowMs
    const count = recordCountAt(source, position)
    // A marker outlasts its records, so that slow consumers still see how the transaction ended.
    if (count === 0 || (isDiscarded && (!isControl || isPastHorizon))) {
      if (count > 0 && (isControl || this.#options.thinning))
        this.#noteGone(lastOffsetAt(source, position))
      this.#drop(source, position, count, sink)
      return
    }
    const { slices, thinning } = this.#options
    const isMarker = isControl && (thinning === undefined || producerIdAt(source, position) >= 0)
    const batchBytes = () => source.subarray(position, end)
    const needed = thinning && (isControl ? new Set() : await thinning.neededIn(batchBytes()))
    const records = this.#open(source, position)
    const baseOffset = baseOffsetAt(source, position)
    const kept: number[] = []
    let hasTombstone = false
    for (let index = 0; index < count; index++) {
      // Check at the first record too, because decompression may have used up the slice.
      if (index % RECORDS_PER_SLICE_CHECK === 0 && slices.isOver()) await slices.rest()
      this.#step(position)
      if (!isMarker && !this.#stays(records, baseOffset, horizon, needed)) continue
      kept.push(this.#cursor.start)
      if (needed !== undefined) continue
      if (this.#cursor.valueLength < 0 && this.#cursor.keyLength >= 0) hasTombstone = true
    }
    const keptCount = kept.length
    if (keptCount === 0) {
      this.#drop(source, position, count, sink)
      return
    }
    const isFirstSight = horizon === undefined && (isControl ? isDiscarded : hasTombstone)
    this.#options.tally.keptRecords += keptCount
    this.#options.tally.droppedRecords += count - keptCount
    const { nowMs, markerRetentionMs, deleteRetentionMs } = this.#options
    const keptMs = isControl ? markerRetentionMs : deleteRetentionMs
    // The cluster's time can have a fraction, which would corrupt the timestamp deltas.
    const newHorizon = Math.floor(nowMs) + keptMs
    if (hasTombstone && !isControl) {
      this.tombstonesExpireMs = Math.min(this.tombstonesExpireMs, horizon ?? newHorizon)
    }
    if (keptCount === count && !isFirstSight) {
      sink.write(source, position, end)
      return
    }
    // Yield first, because the batch may have to be compressed.
    if (slices.isOver()) await slices.rest()
    const deleteHorizonMs = isFirstSight ? newHorizon : undefined
    const batch = rebuildBatch(source, position, { records, kept, deleteHorizonMs }, this.#rebuilt)
    sink.write(batch, 0, batch.length)
  }

  /** Whether this is an aborted data batch, or a marker whose transaction has no batches left. */
  #isDiscarded(source: Buffer, position: number, keep: (range: AbortedEntry) => void): boolean {
    const { transactions } = this.#options
    const producerId = producerIdAt(source, position)
    const lastOffset = lastOffsetAt(source, position)
    if (isControlAt(source, position)) {
      const type = this.#controlType(source, position)
      return transactions.mayDropMarker(producerId, type, lastOffset, keep)
    }
    return transactions.isAborted(producerId, isTransactionalAt(source, position), lastOffset)
  }

  #controlType(source: Buffer, position: number): number | undefined {
    if (recordCountAt(source, position) === 0) return undefined
    const records = this.#open(source, position)
    this.#step(position)
    const { keyStart, keyLength } = this.#cursor
    return keyLength < 4 ? -1 : readInt16(records, keyStart + 2)
  }

  #open(source: Buffer, position: number): Buffer {
    const records = recordBytes(source, position, DECODED_BYTES_MAX)
    this.#cursor.reset(records, 0, records.length)
    return records
  }

  #step(position: number): void {
    if (this.#cursor.next()) return
    const what = this.#cursor.fault ?? 'a record is corrupt'
    throw new CorruptionError(`record batch at byte ${position}`, what)
  }

  /** Whether the current record is the latest for its key and is not an expired tombstone. */
  #stays(
    records: Buffer,
    baseOffset: number,
    horizon: number | undefined,
    needed: ReadonlySet<unknown> | undefined,
  ): boolean {
    const { map, endOffset, deletionsNowMs } = this.#options
    const cursor = this.#cursor
    const offset = baseOffset + cursor.offsetDelta
    if (offset >= endOffset || needed?.has(offset)) return true
    if (needed !== undefined) {
      // Like a tombstone, the record may have ended an earlier one, such as a delayed job.
      this.#noteGone(offset)
      return false
    }
    // A record without a key was written before compaction was enabled. Nothing supersedes it.
    if (cursor.keyLength < 0) return true
    if (map.isSuperseded(records, offset, cursor.keyStart, cursor.keyLength)) return false
    if (cursor.valueLength >= 0) return true
    // Mutation test: drop-fresh-tombstone
    if (horizon === undefined || deletionsNowMs < horizon) return true
    this.#noteGone(offset)
    return false
  }

  #noteGone(offset: number): void {
    this.deletionsGoneTo = Math.max(this.deletionsGoneTo, offset + 1)
  }

  /** Drops a batch. An empty one remains if it ends the log or has a producer's last sequence. */
  #drop(source: Buffer, position: number, count: number, sink: BatchSink): void {
    this.#options.tally.droppedRecords += count
    const isLastOfLog = lastOffsetAt(source, position) + 1 === this.logEndOffset
    if (!isLastOfLog && !this.#isLastOfProducer(source, position)) return
    const batch = emptyBatch(source, position)
    assert(
      lastOffsetAt(batch, 0) === lastOffsetAt(source, position),
      'compaction preserves the last offset',
    )
    sink.write(batch, 0, batch.length)
  }

  /** Whether an active producer's state depends on this batch: its last data batch or marker. */
  #isLastOfProducer(source: Buffer, position: number): boolean {
    const producerId = producerIdAt(source, position)
    const last = producerId < 0 ? undefined : this.lastOfProducers.get(producerId)
    if (baseSequenceAt(source, position) >= 0 && (last?.isSequenceUnknown ?? producerId >= 0)) {
      // Any batch of a forgotten producer may be its last (decision 47).
      return maxTimestampAt(source, position) > this.producersExpiredToMs
    }
    if (last === undefined) return false
    if (last.lastDataOffset >= 0) return lastOffsetAt(source, position) === last.lastDataOffset
    return isControlAt(source, position) && producerEpochAt(source, position) === last.producerEpoch
  }
}

/** Memory that all batches of a pass use in turn, because allocations cause full collections. */
class Scratch {
  #buffer = Buffer.alloc(0)

  /** Returns bytes of undefined content, which are valid until the next call. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(sizeBytes)
    return this.#buffer.subarray(0, sizeBytes)
  }
}

interface OpenAborted {
  readonly range: AbortedEntry
  hasBatches: boolean
}

export interface AbortedSource {
  /** The aborted transactions that overlap [fromOffset, toOffset). */
  abortedRanges(fromOffset: number, toOffset: number): readonly AbortedEntry[]
}

/** A log may have millions of aborted transactions, so a pass loads them this far ahead. */
const OFFSETS_AHEAD = 4096

/**
 * Tracks the open transactions as a compaction pass reads the log.
 *
 * Invariant: a marker may be removed only if this pass has read no batch of its transaction, so an
 * aborted record on disk is always followed by its marker.
 */
export class CleanedTransactions {
  readonly #log: AbortedSource
  readonly #startOffset: number
  /** The latest aborted transactions that start below `#loadedTo`, ordered by first offset. */
  #ranges: readonly AbortedEntry[] = []
  #loadedTo = 0
  #next = 0
  /** Keyed by producer ID. */
  readonly #aborted = new Map<number, OpenAborted>()
  readonly #committed = new Set<number>()

  constructor(log: AbortedSource, startOffset: number) {
    this.#log = log
    this.#startOffset = startOffset
  }

  /** Reads a data batch; true when it belongs to an aborted transaction. */
  isAborted(producerId: number, isTransactional: boolean, lastOffset: number): boolean {
    this.#openUpTo(lastOffset)
    if (!isTransactional) return false
    assert(producerId >= 0, 'a transaction has a producer')
    const open = this.#aborted.get(producerId)
    if (open === undefined) {
      this.#committed.add(producerId)
      return false
    }
    open.hasBatches = true
    return true
  }

  /**
   * Reads a control batch and returns true if it may be removed. `type` is undefined for an empty
   * batch. If an abort marker is retained, `keep` is called with its transaction index entry.
   */
  mayDropMarker(
    producerId: number,
    type: number | undefined,
    lastOffset: number,
    keep: (range: AbortedEntry) => void,
  ): boolean {
    this.#openUpTo(lastOffset)
    if (type === undefined) return true
    if (type === CONTROL_COMMIT) return !this.#committed.delete(producerId)
    if (type !== CONTROL_ABORT) return false
    const open = this.#aborted.get(producerId)
    this.#aborted.delete(producerId)
    if (open === undefined || !open.hasBatches) return true
    keep(open.range)
    return false
  }

  #openUpTo(offset: number): void {
    if (offset >= this.#loadedTo) {
      const more = this.#log
        .abortedRanges(Math.max(this.#startOffset, this.#loadedTo), offset + OFFSETS_AHEAD)
        .filter(({ firstOffset }) => firstOffset >= this.#loadedTo)
        .sort((a, b) => a.firstOffset - b.firstOffset)
      this.#ranges = this.#ranges.slice(this.#next).concat(more)
      this.#next = 0
      this.#loadedTo = offset + OFFSETS_AHEAD
    }
    for (;;) {
      const range = this.#ranges[this.#next]
      if (range === undefined || range.firstOffset > offset) return
      this.#next++
      if (!this.#aborted.has(range.producerId)) {
        this.#aborted.set(range.producerId, { range, hasBatches: false })
      }
    }
  }
}

export interface Rebuild {
  /** The decompressed records of the batch. */
  readonly records: Buffer
  /** The position in `records` of each one that is retained. */
  readonly kept: readonly number[]
  /** The delete horizon (KIP-534), if this pass assigns one. */
  readonly deleteHorizonMs: number | undefined
}

/**
 * Rebuilds the batch at `position` from its retained records, of which there must be at least one.
 */
function rebuildBatch(
  source: Buffer,
  position: number,
  rebuild: Rebuild,
  scratch: Scratch,
): Buffer {
  const { records, kept, deleteHorizonMs } = rebuild
  const baseTimestamp = baseTimestampAt(source, position)
  const target = scratch.take(RECORDS_AT + recordsBytesMax(rebuild))
  const cursor = new RecordCursor()
  const count = kept.length
  let maxTimestamp = NO_TIMESTAMP
  let at = RECORDS_AT
  for (const start of kept) {
    cursor.reset(records, start, records.length)
    const isThere = cursor.next()
    assert(isThere, 'the records were validated')
    const timestamp = baseTimestamp + cursor.timestampDelta
    maxTimestamp = Math.max(maxTimestamp, safeTimestamp(timestamp))
    at =
      deleteHorizonMs === undefined
        ? at + records.copy(target, at, cursor.start, cursor.end)
        : writeRebased(records, cursor, timestamp - deleteHorizonMs, target, at)
  }
  assert(count > 0, 'at least one record is retained')
  return frame(source, position, target.subarray(0, at), { count, maxTimestamp, deleteHorizonMs })
}

/** Upper bound for the rebuilt records, whose timestamp delta and length varints may grow. */
function recordsBytesMax({ records, kept, deleteHorizonMs }: Rebuild): number {
  return records.length + (deleteHorizonMs === undefined ? 0 : kept.length * 12)
}

/** Rewrites a record's timestamp delta, because the delete horizon replaces the base timestamp. */
function writeRebased(
  records: Buffer,
  cursor: RecordCursor,
  timestampDelta: number,
  target: Buffer,
  start: number,
): number {
  const offsetBytes = varintBytes(cursor.offsetDelta)
  const restBytes = cursor.end - cursor.restStart
  const bodyBytes = 1 + varintBytes(timestampDelta) + offsetBytes + restBytes
  let at = writeVarint(target, start, bodyBytes)
  target[at++] = cursor.attributes
  at = writeVarint(target, at, timestampDelta)
  at = writeVarint(target, at, cursor.offsetDelta)
  return at + records.copy(target, at, cursor.restStart, cursor.end)
}

/** Completes a batch whose records are in `plain`, after the space for its header. */
function frame(
  source: Buffer,
  position: number,
  plain: Buffer,
  fields: { count: number; maxTimestamp: number; deleteHorizonMs: number | undefined },
): Buffer {
  const codec = CODECS[attributesAt(source, position) & CODEC_MASK]!
  source.copy(plain, 0, position, position + RECORDS_AT)
  const batch =
    codec === 'none'
      ? plain
      : Buffer.concat([plain.subarray(0, RECORDS_AT), compress(codec, plain.subarray(RECORDS_AT))])
  const horizonBit = fields.deleteHorizonMs === undefined ? 0 : DELETE_HORIZON_BIT
  const attributes = (attributesAt(source, position) & KNOWN_ATTRIBUTES) | horizonBit
  const hasAppendTime = isLogAppendTimeAt(source, position)
  writeInt32(batch, BATCH_LENGTH_AT, batch.length - LOG_OVERHEAD_BYTES)
  writeInt16(batch, ATTRIBUTES_AT, attributes)
  if (fields.deleteHorizonMs !== undefined) {
    writeInt64(batch, BASE_TIMESTAMP_AT, fields.deleteHorizonMs)
  }
  if (hasAppendTime) writeInt64(batch, MAX_TIMESTAMP_AT, maxTimestampAt(source, position))
  else writeInt64(batch, MAX_TIMESTAMP_AT, fields.maxTimestamp)
  writeInt32(batch, RECORD_COUNT_AT, fields.count)
  sealBatch(batch, 0, batch.length)
  return batch
}

export interface LastOfProducer {
  readonly producerEpoch: number
  readonly isSequenceUnknown: boolean
  /** Last offset of the producer's last data batch, or -1 if only a marker is known. */
  readonly lastDataOffset: number
}
