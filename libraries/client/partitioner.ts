/** Maps a key to a partition: by default like the Java client, or else like another client. */
import { assert } from '../../base/assert.ts'

const SEED = 0x9747b28c
const MULTIPLIER = 0x5bd1e995
const ROTATION = 24

/** Returns a signed 32-bit hash. */
function murmur2(key: Uint8Array): number {
  const length = key.length
  let hash = SEED ^ length
  const whole = length & ~3
  for (let at = 0; at < whole; at += 4) {
    let word = key[at]! | (key[at + 1]! << 8) | (key[at + 2]! << 16) | (key[at + 3]! << 24)
    word = Math.imul(word, MULTIPLIER)
    word ^= word >>> ROTATION
    word = Math.imul(word, MULTIPLIER)
    hash = Math.imul(hash, MULTIPLIER) ^ word
  }
  const rest = length - whole
  if (rest === 3) hash ^= key[whole + 2]! << 16
  if (rest >= 2) hash ^= key[whole + 1]! << 8
  if (rest >= 1) hash = Math.imul(hash ^ key[whole]!, MULTIPLIER)
  hash ^= hash >>> 13
  hash = Math.imul(hash, MULTIPLIER)
  return hash ^ (hash >>> 15)
}

export function partitionForKey(key: Uint8Array, count: number): number {
  assert(count > 0, 'a topic has partitions')
  return (murmur2(key) & 0x7fff_ffff) % count
}

/** Returns undefined for a key that can go to any partition. */
export type Partitioner = (key: Uint8Array, count: number) => number | undefined

export const PARTITIONER_NAMES = ['java', 'librdkafka', 'kafkajs-legacy'] as const
export type PartitionerName = (typeof PARTITIONER_NAMES)[number]

export const PARTITIONERS: Readonly<Record<PartitionerName, Partitioner>> = {
  java: partitionForKey,
  librdkafka: (key, count) => (key.length === 0 ? undefined : crc32(key) % count),
  'kafkajs-legacy': (key, count) => (legacyMurmur2(key) & 0x7fff_ffff) % count,
}

/**
 * The hash of KafkaJS before 2.0. It differs from murmur2 in two ways: products are rounded to
 * floating-point numbers, and a partial last word is mixed in twice.
 */
function legacyMurmur2(key: Uint8Array): number {
  const { length } = key
  let [hash, last] = [SEED ^ length, 0]
  for (let at = 0; at < length; at += 4) {
    last = 0
    for (let byte = 0; byte < 4; byte++) last |= (key[at + byte] ?? 0) << (8 * byte)
    const word = last * MULTIPLIER
    hash = (hash * MULTIPLIER) ^ ((word ^ (word >>> ROTATION)) * MULTIPLIER)
  }
  if (length % 4 !== 0) hash = (hash ^ last) * MULTIPLIER
  hash = (hash ^ (hash >>> 13)) * MULTIPLIER
  return hash ^ (hash >>> 15)
}

const CRC32_POLYNOMIAL = 0xedb88320

const CRC32_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? CRC32_POLYNOMIAL : 0)
  return crc
})

export function crc32(bytes: Uint8Array): number {
  let crc = -1
  for (const byte of bytes) crc = (crc >>> 8) ^ CRC32_TABLE[(crc ^ byte) & 0xff]!
  return ~crc >>> 0
}
