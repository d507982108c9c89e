/**
 * The ring buffer that holds the latest appends of all logs of a node (see `RecentBatches`). Its
 * size is fixed, however many logs there are. Positions count all bytes ever added, so they do not
 * wrap.
 *
 * Invariant: bytes that their segment file does not have yet are never overwritten.
 */
import { assert } from '../../../base/assert.ts'

/** A batch may take at most this fraction of the ring. */
const LARGEST_SHARE = 1 / 8
/**
 * If more than this fraction of the ring is unwritten, the log that has waited longest is written.
 * Logs then take turns. Otherwise all of them would be written together, when the ring wraps.
 */
const UNWRITTEN_SHARE = 0.45

/** A log with unwritten bytes in the ring. */
export interface RingUser {
  /** No unwritten byte of the log precedes this position. */
  readonly queuedAt: number
  /** Writes those bytes, or takes them out of the ring if that fails. Does not throw. */
  evict(): void
}

export class RecentMemory {
  readonly largestBytes: number
  unwrittenBytes = 0
  readonly #capacityBytes: number
  /** In the order of `queuedAt`. */
  readonly #queue = new Set<RingUser>()
  /** A lower bound of `queuedAt` in the queue, which saves most lookups of its first entry. */
  #oldestAt = 0
  #buffer: Buffer | undefined = undefined
  #head = 0

  constructor(capacityBytes: number) {
    this.#capacityBytes = capacityBytes
    this.largestBytes = Math.floor(capacityBytes * LARGEST_SHARE)
  }

  get buffer(): Buffer {
    this.#buffer ??= Buffer.allocUnsafeSlow(this.#capacityBytes)
    return this.#buffer
  }

  /** Returns a log that must be written before `sizeBytes` can be added, if there is one. */
  blockerOf(sizeBytes: number): RingUser | undefined {
    const overwrittenTo = this.#positionFor(sizeBytes) + sizeBytes - this.#capacityBytes
    const isCrowded = this.unwrittenBytes > this.#capacityBytes * UNWRITTEN_SHARE
    if (!isCrowded && overwrittenTo <= this.#oldestAt) return undefined
    const oldest: RingUser | undefined = this.#queue.values().next().value
    this.#oldestAt = oldest?.queuedAt ?? this.#head
    // Mutation test: overwrite-deferred-records
    return isCrowded || overwrittenTo > this.#oldestAt ? oldest : undefined
  }

  /** Copies a batch into the ring and returns its position. It must have no blocker. */
  add(source: Buffer, start: number, sizeBytes: number): number {
    const position = this.#positionFor(sizeBytes)
    source.copy(this.buffer, this.indexOf(position), start, start + sizeBytes)
    this.#head = position + sizeBytes
    return position
  }

  /** A batch is never split, so it may have to skip the end of the buffer. */
  #positionFor(sizeBytes: number): number {
    assert(sizeBytes <= this.#capacityBytes, 'the batch fits in the ring')
    const left = this.bytesAfter(this.#head)
    return left >= sizeBytes ? this.#head : this.#head + left
  }

  enqueue(user: RingUser): void {
    this.#queue.add(user)
  }

  dequeue(user: RingUser): void {
    this.#queue.delete(user)
  }

  /** Whether the batch at `position` has not been overwritten. */
  isIntact(position: number): boolean {
    return this.#head - position <= this.#capacityBytes
  }

  /** The distance from `position` to the end of the buffer. */
  bytesAfter(position: number): number {
    return this.#capacityBytes - this.indexOf(position)
  }

  /** Converts a position to an index into `buffer`. */
  indexOf(position: number): number {
    return position - Math.floor(position / this.#capacityBytes) * this.#capacityBytes
  }
}
