/**
 * What one partition of a store held when its application last committed. What is under way lies in
 * the memory of the task.
 */
import type { ConsumedRecord } from '../../kafka/client/fetched-batches.ts'

/** Bytes as `textOf` gives them, with the time of the record that they come from. */
export interface Kept {
  readonly value: string
  readonly timestampMs: number
}

export interface KeyRange {
  /** Inclusive. */
  readonly from?: string
  /** Exclusive. */
  readonly to?: string
}

export interface CommittedStore {
  /** At once: the processing of a record never waits. */
  get(key: string): Kept | undefined
  /** In the order of the keys' bytes. */
  entries(range?: KeyRange): AsyncIterable<readonly [key: string, kept: Kept]>
  /** The one with the highest key, or the highest before `before`: of windows, the newest. */
  last(before?: string): Promise<readonly [key: string, kept: Kept] | undefined>
  /**
   * To be called once the changes are committed; null deletes. `get` gives them at once. They reach
   * the disk all or none, together with `changelogOffset`: all changes before it are in the store.
   */
  write(changes: ReadonlyMap<string, Kept | null>, changelogOffset: number): void
  /** Resolves when little enough waits for the disk: to be awaited between two commits. */
  room(): Promise<void>
  /** Forgets what lies before a key: its time is over. */
  dropBefore(key: string): void
  close(): Promise<void>
}

/** Which store, and where its changes are. */
export interface StoreSource {
  readonly name: string
  /** A topic of which each record sets its key, or deletes it. */
  readonly changelog: string
  /** What lies on disk in another form is not used. Empty for tables. */
  readonly form?: string
  /** The key in the store of a record. Throws UserError when it is that of another form. */
  readonly storeKey?: (changelogKey: string, headers: ConsumedRecord['headers']) => string
}
