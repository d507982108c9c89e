/**
 * The `N.stale` files of a log. Each says that the producer state and transaction indexes from
 * offset N on may have been derived without some records (docs/internals/decisions/0017).
 */

import { segmentName } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import { isFull, removeIfThere } from './segment-files.ts'

function markerPath(state: LogState, offset: number): string {
  return `${state.directory}/${segmentName(offset)}.stale`
}

/**
 * Must precede any use of state that was derived across a hole. Does nothing for a log without
 * checkpoints, which is not a replica. Rejects with StorageError.
 */
export async function markStale(state: LogState, offset: number): Promise<void> {
  if (state.shared.checkpoints === undefined || state.staleOffsets.includes(offset)) return
  try {
    state.deps.disk.open(markerPath(state, offset), 'write').close()
    await state.names.sync()
  } catch (error) {
    // The log must open on a full disk too.
    if (!isFull(error)) throw error
  }
  state.staleOffsets = [...new Set([...state.staleOffsets, offset])].sort((a, b) => a - b)
}

/** Removes the markers in [fromOffset, toOffset). Rejects with StorageError. */
export async function unmarkStale(
  state: LogState,
  fromOffset: number,
  toOffset: number,
): Promise<void> {
  for (const offset of state.staleOffsets) {
    if (offset < fromOffset || offset >= toOffset) continue
    state.staleOffsets = state.staleOffsets.filter((one) => one !== offset)
    await removeIfThere(state, markerPath(state, offset))
  }
}
