/** Tracks how long a group has had work waiting without making progress. */

const DELAYS_MAX = 5

export interface Observation {
  /** Identifies a partition or a topic. */
  readonly key: string
  /** Changes with each progress. NaN means that it is unknown, which ends the wait. */
  readonly mark: number
  readonly isWaiting: boolean
}

export class Waits {
  /** How long work waited before each recent progress. */
  delaysMs: readonly number[] = []
  #known = new Map<string, { readonly mark: number; readonly sinceMs: number | undefined }>()

  isWaiting(key: string): boolean {
    return this.#known.get(key)?.sinceMs !== undefined
  }

  /** Returns the observations that are waiting, and forgets the keys that are not observed. */
  update<T extends Observation>(
    observed: readonly T[],
    atMs: number,
  ): (T & { waitedMs: number })[] {
    const known = this.#known
    this.#known = new Map()
    let delayMs = -1
    const waiting = observed.flatMap((one) => {
      const { key, mark, isWaiting } = one
      const before = known.get(key)
      let sinceMs = before?.sinceMs ?? atMs
      if (before !== undefined && before.mark !== mark) {
        if (!Number.isNaN(mark - before.mark)) delayMs = Math.max(delayMs, atMs - sinceMs)
        sinceMs = atMs
      }
      this.#known.set(key, { mark, sinceMs: isWaiting ? sinceMs : undefined })
      return isWaiting ? [{ ...one, waitedMs: atMs - sinceMs }] : []
    })
    if (delayMs >= 0) this.delaysMs = [...this.delaysMs, delayMs].slice(-DELAYS_MAX)
    return waiting
  }
}
