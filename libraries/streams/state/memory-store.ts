/** An in-memory store of committed state, used in tests and when no disk is available. */

import type { CommittedStore, KeyRange, StoredChange, StoredValue } from './committed-store.ts'
import { SortedKeys } from './sorted-keys.ts'

const CACHE_BYTES = 4 * 1024 * 1024
/** U+0100 sorts after every byte. */
const AFTER_KEYS = '\u0100'

export class MemoryStore implements CommittedStore {
  readonly cacheBytes = CACHE_BYTES
  droppedTo: string | undefined
  readonly #kept = new Map<string, StoredValue>()
  /** The keys of `#kept`. Undefined until their order is first needed. */
  #sorted: SortedKeys | undefined

  /** All entries, in no particular order. */
  get rows(): ReadonlyMap<string, StoredValue> {
    return this.#kept
  }

  get(key: string): StoredValue | undefined {
    return this.#kept.get(key)
  }

  /** Iterates over a snapshot taken when iteration starts. */
  async *entries(range: KeyRange = {}): AsyncGenerator<readonly [string, StoredValue]> {
    const keys = this.#keys.between(range.from ?? '', range.to ?? AFTER_KEYS)
    yield* keys.map((key) => [key, this.#kept.get(key)!] as const)
  }

  async last(before = AFTER_KEYS): Promise<readonly [string, StoredValue] | undefined> {
    const key = this.#keys.before(before)
    return key === undefined ? undefined : [key, this.#kept.get(key)!]
  }

  write(changes: Iterable<StoredChange>): void {
    for (const [key, kept] of changes) {
      if (kept === null) this.#delete(key)
      else {
        this.#sorted?.add(key)
        this.#kept.set(key, kept)
      }
    }
  }

  async whenWritable(): Promise<void> {}

  dropBefore(key: string): void {
    this.droppedTo = key
    for (const expired of this.#keys.between('', key)) this.#delete(expired)
  }

  async close(): Promise<void> {}

  #delete(key: string): void {
    this.#kept.delete(key)
    this.#sorted?.delete(key)
  }

  get #keys(): SortedKeys {
    this.#sorted ??= SortedKeys.fromSorted([...this.#kept.keys()].sort())
    return this.#sorted
  }
}
