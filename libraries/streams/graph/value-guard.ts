/** Checks the results of an aggregation function, so that the record at fault fails. */

import { type Codec, encodeText } from '../../client/topics/codec.ts'
import { synchronous, TooLarge } from '../record-error.ts'

/** Allows for the window in a changelog key, for headers, and for an encoded key of usual size. */
const KEY_BYTES = 512

export class ValueGuard {
  readonly #codec: Codec<unknown>
  #limit: { readonly topic: string; readonly maxBytes: number } | undefined

  constructor(codec: Codec<unknown>) {
    this.#codec = codec
  }

  get isOn(): boolean {
    return this.#limit !== undefined
  }

  /** Encodes every result from now on. That is slow, so it begins only after a failure. */
  turnOn(topic: string, maxBytes: number): void {
    this.#limit = { topic, maxBytes }
  }

  check(sum: unknown, key: unknown): unknown {
    synchronous(sum, 'an aggregation')
    if (this.#limit === undefined || sum === undefined || sum === null) return sum
    const keyBytes = KEY_BYTES + (typeof key === 'string' ? Buffer.byteLength(key) : 0)
    const sizeBytes = encodeText(this.#codec, sum).length + keyBytes
    if (sizeBytes > this.#limit.maxBytes) throw new TooLarge(this.#limit.topic, sizeBytes)
    return sum
  }
}
