/**
 * Limits the waiting records and keys that the share-partitions of a node keep in memory. Each may
 * use half of what the others leave, so busy ones converge on equal parts, and some is always free.
 */

export interface ScanUsage {
  readonly records: number
  /** The keys beyond one for each record in flight, which has a limit of its own. */
  readonly keys: number
}

const OF_NODE: ScanUsage = { records: 6_000_000, keys: 150_000 }
const GUARANTEED: ScanUsage = { records: 50_000, keys: 2000 }
const NOTHING: ScanUsage = { records: 0, keys: 0 }

export class ScanBudget {
  readonly #usages = new Map<object, ScanUsage>()
  readonly #total = { records: 0, keys: 0 }

  /** Records what a share-partition uses now, and returns the most that it may use. */
  update(user: object, usage: ScanUsage): ScanUsage {
    this.release(user)
    const limitOf = (name: keyof ScanUsage) =>
      Math.max(GUARANTEED[name], (OF_NODE[name] - this.#total[name]) / 2)
    const limits = { records: limitOf('records'), keys: limitOf('keys') }
    this.#usages.set(user, usage)
    this.#total.records += usage.records
    this.#total.keys += usage.keys
    return limits
  }

  release(user: object): void {
    const { records, keys } = this.#usages.get(user) ?? NOTHING
    this.#usages.delete(user)
    this.#total.records -= records
    this.#total.keys -= keys
  }
}
