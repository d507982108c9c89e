/** An in-memory store of committed state, used in tests and when no disk is available. */
import type { CommittedStore, KeyRange, StoredValue } from './committed-store.ts'

const CACHE_BYTES = 4 * 1024 * 1024

export class MemoryStore implements CommittedStore {
  readonly cacheBytes = CACHE_BYTES
  droppedTo: string | undefined
  readonly #kept = new Map<string, StoredValue>()
  /** The sorted keys, which may include deleted ones. Undefined until the order is first needed. */
  #sorted: readonly string[] | undefined
  /** The keys added since `#sorted` was built. */
  readonly #added = new Set<string>()

  /** All entries, in no particular order. */
  get rows(): ReadonlyMap<string, StoredValue> {
    return this.#kept
  }

  get(key: string): StoredValue | undefined {
    return this.#kept.get(key)
  }

  /** Iterates over a snapshot taken when iteration starts. */
  async *entries({ from, to }: KeyRange = {}): AsyncGenerator<readonly [string, StoredValue]> {
    const keys = this.#keys()
    const start = from === undefined ? 0 : lowerBound(keys, from)
    const end = to === undefined ? keys.length : lowerBound(keys, to)
    yield* keys.slice(start, end).map((key) => [key, this.#kept.get(key)!] as const)
  }

  async last(before?: string): Promise<readonly [string, StoredValue] | undefined> {
    const keys = this.#keys()
    const key = keys[(before === undefined ? keys.length : lowerBound(keys, before)) - 1]
    return key === undefined ? undefined : [key, this.#kept.get(key)!]
  }

  write(changes: ReadonlyMap<string, StoredValue | null>): void {
    for (const [key, kept] of changes) {
      if (kept === null) this.#kept.delete(key)
      else {
        if (this.#sorted !== undefined && !this.#kept.has(key)) this.#added.add(key)
        this.#kept.set(key, kept)
      }
    }
  }

  async whenWritable(): Promise<void> {}

  dropBefore(key: string): void {
    this.droppedTo = key
    const keys = this.#keys()
    const end = lowerBound(keys, key)
    for (let at = 0; at < end; at++) this.#kept.delete(keys[at]!)
    this.#sorted = keys.slice(end)
  }

  async close(): Promise<void> {}

  /** Returns the current keys in byte order, which is string order as each character is a byte. */
  #keys(): readonly string[] {
    if (this.#sorted === undefined) this.#sorted = [...this.#kept.keys()].sort()
    else if (this.#added.size > 0 || this.#sorted.length !== this.#kept.size) {
      const old = this.#sorted.filter((key) => this.#kept.has(key) && !this.#added.has(key))
      const added = [...this.#added].filter((key) => this.#kept.has(key)).sort()
      this.#sorted = merged(old, added)
    }
    this.#added.clear()
    return this.#sorted
  }
}

/** Returns the index of the first sorted key that is not less than `key`. */
function lowerBound(keys: readonly string[], key: string): number {
  let [from, to] = [0, keys.length]
  while (from < to) {
    const middle = (from + to) >> 1
    if (keys[middle]! < key) from = middle + 1
    else to = middle
  }
  return from
}

function merged(left: readonly string[], right: readonly string[]): string[] {
  const all: string[] = []
  let at = 0
  for (const key of right) {
    while (at < left.length && left[at]! < key) all.push(left[at++]!)
    all.push(key)
  }
  while (at < left.length) all.push(left[at++]!)
  return all
}
