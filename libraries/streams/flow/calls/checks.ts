/** When to check each key's timer and expiry next. It is stored outside the JavaScript heap. */
import { dueText, indexPrefix, TIME_BYTES, timeAt } from '../../state/layout.ts'
import { SortedKeys } from '../../state/sorted-keys.ts'

export class Checks {
  /** Holds `time id` for each key. */
  readonly #byTime = new SortedKeys()
  /** Holds `length id time` for each key. */
  readonly #byId = new SortedKeys()
  /** The time of the earliest check. */
  firstMs = Number.POSITIVE_INFINITY

  /** Schedules a check, unless the key already has one that is no later. */
  add(id: string, dueMs: number): void {
    if (dueMs === Number.POSITIVE_INFINITY) return
    const time = dueText(dueMs)
    const prefix = indexPrefix(id)
    // U+0100 sorts after every byte.
    const [found] = this.#byId.between(prefix, `${prefix}\u0100`, 1)
    if (found !== undefined) {
      if (found <= prefix + time) return
      this.#remove(id, found.slice(prefix.length))
    }
    this.#byTime.add(time + id)
    this.#byId.add(prefix + time)
    this.firstMs = Math.min(this.firstMs, timeAt(time, 0))
  }

  /** Schedules the checks in a set of `time key`, and empties it. */
  moveFrom(loaded: SortedKeys, idOf: (key: string) => string): void {
    for (let key = loaded.first(); key !== undefined; key = loaded.first()) {
      this.add(idOf(key.slice(TIME_BYTES)), timeAt(key, 0))
      loaded.delete(key)
    }
  }

  /** Removes the earliest check, which must exist, and returns its key. */
  shift(): string {
    const first = this.#byTime.first()!
    const id = first.slice(TIME_BYTES)
    this.#remove(id, first.slice(0, TIME_BYTES))
    const next = this.#byTime.first()
    this.firstMs = next === undefined ? Number.POSITIVE_INFINITY : timeAt(next, 0)
    return id
  }

  #remove(id: string, time: string): void {
    this.#byTime.delete(time + id)
    this.#byId.delete(indexPrefix(id) + time)
  }
}
