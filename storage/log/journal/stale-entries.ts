/**
 * Overwrites the entries of dropped generations, so that the journal does not keep a copy of a
 * record after its log has deleted it.
 *
 * Invariant: a file is overwritten only while the durable manifest lists no generation in it.
 */
import type { Disk } from '../../../base/disk.ts'
import { fill, type Generation, JOURNAL_FILES, journalPath } from './generation.ts'

/** Bytes between fsyncs. A larger fsync would delay those of the current generation. */
const SYNC_BYTES = 524_288

export class StaleEntries {
  readonly #disk: Disk
  readonly #directory: string
  /** The position at which the stale entries of each file end. An earlier run may have left any. */
  readonly #ends = JOURNAL_FILES.map(() => Number.POSITIVE_INFINITY)

  constructor(disk: Disk, directory: string) {
    this.#disk = disk
    this.#directory = directory
  }

  get isEmpty(): boolean {
    return this.#ends.every((end) => end === 0)
  }

  onDropped({ number, writtenBytes }: Generation): void {
    const index = number % JOURNAL_FILES.length
    this.#ends[index] = Math.max(this.#ends[index]!, writtenBytes)
  }

  onFilesRemoved(): void {
    this.#ends.fill(0)
  }

  /** Overwrites a generation's file from a position on. Rejects with StorageError. */
  async overwrite(generation: number, from: number, isStopped: () => boolean): Promise<void> {
    const index = generation % JOURNAL_FILES.length
    const path = journalPath(this.#directory, generation)
    if (this.#ends[index]! <= from) return
    if (this.#disk.exists(path)) {
      using file = this.#disk.open(path, 'write')
      const end = Math.min(this.#ends[index]!, file.size())
      for (let at = from; at < end; at += SYNC_BYTES) {
        if (isStopped()) return
        fill(file, at, Math.min(end, at + SYNC_BYTES))
        await file.sync()
      }
    }
    this.#ends[index] = from
  }
}
