/**
 * Tables that follow other tables with the same keys: `filter`, `map`, `expire` and joins by key.
 */

import { type Duration, durationMs } from '../../client/options/duration.ts'
import { type Codec, storedJson } from '../../client/topics/codec.ts'
import { inheritDigits } from '../../client/topics/decimals.ts'
import type { Edge, Node, TaskContext } from '../graph/graph.ts'
import { synchronous } from '../record-error.ts'
import type { Probe } from '../stores/row-sample.ts'
import type { Store } from '../stores/store.ts'
import { checkOf, type Wiring } from './joins/join-wiring.ts'
import { probeOf } from './operators.ts'
import { expiry, withDeadlines } from './tables/deadlines.ts'
import { type RowChange, tableNode } from './tables/table.ts'
import { changesOf } from './tables/table-groups.ts'

type Change = (value: unknown, key: unknown) => unknown
type Combine = (left: unknown, right: unknown, key: unknown) => unknown
/** Returns a row of the result, given the new value of a row that has changed. */
type Compute = (after: unknown, key: unknown, task: TaskContext) => unknown

function derived(kind: string, inputs: readonly Edge[], store: Store, compute: Compute): Node {
  return tableNode(kind, inputs, store, (rows, task) => (key, change, timestampMs) => {
    rows.setResult(key, compute((change as RowChange).after, key, task), timestampMs)
  })
}

/** Returns the methods of a table that make another table with the same keys. */
export function derivedTables(wiring: Wiring, table: Node) {
  const own = table.store!
  const storeOf = (name: string, codec: Codec<unknown>): Store => {
    return { ...wiring.store(name, own.key, codec), isPlaced: own.isPlaced }
  }
  const add = (node: Node, more: Partial<Node> = {}) => {
    const follows = { name: node.name!, topic: node.store!.changelog }
    return wiring.add(Object.assign(node, { follows }, more))
  }
  const mapped = (kind: string, probe: Probe, change: Change, codec: Codec<unknown>) => {
    const store = { ...storeOf(probe.name, codec), detail: `of ${kind}` }
    const check = checkOf(wiring, store)
    const compute: Change = (after, key) =>
      after === undefined ? after : check(inheritDigits(change(after, key), after), key)
    const more = { probes: [probe], derive: compute }
    return wiring.tableOf(add(derived(kind, [changesOf(table)], store, compute), more))
  }
  const joined = (kind: 'join' | 'leftJoin' | 'outerJoin') => {
    return (name: string, given: object, combine: Combine, codec = storedJson) => {
      const other = wiring.edgeOf(given).node
      const store = { ...storeOf(name, codec), detail: `of table ${kind}` }
      const check = checkOf(wiring, store)
      const compute: Compute = (_, key, task) => {
        const [left, right] = [task.rowOf(table, key).value, task.rowOf(other, key).value]
        const [hasLeft, hasRight] = [left !== undefined, right !== undefined]
        const hasRow = {
          join: hasLeft && hasRight,
          leftJoin: hasLeft,
          outerJoin: hasLeft || hasRight,
        }
        if (!hasRow[kind]) return undefined
        return check(inheritDigits(combine(left, right, key), left, right), key)
      }
      const tables = [...new Set([table, other])]
      const node = derived(`table ${kind}`, tables.map(changesOf), store, compute)
      return wiring.tableOf(add(node, { reads: tables }))
    }
  }
  return {
    filter: (name: string, keep: Change) => {
      const kept: Change = (value, key) => (synchronous(keep(value, key), name) ? value : undefined)
      const isKept: Change = (value, key) => kept(value, key) !== undefined
      const probe = probeOf({ name, isKey: false }, isKept, storedJson)
      return mapped('table filter', probe, kept, own.value)
    },
    map: (name: string, change: Change, codec = storedJson) =>
      mapped('table map', probeOf({ name, isKey: false }, change, codec), change, codec),
    expire: (name: string, ttl: Duration) => {
      const ttlMs = Math.ceil(durationMs(ttl))
      const keys = { ...storeOf(`${name}-expiry`, storedJson), form: 'the keys of expiry' }
      const deadlines = withDeadlines(keys, (changedMs) => changedMs + ttlMs)
      const store = { ...storeOf(name, own.value), detail: `whose rows expire after ${ttlMs} ms` }
      const changes = changesOf(table)
      const node = add(expiry(changes, deadlines, ttlMs))
      const inputs = ['results', 'expired'].map((port) => ({ ...changes, node, port }))
      return wiring.tableOf(wiring.add(derived('expire', inputs, store, (after) => after)))
    },
    join: joined('join'),
    leftJoin: joined('leftJoin'),
    outerJoin: joined('outerJoin'),
  }
}
