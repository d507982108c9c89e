/**
 * An ordered set of byte strings (one character per byte) that is stored outside the JavaScript
 * heap. Operators run synchronously and a store has only synchronous point reads, so they index the
 * keys of their open entries here and leave the values in the store.
 *
 * The set is a B+ tree with two levels: a list of pages, each of which packs its keys in a Buffer.
 */

const PAGE_KEYS = 128
const PAGE_BYTES_MIN = 256

class Page {
  /** No key of this page is less than this one, except in the first page. */
  readonly floor: string
  count = 0
  #bytes = Buffer.alloc(0)
  #usedBytes = 0
  /** The start and the end of each key in `#bytes`, in key order. */
  readonly #bounds = new Uint32Array(2 * PAGE_KEYS)

  constructor(floor: string) {
    this.floor = floor
  }

  keyAt(at: number): string {
    return this.#bytes.toString('latin1', this.#bounds[2 * at], this.#bounds[2 * at + 1])
  }

  /** Returns the position of a key, or the bitwise complement of its insertion point. */
  search(key: string): number {
    let from = 0
    let to = this.count
    while (from < to) {
      const middle = (from + to) >> 1
      const order = this.compare(middle, key)
      if (order === 0) return middle
      if (order < 0) from = middle + 1
      else to = middle
    }
    return ~from
  }

  insert(at: number, key: string): void {
    if (this.#usedBytes + key.length > this.#bytes.length) this.#pack(this.#bytes, key.length)
    const bytes = this.#bytes
    const start = this.#usedBytes
    for (let i = 0; i < key.length; i++) bytes[start + i] = key.charCodeAt(i)
    this.#usedBytes += key.length
    if (at < this.count) this.#bounds.copyWithin(2 * at + 2, 2 * at, 2 * this.count)
    this.#bounds[2 * at] = start
    this.#bounds[2 * at + 1] = this.#usedBytes
    this.count++
  }

  remove(at: number): void {
    this.#bounds.copyWithin(2 * at, 2 * at + 2, 2 * this.count)
    this.count--
  }

  /** Moves the upper half of the keys to a new page. */
  split(): Page {
    const half = this.count >> 1
    const upper = new Page(this.keyAt(half))
    upper.#bounds.set(this.#bounds.subarray(2 * half, 2 * this.count))
    upper.count = this.count - half
    upper.#pack(this.#bytes, 0)
    this.count = half
    return upper
  }

  /** Returns a negative number if the key at a position is less than `key`, and 0 if equal. */
  compare(at: number, key: string): number {
    const bytes = this.#bytes
    const start = this.#bounds[2 * at]!
    const length = this.#bounds[2 * at + 1]! - start
    const shared = Math.min(length, key.length)
    for (let i = 0; i < shared; i++) {
      const order = bytes[start + i]! - key.charCodeAt(i)
      if (order !== 0) return order
    }
    return length - key.length
  }

  /** Copies the keys to a new Buffer with spare capacity, which reclaims that of removed keys. */
  #pack(from: Buffer, extraBytes: number): void {
    const bounds = this.#bounds
    let liveBytes = extraBytes
    for (let at = 0; at < 2 * this.count; at += 2) liveBytes += bounds[at + 1]! - bounds[at]!
    const bytes = Buffer.allocUnsafeSlow(Math.max(PAGE_BYTES_MIN, 2 * liveBytes))
    let used = 0
    for (let at = 0; at < 2 * this.count; at += 2) {
      const start = bounds[at]!
      const end = bounds[at + 1]!
      bounds[at] = used
      for (let i = start; i < end; i++) bytes[used++] = from[i]!
      bounds[at + 1] = used
    }
    this.#bytes = bytes
    this.#usedBytes = used
  }
}

export class SortedKeys {
  /** There is always a page, and a page is empty only if it is the only one. */
  readonly #pages = [new Page('')]
  #size = 0

  /** Builds a set from distinct keys in ascending order. */
  static fromSorted(keys: Iterable<string>): SortedKeys {
    const set = new SortedKeys()
    let page = set.#pages[0]!
    for (const key of keys) {
      if (page.count === PAGE_KEYS) {
        page = new Page(key)
        set.#pages.push(page)
      }
      page.insert(page.count, key)
      set.#size++
    }
    return set
  }

  get size(): number {
    return this.#size
  }

  /** Returns false if the key was already present. */
  add(key: string): boolean {
    const index = this.#pageOf(key)
    const page = this.#pages[index]!
    const at = ~page.search(key)
    if (at < 0) return false
    if (page.count === PAGE_KEYS) {
      // Keys that arrive in ascending order leave full pages behind.
      const isLast = at === PAGE_KEYS && index === this.#pages.length - 1
      this.#pages.splice(index + 1, 0, isLast ? new Page(key) : page.split())
      return this.add(key)
    }
    page.insert(at, key)
    this.#size++
    return true
  }

  /** Returns false if the key was not present. */
  delete(key: string): boolean {
    const index = this.#pageOf(key)
    const page = this.#pages[index]!
    const at = page.search(key)
    if (at < 0) return false
    page.remove(at)
    if (page.count === 0 && this.#pages.length > 1) this.#pages.splice(index, 1)
    this.#size--
    return true
  }

  first(): string | undefined {
    return this.#size === 0 ? undefined : this.#pages[0]!.keyAt(0)
  }

  /** Returns the first `limit` keys in [from, to), in ascending order. */
  between(from: string, to: string, limit = Number.POSITIVE_INFINITY): string[] {
    const keys: string[] = []
    const first = this.#pageOf(from)
    for (let index = first; index < this.#pages.length; index++) {
      const page = this.#pages[index]!
      for (let at = index === first ? lowerBound(page, from) : 0; at < page.count; at++) {
        if (page.compare(at, to) >= 0 || keys.push(page.keyAt(at)) >= limit) return keys
      }
    }
    return keys
  }

  /** Returns the highest key that is less than `key`. */
  before(key: string): string | undefined {
    const index = this.#pageOf(key)
    const at = lowerBound(this.#pages[index]!, key)
    if (at > 0) return this.#pages[index]!.keyAt(at - 1)
    const previous = this.#pages[index - 1]
    return previous?.keyAt(previous.count - 1)
  }

  /** Iterates in ascending order. The set must not change meanwhile. */
  *[Symbol.iterator](): Generator<string> {
    for (const page of this.#pages) for (let at = 0; at < page.count; at++) yield page.keyAt(at)
  }

  #pageOf(key: string): number {
    let from = 1
    let to = this.#pages.length
    while (from < to) {
      const middle = (from + to) >> 1
      if (this.#pages[middle]!.floor <= key) from = middle + 1
      else to = middle
    }
    return from - 1
  }
}

/** Returns the position of the first key of a page that is not less than `key`. */
function lowerBound(page: Page, key: string): number {
  const at = page.search(key)
  return at < 0 ? ~at : at
}
