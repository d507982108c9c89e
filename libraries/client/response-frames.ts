/** Splits the bytes of a connection into responses, each in a buffer of its own. */

const RESPONSE_BYTES_MAX = 256 * 1024 * 1024
const SIZE_BYTES = 4
const GROWTH = 4
const EMPTY = Buffer.alloc(0)

export class ResponseFrames {
  readonly #onFrame: (frame: Buffer) => void
  /** The bytes that have arrived of the present response. It is negative within the size field. */
  #used = -SIZE_BYTES
  #size = 0
  #frame: Buffer = EMPTY
  /** Memory is allocated in proportion to the bytes received, and never to a declared size. */
  #largestBytes = 0

  constructor(onFrame: (frame: Buffer) => void) {
    this.#onFrame = onFrame
  }

  /** Copies the bytes, and reports each response that they complete. Returns any invalid size. */
  read(slab: Buffer, start: number, end: number): number | undefined {
    for (let at = start; at < end;) {
      for (; this.#used < 0 && at < end; this.#used++) this.#size = (this.#size << 8) | slab[at++]!
      if (this.#used < 0) break
      if (this.#size < 4 || this.#size > RESPONSE_BYTES_MAX) return this.#size
      const count = Math.min(end - at, this.#size - this.#used)
      if (this.#used + count > this.#frame.length) this.#grow(this.#used + count)
      this.#used += slab.copy(this.#frame, this.#used, at, at + count)
      at += count
      if (this.#used < this.#size) break
      const frame = this.#frame
      this.#largestBytes = Math.max(this.#largestBytes, frame.length)
      this.#frame = EMPTY
      this.#used = -SIZE_BYTES
      this.#onFrame(frame)
    }
    return undefined
  }

  #grow(neededBytes: number): void {
    const allowedBytes = GROWTH * Math.max(neededBytes, this.#largestBytes)
    const grown = Buffer.allocUnsafe(Math.min(this.#size, allowedBytes))
    this.#frame.copy(grown, 0, 0, this.#used)
    this.#frame = grown
  }
}
