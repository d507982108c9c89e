/** Exponential backoff: each retry delay is twice the previous one, up to a limit. */
import { assert } from './assert.ts'

export class Backoff {
  readonly #firstMs: number
  readonly #longestMs: number
  #nextMs: number

  constructor(firstMs: number, longestMs: number) {
    assert(firstMs > 0 && longestMs >= firstMs, 'the first delay is positive and within the limit')
    this.#firstMs = firstMs
    this.#longestMs = longestMs
    this.#nextMs = firstMs
  }

  /** Returns the delay before the next retry. */
  next(): number {
    const delayMs = this.#nextMs
    this.#nextMs = Math.min(2 * delayMs, this.#longestMs)
    return delayMs
  }

  /** Returns to the initial delay. Call it after a success. */
  reset(): void {
    this.#nextMs = this.#firstMs
  }
}
