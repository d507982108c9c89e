/** Table operators: tables read from a topic, and aggregations by key. */

import { isUtf8 } from 'node:buffer'
import type { Edge, Forward, Node, Outputs, Row, Source, TaskContext } from '../../graph/graph.ts'
import { unroundingFold } from '../../migrations/rounded-values.ts'
import type { Store } from '../../stores/store.ts'
import type { CacheEntry, Change, Fold } from '../../stores/store-cache.ts'
import { IndexedStore } from '../indexed-store.ts'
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

class Rows extends IndexedStore {
  readonly #updates: Updates
  readonly #rowChanges: Forward | undefined
  readonly #beforeChange: TaskContext['beforeChange']
  readonly #isOutlier: TaskContext['isOutlier']

  constructor(task: TaskContext, store: Store, out: Outputs) {
    super(store, task.load(store), task.undo)
    task.keep(this)
    this.#updates = new Updates(task, out)
    this.#rowChanges = out(ROW_CHANGES)
    this.#beforeChange = task.beforeChange
    this.#isOutlier = task.isOutlier
  }

  row(key: unknown): Row {
    return this.cells.get(key)
  }

  set(key: unknown, value: unknown, timestampMs: number): void {
    const cell = this.cells.get(key)
    const before = cell.value
    this.#beforeChange?.(key, cell, timestampMs, value)
    this.cells.set(cell, value, timestampMs)
    this.#forward(key, before, cell)
  }

  /** Sets a computed row. A null or undefined result deletes the row, if there is one. */
  setResult(key: unknown, result: unknown, timestampMs: number): void {
    if ((result ?? this.row(key).value) !== undefined)
      this.set(key, result ?? undefined, timestampMs)
  }

  add(fold: Fold, key: unknown, value: unknown, timestampMs: number): void {
    const cell = this.cells.get(key)
    const before = cell.value
    this.#beforeChange?.(key, cell, timestampMs, value)
    this.cells.add(cell, fold, value, timestampMs)
    if (cell.timestampMs > timestampMs && this.#isOutlier(cell.timestampMs)) {
      this.cells.set(cell, cell.value, timestampMs)
    }
    this.#forward(key, before, cell)
  }

  override take(): readonly Change[] {
    const changes = this.cells.take(({ key }) => key)
    this.#updates.flush(changes)
    return changes
  }

  #forward(key: unknown, before: unknown, { value: after, timestampMs }: CacheEntry): void {
    this.#updates.immediate?.(key, after ?? null, timestampMs)
    this.#rowChanges?.(key, { before, after } satisfies RowChange, timestampMs)
  }
}

/** Creates the node of a table. `open` returns the function that changes its rows for a record. */
export function tableNode(
  kind: string,
  inputs: readonly Edge[],
  store: Store,
  open: (rows: Rows, task: TaskContext) => Forward,
): Node {
  const { name } = store
  return { kind, name, inputs, store, open: (task, out) => open(new Rows(task, store, out), task) }
}

/** Creates a node that aggregates records by key. */
export function aggregate(input: Edge, store: Store, fold: Fold, isIsolated = false): Node {
  const node = tableNode('aggregate', [input], store, (rows, task) => {
    const exactFold = unroundingFold(task.load(store).rounded, fold)
    return (key, value, timestampMs) => {
      if (value === null) return task.drop('null_value')
      rows.add(exactFold, key, value, timestampMs)
    }
  })
  return { ...node, isIsolated }
}

/** Creates a node that materializes the latest value of each key in a topic. */
export function tableOf(source: Source, copy: Store): Node {
  const store = source.dead === undefined ? copy : { ...copy, accepts: decodesIn(copy) }
  const node = tableNode('table', [], store, (rows) => (key, value, timestampMs) => {
    rows.set(key, value ?? undefined, timestampMs)
  })
  return { ...node, source }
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
