/**
 * The keys that one `watch` has yet to report. A key is listed once, and is forgotten if its row
 * comes and goes unreported, so a slow loop needs memory only in proportion to the table.
 */
import type { StoredRow } from './rows.ts'

export interface Change {
  readonly id: string
  /** For a deletion, the row that was last reported. */
  readonly row: StoredRow
  readonly isDeleted: boolean
}

export class Watcher {
  readonly #rows: () => ReadonlyMap<string, StoredRow>
  /** Each key has the row that was last reported for it, if any. */
  readonly #pending = new Map<string, StoredRow | undefined>()
  /** Starting an iterator for each key would skip all the deleted entries again. */
  #cursor = this.#pending.entries()
  #onChange = () => {}

  constructor(rows: () => ReadonlyMap<string, StoredRow>) {
    this.#rows = rows
    for (const id of rows().keys()) this.#pending.set(id, undefined)
  }

  readonly wake = (): void => this.#onChange()

  onChange(id: string, before: StoredRow | undefined): void {
    const reported = this.#pending.getOrInsert(id, before)
    if (reported === undefined && !this.#rows().has(id)) this.#pending.delete(id)
    this.wake()
  }

  take(): Change | undefined {
    const next = this.#cursor.next().value
    if (next === undefined) {
      this.#cursor = this.#pending.entries()
      return undefined
    }
    const [id, reported] = next
    this.#pending.delete(id)
    const row = this.#rows().get(id)
    return { id, row: row ?? reported!, isDeleted: row === undefined }
  }

  /** Resolves at the next change or `wake`. */
  changed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onChange = resolve
    })
  }
}
