/**
 * What one log is made of. PartitionLog owns it; opening, reading and compaction are written
 * apart, over this.
 *
 * Invariants: segments lie in offset order, the last one is active; logStartOffset <=
 * syncedOffset or the log is new there; syncedOffset <= writtenOffset <= logEndOffset.
 */
import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import type { Disk } from '../base/disk.ts'
import type { Logger } from '../base/logger.ts'
import { allOf } from './background.ts'
import type { LogConfig } from './config.ts'
import { LeaderEpochs } from './epochs.ts'
import type { LogFile, LogShared } from './files.ts'
import type { LogProbe } from './probe.ts'
import { Producers } from './producers.ts'
import { Corruption } from './repair/corruption.ts'
import { Segment } from './segment.ts'
import { type FullDiskGate, ShortageRetries } from './shortage.ts'
import { Tombstones } from './tombstones.ts'

/** The parts of a World that a log needs, and what it shares with others. */
export interface LogParts {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
  readonly probe: LogProbe
  maybe(name: string): boolean
  /** As World. */
  spendYoung?(bytes: number): void
  /** Asked when the disk is full: true when a write may be tried again, at once. */
  makeRoom?(): boolean
  /** Shared by the logs of one log directory. The metadata log has none. */
  readonly gate?: FullDiskGate
  /** A log that is opened alone makes its own. */
  readonly shared?: LogShared
}

export interface LogOptions {
  readonly directory: string
  readonly topic: string
  readonly partition: number
  readonly config: LogConfig
  /** Offset below which all was durable; -1 when not known. */
  readonly recoveryPoint: number
  readonly logStartOffset: number
  readonly isCleanShutdown: boolean
  /** As the cleaner's checkpoint has it; 0 when the log was never compacted. */
  readonly compactedTo?: number
  /** `logStartOffset` was durable before any segment went: one that is missing was lost. */
  readonly areStartsKept?: boolean
  /** It is never compacted: a missing offset is damage, whatever stands beside the records. */
  readonly isContinuous?: boolean
  /** This process has tried before, and a sync may have failed: what follows is written again. */
  readonly hasFailedSync?: boolean
  /** As of a new log; absent when that is known to be done. */
  readonly makeDurable?: () => Promise<void>
  readonly parts: LogParts
}

/** For a log whose directory was made just now, and is empty. */
export interface NewLogOptions {
  readonly directory: string
  readonly topic: string
  readonly partition: number
  readonly config: LogConfig
  readonly parts: LogParts
  /** Of a log in its place, which had no durable record: as `cutBytes`. */
  readonly lostBytes?: number
  /**
   * Makes the directory itself durable, with what was put in it. Called before records count as
   * durable.
   */
  makeDurable(): Promise<void>
}

/**
 * Records in [fromOffset, toOffset) that were durable, and are lost or can't be read. With none in
 * it: bytes that are no record lie between two.
 */
export interface DamagedRange {
  readonly fromOffset: number
  readonly toOffset: number
}

export class LogState {
  readonly topic: string
  readonly partition: number
  readonly directory: string
  readonly parts: LogParts
  readonly shared: LogShared
  readonly epochs = new LeaderEpochs()
  readonly producers = new Producers()
  readonly tombstones: Tombstones
  readonly retries: ShortageRetries
  config: LogConfig
  segments: Segment[] = []
  logStartOffset = 0
  logEndOffset = 0
  writtenOffset = 0
  syncedOffset = 0
  /** As the checkpoint has it, durably: a start after a crash scans from here. */
  savedRecoveryPoint = 0
  /** As the checkpoint has it, durably: no start after a crash finds records before it. */
  savedLogStart = 0
  /** The start found no segment with the first records. */
  isFrontLost = false
  readonly corruption = new Corruption(this)
  /** The cleaner's checkpoint had an offset for this log when it was opened. */
  wasCompacted = false
  /** Replacement segments that are being written, by compaction or by a repair. */
  openReplacements = 0
  /** As PartitionLog. */
  cutBytes = 0
  /** Names were made or removed since the directory was synced. */
  isDirectoryDirty = false
  /** How often its end was cut: what was read before that may be of another history. */
  cuts = 0
  /** How often compacted segments took the place of others. */
  compactions = 0
  /** Offset of the newest snapshot file. */
  snapshotOffset = -1
  /** Of the snapshot files that a checkpoint has made, rising: they go when newer ones serve. */
  looseSnapshots: number[] = []
  /** The directory itself may not last yet: this changes that. */
  makeDurable: (() => Promise<void>) | undefined = undefined
  /** The newest that is under way. */
  #nameSync: Promise<void> | undefined = undefined

  constructor(options: Omit<NewLogOptions, 'makeDurable'>, shared: LogShared) {
    this.topic = options.topic
    this.partition = options.partition
    this.directory = options.directory
    this.config = options.config
    this.parts = options.parts
    this.shared = shared
    this.retries = new ShortageRetries(options.parts)
    this.tombstones = new Tombstones(options.parts.disk, options.directory)
  }

  get active(): Segment {
    const active = this.segments[this.segments.length - 1]
    assert(active !== undefined, 'a log has a segment')
    return active
  }

  newSegment(baseOffset: number, file?: LogFile): Segment {
    const { disk, probe } = this.parts
    const parts = { disk, probe, shared: this.shared, log: this }
    return new Segment(this.directory, baseOffset, parts, file)
  }

  /** Compaction can explain a missing offset. */
  get mayHaveGaps(): boolean {
    return this.config.isCompacted || this.wasCompacted || this.tombstones.from > 0
  }

  /** Index of the last segment whose base is at or below the offset; 0 when there is none. */
  segmentIndexOf(offset: number): number {
    const { segments } = this
    // Readers are mostly near the end.
    let low = 0
    let high = segments.length
    if (high > 0 && segments[high - 1]!.baseOffset <= offset) return high - 1
    while (low < high) {
      const middle = (low + high) >>> 1
      if (segments[middle]!.baseOffset <= offset) low = middle + 1
      else high = middle
    }
    return Math.max(0, low - 1)
  }

  /** Nothing is in its directory that a start would miss. */
  get isUntouched(): boolean {
    return this.makeDurable !== undefined && this.logEndOffset === 0 && this.active.isEmpty
  }

  sizeBytes(): number {
    let bytes = 0
    for (const segment of this.segments) bytes += segment.sizeBytes
    return bytes
  }

  /** Names made, removed or changed so far last from now on. Rejects with StorageError. */
  async syncNames(): Promise<void> {
    this.isDirectoryDirty = false
    const sync = this.#syncDirectory()
    this.#nameSync = sync
    try {
      await sync
    } catch (error) {
      this.isDirectoryDirty = true
      throw error
    } finally {
      if (this.#nameSync === sync) this.#nameSync = undefined
    }
  }

  async #syncDirectory(): Promise<void> {
    const { makeDurable } = this
    const names = this.parts.disk.syncDirectory(this.directory)
    await (makeDurable === undefined ? names : allOf([names, makeDurable()]))
    this.makeDurable = undefined
  }

  /** No name may be lost: none is new, and no sync of them is under way. */
  get areNamesDurable(): boolean {
    return !this.isDirectoryDirty && this.#nameSync === undefined
  }

  /** The same as `syncNames`, or the end of one under way that covers all names there are. */
  async settleNames(): Promise<void> {
    await (this.isDirectoryDirty ? this.syncNames() : this.#nameSync)
  }

  /** Lets go of its files, which may have been written to. */
  release(): void {
    for (const segment of this.segments) {
      segment.isGone = true
      segment.file.isDirty = false
      segment.file.close()
    }
  }

  fields(): { topic: string; partition: number; directory: string } {
    return { topic: this.topic, partition: this.partition, directory: this.directory }
  }

  checkOrder(): void {
    assert(this.writtenOffset <= this.logEndOffset, 'written <= end')
    assert(this.syncedOffset <= this.writtenOffset, 'synced <= written')
    assert(this.logStartOffset <= this.logEndOffset, 'start <= end')
    assert(this.active.nextOffset === this.logEndOffset, 'the active segment ends the log')
  }
}
