/** Stream-table joins. */

import { textOf } from '../../../../base/byte-text.ts'
import { UserError } from '../../../../base/errors.ts'
import { durationMs } from '../../../client/options/duration.ts'
import { decodeText } from '../../../client/topics/codec.ts'
import { inheritDigits } from '../../../client/topics/decimals.ts'
import type { Edge, Node, TaskContext } from '../../graph/graph.ts'
import { synchronous, unreadable } from '../../record-error.ts'
import type { Store } from '../../stores/store.ts'
import type { LookupByOptions } from '../source-options.ts'

const GLOBAL = 'global table'

/** Creates the node of a global table. It belongs to no task, and only lookups refer to it. */
export function globalTableOf(store: Store): Node {
  return { kind: GLOBAL, name: store.name, inputs: [], store, open: () => () => {} }
}

export function isGlobal({ kind }: Node): boolean {
  return kind === GLOBAL
}

export interface Lookup extends Partial<LookupByOptions<unknown, unknown, unknown>> {
  /** Whether records with no matching row are also forwarded. */
  readonly isLeft: boolean
  readonly join: (value: unknown, row: unknown, key: unknown) => unknown
}

export function lookup(input: Edge, table: Node, { by, wait, isLeft, join }: Lookup): Node {
  if (by !== undefined && !isGlobal(table)) {
    throw new UserError(
      `a lookup with by needs every row of ${table.name} in every process; declare the table ` +
        'with { global: true }, or use keyBy before the lookup',
    )
  }
  const waitMs = wait === undefined ? undefined : durationMs(wait)
  const node: Node = {
    kind: isLeft ? 'leftLookup' : 'lookup',
    name: table.name!,
    inputs: [input],
    reads: isGlobal(table) ? [] : [table],
    lookedUp: table,
    open(task, out) {
      const forward = out('results')
      const rowOf = task.finder((key, aheadMs) => find(task, table, key, aheadMs), waitMs)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop(node, 'null_value')
        const rowKey = by === undefined ? key : synchronous(by(value, key), 'by')
        const hasKey = rowKey !== null && rowKey !== undefined
        const row = hasKey ? rowOf(rowKey, timestampMs) : undefined
        if (row === undefined && !isLeft) return task.drop(node, hasKey ? 'unmatched' : 'null_key')
        forward?.(
          key,
          inheritDigits(synchronous(join(value, row, key), node.kind), value, row),
          timestampMs,
        )
      }
    },
  }
  return node
}

function find(task: TaskContext, table: Node, key: unknown, aheadMs: number): unknown {
  if (!isGlobal(table)) return task.rowOf(table, key, aheadMs).value
  const store = table.store!
  const kept = task.global(store).get(textOf(store.key.encode(key)))
  try {
    return kept === undefined ? undefined : decodeText(store.value, kept.value)
  } catch (error) {
    // The rows of a global table are not decoded when they are read, so the lookup fails instead.
    throw unreadable(`row that it looks up in ${store.changelog}`, store.value.name, error)
  }
}
