/** A growing buffer for lines of text, which are written without creating a string for each. */

/** A loop copies this many bytes or characters faster than a native call. */
const SHORT_LENGTH = 24
/** A longer text is measured, so that no space is reserved in vain. */
const LONG_LENGTH = 64 * 1024
const INT32_MAX = 0x7fff_ffff
const EMPTY = Buffer.alloc(0)

export class TextBytes {
  /** Setting a smaller value drops the last bytes. */
  sizeBytes = 0
  #bytes: Buffer = EMPTY
  /** Consecutive records often have the same timestamp. */
  #large = { value: 0, text: '0' }

  /** Returns the bytes and starts again. The next write overwrites the result. */
  take(): Buffer {
    const taken = this.#bytes.subarray(0, this.sizeBytes)
    this.sizeBytes = 0
    return taken
  }

  /** Returns the buffer, in which the caller may write `count` bytes from `sizeBytes` on. */
  reserve(count: number): Buffer {
    if (this.sizeBytes + count > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * this.sizeBytes + count)
      this.#bytes.copy(larger, 0, 0, this.sizeBytes)
      this.#bytes = larger
    }
    return this.#bytes
  }

  byte(byte: number): void {
    this.reserve(1)[this.sizeBytes++] = byte
  }

  /** Writes the first `length` bytes of `source`. */
  bytes(source: Uint8Array, length = source.length): void {
    const bytes = this.reserve(length)
    const start = this.sizeBytes
    if (length > SHORT_LENGTH && length === source.length) bytes.set(source, start)
    else for (let at = 0; at < length; at++) bytes[start + at] = source[at]!
    this.sizeBytes += length
  }

  text(text: string): void {
    // A character takes up to three bytes in UTF-8.
    const bytes = this.reserve(
      text.length > LONG_LENGTH ? Buffer.byteLength(text) : 3 * text.length,
    )
    const start = this.sizeBytes
    let at = 0
    if (text.length <= SHORT_LENGTH) {
      for (; at < text.length && text.charCodeAt(at) < 0x80; at++)
        bytes[start + at] = text.charCodeAt(at)
    }
    this.sizeBytes += at === text.length ? at : bytes.write(text, start)
  }

  integer(value: number): void {
    if (value < 0 || value > INT32_MAX) {
      if (value !== this.#large.value) this.#large = { value, text: String(value) }
      this.text(this.#large.text)
      return
    }
    let length = 1
    for (let limit = 10; value >= limit; limit *= 10) length++
    const bytes = this.reserve(length)
    for (let at = length - 1, rest = value | 0; at >= 0; at--, rest = (rest / 10) | 0) {
      bytes[this.sizeBytes + at] = 0x30 + (rest % 10)
    }
    this.sizeBytes += length
  }
}
