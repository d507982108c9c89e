/**
 * Aggregation by key over fixed-size (tumbling and hopping) windows. A window closes, and accepts
 * no more records, when stream time passes its end plus the grace period.
 */

import type { Edge, Node, Outputs, TaskContext } from '../../graph/graph.ts'
import type { Store } from '../../stores/store.ts'
import type { Fold } from '../../stores/store-cache.ts'
import { type OnLate, WindowedState, windowedNode } from './windowed-state.ts'
import { endMsOf, firstStartMs } from './windows.ts'

class Windows extends WindowedState {
  /** No stored window starts after this time. */
  #newestMs = this.task.load(this.store).windows!.newestMs

  protected aggregate(key: unknown, value: unknown, timestampMs: number, onLate: OnLate): void {
    const advanceMs = this.store.advanceMs!
    const firstMs = firstStartMs(this.store, timestampMs)
    if (firstMs < this.closedMs) onLate(firstMs, endMsOf(this.store, firstMs))
    for (let startMs = firstMs; startMs <= timestampMs; startMs += advanceMs) {
      if (startMs < this.closedMs) continue
      const isNew = startMs > this.#newestMs
      if (isNew) this.#newestMs = startMs
      const cell = this.cells.inWindow(startMs, key, isNew)
      if (cell.value === undefined) this.clock.watch(cell.storeKey)
      this.cells.add(cell, this.fold, value, timestampMs)
      this.updates.immediate?.(
        { key, startMs, endMs: endMsOf(this.store, startMs) },
        cell.value ?? null,
        cell.timestampMs,
      )
    }
  }
}

export function aggregateTimeWindows(input: Edge, store: Store, fold: Fold): Node {
  const { sizeMs, advanceMs = sizeMs, calendar } = store
  const open = (task: TaskContext, out: Outputs) => new Windows(task, store, fold, out)
  if (calendar !== undefined) return windowedNode('calendar', input, store, open)
  const kind = advanceMs === sizeMs ? 'tumbling' : 'hopping'
  return windowedNode(kind, input, store, open, (ms) => Math.ceil(ms / advanceMs) * advanceMs)
}
