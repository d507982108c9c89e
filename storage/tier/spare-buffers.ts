/**
 * Keeps the buffers of finished uploads for the next ones. New buffers of that size would cause
 * page faults and full garbage collections, both of which delay producers.
 */
import type { Clock, Timer } from '../../base/clock.ts'

const KEPT_MS = 5000

export class SpareBuffers {
  readonly #clock: Clock
  /** Each has a timer that drops it. */
  readonly #spare = new Map<ArrayBufferLike, Timer>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns a buffer with undefined content. */
  take(sizeBytes: number): Buffer {
    for (const [memory, timer] of this.#spare) {
      if (memory.byteLength !== sizeBytes) continue
      timer.cancel()
      this.#spare.delete(memory)
      return Buffer.from(memory)
    }
    return Buffer.allocUnsafeSlow(sizeBytes)
  }

  /** `bytes` is a buffer from `take`, or a part of one, that is no longer in use. */
  giveBack({ buffer: memory }: Buffer): void {
    this.#spare.set(
      memory,
      this.#clock.after(KEPT_MS, () => this.#spare.delete(memory)),
    )
  }

  clear(): void {
    for (const timer of this.#spare.values()) timer.cancel()
    this.#spare.clear()
  }
}
