/** Table operators: tables read from a topic, and aggregations by key. */

import { isUtf8 } from 'node:buffer'
import type {
  Edge,
  Forward,
  Keeper,
  Node,
  Outputs,
  Row,
  Source,
  TaskContext,
} from '../../graph/graph.ts'
import { unroundingFold } from '../../migrations/rounded-values.ts'
import type { Store } from '../../stores/store.ts'
import { type CacheEntry, type Change, type Fold, StoreCache } from '../../stores/store-cache.ts'
import { Updates } from '../updates.ts'

/** The output of a table that has a `RowChange` for every update. */
export const ROW_CHANGES = 'row changes'

/** The value of a row before and after an update. Undefined means that there is no row. */
export interface RowChange {
  readonly before: unknown
  readonly after: unknown
}

export const COUNT = {
  init: () => 0,
  add: (sum: unknown) => (sum as number) + 1,
  subtract: (sum: unknown) => (sum as number) - 1,
  merge: (a: unknown, b: unknown) => (a as number) + (b as number),
}

export class Rows implements Keeper {
  readonly #cells: StoreCache
  readonly #updates: Updates
  readonly #rowChanges: Forward | undefined
  readonly #beforeChange: TaskContext['beforeChange']
  readonly #isOutlier: TaskContext['isOutlier']

  constructor(task: TaskContext, node: Node, out: Outputs) {
    const store = node.store!
    task.keep(node, this)
    this.#cells = new StoreCache(store, task.load(store).committed, task.undo)
    this.#updates = new Updates(task, out)
    this.#rowChanges = out(ROW_CHANGES)
    this.#beforeChange = task.beforeChange
    this.#isOutlier = task.isOutlier
  }

  get uncommittedBytes(): number {
    return this.#cells.uncommittedBytes
  }

  row(key: unknown): Row {
    return this.#cells.get(key)
  }

  set(key: unknown, value: unknown, timestampMs: number): void {
    const cell = this.#cells.get(key)
    const before = cell.value
    this.#beforeChange?.(key, cell, timestampMs, value)
    this.#cells.set(cell, value, timestampMs)
    this.#forward(key, before, cell)
  }

  /** Sets a computed row. A null or undefined result deletes the row, if there is one. */
  setResult(key: unknown, result: unknown, timestampMs: number): void {
    if ((result ?? this.row(key).value) !== undefined)
      this.set(key, result ?? undefined, timestampMs)
  }

  add(fold: Fold, key: unknown, value: unknown, timestampMs: number): void {
    const cell = this.#cells.get(key)
    const before = cell.value
    this.#beforeChange?.(key, cell, timestampMs, value)
    this.#cells.add(cell, fold, value, timestampMs)
    if (cell.timestampMs > timestampMs && this.#isOutlier(cell.timestampMs)) {
      this.#cells.set(cell, cell.value, timestampMs)
    }
    this.#forward(key, before, cell)
  }

  take(): readonly Change[] {
    const changes = this.#cells.take(({ key }) => key)
    this.#updates.flush(changes)
    return changes
  }

  onCommitted(): void {
    this.#cells.trim()
  }

  #forward(key: unknown, before: unknown, { value: after, timestampMs }: CacheEntry): void {
    this.#updates.immediate?.(key, after ?? null, timestampMs)
    this.#rowChanges?.(key, { before, after } satisfies RowChange, timestampMs)
  }
}

/** Creates a node that aggregates records by key. */
export function aggregate(input: Edge, store: Store, fold: Fold, isIsolated = false): Node {
  const node: Node = {
    kind: 'aggregate',
    name: store.name,
    inputs: [input],
    store,
    isIsolated,
    open(task, out) {
      const rows = new Rows(task, node, out)
      const exactFold = unroundingFold(task.load(store).rounded, fold)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop(node, 'null_value')
        rows.add(exactFold, key, value, timestampMs)
      }
    },
  }
  return node
}

/** Creates a node that materializes the latest value of each key in a topic. */
export function tableOf(source: Source, copy: Store): Node {
  const store = source.dead === undefined ? copy : { ...copy, accepts: decodesIn(copy) }
  const node: Node = {
    kind: 'table',
    name: store.name,
    inputs: [],
    source,
    store,
    open(task, out) {
      const rows = new Rows(task, node, out)
      return (key, value, timestampMs) => {
        rows.set(key, value ?? undefined, timestampMs)
      }
    },
  }
  return node
}

function decodesIn(store: Store): NonNullable<Store['accepts']> {
  return (key, value) => {
    try {
      store.key.decode(key)
      if (value === null) return true
      store.value.decode(value)
      // A store reads JSON with invalid UTF-8, which the topic's codec has rejected.
      return store.value.name !== 'json' || isUtf8(value)
    } catch {
      return false
    }
  }
}
