/** Stream-table joins. */

import { UserError } from '../../../../base/errors.ts'
import { durationMs } from '../../../client/options/duration.ts'
import { inheritDigits } from '../../../client/topics/decimals.ts'
import type { Edge, Node } from '../../graph/graph.ts'
import { synchronous } from '../../record-error.ts'
import type { LookupByOptions } from '../source-options.ts'

/** The kind of a global table's node. It belongs to no task, and only lookups refer to it. */
export const GLOBAL = 'global table'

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
  const kind = isLeft ? 'leftLookup' : 'lookup'
  return {
    kind,
    name: table.name!,
    inputs: [input],
    reads: isGlobal(table) ? [] : [table],
    lookedUp: table,
    open(task, out) {
      const forward = out('results')
      const rowOf = task.finder(waitMs)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop('null_value')
        const rowKey = by === undefined ? key : synchronous(by(value, key), 'by')
        const hasKey = rowKey !== null && rowKey !== undefined
        const row = hasKey ? rowOf(rowKey, timestampMs) : undefined
        if (row === undefined && !isLeft) return task.drop(hasKey ? 'unmatched' : 'null_key')
        if (forward === undefined) return
        const joined = synchronous(join(value, row, key), kind)
        forward(key, inheritDigits(joined, value, row), timestampMs)
      }
    },
  }
}
