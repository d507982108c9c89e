/**
 * The memory for the verified blocks of all partitions on a node.
 *
 * Invariants: memory is reserved before a block is requested. A block that no reader has finished
 * is evicted only once it is idle, so readers beyond the capacity wait in turn instead of evicting
 * each other's blocks.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import { freeBuffer } from '../../base/free-buffer.ts'
import { Slots } from '../log/concurrency.ts'
import type { Aborted } from './format.ts'

const CONCURRENT_GETS = 8
/** Small blocks are charged this much, which limits their number. */
const CHARGE_BYTES_MIN = 64 * 1024
const IDLE_MS = 1000
const KEPT_MS = 60_000

export interface Block {
  readonly startOffset: number
  readonly endOffset: number
  /** Eviction empties it. */
  readonly bytes: Buffer
  readonly aborted: readonly Aborted[]
  /** The blocks of the same partition. Eviction removes the block from this set. */
  readonly siblings: Set<Block>
  usedAtMs: number
  /** 0 until a reader has reached the block's end. Then, how many blocks it has read in a row. */
  streak: number
}

const chargeOf = (sizeBytes: number): number => Math.max(sizeBytes, CHARGE_BYTES_MIN)

export class BlockCache {
  /** Limits the requests for blocks. It is separate from the limit on reads from disk. */
  readonly gets = new Slots(CONCURRENT_GETS)
  readonly #clock: Clock
  readonly #capacityBytes: number
  /** Least recently used first. */
  readonly #blocks = new Set<Block>()
  readonly #waiting: { sizeBytes: number; resolve(): void }[] = []
  /** Includes reserved memory. */
  #usedBytes = 0
  #timer: Timer | undefined
  #isClosed = false

  constructor(clock: Clock, capacityBytes: number) {
    this.#clock = clock
    this.#capacityBytes = capacityBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Reserves memory for a block that a reader waits for. */
  reserve(sizeBytes: number): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push({ sizeBytes, resolve })
      this.#admit()
    })
  }

  /** Reserves memory for read-ahead, which may take only half of the capacity. */
  tryReserve(sizeBytes: number): boolean {
    let neededBytes = this.#usedBytes + chargeOf(sizeBytes)
    for (const block of this.#spare()) neededBytes -= chargeOf(block.bytes.length)
    const isAffordable = this.#waiting.length === 0 && neededBytes <= this.#capacityBytes / 2
    return isAffordable && this.#take(sizeBytes)
  }

  /** Returns a reservation that was not used. */
  release(sizeBytes: number): void {
    this.#usedBytes -= chargeOf(sizeBytes)
    this.#admit()
  }

  /** Stores a block in the memory that was reserved for it. */
  add(block: Block): void {
    block.siblings.add(block)
    this.touch(block)
  }

  /** Called when a reader has copied from the block. */
  touch(block: Block): void {
    block.usedAtMs = this.#clock.monotonicMs()
    this.#blocks.delete(block)
    this.#blocks.add(block)
    this.#schedule()
  }

  /** Lets waiting readers use the memory of finished blocks. */
  onFinished(): void {
    // The reader that has finished them still needs their aborted transactions in this turn.
    if (this.#waiting.length > 0) this.#clock.soon(() => this.#admit())
  }

  /** Evicts the blocks of a partition. */
  clear(siblings: ReadonlySet<Block>): void {
    for (const block of siblings) this.#evict(block)
    this.#admit()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#admit()
  }

  #admit(): void {
    while (this.#waiting.length > 0 && this.#take(this.#waiting[0]!.sizeBytes)) {
      this.#waiting.shift()!.resolve()
    }
  }

  /** An empty cache accepts a block of any size. */
  #take(sizeBytes: number): boolean {
    const chargeBytes = chargeOf(sizeBytes)
    const fits = () => this.#usedBytes === 0 || this.#usedBytes + chargeBytes <= this.#capacityBytes
    for (const block of this.#spare()) {
      if (fits()) break
      this.#evict(block)
    }
    if (!fits() && !this.#isClosed) return false
    this.#usedBytes += chargeBytes
    return true
  }

  /** Yields the blocks that may be evicted, the finished ones first. */
  *#spare(): Generator<Block> {
    const idleMs = this.#clock.monotonicMs() - IDLE_MS
    for (const block of this.#blocks) if (block.streak > 0) yield block
    for (const block of this.#blocks)
      if (block.streak === 0 && block.usedAtMs <= idleMs) yield block
  }

  #evict(block: Block): void {
    this.#blocks.delete(block)
    block.siblings.delete(block)
    this.#usedBytes -= chargeOf(block.bytes.length)
    freeBuffer(block.bytes)
  }

  #schedule(): void {
    if (this.#isClosed) return
    this.#timer ??= this.#clock.after(IDLE_MS, () => {
      this.#timer = undefined
      const oldMs = this.#clock.monotonicMs() - KEPT_MS
      for (const block of this.#blocks) if (block.usedAtMs <= oldMs) this.#evict(block)
      this.#admit()
      if (this.#blocks.size > 0) this.#schedule()
    })
  }
}
