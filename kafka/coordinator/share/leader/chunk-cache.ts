/**
 * Limits the memory for what the share-partitions of a node have read, if their keys take turns.
 *
 * Such keys are read in a cycle, so a cache that only evicted would miss on every record once the
 * cycle exceeded it. A large batch is therefore narrowed to its next records, and each read of it
 * serves a number of records that falls gradually as the cache gets more crowded.
 */

export interface CachedChunk {
  /** Includes what has been decoded from the chunk. Only the cache changes it. */
  sizeBytes: number
  /** The value of `ChunkCache.uses` when the chunk was last used. */
  usedAt: number
  /** True if the chunk is what `narrow` has left of a batch. */
  readonly isNarrowed: boolean
  evict(): void
  /** Evicts the chunk, and returns its successor of about this size if there can be one. */
  narrow(sizeBytes: number): CachedChunk | undefined
}

const BYTES_MAX = 32 * 1024 * 1024
/** The part of `client.state.max.bytes` that the cache may take. */
const BUDGET_SHARE = 1 / 8
const NARROWED_BYTES_MIN = 4096
/** A chunk is stale if each of the others could have been used this often since it was. */
const STALE_ROUNDS = 8

export class ChunkCache {
  /** Counts the uses of all chunks. */
  uses = 0
  /** The chunk that has gone longest without being considered for eviction is first. */
  readonly #chunks = new Set<CachedChunk>()
  readonly #budgetBytes: () => number
  #sizeBytes = 0

  constructor(budgetBytes: () => number) {
    this.#budgetBytes = budgetBytes
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get bytesMax(): number {
    return Math.min(BYTES_MAX, BUDGET_SHARE * this.#budgetBytes())
  }

  add(chunk: CachedChunk): void {
    this.trim(chunk.sizeBytes)
    this.#insert(chunk)
  }

  /** Counts decoded bytes. The next call of `trim` makes room for them. */
  grow(chunk: CachedChunk, bytes: number): void {
    chunk.sizeBytes += bytes
    this.#sizeBytes += bytes
  }

  delete(chunk: CachedChunk): void {
    if (this.#chunks.delete(chunk)) this.#sizeBytes -= chunk.sizeBytes
  }

  /** Keeps the last chunk, so that a batch of any size can be used. */
  trim(addedBytes = 0): void {
    const bytesMax = this.bytesMax - addedBytes
    for (const oldest of this.#chunks) {
      const { size } = this.#chunks
      if (this.#sizeBytes <= bytesMax || (size === 1 && addedBytes === 0)) return
      const meanBytes = bytesMax / size
      const isStale = this.uses - oldest.usedAt > STALE_ROUNDS * size
      if (isStale || meanBytes < NARROWED_BYTES_MIN) oldest.evict()
      else if (oldest.isNarrowed && oldest.sizeBytes <= meanBytes) {
        this.#chunks.delete(oldest)
        this.#chunks.add(oldest)
      } else {
        const narrowed = oldest.narrow(Math.min(meanBytes, oldest.sizeBytes) / 2)
        if (narrowed !== undefined) this.#insert(narrowed)
      }
    }
  }

  #insert(chunk: CachedChunk): void {
    this.#chunks.add(chunk)
    this.#sizeBytes += chunk.sizeBytes
  }
}
