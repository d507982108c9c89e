/**
 * Salvage: the intact batches that recovery found after a torn write, kept in a separate file.
 *
 * A zeroed sector or a lost file after the recovery point looks exactly like a torn write, so
 * recovery truncates the log there. The later batches may nevertheless be the last copies of
 * acknowledged records. They are kept until the replica has asked the others for the missing range
 * (see replication/repair/tail-repair.ts), and other replicas can read them meanwhile. If they
 * cannot be appended again, they are quarantined.
 *
 * Invariants: the file is durable before the log is truncated, and it is durably removed before the
 * log accepts any other records. The log and its salvage therefore never diverge.
 */
import { isShortage, rethrowAsScratch } from '../../../base/errors.ts'
import { batchSizeAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import type { UnreadablePart } from '../files/unreadable.ts'
import type { SalvagedPiece } from '../segment/corrupt-ranges.ts'
import { scanIntact, type VisitBatch } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import { withRecoverySpace } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'
import { removeIfThere } from '../state/segment-files.ts'
import { moveToQuarantine } from '../write/quarantine.ts'

const SALVAGE_FILE = 'salvage'
const PIECE_BYTES = 65_536

/** The bytes of a segment from `position` on. */
export interface SalvageSource {
  readonly segment: Segment
  readonly position: number
}

/**
 * Saves the intact batches of `sources` from `offset` on, followed by any that an earlier startup
 * saved. Does nothing if they do not fit, because the log must still open. Rejects with
 * StorageError, also if `sources` could not be read and so must not be dropped.
 */
export async function saveSalvage(
  state: LogState,
  sources: readonly SalvageSource[],
  offset: number,
): Promise<void> {
  // A log without checkpoints is not a replica, so no peer could supply the missing range.
  if (state.shared.checkpoints === undefined) return
  const { disk, logger } = state.deps
  const temporary = `${pathOf(state)}.tmp`
  try {
    const copy = (allowsGaps: boolean) =>
      withRecoverySpace(state.deps, () => copyIntact(state, sources, offset, temporary, allowsGaps))
    const salvagedBytes = await copy(false)
    if (salvagedBytes > 0) {
      disk.rename(temporary, pathOf(state))
      await state.names.sync()
    }
    // Nothing confirms the offsets of a batch after a gap, so it must not be appended again.
    const hasGaps = state.mayHaveGaps || sources.some(({ segment }) => segment.hasGaps)
    if (hasGaps && (await copy(true)) > salvagedBytes)
      await moveToQuarantine(state, [{ path: temporary, baseOffset: offset }])
  } catch (error) {
    if (!isShortage(error)) throw error
    logger.warn('Failed to keep the batches that follow a torn write', {
      event: 'log.salvage_failed',
      ...state.fields(),
      error: error.message,
    })
  }
  await removeIfThere(state, temporary)
  const part = partOf(state, sources, offset)
  for (const { segment, position } of sources) segment.checkReadable(position, part)
}

/** Describes the end of a log that is about to be dropped. */
export function partOf(
  { epochs }: LogState,
  sources: readonly SalvageSource[],
  fromOffset: number,
): UnreadablePart {
  return { fromOffset, bytes: sizeOf(sources), epoch: epochs.at(fromOffset - 1) }
}

function sizeOf(sources: readonly SalvageSource[]): number {
  return sources.reduce((sum, { segment, position }) => sum + segment.acceptedBytes - position, 0)
}

/** Returns the number of bytes copied. The file is created only if there are any. */
async function copyIntact(
  state: LogState,
  sources: readonly SalvageSource[],
  offset: number,
  path: string,
  allowsGaps: boolean,
): Promise<number> {
  const target = state.shared.files.file(path, 'write')
  let nextOffset = offset
  let sizeBytes = 0
  const copy: VisitBatch = (buffer, at, end, _position, baseOffset, lastOffset) => {
    if (baseOffset < nextOffset) return
    target.use().write(buffer, at, end, sizeBytes)
    target.isDirty = true
    sizeBytes += end - at
    nextOffset = lastOffset + 1
  }
  try {
    for (const { segment, position } of sources) {
      const firstOffset = allowsGaps ? undefined : Math.max(offset, segment.baseOffset)
      await scanIntact(segment, position, copy, firstOffset)
    }
    await scanSalvage(state, copy)
    if (sizeBytes === 0) return 0
    await target.sync().catch(rethrowAsScratch)
    return sizeBytes
  } finally {
    target.release()
  }
}

/** Reports the batches of the salvage file, if there is one. Rejects with StorageError. */
export async function loadSalvage(state: LogState): Promise<void> {
  const pieces: SalvagedPiece[] = []
  const exists = await scanSalvage(state, (buffer, at, end, position, fromOffset, lastOffset) => {
    const epoch = leaderEpochAt(buffer, at)
    const last = pieces.at(-1)
    const isNext = last?.toOffset === fromOffset && last.position + last.sizeBytes === position
    if (isNext && last.epoch === epoch && last.sizeBytes < PIECE_BYTES) {
      last.sizeBytes += batchSizeAt(buffer, at)
      last.toOffset = lastOffset + 1
    } else {
      pieces.push({ position, fromOffset, epoch, sizeBytes: end - at, toOffset: lastOffset + 1 })
    }
  })
  if (!exists) return
  if (pieces.some(({ toOffset }) => toOffset > state.offsets.end)) {
    state.integrity.report({ kind: 'salvage', pieces })
  } else await discardSalvage(state)
}

/** Visits the intact batches of the salvage file. Returns false if there is no such file. */
async function scanSalvage(state: LogState, visit: VisitBatch): Promise<boolean> {
  const { disk } = state.deps
  const path = pathOf(state)
  if (!disk.exists(path)) return false
  const segment = state.fileSegment(state.first.baseOffset, path)
  try {
    await scanIntact(segment, 0, visit)
  } finally {
    segment.file.close()
  }
  return true
}

/** Reads a piece without verifying it again. Throws StorageError. */
export function readSalvage(state: LogState, { position, sizeBytes }: SalvagedPiece): Buffer {
  using file = state.deps.disk.open(pathOf(state), 'read')
  const bytes = Buffer.allocUnsafe(sizeBytes)
  return bytes.subarray(0, file.read(bytes, 0, sizeBytes, position))
}

/**
 * Durably removes the salvage file, or quarantines it if the log lacks some of its batches. Rejects
 * with StorageError.
 */
export async function discardSalvage(state: LogState): Promise<void> {
  const pieces = state.integrity.find('salvage')?.pieces ?? []
  const path = pathOf(state)
  if (pieces.some(({ toOffset }) => toOffset > state.offsets.end) && state.deps.disk.exists(path))
    await moveToQuarantine(state, [{ path, baseOffset: pieces[0]!.fromOffset }])
  state.integrity.settle('salvage')
  await removeIfThere(state, path)
  await state.names.sync()
}

const pathOf = (state: LogState): string => `${state.directory}/${SALVAGE_FILE}`
