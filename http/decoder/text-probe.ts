/**
 * Rules out most records of a text search in one pass over their bytes, without decoding them. It
 * looks for a probe, which is a part of the wanted text that every match has in the stored bytes.
 */
import { isUtf8 } from 'node:buffer'

/**
 * Characters that are the lower case of nothing but themselves and an ASCII letter. That leaves out
 * k, for the Kelvin sign, and the i and the dot that İ becomes.
 */
const STABLE = /[[\p{ASCII}\P{Cased}]--[ik\u0307\p{Cs}]]+/gv
/** A short probe bounds the work for each byte. */
const PROBE_BYTES_MAX = 8
const [ORDINARY, START, NOT_ASCII, SPECIAL] = [0, 1, 2, 4]

const lowerOf = (byte: number): number => (byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte)

export class TextProbe {
  readonly #probe: Buffer
  readonly #kinds = new Uint8Array(256)

  /** `words` are in lower case. */
  constructor(words: readonly string[]) {
    const parts = words.flatMap((word) => word.match(STABLE) ?? []).map((one) => Buffer.from(one))
    const [longest = Buffer.alloc(0)] = parts.sort((a, b) => b.length - a.length)
    this.#probe = longest.subarray(0, PROBE_BYTES_MAX)
    for (let byte = 0; byte < 256; byte++) {
      // Control characters suggest binary data, and an escape can stand for any character.
      const isSpecial =
        byte === 0x5c || (byte < 0x20 && !'\t\n\r'.includes(String.fromCharCode(byte)))
      this.#kinds[byte] =
        (isSpecial ? SPECIAL : ORDINARY) |
        (byte >= 0x80 ? NOT_ASCII : ORDINARY) |
        (lowerOf(byte) === longest[0] ? START : ORDINARY)
    }
  }

  /** Returns true only for printable UTF-8 text in which the search cannot find anything. */
  rulesOut(bytes: Buffer): boolean {
    const [kinds, probe] = [this.#kinds, this.#probe]
    if (probe.length === 0) return false
    let seen = ORDINARY
    for (let at = 0, end = bytes.length; at < end; at++) {
      const kind = kinds[bytes[at]!]!
      if (kind === 0) continue
      seen |= kind
      if ((kind & START) === 0 || at + probe.length > end) continue
      let same = 1
      while (same < probe.length && lowerOf(bytes[at + same]!) === probe[same]) same++
      if (same === probe.length) return false
    }
    return (seen & SPECIAL) === 0 && ((seen & NOT_ASCII) === 0 || isUtf8(bytes))
  }
}
