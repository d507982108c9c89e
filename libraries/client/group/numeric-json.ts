/**
 * JSON in the metadata of an offset. It is written as one decimal integer, which is the only form
 * that the previous release reads. Long JSON is compressed, and then begins with the byte 1.
 *
 * The reader also accepts plain JSON, and `z` followed by compressed JSON in Base64.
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

/** Returns undefined if another program wrote the text. */
export function jsonIn(text: string | undefined): unknown {
  if (text === undefined) return undefined
  try {
    return JSON.parse(plainOf(text))
  } catch {
    return undefined
  }
}

function plainOf(text: string): string {
  if (text.startsWith('z')) return inflateRawSync(Buffer.from(text.slice(1), 'base64')).toString()
  if (!/^\d+$/.test(text)) return text
  const hex = BigInt(text).toString(16)
  const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
  return (bytes[0] === COMPRESSED ? inflateRawSync(bytes.subarray(1)) : bytes).toString()
}
