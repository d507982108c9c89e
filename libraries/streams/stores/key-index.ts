/** An operator's index of store keys. Its changes are recorded in the undo log. */
import { SortedKeys } from '../state/sorted-keys.ts'
import type { UndoLog } from './undo.ts'

/** A smaller index is not worth sweeping. */
const SWEEP_KEYS_MIN = 1024

export class KeyIndex {
  readonly #undo: UndoLog
  #keys: SortedKeys
  #sweepAtSize = SWEEP_KEYS_MIN

  constructor(undo: UndoLog, keys: SortedKeys) {
    this.#undo = undo
    this.#keys = keys
  }

  get keys(): Pick<SortedKeys, 'first' | 'between' | 'before'> {
    return this.#keys
  }

  /** Returns false if the key was already present. */
  add(key: string): boolean {
    if (!this.#keys.add(key)) return false
    this.#undo.add({ undo: () => this.#keys.delete(key) })
    return true
  }

  /** Returns false if the key was not present. */
  delete(key: string): boolean {
    if (!this.#keys.delete(key)) return false
    this.#undo.add({ undo: () => this.#keys.add(key) })
    return true
  }

  /**
   * Keeps only the keys that pass a test. This does nothing until the index has
   * doubled since the last sweep, so the cost per key is constant. Call it between records.
   */
  sweep(isKept: (key: string) => boolean): void {
    if (this.#keys.size < this.#sweepAtSize) return
    this.#keys = SortedKeys.fromSorted(Iterator.from(this.#keys).filter(isKept))
    this.#sweepAtSize = Math.max(SWEEP_KEYS_MIN, 2 * this.#keys.size)
  }
}
