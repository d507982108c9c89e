/**
 * The compaction key map: each key's latest offset in the dirty section, in preallocated memory.
 *
 * A key is represented by its 128-bit SipHash under a secret of this map, so a collision that drops
 * another key's record is too unlikely to happen, and a producer cannot search for one. The table
 * uses open addressing and never removes entries. A bitmap notes each offset that a later one has
 * replaced, so the records that were added need no second lookup.
 *
 * Invariant: at least a tenth of the slots are free, so every probe sequence terminates.
 */
import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import { DIGEST_WORDS, SECRET_BYTES, SipHash } from './siphash.ts'

/** A slot has the key's hash and then its offset, so that a lookup usually reads one cache line. */
const SLOT_BYTES = 24
const SLOT_WORDS = SLOT_BYTES / 4
const SLOT_DOUBLES = SLOT_BYTES / 8
const OFFSET_AT = SLOT_DOUBLES - 1
/** The memory for one slot, with its byte of the bitmap. */
export const KEY_MAP_PLACE_BYTES = SLOT_BYTES + 1
const LOAD_MAX = 0.9
/** Entries are inserted in groups, because nearly every one misses the processor's cache. */
const PENDING_MAX = 64

export class KeyMap {
  readonly #hasher: SipHash
  readonly #words: Int32Array
  /** The same memory. A slot stores offset + 1, so that 0 marks a free one. */
  readonly #doubles: Float64Array
  /** One bit for each of the first offsets from `#startOffset` on. */
  readonly #superseded: Uint8Array
  readonly #startOffset: number
  readonly #mask: number
  readonly #sizeMax: number
  #size = 0
  /** The hashes and offsets of the entries that have not been inserted yet. */
  readonly #digests = new Int32Array(PENDING_MAX * DIGEST_WORDS)
  readonly #offsets = new Float64Array(PENDING_MAX)
  #pendingCount = 0
  /** Receives the words that are read only to bring them into the cache. */
  readonly #fetched = new Int32Array(PENDING_MAX)

  /** `slotCount` must be a power of two. No offset below `startOffset` is added. */
  constructor(slotCount: number, startOffset: number, random: Random) {
    assert(
      slotCount >= 16 && (slotCount & (slotCount - 1)) === 0,
      'the slot count is a power of two',
    )
    this.#hasher = new SipHash(random.bytes(SECRET_BYTES))
    this.#words = new Int32Array(slotCount * SLOT_WORDS)
    this.#doubles = new Float64Array(this.#words.buffer)
    this.#superseded = new Uint8Array(slotCount)
    this.#startOffset = startOffset
    this.#mask = slotCount - 1
    this.#sizeMax = Math.floor(slotCount * LOAD_MAX)
  }

  get size(): number {
    this.#settle()
    return this.#size
  }

  /**
   * Adds the record at `offset`, whose key is bytes[start, start + length). Returns false, without
   * changing anything, if the key is new and the map is full.
   */
  set(bytes: Uint8Array, offset: number, start = 0, length = bytes.length): boolean {
    assert(offset >= this.#startOffset)
    const entry = this.#pendingCount++
    this.#hasher.hash(bytes, start, length, this.#digests, entry * DIGEST_WORDS)
    this.#offsets[entry] = offset
    const isSureToFit = this.#size + this.#pendingCount <= this.#sizeMax
    return (isSureToFit && this.#pendingCount < PENDING_MAX) || this.#settle()
  }

  /** Returns the key's latest offset, or -1 if the key is absent. */
  get(bytes: Uint8Array, start = 0, length = bytes.length): number {
    this.#settle()
    this.#hasher.hash(bytes, start, length, this.#digests, 0)
    return this.#offsetIn(this.#find(0))
  }

  /** Whether a later record has the same key. May be false for a record that was never offered. */
  isSuperseded(bytes: Uint8Array, offset: number, start: number, length: number): boolean {
    const bit = this.#bitOf(offset)
    if (bit < 0) return offset < this.get(bytes, start, length)
    if (this.#pendingCount > 0) this.#settle()
    return (this.#superseded[bit >>> 3]! & (1 << (bit & 7))) !== 0
  }

  /** Inserts the pending entries. Returns false if the last one did not fit. */
  #settle(): boolean {
    const count = this.#pendingCount
    this.#pendingCount = 0
    // These reads do not depend on each other, so the processor overlaps them.
    for (let entry = 0; entry < count; entry++) {
      const at = (this.#digests[entry * DIGEST_WORDS]! & this.#mask) * SLOT_WORDS
      this.#fetched[entry] = this.#words[at]! ^ this.#words[at + SLOT_WORDS - 1]!
    }
    let fits = true
    for (let entry = 0; entry < count; entry++) fits = this.#insert(entry)
    return fits
  }

  #insert(entry: number): boolean {
    const offset = this.#offsets[entry]!
    const slot = this.#find(entry)
    const known = this.#offsetIn(slot)
    if (known < 0) {
      if (this.#size >= this.#sizeMax) return false
      for (let i = 0; i < DIGEST_WORDS; i++) {
        this.#words[slot * SLOT_WORDS + i] = this.#digests[entry * DIGEST_WORDS + i]!
      }
      this.#size++
    } else if (known !== offset) {
      // A truncation can make offsets arrive out of order.
      // Mutation test: compact-newest-record
      const bit = this.#bitOf(Math.min(known, offset))
      if (bit >= 0) this.#superseded[bit >>> 3]! |= 1 << (bit & 7)
    }
    this.#doubles[slot * SLOT_DOUBLES + OFFSET_AT] = Math.max(known, offset) + 1
    return true
  }

  /** Returns a negative number if the bitmap does not cover the offset. */
  #bitOf(offset: number): number {
    const bit = offset - this.#startOffset
    return bit < Math.min(8 * this.#superseded.length, 2 ** 32) ? bit : -1
  }

  /** Returns -1 for a free slot. */
  #offsetIn(slot: number): number {
    return this.#doubles[slot * SLOT_DOUBLES + OFFSET_AT]! - 1
  }

  /** Returns the slot of an entry's key, or the free slot that it would take. */
  #find(entry: number): number {
    const digests = this.#digests
    const words = this.#words
    const from = entry * DIGEST_WORDS
    for (let slot = digests[from]! & this.#mask; ; slot = (slot + 1) & this.#mask) {
      const at = slot * SLOT_WORDS
      const isMatch =
        words[at] === digests[from] &&
        words[at + 1] === digests[from + 1] &&
        words[at + 2] === digests[from + 2] &&
        words[at + 3] === digests[from + 3]
      if (isMatch || this.#offsetIn(slot) < 0) return slot
    }
  }
}
