/**
 * The segments of one log, in offset order with the active one last, and the parts that describe
 * them. Every module of the log reads these parts, but a part's fields are assigned only by its own
 * methods, which the `Readonly` types enforce.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import type { Logger } from '../../../base/logger.ts'
import { Slices, type Steps } from '../../../base/slices.ts'
import { countUpTo } from '../../../base/sorted.ts'
import { SharedWork } from '../concurrency.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../config.ts'
import { LEADER_EPOCHS, writeRebuildable } from '../files/checkpoints.ts'
import { DirectoryEntries } from '../files/directory-entries.ts'
import type { JournalPort } from '../files/journal-port.ts'
import { TRUNCATION_MARKER } from '../files/names.ts'
import { type LogFile, LogShared } from '../files/shared-resources.ts'
import type { UnreplayedTail } from '../files/unreplayed-tail.ts'
import { Integrity } from '../integrity/integrity.ts'
import type { LogProbe } from '../probe.ts'
import { Producers } from '../producers/producer-state.ts'
import { OFFSET_INDEX } from '../segment/offset-index.ts'
import { Segment, type SegmentDeps } from '../segment/segment.ts'
import { type FullDiskGate, ignoreStorageError, ShortageRetries } from '../shortage.ts'
import { AppendTimes } from './append-times.ts'
import { LeaderEpochs } from './leader-epochs.ts'
import { LogOffsets } from './log-offsets.ts'
import { Rewrites } from './rewrites.ts'
import { SnapshotLedger } from './snapshot-ledger.ts'
import { Tombstones } from './tombstones.ts'

/** A log's dependencies: a subset of World, plus the resources it shares with other logs. */
export interface LogDeps {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
  readonly probe: LogProbe
  maybe(name: string): boolean
  /** See `World.trackAllocation`. */
  trackAllocation?(bytes: number): void
  /** Called when the disk is full. Returns true if the write can be retried immediately. */
  freeSpace?(): boolean
  /** Shared by the logs of one log directory. The metadata log has none. */
  readonly gate?: FullDiskGate
  readonly journal?: JournalPort
  /** Resources shared between logs. A standalone log creates its own. */
  readonly shared?: LogShared
}

export interface LogOptions {
  readonly directory: string
  readonly topic: string
  readonly partition: number
  readonly config: LogConfig
  /** The offset below which everything was durable, or undefined if it is unknown. */
  readonly recoveryPoint: number | undefined
  /** If this is unknown, the log starts at its first segment. */
  readonly logStartOffset: number | undefined
  readonly isCleanShutdown: boolean
  /** The offset in the cleaner checkpoint, or 0 if the log was never compacted. */
  readonly compactedTo?: number
  /**
   * The log is never compacted, so an offset gap is corruption whatever its auxiliary files say.
   */
  readonly isContinuous?: boolean
  /** For a log without a recovery point: no record from this offset on was acknowledged. */
  readonly durableOffset?: number
  /** An fsync may have failed in an earlier attempt to open the log, so the tail is rewritten. */
  readonly hasFailedSync?: boolean
  /** Recovery may drop the end of the log from this offset on, although it cannot read it. */
  readonly dropsUnreadableFrom?: number | undefined
  readonly unreplayed?: UnreplayedTail | undefined
  /** See `NewLogOptions.makeDurable`. Absent if the directory is known to be durable. */
  readonly makeDurable?: () => Promise<void>
  readonly deps: LogDeps
}

/** Options for a log in a newly created, empty directory. */
export interface NewLogOptions
  extends Pick<LogOptions, 'directory' | 'topic' | 'partition' | 'config' | 'deps'> {
  /** Makes the directory and its contents durable. Called before any record counts as durable. */
  makeDurable(): Promise<void>
}

const NO_OFFSETS: readonly number[] = []
const baseOffsetOf = ({ baseOffset }: Segment): number => baseOffset

export class LogState {
  /** `LogOptions.dropsUnreadableFrom`, until the log is open. */
  dropsUnreadableFrom = Number.POSITIVE_INFINITY
  readonly topic: string
  readonly partition: number
  readonly directory: string
  readonly deps: LogDeps
  readonly shared: LogShared
  readonly epochs = new LeaderEpochs()
  readonly appendTimes: AppendTimes = new AppendTimes(this)
  readonly producers = new Producers()
  readonly integrity: Integrity = new Integrity(this)
  readonly tombstones: Tombstones
  readonly retries: ShortageRetries
  readonly offsets: Readonly<LogOffsets>
  readonly names: Readonly<DirectoryEntries>
  readonly snapshots: Readonly<SnapshotLedger> = new SnapshotLedger()
  readonly rewrites: Readonly<Rewrites> = new Rewrites()
  /** Replaced by `PartitionLog.updateConfig`. */
  config: LogConfig
  /** The offsets of the `.stale` files, in ascending order. See recovery/stale-state.ts. */
  staleOffsets = NO_OFFSETS
  /** Orders the writes of the leader epoch checkpoint, while there are any. */
  #epochSaves: SharedWork | undefined = undefined
  #wasCompacted = false
  #unreplayed: UnreplayedTail | undefined
  #segments: Segment[] = []
  readonly #segmentDeps: SegmentDeps
  #active: Segment | undefined = undefined
  /** The closed segments that may have aborted transactions. Computed on demand. */
  #withAborts: Segment[] | undefined = undefined

  constructor(options: Omit<NewLogOptions, 'makeDurable'> & Partial<LogOptions>) {
    const { disk, probe, shared = new LogShared(disk, probe) } = options.deps
    this.topic = options.topic
    this.partition = options.partition
    this.directory = options.directory
    this.config = options.config
    this.deps = options.deps
    this.shared = shared
    this.#segmentDeps = { disk, probe, shared, log: this }
    this.retries = new ShortageRetries(options.deps)
    this.tombstones = new Tombstones(disk, options.directory)
    this.names = new DirectoryEntries(disk, options.directory)
    this.offsets = new LogOffsets(options.logStartOffset, options.recoveryPoint)
    this.#unreplayed = options.unreplayed
  }

  get active(): Segment {
    const active = this.#active
    assert(active !== undefined, 'a log has a segment')
    return active
  }

  get first(): Segment {
    return this.#segments[0]!
  }

  get segmentCount(): number {
    return this.#segments.length
  }

  /**
   * True if the log has too many segments to roll before the default limits. The age is that of the
   * segment, because clients choose the timestamps of records.
   */
  postponesRoll(nowMs: number): boolean {
    if (this.segmentCount <= this.shared.segmentsMax) return false
    const { sizeBytes, createdMs, indexes } = this.active
    const { segmentBytes, segmentMs, segmentIndexBytes } = DEFAULT_LOG_CONFIG
    const indexBytes = indexes.offsets.count * OFFSET_INDEX.entryBytes
    return (
      sizeBytes < segmentBytes && nowMs - createdMs < segmentMs && indexBytes < segmentIndexBytes
    )
  }

  /** The last segment whose base is at or below `offset`, or the first one if there is none. */
  segmentAt(offset: number): Segment {
    // Most reads are near the end of the log.
    if (this.active.baseOffset <= offset) return this.active
    return this.#segments[this.#indexAt(offset)]!
  }

  #indexAt(offset: number): number {
    return Math.max(0, countUpTo(this.#segments, offset, baseOffsetOf) - 1)
  }

  /** A copy of the list of segments, from `segmentAt(offset)` on. */
  segmentsFrom(offset = 0): Segment[] {
    return this.#segments.slice(this.#indexAt(offset))
  }

  /** The next segment whose transaction index may have entries. */
  nextWithAborts(segment: Segment): Segment | undefined {
    if (segment.next === undefined) return undefined
    this.#withAborts ??= this.#segments.filter(({ indexes }) => indexes.mayHaveAborts)
    const passed = countUpTo(this.#withAborts, segment.baseOffset, baseOffsetOf)
    return this.#withAborts[passed] ?? this.active
  }

  /** Must be called when a closed segment's transaction index gains entries. */
  onAbortsChanged(): void {
    this.#withAborts = undefined
  }

  /**
   * Replaces the adjacent segments `old` with `fresh`, or appends `fresh` if `old` is empty. The
   * list of segments changes in no other way. The caller removes the old files.
   */
  replaceSegments(old: readonly Segment[], ...fresh: Segment[]): void {
    const segments = this.#segments
    const from = old.length === 0 ? segments.length : segments.indexOf(old[0]!)
    assert(
      old.every((one, i) => segments[from + i] === one),
      'the old segments are adjacent',
    )
    segments.splice(from, old.length, ...fresh)
    assert(segments.length > 0, 'a log has a segment')
    // An idle log has one segment, and the copy has no spare capacity.
    if (segments.length === 1) this.#segments = segments.slice()
    this.#active = segments.at(-1)
    for (const one of old) one.previous = one.next = undefined
    for (let i = from; i <= from + fresh.length; i++) {
      const [before, after] = [segments[i - 1], segments[i]]
      if (before !== undefined) before.next = after
      if (after !== undefined) after.previous = before
      assert(!before || !after || before.baseOffset < after.baseOffset, 'segments are in order')
    }
    // Retention removes the first segments, which leaves the positions of the others valid.
    for (let one = fresh[0]; one !== undefined; one = one.next) {
      one.logPosition = (one.previous?.logPosition ?? 0) + (one.previous?.sizeBytes ?? 0)
    }
    this.onAbortsChanged()
  }

  /** Returns an active segment without records. It has no files and is not in the log yet. */
  emptySegment(baseOffset: number): Segment {
    const segment = this.newSegment(baseOffset)
    segment.startEmpty(this.deps.clock.nowMs())
    return segment
  }

  /** Returns a segment for scanning a file of batches that is not in the log. */
  fileSegment(baseOffset: number, path: string): Segment {
    const segment = this.newSegment(baseOffset, this.shared.files.file(path, 'read'))
    segment.setDurableSize(this.deps.disk.sizeOf(path))
    segment.nextOffset = Number.MAX_SAFE_INTEGER
    return segment
  }

  newSegment(baseOffset: number, file?: LogFile): Segment {
    return new Segment(baseOffset, this.#segmentDeps, file)
  }

  /**
   * The last stable offset (LSO), which limits read_committed consumers. It is at most the high
   * watermark, and precedes every transaction that is open or whose marker is not yet committed.
   */
  lastStableOffset(highWatermark: number): number {
    const undecided = this.producers.firstUndecidedOffset(highWatermark)
    if (undecided === undefined) return highWatermark
    // DeleteRecords may have removed the first records of an open transaction.
    return Math.min(Math.max(undecided, this.offsets.start), highWatermark)
  }

  /** Advances the log start offset in memory, unless it is at or past `offset` already. */
  advanceStart(offset: number): void {
    if (offset <= this.offsets.start) return
    this.offsets.advanceStart(offset)
    this.epochs.truncateFromStart(offset)
  }

  /** Removes the state of expired producers, and returns their number. */
  async expireProducers(toMs = this.shared.producersExpiredToMs()): Promise<number> {
    const expiredCount = await this.inSlices(this.producers.expire(toMs))
    this.snapshots.onExpired(expiredCount, this.producers.size)
    return expiredCount
  }

  /** Runs work that grows with the number of producers. */
  inSlices<T>(steps: Steps<T>): Promise<T> {
    return new Slices(this.deps.clock).finish(steps)
  }

  /** Declares that the records were compacted, in an earlier run or before they were copied. */
  acceptGaps(): void {
    this.#wasCompacted = true
  }

  /** Whether compaction can explain a missing offset. */
  get mayHaveGaps(): boolean {
    return this.config.isCompacted || this.#wasCompacted || this.tombstones.from > 0
  }

  /** The first stale offset whose hole is gone, so that opening the log would correct the state. */
  get derivableFrom(): number | undefined {
    return this.staleOffsets.find((offset) => {
      const segment = this.segmentAt(Math.max(offset, this.offsets.start))
      return !this.integrity.damagedSegments.includes(segment)
    })
  }

  /** The log is new and empty, so nothing is lost if its directory does not survive a crash. */
  get isUntouched(): boolean {
    return this.names.isDirectoryNew && this.offsets.end === 0 && this.active.isEmpty
  }

  sizeBytes(): number {
    return this.active.logPosition + this.active.sizeBytes - this.first.logPosition
  }

  /** Saves the leader epochs if changed. Needs one of the log's locks. Throws StorageError. */
  saveEpochs(): Promise<void> {
    this.#epochSaves ??= new SharedWork(() => this.#writeEpochs())
    return this.#epochSaves.request().finally(() => {
      if (this.#epochSaves?.current === undefined) this.#epochSaves = undefined
    })
  }

  async #writeEpochs(): Promise<void> {
    const { epochs, directory, deps } = this
    if (epochs.unsavedFrom === undefined) return
    const text = epochs.beginSave()
    let isSaved = false
    try {
      await writeRebuildable(deps.disk, `${directory}/${LEADER_EPOCHS}`, text)
      isSaved = true
    } finally {
      epochs.endSave(isSaved)
    }
  }

  /** While this is true, the end of the log must not change. */
  get hasUnreplayedTail(): boolean {
    return this.#unreplayed !== undefined
  }

  /** Completes the replay that the full disk has postponed, if any. Rejects with StorageError. */
  async finishReplay(): Promise<void> {
    if (this.#unreplayed === undefined) return
    await this.#unreplayed.replay()
    this.#unreplayed = this.active.file.deferred = undefined
  }

  /** If the removal fails, the next startup reports the truncation again. */
  async removeTruncationMarker(): Promise<void> {
    await this.deps.disk.remove(`${this.directory}/${TRUNCATION_MARKER}`).catch(ignoreStorageError)
    this.names.markDirty()
  }

  /** Closes the segment files, even if they have unsynced writes. */
  release(): void {
    for (const segment of this.#segments) {
      segment.become('gone')
      segment.file.release() // An operation in flight may have reopened it.
    }
  }

  fields(): { topic: string; partition: number; directory: string } {
    return { topic: this.topic, partition: this.partition, directory: this.directory }
  }

  checkOrder(): void {
    assert(this.offsets.start <= this.offsets.end, 'start <= end')
    assert(this.active.nextOffset === this.offsets.end, 'the active segment ends the log')
    this.active.check()
  }
}
