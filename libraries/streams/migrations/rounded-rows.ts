/**
 * Releases up to 0.7.0 rounded the 64-bit integers of JSON rows. The hashes and checksums that they
 * stored cannot be converted, so the code that compares one also tries the rounded row.
 */

import { type Codec, isPlainJson } from '../../client/topics/codec.ts'
import { STRINGS_AND_NUMBERS, withoutDigits } from '../../client/topics/decimals.ts'

/** Returns the bytes that those releases gave a row, or undefined if they are today's. */
export function roundedBytesOf(codec: Codec<unknown>, row: unknown): Buffer | undefined {
  if (row === undefined || !isPlainJson(codec)) return undefined
  const text = Buffer.from(withoutDigits(codec, row)).toString()
  const rounded = text.replace(STRINGS_AND_NUMBERS, (token) => {
    const number = Number(token)
    return Number.isInteger(number) && !Number.isSafeInteger(number) ? String(number) : token
  })
  return rounded === text ? undefined : Buffer.from(rounded)
}
