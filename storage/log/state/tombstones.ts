/**
 * Tracks the offset from which a log still has all its tombstones and transaction markers.
 * Compaction eventually removes them together with the records they delete. A replica whose log
 * ends before a removed tombstone may still hold the deleted record, and would keep it forever if
 * it resumed fetching from there.
 *
 * Invariant: every tombstone or marker below `from` has already been applied to this log, meaning
 * that the records it deletes are gone. `from` is therefore made durable before compaction removes
 * a tombstone, and before replicated records become durable.
 */
import type { Disk } from '../../../base/disk.ts'
import { SharedWork } from '../concurrency.ts'
import { readChecked, writeChecked } from '../files/checkpoints.ts'

export const TOMBSTONES_FROM = 'tombstones-from'

export class Tombstones {
  readonly #disk: Disk
  readonly #directory: string
  #from = 0
  /** The value in the file, or undefined if there is no file. */
  #saved: number | undefined = undefined
  #saving: SharedWork | undefined

  constructor(disk: Disk, directory: string) {
    this.#disk = disk
    this.#directory = directory
  }

  get #path(): string {
    return `${this.#directory}/${TOMBSTONES_FROM}`
  }

  get from(): number {
    return this.#from
  }

  /** Whether `from` is durable. Most logs are never compacted and need no file. */
  get isSaved(): boolean {
    return this.#from === (this.#saved ?? 0)
  }

  /**
   * Reads `from` from its file. If there is no intact file, assumes that Kafka or an older release
   * has removed the tombstones below `compactedTo`.
   */
  load(compactedTo: number): void {
    const stored = readChecked(this.#disk, this.#path)
    if (stored?.isIntact && /^\d{1,16}$/.test(stored.text)) this.#saved = Number(stored.text)
    this.#from = this.#saved ?? compactedTo
  }

  /** Called before compaction removes tombstones below `offset`, or with 0 if it removes none. */
  async raise(offset: number): Promise<void> {
    this.#from = Math.max(this.#from, offset)
    if (this.#saved !== this.#from) await this.save()
  }

  /** Sets `from` of an empty log to the leader's value. It is saved with the first records. */
  adopt(from: number): void {
    this.#from = from
  }

  /** Resets `from` when the log is emptied. */
  async reset(): Promise<void> {
    this.#from = 0
    if (!this.isSaved) await this.save()
  }

  /** Resolves when `from` is durable. Rejects with StorageError. */
  save(): Promise<void> {
    this.#saving ??= new SharedWork(async () => {
      const from = this.#from
      await writeChecked(this.#disk, this.#path, String(from))
      this.#saved = from
    })
    return this.#saving.request()
  }
}
