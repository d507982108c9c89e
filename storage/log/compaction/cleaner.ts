/**
 * Log compaction, using Kafka's algorithm: build a map of each key's latest offset in the dirty
 * section, then rewrite every segment from the log start offset to the end of the map without the
 * superseded records. batch-cleaner.ts filters batches, replacement.ts swaps the files, and
 * cleaning-schedule.ts chooses the next log.
 *
 * Invariants: offsets, batch offset ranges, leader epochs, the last sequence of each active
 * producer and the latest record of each key are preserved. A tombstone is kept for
 * `deleteRetentionMs` after the pass that first saw it (KIP-534). It is kept longer while any
 * replica is out of sync, because that replica may still hold the deleted record. Nothing at or
 * above the end of the map is removed. The work runs in 2 ms slices so that it does not block the
 * event loop.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { CorruptionError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import { Slices } from '../../../base/slices.ts'
import {
  batchSizeAt,
  LOG_OVERHEAD_BYTES,
  lastOffsetAt,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import { verifyBatch } from '../../../base/wire/batch/records.ts'
import type { LogConfig } from '../config.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { Thinning } from '../retention.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/segment.ts'
import type { LastOfProducer } from './batch-cleaner.ts'
import {
  type AbortedSource,
  BatchCleaner,
  CleanedTransactions,
  type CleaningTally,
} from './batch-cleaner.ts'
import { KEY_MAP_PLACE_BYTES, KeyMap } from './key-map.ts'

/** A closed segment, as the cleaner sees it. */
export interface CleanableSegment {
  readonly baseOffset: number
  /** Base offset of the next segment. */
  readonly nextOffset: number
  /** Size of the `.log` file. */
  readonly sizeBytes: number
  /** Max timestamp of the first batch, or -1 if the segment is empty. */
  readonly firstTimestampMs: number
  /** Largest timestamp in the segment; -1 when it is empty. */
  readonly maxTimestampMs: number
  /** Reads the `.log` file on the thread pool. The read is short if the segment was removed. */
  readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number>
  /**
   * Whether the batch at source[at] has the right offsets for file position `position`, given that
   * the previous batch ends just before offset `expected`. A valid CRC does not prove this, because
   * the CRC covers neither the base offset nor the position.
   */
  isInPlace(source: Uint8Array, at: number, position: number, expected: number): boolean
}

/** A replacement segment that is being written: a `.log.cleaned` file and its indexes. */
export interface CleanedSegment {
  readonly baseOffset: number
  /** Bytes appended so far. */
  readonly sizeBytes: number
  /** The offset after the last expired tombstone or marker that was removed, or 0 if none was. */
  deletionsGoneTo: number
  /** Appends and indexes whole batches, which must be in offset order and have valid CRCs. */
  append(source: Buffer, start: number, end: number): void
  /** Fsyncs the appended batches. Rejects with StorageError. */
  sync(): Promise<void>
  /** Adds to the aborted transaction index. Entries must be in order of their last offsets. */
  appendAborted(range: AbortedEntry): void
}

export interface CleanableLog extends AbortedSource {
  readonly topic: string
  readonly partition: number
  readonly directory: string
  readonly config: LogConfig
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** Incremented whenever the log is truncated. */
  readonly cuts: number
  /** A repair may be writing a replacement segment, so compaction must not start one. */
  readonly integrity: { readonly needsRepair: boolean }
  readonly compaction: CleanableSegments
}

export interface CleanableSegments {
  /**
   * Compaction works only below this offset: the smallest of high watermark, first unstable
   * offset and base offset of the active segment.
   */
  cleanableLimit(): number
  /** All closed segments in offset order. Object identity implies identical files. */
  closedSegments(): readonly CleanableSegment[]
  /** See `RetentionPolicy.expiryStepOf`. */
  expiryStepOf(segment: CleanableSegment): number
  /** The producers whose state must survive compaction, keyed by producer ID. */
  lastOfProducers(): Pick<ReadonlyMap<number, LastOfProducer>, 'get'>
  /** A producer whose last batch is not later than this time may have expired. */
  producersExpiredToMs(): number
  /** Creates the `.cleaned` files, overwriting those of an earlier attempt. Throws StorageError. */
  startCleaned(baseOffset: number): CleanedSegment
  /**
   * Replaces the adjacent segments `replaced` with `cleaned`, which has the same base offset as the
   * first of them. Fsyncs the new files, renames them to `.swap`, fsyncs the directory, renames the
   * old files to `.deleted` (removed after `fileDeleteDelayMs`) and drops the `.swap` suffix.
   *
   * Discards `cleaned` and returns false if one of `replaced` has left the log (retention, close),
   * or if the log has been truncated since `cuts` was read. After a truncation, a segment may hold
   * different records, and the records that superseded others may be gone.
   */
  replace(
    replaced: readonly CleanableSegment[],
    cleaned: CleanedSegment,
    cuts: number,
  ): Promise<boolean>
  /** Reports that the segment contains bytes that are not a valid batch. */
  reportCorrupt(segment: CleanableSegment): void
  /** Removes the files of an aborted attempt. */
  discardCleaned(cleaned: CleanedSegment): Promise<void>
}

/**
 * A log directory's `cleaner-offset-checkpoint`: the offset below which each log is compacted.
 * Truncation must lower it, or records appended below it later would be considered clean.
 */
export interface CleanerCheckpoint {
  firstDirtyOffset(topic: string, partition: number): number | undefined
  /** Takes effect immediately and is saved later. A stale value only causes repeated work. */
  setFirstDirtyOffset(topic: string, partition: number, offset: number): void
}

const MAP_BYTES_MAX = 32 * 1024 * 1024
const MAP_PLACES_MIN = 1024
/** Approximate minimum size of a keyed record. An undersized map only ends a pass early. */
const RECORD_BYTES_MIN = 12
const READ_BYTES = 1024 * 1024
/** Size of the write buffer. Small batches have a high per-batch cost, so it is kept small. */
const WRITE_BYTES = 32 * 1024
/** Limits the segments merged into one, because renaming more files would take too long. */
const GROUP_SEGMENTS_MAX = 64
/**
 * Maximum extra time that a tombstone is kept for an offline replica. A replica that returns later
 * must replicate the log from the start (see tombstones.ts).
 */
const REPLICA_WAIT_MS_MAX = 30 * 86_400_000

export interface CleanerOptions {
  readonly clock: Clock
  readonly random: Random
  readonly checkpoint: CleanerCheckpoint
  /** Maximum memory for the map of each key's latest offset. */
  readonly mapBytesMax?: number
  /** If this returns true, the pass in progress is aborted as if the log had changed. */
  isStopped?(): boolean
  /** Whether every replica of the log has all committed records. */
  areAllInSync?(log: CleanableLog): boolean
}

/** The work that a compaction pass over a log would do. */
export interface CleaningNeed {
  /** The dirty section is large enough or old enough, or an idle log has expired tombstones. */
  readonly isDue: boolean
  /** Cleanable dirty bytes divided by all bytes to read. The highest ratio is compacted first. */
  readonly dirtyRatio: number
  readonly dirtyBytes: number
  readonly firstDirtyOffset: number
  /** The offset after the last record that may be compacted. */
  readonly endOffset: number
  /** Set if the pass removes what a retention hold does not need, instead of compacting. */
  readonly thinning?: Thinning
}

export interface CleaningResult extends Readonly<CleaningTally> {
  /** False if the pass was aborted because the log changed. The log is still consistent. */
  readonly isComplete: boolean
}

/** Aborts a pass because the log was truncated or removed, or the cleaner is stopping. */
class LogChanged extends Error {
  override readonly name = 'LogChanged'
}

/** Bytes between fsyncs. One fsync of a whole segment would stall producers for half a second. */
const SYNC_BYTES = 4 * 1024 * 1024

export class Cleaner {
  readonly #options: CleanerOptions
  readonly #placesMax: number
  /** When the first tombstone of each log expires, as of its last pass in this process. */
  readonly #tombstonesExpireMs = new WeakMap<CleanableLog, number>()

  constructor(options: CleanerOptions) {
    this.#options = options
    const places = (options.mapBytesMax ?? MAP_BYTES_MAX) / KEY_MAP_PLACE_BYTES
    this.#placesMax = 2 ** Math.floor(Math.log2(Math.max(MAP_PLACES_MIN, places)))
  }

  /** Computes how dirty a compacted log is, without changing it or reading its records. */
  need(log: CleanableLog, nowMs: number): CleaningNeed {
    const { minCompactionLagMs, maxCompactionLagMs, minCleanableDirtyRatio } = log.config
    const firstDirtyOffset = this.#firstDirtyOffset(log)
    const limit = log.compaction.cleanableLimit()
    let endOffset = firstDirtyOffset
    let cleanBytes = 0
    let dirtyBytes = 0
    let isTooOld = false
    for (const segment of log.compaction.closedSegments()) {
      if (segment.nextOffset > limit) break
      if (segment.nextOffset <= firstDirtyOffset) {
        cleanBytes += segment.sizeBytes
        continue
      }
      if (minCompactionLagMs > 0 && segment.maxTimestampMs > nowMs - minCompactionLagMs) break
      dirtyBytes += segment.sizeBytes
      endOffset = segment.nextOffset
      // The first timestamp has to be read from the file, and by default there is no maximum lag.
      if (isTooOld || maxCompactionLagMs >= nowMs) continue
      isTooOld = segment.sizeBytes > 0 && nowMs - segment.firstTimestampMs > maxCompactionLagMs
    }
    const dirtyRatio = dirtyBytes === 0 ? 0 : dirtyBytes / (cleanBytes + dirtyBytes)
    const isIdle = cleanBytes > 0 && limit >= log.logEndOffset && endOffset >= limit
    const isDue =
      dirtyBytes > 0
        ? isTooOld || dirtyRatio > minCleanableDirtyRatio
        : isIdle && maxCompactionLagMs < nowMs && this.#mayDropTombstones(log, nowMs)
    return { isDue, dirtyRatio, dirtyBytes, firstDirtyOffset, endOffset }
  }

  /** A replica that had missed a removed record would have to copy the whole log again. */
  thinningNeed(log: CleanableLog, thinning: Thinning): CleaningNeed | undefined {
    if (this.#options.areAllInSync?.(log) === false) return undefined
    const limit = Math.min(thinning.endOffset, log.compaction.cleanableLimit())
    const last = log.compaction.closedSegments().findLast(({ nextOffset }) => nextOffset <= limit)
    if (last === undefined) return undefined
    const offsets = { firstDirtyOffset: last.nextOffset, endOffset: last.nextOffset }
    return { isDue: true, dirtyRatio: 0, dirtyBytes: 0, ...offsets, thinning }
  }

  /** A tombstone has a key, so a log with a deadline must not keep it until the next append. */
  #mayDropTombstones(log: CleanableLog, nowMs: number): boolean {
    const expireMs = this.#tombstonesExpireMs.get(log) ?? 0
    if (nowMs < expireMs) return false
    return nowMs - REPLICA_WAIT_MS_MAX >= expireMs || (this.#options.areAllInSync?.(log) ?? true)
  }

  #firstDirtyOffset(log: CleanableLog): number {
    const stored = this.#options.checkpoint.firstDirtyOffset(log.topic, log.partition)
    const isUsable =
      stored !== undefined && stored >= log.logStartOffset && stored <= log.logEndOffset
    return isUsable ? stored : log.logStartOffset
  }

  /**
   * Runs one pass over the range that `need` returns, even if it is not due. On StorageError or
   * CorruptionError, segments that were already replaced stay replaced and the rest are unchanged.
   */
  async clean(
    log: CleanableLog,
    nowMs: number,
    need = this.need(log, nowMs),
  ): Promise<CleaningResult> {
    const tally = { readBytes: 0, writtenBytes: 0, keptRecords: 0, droppedRecords: 0 }
    if (need.dirtyBytes === 0 && !need.isDue) return { ...tally, isComplete: true }
    try {
      const pass = new Pass({
        log,
        need,
        tally,
        slices: new Slices(this.#options.clock),
        map: new KeyMap(this.#placesFor(need), need.firstDirtyOffset, this.#options.random),
        isStopped: () => this.#options.isStopped?.() ?? false,
        areAllInSync: () => this.#options.areAllInSync?.(log) ?? true,
      })
      const { endOffset, tombstonesExpireMs } = await pass.run(nowMs)
      pass.checkLog()
      if (need.thinning === undefined) {
        this.#tombstonesExpireMs.set(log, tombstonesExpireMs)
        this.#options.checkpoint.setFirstDirtyOffset(log.topic, log.partition, endOffset)
      } else if (endOffset === need.thinning.endOffset) need.thinning.onDone()
      return { ...tally, isComplete: true }
    } catch (error) {
      if (error instanceof LogChanged) return { ...tally, isComplete: false }
      throw error
    }
  }

  #placesFor(need: CleaningNeed): number {
    const offsets = need.endOffset - need.firstDirtyOffset
    const wanted = Math.min(need.dirtyBytes / RECORD_BYTES_MIN, offsets + 1) / 0.9
    const places = 2 ** Math.ceil(Math.log2(Math.max(MAP_PLACES_MIN, wanted)))
    return Math.min(places, this.#placesMax)
  }
}

type VisitBatch = (buffer: Buffer, position: number) => Promise<boolean>

interface PassDeps {
  readonly log: CleanableLog
  readonly need: CleaningNeed
  readonly slices: Slices
  readonly map: KeyMap
  readonly tally: CleaningTally
  isStopped(): boolean
  areAllInSync(): boolean
}

/** One pass over one log. */
class Pass implements AbortedSource {
  readonly #log: CleanableLog
  readonly #deps: PassDeps
  /** Whether expired tombstones may be removed. */
  readonly #dropsTombstones: boolean
  /** The log's truncation count when the pass began. */
  readonly #cuts: number
  /** One buffer is being filled while the batches in the other are visited. */
  #next: Buffer = Buffer.allocUnsafe(READ_BYTES)
  #spare: Buffer = Buffer.allocUnsafe(READ_BYTES)
  /** The offset after the last batch visited in the current segment. */
  #nextOffset = 0

  constructor(deps: PassDeps) {
    this.#log = deps.log
    this.#deps = deps
    this.#dropsTombstones = deps.areAllInSync()
    this.#cuts = deps.log.cuts
  }

  /** Throws LogChanged if the log has been truncated since the pass began. */
  checkLog(): void {
    if (this.#log.cuts !== this.#cuts) throw new LogChanged()
  }

  abortedRanges(fromOffset: number, toOffset: number): readonly AbortedEntry[] {
    try {
      return this.#log.abortedRanges(fromOffset, toOffset)
    } catch (error) {
      // The log rebuilds a corrupt transaction index, so a later pass can succeed.
      throw error instanceof CorruptionError ? new LogChanged() : error
    }
  }

  /** Returns the offset below which the log is clean, and when its first tombstone expires. */
  async run(nowMs: number): Promise<{ endOffset: number; tombstonesExpireMs: number }> {
    const { firstDirtyOffset, endOffset, dirtyBytes } = this.#deps.need
    const log = this.#log
    const mapped = log.compaction.closedSegments().filter(({ baseOffset, nextOffset }) => {
      return baseOffset < endOffset && nextOffset > firstDirtyOffset
    })
    const reading = this.#batchCleaner(firstDirtyOffset, endOffset, nowMs)
    const mapEnd = await this.#fillMap(reading, mapped)
    this.#deps.tally.readBytes = 0 // The rewrite reads the same bytes again, so count them once.
    const hasProgress = mapEnd > firstDirtyOffset || dirtyBytes === 0
    assert(hasProgress && mapEnd <= endOffset, 'a pass makes progress')
    const segments = log.compaction.closedSegments().filter(({ baseOffset }) => baseOffset < mapEnd)
    const start = segments[0]?.baseOffset ?? mapEnd
    const writing = this.#batchCleaner(start, mapEnd, nowMs)
    for (const group of groupSegments(segments, log)) {
      writing.lastOfProducers = log.compaction.lastOfProducers()
      writing.producersExpiredToMs = log.compaction.producersExpiredToMs()
      writing.logEndOffset = log.logEndOffset
      await this.#cleanGroup(writing, group)
    }
    return { endOffset: mapEnd, tombstonesExpireMs: writing.tombstonesExpireMs }
  }

  #batchCleaner(start: number, end: number, nowMs: number): BatchCleaner {
    const { deleteRetentionMs, markerRetentionMs } = this.#log.config
    return new BatchCleaner({
      map: this.#deps.map,
      thinning: this.#deps.need.thinning,
      slices: this.#deps.slices,
      transactions: new CleanedTransactions(this, start),
      startOffset: start,
      endOffset: end,
      nowMs,
      // Mutation test: drop-tombstones-early
      deletionsNowMs: this.#dropsTombstones ? nowMs : nowMs - REPLICA_WAIT_MS_MAX,
      deleteRetentionMs,
      markerRetentionMs: Math.min(markerRetentionMs, deleteRetentionMs),
      tally: this.#deps.tally,
    })
  }

  /** Fills the key map and returns the offset after the last batch whose keys are all in it. */
  async #fillMap(cleaner: BatchCleaner, segments: readonly CleanableSegment[]): Promise<number> {
    let mapEnd = this.#deps.need.firstDirtyOffset
    for (const segment of segments) {
      let isFull = false
      await this.#eachBatch(segment, async (buffer, position) => {
        const lastOffset = lastOffsetAt(buffer, position)
        if (lastOffset < this.#deps.need.firstDirtyOffset) return true
        isFull = !(await cleaner.readKeys(buffer, position))
        // If the very first batch overflows the map, treat it as read, so that the next pass starts
        // after it. This is safe, because keys that are not in the map remove no records.
        if (!isFull || mapEnd === this.#deps.need.firstDirtyOffset) mapEnd = lastOffset + 1
        return !isFull
      })
      if (isFull) return mapEnd
      mapEnd = segment.nextOffset
    }
    return mapEnd
  }

  async #cleanGroup(cleaner: BatchCleaner, group: readonly CleanableSegment[]): Promise<void> {
    const log = this.#log
    if (log.integrity.needsRepair) throw new LogChanged()
    const cleaned = log.compaction.startCleaned(group[0]!.baseOffset)
    const writer = new Writer(cleaned, this.#deps.tally)
    const before = cleaner.deletionsGoneTo
    let syncedBytes = 0
    let syncing: Promise<void> | undefined
    try {
      for (const segment of group) {
        await this.#eachBatch(segment, async (buffer, position) => {
          await cleaner.cleanBatch(buffer, position, writer)
          if (cleaned.sizeBytes - syncedBytes >= SYNC_BYTES) {
            syncedBytes = cleaned.sizeBytes
            await syncing
            syncing = cleaned.sync()
            // The pass continues meanwhile, and gets any error when it awaits this fsync.
            syncing.catch(() => {})
          }
          return true
        })
      }
      writer.flush()
      await syncing
      // If a replica was added or left the ISR, abort so that the next pass keeps the tombstones.
      const isMissed = cleaner.deletionsGoneTo > before && !this.#deps.areAllInSync()
      if (isMissed && this.#dropsTombstones) throw new LogChanged()
    } catch (error) {
      await Promise.allSettled([syncing])
      await log.compaction.discardCleaned(cleaned)
      throw error
    }
    cleaned.deletionsGoneTo = cleaner.deletionsGoneTo
    if (!(await log.compaction.replace(group, cleaned, this.#cuts))) throw new LogChanged()
  }

  /**
   * Calls `visit` with each validated batch of the segment until it returns false. A batch stays
   * valid in the buffer only until `visit` resolves.
   */
  async #eachBatch(segment: CleanableSegment, visit: VisitBatch): Promise<void> {
    let filePosition = 0
    let filled = 0
    this.#nextOffset = segment.baseOffset
    let reading = this.#read(segment, filePosition, filled)
    try {
      while (reading !== undefined) {
        const read = await reading
        if (read === 0) throw this.#corruption(segment, 'its file has become shorter')
        this.#deps.tally.readBytes += read
        const chunk = this.#next.subarray(0, filled + read)
        const used = wholeBytesOf(chunk)
        this.#swapBuffers(chunk.subarray(used))
        filled = chunk.length - used
        // The next chunk is read while this one is visited.
        reading = this.#read(segment, filePosition + used, filled)
        if (!(await this.#visitChunk(segment, chunk, filePosition, visit))) return
        filePosition += used
      }
    } finally {
      await Promise.allSettled([reading])
    }
    if (filled > 0) throw this.#corruption(segment, 'its last batch is truncated')
  }

  /**
   * Fills the next buffer, which has `filled` bytes from `filePosition` on. Returns undefined at
   * the end of the segment.
   */
  #read(segment: CleanableSegment, filePosition: number, filled: number) {
    const room = Math.min(this.#next.length, segment.sizeBytes - filePosition) - filled
    if (room <= 0) return undefined
    if (this.#deps.isStopped()) throw new LogChanged()
    this.checkLog()
    const reading = segment.readAsync(this.#next, filled, room, filePosition + filled)
    reading.catch(() => {}) // The caller gets any error when it awaits the read.
    return reading
  }

  /** Reports corruption, unless the segment was truncated or removed during the read. */
  #corruption(segment: CleanableSegment, what: string, cause?: Error): Error {
    if (!this.#isThere(segment)) return new LogChanged()
    this.#log.compaction.reportCorrupt(segment)
    const path = `${this.#log.directory}, segment ${segment.baseOffset}`
    return new CorruptionError(path, what, { cause })
  }

  /** Visits the whole batches of a chunk. Returns false if `visit` did. */
  async #visitChunk(
    segment: CleanableSegment,
    chunk: Buffer,
    filePosition: number,
    visit: VisitBatch,
  ): Promise<boolean> {
    let at = 0
    try {
      for (;;) {
        const size = verifyBatch(chunk, at, chunk.length)
        if (size === 0) return true
        if (this.#deps.slices.isOver()) await this.#deps.slices.rest()
        // Mutation test: compact-misplaced-batch
        if (!segment.isInPlace(chunk, at, filePosition + at, this.#nextOffset)) {
          throw new CorruptionError(
            `record batch at byte ${filePosition + at}`,
            'its offsets do not match its position in the segment',
          )
        }
        this.#nextOffset = lastOffsetAt(chunk, at) + 1
        if (!(await visit(chunk, at))) return false
        at += size
        if (this.#deps.slices.isOver()) await this.#deps.slices.rest()
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
      throw this.#corruption(segment, error.message, error)
    }
  }

  /** Whether the segment is still in the log and the log has not been truncated. */
  #isThere(segment: CleanableSegment): boolean {
    return this.#log.cuts === this.#cuts && this.#log.compaction.closedSegments().includes(segment)
  }

  /** Begins the other buffer with a partial batch, growing it if needed, and makes it the next. */
  #swapBuffers(rest: Buffer): void {
    const size = rest.length >= LOG_OVERHEAD_BYTES ? batchSizeAt(rest, 0) : RECORDS_AT
    // The size has not been verified yet, so the buffer grows in steps.
    const sizeBytes = Math.max(rest.length, Math.min(size, 2 * rest.length))
    const next = sizeBytes <= this.#spare.length ? this.#spare : Buffer.allocUnsafe(sizeBytes)
    rest.copy(next)
    this.#spare = this.#next
    this.#next = next
  }
}

/** The size of the batches at the start of `chunk` that are whole, if their lengths are right. */
function wholeBytesOf(chunk: Buffer): number {
  let at = 0
  while (at + RECORDS_AT <= chunk.length) {
    const size = batchSizeAt(chunk, at)
    if (size < RECORDS_AT || at + size > chunk.length) break
    at += size
  }
  return at
}

/** Buffers batches so that small ones are not written individually. */
class Writer {
  readonly cleaned: CleanedSegment
  readonly #tally: CleaningTally
  readonly #buffer = Buffer.allocUnsafe(WRITE_BYTES)
  #used = 0

  constructor(cleaned: CleanedSegment, tally: CleaningTally) {
    this.cleaned = cleaned
    this.#tally = tally
  }

  /** Copies source[start, end), so the caller may reuse `source`. */
  write(source: Buffer, start: number, end: number): void {
    const size = end - start
    this.#tally.writtenBytes += size
    if (this.#used + size > this.#buffer.length) this.flush()
    if (size > this.#buffer.length) {
      this.cleaned.append(source, start, end)
      return
    }
    source.copy(this.#buffer, this.#used, start, end)
    this.#used += size
  }

  flush(): void {
    if (this.#used > 0) this.cleaned.append(this.#buffer, 0, this.#used)
    this.#used = 0
  }
}

/**
 * Groups adjacent segments that fit into one segment, and expire at about the same time. A segment
 * with deleted records is not extended, or the log start offset might never reach its end.
 */
function groupSegments(
  segments: readonly CleanableSegment[],
  { config, compaction, logStartOffset }: CleanableLog,
): CleanableSegment[][] {
  const groups: CleanableSegment[][] = []
  let group: CleanableSegment[] = []
  let bytes = 0
  for (const segment of segments) {
    const first = group[0]
    const fits =
      first !== undefined &&
      first.baseOffset >= logStartOffset &&
      group.length < GROUP_SEGMENTS_MAX &&
      bytes + segment.sizeBytes <= config.segmentBytes &&
      (bytes === 0 ||
        compaction.expiryStepOf(segment) === compaction.expiryStepOf(group.at(-1)!)) &&
      segment.nextOffset - 1 - first.baseOffset <= RELATIVE_OFFSET_MAX
    if (!fits) {
      group = []
      bytes = 0
      groups.push(group)
    }
    group.push(segment)
    bytes += segment.sizeBytes
  }
  return groups
}
