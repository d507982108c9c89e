/**
 * Replaces segments with a compacted one, and completes or undoes an interrupted replacement at
 * startup. New files start as `.cleaned` (incomplete; startup deletes them), become `.swap`
 * (complete; startup installs them and deletes the segments they cover), and then lose the suffix.
 * Old files are renamed to `.deleted`.
 *
 * Invariant: each step is durable before the next begins, so a crash leaves either the old segments
 * or the new one, never a mixture.
 */

import { assert } from '../../../base/assert.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import { Slices } from '../../../base/slices.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetDeltaAt,
  maxTimestampAt,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import type { CleanableSegment, CleanedSegment } from '../compaction/cleaner.ts'
import { isForeignEntry, isLeftover } from '../files/names.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import { scanIntact } from '../segment/scan.ts'
import { LOG_SUFFIX, type Segment } from '../segment/segment.ts'
import { INDEX_SUFFIXES, SUMS_SUFFIX } from '../segment/segment-indexes.ts'
import type { LogState } from '../state/log-state.ts'
import { ensureSnapshots } from '../state/rebuild-producers.ts'
import { removeIfThere, snapshotPath, syncFile } from '../state/segment-files.ts'

/**
 * An index interval that gives every batch an entry. A compacted segment has offset gaps, so the
 * index is the only way to verify the base offset of a batch.
 */
const EVERY_BATCH = -1
/** Index entries are saved in chunks, because a segment of small batches can have a million. */
const ENTRIES_PER_SAVE = 4096
const FILE_SUFFIXES = [LOG_SUFFIX, ...INDEX_SUFFIXES]

export class Replacement implements CleanedSegment {
  readonly segment: Segment
  deletionsGoneTo = 0

  readonly #indexIntervalBytes: number
  #isOpen = true

  /**
   * Creates the `.cleaned` segment. Pass `indexIntervalBytes` to get a sparse index, which is
   * enough for a segment without offset gaps. Throws StorageError.
   */
  constructor(state: LogState, baseOffset: number, indexIntervalBytes = EVERY_BATCH) {
    this.#indexIntervalBytes = indexIntervalBytes
    const { disk, clock } = state.deps
    const { stem } = state.newSegment(baseOffset)
    for (const suffix of FILE_SUFFIXES) {
      const path = stem + suffix + CLEANED_SUFFIX
      if (disk.exists(path)) disk.rename(path, stem + suffix + DELETED_SUFFIX)
    }
    const file = state.shared.files.file(stem + LOG_SUFFIX + CLEANED_SUFFIX, 'write')
    this.segment = state.newSegment(baseOffset, file)
    this.segment.startEmpty(clock.nowMs())
    this.segment.indexes.suffix = CLEANED_SUFFIX
    this.segment.hasGaps = indexIntervalBytes === EVERY_BATCH
    file.use()
    state.rewrites.countReplacement(1)
  }

  /** Records that the temporary file names are no longer in use. */
  finish(state: LogState): void {
    if (this.#isOpen) state.rewrites.countReplacement(-1)
    this.#isOpen = false
  }

  /** Appends bytes that are not a valid batch, to mark a corrupt range that was not repaired. */
  appendInvalid(bytes: Buffer): void {
    const { segment } = this
    segment.file.use().write(bytes, 0, bytes.length, segment.acceptedBytes)
    segment.file.isDirty = true
    segment.acceptedBytes += bytes.length
    segment.sizeBytes = segment.acceptedBytes
  }

  get baseOffset(): number {
    return this.segment.baseOffset
  }

  get sizeBytes(): number {
    return this.segment.sizeBytes
  }

  append(source: Buffer, start: number, end: number): void {
    const { segment } = this
    const interval = this.#indexIntervalBytes
    segment.file.use().write(source, start, end, segment.acceptedBytes)
    segment.file.isDirty = true
    for (let at = start; at < end;) {
      const size = batchSizeAt(source, at)
      assert(size >= RECORDS_AT && at + size <= end, 'whole batches are appended')
      const baseOffset = baseOffsetAt(source, at)
      assert(baseOffset >= segment.nextOffset, 'batches are appended in order')
      const lastOffset = baseOffset + lastOffsetDeltaAt(source, at)
      const maxTimestampMs = maxTimestampAt(source, at)
      segment.indexes.note(segment.acceptedBytes, size, lastOffset, maxTimestampMs, interval)
      segment.nextOffset = lastOffset + 1
      segment.acceptedBytes += size
      segment.sizeBytes = segment.acceptedBytes
      at += size
    }
    if (segment.indexes.offsets.unsavedCount >= ENTRIES_PER_SAVE) segment.indexes.saveEntries()
  }

  sync(): Promise<void> {
    return this.segment.file.sync()
  }

  appendAborted(range: AbortedEntry): void {
    this.segment.indexes.aborted.push(range)
  }
}

/**
 * Makes the replacement durable. The caller holds the log's lock. Returns false if `replaced` has
 * left the log. A StorageError leaves the log unchanged.
 */
export async function prepareReplacement(
  state: LogState,
  replaced: readonly CleanableSegment[],
  cleaned: CleanedSegment,
): Promise<boolean> {
  assert(cleaned instanceof Replacement, 'the replacement was created by this log')
  assert(replaced.length > 0 && replaced[0]!.baseOffset === cleaned.baseOffset)
  const segments = state.segmentsFrom(cleaned.baseOffset)
  const isThere = replaced.every((segment, i) => segments[i] === segment)
  if (!isThere || replaced.length >= segments.length) return false
  const { segment } = cleaned
  segment.nextOffset = replaced.at(-1)!.nextOffset
  segment.saveSealed()
  for (const suffix of FILE_SUFFIXES) await syncFile(state, segment.stem + suffix + CLEANED_SUFFIX)
  checkExists(state, segment.stem + LOG_SUFFIX + CLEANED_SUFFIX)
  // Compaction may remove a producer's last five batches, so a snapshot must preserve them.
  await ensureSnapshots(state, [segment.nextOffset])
  // The replacement's modification time says nothing about its records.
  await state.appendTimes.save(segment.nextOffset)
  // Mutation test: forget-removed-tombstones
  await state.tombstones.raise(cleaned.deletionsGoneTo)
  segment.file.release()
  return true
}

/**
 * Installs the replacement, under the same lock. After a StorageError, only recovery can tell which
 * files make up the log.
 */
export async function swapIn(
  state: LogState,
  replaced: readonly CleanableSegment[],
  cleaned: CleanedSegment,
  remove: (path: string) => void,
): Promise<void> {
  assert(cleaned instanceof Replacement, 'the replacement was created by this log')
  const { retries } = state
  const { disk } = state.deps
  const { segment } = cleaned
  const old = state.segmentsFrom(segment.baseOffset).slice(0, replaced.length)
  assert(old.at(-1) === replaced.at(-1), 'the replaced segments are in the log')
  // Rename the log file last, so that a `.log.swap` implies that its indexes were renamed too.
  for (const suffix of [...INDEX_SUFFIXES, LOG_SUFFIX]) {
    const path = segment.stem + suffix
    if (!disk.exists(path + CLEANED_SUFFIX)) continue
    await retries.run(() => disk.rename(path + CLEANED_SUFFIX, path + SWAP_SUFFIX))
  }
  await retries.run(() => state.names.sync())
  checkExists(state, segment.stem + LOG_SUFFIX + SWAP_SUFFIX)
  const slices = new Slices(state.deps.clock)
  const pinned: Segment[] = []
  try {
    // Readers keep using the old files until the new one is in place.
    for (const gone of old) {
      await retries.run(() => gone.file.pin())
      pinned.push(gone)
    }
    state.rewrites.swapOut(old)
    for (const gone of old) {
      if (slices.isOver()) await slices.rest()
      await retries.run(() => {
        gone.load()
        for (const index of gone.indexes.files) index.pin()
        for (const suffix of FILE_SUFFIXES) renameToDeleted(state, gone.stem + suffix, remove)
      })
    }
    await retries.run(() => state.names.sync())
    await retries.run(() => renameSwapped(state, segment.stem))
    state.replaceSegments(old, placed(state, segment))
    state.deps.probe.deletedSegments.compaction += old.length - 1
  } finally {
    cleaned.finish(state)
    state.rewrites.swapOut([])
    for (const gone of pinned) {
      gone.file.unpin()
      for (const index of gone.indexes.files) index.unpin()
      gone.become('gone')
      gone.file.release() // If the log was deleted meanwhile, the pin has reopened the file.
    }
  }
  for (const { baseOffset } of old.slice(1)) {
    await removeIfThere(state, snapshotPath(state, baseOffset))
  }
}

/** Returns a Segment for the replacement under its final name. */
function placed(state: LogState, cleaned: Segment): Segment {
  const segment = state.newSegment(cleaned.baseOffset)
  segment.setDurableSize(cleaned.acceptedBytes)
  segment.nextOffset = cleaned.nextOffset
  segment.createdMs = cleaned.createdMs
  segment.indexes.load(cleaned.indexes.currentSums())
  segment.become('sealed')
  segment.indexes.isDurable = true
  return segment
}

/**
 * Durably removes a segment by renaming its files to `.deleted`; `remove` deletes them later. The
 * log file is renamed first: after a crash, startup can simply delete indexes without a log file,
 * but would have to scan a log file without indexes.
 */
export async function markSegmentDeleted(
  state: LogState,
  segment: Segment,
  remove: (path: string) => void,
): Promise<void> {
  segment.become('gone')
  const drop = async (path: string) => {
    try {
      renameToDeleted(state, path, remove)
    } catch (error) {
      // A new name may need space, but deleting a file does not.
      if (!isShortage(error)) throw error
      await removeIfThere(state, path)
    }
  }
  await drop(segment.stem + LOG_SUFFIX)
  await state.names.sync()
  for (const suffix of INDEX_SUFFIXES) await drop(segment.stem + suffix)
}

function renameToDeleted(state: LogState, path: string, remove: (path: string) => void): void {
  const { disk } = state.deps
  if (!disk.exists(path)) return
  disk.rename(path, path + DELETED_SUFFIX)
  state.names.markDirty()
  remove(path + DELETED_SUFFIX)
}

export async function discard(state: LogState, cleaned: CleanedSegment): Promise<void> {
  assert(cleaned instanceof Replacement, 'the replacement was created by this log')
  const { segment } = cleaned
  segment.become('gone')
  try {
    for (const suffix of FILE_SUFFIXES) {
      await removeIfThere(state, segment.stem + suffix + CLEANED_SUFFIX)
    }
  } finally {
    cleaned.finish(state)
  }
}

function checkExists(state: LogState, path: string): void {
  if (!state.deps.disk.exists(path)) throw new StorageError('ENOENT', path, { text: 'install' })
}

const CLEANED_SUFFIX = '.cleaned'
const SWAP_SUFFIX = '.swap'
const DELETED_SUFFIX = '.deleted'

/**
 * Cleans up interrupted replacements at startup. `names` lists the log's directory. Returns true if
 * any file changed. Rejects with StorageError.
 */
export async function finishSwaps(state: LogState, names: readonly string[]): Promise<boolean> {
  const { disk } = state.deps
  const swaps: string[] = []
  let isChanged = false
  const own = names
    .filter((name) => name.endsWith(SWAP_SUFFIX) || isLeftover(name))
    .filter((name) => !isForeignEntry({ name, isDirectory: false }))
  for (const name of own) {
    if (name.endsWith(LOG_SUFFIX + SWAP_SUFFIX)) swaps.push(name)
    if (!isLeftover(name)) continue
    await removeIfThere(state, `${state.directory}/${name}`)
    isChanged = true
  }
  for (const name of swaps.sort()) {
    await finishSwap(state, Number(name.slice(0, 20)), names)
    isChanged = true
  }
  for (const name of own) {
    if (!name.endsWith(SWAP_SUFFIX) || swaps.includes(name)) continue
    const path = `${state.directory}/${name}`
    if (!disk.exists(path)) continue
    // This `.swap` index belongs to a replacement whose log file is either already in place, or was
    // never renamed to `.swap`. In the second case the old index still exists and is kept.
    const place = path.slice(0, -SWAP_SUFFIX.length)
    const stem = path.slice(0, state.directory.length + 21)
    if (disk.exists(stem + LOG_SUFFIX) && !disk.exists(place)) disk.rename(path, place)
    else await removeIfThere(state, path)
    isChanged = true
  }
  if (swaps.length > 0) await vouchForGaps(state)
  if (isChanged) await state.names.sync()
  return isChanged
}

/**
 * Writes a `.sums` file that allows offset gaps for each closed segment that has none. The
 * interrupted swap explains the missing file, so gaps in that segment are not data loss.
 */
async function vouchForGaps(state: LogState): Promise<void> {
  const names = (await state.deps.disk.listAsync(state.directory)).map(({ name }) => name)
  const sums = new Set(names.filter((name) => name.endsWith(SUMS_SUFFIX)))
  for (const name of names
    .filter((one) => /^\d{20}\.log$/.test(one))
    .sort()
    .slice(0, -1)) {
    const stem = name.slice(0, 20)
    try {
      if (!sums.has(stem + SUMS_SUFFIX)) state.newSegment(Number(stem)).indexes.invalidateSums()
    } catch (error) {
      // If the file cannot be written, the gaps are checked against other replicas instead.
      if (!isShortage(error)) throw error
    }
  }
}

async function finishSwap(
  state: LogState,
  baseOffset: number,
  names: readonly string[],
): Promise<void> {
  const { stem } = state.newSegment(baseOffset)
  const path = stem + LOG_SUFFIX + SWAP_SUFFIX
  let endOffset = baseOffset + 1
  const swap = state.fileSegment(baseOffset, path)
  try {
    await scanIntact(swap, 0, (_buffer, _at, _end, _position, _base, last) => {
      endOffset = last + 1
    })
  } finally {
    swap.file.close()
  }
  for (const name of names) {
    const base = /^\d{20}\.log$/.test(name) ? Number(name.slice(0, 20)) : -1
    if (base < baseOffset || base >= endOffset) continue
    const old = state.newSegment(base)
    for (const suffix of [...INDEX_SUFFIXES, LOG_SUFFIX]) {
      await removeIfThere(state, old.stem + suffix)
    }
  }
  await state.names.sync()
  await renameSwapped(state, stem)
  state.deps.logger.info('Completed an interrupted segment swap', {
    event: 'log.swap_completed',
    ...state.fields(),
    baseOffset,
    endOffset,
  })
}

/** The last step of a replacement: removes the `.swap` suffixes, starting with the log file. */
async function renameSwapped(state: LogState, stem: string): Promise<void> {
  const { disk } = state.deps
  for (const suffix of [LOG_SUFFIX, ...INDEX_SUFFIXES]) {
    const path = stem + suffix
    if (disk.exists(path + SWAP_SUFFIX)) disk.rename(path + SWAP_SUFFIX, path)
  }
  await state.names.sync()
}
