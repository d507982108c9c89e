/**
 * JSON as one word in the metadata of an offset, whose fields are separated by spaces. Long JSON is
 * compressed, and written as `z` followed by Base64.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import { withoutDigits } from '../migrations/numeric-json.ts'

const PLAIN_LENGTH_MAX = 512

export function wordOf(json: string): string {
  const plain = json.replaceAll(' ', '\\u0020')
  return plain.length > PLAIN_LENGTH_MAX ? `z${deflateRawSync(json).toString('base64')}` : plain
}

/** Returns undefined if another program wrote the text. */
export function jsonIn(text: string | undefined): unknown {
  if (text === undefined) return undefined
  try {
    const word = withoutDigits(text)
    if (!word.startsWith('z')) return JSON.parse(word)
    return JSON.parse(inflateRawSync(Buffer.from(word.slice(1), 'base64')).toString())
  } catch {
    return undefined
  }
}
