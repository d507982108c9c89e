/** Helpers that create, fsync and remove a log's segment, snapshot and leader epoch files. */

import { assert } from '../../../base/assert.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import { TRUNCATION_MARKER } from '../files/names.ts'
import { readOrGarbage } from '../files/unreadable.ts'
import { decodeSnapshot, encodeSnapshot } from '../producers/producer-snapshot.ts'
import type { Producers } from '../producers/producer-state.ts'
import { LOG_SUFFIX, type Segment, segmentName } from '../segment/segment.ts'
import { INDEX_SUFFIXES, SUMS_SUFFIX } from '../segment/segment-indexes.ts'
import { ignoreStorageError, withRecoverySpace } from '../shortage.ts'
import type { LogState } from './log-state.ts'

const SNAPSHOT_SUFFIX = '.snapshot'

/**
 * Creates an empty segment file, whose name records its base offset. The file becomes durable with
 * the next directory fsync.
 */
export function makeFile(state: LogState, segment: Segment): void {
  segment.file.use()
  state.names.markDirty()
}

export function snapshotPath(state: LogState, offset: number): string {
  return `${state.directory}/${segmentName(offset)}${SNAPSHOT_SUFFIX}`
}

/** Loads the producer snapshot at `offset`. Returns false if it is missing or corrupt. */
export async function loadSnapshot(
  state: LogState,
  offset: number,
  producers: Producers = state.producers,
): Promise<boolean> {
  const { disk, logger } = state.deps
  const path = snapshotPath(state, offset)
  const bytes = readOrGarbage(disk, path)
  producers.clear()
  if (bytes === undefined) return false
  const isIntact = await state.inSlices(decodeSnapshot(bytes, producers, disk.modifiedMs(path)))
  // The checksum does not cover the offset, so an intact snapshot may belong somewhere else.
  const isEarlier = producers.allInTransaction().every((one) => one.transactionStart < offset)
  if (isIntact && isEarlier) return true
  producers.clear()
  state.deps.probe.rebuiltSnapshots++
  const fields = { ...state.fields(), offset }
  // Only these snapshots have certainly been fsynced, so a power loss may have torn any other.
  const point = state.offsets.savedRecoveryPoint
  const isSynced = offset === state.first.baseOffset ? offset <= point : offset < point
  if (isSynced && state.segmentAt(offset).baseOffset === offset) {
    const message = 'Producer snapshot is corrupt; falling back to an older one'
    logger.warn(message, { event: 'log.snapshot_corrupt', ...fields })
  } else {
    const message = 'Producer snapshot is incomplete; falling back to an older one'
    logger.info(message, { event: 'log.snapshot_incomplete', ...fields })
  }
  return false
}

/** Deletes a segment's files immediately. The caller fsyncs the directory. */
export async function removeSegment(state: LogState, segment: Segment): Promise<void> {
  segment.become('gone')
  for (const suffix of [LOG_SUFFIX, ...INDEX_SUFFIXES]) {
    await removeIfThere(state, segment.stem + suffix)
  }
}

/**
 * Invalidates the `.sums` file of a segment whose indexes have lost entries, and removes those
 * entries from the files. If the segment has offset gaps, its `.sums` file is kept to record that.
 */
export async function trimIndexes(state: LogState, segment: Segment): Promise<void> {
  const { disk } = state.deps
  const keepsSums = segment.hasGaps && disk.exists(segment.stem + SUMS_SUFFIX)
  if (keepsSums) segment.indexes.invalidateSums()
  else await removeIfThere(state, segment.stem + SUMS_SUFFIX)
  for (const { path, savedBytes } of segment.indexes.files) {
    if (savedBytes === 0) await removeIfThere(state, path)
    else if (disk.exists(path) && disk.sizeOf(path) > savedBytes) {
      const file = disk.open(path, 'write')
      // A longer file is valid too, so a failure only leaves stale entries for Kafka's tools.
      await file.truncate(savedBytes).catch(ignoreStorageError)
      file.close()
    }
  }
  segment.indexes.forgetSums()
  if (keepsSums) segment.indexes.gapsRecord = 'written'
}

export async function removeIfThere(state: LogState, path: string): Promise<void> {
  if (!state.deps.disk.exists(path)) return
  try {
    await state.shared.unlinks.run(() => state.deps.disk.remove(path, { isGradual: true }))
    state.names.markDirty()
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    if (error.code === 'EISDIR') renameForeignDirectory(state, path)
    else if (error.code !== 'ENOENT') throw error
  }
}

/** Frees the name of a log's file. The log did not create the directory, so it is not deleted. */
function renameForeignDirectory(state: LogState, path: string): void {
  const { disk } = state.deps
  let number = 0
  while (disk.exists(`${path}.directory-${number}`)) number++
  disk.rename(path, `${path}.directory-${number}`)
  state.names.markDirty()
}

/** Fsyncs a file's content if the file exists. Does not fsync its directory entry. */
export async function syncFile(state: LogState, path: string): Promise<void> {
  const { disk } = state.deps
  if (!disk.exists(path)) return
  using file = disk.open(path, 'write')
  await file.sync()
}

/**
 * Durably records that a segment has gaps. This must happen before records after a gap count as
 * durable, or recovery would truncate at the gap. The caller fsyncs the directory, and may do so
 * concurrently.
 */
export async function makeGapsDurable(state: LogState, segment: Segment): Promise<void> {
  segment.indexes.saveGaps()
  state.names.markDirty()
  await syncFile(state, segment.stem + SUMS_SUFFIX)
  segment.indexes.gapsRecord = 'durable'
}

/** Offsets of the snapshot files, in ascending order. */
export async function snapshotOffsets(state: LogState): Promise<number[]> {
  const offsets: number[] = []
  for (const { name } of await state.deps.disk.listAsync(state.directory)) {
    const match = /^(\d{20})\.snapshot$/.exec(name)
    if (match !== null && Number.isSafeInteger(Number(match[1]))) offsets.push(Number(match[1]))
  }
  return offsets.sort((a, b) => a - b)
}

export function isFull(error: unknown): error is StorageError {
  return error instanceof StorageError && error.code === 'ENOSPC'
}

/** Logs that the disk is full. Startup continues regardless. */
export function sayFull(state: LogState, error: StorageError): void {
  const message = 'Disk is full; opening the log without saving its indexes and other metadata'
  state.deps.logger.warn(message, {
    event: 'log.opened_on_full_disk',
    ...state.fields(),
    error: error.message,
  })
}

/**
 * Saves indexes while a log is being opened. If the disk is full, they stay in memory and
 * maintenance rebuilds the files later. Other StorageErrors are thrown.
 */
export function saveSealedOrLater(state: LogState, segment: Segment): void {
  try {
    segment.saveSealed()
  } catch (error) {
    if (!isFull(error)) throw error
    sayFull(state, error)
    assert(segment.indexes.isLoaded, 'the indexes are in memory')
    segment.indexes.needsRebuild = true
    segment.indexes.isDurable = false
  }
}

/** Saves the active segment's indexes if possible, so that a crash needs no scan of all of it. */
export function saveActiveIndexes({ active, hasUnreplayedTail }: LogState): void {
  try {
    if (active.indexes.offsets.count > 0 && !hasUnreplayedTail) active.indexes.save()
  } catch (error) {
    if (!isShortage(error)) throw error
  }
}

export function snapshotOf(state: LogState, producers = state.producers): Promise<Buffer> {
  return state.inSlices(encodeSnapshot(producers))
}

/** Writes the producer snapshot for `offset` without an fsync. Throws StorageError. */
export function writeSnapshot(state: LogState, offset: number, bytes: Buffer): void {
  const { disk } = state.deps
  const path = snapshotPath(state, offset)
  // A file left over from a full disk may be longer than the new snapshot.
  if (disk.exists(path)) disk.rename(path, `${path}.deleted`)
  {
    using file = disk.open(path, 'write')
    file.write(bytes, 0, bytes.length, 0)
  }
  state.names.markDirty()
}

/**
 * Reports that recovery is about to drop bytes, and makes that durable unless the log is not a
 * replica (no checkpoints). Rejects with StorageError.
 */
export async function markTruncation(state: LogState, bytes: number): Promise<void> {
  const text = Buffer.from(`${state.integrity.reportTruncation(bytes)}\n`)
  if (state.shared.checkpoints === undefined) return
  try {
    const path = `${state.directory}/${TRUNCATION_MARKER}`
    await withRecoverySpace(state.deps, () => state.deps.disk.replaceFile(path, text))
  } catch (error) {
    if (!isFull(error)) throw error
    sayFull(state, error)
  }
}

const stalePath = ({ directory }: LogState, offset: number): string =>
  `${directory}/${segmentName(offset)}.stale`

/**
 * Records that the producer state and the transaction indexes from `offset` on may not match the
 * records. Does nothing unless the log is a replica. Rejects with StorageError.
 */
export async function markStale(state: LogState, offset: number): Promise<void> {
  if (state.shared.checkpoints === undefined || state.staleOffsets.includes(offset)) return
  await saveStaleFiles(state, [offset]).catch((error: unknown) => {
    if (!isFull(error)) throw error // The log must open on a full disk too.
  })
  state.staleOffsets = [...new Set([...state.staleOffsets, offset])].sort((a, b) => a - b)
}

export async function saveStaleFiles(state: LogState, offsets = state.staleOffsets): Promise<void> {
  for (const offset of offsets) state.deps.disk.open(stalePath(state, offset), 'write').close()
  await state.names.sync()
}

/** Removes the `.stale` files in [from, to). Rejects with StorageError. */
export async function unmarkStale(state: LogState, from: number, to = Infinity): Promise<void> {
  for (const offset of state.staleOffsets.filter((one) => one >= from && one < to)) {
    await removeIfThere(state, stalePath(state, offset))
    state.staleOffsets = state.staleOffsets.filter((one) => one !== offset)
  }
}
