import type { Disk } from '../../../base/disk.ts'
import { allOf } from '../concurrency.ts'

/** Tracks whether the names of a log's files, and of its directory, would survive a power loss. */
export class DirectoryEntries {
  /** Files were created, renamed or removed since the directory was last fsynced. */
  isDirty = false
  readonly #disk: Disk
  readonly #directory: string
  #makeDurable: (() => Promise<void>) | undefined = undefined
  /** The most recent fsync in flight. */
  #syncing: Promise<void> | undefined = undefined

  constructor(disk: Disk, directory: string) {
    this.#disk = disk
    this.#directory = directory
  }

  /** The directory itself and its topic ID are not durable yet. */
  get isDirectoryNew(): boolean {
    return this.#makeDurable !== undefined
  }

  get areDurable(): boolean {
    return !this.isDirty && this.#syncing === undefined
  }

  markDirty(): void {
    this.isDirty = true
  }

  /** Has the next `sync` make the directory itself durable too. */
  markNew(makeDurable: () => Promise<void>): void {
    this.#makeDurable = makeDurable
    this.isDirty = true
  }

  /** Fsyncs the directory. Rejects with StorageError. */
  async sync(): Promise<void> {
    this.isDirty = false
    const sync = this.#sync()
    this.#syncing = sync
    try {
      await sync
    } catch (error) {
      this.isDirty = true
      throw error
    } finally {
      if (this.#syncing === sync) this.#syncing = undefined
    }
  }

  async #sync(): Promise<void> {
    const names = this.#disk.syncDirectory(this.#directory)
    await (this.#makeDurable === undefined ? names : allOf([names, this.#makeDurable()]))
    this.#makeDurable = undefined
  }

  /** Like `sync`, but only waits for the fsync in flight if that covers all changes. */
  async settle(): Promise<void> {
    await (this.isDirty ? this.sync() : this.#syncing)
  }
}
