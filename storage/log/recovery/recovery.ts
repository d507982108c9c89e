/**
 * Opens a log, either from the files of a clean shutdown or, after a crash, by scanning from the
 * recovery point.
 *
 * Invariants: nothing below the recovery point is truncated. Past it, the log is truncated at the
 * first torn write. A valid batch that leaves the log goes to the salvage file or the quarantine,
 * because the checkpoints may be outdated. Once the log is open, all of it is durable.
 */

import { parentOf } from '../../../base/directories.ts'
import { StorageError } from '../../../base/errors.ts'
import { Slices } from '../../../base/slices.ts'
import { LEADER_EPOCHS, readChecked } from '../files/checkpoints.ts'
import { APPEND_TIMES, TRUNCATION_MARKER } from '../files/names.ts'
import { readOrGarbage } from '../files/unreadable.ts'
import { attachTail } from '../files/unreplayed-tail.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import type { IndexFile } from '../segment/index-file.ts'
import { hasFailedSync, markFailedSync } from '../state/failed-sync.ts'
import { startsOf } from '../state/leader-epochs.ts'
import { type LogOptions, LogState, type NewLogOptions } from '../state/log-state.ts'
import { rebuildEpochs, rebuildSegment } from '../state/rebuild-indexes.ts'
import {
  isFull,
  loadSnapshot,
  makeFile,
  removeIfThere,
  removeSegment,
  sayFull,
} from '../state/segment-files.ts'
import { TOMBSTONES_FROM } from '../state/tombstones.ts'
import { examine } from '../state/verification.ts'
import { moveToQuarantine } from '../write/quarantine.ts'
import { finishSwaps } from '../write/replacement.ts'
import { adoptEpoch, nextBatch } from './gap-epochs.ts'
import { findMissingSegments, placeholder } from './missing-segments.ts'
import type { Listing } from './recovery-scan.ts'
import { recoverTail } from './recovery-scan.ts'
import { loadSalvage } from './salvage.ts'
import { deriveStaleState } from './stale-state.ts'

const NAME = /^(\d{20})\.(log|snapshot|index|timeindex|txnindex|sums|stale)$/

/**
 * Opens a log. Throws StorageError on an I/O error, or if opening would lose durable data. In that
 * case no file is left open.
 */
export async function openState(options: LogOptions): Promise<LogState> {
  const state = new LogState(options)
  try {
    state.dropsUnreadableFrom = options.dropsUnreadableFrom ?? Number.POSITIVE_INFINITY
    await open(state, options)
    state.dropsUnreadableFrom = Number.POSITIVE_INFINITY
    return state
  } catch (error) {
    state.release()
    throw error
  }
}

async function open(state: LogState, options: LogOptions): Promise<void> {
  const { probe, clock } = options.deps
  let names = await listNames(state)
  if (await finishSwaps(state, names)) names = await listNames(state)
  if (names.includes(TRUNCATION_MARKER)) state.integrity.reportTruncation(markedBytes(state))
  const { compactedTo = 0 } = options
  if (compactedTo > 0 || names.includes(TOMBSTONES_FROM)) state.tombstones.load(compactedTo)
  if (compactedTo > 0) state.acceptGaps()
  const slices = new Slices(clock)
  const listing = await sortNames(names, slices)
  if (listing.staleOffsets.length > 0) state.staleOffsets = listing.staleOffsets
  for (const name of listing.orphans) await removeIfThere(state, `${state.directory}/${name}`)
  if (state.names.isDirty) await state.names.sync()
  await createSegments(state, listing, options, slices)
  await slices.finish(state.appendTimes.load(names.includes(APPEND_TIMES)))
  const foundBytes = state.sizeBytes()
  loadEpochs(state)
  await checkFirstSegment(state, options)
  const savedEpoch = state.epochs.latest
  const lastSavedStart = state.epochs.entries.at(-1)?.startOffset ?? 0
  let savedTo = options.recoveryPoint ?? lastSavedStart
  const savedStarts = startsOf(state.epochs.entries, savedTo)
  await findMissingSegments(state, slices)
  const isClean = options.isCleanShutdown && !hasFailedSync(state)
  let endOffset = isClean ? await openClean(state, listing) : undefined
  if (endOffset === undefined) {
    const startedMs = clock.monotonicMs()
    try {
      endOffset = await recoverTail(state, options, listing)
    } catch (error) {
      if (error instanceof StorageError) markFailedSync(state)
      throw error
    }
    probe.recoverySeconds.observe((clock.monotonicMs() - startedMs) / 1000)
  }
  state.offsets.reset(state.offsets.start, endOffset)
  if (options.makeDurable !== undefined) {
    state.names.markNew(options.makeDurable)
    if (!state.isUntouched) await state.names.sync()
  }
  if (state.offsets.start > state.offsets.end) await restartAtLogStart(state)
  await state.appendTimes.settle(state.sizeBytes() !== foundBytes)
  await rebuildMissing(state, listing)
  for (const start of savedStarts) {
    adoptEpoch(state, start)
    // The next recovery must not adopt the epoch of dropped records, whose offsets may be a gap.
    if (start.epoch > state.epochs.latest) state.epochs.requireSave()
  }
  const { savedRecoveryPoint, savedStart } = state.offsets
  const isLost = savedEpoch < 0 && savedRecoveryPoint > state.offsets.start
  const isOutdated =
    isLost || epochBefore(state, isClean ? endOffset : savedRecoveryPoint) > savedEpoch
  if (isOutdated || !areEpochsIntact(state)) {
    await rederiveEpochs(state, savedEpoch >= 0 && !isOutdated)
    savedTo = 0
  }
  state.epochs.truncateFromStart(state.offsets.start)
  // The next startup must not conclude from the epochs that retention deleted the lost records.
  if (state.integrity.has('lost-start'))
    state.epochs.insert(state.epochs.entries[0]?.epoch ?? -1, savedStart)
  for (const range of state.epochs.hidden) state.integrity.suspectRange(range)
  for (const segment of state.integrity.damagedSegments) await examine(state, segment)
  hideEpochsOfHoles(state, savedTo)
  await loadSalvage(state)
  if (lacksAnEnd(state)) state.integrity.report({ kind: 'short' })
  // Mutation test: keep-stale-producer-state
  const deriving = deriveStaleState(state)
  await deriving.catch((error: unknown) => {
    if (!isFull(error)) throw error
    sayFull(state, error)
  })
  await state.expireProducers()
  state.checkOrder()
}

function markedBytes({ deps, directory }: LogState): number {
  const text =
    readOrGarbage(deps.disk, `${directory}/${TRUNCATION_MARKER}`)?.toString('latin1') ?? ''
  // A corrupt marker still proves that a truncation happened.
  return /^[1-9]\d{0,14}\n$/.test(text) ? Number(text) : 1
}

/** Whether the first or the last durable records are lost. */
function lacksAnEnd({ integrity, first, offsets }: LogState): boolean {
  if (integrity.has('lost-start') || first.state === 'missing') return true
  return integrity.holes.some(({ toOffset }) => toOffset === offsets.end)
}

/** Creates the state of a new log without any I/O. The first fsync makes the log durable. */
export function newState(options: NewLogOptions): LogState {
  const state = new LogState(options)
  state.replaceSegments([], state.emptySegment(0))
  state.names.markNew(() => options.makeDurable())
  state.checkOrder()
  return state
}

/** Lists the log directory, creating it if it is missing. */
async function listNames(state: LogState): Promise<string[]> {
  const { disk } = state.deps
  try {
    return (await disk.listAsync(state.directory)).map(({ name }) => name)
  } catch (error) {
    if (!(error instanceof StorageError) || error.code !== 'ENOENT') throw error
    disk.makeDirectory(state.directory)
    await disk.syncDirectory(parentOf(state.directory))
    return []
  }
}

async function sortNames(names: readonly string[], slices: Slices): Promise<Listing> {
  const segmentBases: number[] = []
  const snapshots: number[] = []
  const staleOffsets: number[] = []
  const summed = new Set<number>()
  const indexNames: [number, string][] = []
  for (const name of names) {
    if (slices.isOver()) await slices.rest()
    const match = NAME.exec(name)
    if (match === null) continue
    const offset = Number(match[1])
    if (!Number.isSafeInteger(offset)) continue
    if (match[2] === 'log') segmentBases.push(offset)
    else if (match[2] === 'snapshot') snapshots.push(offset)
    else if (match[2] === 'stale') staleOffsets.push(offset)
    else indexNames.push([offset, name])
    if (match[2] === 'sums') summed.add(offset)
  }
  segmentBases.sort((a, b) => a - b)
  snapshots.sort((a, b) => a - b)
  staleOffsets.sort((a, b) => a - b)
  const bases = new Set(segmentBases)
  const orphans = indexNames.filter(([base]) => !bases.has(base)).map(([, name]) => name)
  return { segmentBases, snapshots, summed, staleOffsets, orphans }
}

async function createSegments(
  state: LogState,
  listing: Listing,
  options: LogOptions,
  slices: Slices,
): Promise<void> {
  const { disk, clock } = state.deps
  for (const baseOffset of listing.segmentBases) {
    if (slices.isOver()) await slices.rest()
    const segment = state.newSegment(baseOffset)
    segment.createdMs = clock.nowMs()
    const tail = options.unreplayed?.baseOffset === baseOffset ? options.unreplayed : undefined
    if (tail !== undefined) attachTail(segment.file, tail)
    segment.setDurableSize(disk.sizeOf(segment.file.path) + (tail?.bytes.length ?? 0))
    state.replaceSegments([], segment)
    if (segment.previous === undefined) continue
    segment.previous.nextOffset = baseOffset
    segment.previous.indexes.isDurable = true
    segment.previous.become('sealed')
  }
  if (state.segmentCount === 0) {
    state.replaceSegments([], state.emptySegment(state.offsets.savedStart))
    if (state.first.baseOffset > 0) makeFile(state, state.first)
  }
  state.offsets.recoverStart(Math.max(state.offsets.savedStart, state.first.baseOffset))
}

/**
 * Handles a first segment that begins after the log start offset. Compaction keeps the first
 * segment even if it becomes empty, so either records are lost or the checkpoint is outdated.
 */
async function checkFirstSegment(state: LogState, options: LogOptions): Promise<void> {
  const { first, epochs, integrity } = state
  const { logStartOffset, recoveryPoint } = options
  if (state.shared.checkpoints === undefined || logStartOffset === undefined) return
  // The epochs begin at the log start offset too, and their file moves with the segments.
  // Mutation test: outdated-start-is-loss
  const startOffset = Math.max(logStartOffset, epochs.entries[0]?.startOffset ?? 0)
  if (first.baseOffset <= startOffset) return
  const wasDurable = first.baseOffset <= state.offsets.savedRecoveryPoint
  if (wasDurable && epochs.latest >= 0) {
    state.replaceSegments([first], placeholder(state, startOffset, first.baseOffset), first)
    state.offsets.recoverStart(startOffset)
    return
  }
  integrity.report({ kind: 'lost-start' })
  // Retention never deletes past the recovery point. These segments have outlasted unsynced ones in
  // a power loss, or a crash has interrupted the truncation of the whole log.
  const isUnsynced = recoveryPoint !== undefined && recoveryPoint <= logStartOffset
  if (isUnsynced && !options.isCleanShutdown) await restartEmpty(state, logStartOffset)
}

/** Quarantines all segments, and starts the log with an empty one at `offset`. */
async function restartEmpty(state: LogState, offset: number): Promise<void> {
  await state.finishReplay()
  const old = state.segmentsFrom()
  for (const segment of old) segment.become('gone')
  // The newest goes first, so that recovery comes to the same conclusion after another crash.
  const stored = old.toReversed().filter(({ isEmpty }) => !isEmpty)
  // Mutation test: drop-unplaced-segments
  await moveToQuarantine(state, stored)
  for (const segment of old) await removeSegment(state, segment)
  const fresh = state.emptySegment(offset)
  if (offset > 0) makeFile(state, fresh)
  await state.names.sync()
  state.replaceSegments(old, fresh)
  state.offsets.reset(offset, offset)
}

/** Loads the files of a clean shutdown. Returns the log end offset, if they are sufficient. */
async function openClean(state: LogState, listing: Listing): Promise<number | undefined> {
  const { active } = state
  const { clock, disk } = state.deps
  let endOffset = active.baseOffset
  if (active.acceptedBytes === 0) {
    active.startEmpty(clock.nowMs())
  } else {
    const { indexes } = active
    const sums = indexes.storedSums()
    if (sums?.logBytes !== active.acceptedBytes) return undefined
    indexes.load(sums)
    // A clean shutdown does not fsync the indexes, so a power loss may have shortened them.
    const isShort = ({ path, savedBytes }: IndexFile) =>
      savedBytes > 0 && (!disk.exists(path) || disk.sizeOf(path) < savedBytes)
    if (indexes.files.some(isShort) || !indexes.aborted.verify()) return undefined
    endOffset = sums.nextOffset
  }

  if (endOffset < Math.max(state.offsets.savedRecoveryPoint, active.baseOffset)) return undefined
  active.nextOffset = endOffset
  const newest = listing.snapshots.at(-1)
  const isKnown = newest === endOffset && (await loadSnapshot(state, newest))
  if (!isKnown && endOffset > 0) return undefined
  state.names.markDirty() // A file may be newer than the last fsync of the directory.
  if (isKnown) state.snapshots.onSaved(endOffset, 'kept')
  return endOffset
}

function loadEpochs(state: LogState): void {
  const stored = readChecked(state.deps.disk, `${state.directory}/${LEADER_EPOCHS}`)
  if (stored === undefined || !stored.isIntact || !state.epochs.decode(stored.text)) {
    state.epochs.clear()
  }
  state.epochs.markSaved()
}

/** Even an intact checkpoint lacks the first epochs if a later log start offset was not saved. */
async function rederiveEpochs(state: LogState, isCheckpointIntact: boolean): Promise<void> {
  const known = isCheckpointIntact ? [...state.epochs.entries] : []
  if (!isCheckpointIntact) {
    state.deps.probe.rebuiltCheckpoints++
    state.deps.logger.warn('Rebuilding the leader epoch cache from the records', {
      event: 'log.epochs_rebuilt',
      ...state.fields(),
    })
  }
  await rebuildEpochs(state)
  for (const start of known) adoptEpoch(state, start)
}

/** The epochs from `savedTo` on were read from the records, so a hole there may hide one. */
function hideEpochsOfHoles({ epochs, integrity, offsets }: LogState, savedTo: number): void {
  // The log lists the holes of each segment separately.
  const joined: CorruptRange[] = []
  for (const { fromOffset, toOffset } of integrity.holes) {
    const before = joined.at(-1)?.toOffset === fromOffset ? joined.pop() : undefined
    joined.push({ fromOffset: Math.max(before?.fromOffset ?? fromOffset, savedTo), toOffset })
  }
  for (const hole of joined.filter(({ fromOffset, toOffset }) => fromOffset < toOffset)) {
    if (epochs.at(hole.fromOffset) !== epochs.following(hole, offsets.end)) epochs.hide(hole)
  }
  if (epochs.hidden.length === 0) return
  integrity.report({ kind: 'hidden-epochs' })
  epochs.onRevealed = () => integrity.settle('hidden-epochs')
}

/** Every record has an epoch, so a log needs an entry at or before its first batch. */
function areEpochsIntact(state: LogState): boolean {
  const { epochs, offsets } = state
  if (offsets.start === offsets.end) return true
  const first = epochs.entries[0]
  if (first === undefined) return false
  const { startOffset } = first
  return (
    startOffset <= offsets.start ||
    startOffset <= (nextBatch(state, offsets.start)?.nextOffset ?? 0)
  )
}

/**
 * Returns the leader epoch of the last batch before the recovery point, or -1. That epoch was saved
 * before the recovery point was, so an epoch checkpoint without it has been replaced by an older
 * one.
 */
function epochBefore(state: LogState, recoveryPoint: number): number {
  const offset = Math.min(recoveryPoint, state.offsets.end) - 1
  if (offset < state.offsets.start) return -1
  const segment = state.segmentAt(offset)
  if (segment.state === 'missing' || segment.isEmpty) return -1
  const { file } = segment
  const wasOpen = file.open !== undefined
  let position = Math.max(0, segment.boundaryBefore(segment.acceptedBytes - 1, offset + 1))
  let batch = segment.batchAt(position)
  while (batch !== undefined && batch.lastOffset < offset) {
    position += batch.sizeBytes
    batch = segment.batchAt(position)
  }
  if (!wasOpen) file.close()
  return batch !== undefined && batch.baseOffset <= offset ? batch.leaderEpoch : -1
}

/** Restarts the log, empty, at a log start offset that is past all surviving records. */
async function restartAtLogStart(state: LogState): Promise<void> {
  state.deps.logger.warn('No records remain after the log start offset; restarting the log there', {
    event: 'log.restarted_at_start_offset',
    ...state.fields(),
    logStartOffset: state.offsets.start,
    logEndOffset: state.offsets.end,
  })
  await restartEmpty(state, state.offsets.start)
  state.producers.clear()
  state.epochs.clear()
}

/** Rebuilds the indexes of closed segments without a `.sums` file (from Kafka, or a crash). */
async function rebuildMissing(state: LogState, listing: Listing): Promise<void> {
  for (const segment of state.segmentsFrom()) {
    if (segment.state === 'active' || listing.summed.has(segment.baseOffset)) continue
    if (!segment.indexes.aborted.isLost) continue
    try {
      await rebuildSegment(state, segment)
    } catch (error) {
      // If the indexes are in memory and only the files are missing, maintenance writes them.
      const isKept = segment.indexes.isLoaded && segment.indexes.needsRebuild
      const areGapsLost = segment.hasGaps && segment.indexes.gapsRecord === 'absent'
      if (!isFull(error) || !isKept || areGapsLost) throw error
      sayFull(state, error)
    }
  }
}
