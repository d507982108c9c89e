/** The memory in which a network thread keeps bytes until a socket or a ring has taken them. */
import { freeBuffer } from '../../free-buffer.ts'
import { trackAllocation } from '../young.ts'

/** TLS encrypts a whole write at once, so larger ones would keep more ciphertext in memory. */
export const CHUNK_BYTES_MAX = 256 * 1024
const CHUNK_BYTES_MIN = 1024
const FREE_BYTES_MAX = 8 * 1024 * 1024

export class ChunkPool {
  /** The free buffers by size, which is a power of two. */
  readonly #free = new Map<number, Buffer[]>()
  #freeBytes = 0

  /** Returns a buffer of at least `wantedBytes`, or of `CHUNK_BYTES_MAX`. */
  lend(wantedBytes: number): Buffer {
    const bytes = Math.min(Math.max(wantedBytes, CHUNK_BYTES_MIN), CHUNK_BYTES_MAX)
    const sizeBytes = 1 << (32 - Math.clz32(bytes - 1))
    const free = this.#free.get(sizeBytes)?.pop()
    if (free === undefined) return Buffer.allocUnsafeSlow(sizeBytes)
    this.#freeBytes -= sizeBytes
    return free
  }

  giveBack(buffer: Buffer): void {
    const sizeBytes = buffer.length
    if (this.#freeBytes + sizeBytes > FREE_BYTES_MAX) {
      freeBuffer(buffer)
      trackAllocation(sizeBytes)
    } else {
      this.#freeBytes += sizeBytes
      this.#free.getOrInsertComputed(sizeBytes, newList).push(buffer)
    }
  }
}

const newList = (): Buffer[] => []
