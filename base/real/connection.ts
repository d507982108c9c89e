/** `Connection` over an open socket, whichever thread that socket lives on. */
import { hostPort } from '../address.ts'
import { asBuffer } from '../bytes.ts'
import {
  type Connection,
  type ConnectionHandler,
  type SocketThread,
  WRITE_STEP_BYTES,
} from '../network.ts'
import type { Receiver } from './receive.ts'
import type { OpenSocket, StreamSocket } from './sockets.ts'

export interface Remote {
  readonly address: string
  readonly port: number
  readonly wasPending?: boolean
}

/** Makes a connection of `open`, and passes its events to the handler that `accept` returns. */
export function connectionOf(
  open: OpenSocket,
  remote: Remote,
  accept: (connection: Connection) => ConnectionHandler & Receiver,
): Connection {
  return new RealConnection(open, remote, accept)
}

class RealConnection implements Connection {
  readonly remote: string
  readonly remoteAddress: string
  readonly certificate: Buffer | undefined
  readonly wasPending: boolean
  readonly thread: SocketThread | undefined
  readonly #socket: StreamSocket
  #error: Error | undefined
  /** The bytes that wait for the socket's current step, or that it will never take. */
  readonly #held: Uint8Array[] = []
  #heldBytes = 0
  #isEnding = false
  #isPaused = false
  #isClosed = false

  constructor(...[open, remote, accept]: Parameters<typeof connectionOf>) {
    const { socket, peer } = open
    this.#socket = socket
    this.thread = open.thread
    this.remoteAddress = remote.address
    this.remote = hostPort({ host: remote.address, port: remote.port })
    this.certificate = peer && peer.distrust === undefined ? asBuffer(peer.chain[0]!) : undefined
    this.wasPending = remote.wasPending ?? false
    socket.on('error', (error) => {
      this.#error = error
    })
    const handler = accept(this)
    socket.on('drain', () => {
      const hadHeld = this.#heldBytes > 0
      this.#passOn()
      if (!hadHeld || !socket.writableNeedDrain) handler.onDrain()
    })
    // The socket ends after its peer has, and sends only what it was given by then.
    socket.on('end', () => this.#passOn(Number.POSITIVE_INFINITY))
    socket.on('close', () => {
      this.#isClosed = true
      handler.onClose(this.#error)
    })
    if (socket.destroyed) return
    open.receive(handler)
    if (this.#isPaused) socket.pause()
    else socket.resume()
  }

  write(buffers: readonly Uint8Array[]): void {
    if (this.#isClosed || this.#isEnding) return
    for (const buffer of buffers) {
      this.#held.push(buffer)
      this.#heldBytes += buffer.length
    }
    this.#passOn()
  }

  /** Writes steps until the socket is left with a whole one, after which it emits 'drain'. */
  #passOn(stepBytes = WRITE_STEP_BYTES): void {
    const socket = this.#socket
    const held = this.#held
    let next = 0
    while (next < held.length && socket.writable && socket.writableLength < stepBytes) {
      const isBatch = held.length - next > 1
      if (isBatch) socket.cork()
      for (let room = stepBytes - socket.writableLength; room > 0 && next < held.length;) {
        let buffer = held[next]!
        if (buffer.length > room) {
          held[next] = buffer.subarray(room)
          buffer = buffer.subarray(0, room)
        } else next++
        room -= buffer.length
        this.#heldBytes -= buffer.length
        socket.write(buffer)
      }
      if (isBatch) socket.uncork()
    }
    if (next < held.length) held.splice(0, next)
    else {
      held.length = 0
      if (this.#isEnding) socket.end()
    }
  }

  queuedBytes(): number {
    // A thread may still be sending from the caller's memory until it has closed the socket.
    const isOver = this.thread === undefined ? this.#socket.destroyed : this.#isClosed
    return isOver ? 0 : this.#socket.writableLength + this.#heldBytes
  }

  pause(): void {
    this.#isPaused = true
    this.#socket.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.#socket.resume()
  }

  end(): void {
    this.#isEnding = true
    this.#passOn()
  }

  destroy(error?: Error): void {
    this.#socket.destroy(error)
  }
}
