/**
 * Accounts for the memory used by partly received frames and unsent responses, and applies
 * backpressure when it runs out. All connections share one budget and one buffer pool.
 *
 * Invariants: `usedBytes` includes every buffer that is lent and not yet returned, and a returned
 * buffer is no longer in use.
 */
import { assert } from '../../base/assert.ts'
import { freeBuffer } from '../../base/free-buffer.ts'
import type { Flushable, Turn } from '../../base/turn.ts'

/** Waits for memory to be released. */
export interface MemoryWaiter {
  /** Called at the end of an event loop iteration in which memory may have become available. */
  onMemory(): void
}

/** The fraction of the budget that responses may use, so that requests can always be received. */
const RESPONSE_SHARE = 0.75
/**
 * Above this fraction of the budget, responses are shrunk, so that a few slow consumers cannot take
 * all the memory.
 */
const WHOLE_RESPONSE_SHARE = 0.5
/**
 * Above this fraction of the budget, a response is built at full size only if `READERS` responses
 * of that size would fit. This leaves memory for other consumers.
 */
const SHARED_FROM_SHARE = 0.125
const READERS = 32

export class MemoryAccountant implements Flushable {
  queued = false
  readonly budgetBytes: number
  usedBytes = 0
  /** The part of `usedBytes` that holds requests. */
  requestBytes = 0
  readonly #turn: Turn
  readonly #waiters = new Set<MemoryWaiter>()

  constructor(turn: Turn, budgetBytes: number) {
    assert(budgetBytes > 0)
    this.#turn = turn
    this.budgetBytes = budgetBytes
  }

  get waiterCount(): number {
    return this.#waiters.size
  }

  /** True if more than half is used, in which case buffers should not grow in advance. */
  get isTight(): boolean {
    return this.usedBytes * 2 > this.budgetBytes
  }

  get isExhausted(): boolean {
    return this.usedBytes > this.budgetBytes
  }

  /** Any size fits when nothing is in use. Requests cannot take the last quarter from responses. */
  canHoldResponse(sizeBytes: number): boolean {
    const usedBytes = this.usedBytes - Math.max(0, this.requestBytes - this.budgetBytes / 2)
    return usedBytes === 0 || usedBytes + sizeBytes <= this.budgetBytes * RESPONSE_SHARE
  }

  /**
   * Returns true if a response can be built at its full size instead of being shrunk. The limit is
   * stricter than that of `canHoldResponse`.
   */
  canHoldUnchunked(sizeBytes: number): boolean {
    const limitBytes = this.budgetBytes * WHOLE_RESPONSE_SHARE
    const count = this.usedBytes > this.budgetBytes * SHARED_FROM_SHARE ? READERS : 1
    return this.usedBytes === 0 || this.usedBytes + count * sizeBytes <= limitBytes
  }

  /** The check for speculative reads, which must never force a response to shrink. */
  canHoldReadAhead(sizeBytes: number): boolean {
    return this.usedBytes + roundUp(sizeBytes) <= this.budgetBytes * SHARED_FROM_SHARE
  }

  wait(waiter: MemoryWaiter): void {
    this.#waiters.add(waiter)
  }

  forget(waiter: MemoryWaiter): void {
    this.#waiters.delete(waiter)
  }

  take(sizeBytes: number): void {
    this.usedBytes += sizeBytes
  }

  release(sizeBytes: number): void {
    this.usedBytes -= sizeBytes
    assert(this.usedBytes >= 0, 'no more memory is released than was reserved')
    if (this.#waiters.size > 0 && !this.queued) this.#turn.connections(this)
  }

  flush(): void {
    // Iterate over a copy, because a waiter that still finds no memory adds itself again.
    const waiters = [...this.#waiters]
    this.#waiters.clear()
    for (const waiter of waiters) waiter.onMemory()
  }
}

const SMALLEST_BYTES = 4096
/**
 * Larger buffers are sized to fit and not pooled. Responses within the usual limits are smaller.
 */
const LARGEST_KEPT_BYTES = 64 * 1024 * 1024
const MEASURE_BYTES = 1024 * 1024
/**
 * The number of size classes. They are powers of two and the midpoints between them, because
 * responses are often slightly larger than a power of two.
 */
const CLASSES = 2 * Math.log2(LARGEST_KEPT_BYTES / SMALLEST_BYTES) + 1
const POISON = 0xdb

/**
 * A buffer pool that also keeps large buffers. A fresh buffer takes a page fault for every 4 KB,
 * and V8 runs a full mark phase whenever external memory has grown by about 20 MB.
 *
 * Invariant: lent and free buffers together stay within the budget, unless the lent ones alone
 * exceed it.
 */
export class ConnectionBufferPool {
  readonly memory: MemoryAccountant
  /** Size of the pooled free buffers, which is not included in `usedBytes`. */
  freeBytes = 0
  readonly #poisons: boolean
  readonly #free: Buffer[][] = Array.from({ length: CLASSES }, () => [])
  /** Minimum free count per size class since the last `trim`. That many buffers went unused. */
  readonly #idle = new Uint32Array(CLASSES)

  /** `poisons` overwrites returned buffers, so that tests detect a use after free. */
  constructor(memory: MemoryAccountant, options: { poisons: boolean }) {
    this.memory = memory
    this.#poisons = options.poisons
  }

  /** Returns an uninitialized buffer of at least `sizeBytes`. */
  lend(sizeBytes: number): Buffer {
    const lentBytes = roundUp(sizeBytes)
    this.memory.take(lentBytes)
    if (lentBytes <= LARGEST_KEPT_BYTES) {
      const free = this.#takeFree(classOf(lentBytes))
      if (free !== undefined) return free
    }
    this.#fitBudget()
    return Buffer.allocUnsafeSlow(lentBytes)
  }

  giveBack(buffer: Buffer): void {
    const sizeBytes = buffer.length
    this.memory.release(sizeBytes)
    if (this.#poisons) buffer.fill(POISON)
    if (sizeBytes > LARGEST_KEPT_BYTES) {
      freeBuffer(buffer)
      return
    }
    this.freeBytes += sizeBytes
    this.#free[classOf(sizeBytes)]!.push(buffer)
    this.#fitBudget()
  }

  /** Called periodically to free the buffers that went unused since the last call. */
  trim(): void {
    for (let i = 0; i < CLASSES; i++) {
      this.#drop(i, this.#idle[i]!)
      this.#idle[i] = this.#free[i]!.length
    }
  }

  /** Frees all pooled buffers. */
  empty(): void {
    for (let i = 0; i < CLASSES; i++) this.#drop(i, this.#free[i]!.length)
  }

  #takeFree(index: number): Buffer | undefined {
    const free = this.#free[index]!
    const buffer = free.pop()
    if (buffer === undefined) return undefined
    this.freeBytes -= buffer.length
    if (free.length < this.#idle[index]!) this.#idle[index] = free.length
    return buffer
  }

  /** Frees pooled buffers, largest first, until the pool fits the budget. */
  #fitBudget(): void {
    const { memory } = this
    for (let i = CLASSES - 1; i >= 0 && this.freeBytes > 0;) {
      if (memory.usedBytes + this.freeBytes <= memory.budgetBytes) return
      if (this.#free[i]!.length > 0) this.#drop(i, 1)
      else i--
    }
  }

  #drop(index: number, count: number): void {
    for (let left = count; left > 0; left--) freeBuffer(this.#takeFree(index)!)
  }
}

/** Returns the size of the buffer that `lend` provides for `sizeBytes`. */
export function roundUp(sizeBytes: number): number {
  if (sizeBytes <= SMALLEST_BYTES) return SMALLEST_BYTES
  if (sizeBytes > LARGEST_KEPT_BYTES) return Math.ceil(sizeBytes / MEASURE_BYTES) * MEASURE_BYTES
  const power = 1 << (32 - Math.clz32(sizeBytes - 1))
  return sizeBytes <= power * 0.75 ? power * 0.75 : power
}

function classOf(lentBytes: number): number {
  const power = 31 - Math.clz32(lentBytes / SMALLEST_BYTES)
  return lentBytes === SMALLEST_BYTES << power ? 2 * power : 2 * power + 1
}
