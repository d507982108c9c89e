/** Decodes a part of a buffer, which is mostly a short key or field. */

/** Up to this length, a loop is faster than a call into Node.js. */
const LOOP_READ_MAX = 32

/** `toString` and `write` call these methods, after checks that take a quarter of their time. */
export interface Utf8Buffer extends Buffer {
  utf8Slice(start: number, end: number): string
  utf8Write(text: string, start: number, maxBytes: number): number
}

/** Like `bytes.toString('utf8', start, end)`, for a range within the buffer. */
export function utf8At(bytes: Buffer, start: number, end: number): string {
  const text = end - start <= LOOP_READ_MAX ? shortText(bytes, start, end - start) : undefined
  return text ?? (bytes as Utf8Buffer).utf8Slice(start, end)
}

/** An array of each length, for the arguments of `String.fromCharCode`. */
const CODES = Array.from({ length: LOOP_READ_MAX + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
)

/** Decodes UTF-8. Returns undefined if that is invalid, or has a character above U+FFFF. */
function shortText(bytes: Buffer, start: number, count: number): string | undefined {
  const codes = CODES[count]!
  let bits = 0
  for (let at = 0; at < count; at++) {
    const byte = bytes[start + at]!
    codes[at] = byte
    bits |= byte
  }
  const decoded = bits < 0x80 ? codes : combined(codes)
  return decoded && String.fromCharCode.apply(null, decoded)
}

/** Turns bytes into the code points of up to three bytes that they encode. */
function combined(codes: number[]): number[] | undefined {
  let length = 0
  for (let at = 0; at < codes.length;) {
    let code = codes[at++]!
    if (code >= 0x80) {
      const isLong = code >= 0xe0
      const end = at + (isLong ? 2 : 1)
      if (code < 0xc2 || code >= 0xf0 || end > codes.length) return undefined
      for (code &= 0x1f; at < end; at++) {
        if (codes[at]! >> 6 !== 2) return undefined
        code = (code << 6) | (codes[at]! & 0x3f)
      }
      if (isLong && (code < 0x800 || (code >= 0xd800 && code < 0xe000))) return undefined
    }
    codes[length++] = code
  }
  const exact = CODES[length]!
  for (let at = 0; at < length; at++) exact[at] = codes[at]!
  return exact
}
