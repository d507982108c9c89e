/**
 * A bounded FIFO queue, implemented as a ring buffer that grows up to the limit. It keeps no
 * reference to an item that has been removed.
 */
import { assert } from './assert.ts'

const FIRST_CAPACITY = 16

export class BoundedQueue<T> {
  readonly limit: number
  #ring: (T | undefined)[]
  #head = 0
  #length = 0

  constructor(limit: number) {
    assert(Number.isSafeInteger(limit) && limit > 0, 'the limit is a positive integer')
    this.limit = limit
    this.#ring = new Array(Math.min(FIRST_CAPACITY, limit))
  }

  get length(): number {
    return this.#length
  }

  /** Adds an item. Returns false, without adding it, if the queue is full. */
  push(item: T): boolean {
    if (this.#length === this.limit) return false
    if (this.#length === this.#ring.length) this.#grow()
    this.#ring[(this.#head + this.#length) % this.#ring.length] = item
    this.#length++
    return true
  }

  /** Like `push`, but the item becomes the next to be removed. */
  unshift(item: T): boolean {
    if (this.#length === this.limit) return false
    if (this.#length === this.#ring.length) this.#grow()
    this.#head = (this.#head + this.#ring.length - 1) % this.#ring.length
    this.#ring[this.#head] = item
    this.#length++
    return true
  }

  /** The oldest item. */
  peek(): T | undefined {
    return this.#length === 0 ? undefined : this.#ring[this.#head]
  }

  /** Removes and returns the oldest item, or undefined if the queue is empty. */
  shift(): T | undefined {
    if (this.#length === 0) return undefined
    const item = this.#ring[this.#head]
    this.#ring[this.#head] = undefined
    this.#head = (this.#head + 1) % this.#ring.length
    this.#length--
    return item
  }

  #grow(): void {
    const old = this.#ring
    const grown = new Array<T | undefined>(Math.min(old.length * 2, this.limit))
    for (let i = 0; i < this.#length; i++) grown[i] = old[(this.#head + i) % old.length]
    this.#ring = grown
    this.#head = 0
  }
}
