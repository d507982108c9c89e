/**
 * Splits a connection's byte stream into frames. A frame that arrives in one piece is delivered in
 * place (zero-copy). An incomplete or blocked frame is copied into a pooled buffer, which grows
 * with the bytes actually received rather than with the declared size.
 *
 * Invariant: a connection holds no buffer between frames.
 */
import { assert } from '../../base/assert.ts'
import { readInt32 } from '../../base/wire/batch/batch-layout.ts'
import { SIZE_BYTES } from '../../base/wire/frame.ts'
import type { ConnectionBufferPool } from './memory.ts'
import type { ServerOptions } from './options.ts'
import { PRODUCE, type TicketOwner } from './ticket.ts'

export interface FrameOwner {
  /** Returns false to hold back further frames until `proceed` is called. */
  isAccepting(): boolean
  /**
   * buffer[start, end) is the frame without its size prefix, and is valid only during the call.
   * Returns false to be offered the frame again by `proceed`.
   */
  onFrame(buffer: Buffer, start: number, end: number): boolean
  /** Reports an invalid frame size, which closes the cutter. */
  reject: TicketOwner['reject']
}

type FrameLimits = Pick<ServerOptions, 'requestBytesMax' | 'otherRequestBytesMax'>

const KEY_BYTES = 2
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

  /** The declared size of the first buffered frame, or 0 if it is not known yet. */
  get sizeBytes(): number {
    return this.gatheredBytes < SIZE_BYTES ? 0 : readInt32(this.#gathered!, this.#head)
  }

  /** What the first frame still lacks, as far as that is known. */
  get missingBytes(): number {
    return Math.max(0, SIZE_BYTES + this.sizeBytes - this.gatheredBytes)
  }

  feed(slab: Buffer, start: number, end: number): void {
    let at = start
    while (this.#gathered !== undefined && at < end) {
      const to = Math.min(end, at + (this.missingBytes || Infinity))
      this.#keep(slab, at, to)
      at = to
      this.proceed()
    }
    at = this.#cut(slab, at, end)
    if (at < end && !this.#isClosed) this.#keep(slab, at, end)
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
    this.#pool.memory.requestBytes -= this.#gathered.length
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
      if (frameEnd > end || !this.#hand(buffer, at + SIZE_BYTES, frameEnd)) break
      at = frameEnd
    }
    return at
  }

  #hand(buffer: Buffer, start: number, end: number): boolean {
    assert(!this.#isHanding, 'only one frame is dispatched at a time')
    this.#isHanding = true
    const isTaken = this.#owner.onFrame(buffer, start, end)
    this.#isHanding = false
    return isTaken
  }

  /** Validates the frame size. buffer[at, end) holds at least the size prefix. */
  #isGood(sizeBytes: number, buffer: Buffer, at: number, end: number): boolean {
    const { requestBytesMax: produceBytesMax, otherRequestBytesMax: otherBytesMax } = this.#limits
    if (sizeBytes > 0 && sizeBytes <= otherBytesMax && sizeBytes <= produceBytesMax) return true
    const isKeyHere = end - at >= SIZE_BYTES + KEY_BYTES
    const isOther = isKeyHere && buffer.readInt16BE(at + SIZE_BYTES) !== PRODUCE
    const maxBytes = isOther ? Math.min(otherBytesMax, produceBytesMax) : produceBytesMax
    if (sizeBytes > 0 && sizeBytes <= maxBytes) return true
    this.#isClosed = true
    const message = guessProtocol(buffer, at) ?? 'invalid request size'
    this.#owner.reject('malformed', message, { sizeBytes, maxBytes })
    return false
  }

  #keep(source: Buffer, start: number, end: number): void {
    if (this.#tail + end - start > (this.#gathered?.length ?? 0)) this.#grow(end - start)
    this.#tail += source.copy(this.#gathered!, this.#tail, start, end)
  }

  /** The first buffer has no spare room, because its frame may have to wait for credit. */
  #grow(addedBytes: number): void {
    const { memory } = this.#pool
    const neededBytes = this.gatheredBytes + addedBytes
    const ahead = memory.isTight ? 0 : Math.min(neededBytes * GROWTH, SIZE_BYTES + this.sizeBytes)
    const grown = this.#pool.lend(Math.max(neededBytes, ahead))
    const keptBytes = this.#gathered?.copy(grown, 0, this.#head, this.#tail) ?? 0
    this.#drop()
    memory.requestBytes += grown.length
    this.#gathered = grown
    this.#tail = keptBytes
  }
}

const HTTP_START = /GET |POST|PUT |HEAD|DELE|OPTI|PATC|CONN|TRAC|HTTP|PRI /

/** Recognizes TLS and HTTP sent to a Kafka listener. Returns undefined for anything else. */
export function guessProtocol(buffer: Buffer, at: number): string | undefined {
  if (buffer[at] === 0x16 && buffer[at + 1] === 0x03)
    return 'received a TLS handshake on a plaintext listener'
  if (HTTP_START.test(buffer.toString('latin1', at, at + 4))) return 'received an HTTP request'
  return undefined
}
