/**
 * Infers which partitioner wrote a topic. The Java client and ours hash keys with murmur2, whereas
 * librdkafka defaults to CRC-32. Topics are co-partitioned only if they use the same partitioner;
 * otherwise joins would silently miss matches.
 */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { crc32, partitionForKey } from '../../client/partitioner.ts'

export type Partitioner = (key: Uint8Array, partitionCount: number) => number

/** The number of distinct keys to sample, enough to make a chance match unlikely. */
const KEYS = 12
const MIXTURE_KEYS = 500
/** A partitioner has placed keys if it fits this many standard deviations more than by chance. */
const DEVIATIONS = 4
/** This many keys can have been written by hand, so they do not make a topic mixed. */
const ODD_KEYS_MAX = 2
const RULES = [
  { name: 'murmur2', partitionOf: partitionForKey },
  { name: 'CRC-32', partitionOf: (key: Uint8Array, count: number) => crc32(key) % count },
]

export class KeyRules {
  /** The partition of each sampled key. */
  readonly #keys = new Map<string, number>()
  /** The partitioners that are consistent with every key seen so far. */
  #rules = RULES

  sample(key: Uint8Array, partition: number, count: number): void {
    if (this.isKnown || count < 2) return
    this.#keys.set(textOf(key), partition)
    this.#rules = this.#rules.filter(({ partitionOf }) => partitionOf(key, count) === partition)
  }

  /** Whether enough keys have been sampled. */
  get isKnown(): boolean {
    return this.#keys.size >= KEYS
  }

  /** Whether the keys so far have ruled out at least one of the two partitioners. */
  get isDecided(): boolean {
    return this.#rules.length < RULES.length
  }

  /** The inferred partitioner, if it is a known one other than murmur2. */
  get other(): Partitioner | undefined {
    return this.#rules[0] === RULES[0] ? undefined : this.#rules[0]?.partitionOf
  }

  /** The inferred partitioner, or undefined for a custom one, which is assumed to be deliberate. */
  get name(): string | undefined {
    return this.#rules[0]?.name
  }

  /** Whether this topic follows a known partitioner, which puts a key in another partition. */
  rejects(key: Uint8Array, partition: number, count: number): boolean {
    if (!this.isKnown || this.#rules.length === 0) return false
    return this.#rules.every(({ partitionOf }) => partitionOf(key, count) !== partition)
  }

  /** Whether this topic follows a known partitioner, and many keys of another do not. */
  excludes(other: KeyRules, count: number): boolean {
    const misplaced = [...other.#keys].filter(([key, at]) => this.rejects(bytesOf(key), at, count))
    return misplaced.length > KEYS / 4
  }
}

/** Detects a topic in which a known partitioner has placed some of the keys, but not all. */
export class Mixture {
  readonly #seen = new Set<string>()
  readonly #fitCounts = RULES.map(() => 0)

  /** Samples a key, and returns whether the topic is mixed. */
  add(key: Uint8Array, partition: number, count: number): boolean {
    const seenCount = this.#seen.size
    if (count < 2 || seenCount === MIXTURE_KEYS) return false
    const { size } = this.#seen.add(`${partition} ${crc32(key)}`)
    if (size === seenCount) return false
    for (const [at, { partitionOf }] of RULES.entries()) {
      if (partitionOf(key, count) === partition) this.#fitCounts[at]!++
    }
    const fitCount = Math.max(...this.#fitCounts)
    const byChance = size / count
    const deviation = Math.sqrt(byChance * (1 - 1 / count))
    return size - fitCount > ODD_KEYS_MAX && fitCount > byChance + DEVIATIONS * deviation + 2
  }
}

/** Whether a known partitioner puts a key in a partition. */
export function isPlacedByRule(key: Uint8Array, partition: number, count: number): boolean {
  return RULES.some(({ partitionOf }) => partitionOf(key, count) === partition)
}
