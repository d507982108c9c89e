/** Converts between bytes and strings that have one character per byte. */

/**
 * Converts bytes to a string with one character per byte. Long-lived data is held as strings,
 * because a small Buffer is a slice of a larger allocation and would keep all of it alive.
 */
export function textOf(bytes: Uint8Array): string {
  if (Buffer.isBuffer(bytes)) return bytes.toString('latin1')
  const { buffer, byteOffset, length } = bytes
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

/** Up to this length, a loop is cheaper than a call into Node's native code. */
const SHORT_TEXT = 32

export function bytesOf(text: string): Buffer {
  if (text.length > SHORT_TEXT) return Buffer.from(text, 'latin1')
  const bytes = Buffer.allocUnsafe(text.length)
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at)
  return bytes
}
