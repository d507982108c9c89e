/**
 * Splits a connection's byte stream into frames. A frame that arrives in one piece is delivered in
 * place (zero-copy). An incomplete or blocked frame is copied into a pooled buffer, which grows
 * with the bytes actually received rather than with the declared size.
 *
 * Invariant: a connection holds no buffer between frames.
 */
import { assert } from '../../base/assert.ts'
import { readInt32 } from '../../base/wire/batch/batch-layout.ts'
import type { ConnectionBufferPool } from './memory.ts'

export interface FrameOwner {
  /** Returns false to hold back further frames until `proceed` is called. */
  isAccepting(): boolean
  /** buffer[start, end) is the frame without its size prefix. Valid only during the call. */
  onFrame(buffer: Buffer, start: number, end: number): void
  /** Reports an invalid frame size, which closes the cutter. `maxBytes` is the size limit. */
  onBadSize(sizeBytes: number, maxBytes: number, buffer: Buffer, at: number): void
}

export interface FrameLimits {
  readonly produceBytesMax: number
  /** Lower than the Produce limit, as other requests decode to objects several times their size. */
  readonly otherBytesMax: number
}

const SIZE_BYTES = 4
const KEY_BYTES = 2
const PRODUCE = 0
/** A reassembly buffer is at most this many times larger than its contents. */
const GROWTH = 4

export class FrameCutter {
  readonly #owner: FrameOwner
  readonly #pool: ConnectionBufferPool
  readonly #limits: FrameLimits
  #isClosed = false
  /** True while a frame is being delivered, during which its buffer must not be released. */
  #isHanding = false
  #gathered: Buffer | undefined
  #head = 0
  #tail = 0

  constructor(owner: FrameOwner, pool: ConnectionBufferPool, limits: FrameLimits) {
    this.#owner = owner
    this.#pool = pool
    this.#limits = limits
  }

  /** Bytes received but not yet delivered. */
  get gatheredBytes(): number {
    return this.#tail - this.#head
  }

  feed(slab: Buffer, start: number, end: number): void {
    if (this.#isClosed) return
    let at = start
    if (this.#gathered !== undefined) {
      this.proceed()
      if (this.#gathered !== undefined) at = this.#complete(slab, at, end)
    }
    if (this.#gathered !== undefined || this.#isClosed) return
    at = this.#cut(slab, at, end)
    if (at < end && !this.#isClosed) this.#keep(slab, at, end, this.#frameEnd(slab, at, end))
  }

  /** Delivers buffered frames for as long as the owner accepts them. */
  proceed(): void {
    if (this.#gathered === undefined || this.#isClosed || this.#isHanding) return
    this.#head = this.#cut(this.#gathered, this.#head, this.#tail)
    if (this.#head === this.#tail || this.#isClosed) this.#drop()
  }

  /** Releases the buffer and stops delivering frames. */
  close(): void {
    this.#isClosed = true
    // The caller may be handling a frame that is still in the buffer.
    if (!this.#isHanding) this.#drop()
  }

  #drop(): void {
    if (this.#gathered === undefined) return
    this.#pool.giveBack(this.#gathered)
    this.#gathered = undefined
    this.#head = 0
    this.#tail = 0
  }

  /** Delivers all complete frames. Returns the position of the remaining bytes. */
  #cut(buffer: Buffer, start: number, end: number): number {
    let at = start
    while (!this.#isClosed && end - at >= SIZE_BYTES && this.#owner.isAccepting()) {
      const sizeBytes = readInt32(buffer, at)
      if (!this.#isGood(sizeBytes, buffer, at, end)) return end
      const frameEnd = at + SIZE_BYTES + sizeBytes
      if (frameEnd > end) break
      this.#hand(buffer, at + SIZE_BYTES, frameEnd)
      at = frameEnd
    }
    return at
  }

  #hand(buffer: Buffer, start: number, end: number): void {
    assert(!this.#isHanding, 'only one frame is dispatched at a time')
    this.#isHanding = true
    this.#owner.onFrame(buffer, start, end)
    this.#isHanding = false
  }

  /** Validates the frame size. buffer[at, end) holds at least the size prefix. */
  #isGood(sizeBytes: number, buffer: Buffer, at: number, end: number): boolean {
    const { produceBytesMax, otherBytesMax } = this.#limits
    if (sizeBytes > 0 && sizeBytes <= otherBytesMax && sizeBytes <= produceBytesMax) return true
    const isKeyHere = end - at >= SIZE_BYTES + KEY_BYTES
    const isOther = isKeyHere && buffer.readInt16BE(at + SIZE_BYTES) !== PRODUCE
    const maxBytes = isOther ? Math.min(otherBytesMax, produceBytesMax) : produceBytesMax
    if (sizeBytes > 0 && sizeBytes <= maxBytes) return true
    this.#isClosed = true
    this.#owner.onBadSize(sizeBytes, maxBytes, buffer, at)
    return false
  }

  /** Completes the buffered frame from `slab` and delivers it. Returns the position reached. */
  #complete(slab: Buffer, start: number, end: number): number {
    let at = start
    for (;;) {
      const have = this.#tail - this.#head
      let wanted = SIZE_BYTES
      if (have >= SIZE_BYTES) {
        if (!this.#owner.isAccepting()) break
        const sizeBytes = readInt32(this.#gathered!, this.#head)
        if (!this.#isGood(sizeBytes, this.#gathered!, this.#head, this.#tail)) {
          this.#drop()
          return end
        }
        wanted += sizeBytes
        if (have === wanted) {
          this.#hand(this.#gathered!, this.#head + SIZE_BYTES, this.#tail)
          this.#drop()
          return at
        }
        assert(have < wanted, 'complete frames are dispatched before more is read')
      }
      if (at === end) return end
      const taken = Math.min(wanted - have, end - at)
      this.#keep(slab, at, at + taken, wanted)
      at += taken
    }
    this.#keep(slab, at, end, end - at)
    return end
  }

  /** Returns the length of the frame at `at` including its prefix, as far as it is known. */
  #frameEnd(buffer: Buffer, at: number, end: number): number {
    return end - at >= SIZE_BYTES ? SIZE_BYTES + readInt32(buffer, at) : end - at
  }

  #keep(source: Buffer, start: number, end: number, frameBytes: number): void {
    const count = end - start
    if (count === 0) return
    const have = this.#tail - this.#head
    if (this.#gathered === undefined || this.#tail + count > this.#gathered.length) {
      this.#grow(have + count, frameBytes)
    }
    source.copy(this.#gathered!, this.#tail, start, end)
    this.#tail += count
  }

  #grow(neededBytes: number, frameBytes: number): void {
    const ahead = this.#pool.memory.isTight ? neededBytes : neededBytes * GROWTH
    const capacityBytes = Math.max(neededBytes, Math.min(ahead, frameBytes))
    const before = this.#gathered
    const grown = this.#pool.lend(capacityBytes)
    if (before !== undefined) {
      before.copy(grown, 0, this.#head, this.#tail)
      this.#pool.giveBack(before)
    }
    this.#tail -= this.#head
    this.#head = 0
    this.#gathered = grown
  }
}
