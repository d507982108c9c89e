/** Table operators: tables read from a topic, aggregations by key, and stream-table joins. */
import { Cells, type Change, type Fold, Group } from './cells.ts'
import type { Edge, Forward, Keeper, Node, Source, TaskContext } from './graph.ts'
import type { Store } from './store.ts'

/** Forwards changes downstream, with a null value (a tombstone) for each deleted row. */
export function forwardAll(changes: readonly Change[], results: Forward | undefined): void {
  if (results === undefined) return
  for (const { key, value, timestampMs } of changes) results(key, value ?? null, timestampMs)
}

class Rows implements Keeper {
  readonly #cells: Cells
  readonly #all = new Group('', 0)
  readonly #isEager: boolean
  readonly #results: Forward | undefined

  constructor(task: TaskContext, store: Store, results: Forward | undefined) {
    this.#cells = new Cells(store, task.load(store).committed, task.undo)
    this.#isEager = task.isEager
    this.#results = results
  }

  find(key: unknown): unknown {
    return this.#cells.get(this.#all, key).value
  }

  set(key: unknown, value: unknown, timestampMs: number): void {
    this.#cells.set(this.#cells.get(this.#all, key), value, timestampMs)
    if (this.#isEager) this.#results?.(key, value ?? null, timestampMs)
  }

  add(fold: Fold, key: unknown, value: unknown, timestampMs: number): void {
    const cell = this.#cells.get(this.#all, key)
    this.#cells.add(cell, fold, value, timestampMs)
    if (this.#isEager) this.#results?.(key, cell.value ?? null, cell.timestampMs)
  }

  take(): readonly Change[] {
    const changes = this.#cells.take(({ key }) => key)
    if (!this.#isEager) forwardAll(changes, this.#results)
    return changes
  }

  onCommitted(): void {
    this.#cells.trim([this.#all])
  }
}

/** Creates a node that aggregates records by key. */
export function aggregate(input: Edge, store: Store, fold: Fold): Node {
  const node: Node = {
    kind: 'aggregate',
    name: store.name,
    inputs: [input],
    store,
    open(task, out) {
      const rows = new Rows(task, store, out('results'))
      task.keep(node, rows)
      return (key, value, timestampMs) => {
        if (value === null) task.drop(node, 'null_value')
        else rows.add(fold, key, value, timestampMs)
      }
    },
  }
  return node
}

/** Creates a node that materializes the latest value of each key in a topic. */
export function tableOf(source: Source, store: Store): Node {
  const node: Node = {
    kind: 'table',
    name: store.name,
    inputs: [],
    source,
    store,
    open(task, out) {
      const rows = new Rows(task, store, out('results'))
      task.keep(node, rows)
      return (key, value, timestampMs) => rows.set(key, value ?? undefined, timestampMs)
    },
  }
  return node
}

/** Creates a stream-table join. With `isLeft`, records with no matching row are also forwarded. */
export function lookup(
  input: Edge,
  table: Node,
  join: (value: unknown, row: unknown, key: unknown) => unknown,
  isLeft: boolean,
): Node {
  const node: Node = {
    kind: isLeft ? 'leftLookup' : 'lookup',
    inputs: [input],
    reads: [table],
    open(task, out) {
      const forward = out('results')
      return (key, value, timestampMs) => {
        if (value === null) return task.drop(node, 'null_value')
        const row = task.keeperOf(table).find(key)
        if (row !== undefined || isLeft) forward?.(key, join(value, row, key), timestampMs)
      }
    },
  }
  return node
}
