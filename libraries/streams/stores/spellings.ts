/**
 * Finds the stored keys that a store's codec encodes differently, here called spellings. They arise
 * when a program changes its key codec, as by giving a field of the key's schema a default.
 *
 * A handler refers to a key by its own encoding. Its stores keep the spelling, so that the change
 * can be reverted. An index on disk maps the one to the other, and is rebuilt whenever the stores
 * are opened.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { isExact, ownKeyOf } from '../../client/topics/own-key.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import type { Store } from './store.ts'

/** Whether a store's keys can have spellings. A store's form covers keys with a schema ID. */
export const canHaveSpellings = ({ key }: Store): boolean =>
  !isExact(key) && key.framing === undefined

const ownIdOf = ({ key }: Store, stored: string): string =>
  textOf(ownKeyOf(key, bytesOf(stored), []))

/** Yields the keys that are not in the store's own encoding. */
export async function* spellingsIn(store: Store, rows: CommittedStore) {
  for await (const [stored] of rows.entries()) {
    const id = ownIdOf(store, stored)
    if (id !== stored) yield { id, stored }
  }
}

/** The spellings of one handler's keys. Its state and its timer always have the same one. */
export class Spellings {
  /** Whether some stored keys equal others. Such a key remains its own ID. */
  hasDuplicates = false
  readonly #store: Store
  readonly #index: CommittedStore

  constructor(store: Store, index: CommittedStore) {
    this.#store = store
    this.#index = index
  }

  /** Indexes a key that is in one of a handler's stores. Returns false if it is a duplicate. */
  async add(id: string, stored: string, stores: readonly CommittedStore[]): Promise<boolean> {
    const known = this.storedKeyOf(id)
    if (known === stored) return true
    if (known !== id || stores.some((rows) => rows.get(id) !== undefined)) {
      this.hasDuplicates = true
      return false
    }
    this.set(id, stored)
    await this.#index.whenWritable()
    return true
  }

  storedKeyOf(id: string): string {
    return this.#index.get(id)?.value ?? id
  }

  idOf(stored: string): string {
    const id = ownIdOf(this.#store, stored)
    return this.storedKeyOf(id) === stored ? id : stored
  }

  /** Sets or removes a spelling. No store may have an entry or an uncommitted change for the ID. */
  set(id: string, stored: string | undefined): void {
    const kept = stored === undefined ? null : { value: stored, timestampMs: 0 }
    this.#index.write(new Map([[id, kept]]), 0)
  }

  /** Returns a view of a store whose `get` takes an ID. Closing it also closes the index. */
  viewOf(rows: CommittedStore): CommittedStore {
    return {
      get cacheBytes() {
        return rows.cacheBytes
      },
      get droppedTo() {
        return rows.droppedTo
      },
      get: (id) => rows.get(this.storedKeyOf(id)),
      entries: (range) => rows.entries(range),
      last: (before) => rows.last(before),
      write: (changes, offset) => rows.write(changes, offset),
      whenWritable: () => rows.whenWritable(),
      dropBefore: (key) => rows.dropBefore(key),
      close: async () => void (await Promise.all([rows.close(), this.#index.close()])),
    }
  }
}
