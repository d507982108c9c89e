/** Delivers the updates of a table to downstream operators. */

import { type Dataflow, memoized } from '../graph/dataflow.ts'
import type { Edge, Forward, Node, Outputs, TaskContext } from '../graph/graph.ts'
import type { Change } from '../stores/store-cache.ts'

/** The output with every update. The output 'results' has the last one before each commit. */
export const EVERY_UPDATE = 'every update'

/** The operators that have one result for each record, so that the last update stays the last. */
const ONE_TO_ONE = new Set(['map', 'mapAsync', 'merge', 'sink', 'to'])

/**
 * Connects the operators that depend on what they receive to every update, because the updates that
 * a commit leaves out depend on timing.
 */
export function keepEveryUpdate(flow: Dataflow): void {
  const selects: (node: Node) => boolean = memoized((node) => {
    // A function can write each update of a row to another key.
    if (!ONE_TO_ONE.has(node.kind) || node.sink?.hasNewKeys === true) return true
    return flow.takers(node).some((taker) => selects(taker.node))
  })
  for (const node of flow.nodes) {
    const inputs = node.inputs.map((edge) => {
      if (edge.port !== 'results' || edge.isUpdates !== true) return edge
      const needsAll = flow.needsOrder(node) || (edge.isPerCommit !== true && selects(node))
      return needsAll ? { ...edge, port: EVERY_UPDATE } : edge
    })
    Object.assign(node, { inputs })
  }
}

/** An eager task emits every update on one output, so that its operators keep their order. */
export function eagerPortOf({ port, isUpdates }: Edge): string {
  return isUpdates === true && port === 'results' ? EVERY_UPDATE : port
}

export class Updates {
  /** Receives each update when it happens. Undefined if no operator wants that. */
  readonly immediate: Forward | undefined
  readonly #atCommit: Forward | undefined

  constructor(task: TaskContext, out: Outputs) {
    const results = out('results')
    const every = out(EVERY_UPDATE)
    this.#atCommit = task.isEager ? undefined : results
    this.immediate = task.isEager
      ? joined([results, every].filter((one) => one !== undefined))
      : every
  }

  /** Forwards the changes of a commit, with a null value (a tombstone) for each deleted row. */
  flush(changes: readonly Change[]): void {
    const forward = this.#atCommit
    if (forward === undefined) return
    for (const { key, value, timestampMs } of changes) forward(key, value ?? null, timestampMs)
  }
}

/** Returns a function that passes each record to all the takers, or undefined if there are none. */
export function joined(takers: readonly Forward[]): Forward | undefined {
  if (takers.length < 2) return takers[0]
  return (key, value, timestampMs) => {
    for (const take of takers) take(key, value, timestampMs)
  }
}
