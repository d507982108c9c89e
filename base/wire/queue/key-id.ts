/**
 * Identifies the key of a job by a digest of 52 bits. Digests are stored, so this function must
 * never change. Two keys with the same digest count as one key everywhere.
 */

/** The ID of all jobs without a key. */
export const NO_KEY = 0

export function keyIdOf(key: Uint8Array | null, start = 0, end = key?.length ?? 0): number {
  if (key === null) return NO_KEY
  let low = 0x811c9dc5 ^ (end - start)
  let high = 0x2545f491
  for (let at = start; at < end; at++) {
    low = Math.imul(low ^ key[at]!, 0x9e3779b1)
    low ^= low >>> 15
    high = Math.imul(high ^ key[at]!, 0x85ebca6b)
    high = (high << 13) | (high >>> 19)
  }
  high = Math.imul(high ^ low, 0xc2b2ae35)
  return (high >>> 12) * 2 ** 32 + (low >>> 0) || 1
}
