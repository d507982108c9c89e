/**
 * Passes the bytes that a network thread has read to the event loop. While the ring is full, each
 * socket that is read keeps what that read has brought, and then waits for its turn. The rest of a
 * flood stays in the kernel, and a quiet socket passes it.
 */
import { CHUNK_BYTES_MAX, type ChunkPool } from './chunk-pool.ts'
import { BYTES } from './messages.ts'
import type { RingWriter } from './ring.ts'

/** This many waiting sockets are read in one turn, which is about enough to fill the ring. */
const RESUMED_PER_TURN = 8

export interface Reader {
  /** Called when the reader no longer waits. */
  updateReading(): void
}

export class Inflow {
  readonly #ring: RingWriter
  readonly #pool: ChunkPool
  readonly #pieceBytes: number
  /** Oldest first. */
  readonly #waiting = new Set<Reader>()

  constructor(ring: RingWriter, pool: ChunkPool) {
    this.#ring = ring
    this.#pool = pool
    this.#pieceBytes = Math.min(ring.payloadBytesMax, CHUNK_BYTES_MAX)
    ring.onRoom = this.#resume
  }

  put(reader: Reader, id: number, slab: Buffer, start: number, end: number): void {
    const ring = this.#ring
    for (let at = start; at < end; at += this.#pieceBytes) {
      const to = Math.min(end, at + this.#pieceBytes)
      if (ring.tryPut(BYTES, id, slab, at, to)) continue
      const copy = this.#pool.lend(to - at)
      ring.put(BYTES, id, copy.subarray(0, slab.copy(copy, 0, at, to)), () =>
        this.#pool.giveBack(copy),
      )
      // The event loop may have made room in the meantime.
      if (ring.isFull) this.#waiting.add(reader)
    }
  }

  isWaiting(reader: Reader): boolean {
    return this.#waiting.has(reader)
  }

  forget(reader: Reader): void {
    this.#waiting.delete(reader)
  }

  readonly #resume = (): void => {
    if (this.#ring.isFull) return
    for (const reader of this.#waiting.values().take(RESUMED_PER_TURN).toArray()) {
      this.#waiting.delete(reader)
      reader.updateReading()
    }
    if (this.#waiting.size > 0) setImmediate(this.#resume)
  }
}
