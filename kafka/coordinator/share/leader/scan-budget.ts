/**
 * Limits the waiting records and keys that the share-partitions of a node keep in memory. Each may
 * use half of what the others leave, so busy ones converge on equal parts, and some is always free.
 */

export interface ScanUsage {
  readonly records: number
  /** The keys beyond one for each record in flight, which has a limit of its own. */
  readonly keys: number
  /** The entries of past-starts.ts. */
  readonly starts: number
}

const OF_NODE: ScanUsage = { records: 6_000_000, keys: 150_000, starts: 4_000_000 }
const GUARANTEED: ScanUsage = { records: 50_000, keys: 2000, starts: 50_000 }
export const NOTHING: ScanUsage = { records: 0, keys: 0, starts: 0 }

export class ScanBudget {
  readonly #usages = new Map<object, ScanUsage>()
  readonly #total = { ...NOTHING }
  readonly #ofNode: ScanUsage
  readonly #guaranteed: ScanUsage

  constructor(ofNode = OF_NODE, guaranteed = GUARANTEED) {
    this.#ofNode = ofNode
    this.#guaranteed = guaranteed
  }

  /** Records what a share-partition uses now, and returns the most that it may use. */
  update(user: object, usage: ScanUsage): ScanUsage {
    this.release(user)
    const limitOf = (name: keyof ScanUsage) =>
      Math.max(this.#guaranteed[name], (this.#ofNode[name] - this.#total[name]) / 2)
    const limits = { records: limitOf('records'), keys: limitOf('keys'), starts: limitOf('starts') }
    this.#usages.set(user, usage)
    this.#total.records += usage.records
    this.#total.keys += usage.keys
    this.#total.starts += usage.starts
    return limits
  }

  release(user: object): void {
    const { records, keys, starts } = this.#usages.get(user) ?? NOTHING
    this.#usages.delete(user)
    this.#total.records -= records
    this.#total.keys -= keys
    this.#total.starts -= starts
  }
}
