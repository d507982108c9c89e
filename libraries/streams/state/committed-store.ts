/**
 * The contents of one partition of a state store as of the last commit. Uncommitted changes are
 * held in the task's memory.
 */
import type { ConsumedRecord } from '../../client/fetched-batches.ts'

/** A stored value, as returned by `textOf`, with the timestamp of the record that produced it. */
export interface StoredValue {
  readonly value: string
  readonly timestampMs: number
}

/** The new value of a key, or null if it is deleted. */
export type StoredChange = readonly [key: string, kept: StoredValue | null]

/** The offset of changes that precede their commit. Such a store is not used after a restart. */
export const UNCOMMITTED = -1

export interface KeyRange {
  /** The inclusive lower bound. */
  readonly from?: string
  /** The exclusive upper bound. */
  readonly to?: string
}

export interface CommittedStore {
  /** The memory budget, in bytes, for an operator's cache of this store's decoded entries. */
  readonly cacheBytes: number
  /** Reads synchronously, so that processing a record never has to wait. */
  get(key: string): StoredValue | undefined
  /** Iterates over entries in byte order of their keys. */
  entries(range?: KeyRange): AsyncIterable<readonly [key: string, kept: StoredValue]>
  /** Returns the entry with the highest key (the newest window), optionally below `before`. */
  last(before?: string): Promise<readonly [key: string, kept: StoredValue] | undefined>
  /**
   * Applies changes after they are committed; null deletes a key. `get` sees them immediately. They
   * are persisted atomically with `changelogOffset`, before which the store has every change.
   */
  write(changes: Iterable<StoredChange>, changelogOffset: number): void
  /** Backpressure: resolves when the write backlog is small enough. Await it between commits. */
  whenWritable(): Promise<void>
  /** Deletes all entries before a key, in order to expire old windows. */
  dropBefore(key: string): void
  /** The key of the last `dropBefore`, if there has been one. */
  readonly droppedTo: string | undefined
  close(): Promise<void>
}

/** Identifies a store and its changelog. */
export interface StoreSource {
  readonly name: string
  /** The topic in which each record sets or deletes one key. */
  readonly changelog: string
  /** The store's form, which is empty for tables. Local state with another form is not used. */
  readonly form?: string
  /** Converts a changelog key to a store key. Throws UserError if it belongs to another form. */
  readonly storeKey?: (changelogKey: string, headers: ConsumedRecord['headers']) => string
  /** Returns false for a changelog record that is not part of the store. */
  readonly accepts?: (key: Buffer, value: Buffer | null) => boolean
  /** Converts a record that another program has written to the store's own encoding. */
  readonly rewrite?: ((record: ConsumedRecord) => Promise<ConsumedRecord>) | undefined
  /** Called if records of a restored range may have been replaced by later ones and compacted. */
  readonly onGap?: () => void
  /** Whether local state must not be used, because it is not known how recent it is. */
  readonly isRebuilt?: boolean
}
