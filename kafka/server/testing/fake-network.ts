/** Fake connections that queue the server's writes until the test reads them. */
import assert from 'node:assert/strict'
import type {
  Connection,
  ConnectionHandler,
  Listener,
  ListenOptions,
  Network,
} from '../../../base/network.ts'

export class FakeConnection implements Connection {
  readonly remote: string
  readonly remoteAddress: string
  readonly certificate: Buffer | undefined
  handler: ConnectionHandler | undefined
  isPaused = false
  isEnded = false
  isDestroyed = false
  isClosed = false
  writes = 0
  /** If false, writes stay queued until `take`. */
  isReading = true
  readonly #queued: Uint8Array[] = []
  #received = Buffer.alloc(0)

  /** `certificate` is the client's TLS certificate. */
  constructor(remoteAddress = '127.0.0.1', certificate?: Buffer) {
    this.certificate = certificate
    this.remoteAddress = remoteAddress
    this.remote = `${remoteAddress}:50000`
  }

  write(buffers: readonly Uint8Array[]): void {
    assert.equal(this.isDestroyed || this.isEnded, false, 'nothing is sent after the end')
    this.writes++
    this.#queued.push(...buffers)
    if (this.isReading) this.take()
  }

  /** Reads all queued data, or about `bytes` of it. Buffers are copied only at this point. */
  take(bytes = Number.POSITIVE_INFINITY): void {
    let left = bytes
    while (this.#queued.length > 0 && left > 0) {
      const first = this.#queued.shift()!
      left -= first.length
      this.#received = Buffer.concat([this.#received, first])
    }
  }

  queuedBytes(): number {
    return this.#queued.reduce((sum, buffer) => sum + buffer.length, 0)
  }

  pause(): void {
    this.isPaused = true
  }

  resume(): void {
    this.isPaused = false
  }

  end(): void {
    this.isEnded = true
  }

  destroy(): void {
    this.isDestroyed = true
  }

  /** Delivers the close event that follows `end`, `destroy` or a client disconnect. */
  finish(error?: Error): void {
    assert.equal(this.isClosed, false, 'closed once')
    this.isClosed = true
    this.handler!.onClose(error)
  }

  /** Sends to the server, in a slab that is overwritten afterwards. */
  send(bytes: Uint8Array, pieceBytes = Number.POSITIVE_INFINITY): void {
    for (let at = 0; at < bytes.length; at += pieceBytes) {
      const piece = bytes.subarray(at, Math.min(bytes.length, at + pieceBytes))
      const slab = Buffer.alloc(piece.length + 7, 0xee)
      slab.set(piece, 3)
      this.handler!.onBytes(slab, 3, 3 + piece.length)
      slab.fill(0xee)
    }
  }

  /** Removes and returns all complete responses, without their size prefixes. */
  answers(): Buffer[] {
    const answers: Buffer[] = []
    let at = 0
    const received = this.#received
    while (received.length - at >= 4) {
      const end = at + 4 + received.readInt32BE(at)
      if (end > received.length) break
      answers.push(received.subarray(at + 4, end))
      at = end
    }
    this.#received = received.subarray(at)
    return answers
  }
}

export class FakeNetwork implements Network {
  #accept: ((connection: Connection) => ConnectionHandler) | undefined
  isListening = false
  /** The options of the latest listener. */
  options: ListenOptions | undefined

  listen(
    options: ListenOptions,
    accept: (connection: Connection) => ConnectionHandler,
  ): Promise<Listener> {
    this.#accept = accept
    this.options = options
    this.isListening = true
    const close = () => {
      this.isListening = false
      return Promise.resolve()
    }
    return Promise.resolve({ port: options.port, close })
  }

  connect(): Promise<Connection> {
    return Promise.reject(new Error('this network has servers only'))
  }

  /** Opens a client connection. */
  dial(remoteAddress?: string, certificate?: Buffer): FakeConnection {
    assert.ok(this.#accept !== undefined, 'somebody listens')
    const connection = new FakeConnection(remoteAddress, certificate)
    connection.handler = this.#accept(connection)
    return connection
  }
}
