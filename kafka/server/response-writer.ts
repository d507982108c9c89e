/**
 * Writes responses into pooled chunks. Small responses from all connections share a chunk, which
 * returns to the pool once its last response has been sent.
 *
 * Invariant: a response is contiguous and does not move after `finish`, so its fields can be
 * patched until it is sent.
 */

import { assert } from '../../base/assert.ts'
import { writeUnsignedVarint } from '../../base/bytes.ts'
import { writeInt16, writeInt32, writeInt64 } from '../../base/wire/batch/batch-layout.ts'
import type { ConnectionBufferPool } from './memory.ts'

/** The fields of a ticket that locate its response. */
interface ResponseHolder {
  chunk: Chunk | undefined
  start: number
  end: number
}

const CHUNK_BYTES = 16 * 1024
/** A response starts in a new chunk if the current one has less free space than this. */
const START_BYTES = 512

/** A reference-counted buffer. */
export class Chunk {
  readonly buffer: Buffer
  uses = 1
  /** Undefined if the buffer is not pooled. */
  readonly #pool: Pick<ConnectionBufferPool, 'giveBack'> | undefined

  constructor(buffer: Buffer, pool: Pick<ConnectionBufferPool, 'giveBack'> | undefined) {
    this.buffer = buffer
    this.#pool = pool
  }

  release(): void {
    assert(this.uses > 0, 'a chunk is released once by each user')
    this.uses--
    if (this.uses === 0) this.#pool?.giveBack(this.buffer)
  }
}

/** Thrown when a response would exceed the size limit. The request is rejected. */
export class ResponseTooLarge extends Error {
  override readonly name = 'ResponseTooLarge'
}

export class ResponseWriter {
  buffer: Buffer
  position = 0
  readonly #pool: ConnectionBufferPool
  readonly #responseBytesMax: number
  #chunk: Chunk
  #start = 0
  /** True if the current chunk was allocated for one oversized response. */
  #isGrown = false

  constructor(pool: ConnectionBufferPool, responseBytesMax: number, firstChunkBytes = CHUNK_BYTES) {
    this.#pool = pool
    this.#responseBytesMax = responseBytesMax
    this.#chunk = new Chunk(pool.lend(firstChunkBytes), pool)
    this.buffer = this.#chunk.buffer
  }

  /** The write position relative to the start of the current response. */
  get offset(): number {
    return this.position - this.#start
  }

  /** Starts a response by reserving the size prefix and writing the header. */
  begin(correlationId: number, isFlexible: boolean): void {
    if (this.buffer.length - this.position < START_BYTES) this.#replace(CHUNK_BYTES)
    this.#start = this.position
    writeInt32(this.buffer, this.position + 4, correlationId)
    this.position += 8
    if (isFlexible) this.buffer[this.position++] = 0
  }

  /** Completes the response and attaches it to its ticket. */
  finish(ticket: ResponseHolder): void {
    const start = this.#start
    writeInt32(this.buffer, start, this.position - start - 4)
    this.#chunk.uses++
    ticket.chunk = this.#chunk
    ticket.start = start
    ticket.end = this.position
    this.#start = this.position
    // Do not let small responses pin a large chunk.
    if (this.#isGrown) this.#replace(CHUNK_BYTES)
  }

  /** Discards everything written since `begin`. */
  abandon(): void {
    this.position = this.#start
    if (this.#isGrown) this.#replace(CHUNK_BYTES)
  }

  /** Releases the writer's reference to its chunk. The writer must not be used again. */
  close(): void {
    this.#chunk.release()
  }

  /** Ensures that `count` bytes can be written at the current position. */
  reserve(count: number): void {
    if (count > this.buffer.length - this.position) this.#grow(count)
  }

  #grow(count: number): void {
    const written = this.position - this.#start
    if (written + count > this.#responseBytesMax) throw new ResponseTooLarge()
    const from = this.buffer
    const start = this.#start
    const before = this.#chunk
    before.uses++ // keep it until its bytes are copied
    this.#replace(Math.max(CHUNK_BYTES, (written + count) * 2))
    from.copy(this.buffer, 0, start, start + written)
    before.release()
    this.#start = 0
    this.position = written
    this.#isGrown = true
  }

  #replace(sizeBytes: number): void {
    this.#chunk.release()
    this.#chunk = new Chunk(this.#pool.lend(sizeBytes), this.#pool)
    this.buffer = this.#chunk.buffer
    this.position = 0
    this.#start = 0
    this.#isGrown = false
  }

  int8(value: number): void {
    this.reserve(1)
    this.buffer[this.position++] = value
  }

  int16(value: number): void {
    this.reserve(2)
    writeInt16(this.buffer, this.position, value)
    this.position += 2
  }

  int32(value: number): void {
    this.reserve(4)
    writeInt32(this.buffer, this.position, value)
    this.position += 4
  }

  int64(value: number): void {
    this.reserve(8)
    writeInt64(this.buffer, this.position, value)
    this.position += 8
  }

  uvarint(value: number): void {
    this.reserve(5)
    this.position = writeUnsignedVarint(this.buffer, this.position, value)
  }

  /** Writes an array or byte length, or -1 for null. */
  length(value: number, isFlexible: boolean): void {
    if (isFlexible) this.uvarint(value + 1)
    else this.int32(value)
  }

  string(value: string, isFlexible: boolean): void {
    const length = Buffer.byteLength(value)
    if (isFlexible) this.uvarint(length + 1)
    else this.int16(length)
    this.reserve(length)
    this.position += this.buffer.write(value, this.position, length, 'utf8')
  }

  nullableString(value: string | null | undefined, isFlexible: boolean): void {
    if (value !== null && value !== undefined) this.string(value, isFlexible)
    else if (isFlexible) this.int8(0)
    else this.int16(-1)
  }

  bytes(source: Uint8Array, start: number, end: number): void {
    this.reserve(end - start)
    for (let i = start; i < end; i++) this.buffer[this.position++] = source[i]!
  }
}
