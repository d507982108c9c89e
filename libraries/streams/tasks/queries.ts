/** Interactive queries on a running application's tables. They see rows as of the last commit. */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { ClientError } from '../../client/errors.ts'
import {
  type GlobalTable,
  type HandlerState,
  isTable,
  nodeOf,
  type SessionTable,
  type Table,
  type WindowedTable,
} from '../flow/stream.ts'
import { checkRetained, windowedKey } from '../flow/windows/windowed-state.ts'
import { endMsOf, type Windowed } from '../flow/windows/windows.ts'
import { partitionBy } from '../graph/partitioners.ts'
import type { TopicFacts } from '../graph/topics.ts'
import type { CommittedStore, KeyRange, StoredValue } from '../state/committed-store.ts'
import { CLOCK_KEY, dueText, PREFIX, timeAt, timeText } from '../state/layout.ts'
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

/** What `stores` has for a windowed table: `WindowRows` and queries by time. */
export interface WindowRangeRows<K, A> extends WindowRows<K, A> {
  /**
   * Returns a key's windows that start at or after `fromMs` and before `toMs`, in time order.
   * Throws if the key's partition is not on this instance, or if the period has expired although
   * the windows have no `retention`.
   */
  range(key: K, fromMs: number, toMs: number): Promise<Row<Windowed<K>, A>[]>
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

/** The type of `running.allStores`. An instance does not learn of the changes of others. */
export type AllStoresOf<R> = { readonly [P in keyof StoresOf<R>]: Omit<StoresOf<R>[P], 'watch'> }

type RowsOf<T> =
  T extends WindowedTable<infer K, infer _V, infer A>
    ? WindowRangeRows<K, A>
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

type Entry = readonly [storeKey: string, kept: StoredValue]

/** A table, as `stores` or `allStores` presents it. */
interface View {
  readonly store: Store
  readonly remote: Remote | undefined
}

const WINDOWS = { to: CLOCK_KEY }
/** A range query reads this many consecutive windows, and then skips to the next one in use. */
const WINDOWS_AT_ONCE = 128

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
      return isTable(one) ? [[name, this.#rows({ store: nodeOf(one).store!, remote })]] : []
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

  #rows(view: View) {
    const { store } = view
    const get = async (key: unknown, startMs?: number) => {
      if (store.kind === 'session') return this.#windows(view, key, WINDOWS)
      return this.#get(view, key, startMs!)
    }
    const range = async (key: unknown, fromMs: number, toMs: number) => {
      if ([fromMs, toMs].some((ms) => typeof ms !== 'number' || Number.isNaN(ms))) {
        throw new UserError('range() needs its times as numbers of milliseconds')
      }
      return this.#windows(view, key, { from: dueText(fromMs), to: dueText(toMs) })
    }
    const watch = view.remote === undefined && { watch: () => this.#watch(store) }
    const common = { entries: () => this.#entries(view), get, ...watch }
    return store.kind === 'window' || store.kind === 'sliding' ? { ...common, range } : common
  }

  async #get(view: View, key: unknown, startMs: number): Promise<unknown> {
    const { store } = view
    const storeKey =
      (store.kind === 'table' ? '' : timeText(startMs)) + textOf(store.key.encode(key))
    const read = async (partition: number) => {
      const rows = this.#own(store, partition) ?? (await this.#copy(view, partition))
      checkRetained(store, rows, startMs)
      return rows.get(storeKey)
    }
    for (const partitions of this.#homesOf(view, key, () => false)) {
      const kept = (await Promise.all(partitions.map(read))).find(Boolean)
      if (kept !== undefined) return this.#places.waiter.run(() => decoded(store, kept.value))
    }
    return undefined
  }

  async #windows(view: View, key: unknown, range: KeyRange): Promise<Row<unknown, unknown>[]> {
    const { store } = view
    const text = textOf(store.key.encode(key))
    const found: Entry[] = []
    const read = (rows: CommittedStore, rest: KeyRange) => windowsOf(store, rows, text, rest)
    const collect = async (partition: number) => {
      for await (const entry of this.#scan(view, partition, range, read)) found.push(entry)
    }
    for (const partitions of this.#homesOf(view, key, () => found.length > 0)) {
      await Promise.all(partitions.map(collect))
    }
    found.sort(([a], [b]) => Number(a > b) - Number(a < b))
    return this.#places.waiter.run(() => found.map((entry) => rowOf(store, ...entry)))
  }

  async *#entries(view: View): AsyncGenerator<Row<unknown, unknown>> {
    const { store, remote } = view
    const range = store.kind === 'table' ? {} : WINDOWS
    const partitions = this.#partitionsOf(view)
    // The copies catch up concurrently.
    const all = await Promise.all(partitions.map((one) => this.#current(view, one)))
    for (const [at, partition] of partitions.entries()) {
      if (remote === undefined && this.#own(store, partition) === undefined) continue
      const read = (rows: CommittedStore, rest: KeyRange) => rows.entries(rest)
      for await (const entry of this.#scan(view, partition, range, read, all[at])) {
        yield this.#places.waiter.run(() => rowOf(store, ...entry))
      }
    }
  }

  /** Reads a partition in key order. If it moves meanwhile, the reading continues where it is. */
  async *#scan(
    view: View,
    partition: number,
    range: KeyRange,
    read: (rows: CommittedStore, range: KeyRange) => AsyncIterable<Entry>,
    first?: CommittedStore,
  ): AsyncGenerator<Entry> {
    let rows = first ?? (await this.#current(view, partition))
    for (let { from = '' } = range; ;) {
      try {
        for await (const entry of read(rows, { ...range, from })) {
          from = `${entry[0]}\0`
          yield entry
        }
        return
      } catch (error) {
        const closed = rows
        rows = await this.#current(view, partition)
        if (rows === closed) throw error
      }
    }
  }

  /**
   * Yields a key's own partition, and then the others that may hold it. Throws UserError if the key
   * has not been found, and the search needs another instance.
   */
  *#homesOf(view: View, key: unknown, isFound: () => boolean): Generator<number[]> {
    const { store } = view
    const { topics } = this.#places
    const count = this.#countOf(store)
    const partitioner = topics.partitionerOf(store.changelog)
    const home = partitionBy(partitioner, placingBytes(store.key, key), count)
    const reachable = this.#partitionsOf(view)
    if (reachable.includes(home)) yield [home]
    const isUnknown = topics.hasUnknownPlacement?.(store.changelog)
    const isAnywhere =
      isUnknown ||
      topics.lacksPartitioner?.(store.changelog) ||
      this.#places.committed(store).length === count
    if (isAnywhere) yield reachable.filter((partition) => partition !== home)
    if (isFound() || (isUnknown ? reachable.length === count : reachable.includes(home))) return
    throw elsewhere(
      isUnknown
        ? `this key of ${store.name} follows no known partitioner, so another instance may have it`
        : `this key of ${store.name} is in partition ${home}, which another instance owns`,
    )
  }

  #countOf(store: Store): number {
    return store.isGlobal ? 1 : this.#places.topics.partitionCount(store.changelog)
  }

  #partitionsOf({ store, remote }: View): number[] {
    if (remote !== undefined) return Array.from({ length: this.#countOf(store) }, (_, at) => at)
    return this.#places.committed(store).map(({ partition }) => partition)
  }

  #own(store: Store, partition: number): CommittedStore | undefined {
    return this.#places.committed(store).find((one) => one.partition === partition)?.rows
  }

  async #current(view: View, partition: number): Promise<CommittedStore> {
    return this.#own(view.store, partition) ?? this.#copy(view, partition)
  }

  async #copy({ store, remote }: View, partition: number): Promise<CommittedStore> {
    const checkOpen = () => {
      if (!this.#isClosed) return
      const text = `cannot query ${store.name}, because the application is closed`
      throw new ClientError('closed', text, { isFinal: true })
    }
    checkOpen()
    if (remote !== undefined) return remote(store, partition).finally(checkOpen)
    throw elsewhere(`partition ${partition} of ${store.name} has moved to another instance`)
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

function elsewhere(text: string): UserError {
  return conflict(`${text}; query it through allStores`)
}

/** Yields one key's windows. Only those with irregular bounds need a scan over all keys. */
async function* windowsOf(store: Store, rows: CommittedStore, text: string, range: KeyRange) {
  if (range.from) checkRetained(store, rows, timeAt(range.from, 0))
  for (let next = range.from ?? ''; ;) {
    let startMs: number | undefined
    for await (const entry of rows.entries({ ...range, from: next })) {
      if (store.kind === 'window') {
        startMs = timeAt(entry[0], 0)
        break
      }
      if (entry[0].slice(PREFIX[store.kind]) === text) yield entry
    }
    if (startMs === undefined) return
    for (let left = WINDOWS_AT_ONCE; left > 0; left--) {
      const storeKey = timeText(startMs) + text
      if (storeKey >= range.to!) return
      const kept = storeKey < next ? undefined : rows.get(storeKey)
      if (kept !== undefined) yield [storeKey, kept] as const
      startMs = store.calendar
        ? endMsOf(store, startMs)
        : startMs + (store.advanceMs ?? store.sizeMs)
    }
    next = timeText(startMs)
  }
}

function rowOf(store: Store, storeKey: string, kept: StoredValue | null): Row<unknown, unknown> {
  const key = store.key.decode(bytesOf(storeKey.slice(PREFIX[store.kind])))
  const value = kept && decoded(store, kept.value)
  return { key: store.kind === 'table' ? key : windowedKey(store, storeKey, key), value }
}
