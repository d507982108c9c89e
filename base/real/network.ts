/** `Network` over TCP. Every socket has an error listener from the start, to prevent crashes. */

import net from 'node:net'
import { hostPort, listenError } from '../address.ts'
import { assert } from '../assert.ts'
import { isError } from '../errors.ts'
import {
  type Connection,
  type ConnectionHandler,
  type Listener,
  type ListenOptions,
  type Network,
  WRITE_STEP_BYTES,
} from '../network.ts'
import { realNames } from './names.ts'
import { type OnBytes, onReadInto, type ReceiveMode, receiveFrom } from './receive.ts'
import { certificateOf, peerAddress, TlsClient, type TlsListeners } from './tls.ts'
import type { TlsTrust } from './tls-trust.ts'

export const BACKLOG = 1024
/** The idle time before TCP keepalive starts, which detects a vanished peer within minutes. */
const KEEP_ALIVE_AFTER_MS = 60_000

class RealConnection implements Connection {
  readonly remote: string
  readonly remoteAddress: string
  readonly certificate: Buffer | undefined
  wasPending = false
  readonly #socket: net.Socket
  #error: Error | undefined
  /** The bytes that wait until the socket has finished its current step. */
  readonly #held: Uint8Array[] = []
  #heldBytes = 0
  #isEnding = false

  constructor(socket: net.Socket, peer: { address: string; port: number }) {
    this.#socket = socket
    this.remoteAddress = peer.address
    this.remote = hostPort({ host: peer.address, port: peer.port })
    this.certificate = certificateOf(socket)
    socket.setNoDelay(true)
    socket.setKeepAlive(true, KEEP_ALIVE_AFTER_MS)
    socket.on('error', (error) => {
      this.#error = error
    })
  }

  /** Starts delivering events to `handler`. */
  attach(handler: ConnectionHandler): void {
    this.#socket.on('drain', () => {
      const hadHeld = this.#heldBytes > 0
      this.#passOn()
      if (!hadHeld || !this.#socket.writableNeedDrain) handler.onDrain()
    })
    // The socket ends after its peer has, and sends only what it was given by then.
    this.#socket.on('end', () => this.#passOn(Number.POSITIVE_INFINITY))
    this.#socket.on('close', () => handler.onClose(this.#error))
  }

  write(buffers: readonly Uint8Array[]): void {
    const socket = this.#socket
    if (socket.destroyed || socket.writableEnded || this.#isEnding) return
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
    return this.#socket.destroyed ? 0 : this.#socket.writableLength + this.#heldBytes
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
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

type Accept = (connection: Connection) => ConnectionHandler

export interface RealNetworkOptions {
  /** How accepted and TLS connections are read. Tests can force the fallback, 'events'. */
  readonly receives?: ReceiveMode
  /** Required for TLS listeners: one configuration for all, or one for each listener name. */
  readonly tls?: TlsListeners | Map<string, TlsListeners> | undefined
  /** If set, all outgoing connections use TLS. Otherwise they are plaintext. */
  readonly trust?: TlsTrust | undefined
}

export class RealNetwork implements Network {
  readonly #receives: ReceiveMode
  readonly #tls: RealNetworkOptions['tls']
  readonly #client: TlsClient | undefined

  constructor(options: RealNetworkOptions = {}) {
    this.#receives = options.receives ?? 'slab'
    this.#tls = options.tls
    this.#client = options.trust && new TlsClient(options.trust)
  }

  listen(
    options: ListenOptions,
    accept: (connection: Connection) => ConnectionHandler,
  ): Promise<Listener> {
    const { host, port } = options
    const server =
      options.isEncrypted === true ? this.#encrypted(options, accept) : this.#plain(accept)
    return new Promise((resolve, reject) => {
      server.once('error', (error) => reject(listenError(error, options)))
      // Without a host, Node binds both IPv4 and IPv6, or whichever is available.
      server.listen({ ...(host !== '' && { host }), port, backlog: BACKLOG }, () => {
        // Ignore accept errors, such as running out of descriptors. The next accept may succeed.
        server.removeAllListeners('error').on('error', () => {})
        resolve(new RealListener(server))
      })
    })
  }

  connect(
    options: { readonly host: string; readonly port: number; readonly timeoutMs: number },
    handler: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection> {
    const { host, port, timeoutMs } = options
    const where = hostPort({ host, port })
    let receiver: ConnectionHandler | undefined
    const onBytes: OnBytes = (slab, start, end) => receiver?.onBytes(slab, start, end)
    const client = this.#client
    return new Promise((resolve, reject) => {
      const lookup = realNames.forSocket
      const target = { host, port, lookup, autoSelectFamily: true }
      const socket =
        client === undefined
          ? net.connect({ ...target, onread: onReadInto(onBytes), allowHalfOpen: false })
          : client.connect(target)
      const timer = setTimeout(() => {
        const error = new Error(`connection to ${where} timed out after ${timeoutMs} ms`)
        socket.destroy(Object.assign(error, { syscall: 'connect' }))
      }, timeoutMs)
      const failed = (error: Error) => {
        clearTimeout(timer)
        reject(new Error(`cannot connect to ${where}: ${reasonOf(error)}`, { cause: error }))
      }
      socket.once('error', failed)
      socket.once(client === undefined ? 'connect' : 'secureConnect', () => {
        clearTimeout(timer)
        socket.removeListener('error', failed)
        if (client !== undefined) receiveFrom(socket, this.#receives, onBytes)
        const { remoteAddress = host } = socket
        const connection = new RealConnection(socket, { address: remoteAddress, port })
        receiver = handler(connection)
        connection.attach(receiver)
        resolve(connection)
      })
    })
  }

  #plain(accept: Accept): net.Server {
    const server = net.createServer({ pauseOnConnect: true })
    server.on('connection', (socket) => this.#accepted(socket, accept))
    return server
  }

  #encrypted(options: ListenOptions, accept: Accept): net.Server {
    const tls = this.#tls instanceof Map ? this.#tls.get(options.name ?? '') : this.#tls
    assert(tls !== undefined, 'a TLS listener has a certificate')
    const wasPending = options.beforeHandshake !== undefined
    return tls.server((socket) => this.#accepted(socket, accept, wasPending), options)
  }

  #accepted(socket: net.Socket, accept: Accept, wasPending = false): void {
    socket.on('error', () => {})
    const { remoteAddress: seen, remotePort: port } = socket
    // The peer has already disconnected.
    if (seen === undefined || port === undefined) return void socket.destroy()
    const address = peerAddress(seen)
    let handler: ConnectionHandler | undefined
    const onBytes: OnBytes = (slab, start, end) => handler?.onBytes(slab, start, end)
    const bytesMax = () => (handler === undefined ? 0 : (handler.readBytesMax ?? Infinity))
    receiveFrom(socket, this.#receives, onBytes, bytesMax)
    const connection = new RealConnection(socket, { address, port })
    connection.wasPending = wasPending
    handler = accept(connection)
    connection.attach(handler)
  }
}

class RealListener implements Listener {
  readonly port: number
  readonly #server: net.Server

  constructor(server: net.Server) {
    const address = server.address()
    this.#server = server
    this.port = typeof address === 'object' && address !== null ? address.port : 0
  }

  close(): Promise<void> {
    if (this.#server.listening) this.#server.close()
    // The port is released immediately. The 'close' event would wait for open connections.
    return new Promise((resolve) => setImmediate(resolve))
  }
}

export const realNetwork: Network = new RealNetwork()

/** Describes a connect error. If several addresses were tried, uses the first failure. */
function reasonOf(error: Error): string {
  const first: unknown =
    error.name === 'AggregateError' ? (error as AggregateError).errors[0] : error
  if (!isError(first)) return String(first)
  return 'code' in first ? String(first.code) : first.message
}
