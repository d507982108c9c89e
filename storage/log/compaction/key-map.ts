/**
 * The compaction key map: each key's latest offset in the dirty section, in preallocated memory.
 *
 * A key is represented by the first 16 bytes of its SHA-256, so collisions are too unlikely to drop
 * another key's record. The table uses open addressing and never removes entries.
 *
 * Invariant: at least a tenth of the slots are free, so every probe sequence terminates.
 */
import { hash } from 'node:crypto'
import { assert } from '../../../base/assert.ts'

const WORDS = 4
/** Size of one slot: four 32-bit words of the key's hash, plus the offset. */
export const KEY_MAP_PLACE_BYTES = 24
const LOAD_MAX = 0.9

export class KeyMap {
  readonly #words: Int32Array
  /** Stores offset + 1, so that 0 marks a free slot. */
  readonly #offsets: Float64Array
  readonly #mask: number
  readonly #sizeMax: number
  #size = 0

  /** `slotCount` is the number of slots in the hash table, and must be a power of two. */
  constructor(slotCount: number) {
    assert(
      slotCount >= 16 && (slotCount & (slotCount - 1)) === 0,
      'the slot count is a power of two',
    )
    this.#words = new Int32Array(slotCount * WORDS)
    this.#offsets = new Float64Array(slotCount)
    this.#mask = slotCount - 1
    this.#sizeMax = Math.floor(slotCount * LOAD_MAX)
  }

  get size(): number {
    return this.#size
  }

  /** Returns false, without changing anything, if the key is new and the map is full. */
  set(key: Uint8Array, offset: number): boolean {
    assert(offset >= 0)
    const place = this.#find(key)
    if (place >= 0) {
      // Keep the highest offset, in case a truncation made offsets arrive out of order.
      this.#offsets[place] = Math.max(this.#offsets[place]!, offset + 1)
      return true
    }
    if (this.#size >= this.#sizeMax) return false
    const free = ~place
    for (let i = 0; i < WORDS; i++) this.#words[free * WORDS + i] = digest[i]!
    this.#offsets[free] = offset + 1
    this.#size++
    return true
  }

  /** Returns the key's latest offset, or -1 if the key is absent. */
  get(key: Uint8Array): number {
    const place = this.#find(key)
    return place < 0 ? -1 : this.#offsets[place]! - 1
  }

  /** Returns the key's slot, or the bitwise complement of the free slot that it would take. */
  #find(key: Uint8Array): number {
    readDigest(key)
    const words = this.#words
    let place = digest[0]! & this.#mask
    while (this.#offsets[place] !== 0) {
      const at = place * WORDS
      if (
        words[at] === digest[0] &&
        words[at + 1] === digest[1] &&
        words[at + 2] === digest[2] &&
        words[at + 3] === digest[3]
      ) {
        return place
      }
      place = (place + 1) & this.#mask
    }
    return ~place
  }
}

/** The hash of the most recently looked up key. */
const digest = new Int32Array(WORDS)

function readDigest(key: Uint8Array): void {
  const bytes = hash('sha256', key, 'buffer')
  for (let i = 0; i < WORDS; i++) digest[i] = bytes.readInt32LE(4 * i)
}
