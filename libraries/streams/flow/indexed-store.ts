/** The state of an operator: cached entries and an index. By default, a commit emits nothing. */
import type { Keeper, LoadedStore } from '../graph/graph.ts'
import { SortedKeys } from '../state/sorted-keys.ts'
import { KeyIndex } from '../stores/key-index.ts'
import type { Store } from '../stores/store.ts'
import { type Change, StoreCache } from '../stores/store-cache.ts'
import type { UndoLog } from '../stores/undo.ts'

export class IndexedStore implements Keeper {
  readonly cells: StoreCache
  protected readonly index: KeyIndex

  constructor(store: Store, { committed, index = new SortedKeys() }: LoadedStore, undo: UndoLog) {
    this.cells = new StoreCache(store, committed, undo)
    this.index = new KeyIndex(undo, index)
  }

  get uncommittedBytes(): number {
    return this.cells.uncommittedBytes
  }

  take(): readonly Change[] {
    return this.cells.take(() => undefined)
  }

  onCommitted(): void {
    this.cells.trim()
  }
}
