/** The state of a step in one partition: the committed store plus uncommitted changes in memory. */
import type { CommittedStore, Kept } from './committed-store.ts'

type Changes = ReadonlyMap<string, Kept | null>

export class WorkingStore {
  readonly committed: CommittedStore
  readonly #changes = new Map<string, Kept | null>()

  constructor(committed: CommittedStore) {
    this.committed = committed
  }

  /** The uncommitted changes. */
  get changes(): Changes {
    return this.#changes
  }

  get(key: string): Kept | undefined {
    const changed = this.#changes.get(key)
    return changed === undefined ? this.committed.get(key) : (changed ?? undefined)
  }

  set(key: string, kept: Kept | null): void {
    this.#changes.set(key, kept)
  }

  /** Applies committed changes to the store. Keys that have changed again since remain pending. */
  onCommitted(changes: Changes, changelogOffset: number): void {
    this.committed.write(changes, changelogOffset)
    for (const [key, kept] of changes) {
      if (this.#changes.get(key) === kept) this.#changes.delete(key)
    }
  }
}
