/**
 * Splits the bytes of a socket into frames, each of which starts with its length. A socket can read
 * directly into the buffer, so that a frame is never copied or allocated.
 */
const LENGTH_BYTES = 4
const FIRST_BYTES = 65_536
/** A buffer that has grown beyond this size is dropped once it is empty. */
const KEPT_BYTES_MAX = 4_194_304

/** Receives a frame without its length. The bytes are valid only during the call. */
export type OnFrame = (buffer: Buffer, start: number, end: number) => void

export class FrameReader {
  /** The limit for the next frames. */
  frameBytesMax: number
  readonly #onFrame: OnFrame
  #buffer = Buffer.allocUnsafeSlow(FIRST_BYTES)
  #start = 0
  #end = 0
  #offered: Buffer | undefined

  constructor(frameBytesMax: number, onFrame: OnFrame) {
    this.frameBytesMax = frameBytesMax
    this.#onFrame = onFrame
  }

  /** Returns the memory for the next read, which is never empty. */
  space(): Buffer {
    this.#offered = this.#end === 0 ? this.#buffer : this.#buffer.subarray(this.#end)
    return this.#offered
  }

  /** Takes bytes, which may have been read into `space`. Returns false if a frame is too large. */
  add(bytes: Buffer, start: number, end: number): boolean {
    if (bytes === this.#offered) return this.#advance(end)
    for (let at = start; at < end;) {
      const count = bytes.copy(this.#buffer, this.#end, at, end)
      if (!this.#advance(count)) return false
      at += count
    }
    return true
  }

  #advance(count: number): boolean {
    const buffer = this.#buffer
    this.#end += count
    const isFull = this.#end === buffer.length
    let isValid = true
    while (this.#end - this.#start >= LENGTH_BYTES) {
      const length = buffer.readUInt32BE(this.#start)
      const start = this.#start + LENGTH_BYTES
      isValid = length <= this.frameBytesMax
      if (!isValid) this.#start = this.#end
      if (!isValid || start + length > this.#end) break
      this.#start = start + length
      this.#onFrame(buffer, start, start + length)
    }
    if (isFull || this.#start === this.#end) this.#restart(isFull)
    return isValid
  }

  /** Moves the incomplete frame to the front. The buffer grows only with the bytes that arrive. */
  #restart(wasFull: boolean): void {
    const old = this.#buffer
    const restBytes = this.#end - this.#start
    if (wasFull && (restBytes > old.length / 2 || old.length < KEPT_BYTES_MAX / 4)) {
      this.#buffer = Buffer.allocUnsafeSlow(2 * old.length)
    } else if (restBytes === 0 && old.length > KEPT_BYTES_MAX) {
      this.#buffer = Buffer.allocUnsafeSlow(FIRST_BYTES)
    }
    if (restBytes > 0) old.copy(this.#buffer, 0, this.#start, this.#end)
    this.#start = 0
    this.#end = restBytes
  }
}
