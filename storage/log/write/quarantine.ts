/**
 * Quarantines the end of a log before it is truncated, by copying it to a directory next to the
 * log. The copy consists of the topic ID and segment files that Kafka's tools can read.
 *
 * Invariant: a copy has a temporary name, which startup deletes, until all of it is durable.
 */

import { parentOf } from '../../../base/directories.ts'
import { StorageError } from '../../../base/errors.ts'
import { PARTITION_METADATA } from '../files/checkpoints.ts'
import { removedStem } from '../files/names.ts'
import { readOrGarbage } from '../files/unreadable.ts'
import { LOG_SUFFIX, type Segment, segmentName } from '../segment/segment.ts'
import { ignoreStorageError, withRecoverySpace } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'

/** Each chunk is read on the thread pool and written synchronously, which takes about 0.2 ms. */
const PIECE_BYTES = 256 * 1024
/** Bytes between fsyncs. A larger fsync would delay those of other logs. */
const SYNC_BYTES = 4 * 1024 * 1024
/** Free space that the copy must leave for other writers. */
const FREE_BYTES_MIN = 16 * 1024 * 1024

export interface QuarantineCopy {
  readonly directory: string
  /** The first offset that the copy may contain. It contains all later ones. */
  readonly fromOffset: number
  readonly sizeBytes: number
}

/** Bytes [position, endPosition) of a segment. */
interface Part {
  readonly segment: Segment
  readonly position: number
  readonly endPosition: number
  readonly baseOffset: number
}

/**
 * Copies the batch that contains `offset` and all later written batches. Returns undefined if
 * `isWanted` returns false. Rejects with StorageError, leaving no partial copy. The caller ensures
 * that no segment is replaced or removed meanwhile. With `isLossy`, unreadable blocks are copied as
 * garbage, and a file that is too short is copied as it is.
 */
export async function copyToQuarantine(
  state: LogState,
  offset: number,
  isWanted: () => boolean,
  isLossy: boolean,
): Promise<QuarantineCopy | undefined> {
  const { disk } = state.deps
  const parts = partsFrom(state, offset)
  const sizeBytes = parts.reduce((sum, one) => sum + one.endPosition - one.position, 0)
  const parent = parentOf(state.directory)
  const { freeBytes } = await disk.space(parent)
  if (freeBytes < sizeBytes + FREE_BYTES_MIN) {
    const reason = `${sizeBytes} bytes have to be copied, but only ${freeBytes} are free`
    throw new StorageError('ENOSPC', parent, { text: 'quarantine records in' }, { reason })
  }
  const [unfinished, directory] = unusedNames(state, offset)
  let isDone = false
  try {
    disk.makeDirectory(unfinished)
    await copyTopicId(state, unfinished)
    for (const part of parts)
      if (!(await copyPart(state, part, unfinished, isWanted, isLossy))) return undefined
    await disk.syncDirectory(unfinished)
    if (!isWanted()) return undefined
    disk.rename(unfinished, directory)
    isDone = true
    await disk.syncDirectory(parent)
  } finally {
    if (!isDone) await disk.removeDirectory(unfinished)
  }
  return { directory, fromOffset: parts[0]?.baseOffset ?? offset, sizeBytes }
}

/** Moves whole files of batches, which need no disk space. Rejects with StorageError. */
export async function moveToQuarantine(
  state: LogState,
  files: readonly Pick<Segment, 'path' | 'baseOffset'>[],
): Promise<void> {
  if (files.length === 0) return
  const { disk, logger } = state.deps
  const [, path] = unusedNames(state, files[0]!.baseOffset)
  await withRecoverySpace(state.deps, async () => disk.makeDirectory(path))
  await disk.syncDirectory(parentOf(path))
  for (const file of files) {
    disk.rename(file.path, `${path}/${segmentName(file.baseOffset)}${LOG_SUFFIX}`)
  }
  await disk.syncDirectory(path)
  await state.names.sync()
  await copyTopicId(state, path).catch(ignoreStorageError)
  const message = 'Quarantined records (*-stray) that do not continue their log'
  logger.error(message, { event: 'log.records_quarantined', ...state.fields(), path })
}

function partsFrom(state: LogState, offset: number): Part[] {
  const found = state.segmentAt(offset).find(offset)
  const { position } = found
  const baseOffset = found.outcome === 'batch' ? found.baseOffset : found.endBefore
  const parts = state.segmentsFrom(offset).map((segment, i): Part => {
    const { acceptedBytes: endPosition } = segment
    if (i === 0) return { segment, position, endPosition, baseOffset }
    return { segment, position: 0, endPosition, baseOffset: segment.baseOffset }
  })
  return parts.filter(({ position: from, endPosition }) => from < endPosition)
}

/**
 * Returns unused temporary and final directory names. Only the final name contains the topic and
 * partition.
 */
function unusedNames({ directory, deps }: LogState, offset: number): [string, string] {
  const parent = parentOf(directory)
  const stem = removedStem(directory.slice(parent.length + 1))
  const hex = (value: number) => value.toString(16).padStart(16, '0')
  for (let stamp = deps.clock.nowMs(); ; stamp++) {
    const id = hex(offset) + hex(stamp)
    const unfinished = `${parent}/aside.${id}-delete`
    const done = `${parent}/${stem}.${id}-stray`
    if (!deps.disk.exists(unfinished) && !deps.disk.exists(done)) return [unfinished, done]
  }
}

async function copyTopicId(state: LogState, target: string): Promise<void> {
  const { directory, deps } = state
  const { disk } = deps
  const text = readOrGarbage(disk, `${directory}/${PARTITION_METADATA}`)
  if (text === undefined) return
  using file = disk.open(`${target}/${PARTITION_METADATA}`, 'new')
  file.write(text, 0, text.length, 0)
  await file.sync()
}

/** Copies part of one segment. Returns false if the copy was cancelled. */
async function copyPart(
  { deps: { disk }, integrity }: LogState,
  { segment, position, endPosition, baseOffset }: Part,
  directory: string,
  isWanted: () => boolean,
  isLossy: boolean,
): Promise<boolean> {
  using target = disk.open(`${directory}/${segmentName(baseOffset)}${LOG_SUFFIX}`, 'new')
  const piece = Buffer.allocUnsafeSlow(Math.min(PIECE_BYTES, endPosition - position))
  let unsyncedBytes = 0
  for (let from = position; from < endPosition;) {
    const wanted = Math.min(piece.length, endPosition - from)
    const length = await segment.readAsync(piece, 0, wanted, from)
    if (!isWanted()) return false
    if (!isLossy) segment.checkReadable(position)
    if (length === 0 && isLossy) {
      await target.sync()
      break
    }
    if (length === 0) {
      integrity.suspect(segment)
      throw new StorageError('EIO', segment.file.path, { text: 'read the end of' })
    }
    target.write(piece, 0, length, from - position)
    from += length
    unsyncedBytes += length
    if (unsyncedBytes < SYNC_BYTES && from < endPosition) continue
    await target.sync()
    unsyncedBytes = 0
  }
  return isWanted()
}
