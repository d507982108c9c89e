/**
 * An ordered key-value store for data that can be rebuilt, because the store may lose or corrupt
 * it. Each value has a CRC-32C that is verified on every read. A mismatch throws `CorruptionError`,
 * and the owner then rebuilds the store from its log. Keys are ordered bytewise. Every other
 * failure is a `StorageError`, including calls interrupted by `close`.
 */

export type KvWrite =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'delete'; readonly key: Uint8Array }

export interface KvRange {
  /** Inclusive. */
  readonly from?: Uint8Array
  /** Exclusive. */
  readonly to?: Uint8Array
  readonly limit?: number
  /** Iterates in descending key order. */
  readonly isReversed?: boolean
}

export interface Kv {
  get(key: Uint8Array): Promise<Buffer | undefined>
  /** Reads synchronously. Use it only for hot keys, because a cache miss blocks the event loop. */
  getSync(key: Uint8Array): Buffer | undefined
  /** Reads several keys in a batch and returns the values in the same order. */
  getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]>
  /** Applies the writes atomically. A power failure may lose the latest batches. */
  batch(writes: Iterable<KvWrite>): Promise<void>
  /** Iterates over a consistent snapshot in key order. */
  entries(range?: KvRange): AsyncIterable<readonly [key: Buffer, value: Buffer]>
  /** Deletes a range of keys. This is not atomic, so a crash may leave some of them. */
  clear(range: Pick<KvRange, 'from' | 'to'>): Promise<void>
  close(): Promise<void>
}

export interface KvOptions {
  /**
   * Verifies all files of the store before opening it, which also detects lost keys that value
   * checksums cannot. The latest writes may still be missing. A store must be opened either always
   * or never with this option.
   */
  readonly isChecked?: boolean
}

export interface KvStores {
  /** Returns the reason why stores are unavailable on this machine, or undefined if they work. */
  missing(): string | undefined
  /** Opens or creates the store in `directory`. Throws `CorruptionError` if it is unreadable. */
  open(directory: string, options?: KvOptions): Promise<Kv>
  /** Deletes a closed store. Succeeds if it does not exist. */
  destroy(directory: string): Promise<void>
}
