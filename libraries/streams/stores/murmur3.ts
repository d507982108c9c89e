/** MurmurHash3 (x64, 128 bits), with the seed that Kafka Streams uses for foreign-key joins. */

const SEED = 104_729n
const C1 = 0x87c37b91114253d5n
const C2 = 0x4cf5ad432745937fn
const BLOCK_BYTES = 16

const wrap = (n: bigint): bigint => BigInt.asUintN(64, n)
const rotate = (n: bigint, bits: bigint): bigint => wrap(n << bits) | (n >> (64n - bits))

function avalanche(n: bigint): bigint {
  const a = wrap((n ^ (n >> 33n)) * 0xff51afd7ed558ccdn)
  const b = wrap((a ^ (a >> 33n)) * 0xc4ceb9fe1a85ec53n)
  return b ^ (b >> 33n)
}

/** Returns the two big-endian halves of the hash, with one character per byte. */
export function murmur3Text(bytes: Uint8Array): string {
  const wholeBytes = bytes.length - (bytes.length % BLOCK_BYTES)
  // The last, partial block is padded with zeros, which leave the state unchanged.
  const padded = Buffer.alloc(wholeBytes + BLOCK_BYTES)
  padded.set(bytes)
  let low = SEED
  let high = SEED
  for (let at = 0; at <= wholeBytes; at += BLOCK_BYTES) {
    low ^= wrap(rotate(wrap(padded.readBigUInt64LE(at) * C1), 31n) * C2)
    if (at < wholeBytes) low = wrap((rotate(low, 27n) + high) * 5n + 0x52dce729n)
    high ^= wrap(rotate(wrap(padded.readBigUInt64LE(at + 8) * C2), 33n) * C1)
    if (at < wholeBytes) high = wrap((rotate(high, 31n) + low) * 5n + 0x38495ab5n)
  }
  high ^= BigInt(bytes.length)
  low = wrap((low ^ BigInt(bytes.length)) + high)
  high = avalanche(wrap(high + low))
  low = wrap(avalanche(low) + high)
  padded.writeBigUInt64BE(low, 0)
  padded.writeBigUInt64BE(wrap(high + low), 8)
  return padded.toString('latin1', 0, BLOCK_BYTES)
}
