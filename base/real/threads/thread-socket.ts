/**
 * Stands on the event loop for a socket that lives on a network thread, and behaves like a
 * `net.Socket` without `allowHalfOpen`. `relay.ts` is its counterpart.
 */
import { EventEmitter } from 'node:events'
import type { SocketThread } from '../../network.ts'
import type { Receiver } from '../receive.ts'
import type { OpenSocket, StreamSocket, TlsPeer } from '../sockets.ts'
import {
  AWAIT_DRAIN,
  BYTES,
  CATCH_UP,
  DESTROY,
  END,
  type Failure,
  IS_STOPPED,
  newCounters,
  placeOf,
  READ_LIMIT,
  READ_ON,
  SENT,
  SHARED_BYTES,
} from './messages.ts'
import type { RingWriter } from './ring.ts'

/** As in Node, 'drain' follows a write that leaves this much unsent. */
const HIGH_WATER_BYTES = 64 * 1024
/** How far the thread may read ahead of the event loop, whatever the receiver allows. */
const READ_AHEAD_BYTES_MAX = 2 * 1024 * 1024

export class ThreadSocket extends EventEmitter implements StreamSocket, SocketThread {
  readonly counters = newCounters()
  destroyed = false
  writableNeedDrain = false
  readonly #ring: RingWriter
  readonly #blocks: SharedArrayBuffer
  readonly #id: number
  readonly #onOpen: (open: OpenSocket) => void
  #receiver: Receiver | undefined
  #onCaughtUp: (() => void) | undefined
  #isPaused = true
  #isEnded = false
  /** Set once the peer has ended. */
  #ending: NodeJS.Immediate | undefined
  #error: Error | undefined
  #writtenBytes = 0
  #receivedBytes = 0

  constructor(
    ring: RingWriter,
    blocks: SharedArrayBuffer,
    id: number,
    onOpen: (open: OpenSocket) => void,
  ) {
    super()
    this.#ring = ring
    this.#blocks = blocks
    this.#id = id
    this.#onOpen = onOpen
    this.on('error', () => {})
  }

  // Writing

  get writable(): boolean {
    return !this.destroyed && !this.#isEnded
  }

  /** This includes the bytes in the ring and on the thread, so a stalled reader hides none. */
  get writableLength(): number {
    return (this.#writtenBytes - Atomics.load(this.counters, SENT)) | 0
  }

  write(bytes: Uint8Array): void {
    const ring = this.#ring
    const { payloadBytesMax } = ring
    if (bytes.buffer === this.#blocks) ring.put(SHARED_BYTES, this.#id, placeOf(bytes))
    else if (bytes.length <= payloadBytesMax) ring.put(BYTES, this.#id, bytes)
    else {
      for (let at = 0; at < bytes.length; at += payloadBytesMax)
        ring.put(BYTES, this.#id, bytes.subarray(at, at + payloadBytesMax))
    }
    this.#writtenBytes = (this.#writtenBytes + bytes.length) | 0
    if (!this.writableNeedDrain) this.#watchDrain()
  }

  #watchDrain(): void {
    this.writableNeedDrain = this.writableLength >= HIGH_WATER_BYTES
    if (this.writableNeedDrain) this.#ring.put(AWAIT_DRAIN, this.#id)
  }

  /** The ring joins adjacent writes anyway. */
  cork(): void {}

  uncork(): void {}

  end(): void {
    if (!this.writable) return
    this.#isEnded = true
    this.#ring.put(END, this.#id)
  }

  destroy(error?: Error): void {
    if (this.destroyed) return
    this.destroyed = true
    this.#error = error
    this.#ring.discard(this.#id)
    this.#ring.put(DESTROY, this.#id)
  }

  // Reading

  pause(): void {
    this.#isPaused = true
    Atomics.store(this.counters, READ_LIMIT, this.#receivedBytes)
  }

  resume(): void {
    this.#isPaused = false
    this.#allowReading()
    if (this.#ending !== undefined) this.onEnd()
  }

  afterReading(done: () => void): void {
    if (this.#onCaughtUp === undefined) this.#ring.put(CATCH_UP, this.#id)
    this.#onCaughtUp = done
  }

  #allowReading(): void {
    if (this.#isPaused || this.destroyed || this.#receiver === undefined) return
    const { readBytesMax = READ_AHEAD_BYTES_MAX } = this.#receiver
    const aheadBytes = Math.max(1, Math.min(Math.ceil(readBytesMax), READ_AHEAD_BYTES_MAX))
    Atomics.store(this.counters, READ_LIMIT, this.#receivedBytes + aheadBytes)
    if (Atomics.exchange(this.counters, IS_STOPPED, 0) === 1) this.#ring.put(READ_ON, this.#id)
  }

  // Events of the thread

  onOpen(peer: TlsPeer | undefined): void {
    if (this.destroyed) return
    const receive = (receiver: Receiver): void => {
      this.#receiver = receiver
    }
    this.#onOpen({ socket: this, thread: this, peer, receive })
  }

  onBytes(bytes: Buffer, start: number, end: number): void {
    if (this.destroyed) return
    this.#receivedBytes = (this.#receivedBytes + end - start) | 0
    this.#receiver!.onBytes(bytes, start, end)
    this.#allowReading()
  }

  onCaughtUp(): void {
    const done = this.#onCaughtUp!
    this.#onCaughtUp = undefined
    if (!this.destroyed) done()
  }

  onDrained(): void {
    if (this.destroyed) return
    this.#watchDrain()
    if (!this.writableNeedDrain) this.emit('drain')
  }

  /**
   * As without a thread, the end is seen a turn after the last bytes, and not during a pause. The
   * responses to those bytes are therefore still sent.
   */
  onEnd(): void {
    clearImmediate(this.#ending)
    this.#ending = setImmediate(() => {
      this.#ending = setImmediate(() => {
        if (this.#isPaused || !this.writable) return
        this.emit('end')
        this.end()
      })
    })
  }

  onClosed(failure: Failure | undefined): void {
    if (!this.destroyed && failure !== undefined)
      this.#error = Object.assign(new Error(failure.message), { code: failure.code })
    this.destroyed = true
    this.#ring.discard(this.#id)
    if (this.#error !== undefined) this.emit('error', this.#error)
    this.emit('close')
  }
}
