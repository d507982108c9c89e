/**
 * Recovery from a failed fsync. The kernel marks the affected pages clean although they never
 * reached the device, so readers still see them and later fsyncs skip them. The log goes offline,
 * but a restarted process would find the records in the page cache and assume they are durable.
 *
 * To prevent that, a marker file is created in the log directory. It is never fsynced, because it
 * only needs to last as long as the page cache. If recovery finds it, the suspect bytes are
 * rewritten.
 */

import { StorageError } from '../../../base/errors.ts'
import { FAILED_SYNC_MARKER } from '../files/names.ts'
import { rewrite } from '../files/rewrite.ts'
import { readableRanges } from '../files/unreadable.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import { removeIfThere } from './segment-files.ts'

const CHUNK_BYTES = 65_536

/** Creates the marker file, if the disk allows it. */
export function markFailedSync(state: LogState): void {
  const { disk, logger } = state.deps
  try {
    disk.open(pathOf(state), 'write').close()
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    logger.error('Failed to create the marker file for a failed fsync', {
      event: 'log.sync_marker_failed',
      ...state.fields(),
      error: error.message,
    })
  }
}

export function hasFailedSync(state: LogState): boolean {
  return state.deps.disk.exists(pathOf(state))
}

/**
 * Rewrites the log from `position` in segment `first` on, so that the kernel marks those pages
 * dirty again. An unreadable block is not in the page cache, and is skipped. The caller fsyncs.
 */
export async function rewriteFrom(
  state: LogState,
  first: Segment,
  position: number,
): Promise<void> {
  const { disk, logger } = state.deps
  let from = position
  let bytes = 0
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
  for (const { file, acceptedBytes } of state.segmentsFrom(first.baseOffset)) {
    // Mutation test: forget-failed-fsync
    if (disk.exists(file.path)) {
      using opened = disk.open(file.path, 'write')
      for (let at = from; at < acceptedBytes; at += CHUNK_BYTES) {
        const target = chunk.subarray(0, Math.min(CHUNK_BYTES, acceptedBytes - at))
        for (const [start, end] of readableRanges(opened, target, at)) {
          await rewrite(state.deps, opened, chunk.subarray(start - at, end - at), start)
          bytes += end - start
        }
      }
    }
    from = 0
  }
  logger.warn('Rewrote the end of the log because an earlier fsync or recovery failed', {
    event: 'log.tail_rewritten',
    ...state.fields(),
    bytes,
  })
}

/** Removes the marker file once the rewritten bytes are durable. */
export async function removeFailedSyncMarker(state: LogState): Promise<void> {
  await removeIfThere(state, pathOf(state))
}

const pathOf = (state: LogState): string => `${state.directory}/${FAILED_SYNC_MARKER}`
