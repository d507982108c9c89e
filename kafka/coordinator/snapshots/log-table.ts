/**
 * A table holds the newest value of each key of one log up to an offset, so that a coordinator
 * loads the current state instead of the whole history. Each node with a replica builds it from the
 * log in the background.
 *
 * Invariant: the rows plus the log after the table's end are equivalent to the whole log. A table
 * is used only if all of the following hold:
 * - The log is the one that the table was built from (see `mismatchOf`).
 * - No record after the table's end has been compacted away, since it may have superseded a row.
 * - The rows match the header's checksums.
 */

import { assert } from '../../../base/assert.ts'
import { type Clock, delay } from '../../../base/clock.ts'
import type { Kv, KvWrite } from '../../../base/kv.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  crcAt,
  isTransactionalAt,
  lastOffsetAt,
  leaderEpochAt,
  producerIdAt,
} from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatches, type LogRecord } from '../../../base/wire/batch/records.ts'
import type { AbortedEntry } from '../../../storage/log/producers/transaction-index.ts'
import { isWithoutGaps } from '../load.ts'
import type { LoadedRows, TableLoad } from '../log.ts'
import {
  decodeHeader,
  encodeHeader,
  encodeRow,
  headerKey,
  offsetOfRow,
  RowSums,
  recordKeyOf,
  rowKey,
  type TableHeader,
  tableRange,
  valueOfRow,
} from './row-layout.ts'

/** The view of a replica that a table needs. It is the same on leaders and followers. */
export interface TableLog {
  /** The log's directory name, which is stable while this node hosts the replica. */
  readonly name: string
  readonly topicId: string
  readonly logStartOffset: number
  readonly logEndOffset: number
  /**
   * Records below this offset are committed, are durable on this node, and belong to no open
   * transaction.
   */
  readonly stableOffset: number
  /** Incremented before compaction changes what readers see. */
  readonly compactions: number
  /** Returns -1 if unknown. */
  epochAt(offset: number): number
  /** Returns the approximate number of bytes from `offset` onward, stable or not. */
  bytesFrom(offset: number): number
  /**
   * Like `CoordinatorLog.read`, for batches that end below `upTo`. A failed read returns an empty
   * buffer; the error is reported by the readers that depend on the data.
   */
  read(offset: number, limitBytes: number, upTo: number): Promise<Buffer>
  /** Returns the aborted transactions that overlap the range. Throws CorruptionError. */
  abortedRanges(fromOffset: number, toOffset: number): readonly AbortedEntry[]
  /** Normalizes a record key, so that equivalent keys share one row. */
  keyOf(recordKey: Buffer): Buffer
}

/** The reasons for discarding a table. */
export const MISMATCHES = [
  'topic', // built for another topic with this name, or by another release
  'start', // the log starts before the table does, or after its end
  'history', // the log does not contain the table's last batch
  'compacted', // records after the table's end were compacted away
  'damaged', // the rows do not match the header's checksums
  'storage', // the store failed or timed out
] as const
export type Mismatch = (typeof MISMATCHES)[number]

export interface TableDeps {
  readonly kv: Kv
  readonly clock: Clock
}

const SLICE_BYTES = 64 * 1024
/** Pause between slices, which limits the share of the event loop that updates use. */
const REST_MS = 5
/** Limits on the rows buffered before a write. Only the last value of each key is kept. */
const GATHERED_KEYS = 5000
const GATHERED_BYTES = 8 * 1024 * 1024
/** The number of rows that are checksummed between two reads of the store. */
const ROWS_PER_TURN = 256

/** Returns undefined if the log is the one that the table was built from. */
async function mismatchOf(header: TableHeader, log: TableLog): Promise<Mismatch | undefined> {
  const { endOffset, startOffset, topicId, epoch, crc } = header
  if (topicId !== log.topicId) return 'topic'
  if (log.logStartOffset < startOffset || log.logStartOffset >= endOffset) return 'start'
  if (log.logEndOffset < endOffset) return 'history'
  const last = await log.read(endOffset - 1, 1, endOffset)
  const isThere = last.length > 0 && lastOffsetAt(last, 0) === endOffset - 1
  return isThere && crcAt(last, 0) === crc && leaderEpochAt(last, 0) === epoch
    ? undefined
    : 'history'
}

/**
 * Replays a table's rows. Resolves with a mismatch if the table is invalid, possibly after
 * replaying some rows, and with undefined if there is no table or the load was cancelled. Rejects
 * if the store fails.
 */
export async function loadRows(
  kv: Kv,
  log: TableLog,
  { isWanted, replay }: TableLoad,
): Promise<LoadedRows | Mismatch | undefined> {
  const { name, logStartOffset } = log
  const found = new RowSums()
  let header: TableHeader | undefined
  let records = 0
  for await (const [key, stored] of kv.entries(tableRange(name))) {
    if (!isWanted()) return undefined
    if (header === undefined) {
      if (!key.equals(headerKey(name))) return undefined // the table is still being built
      header = decodeHeader(stored)
      const mismatch = header === undefined ? 'topic' : await mismatchOf(header, log)
      if (mismatch !== undefined) return mismatch
      continue
    }
    found.add(key, stored, 1)
    // Skip records below the log start offset, which have been deleted.
    if (offsetOfRow(stored) < logStartOffset) continue
    replay(recordKeyOf(name, key), valueOfRow(stored))
    records++
  }
  if (header === undefined) return undefined
  return found.equals(header.rows) ? { endOffset: header.endOffset, records } : 'damaged'
}

interface Gathered {
  readonly key: Buffer
  /** Null if the row is to be deleted. */
  stored: Buffer | null
}

/** Advances a table to its log's stable offset, or builds the table if there is none. */
export class TableUpdate {
  readonly #deps: TableDeps
  readonly #log: TableLog
  readonly #isStopped: () => boolean
  /** Keyed by the record key as latin1. */
  #gathered = new Map<string, Gathered>()
  #gatheredBytes = 0
  readonly #rows: RowSums
  readonly #startOffset: number
  /** The log's compaction count when a new table was started. Undefined for an existing table. */
  readonly #compactions: number | undefined
  #offset: number
  #epoch = -1
  #crc = 0

  private constructor(
    deps: TableDeps,
    log: TableLog,
    options: { readonly header: TableHeader | undefined; readonly isStopped: () => boolean },
  ) {
    const { header, isStopped } = options
    this.#deps = deps
    this.#log = log
    this.#isStopped = isStopped
    this.#startOffset = header?.startOffset ?? log.logStartOffset
    this.#offset = header?.endOffset ?? log.logStartOffset
    this.#epoch = header?.epoch ?? -1
    this.#crc = header?.crc ?? 0
    this.#rows = header?.rows ?? new RowSums()
    this.#compactions = header === undefined ? log.compactions : undefined
  }

  /**
   * Resolves with the table's new end offset, or with a mismatch if the table must be dropped.
   * Rejects if the store fails.
   */
  static async run(
    deps: TableDeps,
    log: TableLog,
    isStopped: () => boolean,
  ): Promise<number | Mismatch> {
    const stored = await deps.kv.get(headerKey(log.name))
    const header = stored && decodeHeader(stored)
    if (stored !== undefined) {
      const mismatch = header === undefined ? 'topic' : await mismatchOf(header, log)
      if (mismatch !== undefined) return mismatch
    } else await deps.kv.clear(tableRange(log.name)) // remove any unfinished table
    return new TableUpdate(deps, log, { header, isStopped }).#run()
  }

  async #run(): Promise<number | Mismatch> {
    const log = this.#log
    const { clock } = this.#deps
    let isNews = false
    while (this.#offset < log.stableOffset && !this.#isStopped()) {
      const bytes = await log.read(this.#offset, SLICE_BYTES, log.stableOffset)
      if (bytes.length === 0) break
      isNews = true
      const mismatch = this.#mismatchOf(bytes)
      if (mismatch !== undefined) return mismatch
      this.#gather(bytes)
      const isFull = this.#gathered.size >= GATHERED_KEYS || this.#gatheredBytes >= GATHERED_BYTES
      if (isFull) await this.#write(false)
      await delay(clock, REST_MS)
    }
    if (isNews) await this.#write(true)
    return this.#offset
  }

  /** Detects a truncation or compaction that happened during the update. */
  #mismatchOf(bytes: Buffer): Mismatch | undefined {
    const log = this.#log
    const hasBegun = this.#offset > this.#startOffset
    if (hasBegun && log.epochAt(this.#offset - 1) !== this.#epoch) return 'history'
    const isWhole =
      this.#compactions === undefined
        ? isWithoutGaps(bytes, this.#offset)
        : log.compactions === this.#compactions
    return isWhole ? undefined : 'compacted'
  }

  #gather(bytes: Buffer): void {
    let at = 0
    while (at + batchSizeAt(bytes, at) < bytes.length) at += batchSizeAt(bytes, at)
    const next = lastOffsetAt(bytes, at) + 1
    for (const { offset, key, value } of this.#committed(bytes, next)) {
      if (key === null || offset < this.#offset) continue
      const own = this.#log.keyOf(key)
      const text = own.toString('latin1')
      let row = this.#gathered.get(text)
      if (row === undefined) {
        row = { key: rowKey(this.#log.name, own), stored: null }
        this.#gathered.set(text, row)
        this.#gatheredBytes += row.key.length
      }
      this.#gatheredBytes -= row.stored?.length ?? 0
      row.stored = value === null ? null : encodeRow(offset, value)
      this.#gatheredBytes += row.stored?.length ?? 0
    }
    assert(next > this.#offset, 'each slice must advance the table')
    this.#offset = next
    this.#epoch = leaderEpochAt(bytes, at)
    this.#crc = crcAt(bytes, at)
  }

  /** Decodes the records, skipping those of aborted transactions. */
  #committed(bytes: Buffer, endOffset: number): LogRecord[] {
    let aborted: readonly AbortedEntry[] | undefined
    const records: LogRecord[] = []
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
      const end = at + batchSizeAt(bytes, at)
      if (isTransactionalAt(bytes, at)) {
        aborted ??= this.#log.abortedRanges(this.#offset, endOffset)
        const offset = baseOffsetAt(bytes, at)
        const producerId = producerIdAt(bytes, at)
        const isAborted = aborted.some((range) => {
          const isWithin = range.firstOffset <= offset && offset <= range.lastOffset
          return range.producerId === producerId && isWithin
        })
        if (isAborted) continue
      }
      for (const record of decodeBatches(bytes, at, end)) records.push(record)
    }
    return records
  }

  /**
   * Writes the rows and header atomically. A new table gets its header only with the last write.
   */
  async #write(isLast: boolean): Promise<void> {
    const gathered = [...this.#gathered.values()]
    this.#gathered = new Map()
    this.#gatheredBytes = 0
    const { kv } = this.#deps
    const writes: KvWrite[] = []
    for (let from = 0; from < gathered.length; from += ROWS_PER_TURN) {
      const rows = gathered.slice(from, from + ROWS_PER_TURN)
      const old = await kv.getMany(rows.map(({ key }) => key))
      rows.forEach(({ key, stored }, i) => {
        const before = old[i]
        if (before !== undefined) this.#rows.add(key, before, -1)
        if (stored !== null) this.#rows.add(key, stored, 1)
        if (stored !== null) writes.push({ type: 'put', key, value: stored })
        else if (before !== undefined) writes.push({ type: 'delete', key })
      })
    }
    if (this.#compactions === undefined || isLast) {
      writes.push({ type: 'put', key: headerKey(this.#log.name), value: this.#header() })
    }
    if (writes.length > 0) await kv.batch(writes)
  }

  #header(): Buffer {
    return encodeHeader({
      topicId: this.#log.topicId,
      startOffset: this.#startOffset,
      endOffset: this.#offset,
      epoch: this.#epoch,
      crc: this.#crc,
      rows: this.#rows,
    })
  }
}
