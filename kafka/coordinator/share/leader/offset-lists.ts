/** Many first-in, first-out lists of offsets in two typed arrays, at 12 bytes for each offset. */

const NONE = -1
const CAPACITY_MIN = 64
const GROWTH = 1.5

export class OffsetList {
  length = 0
  /** The slots of the first and the last offset. Only `OffsetLists` uses them. */
  head = NONE
  tail = NONE
}

export class OffsetLists {
  #offsets = new Float64Array(0)
  /** The next slot of the same list, or the next free slot. */
  #links = new Int32Array(0)
  #free = NONE
  #used = 0
  #size = 0

  /** The number of offsets in all lists. */
  get size(): number {
    return this.#size
  }

  /** Returns Infinity if the list is empty. */
  first(list: OffsetList): number {
    return list.length === 0 ? Number.POSITIVE_INFINITY : this.#offsets[list.head]!
  }

  count(list: OffsetList, test: (offset: number) => boolean): number {
    let count = 0
    for (let left = list.length, slot = list.head; left > 0; left--, slot = this.#links[slot]!) {
      if (test(this.#offsets[slot]!)) count++
    }
    return count
  }

  push(list: OffsetList, offset: number): void {
    let slot = this.#free
    if (slot !== NONE) this.#free = this.#links[slot]!
    else {
      if (this.#used === this.#links.length) this.#grow()
      slot = this.#used++
    }
    this.#offsets[slot] = offset
    if (list.length++ === 0) list.head = slot
    else this.#links[list.tail] = slot
    list.tail = slot
    this.#size++
  }

  /** The list must not be empty. */
  shift(list: OffsetList): number {
    const slot = list.head
    const offset = this.#offsets[slot]!
    list.head = this.#links[slot]!
    list.length--
    this.#links[slot] = this.#free
    this.#free = slot
    if (--this.#size === 0 && this.#links.length > CAPACITY_MIN) this.#release()
    return offset
  }

  #grow(): void {
    const capacity = Math.max(CAPACITY_MIN, Math.ceil(this.#used * GROWTH))
    const [offsets, links] = [this.#offsets, this.#links]
    this.#offsets = new Float64Array(capacity)
    this.#links = new Int32Array(capacity)
    this.#offsets.set(offsets)
    this.#links.set(links)
  }

  #release(): void {
    this.#offsets = new Float64Array(0)
    this.#links = new Int32Array(0)
    this.#free = NONE
    this.#used = 0
  }
}
