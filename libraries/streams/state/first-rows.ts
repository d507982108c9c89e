/** Finds the rows with the lowest keys in a changelog, without holding the whole table. */
import type { Changelog } from './changelog.ts'
import type { StoredValue } from './committed-store.ts'

type Source = Pick<Changelog, 'start' | 'read'>

export class FirstRows {
  readonly #changelog: Source
  readonly #count: number
  /** The number of rows to keep. Those beyond `#count` replace the ones that are deleted later. */
  #limit: number
  /** Invariant: has exactly the rows at `#offset` whose keys are before `#endKey`, if it is set. */
  #rows = new Map<string, StoredValue>()
  #endKey: string | undefined
  #offset: number | undefined

  constructor(changelog: Source, count: number) {
    this.#changelog = changelog
    this.#count = count
    this.#limit = 2 * count
  }

  /** Returns the first rows as of an offset, in key order. The offset must not decrease. */
  async before(end: number): Promise<[key: string, kept: StoredValue][]> {
    for (;;) {
      await this.#readTo(end)
      if (this.#endKey === undefined || this.#rows.size >= this.#count) {
        return this.#sorted().slice(0, this.#count)
      }
      // So many rows were deleted that some of the discarded ones are needed.
      this.#limit *= 4
      this.clear()
    }
  }

  /** Releases the rows. A later call of `before` reads the changelog from its start. */
  clear(): void {
    this.#rows.clear()
    this.#endKey = undefined
    this.#offset = undefined
  }

  async #readTo(end: number): Promise<void> {
    this.#offset ??= await this.#changelog.start()
    if (this.#offset >= end) return
    for await (const { changes, offset } of this.#changelog.read(this.#offset, end)) {
      for (const [key, kept] of changes) {
        if (kept === null) this.#rows.delete(key)
        else if (this.#endKey === undefined || key < this.#endKey) this.#rows.set(key, kept)
      }
      this.#offset = offset
      if (this.#rows.size <= this.#limit) continue
      const sorted = this.#sorted()
      this.#endKey = sorted[this.#limit]![0]
      this.#rows = new Map(sorted.slice(0, this.#limit))
    }
  }

  #sorted(): [string, StoredValue][] {
    return [...this.#rows].sort(([a], [b]) => (a < b ? -1 : 1))
  }
}
