/**
 * Compaction of one log at a time, as Kafka does it: a map of the newest offset of each key in the
 * dirty part, then every segment from the log's start to the end of the map written anew without
 * the records that the map outdates. `CleanableLog` is what it needs of a log: PartitionLog has it.
 * What becomes of a batch is in batch-cleaner.ts, how files take the place of others in
 * replacement.ts, and when a log's turn comes in cleaning-schedule.ts.
 *
 * Invariants: offsets, batch boundaries in offset space, leader epochs and the last sequence of
 * each active producer stay. The newest record of a key stays; a tombstone stays for
 * `deleteRetentionMs` after the pass that first saw it (KIP-534), and then for as long as a replica
 * is not in sync, which may have what it deleted. Nothing at or above the end of the map is
 * dropped. Work is cut in slices of 2 ms, so that the loop keeps turning.
 */
import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import { CorruptionError } from '../base/errors.ts'
import { Slices } from './background.ts'
import { BatchCleaner, CleanedTransactions, type CleaningTally } from './batch-cleaner.ts'
import type { LogConfig } from './config.ts'
import { batchSizeAt, LOG_OVERHEAD_BYTES, lastOffsetAt, RECORDS_AT } from './format.ts'
import { KEY_MAP_PLACE_BYTES, KeyMap } from './key-map.ts'
import { verifyBatch } from './records.ts'
import { RELATIVE_OFFSET_MAX } from './segment.ts'

/** A segment that takes no more writes. */
export interface CleanableSegment {
  readonly baseOffset: number
  /** Base offset of the next segment. */
  readonly nextOffset: number
  /** Bytes of the `.log` file. */
  readonly sizeBytes: number
  /** Timestamp of the first batch (its max timestamp will do); -1 when the segment is empty. */
  readonly firstTimestampMs: number
  /** Largest timestamp in the segment; -1 when it is empty. */
  readonly maxTimestampMs: number
  /** Bytes of the `.log` file, on the thread pool; fewer when it is not in the log any more. */
  readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number>
  /**
   * Can the whole batch at source[at], with a right CRC, be what was written at `position`, behind
   * what ends before offset `expected`? The CRC does not cover offsets, and fits in any place.
   */
  isInPlace(source: Uint8Array, at: number, position: number, expected: number): boolean
}

/** A transaction of the aborted-transaction index, with all that its file holds. */
export interface AbortedRange {
  readonly producerId: number
  readonly firstOffset: number
  readonly lastOffset: number
  readonly lastStableOffset: number
}

/** A replacement in the making: `.log.cleaned` with its indexes. */
export interface CleanedSegment {
  readonly baseOffset: number
  /** Bytes appended so far. */
  readonly sizeBytes: number
  /** Behind the last tombstone or marker that it lacks because its time is over; 0: none. */
  deletionsGoneTo: number
  /** Whole batches in offset order, each with a right CRC; also fills offset and time index. */
  append(source: Buffer, start: number, end: number): void
  /** Makes durable what was appended. Rejects with StorageError. */
  sync(): Promise<void>
  /** For the aborted-transaction index; by rising last offset. */
  appendAborted(range: AbortedRange): void
}

export interface LastOfProducer {
  readonly producerEpoch: number
  /** Last offset of its last data batch; -1 when only a marker is known. */
  readonly lastDataOffset: number
}

export interface CleanableLog {
  readonly topic: string
  readonly partition: number
  readonly directory: string
  readonly config: LogConfig
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** Rises whenever the end of the log is cut. */
  readonly cuts: number
  /**
   * Compaction works only below this offset: the smallest of high watermark, first unstable
   * offset and base offset of the active segment.
   */
  cleanableLimit(): number
  /** All closed segments by rising base offset. The same object stands for the same files. */
  closedSegments(): readonly CleanableSegment[]
  /**
   * Entries of the aborted-transaction index that touch [fromOffset, toOffset), by first offset.
   */
  abortedRanges(fromOffset: number, toOffset: number): readonly AbortedRange[]
  /** By producer id: those whose state must survive. */
  lastOfProducers(): ReadonlyMap<number, LastOfProducer>
  /** Makes the `.cleaned` files (an older attempt's are overwritten). Throws StorageError. */
  startCleaned(baseOffset: number): CleanedSegment
  /**
   * Puts `cleaned` in the place of `replaced`, neighbours of which the first has the same base
   * offset: syncs the new files, renames them to `.swap`, syncs the directory, deletes the old ones
   * (renamed to `.deleted`, removed after `fileDeleteDelayMs`), renames `.swap` away. False, and
   * `cleaned` is removed, when one of `replaced` is not in the log any more (retention, close), or
   * when the log was cut since it had this number of `cuts`: a segment may have been filled again
   * with other records, and records that outdated others may be gone.
   */
  replace(
    replaced: readonly CleanableSegment[],
    cleaned: CleanedSegment,
    cuts: number,
  ): Promise<boolean>
  /** A repair may be writing a replacement segment, so compaction must not start one. */
  readonly needsRepair: boolean
  /** Reports that the segment has bytes that are no valid batch. */
  reportCorrupt(segment: CleanableSegment): void
  /** Removes the files of an attempt that was given up. */
  discardCleaned(cleaned: CleanedSegment): Promise<void>
}

/**
 * `cleaner-offset-checkpoint` of a log directory: below the offset a log has been cleaned. A log
 * that is truncated below it must lower it, or what is appended there later counts as clean.
 */
export interface CleanerCheckpoint {
  firstDirtyOffset(topic: string, partition: number): number | undefined
  /** Kept in memory at once, on disk soon: an older value only means cleaning again. */
  setFirstDirtyOffset(topic: string, partition: number, offset: number): void
}

const MAP_BYTES_MAX = 32 * 1024 * 1024
const MAP_PLACES_MIN = 1024
/** A record with a key has hardly fewer. Too few places only end a pass early. */
const RECORD_BYTES_MIN = 12
const READ_BYTES = 256 * 1024
/** Small batches cost as much for each as for its bytes. */
const WRITE_BYTES = 32 * 1024
/** In the place of more than so many, names are changed for too long. */
const GROUP_SEGMENTS_MAX = 64
/**
 * So much longer than its time a tombstone stays for a replica that is away. One that returns later
 * begins anew (tombstones.ts).
 */
const HELD_MS_MAX = 30 * 86_400_000

export interface CleanerOptions {
  readonly clock: Clock
  readonly checkpoint: CleanerCheckpoint
  /** Most memory that the map of the newest offsets may take. */
  readonly mapBytesMax?: number
  /** True: a pass under way gives up, as if the log had changed. */
  isStopped?(): boolean
  /** Every replica of the log has what is committed. */
  areAllInSync?(log: CleanableLog): boolean
}

/** What a pass over a log would do. */
export interface CleaningNeed {
  /** The dirty part is large enough, or too old. */
  readonly isDue: boolean
  /** Dirty bytes that may be cleaned / all bytes that would be read: the largest goes first. */
  readonly dirtyRatio: number
  readonly dirtyBytes: number
  readonly firstDirtyOffset: number
  /** Offset behind the last record that may be cleaned. */
  readonly endOffset: number
}

export interface CleaningResult {
  /** False when the log changed under the cleaner, which then gave up; the log is unharmed. */
  readonly isComplete: boolean
  readonly readBytes: number
  readonly writtenBytes: number
  readonly keptRecords: number
  readonly droppedRecords: number
}

/** The log was cut or has gone, or the cleaner has to stop: the pass is given up. */
class LogChanged extends Error {
  override readonly name = 'LogChanged'
}

/** A sync of a whole segment would hold up those of writers for half a second. */
const SYNC_BYTES = 4 * 1024 * 1024

export class Cleaner {
  readonly #clock: Clock
  readonly #checkpoint: CleanerCheckpoint
  readonly #placesMax: number
  readonly #isStopped: () => boolean
  readonly #areAllInSync: (log: CleanableLog) => boolean

  constructor(options: CleanerOptions) {
    this.#clock = options.clock
    this.#areAllInSync = (log) => options.areAllInSync?.(log) ?? true
    this.#isStopped = options.isStopped ?? (() => false)
    this.#checkpoint = options.checkpoint
    const places = (options.mapBytesMax ?? MAP_BYTES_MAX) / KEY_MAP_PLACE_BYTES
    this.#placesMax = 2 ** Math.floor(Math.log2(Math.max(MAP_PLACES_MIN, places)))
  }

  /** Changes nothing and reads no file. Only for logs whose config is compacted. */
  need(log: CleanableLog, nowMs: number): CleaningNeed {
    const { minCompactionLagMs, maxCompactionLagMs, minCleanableDirtyRatio } = log.config
    const firstDirtyOffset = this.#firstDirtyOffset(log)
    const limit = log.cleanableLimit()
    let endOffset = firstDirtyOffset
    let cleanBytes = 0
    let dirtyBytes = 0
    let isTooOld = false
    for (const segment of log.closedSegments()) {
      if (segment.nextOffset > limit) break
      if (segment.nextOffset <= firstDirtyOffset) {
        cleanBytes += segment.sizeBytes
        continue
      }
      if (minCompactionLagMs > 0 && segment.maxTimestampMs > nowMs - minCompactionLagMs) break
      dirtyBytes += segment.sizeBytes
      endOffset = segment.nextOffset
      const ageMs = segment.firstTimestampMs < 0 ? 0 : nowMs - segment.firstTimestampMs
      if (ageMs > maxCompactionLagMs) isTooOld = true
    }
    const dirtyRatio = dirtyBytes === 0 ? 0 : dirtyBytes / (cleanBytes + dirtyBytes)
    const isDue = dirtyBytes > 0 && (isTooOld || dirtyRatio > minCleanableDirtyRatio)
    return { isDue, dirtyRatio, dirtyBytes, firstDirtyOffset, endOffset }
  }

  #firstDirtyOffset(log: CleanableLog): number {
    const stored = this.#checkpoint.firstDirtyOffset(log.topic, log.partition)
    const isUsable =
      stored !== undefined && stored >= log.logStartOffset && stored <= log.logEndOffset
    return isUsable ? stored : log.logStartOffset
  }

  /**
   * One pass over what `need` names, due or not. Throws StorageError or CorruptionError: the
   * segments replaced before stay, the others are as they were.
   */
  async clean(log: CleanableLog, nowMs: number): Promise<CleaningResult> {
    const tally: CleaningTally = {
      readBytes: 0,
      writtenBytes: 0,
      keptRecords: 0,
      droppedRecords: 0,
    }
    const need = this.need(log, nowMs)
    if (need.dirtyBytes === 0) return { ...tally, isComplete: true }
    try {
      const pass = new Pass({
        log,
        need,
        tally,
        slices: new Slices(this.#clock),
        places: this.#placesFor(need),
        isStopped: this.#isStopped,
        areAllInSync: () => this.#areAllInSync(log),
      })
      const endOffset = await pass.run(nowMs)
      pass.checkLog()
      this.#checkpoint.setFirstDirtyOffset(log.topic, log.partition, endOffset)
      return { ...tally, isComplete: true }
    } catch (error) {
      if (error instanceof LogChanged) return { ...tally, isComplete: false }
      throw error
    }
  }

  #placesFor(need: CleaningNeed): number {
    const wanted = need.dirtyBytes / RECORD_BYTES_MIN / 0.9
    const places = 2 ** Math.ceil(Math.log2(Math.max(MAP_PLACES_MIN, wanted)))
    return Math.min(places, this.#placesMax)
  }
}

type VisitBatch = (buffer: Buffer, position: number) => Promise<boolean>

interface PassParts {
  readonly log: CleanableLog
  readonly need: CleaningNeed
  readonly slices: Slices
  readonly places: number
  readonly tally: CleaningTally
  isStopped(): boolean
  areAllInSync(): boolean
}

/** One pass over one log. */
class Pass {
  readonly #log: CleanableLog
  readonly #need: CleaningNeed
  readonly #slices: Slices
  readonly #places: number
  readonly #tally: CleaningTally
  readonly #isStopped: () => boolean
  readonly #areAllInSync: () => boolean
  /** Tombstones whose time is over may go. */
  readonly #dropsTombstones: boolean
  /** Of the log, when the pass began. */
  readonly #cuts: number
  #buffer = Buffer.allocUnsafe(READ_BYTES)
  /** Behind the last batch that was visited in the segment. */
  #nextOffset = 0

  constructor(parts: PassParts) {
    this.#log = parts.log
    this.#need = parts.need
    this.#slices = parts.slices
    this.#places = parts.places
    this.#tally = parts.tally
    this.#isStopped = parts.isStopped
    this.#areAllInSync = parts.areAllInSync
    this.#dropsTombstones = parts.areAllInSync()
    this.#cuts = parts.log.cuts
  }

  /** Throws LogChanged when what was read may be another history than the log has now. */
  checkLog(): void {
    if (this.#log.cuts !== this.#cuts) throw new LogChanged()
  }

  /** Returns the offset below which the log is clean. */
  async run(nowMs: number): Promise<number> {
    const { firstDirtyOffset, endOffset } = this.#need
    const log = this.#log
    const map = new KeyMap(this.#places)
    const mapped = log.closedSegments().filter(({ baseOffset, nextOffset }) => {
      return baseOffset < endOffset && nextOffset > firstDirtyOffset
    })
    const transactions = new CleanedTransactions(log.abortedRanges(firstDirtyOffset, endOffset))
    const dirty = { start: firstDirtyOffset, end: endOffset, transactions }
    const reading = this.#batchCleaner(map, dirty, nowMs)
    const mapEnd = await this.#fillMap(reading, mapped)
    this.#tally.readBytes = 0 // they are read again, and count once
    assert(mapEnd > firstDirtyOffset && mapEnd <= endOffset, 'a pass makes progress')
    const segments = log.closedSegments().filter(({ baseOffset }) => baseOffset < mapEnd)
    const start = segments[0]?.baseOffset ?? mapEnd
    // The last segment is written whole, though the map may end within it.
    const aborted = log.abortedRanges(start, segments.at(-1)?.nextOffset ?? mapEnd)
    const written = { start, end: mapEnd, transactions: new CleanedTransactions(aborted) }
    const writing = this.#batchCleaner(map, written, nowMs)
    for (const group of groupSegments(segments, log.config.segmentBytes)) {
      writing.lastOfProducers = log.lastOfProducers()
      await this.#cleanGroup(writing, group)
    }
    return mapEnd
  }

  #batchCleaner(
    map: KeyMap,
    { start, end, transactions }: { start: number; end: number; transactions: CleanedTransactions },
    nowMs: number,
  ): BatchCleaner {
    return new BatchCleaner({
      map,
      slices: this.#slices,
      transactions,
      startOffset: start,
      endOffset: end,
      nowMs,
      deletionsNowMs: this.#dropsTombstones ? nowMs : nowMs - HELD_MS_MAX,
      deleteRetentionMs: this.#log.config.deleteRetentionMs,
      tally: this.#tally,
    })
  }

  /** Returns the offset behind the last batch whose keys are all in the map. */
  async #fillMap(cleaner: BatchCleaner, segments: readonly CleanableSegment[]): Promise<number> {
    let mapEnd = this.#need.firstDirtyOffset
    for (const segment of segments) {
      let isFull = false
      await this.#eachBatch(segment, async (buffer, position) => {
        const lastOffset = lastOffsetAt(buffer, position)
        if (lastOffset < this.#need.firstDirtyOffset) return true
        isFull = !(await cleaner.readKeys(buffer, position))
        // A first batch with more keys than there is room for counts as read: keys that are not
        // in the map drop nothing, and the next pass begins behind it.
        if (!isFull || mapEnd === this.#need.firstDirtyOffset) mapEnd = lastOffset + 1
        return !isFull
      })
      if (isFull) return mapEnd
      mapEnd = segment.nextOffset
    }
    return mapEnd
  }

  async #cleanGroup(cleaner: BatchCleaner, group: readonly CleanableSegment[]): Promise<void> {
    const log = this.#log
    if (log.needsRepair) throw new LogChanged()
    const cleaned = log.startCleaned(group[0]!.baseOffset)
    const writer = new Writer(cleaned, this.#tally)
    const before = cleaner.deletionsGoneTo
    let syncedBytes = 0
    try {
      for (const segment of group) {
        await this.#eachBatch(segment, async (buffer, position) => {
          await cleaner.cleanBatch(buffer, position, writer)
          if (cleaned.sizeBytes - syncedBytes >= SYNC_BYTES) {
            syncedBytes = cleaned.sizeBytes
            await cleaned.sync()
          }
          return true
        })
      }
      writer.flush()
      // A replica was added, or has left the ISR: the next pass keeps them.
      const isMissed = cleaner.deletionsGoneTo > before && !this.#areAllInSync()
      if (isMissed && this.#dropsTombstones) throw new LogChanged()
    } catch (error) {
      await log.discardCleaned(cleaned)
      throw error
    }
    cleaned.deletionsGoneTo = cleaner.deletionsGoneTo
    if (!(await log.replace(group, cleaned, this.#cuts))) throw new LogChanged()
  }

  /**
   * Calls `visit` with each batch of the segment, checked, until it returns false. Batches keep
   * their place in the buffer only until `visit` is done.
   */
  async #eachBatch(segment: CleanableSegment, visit: VisitBatch): Promise<void> {
    let filePosition = 0
    let held = 0
    this.#nextOffset = segment.baseOffset
    while (filePosition + held < segment.sizeBytes) {
      if (this.#isStopped()) throw new LogChanged()
      this.checkLog()
      const room = Math.min(this.#buffer.length - held, segment.sizeBytes - filePosition - held)
      const read = await segment.readAsync(this.#buffer, held, room, filePosition + held)
      if (read === 0) this.#checkGone(segment)
      this.#tally.readBytes += read
      held += read
      const used = await this.#visitHeld(segment, { filePosition, held }, visit)
      if (used < 0) return
      this.#keepRest(used, held)
      filePosition += used
      held -= used
    }
    if (held > 0) throw this.#damage(segment, 'its last batch is cut off')
  }

  /** What was cut, or removed, while it was read is not damaged. */
  #damage(segment: CleanableSegment, what: string, cause?: Error): Error {
    if (!this.#isThere(segment)) return new LogChanged()
    this.#log.reportCorrupt(segment)
    const path = `${this.#log.directory}, segment ${segment.baseOffset}`
    return new CorruptionError(path, what, { cause })
  }

  /**
   * Returns the bytes of the whole batches in buffer[0, held), which was read at `filePosition`; -1
   * when `visit` returned false.
   */
  async #visitHeld(
    segment: CleanableSegment,
    { filePosition, held }: { filePosition: number; held: number },
    visit: VisitBatch,
  ): Promise<number> {
    let at = 0
    try {
      for (;;) {
        const size = verifyBatch(this.#buffer, at, held)
        if (size === 0) return at
        if (this.#slices.isOver()) await this.#slices.rest()
        if (!segment.isInPlace(this.#buffer, at, filePosition + at, this.#nextOffset)) {
          throw new CorruptionError(
            `record batch at byte ${filePosition + at}`,
            'it is of another place',
          )
        }
        this.#nextOffset = lastOffsetAt(this.#buffer, at) + 1
        if (!(await visit(this.#buffer, at))) return -1
        at += size
        if (this.#slices.isOver()) await this.#slices.rest()
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
      throw this.#damage(segment, error.message, error)
    }
  }

  /** As it was read. */
  #isThere(segment: CleanableSegment): boolean {
    return this.#log.cuts === this.#cuts && this.#log.closedSegments().includes(segment)
  }

  /** Throws LogChanged: a segment that yields nothing is not in the log any more. */
  #checkGone(segment: CleanableSegment): void {
    assert(!this.#isThere(segment), 'a closed segment can be read to its end')
    throw new LogChanged()
  }

  /** Moves the cut batch buffer[at, held) to the front, of a larger buffer if it needs one. */
  #keepRest(at: number, held: number): void {
    const size = held - at >= LOG_OVERHEAD_BYTES ? batchSizeAt(this.#buffer, at) : RECORDS_AT
    if (size <= this.#buffer.length) {
      this.#buffer.copyWithin(0, at, held)
      return
    }
    const larger = Buffer.allocUnsafe(size)
    this.#buffer.copy(larger, 0, at, held)
    this.#buffer = larger
  }
}

/** Gathers batches, so that a segment of small ones is not written one by one. */
class Writer {
  readonly cleaned: CleanedSegment
  readonly #tally: CleaningTally
  readonly #buffer = Buffer.allocUnsafe(WRITE_BYTES)
  #used = 0

  constructor(cleaned: CleanedSegment, tally: CleaningTally) {
    this.cleaned = cleaned
    this.#tally = tally
  }

  /** Takes a copy of source[start, end). */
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

/** Neighbours that fit into one segment together. */
function groupSegments(
  segments: readonly CleanableSegment[],
  segmentBytes: number,
): CleanableSegment[][] {
  const groups: CleanableSegment[][] = []
  let group: CleanableSegment[] = []
  let bytes = 0
  for (const segment of segments) {
    const first = group[0]
    const fits =
      first !== undefined &&
      group.length < GROUP_SEGMENTS_MAX &&
      bytes + segment.sizeBytes <= segmentBytes &&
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
