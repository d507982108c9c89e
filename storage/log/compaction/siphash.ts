/**
 * SipHash-2-4 with a 128-bit result (Aumasson and Bernstein, 2012). A call to `node:crypto` costs
 * several times as much as hashing a short key here. Each 64-bit word is kept as two 32-bit halves.
 * Kafka uses MD5, for which colliding inputs are known.
 */
import { assert } from '../../../base/assert.ts'

export const SECRET_BYTES = 16
export const DIGEST_WORDS = 4
const BLOCK_BYTES = 8

export class SipHash {
  readonly #secret: Int32Array

  constructor(secret: Buffer) {
    assert(secret.length === SECRET_BYTES, 'the secret has 128 bits')
    this.#secret = Int32Array.from([0, 4, 8, 12], (at) => secret.readInt32LE(at))
  }

  /** Hashes bytes[start, start + length) into little-endian words, from digest[digestAt] on. */
  hash(bytes: Uint8Array, start: number, length: number, digest: Int32Array, digestAt: number) {
    const secret = this.#secret
    let low0 = secret[0]! ^ 0x70736575
    let high0 = secret[1]! ^ 0x736f6d65
    let low1 = secret[2]! ^ 0x6e646f6d ^ 0xee
    let high1 = secret[3]! ^ 0x646f7261
    let low2 = secret[0]! ^ 0x6e657261
    let high2 = secret[1]! ^ 0x6c796765
    let low3 = secret[2]! ^ 0x79746573
    let high3 = secret[3]! ^ 0x74656462
    const end = start + length
    // The last block has the remaining bytes and the length. Two more steps produce the digest.
    const last = length >>> 3
    for (let step = 0; step <= last + 2; step++) {
      let low = 0
      let high = 0
      if (step <= last) {
        const at = start + step * BLOCK_BYTES
        low = wordAt(bytes, at, end)
        high = wordAt(bytes, at + 4, end) | (step === last ? length << 24 : 0)
      } else if (step === last + 1) low2 ^= 0xee
      else low1 ^= 0xdd
      low3 ^= low
      high3 ^= high
      for (let rounds = step <= last ? 2 : 4; rounds > 0; rounds--) {
        let sum = (low0 + low1) | 0
        let upper = (high0 + high1 + carryOf(low0, low1, sum)) | 0
        let rotated = shifted(low1, high1, 13)
        high1 = shifted(high1, low1, 13) ^ upper
        low1 = rotated ^ sum
        low0 = upper
        high0 = sum

        sum = (low2 + low3) | 0
        high2 = (high2 + high3 + carryOf(low2, low3, sum)) | 0
        low2 = sum
        rotated = shifted(low3, high3, 16)
        high3 = shifted(high3, low3, 16) ^ high2
        low3 = rotated ^ low2

        sum = (low0 + low3) | 0
        high0 = (high0 + high3 + carryOf(low0, low3, sum)) | 0
        low0 = sum
        rotated = shifted(low3, high3, 21)
        high3 = shifted(high3, low3, 21) ^ high0
        low3 = rotated ^ low0

        sum = (low2 + low1) | 0
        upper = (high2 + high1 + carryOf(low2, low1, sum)) | 0
        rotated = shifted(low1, high1, 17)
        high1 = shifted(high1, low1, 17) ^ upper
        low1 = rotated ^ sum
        low2 = upper
        high2 = sum
      }
      low0 ^= low
      high0 ^= high
      if (step <= last) continue
      const word = digestAt + 2 * (step - last - 1)
      digest[word] = low0 ^ low1 ^ low2 ^ low3
      digest[word + 1] = high0 ^ high1 ^ high2 ^ high3
    }
  }
}

/** Reads a little-endian word, in which the bytes from `end` on count as zero. */
function wordAt(bytes: Uint8Array, at: number, end: number): number {
  if (at + 4 <= end) {
    return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
  }
  let word = 0
  for (let from = end - 1; from >= at; from--) word = (word << 8) | bytes[from]!
  return word
}

const carryOf = (a: number, b: number, sum: number): number => ((a & b) | ((a | b) & ~sum)) >>> 31

/** One half of a word that is rotated to the left, given the other half. */
const shifted = (half: number, other: number, bits: number): number =>
  (half << bits) | (other >>> (32 - bits))
