/**
 * An approximate LRU cache with a byte limit. It has two generations and discards the older one
 * when the younger one is full. Reading an entry promotes it to the younger generation.
 */
import type { StoredValue } from './committed-store.ts'

/** The estimated overhead per entry, for its objects and its slot in a Map. */
const ENTRY_BYTES = 150

export function bytesOfEntry(key: string, kept: StoredValue | null): number {
  return key.length + (kept?.value.length ?? 0) + ENTRY_BYTES
}

export class HotKeys {
  readonly #limitBytes: () => number
  #young = new Map<string, StoredValue>()
  #old = new Map<string, StoredValue>()
  #youngBytes = 0

  constructor(limitBytes: () => number) {
    this.#limitBytes = limitBytes
  }

  get(key: string): StoredValue | undefined {
    const young = this.#young.get(key)
    if (young !== undefined) return young
    const old = this.#old.get(key)
    if (old !== undefined) this.set(key, old)
    return old
  }

  set(key: string, kept: StoredValue): void {
    this.#young.set(key, kept)
    this.#youngBytes += bytesOfEntry(key, kept)
    if (this.#youngBytes * 2 < this.#limitBytes()) return
    this.#old = this.#young
    this.#young = new Map()
    this.#youngBytes = 0
  }

  delete(key: string): void {
    this.#young.delete(key)
    this.#old.delete(key)
  }

  dropBefore(key: string): void {
    for (const keys of [this.#young, this.#old]) {
      for (const one of keys.keys()) if (one < key) keys.delete(one)
    }
  }
}
