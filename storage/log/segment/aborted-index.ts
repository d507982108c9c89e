/**
 * A segment's aborted transaction index, in the order of the abort markers. No batch can reveal
 * that an entry is missing, so the file is verified before its first use. That leaves a checksum
 * for each page, against which every later read is checked.
 */
import { CorruptionError } from '../../../base/errors.ts'
import {
  ABORTED_ENTRY_BYTES,
  type AbortedEntry,
  abortMarkerOffsetAt,
  readAborted,
  writeAborted,
} from '../producers/transaction-index.ts'
import { IndexFile, type IndexFormat } from './index-file.ts'

export const ABORTED_INDEX: IndexFormat = {
  suffix: '.txnindex',
  entryBytes: ABORTED_ENTRY_BYTES,
  key: abortMarkerOffsetAt,
}

export class AbortedIndex extends IndexFile {
  /** A `lost` index is missing or corrupt. It accepts appends, but cannot be read. */
  #state: 'unverified' | 'verified' | 'lost' = 'lost'
  /** The checksum of the file up to the end of each page. */
  #pageCrcs: number[] | undefined = undefined

  get isLost(): boolean {
    return this.#state === 'lost'
  }

  /** Whether the entries can be read. Verifies the file on first use. Throws StorageError. */
  isReadable(): boolean {
    return this.#state === 'unverified' ? this.verify() : this.#state === 'verified'
  }

  /** Reads the file on the thread pool, if its first use would have to read all of it. */
  async prefetchAll(): Promise<void> {
    if (this.#state === 'unverified') await this.verifyAsync()
  }

  override reset(bytes = 0, crc = 0, keyMax = -1): void {
    super.reset(bytes, crc, keyMax)
    this.#pageCrcs = undefined
    if (bytes % ABORTED_ENTRY_BYTES !== 0) this.#state = 'lost'
    else this.#state = bytes === 0 ? 'verified' : 'unverified'
  }

  override verify(): boolean {
    if (this.isLost) return false
    this.#state = 'unverified' // An error may leave the page checksums incomplete.
    this.#state = super.verify() ? 'verified' : 'lost'
    return !this.isLost
  }

  protected override sum(crc: number, bytes: Buffer, entry: number): number {
    const pageBytes = this.pageEntries * ABORTED_ENTRY_BYTES
    const start = entry * ABORTED_ENTRY_BYTES
    this.#pageCrcs ??= []
    for (let at = 0, page = Math.floor(start / pageBytes); at < bytes.length; page++) {
      const end = (page + 1) * pageBytes - start
      crc = this.#pageCrcs[page] = super.sum(crc, bytes.subarray(at, end), 0)
      at = end
    }
    return crc
  }

  protected override checkPage(number: number, bytes: Buffer): void {
    const crcs = this.#pageCrcs!
    if (super.sum(crcs[number - 1] ?? 0, bytes, 0) === crcs[number]) return
    this.#state = 'lost'
    throw this.#corruption()
  }

  #corruption(): CorruptionError {
    return new CorruptionError(this.path, 'the transaction index is corrupt')
  }

  push(entry: AbortedEntry): void {
    const at = this.grow()
    writeAborted(this.unsaved, at, entry)
  }

  /** Replaces all entries. The next save overwrites the file. */
  replace(entries: readonly AbortedEntry[]): void {
    this.reset()
    for (const entry of entries) this.push(entry)
  }

  /** The first entry whose marker is at or after `offset`. Throws CorruptionError. */
  firstFrom(offset: number): number {
    if (!this.isReadable()) throw this.#corruption()
    return offset > this.keyMax ? this.count : this.floor(offset - 1) + 1
  }

  /** Throws CorruptionError. */
  at(entry: number): AbortedEntry {
    return this.read(entry, readAborted)
  }

  /** All entries, for a repair. Returns undefined if the index is lost. */
  all(): AbortedEntry[] | undefined {
    return this.verify() ? Array.from({ length: this.count }, (_, i) => this.at(i)) : undefined
  }
}
