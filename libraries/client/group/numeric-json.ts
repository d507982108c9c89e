/**
 * Writes JSON as one decimal integer, for offset metadata in which earlier releases accept only
 * numbers. Long JSON is compressed, and then begins with the byte 1.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'

const COMPRESSED = 1
const PLAIN_BYTES_MAX = 512

export function digitsOf(json: string): string {
  const plain = Buffer.from(json)
  const isLong = plain.length > PLAIN_BYTES_MAX
  const bytes = isLong ? Buffer.concat([Buffer.of(COMPRESSED), deflateRawSync(plain)]) : plain
  return BigInt(`0x${bytes.toString('hex')}`).toString()
}

/** Returns undefined if another program wrote the digits. */
export function jsonIn(digits: string | undefined): unknown {
  if (digits === undefined) return undefined
  try {
    const hex = BigInt(digits).toString(16)
    const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
    const plain = bytes[0] === COMPRESSED ? inflateRawSync(bytes.subarray(1)) : bytes
    return JSON.parse(plain.toString())
  } catch {
    return undefined
  }
}
