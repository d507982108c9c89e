/** The rows of the global tables, of which every instance holds a whole copy in memory. */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import { MemoryStore } from '../state/memory-store.ts'
import { rewriterOf } from '../stores/foreign-records.ts'
import type { SchemaWaiter } from '../stores/schema-codecs.ts'
import type { Store } from '../stores/store.ts'
import { type Change, decoded } from '../stores/store-cache.ts'
import type { Drops } from './drops.ts'
import type { Queries } from './queries.ts'

interface Origin {
  readonly partition: number
  readonly timestampMs: number
}

type RowRecord = Origin & Pick<ConsumedRecord, 'key' | 'value'>

export class GlobalTables {
  readonly topics: readonly string[]
  readonly #rows: ReadonlyMap<Store, MemoryStore>
  /** The record that last wrote or deleted each key, while the backlog is being read. */
  readonly #origins: Map<Store, Map<string, Origin>>
  readonly #queries: Queries
  readonly #drops: Drops
  readonly #waiter: SchemaWaiter

  constructor(stores: readonly Store[], queries: Queries, drops: Drops, waiter: SchemaWaiter) {
    this.topics = [...new Set(stores.map(({ changelog }) => changelog))]
    this.#waiter = waiter
    this.#rows = new Map(stores.map((store) => [store, new MemoryStore()]))
    this.#origins = new Map(stores.map((store) => [store, new Map()]))
    this.#queries = queries
    this.#drops = drops
  }

  /** Returns undefined if the store is not a global table. */
  rowsOf(store: Store): MemoryStore | undefined {
    return this.#rows.get(store)
  }

  /** Applies records in order. */
  async apply(records: readonly ConsumedRecord[]): Promise<void> {
    for (const store of this.#rows.keys()) {
      const rewrite = rewriterOf(store, this.#waiter)
      for (const record of records) {
        if (record.topic !== store.changelog) continue
        this.#write(store, rewrite ? await rewrite(record) : record)
      }
    }
  }

  /** Deletes the rows that came from a topic. */
  async clear(topic: string): Promise<void> {
    for (const [store, rows] of this.#rows) {
      if (store.changelog !== topic) continue
      for await (const [key, { timestampMs }] of rows.entries()) {
        this.#write(store, { key: bytesOf(key), value: null, partition: 0, timestampMs })
      }
      this.#origins.get(store)?.clear()
    }
  }

  /** Marks the end of the backlog. Later records arrive in the order in which they are written. */
  onCaughtUp(): void {
    this.#origins.clear()
  }

  #write(store: Store, { key, value, partition, timestampMs }: RowRecord): void {
    const rows = this.#rows.get(store)!
    if (key === null) {
      this.#drops.add(store.name, 'null_key')
      return
    }
    const storeKey = textOf(key)
    // A key that has moved is in two partitions, whose backlogs are fetched in any order.
    const origins = this.#origins.get(store)
    const last = origins?.get(storeKey)
    if (last !== undefined && last.partition !== partition && last.timestampMs > timestampMs) return
    origins?.set(storeKey, { partition, timestampMs })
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
