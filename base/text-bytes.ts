/** A growing buffer for lines of text, which are written without creating a string for each. */

/** A loop copies this many bytes or characters faster than a native call. */
const SHORT_LENGTH = 24
/** A longer text is measured, so that no space is reserved in vain. */
const LONG_LENGTH = 64 * 1024
const CAPACITY_BYTES_MIN = 64 * 1024
const INT32_MAX = 0x7fff_ffff
const EMPTY = Buffer.alloc(0)

export class TextBytes {
  /** Setting a smaller value drops the last bytes. */
  sizeBytes = 0
  #bytes: Buffer = EMPTY
  #capacityBytes = 0
  /** Consecutive records often have the same timestamp. */
  #large = { value: 0, digits: EMPTY }

  /** Returns the bytes and starts again. The next write overwrites the result. */
  take(): Buffer {
    const taken = this.#bytes.subarray(0, this.sizeBytes)
    this.sizeBytes = 0
    return taken
  }

  /** Returns the buffer, in which the caller may write `count` bytes from `sizeBytes` on. */
  reserve(count: number): Buffer {
    if (this.sizeBytes + count > this.#capacityBytes) this.#grow(count)
    return this.#bytes
  }

  #grow(count: number): void {
    this.#capacityBytes = 2 * this.sizeBytes + count + CAPACITY_BYTES_MIN
    const larger = Buffer.allocUnsafeSlow(this.#capacityBytes)
    this.#bytes.copy(larger, 0, 0, this.sizeBytes)
    this.#bytes = larger
  }

  byte(byte: number): void {
    this.reserve(1)[this.sizeBytes++] = byte
  }

  bytes(source: Buffer, from = 0, length = source.length): void {
    const bytes = this.reserve(length)
    const start = this.sizeBytes
    if (length > SHORT_LENGTH) source.copy(bytes, start, from, from + length)
    else for (let at = 0; at < length; at++) bytes[start + at] = source[from + at]!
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
      if (value !== this.#large.value) this.#large = { value, digits: Buffer.from(String(value)) }
      this.bytes(this.#large.digits)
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
