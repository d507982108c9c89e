/**
 * Streams of opaque messages over one socket, for the methods that carry records. They behave like
 * gRPC streams, but cost no allocation, promise or HTTP/2 frame per message. With a keyed workload,
 * that saves 6 to 15% of the CPU time. gRPC remains the fallback, for example behind an HTTP/2
 * proxy.
 *
 * A frame is its length, a type, a stream ID and a payload. Only the client opens streams. The
 * server's first frame is READY, and the client sends nothing before it.
 */
import type { Clock, Timer } from '../base/clock.ts'
import type { Connection, ConnectionHandler } from '../base/network.ts'
import type { Receiver } from '../base/real/receive.ts'
import {
  RpcError,
  type RpcIdentity,
  type RpcService,
  type RpcStream,
  type RpcStreamHandler,
} from '../base/rpc.ts'
import { FrameReader } from './frame-reader.ts'

const READY = 1
const OPEN = 2
const MESSAGE = 3
const END = 4
/** The payload is the error's code, a space and its message. */
const FAIL = 5
const KEEP_ALIVE = 6

const LENGTH_BYTES = 4
/** The type and the stream ID. */
const HEADER_BYTES = 5
const NOTHING = Buffer.alloc(0)
/** Smaller messages are copied behind their header, because one plain write is cheapest. */
const JOINED_BYTES = 32_768
/** `send` signals backpressure at this many unsent bytes. */
const WINDOW_BYTES = 1024 * 1024
const STREAMS_MAX = 4096
/** Senders of records heed backpressure, so only a peer that never reads makes this many wait. */
const QUEUED_FRAMES_MAX = 8192
/** Each side sends something at least this often. Ticks do not pile up while a process stalls. */
const TICK_MS = 400
const SILENT_TICKS_MAX = 4
const CODES: readonly RpcError['code'][] = [
  'unavailable',
  'timeout',
  'too-large',
  'denied',
  'unsupported',
  'cancelled',
]

export interface ConnectionDeps {
  readonly clock: Clock
  readonly remote: string
  /** The size limit for received messages. */
  readonly messageBytesMax: number
  /** Only a server has one. */
  readonly service?: Pick<RpcService, 'onStream'>
  /** `wasReady` is false if the other side never showed that it speaks this protocol. */
  onClosed(wasReady: boolean, error: RpcError): void
  onReady?(): void
}

const UNATTACHED: RpcStreamHandler = { onMessage() {}, onDrain() {}, onClose() {} }

class SocketStream implements RpcStream {
  readonly id: number
  handler = UNATTACHED
  isEnded = false
  isClosed = false
  needsDrain = false
  readonly #connection: SocketConnection

  constructor(connection: SocketConnection, id: number) {
    this.#connection = connection
    this.id = id
  }

  get remote(): string {
    return this.#connection.remote
  }

  get identity(): RpcIdentity | undefined {
    return this.#connection.identity
  }

  send(message: Uint8Array): boolean {
    if (this.isClosed || this.isEnded) return false
    this.#connection.write(MESSAGE, this.id, message)
    this.needsDrain ||= this.#connection.isCongested
    return !this.needsDrain
  }

  end(): void {
    if (this.isClosed || this.isEnded) return
    this.isEnded = true
    this.#connection.write(END, this.id, NOTHING)
  }

  cancel(): void {
    this.#connection.fail(this, new RpcError('cancelled', this.remote))
  }
}

export class SocketConnection implements ConnectionHandler, Receiver {
  identity: RpcIdentity | undefined = undefined
  readonly #reader: FrameReader
  readonly #deps: ConnectionDeps
  readonly #streams = new Map<number, SocketStream>()
  #state: 'connecting' | 'ready' | 'closed' = 'connecting'
  #socket: Connection | undefined = undefined
  /** The frames that wait for READY. */
  #early: Uint8Array[] = []
  #earlyBytes = 0
  #joined: Buffer | undefined = undefined
  /** The frames and the bytes since the last check for a peer that does not read. */
  #uncheckedFrames = 0
  #uncheckedBytes = 0
  #lastId = 0
  #timer: Timer
  #silentTicks = 0
  #hasSent = false

  constructor(deps: ConnectionDeps) {
    this.#deps = deps
    // Until READY, a longer frame can only be the bytes of another protocol.
    this.#reader = new FrameReader(HEADER_BYTES, (buffer, start, end) => {
      this.#onFrame(buffer, start, end)
    })
    this.#timer = deps.clock.after(TICK_MS, () => this.#tick())
  }

  get remote(): string {
    return this.#deps.remote
  }

  get isCongested(): boolean {
    return this.#earlyBytes + (this.#socket?.queuedBytes() ?? 0) >= WINDOW_BYTES
  }

  /** Starts to use a socket, whose handler this is. */
  attach(socket: Connection): this {
    this.#socket = socket
    if (this.#deps.service !== undefined) {
      this.#becomeReady()
      this.write(READY, 0, NOTHING)
    }
    return this
  }

  onClose(error: NodeJS.ErrnoException | undefined): void {
    const code = error?.code === 'ECONNREFUSED' ? 'refused' : this.#lostCode
    const reason = error?.message ?? 'the connection was closed'
    this.close(new RpcError(code, `${this.remote}: ${reason}`))
  }

  space(): Buffer {
    return this.#reader.space()
  }

  onBytes(slab: Buffer, start: number, end: number): void {
    const isValid = this.#reader.add(slab, start, end)
    this.#silentTicks = 0
    if (isValid) return
    if (this.#state !== 'ready') this.#lose('the peer uses another protocol')
    else this.close(new RpcError('too-large', `${this.remote}: a message is too large`))
  }

  #becomeReady(): void {
    this.#state = 'ready'
    this.#reader.frameBytesMax = HEADER_BYTES + this.#deps.messageBytesMax
    if (this.#early.length > 0) this.#socket!.write([Buffer.concat(this.#early)])
    this.#early = []
    this.#earlyBytes = 0
    if (!this.isCongested) this.onDrain()
    this.#deps.onReady?.()
  }

  open(method: string, handler: RpcStreamHandler): RpcStream {
    const stream = new SocketStream(this, ++this.#lastId)
    stream.handler = handler
    this.#streams.set(stream.id, stream)
    this.write(OPEN, stream.id, Buffer.from(method))
    return stream
  }

  write(type: number, id: number, payload: Uint8Array): void {
    const socket = this.#socket
    const isReady = this.#state === 'ready' && socket !== undefined
    const headBytes = LENGTH_BYTES + HEADER_BYTES
    const isJoined = isReady && payload.length <= JOINED_BYTES && socket.queuedBytes() === 0
    const frame = isJoined ? this.#joinBuffer() : Buffer.allocUnsafe(headBytes)
    frame.writeUInt32BE(HEADER_BYTES + payload.length, 0)
    frame[LENGTH_BYTES] = type
    frame.writeUInt32BE(id, LENGTH_BYTES + 1)
    this.#hasSent = true
    if (isJoined) {
      frame.set(payload, headBytes)
      this.#send(socket, [frame.subarray(0, headBytes + payload.length)], payload.length)
    } else if (isReady) {
      this.#send(socket, payload.length > 0 ? [frame, payload] : [frame], payload.length)
    } else if (this.#state === 'connecting') {
      this.#early.push(frame, payload)
      this.#earlyBytes += headBytes + payload.length
    }
  }

  #send(socket: Connection, frame: readonly Uint8Array[], payloadBytes: number): void {
    socket.write(frame)
    this.#uncheckedBytes += LENGTH_BYTES + HEADER_BYTES + payloadBytes
    if (++this.#uncheckedFrames < QUEUED_FRAMES_MAX) return
    if (socket.queuedBytes() > this.#uncheckedBytes) this.#lose('the peer does not read')
    this.#uncheckedFrames = 0
    this.#uncheckedBytes = 0
  }

  /** The buffer is used only while the socket has nothing queued, so no write refers to it. */
  #joinBuffer(): Buffer {
    this.#joined ??= Buffer.allocUnsafeSlow(LENGTH_BYTES + HEADER_BYTES + JOINED_BYTES)
    return this.#joined
  }

  onDrain(): void {
    for (const stream of [...this.#streams.values()]) {
      if (!stream.needsDrain) continue
      stream.needsDrain = false
      stream.handler.onDrain()
    }
  }

  #onFrame(buffer: Buffer, start: number, end: number): void {
    if (this.#state === 'closed') return
    const type = end - start < HEADER_BYTES ? 0 : buffer[start]!
    if (this.#state === 'connecting' || type === 0) {
      if (type === READY) this.#becomeReady()
      else this.#lose('the peer uses another protocol')
      return
    }
    const id = buffer.readUInt32BE(start + 1)
    const stream = this.#streams.get(id)
    const at = start + HEADER_BYTES
    if (type === OPEN) this.#accept(id, buffer.toString('utf8', at, Math.min(end, at + 100)))
    // This side has closed the stream, or the frame does not need an open one.
    if (stream === undefined || stream.isClosed) return
    if (type === MESSAGE) stream.handler.onMessage(buffer.subarray(at, end))
    else if (type === END) {
      stream.end()
      this.#closeStream(stream, undefined)
    } else if (type === FAIL) {
      const text = buffer.toString('utf8', at, Math.min(end, at + 1000))
      const code = CODES.find((one) => text.startsWith(`${one} `)) ?? 'unavailable'
      const message = `${this.remote}: ${text.slice(text.indexOf(' ') + 1)}`
      this.#closeStream(stream, new RpcError(code, message))
    }
  }

  #accept(id: number, method: string): void {
    const { service } = this.#deps
    if (service === undefined || id <= this.#lastId || this.#streams.size >= STREAMS_MAX) {
      this.#lose('the peer opened an invalid stream')
      return
    }
    this.#lastId = id
    const stream = new SocketStream(this, id)
    this.#streams.set(id, stream)
    try {
      stream.handler = service.onStream(method, stream)
    } catch (error) {
      const isKnown = error instanceof RpcError
      this.fail(stream, isKnown ? error : new RpcError('unavailable', String(error)))
    }
  }

  /** Closes a stream with an error for both ends. */
  fail(stream: SocketStream, error: RpcError): void {
    if (stream.isClosed) return
    this.write(FAIL, stream.id, Buffer.from(`${error.code} ${error.message}`))
    this.#closeStream(stream, error)
  }

  #closeStream(stream: SocketStream, error: RpcError | undefined): void {
    if (stream.isClosed) return
    stream.isClosed = true
    this.#streams.delete(stream.id)
    this.#deps.clock.soon(() => stream.handler.onClose(error))
  }

  #tick(): void {
    if (++this.#silentTicks > SILENT_TICKS_MAX) {
      this.#lose('the connection is silent')
      return
    }
    if (!this.#hasSent && this.#state === 'ready') this.write(KEEP_ALIVE, 0, NOTHING)
    this.#hasSent = false
    this.#timer = this.#deps.clock.after(TICK_MS, () => this.#tick())
  }

  /** As with gRPC, a server that loses its client sees 'cancelled', whatever the cause. */
  get #lostCode(): RpcError['code'] {
    return this.#deps.service === undefined ? 'unavailable' : 'cancelled'
  }

  #lose(reason: string): void {
    this.close(new RpcError(this.#lostCode, `${this.remote}: ${reason}`))
  }

  close(error: RpcError): void {
    if (this.#state === 'closed') return
    const wasReady = this.#state === 'ready'
    this.#state = 'closed'
    this.#timer.cancel()
    this.#socket?.destroy()
    for (const stream of [...this.#streams.values()]) this.#closeStream(stream, error)
    this.#deps.onClosed(wasReady, error)
  }
}
