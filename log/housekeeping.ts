/**
 * What is done to one log in the background: retention, rolls by time, the files beside its
 * records, removal of files that were set aside.
 *
 * Invariants: everything here runs under the log's lock, one at a time, and touches no bytes that a
 * sync may be about. A segment goes only when a start after a crash would not miss it: its
 * successor's name and the state of producers there are durable, and the recovery point has passed
 * it. A pass ends early when a change of the log's end, or its close, waits for the lock.
 */
import { assert } from '../base/assert.ts'
import type { Timer } from '../base/clock.ts'
import { StorageError } from '../base/errors.ts'
import type { Appender } from './appender.ts'
import { allOf } from './background.ts'
import type { LogState } from './log-state.ts'
import { encodeSnapshot } from './producer-snapshot.ts'
import { ensureSnapshots, makeSnapshot, rebuildSegment } from './rebuild.ts'
import { setAside } from './replacement.ts'
import { type DeletionReason, expiredSegments, rollAfterMs } from './retention.ts'
import type { Segment } from './segment.ts'
import {
  isFull,
  removeIfThere,
  saveEpochs,
  snapshotOffsets,
  snapshotPath,
  syncFile,
  writeSnapshot,
} from './segment-files.ts'
import { INDEX_SUFFIXES } from './segment-indexes.ts'

/** Made durable together, before the next look whether something waits. */
const GROUP_SEGMENTS = 16

export class Housekeeping {
  readonly #state: LogState
  readonly #appender: () => Appender
  readonly #isAwaited: () => boolean
  #bytesAtSnapshot = 0
  #isStopped = false
  /** All is to be saved, even if something waits. */
  #isLast = false
  /** By path. Most logs have none. */
  #removals: Map<string, Timer> | undefined = undefined

  /** `isAwaited`: what is under way should end soon. */
  constructor(state: LogState, appender: () => Appender, isAwaited: () => boolean) {
    this.#state = state
    this.#appender = appender
    this.#isAwaited = isAwaited
  }

  #mustEnd(): boolean {
    return this.#isStopped || (!this.#isLast && this.#isAwaited())
  }

  /** The active segment, when its first record is too old. Throws StorageError. */
  rollIfOld(nowMs: number): void {
    const { active, config, topic } = this.#state
    if (active.isEmpty) return
    const firstMs = active.firstTimestampMs >= 0 ? active.firstTimestampMs : active.createdMs
    if (nowMs - firstMs <= rollAfterMs(config, topic, active.baseOffset)) return
    this.#appender().roll(nowMs)
  }

  /** Rejects with StorageError. */
  async retain(nowMs: number, highWatermark: number): Promise<void> {
    const state = this.#state
    const reasons = this.#expired(nowMs, highWatermark)
    const count = reasons.length
    if (count === 0) return
    if (count < state.segments.length) return this.#drop(reasons)
    // The closed ones first: on a full disk that makes the room for a roll.
    if (count > 1) {
      await this.#drop(reasons.slice(0, -1))
      // What was appended meanwhile is in the active one.
      const isStill = this.#expired(nowMs, highWatermark).length === state.segments.length
      if (this.#mustEnd() || !isStill) return
    }
    this.#appender().roll(nowMs)
    // The new segment says where the log goes on: its name must last before the old one goes.
    await state.syncNames()
    await this.#drop(reasons.slice(-1))
  }

  async #drop(reasons: readonly DeletionReason[]): Promise<void> {
    const state = this.#state
    await this.#begin(state.segments[reasons.length]!.baseOffset)
    for (let at = 0; at < reasons.length && !this.#mustEnd(); at += GROUP_SEGMENTS) {
      const group = state.segments.slice(1, Math.min(reasons.length - at, GROUP_SEGMENTS) + 1)
      const bases = group.map(({ baseOffset }) => baseOffset)
      await ensureSnapshots(state, bases)
      for (let i = 0; i < bases.length && !this.#mustEnd(); i++) {
        await this.#dropOldest(reasons[at + i]!)
      }
    }
    const least = state.segments[0]!.baseOffset
    for (const offset of snapshotOffsets(state)) {
      if (offset < least) await removeIfThere(state, snapshotPath(state, offset))
    }
  }

  /**
   * The log begins here, durably, before a segment goes: a start that misses one knows that it was
   * lost. A full disk is no reason to keep them.
   */
  async #begin(offset: number): Promise<void> {
    const state = this.#state
    if (offset <= state.savedLogStart) return
    // After DeleteRecords it begins further on already, which may not be durable yet.
    if (offset > state.logStartOffset) {
      state.logStartOffset = offset
      state.epochs.truncateFromStart(offset)
    }
    try {
      await state.shared.checkpoints?.saveStart(state.directory, offset)
    } catch (error) {
      if (!(error instanceof StorageError) || !isFull(error)) throw error
    }
  }

  #expired(nowMs: number, highWatermark: number): DeletionReason[] {
    const { segments, config, logStartOffset, savedRecoveryPoint } = this.#state
    const isNew = (segment: Segment) => segment.isEmpty && !segment.isSealed
    const facts = segments.map((segment) => ({
      baseOffset: segment.baseOffset,
      nextOffset: segment.nextOffset,
      sizeBytes: segment.sizeBytes,
      largestTimestampMs: isNew(segment) ? nowMs : segment.largestTimestampMs(),
    }))
    // Only what a start would not miss: see dropNeverSynced in recovery.ts.
    const limit = Math.min(highWatermark, savedRecoveryPoint)
    return expiredSegments(facts, config, { nowMs, highWatermark: limit, logStartOffset })
  }

  /** One at a time, each durable before the next: a crash leaves no hole. */
  async #dropOldest(reason: DeletionReason): Promise<void> {
    const state = this.#state
    assert(state.segments.length > 1, 'the active segment stays')
    const segment = state.segments.shift()!
    const { baseOffset } = state.segments[0]!
    if (baseOffset > state.logStartOffset) {
      state.logStartOffset = baseOffset
      state.epochs.truncateFromStart(baseOffset)
    }
    state.syncedOffset = Math.max(state.syncedOffset, baseOffset)
    await setAside(state, segment, this.removeLater)
    state.parts.probe.deletedSegments[reason]++
  }

  /** Indexes that readers found wrong. */
  async rebuildIndexes(): Promise<void> {
    for (const segment of [...this.#state.segments]) {
      if (this.#mustEnd()) return
      if (!isRebuildable(segment)) continue
      await rebuildSegment(this.#state, segment)
    }
  }

  isRebuildDue(): boolean {
    return this.#state.segments.some(({ needsRebuild, isSealed }) => needsRebuild && isSealed)
  }

  /** Whether `checkpoint` would find something to save: most logs of a node have nothing. */
  isCheckpointDue(): boolean {
    const { epochs, segments, active } = this.#state
    if (epochs.unsavedFrom !== undefined) return true
    if (segments.length === 1 && active.sizeBytes < this.#snapshotBytes()) return false
    return true
  }

  /** So much is to be written before producers and the active segment's indexes are saved again. */
  #snapshotBytes(): number {
    const { parts, shared } = this.#state
    return parts.maybe('log.early-snapshot') ? 1 : shared.snapshotBytes
  }

  /** Saves what stands beside the records. Rejects with StorageError. */
  async checkpoint(snapshotBytes = this.#snapshotBytes()): Promise<void> {
    const state = this.#state
    await saveEpochs(state)
    const unsaved = state.segments.filter((segment) => {
      return segment.isSealed && !segment.areIndexesDurable && !segment.needsRebuild
    })
    for (let at = 0; at < unsaved.length; at += GROUP_SEGMENTS) {
      if (this.#mustEnd()) return
      const group = unsaved.slice(at, at + GROUP_SEGMENTS)
      await allOf(group.map((segment) => syncIndexes(state, segment)))
      await state.syncNames()
      for (const segment of group) segment.areIndexesDurable = true
    }
    const { active } = state
    const isSaved = active.isEmpty || active.writtenBytes !== active.sizeBytes
    if (isSaved || !active.isIndexLoaded()) return
    // After a failed write, the producer state includes batches that are not in the log.
    if (this.#appender().needsRepair) return
    const size = state.sizeBytes()
    if (Math.abs(size - this.#bytesAtSnapshot) < snapshotBytes) return
    this.#bytesAtSnapshot = size
    active.saveIndexes()
    // A start after a power loss goes on from them too; their names last with the snapshot's.
    const { upkeepSyncs } = state.shared
    const paths = INDEX_SUFFIXES.map((suffix) => active.stem + suffix)
    await allOf([
      this.#saveProducers(),
      ...paths.map((path) => upkeepSyncs.run(() => syncFile(state, path))),
    ])
  }

  async #saveProducers(): Promise<void> {
    const state = this.#state
    const offset = state.logEndOffset
    if (state.snapshotOffset === offset) return
    const bytes = encodeSnapshot(state.producers)
    assert(state.writtenOffset === offset, 'a snapshot is of written records')
    await state.parts.disk.replaceFile(snapshotPath(state, offset), bytes)
    state.snapshotOffset = offset
    state.looseSnapshots.push(offset)
    await this.#dropSnapshots()
  }

  /** All before the newest that the saved recovery point has passed: a crash may come now. */
  async #dropSnapshots(): Promise<void> {
    const state = this.#state
    const { looseSnapshots, savedRecoveryPoint } = state
    const needed = looseSnapshots.findLastIndex((offset) => offset <= savedRecoveryPoint)
    for (const offset of looseSnapshots.splice(0, Math.max(0, needed))) {
      const isOfSegment = state.segments.some(({ baseOffset }) => baseOffset === offset)
      if (!isOfSegment) await removeIfThere(state, snapshotPath(state, offset))
    }
  }

  /**
   * All that a quick start needs, of a log that is written and synced. Indexes and producers are
   * not: a start checks them by their sums, or else goes on from what was synced before.
   */
  async saveAll(): Promise<void> {
    const state = this.#state
    this.#isLast = true
    const { active } = state
    if (!active.isEmpty && active.isIndexLoaded()) {
      active.noteTimeAtClose()
      active.saveIndexes()
    }
    await this.rebuildIndexes() // a start after an orderly stop does not check them
    await this.checkpoint(Number.POSITIVE_INFINITY)
    const offset = state.logEndOffset
    if (offset === 0 || state.snapshotOffset === offset) return
    // An older one of the same offset may be the only trace of producers whose records are deleted.
    if (state.parts.disk.exists(snapshotPath(state, offset))) await this.#saveProducers()
    else writeSnapshot(state, offset)
  }

  /** Readers and tools may still have the file open for a while. */
  readonly removeLater = (path: string): void => {
    if (this.#isStopped) return // a start removes it
    const { parts, shared } = this.#state
    const { clock, disk } = parts
    const timer = clock.after(this.#state.config.fileDeleteDelayMs, () => {
      this.#removals?.delete(path)
      const removal = shared.unlinks.run(() => disk.remove(path, { isGradual: true }))
      removal.catch((error: unknown) => {
        if (!(error instanceof StorageError)) throw error // a start removes it
      })
    })
    this.#removals ??= new Map()
    this.#removals.get(path)?.cancel() // of an earlier file of this name
    this.#removals.set(path, timer)
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#removals?.values() ?? []) timer.cancel()
  }

  /** What was to be removed later, now. After `stop`. */
  async removeNow(): Promise<void> {
    assert(this.#isStopped, 'no more is set aside')
    const paths = [...(this.#removals?.keys() ?? [])]
    this.#removals = undefined
    await Promise.all(paths.map((path) => removeIfThere(this.#state, path)))
  }
}

/** What is not durable yet is the syncer's, which has to know whether there are gaps. */
function isRebuildable(segment: Segment): boolean {
  const { needsRebuild, isSealed, isGone, syncedBytes, writtenBytes } = segment
  return needsRebuild && isSealed && !isGone && syncedBytes >= writtenBytes
}

/**
 * What stands beside the records of a closed segment, with the producers at its end, so that the
 * recovery point may pass it. The caller syncs the directory.
 */
async function syncIndexes(state: LogState, segment: Segment): Promise<void> {
  const { disk } = state.parts
  const { upkeepSyncs } = state.shared
  const path = snapshotPath(state, segment.nextOffset)
  const paths = INDEX_SUFFIXES.map((suffix) => segment.stem + suffix)
  if (disk.exists(path)) paths.push(path)
  const work = paths.map((one) => upkeepSyncs.run(() => syncFile(state, one)))
  if (!disk.exists(path)) work.push(upkeepSyncs.run(() => makeSnapshot(state, segment.nextOffset)))
  await allOf(work)
}
