/**
 * Aggregation by key over fixed-size (tumbling and hopping) windows. A window closes, and accepts
 * no more records, when stream time passes its end plus the grace period.
 */
import { Cells, type Change, clockChange, type Fold, Group } from './cells.ts'
import type { Edge, Forward, Keeper, LoadedStore, Node, Outputs, TaskContext } from './graph.ts'
import { PREFIX, timeAt, timeText } from './layout.ts'
import type { Store } from './store.ts'
import { forwardAll } from './table.ts'
import { OperatorTime } from './undo.ts'
import { firstStartMs, type TimeWindows, type Windowed } from './windows.ts'

/** Expired windows are deleted in bulk, in steps of this fraction of the retention period. */
const DROP_STEP = 1 / 24

class Windows implements Keeper {
  readonly #windows: TimeWindows
  readonly #cells: Cells
  readonly #loaded: LoadedStore
  readonly #groups = new Map<number, Group>()
  readonly #time: OperatorTime
  /** The start of the newest closed window, or -1 if there is none. */
  readonly #over: OperatorTime
  readonly #isEager: boolean
  readonly #results: Forward | undefined
  readonly #final: Forward | undefined
  /** Whether stream time advanced without a record and must be persisted. */
  #isClockNew = false
  /** The lower bound of the window start times that remain in the committed store. */
  #oldestMs = 0

  constructor(task: TaskContext, store: Store, windows: TimeWindows, out: Outputs) {
    this.#windows = windows
    this.#loaded = task.load(store)
    this.#cells = new Cells(store, this.#loaded.committed, task.undo)
    this.#isEager = task.isEager
    this.#results = out('results')
    this.#final = out('final')
    this.#time = new OperatorTime(task.undo, this.#loaded.timeMs)
    this.#over = new OperatorTime(task.undo, this.#lastOverMs())
    for (const [key, kept] of this.#loaded.entries) {
      const group = this.#group(timeAt(key, 0))
      this.#cells.put(group, key.slice(PREFIX.window), kept)
    }
  }

  /** Adds a record to its open windows, and calls `onLate` for each one that has closed. */
  add(
    fold: Fold,
    record: { readonly key: unknown; readonly value: unknown; readonly timestampMs: number },
    onLate: (startMs: number) => void,
  ): void {
    const { key, value, timestampMs } = record
    const { sizeMs, advanceMs, graceMs } = this.#windows
    this.#time.advance(timestampMs)
    const overMs = this.#time.nowMs - graceMs
    for (
      let startMs = firstStartMs(this.#windows, timestampMs);
      startMs <= timestampMs;
      startMs += advanceMs
    ) {
      if (startMs + sizeMs <= overMs) {
        onLate(startMs)
        continue
      }
      const cell = this.#cells.get(this.#group(startMs), key)
      this.#cells.add(cell, fold, value, timestampMs)
      if (!this.#isEager) continue
      this.#results?.(this.#windowed(startMs, key), cell.value ?? null, cell.timestampMs)
    }
    const lastMs = this.#lastOverMs()
    if (lastMs > this.#over.nowMs) this.#end(lastMs)
  }

  pass(toMs: number): void {
    const lastMs = this.#lastOverMs(toMs)
    const isDue = ({ startMs, cells }: Group) => {
      return startMs > this.#over.nowMs && startMs <= lastMs && cells.size > 0
    }
    if (this.#final === undefined || ![...this.#groups.values()].some(isDue)) return
    this.#time.advance(toMs)
    this.#isClockNew = true
    this.#end(lastMs)
  }

  take(): readonly Change[] {
    const changes = this.#cells.take(({ group, key }) => this.#windowed(group.startMs, key))
    if (!this.#isEager) forwardAll(changes, this.#results)
    if (!this.#isClockNew) return changes
    this.#isClockNew = false
    return [...changes, clockChange(this.#time.nowMs)]
  }

  onCommitted(): void {
    const { sizeMs, retentionMs } = this.#windows
    const oldestMs = this.#time.nowMs - retentionMs - sizeMs
    for (const [startMs, group] of this.#groups) {
      group.isWhole &&= startMs > this.#over.nowMs
      if (startMs >= oldestMs) continue
      this.#groups.delete(startMs)
      this.#cells.forget(group)
    }
    this.#cells.trim(this.#groups.values())
    if (oldestMs - this.#oldestMs < retentionMs * DROP_STEP) return
    this.#oldestMs = oldestMs
    this.#loaded.committed.dropBefore(timeText(oldestMs))
  }

  find(): undefined {
    return undefined
  }

  #group(startMs: number): Group {
    let group = this.#groups.get(startMs)
    if (group === undefined) {
      group = new Group(timeText(startMs), startMs)
      group.isWhole = this.#final !== undefined && startMs > this.#over.nowMs
      this.#groups.set(startMs, group)
    }
    return group
  }

  #windowed(startMs: number, key: unknown): Windowed<unknown> {
    return { key, startMs, endMs: startMs + this.#windows.sizeMs }
  }

  #lastOverMs(nowMs = this.#time.nowMs): number {
    const { sizeMs, advanceMs, graceMs } = this.#windows
    const lastMs = nowMs - graceMs - sizeMs
    return lastMs < 0 ? -1 : Math.floor(lastMs / advanceMs) * advanceMs
  }

  /** Emits the final results of the windows that have closed since the last call, in order. */
  #end(lastMs: number): void {
    const beforeMs = this.#over.nowMs
    this.#over.advance(lastMs)
    if (this.#final === undefined) return
    const ended = [...this.#groups.values()]
      .filter(({ startMs }) => startMs > beforeMs && startMs <= lastMs)
      .sort((a, b) => a.startMs - b.startMs)
    for (const group of ended) {
      for (const { key, value, timestampMs } of this.#cells.inOrder(group)) {
        if (value !== undefined) this.#final(this.#windowed(group.startMs, key), value, timestampMs)
      }
    }
  }
}

export function aggregateTimeWindows(
  input: Edge,
  store: Store,
  windows: TimeWindows,
  fold: Fold,
): Node {
  const node: Node = {
    kind: windows.advanceMs === windows.sizeMs ? 'tumbling' : 'hopping',
    name: store.name,
    inputs: [input],
    store,
    open(task, out) {
      const keeper = new Windows(task, store, windows, out)
      const late = out('late')
      task.keep(node, keeper)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop(node, 'null_value')
        keeper.add(fold, { key, value, timestampMs }, (startMs) => {
          task.drop(node, 'late')
          late?.(key, { value, startMs, endMs: startMs + windows.sizeMs }, timestampMs)
        })
      }
    },
  }
  return node
}
