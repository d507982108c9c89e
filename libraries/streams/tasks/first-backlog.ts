/**
 * Stops a first start at a record that looks up a key whose rows are all newer than itself. The
 * table may be an export that applies to earlier times too, or the key may really have had no row.
 * Both give the same input, so the program must declare which it is. Backdating by default would
 * let a replay match records that the live run did not.
 */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { durationText } from '../../../base/units.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { memoized, tablesOf, upstreamOf } from '../graph/dataflow.ts'
import type { Definition } from '../graph/definition.ts'
import type { LoadedStore, Node, TaskContext } from '../graph/graph.ts'
import type { Position } from '../partition.ts'
import type { CommittedStore, StoreSource } from '../state/committed-store.ts'
import { keysSourceOf } from '../stores/foreign-records.ts'
import { keyTextOf } from '../stores/store-cache.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import type { EventMs } from '../time/stamp.ts'

type RowOf = TaskContext['rowOf']

/** The prefixes of the keys in `LoadedStore.lastKeys`. */
const [ROW, TOMBSTONE] = ['r', 't']

/** Returns the tables that a table's rows come from, if they leave their earlier rows open. */
function undeclaredBefore(table: Node): Node[] {
  return upstreamOf([table]).filter(({ source, store }) => {
    return store !== undefined && source && (source.time ?? source.isBackdated) === undefined
  })
}

/** Whether a table needs `LoadedStore.lastKeys` when it is opened at a position. */
export function needsLastKeys({ flow }: Definition, table: Node, position: Position): boolean {
  // An empty partition has no time either, but its first commit has noted where it ended.
  const hasStarted = (position.timeMs ?? -1) !== -1 || position.gap?.[0] === 0
  if (hasStarted && position.isFirstBacklog !== true) return false
  const lookups = flow.nodes.filter(({ lookedUp }) => lookedUp !== undefined)
  return lookups.flatMap(tablesOf).flatMap(undeclaredBefore).includes(table)
}

/** Describes a store that has the time of each key's last row, and of its last tombstone. */
export function lastKeysSourceOf(table: StoreSource): StoreSource {
  return keysSourceOf(table, 'last', ({ key, value }) => {
    return key && bytesOf((value === null ? TOMBSTONE : ROW) + textOf(key))
  })
}

export class FirstBacklog {
  readonly #lastKeys = new Map<Node, CommittedStore>()
  readonly #sourcesOf = memoized(undeclaredBefore)
  readonly #rowOf: RowOf

  constructor(stores: readonly Node[], loaded: ReadonlyMap<string, LoadedStore>, rowOf: RowOf) {
    this.#rowOf = rowOf
    for (const table of stores) {
      const { lastKeys } = loaded.get(table.store!.name)!
      if (lastKeys !== undefined) this.#lastKeys.set(table, lastKeys)
    }
  }

  has(table: Node): boolean {
    return this.#lastKeys.has(table)
  }

  /** Called when the lookups have passed the rows that a table had at the start. */
  end(table: Node): void {
    void this.#lastKeys.get(table)?.close()
    this.#lastKeys.delete(table)
  }

  /** Throws UserError if a lookup has found no row only because the key's rows are newer. */
  checkMiss(lookedUp: Node, key: unknown, timestampMs: EventMs): void {
    if (this.#lastKeys.size === 0) return
    const newerMs = timestampMs + JUMP_MS
    for (const table of this.#sourcesOf(lookedUp)) {
      const keys = this.#lastKeys.get(table)
      if (keys === undefined) continue
      // A row that a filter has rejected is usually cached, whereas `keys` is on disk.
      const row = table === lookedUp ? undefined : this.#rowOf(table, key)
      if (row?.value !== undefined && row.timestampMs <= newerMs) continue
      const keyText = keyTextOf(table.store!.key, key)
      const last = keys.get(ROW + keyText)
      if (last === undefined || last.timestampMs <= newerMs) continue
      // A topic that has a tombstone of the key is its history, in which it lacked a row at times.
      if (keys.get(TOMBSTONE + keyText) !== undefined) continue
      throw conflict(
        `a record looks up a key of table ${table.store!.name} whose row is ` +
          `${durationText(last.timestampMs - timestampMs)} newer than the record. If a key's ` +
          'oldest row also applies to earlier times, as in an export or a compacted topic, give ' +
          'the table the option { backdate: true }. If the key had no row before, give it ' +
          '{ backdate: false }',
      )
    }
  }
}
