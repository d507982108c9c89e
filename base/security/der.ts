/** A minimal parser for DER (X.690), the encoding of certificates and key stores. */

/** One DER value. */
export interface DerItem {
  readonly tag: number
  /** The complete encoding, including the tag and length. */
  readonly whole: Buffer
  readonly content: Buffer
}

export class DerError extends Error {
  override readonly name = 'DerError'
}

const LENGTH_BYTES_MAX = 4

/** Parses the consecutive values in `bytes`. Throws `DerError`. */
export function itemsOf(bytes: Buffer): DerItem[] {
  const items: DerItem[] = []
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at]!
    const first = bytes[at + 1]
    const lengthBytes = first !== undefined && first > 0x80 ? first - 0x80 : 0
    const start = at + 2 + lengthBytes
    if (first === undefined || lengthBytes > LENGTH_BYTES_MAX || start > bytes.length) {
      throw new DerError('invalid DER length')
    }
    const length = lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes)
    if (first === 0x80 || length > bytes.length - start) throw new DerError('truncated DER value')
    const end = start + length
    items.push({ tag, whole: bytes.subarray(at, end), content: bytes.subarray(start, end) })
    at = end
  }
  return items
}

/** Decodes an object identifier to dotted form, such as '2.5.4.3'. */
export function identifierOf(content: Buffer): string {
  const parts: number[] = []
  let part = 0
  for (const byte of content) {
    part = part * 128 + (byte & 0x7f)
    if (byte >= 0x80) continue
    if (parts.length === 0) parts.push(Math.min(2, Math.floor(part / 40)))
    parts.push(parts.length === 1 ? part - parts[0]! * 40 : part)
    part = 0
  }
  return parts.join('.')
}
