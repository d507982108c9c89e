/**
 * The memory that connections use: frames that are being gathered and answers that have not left.
 * One accountant for all of them, and one pool of buffers that go round.
 *
 * Invariants: `usedBytes` is the sum of all buffers lent and not given back; a buffer that was
 * given back is free; at most one waiter at a time may go over the budget, so that one always gets
 * on.
 */
import { assert } from '../../base/assert.ts'
import type { Flushable, Turn } from '../../base/turn.ts'

/** Waits for memory to be given back. */
export interface MemoryWaiter {
  /** There may be room now: try again. Called at the end of a turn. */
  onMemory(): void
}

/** Answers may use this much of the budget, so that requests can always be received. */
const ANSWER_SHARE = 0.75
/** Beyond this, answers are made as small as can be: a few clients that do not read leave room. */
const WHOLE_ANSWER_SHARE = 0.5
/** Beyond this, an answer leaves room for `READERS` of its size: else the first take all of it. */
const SHARED_FROM_SHARE = 0.125
const READERS = 32

export class MemoryAccountant implements Flushable {
  queued = false
  readonly budgetBytes: number
  usedBytes = 0
  readonly #turn: Turn
  readonly #waiters = new Set<MemoryWaiter>()
  #overdrawn: MemoryWaiter | undefined

  constructor(turn: Turn, budgetBytes: number) {
    assert(budgetBytes > 0)
    this.#turn = turn
    this.budgetBytes = budgetBytes
  }

  get waiterCount(): number {
    return this.#waiters.size
  }

  /** More than half is used: buffers should not grow ahead of what they hold. */
  get isTight(): boolean {
    return this.usedBytes * 2 > this.budgetBytes
  }

  /** Is there room for an answer of this size? One is always let through when nothing is used. */
  hasRoomForAnswer(sizeBytes: number): boolean {
    return this.usedBytes === 0 || this.usedBytes + sizeBytes <= this.budgetBytes * ANSWER_SHARE
  }

  /** The same for one that could be smaller. */
  hasRoomForWholeAnswer(sizeBytes: number): boolean {
    const limitBytes = this.budgetBytes * WHOLE_ANSWER_SHARE
    const count = this.usedBytes > this.budgetBytes * SHARED_FROM_SHARE ? READERS : 1
    return this.usedBytes === 0 || this.usedBytes + count * sizeBytes <= limitBytes
  }

  /** For what may not be needed: no answer gets smaller by it. */
  hasRoomToSpare(sizeBytes: number): boolean {
    return this.usedBytes + roundUp(sizeBytes) <= this.budgetBytes * SHARED_FROM_SHARE
  }

  /**
   * May `who` go on receiving? Within the budget yes; beyond it one at a time, until
   * `settle(who)`.
   */
  mayReceive(who: MemoryWaiter): boolean {
    if (this.usedBytes <= this.budgetBytes) return true
    if (this.#overdrawn === undefined) this.#overdrawn = who
    return this.#overdrawn === who
  }

  /** `who` holds nothing any more that it took over the budget. */
  settle(who: MemoryWaiter): void {
    if (this.#overdrawn !== who) return
    this.#overdrawn = undefined
    this.#wake()
  }

  wait(waiter: MemoryWaiter): void {
    this.#waiters.add(waiter)
  }

  forget(waiter: MemoryWaiter): void {
    this.#waiters.delete(waiter)
    this.settle(waiter)
  }

  take(sizeBytes: number): void {
    this.usedBytes += sizeBytes
  }

  release(sizeBytes: number): void {
    this.usedBytes -= sizeBytes
    assert(this.usedBytes >= 0, 'no more is given back than was taken')
    this.#wake()
  }

  #wake(): void {
    if (this.#waiters.size > 0 && !this.queued) this.#turn.connections(this)
  }

  flush(): void {
    // One that finds no room adds itself again: only those of this round are called.
    const waiters = [...this.#waiters]
    this.#waiters.clear()
    for (const waiter of waiters) waiter.onMemory()
  }
}

const SMALLEST_BYTES = 4096
/** Buffers above this are made to measure, and not kept. Answers of the usual limits are below. */
const LARGEST_KEPT_BYTES = 64 * 1024 * 1024
const MEASURE_BYTES = 1024 * 1024
/** Powers of two and the sizes half-way between: an answer is often a little over one. */
const CLASSES = 2 * Math.log2(LARGEST_KEPT_BYTES / SMALLEST_BYTES) + 1
const POISON = 0xdb

/**
 * Buffers that go round, large ones too: each fresh one has a page fault for every 4 KB, and V8
 * marks its whole heap whenever memory outside of it has grown by some 20 MB.
 *
 * Invariant: what is lent and what is kept are within the budget, unless what is lent alone is not.
 */
export class BufferPool {
  readonly memory: MemoryAccountant
  /** Free buffers, kept for the next one. Not counted as used. */
  freeBytes = 0
  readonly #poisons: boolean
  readonly #free: Buffer[][] = Array.from({ length: CLASSES }, () => [])
  /** The fewest that were free in each class since `trim`: nobody needed those. */
  readonly #idle = new Uint32Array(CLASSES)

  /** `poisons`: overwrite what comes back, so that tests see a use after it. */
  constructor(memory: MemoryAccountant, options: { poisons: boolean }) {
    this.memory = memory
    this.#poisons = options.poisons
  }

  /** A buffer of at least `sizeBytes`, with anything in it. */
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
      free(buffer)
      return
    }
    this.freeBytes += sizeBytes
    this.#free[classOf(sizeBytes)]!.push(buffer)
    this.#fitBudget()
  }

  /** Called now and then: lets go of what nobody needed since the last time. */
  trim(): void {
    for (let i = 0; i < CLASSES; i++) {
      this.#drop(i, this.#idle[i]!)
      this.#idle[i] = this.#free[i]!.length
    }
  }

  /** Lets go of all that is free. */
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

  /** The largest go first. */
  #fitBudget(): void {
    const { memory } = this
    for (let i = CLASSES - 1; i >= 0 && this.freeBytes > 0; ) {
      if (memory.usedBytes + this.freeBytes <= memory.budgetBytes) return
      if (this.#free[i]!.length > 0) this.#drop(i, 1)
      else i--
    }
  }

  #drop(index: number, count: number): void {
    for (let left = count; left > 0; left--) free(this.#takeFree(index)!)
  }
}

/**
 * The buffer is empty from now on. Its memory belongs to a young object, which the next small
 * collection frees: for an old one V8 has to mark its whole heap, and a node at rest does not.
 */
function free(buffer: Buffer): void {
  const bytes = buffer.buffer as ArrayBuffer
  structuredClone(bytes, { transfer: [bytes] })
}

/** The size of the buffer that is lent for `sizeBytes`. */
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
