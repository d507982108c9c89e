/**
 * A cache of the latest batches that this node appended as a leader. Followers and consumers
 * that keep up are served from it without a file read or another CRC check.
 *
 * Invariants: cached batches were appended in the current epoch and are still in the log
 * (truncation, a leader change and a lost write call `clear`). The cached batches of a log are
 * contiguous. All logs share one fixed-size ring buffer, which overwrites the oldest first.
 */
import { assert } from '../../base/assert.ts'
import {
  BASE_OFFSET_AT,
  baseOffsetAt,
  LEADER_EPOCH_AT,
  writeInt32,
  writeInt64,
} from '../../base/wire/batch/batch-layout.ts'

const CAPACITY_BYTES = 4 * 1024 * 1024
/**
 * A smaller batch is cached only while it is the only one of its turn. For several of them, one
 * file read is cheaper than copying each.
 */
const SMALLEST_BYTES = 8 * 1024
/** A batch may take at most 1 / LARGEST_SHARE of the ring buffer. */
const LARGEST_SHARE = 4

/** The node's ring buffer. Positions count all bytes ever written, so they do not wrap. */
export class TailMemory {
  readonly smallestBytes: number
  readonly largestBytes: number
  readonly #capacityBytes: number
  #ring: Buffer | undefined
  #head = 0

  /** Only tests override the sizes. */
  constructor(sizes: { readonly smallestBytes?: number; readonly capacityBytes?: number } = {}) {
    this.smallestBytes = sizes.smallestBytes ?? SMALLEST_BYTES
    this.#capacityBytes = sizes.capacityBytes ?? CAPACITY_BYTES
    this.largestBytes = Math.floor(this.#capacityBytes / LARGEST_SHARE)
    assert(this.smallestBytes <= this.largestBytes, 'the size limits are consistent')
  }

  /** Copies a batch into the ring and returns its position, for `isHeld` and `indexOf`. */
  put(source: Buffer, start: number, end: number): number {
    const size = end - start
    const capacity = this.#capacityBytes
    assert(size > 0 && size <= this.largestBytes, 'the batch fits in the ring buffer')
    this.#ring ??= Buffer.allocUnsafeSlow(capacity)
    const left = capacity - (this.#head % capacity)
    const position = left >= size ? this.#head : this.#head + left
    source.copy(this.#ring, position % capacity, start, end)
    this.#head = position + size
    return position
  }

  /** Whether the batch at `position` has not been overwritten. */
  isHeld(position: number): boolean {
    assert(position < this.#head, 'the position has been written')
    return this.#head - position <= this.#capacityBytes
  }

  get ring(): Buffer {
    assert(this.#ring !== undefined, 'the ring buffer is allocated')
    return this.#ring
  }

  /** Converts a position to an index into `ring`. */
  indexOf(position: number): number {
    return position % this.#capacityBytes
  }
}

interface TailBatch {
  readonly offset: number
  readonly nextOffset: number
  readonly position: number
  readonly sizeBytes: number
}

/** The offsets and leader epoch that the log assigned to a batch. */
export interface AssignedOffsets {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly leaderEpoch: number
  /** No earlier batch of the log is waiting to be written in this turn. */
  readonly isFirstOfTurn?: boolean
}

/** The cached batches of one log. */
export class LogTail {
  readonly #memory: TailMemory
  readonly #batches: TailBatch[] = []
  /** Index of the first batch that has not been overwritten. */
  #first = 0

  constructor(memory: TailMemory) {
    this.#memory = memory
  }

  /**
   * Caches the appended batch source[start, end). The base offset and leader epoch in the cached
   * copy are taken from `place`, because the source may not contain them.
   */
  append(source: Buffer, start: number, end: number, place: AssignedOffsets): void {
    const { firstOffset, lastOffset, leaderEpoch, isFirstOfTurn = false } = place
    assert(lastOffset >= firstOffset, 'a batch has records')
    const size = end - start
    if (this.#batches.at(-1)?.nextOffset !== firstOffset) this.clear()
    const { smallestBytes, largestBytes } = this.#memory
    const isSmall = size < smallestBytes
    if (isSmall && !isFirstOfTurn) {
      // Readers get the small batches of this turn with one file read.
      if ((this.#batches.at(-1)?.sizeBytes ?? 0) < smallestBytes) this.clear()
      return
    }
    if (size > largestBytes) return
    const position = this.#memory.put(source, start, end)
    const at = this.#memory.indexOf(position)
    writeInt64(this.#memory.ring, at + BASE_OFFSET_AT, firstOffset)
    writeInt32(this.#memory.ring, at + LEADER_EPOCH_AT, leaderEpoch)
    const nextOffset = lastOffset + 1
    this.#batches.push({ offset: firstOffset, nextOffset, position, sizeBytes: size })
    this.#forgetOld()
  }

  #forgetOld(): void {
    const batches = this.#batches
    while (this.#first < batches.length && !this.#memory.isHeld(batches[this.#first]!.position)) {
      this.#first++
    }
    if (this.#first <= batches.length / 2) return
    batches.splice(0, this.#first)
    this.#first = 0
  }

  /**
   * Drops the cache once it ends in a small batch that all in-sync followers have. Otherwise
   * thousands of idle logs could each keep many entries.
   */
  onCommitted(highWatermark: number): void {
    const last = this.#batches.at(-1)
    if (last === undefined || last.nextOffset > highWatermark) return
    if (last.sizeBytes < this.#memory.smallestBytes) this.clear()
  }

  clear(): void {
    this.#batches.length = 0
    this.#first = 0
  }

  /**
   * Counts the bytes of whole cached batches from `offset` up to `upTo`. The first batch may exceed
   * `limitBytes`. Returns 0 on a cache miss.
   */
  bytesFrom(offset: number, upTo: number, limitBytes: number): number {
    const found = this.#find(offset)
    if (found < 0 || this.#batches[found]!.nextOffset > upTo) return 0
    let bytes = this.#batches[found]!.sizeBytes
    for (let i = found + 1; i < this.#batches.length; i++) {
      const { nextOffset, sizeBytes } = this.#batches[i]!
      if (nextOffset > upTo || bytes + sizeBytes > limitBytes) break
      bytes += sizeBytes
    }
    return bytes
  }

  /**
   * Copies the cached batches that `bytesFrom` measured, and returns the offset after them. Call it
   * in the same event loop iteration as `bytesFrom`.
   */
  copy(offset: number, sizeBytes: number, target: Buffer, at: number): number {
    const { ring } = this.#memory
    let nextOffset = offset
    let copied = 0
    for (let i = this.#find(offset); copied < sizeBytes; i++) {
      const batch = this.#batches[i]
      assert(
        batch !== undefined && this.#memory.isHeld(batch.position),
        'the batch is still cached',
      )
      const start = this.#memory.indexOf(batch.position)
      assert(baseOffsetAt(ring, start) === nextOffset, 'cached batches are contiguous')
      ring.copy(target, at + copied, start, start + batch.sizeBytes)
      copied += batch.sizeBytes
      nextOffset = batch.nextOffset
    }
    assert(copied === sizeBytes, 'whole batches were counted')
    return nextOffset
  }

  /** Returns the batch's index, or -1. Searches backwards, since readers want the latest ones. */
  #find(offset: number): number {
    const batches = this.#batches
    for (let i = batches.length - 1; i >= this.#first && batches[i]!.offset >= offset; i--) {
      if (batches[i]!.offset === offset) return this.#memory.isHeld(batches[i]!.position) ? i : -1
    }
    return -1
  }
}
