/**
 * Packs integers of any size into few bytes, for state that stays in memory while it is idle. The
 * encoding is never stored or sent. The first byte holds the sign and six bits, and each further
 * byte seven bits. Unlike zigzag encoding, that is exact for every integer that a number can hold.
 */

const MORE = 128
const NEGATIVE = 64

export class PackedIntegers {
  readonly bytes: Buffer
  position: number

  constructor(bytes: Buffer, position = 0) {
    this.bytes = bytes
    this.position = position
  }

  write(value: number): void {
    let rest = Math.floor(Math.abs(value) / NEGATIVE)
    let byte = Math.abs(value) - rest * NEGATIVE + (value < 0 ? NEGATIVE : 0)
    while (rest > 0) {
      this.bytes[this.position++] = byte | MORE
      const higher = Math.floor(rest / MORE)
      byte = rest - higher * MORE
      rest = higher
    }
    this.bytes[this.position++] = byte
  }

  read(): number {
    const first = this.bytes[this.position++]!
    let value = first & (NEGATIVE - 1)
    for (let byte = first, scale = NEGATIVE; byte >= MORE; scale *= MORE) {
      byte = this.bytes[this.position++]!
      value += (byte & (MORE - 1)) * scale
    }
    return (first & NEGATIVE) === 0 ? value : -value
  }
}
