/**
 * Runs on a network thread, and moves the bytes of one socket to and from the rings.
 * `thread-socket.ts` is its counterpart.
 *
 * Invariants: one write is in progress at most, and no write refers to a ring. A socket is read
 * only below its limit, and while the ring to the event loop has room.
 */
import type { Socket } from 'node:net'
import type { MessagePort } from 'node:worker_threads'
import { asBuffer } from '../../bytes.ts'
import type { Receiver } from '../receive.ts'
import { localSockets, type OpenSocket } from '../sockets.ts'
import { CHUNK_BYTES_MAX, type ChunkPool } from './chunk-pool.ts'
import type { Inflow } from './inflow.ts'
import {
  type Adoption,
  CAUGHT_UP,
  CLOSED,
  DRAINED,
  END,
  type Failure,
  IS_STOPPED,
  READ_LIMIT,
  SECURED,
  SENT,
} from './messages.ts'
import type { RingWriter } from './ring.ts'

export interface RelayDeps {
  readonly ring: RingWriter
  readonly port: MessagePort
  readonly pool: ChunkPool
  readonly relays: Map<number, Relay>
  readonly inflow: Inflow
}

interface Chunk {
  readonly buffer: Buffer
  length: number
  /** A shared buffer belongs to the event loop, and is full. */
  readonly isShared: boolean
}

export class Relay implements Receiver {
  readonly #deps: RelayDeps
  readonly #id: number
  readonly #counters: Int32Array
  /** The TCP socket, and the TLS socket once there is one. */
  #socket: Socket
  #failure: Failure | undefined
  #isReading = false
  #isCatchingUp = false
  /** Pending while the socket has not been polled since it was asked to catch up, or resumed. */
  #poll: NodeJS.Immediate | undefined
  #receivedBytes = 0
  /** The bytes that wait for the write in progress. */
  readonly #chunks: Chunk[] = []
  #writing: Chunk | undefined
  #unsentBytes = 0
  /** The bytes that must be sent before `DRAINED`, or undefined if nobody waits for it. */
  #drainBytes: number | undefined
  #isEnding = false

  constructor(deps: RelayDeps, id: number, { socket, buffered, opening, counters }: Adoption) {
    this.#deps = deps
    this.#id = id
    this.#counters = counters
    this.#socket = socket
    deps.relays.set(id, this)
    socket.on('error', this.#onError).on('close', this.#onClose)
    const bytes = buffered && asBuffer(buffered)
    if (bytes !== undefined && opening.tls !== undefined) socket.unshift(bytes)
    localSockets.open(socket, opening, (open) => {
      if (opening.tls !== undefined) this.#onSecured(open)
      else if (bytes !== undefined) this.onBytes(bytes, 0, bytes.length)
      // The event loop ends this side, after the bytes that it still has.
      open.socket.allowHalfOpen = true
      open.socket.on('end', () => deps.ring.put(END, id))
      open.receive(this)
      this.#isReading = this.#mayRead()
      if (this.#isReading) open.socket.resume()
      else open.socket.pause()
    })
  }

  #onSecured({ socket, peer }: OpenSocket<Socket>): void {
    this.#socket.off('close', this.#onClose)
    this.#socket = socket.on('error', this.#onError).on('close', this.#onClose)
    this.#deps.port.postMessage(peer)
    this.#deps.ring.put(SECURED, this.#id)
  }

  // Reading

  get readBytesMax(): number {
    return (Atomics.load(this.#counters, READ_LIMIT) - this.#receivedBytes) | 0
  }

  onBytes(slab: Buffer, start: number, end: number): void {
    this.#receivedBytes = (this.#receivedBytes + end - start) | 0
    this.#deps.inflow.put(this, this.#id, slab, start, end)
    if (this.#isReading) this.updateReading()
  }

  updateReading(): void {
    const mayRead = this.#mayRead()
    if (mayRead === this.#isReading) return
    this.#isReading = mayRead
    if (mayRead) this.#socket.resume()
    else this.#socket.pause()
    if (this.#isCatchingUp) this.catchUp()
  }

  /** A socket has nothing more to read if it has been polled and was not paused by that. */
  catchUp(): void {
    this.#isCatchingUp = true
    clearImmediate(this.#poll)
    if (!this.#isReading) return
    this.#poll = setImmediate(() => {
      this.#poll = setImmediate(() => {
        this.#isCatchingUp = false
        this.#deps.ring.put(CAUGHT_UP, this.#id)
      })
    })
  }

  #mayRead(): boolean {
    if (this.#deps.inflow.isWaiting(this)) return false
    if (this.readBytesMax > 0) return true
    // The event loop raises the limit and then tests the flag, so one of the two sees the other.
    Atomics.store(this.#counters, IS_STOPPED, 1)
    return this.readBytesMax > 0
  }

  // Writing

  /** Copies the bytes. They are written by `flush`. */
  queue(bytes: Buffer, start: number, end: number): void {
    for (let at = start; at < end;) {
      let chunk = this.#chunks.at(-1)
      if (chunk === undefined || chunk.length === chunk.buffer.length) {
        chunk = {
          buffer: this.#deps.pool.lend(Math.max(end - at, this.#unsentBytes)),
          length: 0,
          isShared: false,
        }
        this.#chunks.push(chunk)
      }
      const count = bytes.copy(chunk.buffer, chunk.length, at, end)
      chunk.length += count
      this.#unsentBytes += count
      at += count
    }
  }

  /** The event loop leaves the bytes alone until they are counted as sent, or the socket closes. */
  queueShared(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES_MAX) {
      const buffer = bytes.subarray(at, at + CHUNK_BYTES_MAX)
      this.#chunks.push({ buffer, length: buffer.length, isShared: true })
    }
    this.#unsentBytes += bytes.length
  }

  flush(): void {
    if (this.#writing !== undefined || !this.#socket.writable) return
    const chunk = this.#chunks.shift()
    this.#writing = chunk
    if (chunk !== undefined)
      this.#socket.write(chunk.buffer.subarray(0, chunk.length), this.#onSent)
    else if (this.#isEnding) this.#socket.end()
  }

  readonly #onSent = (error?: Error | null): void => {
    if (error || this.#socket.destroyed) return
    const { buffer, length, isShared } = this.#writing!
    this.#writing = undefined
    if (!isShared) this.#deps.pool.giveBack(buffer)
    this.#unsentBytes -= length
    Atomics.add(this.#counters, SENT, length)
    if (this.#drainBytes !== undefined) this.awaitDrain(this.#drainBytes - length)
    this.flush()
  }

  awaitDrain(bytes = this.#unsentBytes): void {
    this.#drainBytes = bytes > 0 ? bytes : undefined
    if (bytes <= 0) this.#deps.ring.put(DRAINED, this.#id)
  }

  // Closing

  end(): void {
    this.#isEnding = true
    this.flush()
  }

  destroy(): void {
    // On the event loop, an earlier write would have reached the kernel by now.
    this.flush()
    this.#socket.destroy()
  }

  readonly #onError = ({ message, code }: NodeJS.ErrnoException): void => {
    this.#failure ??= { message, code }
  }

  readonly #onClose = (): void => {
    const { ring, port, pool, relays, inflow } = this.#deps
    clearImmediate(this.#poll)
    relays.delete(this.#id)
    inflow.forget(this)
    for (const { buffer, isShared } of this.#chunks.splice(0)) if (!isShared) pool.giveBack(buffer)
    port.postMessage(this.#failure)
    ring.put(CLOSED, this.#id)
  }
}
