/** Interactive queries on a running application's tables. They see rows as of the last commit. */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import {
  type GlobalTable,
  type HandlerState,
  isTable,
  nodeOf,
  type SessionTable,
  type Table,
  type WindowedTable,
} from '../flow/stream.ts'
import { windowedKey } from '../flow/windows/windowed-state.ts'
import type { Windowed } from '../flow/windows/windows.ts'
import { partitionBy } from '../graph/partitioners.ts'
import type { TopicFacts } from '../graph/topics.ts'
import type { CommittedStore, StoredValue } from '../state/committed-store.ts'
import { CLOCK_KEY, PREFIX, timeText } from '../state/layout.ts'
import type { SchemaWaiter } from '../stores/schema-codecs.ts'
import { placingBytes, type Store } from '../stores/store.ts'
import { type Change, decoded } from '../stores/store-cache.ts'

/** A key and its value in a table. */
export interface Row<K, V> {
  readonly key: K
  readonly value: V
}

interface Queryable<K, V, U> {
  /** Iterates over the rows in the partitions assigned to this instance. */
  entries(): AsyncIterable<Row<K, V>>
  /**
   * Yields rows as their changes are committed, from now until the application closes. A slow
   * reader receives only the latest value of each row.
   */
  watch(): AsyncIterable<Row<K, U>>
}

/** Interactive queries on a table. `watch()` yields a null value for a deleted row. */
export interface TableRows<K, V> extends Queryable<K, V, V | null> {
  /** Returns the value for a key. Throws if the key's partition is not on this instance. */
  get(key: K): Promise<V | undefined>
}

/** Interactive queries on a table of tumbling, hopping or sliding windows. */
export interface WindowRows<K, A> extends Queryable<Windowed<K>, A, A> {
  /** Returns the aggregate of one window. Throws if the key's partition is not on this instance. */
  get(key: K, startMs: number): Promise<A | undefined>
}

/** Interactive queries on a table of session windows. */
export interface SessionRows<K, A> extends Queryable<Windowed<K>, A, A | null> {
  /** Returns a key's sessions in time order. Throws if its partition is not on this instance. */
  get(key: K): Promise<Row<Windowed<K>, A>[]>
}

/**
 * The type of `running.stores`: the tables that `build` returned, under the same property names.
 */
export type StoresOf<R> = R extends object
  ? { readonly [P in keyof R as R[P] extends { readonly name: string } ? P : never]: RowsOf<R[P]> }
  : object

type RowsOf<T> =
  T extends WindowedTable<infer K, infer _V, infer A>
    ? WindowRows<K, A>
    : T extends SessionTable<infer K, infer _V, infer A>
      ? SessionRows<K, A>
      : T extends
            | Table<infer K, infer V>
            | GlobalTable<infer K, infer V>
            | HandlerState<infer K, infer V>
        ? TableRows<K, V>
        : never

/** Locates the partitions of a store. */
export interface StoreLocator {
  readonly waiter: SchemaWaiter
  /** Returns the committed state of the partitions assigned to this instance. */
  committed(store: Store): readonly { readonly partition: number; readonly rows: CommittedStore }[]
  readonly topics: TopicFacts
}

/** Returns the committed state of a partition that another instance owns. */
export type Remote = (store: Store, partition: number) => Promise<CommittedStore>

const WINDOWS = { to: CLOCK_KEY }

interface Watcher {
  readonly store: Store
  readonly waiting: Map<string, Row<unknown, unknown>>
  wake: () => void
}

export class Queries {
  readonly #places: StoreLocator
  readonly #watchers = new Set<Watcher>()
  #isClosed = false

  constructor(places: StoreLocator) {
    this.#places = places
  }

  /**
   * Creates a query interface for each table in the return value of `build`. With `remote`, it
   * covers all partitions.
   */
  storesOf<R>(made: R, remote?: Remote): StoresOf<R> {
    const stores = Object.entries(made ?? {}).flatMap(([name, one]) => {
      return isTable(one) ? [[name, this.#rows(nodeOf(one).store!, remote)]] : []
    })
    return Object.fromEntries(stores) as StoresOf<R>
  }

  onChange(store: Store, changes: readonly Change[]): void {
    for (const watcher of this.#watchers) {
      if (watcher.store !== store) continue
      for (const change of changes) {
        const { storeKey, kept } = change
        if (storeKey === CLOCK_KEY && store.kind !== 'table') continue
        // The changes of a handler's state are not decoded.
        const { key, value } = change.key === undefined ? rowOf(store, storeKey, kept) : change
        // Delete before setting, so that the map stays ordered by latest change.
        watcher.waiting.delete(storeKey)
        watcher.waiting.set(storeKey, { key, value: value ?? null })
      }
      watcher.wake()
    }
  }

  close(): void {
    this.#isClosed = true
    for (const { wake } of this.#watchers) wake()
  }

  #rows(store: Store, remote: Remote | undefined) {
    const entries = () => this.#entries(store, remote)
    const get = (key: unknown, startMs?: number) => {
      if (store.kind === 'session') return this.#sessions(store, key, remote)
      const prefix = store.kind === 'table' ? '' : timeText(startMs!)
      return this.#get(store, key, prefix, remote)
    }
    return { entries, get, watch: () => this.#watch(store) }
  }

  async #get(store: Store, key: unknown, prefix: string, remote?: Remote): Promise<unknown> {
    const text = textOf(store.key.encode(key))
    for await (const rows of this.#homesOf(store, key, remote, () => false)) {
      const kept = rows.get(prefix + text)
      if (kept !== undefined) return this.#places.waiter.run(() => decoded(store, kept.value))
    }
    return undefined
  }

  async #sessions(store: Store, key: unknown, remote?: Remote): Promise<Row<unknown, unknown>[]> {
    const text = textOf(store.key.encode(key))
    const found: Row<unknown, unknown>[] = []
    for await (const rows of this.#homesOf(store, key, remote, () => found.length > 0)) {
      for await (const [storeKey, kept] of rows.entries(WINDOWS)) {
        if (storeKey.slice(PREFIX.session) === text)
          found.push(await this.#rowOf(store, storeKey, kept))
      }
    }
    return found
  }

  #rowOf(store: Store, storeKey: string, kept: StoredValue): Promise<Row<unknown, unknown>> {
    return this.#places.waiter.run(() => rowOf(store, storeKey, kept))
  }

  /**
   * Yields the stores that may hold a key, beginning with that of its partition. Throws UserError
   * if the key has not been found, and the search needs `remote`.
   */
  async *#homesOf(store: Store, key: unknown, remote: Remote | undefined, isFound: () => boolean) {
    const here = this.#places.committed(store)
    const count = store.isGlobal ? 1 : this.#places.topics.partitionCount(store.changelog)
    const partitioner = this.#places.topics.partitionerOf(store.changelog)
    const partition = partitionBy(partitioner, placingBytes(store.key, key), count)
    const home =
      here.find((one) => one.partition === partition)?.rows ?? (await remote?.(store, partition))
    if (home !== undefined) yield home
    const isAnywhere =
      here.length === count || this.#places.topics.hasUnknownPlacement?.(store.changelog)
    if (isAnywhere) yield* (await this.#all(store, remote)).filter((rows) => rows !== home)
    const isComplete = isAnywhere ? here.length === count : home !== undefined
    if (isComplete || remote !== undefined || isFound()) return
    const text = isAnywhere
      ? `this key of ${store.name} follows no known partitioner, so another instance may have it`
      : `this key of ${store.name} is in partition ${partition}, which another instance owns`
    throw new UserError(`${text}; query it through allStores`, 1, { code: 'conflict' })
  }

  async #all(store: Store, remote: Remote | undefined): Promise<CommittedStore[]> {
    const here = this.#places.committed(store)
    if (remote === undefined || store.isGlobal) return here.map(({ rows }) => rows)
    const length = this.#places.topics.partitionCount(store.changelog)
    const all = Array.from({ length }, (_, partition) => {
      return here.find((one) => one.partition === partition)?.rows ?? remote(store, partition)
    })
    return Promise.all(all)
  }

  async *#entries(store: Store, remote?: Remote): AsyncGenerator<Row<unknown, unknown>> {
    for (const rows of await this.#all(store, remote)) {
      const range = store.kind === 'table' ? {} : WINDOWS
      for await (const [storeKey, kept] of rows.entries(range))
        yield this.#rowOf(store, storeKey, kept)
    }
  }

  async *#watch(store: Store): AsyncGenerator<Row<unknown, unknown>> {
    const watcher: Watcher = { store, waiting: new Map(), wake: () => {} }
    this.#watchers.add(watcher)
    try {
      while (!this.#isClosed || watcher.waiting.size > 0) {
        const rows = [...watcher.waiting.values()]
        watcher.waiting.clear()
        yield* rows
        if (watcher.waiting.size > 0 || this.#isClosed) continue
        await new Promise<void>((resolve) => {
          watcher.wake = resolve
        })
      }
    } finally {
      this.#watchers.delete(watcher)
    }
  }
}

function rowOf(store: Store, storeKey: string, kept: StoredValue | null): Row<unknown, unknown> {
  const key = store.key.decode(bytesOf(storeKey.slice(PREFIX[store.kind])))
  const value = kept && decoded(store, kept.value)
  return { key: store.kind === 'table' ? key : windowedKey(store, storeKey, key), value }
}
