/** The rows of the global tables, of which every instance holds a whole copy in memory. */

import { textOf } from '../../base/byte-text.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import { MemoryStore } from '../state/memory-store.ts'
import { type Change, decoded } from './cells.ts'
import type { Drops } from './drops.ts'
import type { Queries } from './queries.ts'
import type { Store } from './store.ts'

export class GlobalTables {
  readonly #rows: ReadonlyMap<Store, MemoryStore>
  readonly #queries: Queries
  readonly #drops: Drops

  constructor(stores: readonly Store[], queries: Queries, drops: Drops) {
    this.#rows = new Map(stores.map((store) => [store, new MemoryStore()]))
    this.#queries = queries
    this.#drops = drops
  }

  get topics(): string[] {
    return [...new Set([...this.#rows.keys()].map(({ changelog }) => changelog))]
  }

  /** Returns undefined if the store is not a global table. */
  rowsOf(store: Store): MemoryStore | undefined {
    return this.#rows.get(store)
  }

  apply({ topic, key, value, timestampMs }: ConsumedRecord): void {
    for (const [store, rows] of this.#rows) {
      if (store.changelog !== topic) continue
      if (key === null) {
        this.#drops.add(store.name, 'null_key')
        continue
      }
      const storeKey = textOf(key)
      const kept = value === null ? null : { value: textOf(value), timestampMs }
      rows.write(new Map([[storeKey, kept]]))
      // Rows are decoded only if they are watched or looked up.
      const change: Change = {
        get key() {
          return store.key.decode(key)
        },
        get value() {
          return kept === null ? undefined : decoded(store, kept.value)
        },
        timestampMs,
        storeKey,
        kept,
      }
      this.#queries.onChange(store, [change])
    }
  }
}
