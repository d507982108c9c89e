/** The numbers of unfinished records by key, for one request. */

export interface KeyCount {
  /** The offset of one of the records, from which the key can be read. */
  readonly offset: number
  waiting: number
  running: number
  retrying: number
}

/** The records that are unfinished, and yet not counted. */
export interface LeftOut {
  /** The keys that may have such records among those that have not opened. */
  readonly keyIds: ReadonlySet<number>
  isLeftOut(offset: number, keyId: number): boolean
}

/** Above this number of keys, those with the fewest records are forgotten. */
const COUNTED_KEYS_MAX = 100_000

const totalOf = ({ waiting, running, retrying }: KeyCount) => waiting + running + retrying

export class KeyCounts {
  /** The only key that is counted, if not all are. */
  readonly keyId: number | undefined
  /** The sums over all counted keys. */
  readonly total = { waiting: 0, running: 0, retrying: 0 }
  readonly #counts = new Map<number, KeyCount>()

  constructor(keyId?: number) {
    this.keyId = keyId
  }

  add(keyId: number, offset: number, state: Exclude<keyof KeyCount, 'offset'>, count = 1): void {
    if (keyId !== (this.keyId ?? keyId)) return
    let known = this.#counts.get(keyId)
    if (known === undefined) {
      if (this.#counts.size >= COUNTED_KEYS_MAX) this.#thin()
      known = { offset, waiting: 0, running: 0, retrying: 0 }
      this.#counts.set(keyId, known)
    }
    known[state] += count
    this.total[state] += count
  }

  /** Returns the keys with the most records, longest first. */
  longest(countMax: number): KeyCount[] {
    const longest: KeyCount[] = []
    for (const one of this.#counts.values()) {
      const at = longest.findLastIndex((other) => totalOf(other) >= totalOf(one)) + 1
      if (at < countMax) longest.splice(at, 0, one)
      longest.length = Math.min(longest.length, countMax)
    }
    return longest
  }

  #thin(): void {
    for (let total = 1; this.#counts.size > COUNTED_KEYS_MAX / 2; total *= 2) {
      for (const [keyId, one] of this.#counts) if (totalOf(one) <= total) this.#counts.delete(keyId)
    }
  }
}
