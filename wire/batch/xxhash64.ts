/**
 * XXH64 with seed 0, the content checksum of a zstd frame (RFC 8878, 3.1.1). The loop over the
 * input works on 32-bit halves, because BigInt is too slow for it.
 */

const PRIME_1 = 0x9e3779b185ebca87n
const PRIME_2 = 0xc2b2ae3d27d4eb4fn
const PRIME_3 = 0x165667b19e3779f9n
const PRIME_4 = 0x85ebca77c2b2ae63n
const PRIME_5 = 0x27d4eb2f165667c5n
const LOW_1 = 0x85ebca87 | 0
const HIGH_1 = 0x9e3779b1 | 0
const LOW_2 = 0x27d4eb4f
const HIGH_2 = 0xc2b2ae3d | 0
const STRIPE_BYTES = 32

const wrap = (value: bigint): bigint => BigInt.asUintN(64, value)
const rotate = (value: bigint, by: bigint): bigint => wrap(value << by) | (value >> (64n - by))
const round = (lane: bigint): bigint => wrap(rotate(wrap(lane * PRIME_2), 31n) * PRIME_1)

/** Returns the low 32 bits of the hash. */
export function xxHash64Low(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let at = bytes.length - (bytes.length % STRIPE_BYTES)
  let hash = PRIME_5
  if (at > 0) {
    const starts = [wrap(PRIME_1 + PRIME_2), PRIME_2, 0n, wrap(-PRIME_1)]
    const lanes = starts.map((start, lane) => accumulate(view, 8 * lane, at, start))
    hash = [1n, 7n, 12n, 18n].reduce((sum, by, lane) => sum + rotate(lanes[lane]!, by), 0n)
    for (const lane of lanes) hash = wrap((wrap(hash) ^ round(lane)) * PRIME_1 + PRIME_4)
  }
  hash = wrap(hash + BigInt(bytes.length))
  for (; at + 8 <= bytes.length; at += 8) {
    hash = wrap(rotate(hash ^ round(view.getBigUint64(at, true)), 27n) * PRIME_1 + PRIME_4)
  }
  if (at + 4 <= bytes.length) {
    const word = wrap(BigInt(view.getUint32(at, true)) * PRIME_1)
    hash = wrap(rotate(hash ^ word, 23n) * PRIME_2 + PRIME_3)
    at += 4
  }
  for (; at < bytes.length; at++) {
    hash = wrap(rotate(hash ^ wrap(BigInt(bytes[at]!) * PRIME_5), 11n) * PRIME_1)
  }
  hash = wrap((hash ^ (hash >> 33n)) * PRIME_2)
  hash = wrap((hash ^ (hash >> 29n)) * PRIME_3)
  return Number(BigInt.asUintN(32, hash ^ (hash >> 32n)))
}

/** Runs one of the four accumulators over its 8 bytes of every stripe. */
function accumulate(view: DataView, from: number, end: number, start: bigint): bigint {
  let low = Number(BigInt.asIntN(32, start))
  let high = Number(BigInt.asIntN(32, start >> 32n))
  for (let at = from; at < end; at += STRIPE_BYTES) {
    const inLow = view.getInt32(at, true)
    const inHigh = view.getInt32(at + 4, true)
    const sumLow = (low + Math.imul(inLow, LOW_2)) | 0
    const carry = sumLow >>> 0 < low >>> 0 ? 1 : 0
    const sumHigh = (high + productHigh(inLow, inHigh, LOW_2, HIGH_2) + carry) | 0
    const rotatedLow = (sumLow << 31) | (sumHigh >>> 1)
    const rotatedHigh = (sumHigh << 31) | (sumLow >>> 1)
    low = Math.imul(rotatedLow, LOW_1)
    high = productHigh(rotatedLow, rotatedHigh, LOW_1, HIGH_1)
  }
  return (BigInt(high >>> 0) << 32n) | BigInt(low >>> 0)
}

/** Returns bits 32 to 63 of the product of two 64-bit numbers. */
function productHigh(aLow: number, aHigh: number, bLow: number, bHigh: number): number {
  const a0 = aLow & 0xffff
  const a1 = aLow >>> 16
  const b0 = bLow & 0xffff
  const b1 = bLow >>> 16
  const first = (Math.imul(a1, b0) + (Math.imul(a0, b0) >>> 16)) | 0
  const second = (Math.imul(a0, b1) + (first & 0xffff)) | 0
  const ofLows = Math.imul(a1, b1) + (first >>> 16) + (second >>> 16)
  return (ofLows + Math.imul(aLow, bHigh) + Math.imul(aHigh, bLow)) | 0
}
