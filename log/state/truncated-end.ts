/**
 * The truncation marker. When recovery truncates a log, the node reports that to the controller,
 * because records may be lost and the remaining tail may consist of misdirected writes. The process
 * could crash before the report, so a marker file is made durable before the truncation and is kept
 * until the truncation has been handled.
 */
import { StorageError } from '../../base/errors.ts'
import { readIfThere } from '../files/checkpoints.ts'
import type { LogState } from './log-state.ts'
import { isFull, removeIfThere, sayFull } from './segment-files.ts'

export const TRUNCATION_MARKER = 'end-cut'

/**
 * Writes the marker, unless the log is not a replica (no checkpoints). Rejects with StorageError.
 */
export async function markTruncation(state: LogState, bytes: number): Promise<void> {
  if (state.shared.checkpoints === undefined) return
  try {
    await state.deps.disk.replaceFile(pathOf(state), Buffer.from(`${bytes}\n`))
  } catch (error) {
    if (!isFull(error)) throw error
    sayFull(state, error)
  }
}

/** Returns the number of truncated bytes recorded in an existing marker. */
export function markedBytes(state: LogState): number {
  const text = readIfThere(state.deps.disk, pathOf(state))?.toString('latin1') ?? ''
  // A corrupt marker still proves that a truncation happened.
  return /^[1-9]\d{0,14}\n$/.test(text) ? Number(text) : 1
}

/** Removes the marker. If that fails, the next startup reports the truncation again. */
export async function removeTruncationMarker(state: LogState): Promise<void> {
  try {
    await removeIfThere(state, pathOf(state))
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
  }
}

const pathOf = (state: LogState): string => `${state.directory}/${TRUNCATION_MARKER}`
