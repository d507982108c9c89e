/**
 * An index of fixed-size entries in ascending order. Saved entries are searched in their file, one
 * page at a time. Only the entries since the last `save`, and recently read pages, are in memory.
 * Node cannot map files as Kafka does, and the indexes of 2 TB take up to 10 GB.
 *
 * Invariant: `savedCrc` is the checksum that the saved entries should have. Only `verify` compares
 * it with the file, so a reader must confirm an entry in some other way before it relies on it.
 */
import { assert } from '../../../base/assert.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import { type CachedPages, PAGE_BYTES } from '../files/index-pages.ts'
import type { LogShared } from '../files/shared-resources.ts'
import { GARBAGE, readAround, readBlocks, writeAround } from '../files/unreadable.ts'

/** Reads a field of the entry at bytes[at]. */
export type Field = (bytes: Buffer, at: number) => number

export interface IndexFormat {
  readonly suffix: string
  readonly entryBytes: number
  /** The field by which the entries are ordered. */
  readonly key: Field
}

export interface IndexOwner {
  readonly disk: Disk
  readonly shared: LogShared
  pathOf(suffix: string): string
}

const NO_BYTES = Buffer.alloc(0)
const DISCARDED = Buffer.allocUnsafeSlow(PAGE_BYTES)
const FIRST_CAPACITY = 8
/** Pages that are read at a time to compute a checksum. */
const CHUNK_PAGES = 16

export class IndexFile {
  savedCount = 0
  savedCrc = 0
  /** No saved entry has a larger key, so an append does not have to read the file. */
  #savedKeyMax = -1
  readonly format: IndexFormat
  readonly #owner: IndexOwner
  #unsaved = NO_BYTES
  #unsavedCount = 0
  /** The page at which the last search ended, and the next one starts. */
  #lastPage = 0
  #pages: CachedPages | undefined = undefined
  #pinned: DiskFile | undefined = undefined

  constructor(owner: IndexOwner, format: IndexFormat) {
    this.#owner = owner
    this.format = format
  }

  get count(): number {
    return this.savedCount + this.#unsavedCount
  }

  get unsavedCount(): number {
    return this.#unsavedCount
  }

  get savedBytes(): number {
    return this.savedCount * this.format.entryBytes
  }

  /** The file at `path` has all entries. */
  get isIdle(): boolean {
    return this.#unsavedCount === 0 && this.#pinned === undefined
  }

  get path(): string {
    return this.#owner.pathOf(this.format.suffix)
  }

  /** No entry has a larger key. */
  get keyMax(): number {
    return this.#unsavedCount === 0 ? this.#savedKeyMax : this.read(this.count - 1, this.format.key)
  }

  protected get pageEntries(): number {
    return Math.floor(this.#owner.shared.indexPages.pageBytes / this.format.entryBytes)
  }

  /** Makes the index consist of the first `bytes` of its file, without reading them. */
  reset(bytes = 0, crc = 0, keyMax = -1): void {
    this.savedCount = Math.floor(bytes / this.format.entryBytes)
    this.savedCrc = crc
    this.#savedKeyMax = keyMax
    this.#dropUnsaved()
  }

  #dropUnsaved(): void {
    this.#unsaved = NO_BYTES
    this.#unsavedCount = 0
    this.#pages = undefined
  }

  protected get unsaved(): Buffer {
    return this.#unsaved
  }

  /** Adds an entry, and returns the position in `unsaved` at which the caller writes it. */
  protected grow(): number {
    const { entryBytes } = this.format
    const at = this.#unsavedCount++ * entryBytes
    if (at === this.#unsaved.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(FIRST_CAPACITY * entryBytes, 2 * at))
      larger.set(this.#unsaved)
      this.#unsaved = larger
    }
    return at
  }

  /** Decodes an entry or one of its fields. Throws StorageError. */
  read<T>(entry: number, decode: (bytes: Buffer, at: number) => T): T {
    assert(entry >= 0 && entry < this.count, 'the entry exists')
    const { entryBytes } = this.format
    const { savedCount, pageEntries } = this
    if (entry >= savedCount) return decode(this.#unsaved, (entry - savedCount) * entryBytes)
    return decode(this.#page(Math.floor(entry / pageEntries)), (entry % pageEntries) * entryBytes)
  }

  /** The last entry whose `field` is at most `value`, or -1 if there is none. */
  floor(value: number, field = this.format.key): number {
    const unsaved = this.#countUpTo(value, field, this.#unsaved, this.#unsavedCount)
    if (unsaved > 0) return this.savedCount + unsaved - 1
    let found = -1
    let low = 0
    let high = this.#pageCount - 1
    let page = Math.min(this.#lastPage, high)
    for (let isFirst = true; low <= high; isFirst = false) {
      const entries = this.#entriesIn(page)
      const count = this.#countUpTo(value, field, this.#page(page), entries)
      if (count === 0) high = page - 1
      else {
        found = page * this.pageEntries + count - 1
        this.#lastPage = page
        if (count < entries) break
        low = page + 1
      }
      // A sequential reader continues on the next page.
      page = isFirst && count > 0 ? low : (low + high) >> 1
    }
    return found
  }

  #countUpTo(value: number, field: Field, bytes: Buffer, entries: number): number {
    let low = 0
    for (let high = entries; low < high;) {
      const middle = (low + high) >>> 1
      if (field(bytes, middle * this.format.entryBytes) <= value) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Reads on the thread pool the pages that `floor(key)` needs and that are not cached. */
  async prefetch(key: number): Promise<void> {
    let low = 0
    for (let high = this.#pageCount; low < high;) {
      const middle = (low + high) >>> 1
      if (!this.#pages?.has(middle)) {
        // The file can be replaced meanwhile, so this read only fills the kernel's page cache.
        const { pageBytes } = this.#owner.shared.indexPages
        await this.#fillAsync(DISCARDED.subarray(0, pageBytes), middle * this.pageEntries)
        if (middle >= this.#pageCount) break
      }
      if (this.format.key(this.#page(middle), 0) <= key) low = middle + 1
      else high = middle
    }
    this.#lastPage = Math.max(0, low - 1)
  }

  get #pageCount(): number {
    return Math.ceil(this.savedCount / this.pageEntries)
  }

  #entriesIn(page: number): number {
    return Math.min(this.pageEntries, this.savedCount - page * this.pageEntries)
  }

  #page(number: number): Buffer {
    return this.#pages?.get(number) ?? this.#load(number)
  }

  #load(number: number): Buffer {
    this.#pages ??= new Map()
    return this.#owner.shared.indexPages.load(this.#pages, number, (buffer) => {
      const bytes = buffer.subarray(0, this.#entriesIn(number) * this.format.entryBytes)
      this.#fill(bytes, number * this.pageEntries)
      this.checkPage(number, bytes)
    })
  }

  /** Called with each page that a search has read. */
  protected checkPage(_number: number, _bytes: Buffer): void {}

  /** Reads the saved entries from `entry` on. Missing and unreadable ones yield garbage. */
  #fill(target: Buffer, entry: number): void {
    const file = this.#pinned ?? this.#open()
    try {
      target.fill(GARBAGE, file ? readAround(file, target, entry * this.format.entryBytes) : 0)
    } finally {
      if (file !== this.#pinned) file?.close()
    }
  }

  async #fillAsync(target: Buffer, entry: number): Promise<void> {
    const file = this.#open()
    const position = entry * this.format.entryBytes
    try {
      const count = await file
        ?.readAsync(target, 0, target.length, position)
        .catch(() => readBlocks(file, target, position))
      target.fill(GARBAGE, count ?? 0)
    } finally {
      file?.close()
    }
  }

  #open(): DiskFile | undefined {
    try {
      return this.#owner.shared.files.openUncached(this.path, 'read')
    } catch (error) {
      if (error instanceof StorageError && error.code === 'ENOENT') return undefined
      throw error
    }
  }

  /** Keeps the file open until `unpin`, so that it can be searched while it is being replaced. */
  pin(): void {
    if (this.savedCount > 0) this.#pinned ??= this.#open()
  }

  unpin(): void {
    this.#pinned?.close()
    this.#pinned = undefined
  }

  /** Splits the first `count` entries into reads, and yields the buffer and first entry of each. */
  *#chunks(count: number): Generator<[Buffer, number]> {
    const step = Math.min(count, CHUNK_PAGES * this.pageEntries)
    const buffer = Buffer.allocUnsafe(step * this.format.entryBytes)
    for (let entry = 0; entry < count; entry += step) {
      yield [buffer.subarray(0, (count - entry) * this.format.entryBytes), entry]
    }
  }

  /** Continues a checksum with the entries in `bytes`, the first of which is `_entry`. */
  protected sum(crc: number, bytes: Buffer, _entry: number): number {
    return crc32c(bytes, 0, bytes.length, crc)
  }

  #checksum(count: number): number {
    let crc = 0
    for (const [bytes, entry] of this.#chunks(count)) {
      this.#fill(bytes, entry)
      crc = this.sum(crc, bytes, entry)
    }
    return crc
  }

  /** Reads all saved entries, and returns whether they match their checksum. */
  verify(): boolean {
    this.#pages = undefined // The result applies to the file, and not to an earlier copy.
    return this.#checksum(this.savedCount) === this.savedCrc
  }

  /** Like `verify`, on the thread pool. It also fails if the file is rewritten meanwhile. */
  async verifyAsync(): Promise<boolean> {
    const expected = this.savedCrc
    let crc = 0
    for (const [bytes, entry] of this.#chunks(this.savedCount)) {
      await this.#fillAsync(bytes, entry)
      crc = crc32c(bytes, 0, bytes.length, crc)
    }
    this.#pages = undefined
    return crc === expected
  }

  /** Keeps the first `count` entries. The caller has verified the file, and trims it later. */
  truncate(count: number): void {
    assert(count >= 0 && count <= this.count, 'a truncation does not grow the index')
    const saved = Math.min(count, this.savedCount)
    const keyMax = saved === 0 ? -1 : this.read(saved - 1, this.format.key)
    if (saved < this.savedCount) this.reset(saved * this.format.entryBytes, this.#checksum(saved))
    this.#savedKeyMax = keyMax
    this.#unsavedCount = count - saved
  }

  /** Drops the unsaved entries whose `field` is above `value`. */
  dropUnsavedAbove(value: number, field = this.format.key): void {
    this.#unsavedCount = this.#countUpTo(value, field, this.#unsaved, this.#unsavedCount)
  }

  /** Moves the unsaved entries to the file, without an fsync. Throws StorageError. */
  save(): void {
    const bytes = this.#unsaved.subarray(0, this.#unsavedCount * this.format.entryBytes)
    writeAround(this.#owner.disk, this.path, bytes, this.savedBytes)
    this.savedCrc = this.sum(this.savedCrc, bytes, this.savedCount)
    this.#savedKeyMax = this.keyMax
    this.savedCount = this.count
    this.#dropUnsaved()
  }
}
