/**
 * Aggregation by key over fixed-size (tumbling and hopping) windows. A window closes, and accepts
 * no more records, when stream time passes its end plus the grace period.
 */
import type { Fold } from './cells.ts'
import type { Edge, Node, Outputs, TaskContext } from './graph.ts'
import type { Store } from './store.ts'
import { type OnLate, WindowedState, windowedNode } from './windowed-state.ts'
import { firstStartMs, type TimeWindows } from './windows.ts'

class Windows extends WindowedState {
  readonly #windows: TimeWindows
  /** No stored window starts after this time. */
  #newestMs: number

  constructor(task: TaskContext, store: Store, windows: TimeWindows, fold: Fold, out: Outputs) {
    super(task, store, fold, out)
    this.#windows = windows
    this.#newestMs = task.load(store).windows!.newestMs
  }

  protected aggregate(key: unknown, value: unknown, timestampMs: number, onLate: OnLate): void {
    const { sizeMs, advanceMs } = this.#windows
    for (
      let startMs = firstStartMs(this.#windows, timestampMs);
      startMs <= timestampMs;
      startMs += advanceMs
    ) {
      const endMs = startMs + sizeMs
      if (startMs < this.clock.closedMs) {
        onLate(startMs, endMs)
        continue
      }
      const isNew = startMs > this.#newestMs
      if (isNew) this.#newestMs = startMs
      const cell = this.cells.inWindow(startMs, key, isNew)
      if (cell.value === undefined) this.clock.watch(cell.storeKey)
      this.cells.add(cell, this.fold, value, timestampMs)
      this.updates.immediate?.({ key, startMs, endMs }, cell.value ?? null, cell.timestampMs)
    }
  }
}

export function aggregateTimeWindows(
  input: Edge,
  store: Store,
  windows: TimeWindows,
  fold: Fold,
): Node {
  const kind = windows.advanceMs === windows.sizeMs ? 'tumbling' : 'hopping'
  return windowedNode(kind, input, store, (task, out) => {
    return new Windows(task, store, windows, fold, out)
  })
}
