/**
 * Opens connected TCP sockets: runs the TLS handshake, if there is one, and starts to read. The
 * same code runs on the event loop and on a network thread. It enforces no limit and makes no
 * decision about a peer, because the event loop does that for all threads.
 */
import type net from 'node:net'
import type * as tls from 'node:tls'
import type { SocketThread } from '../network.ts'
import { type ReceiveMode, type Receiver, receiveFrom } from './receive.ts'

/** Loading this module slows down the start of a command, which may not need it. */
export const nodeTls = (): typeof tls => process.getBuiltinModule('node:tls')

/** The idle time before TCP keepalive starts, which detects a vanished peer within minutes. */
const KEEP_ALIVE_AFTER_MS = 60_000
/** The number of prepared contexts that a thread keeps, which is more than a node uses. */
const CONTEXTS_MAX = 64

/** One side of TLS connections, as plain data. Create it with `tlsSide`. */
export interface TlsSide {
  readonly id: number
  /** A client rejects an untrusted server, but leaves the check of its name to the caller. */
  readonly role: 'client' | 'server'
  readonly options: tls.TlsOptions
}

let lastSideId = 0

export function tlsSide(role: TlsSide['role'], options: tls.TlsOptions): TlsSide {
  return { id: ++lastSideId, role, options }
}

export interface Opening {
  /** Plaintext that is sent first. */
  readonly preface?: string | undefined
  readonly tls?: TlsSide | undefined
}

/** The certificate that a peer has presented. */
export interface TlsPeer {
  /** The certificate in DER format, followed by the others that the peer has sent. */
  readonly chain: readonly Uint8Array[]
  /** OpenSSL's code for the reason why the certificate is not trusted, if it is not. */
  readonly distrust: string | undefined
}

/** A socket in any state. It emits 'close' once, and before that 'error' if it has failed. */
export interface SocketHandle {
  readonly destroyed: boolean
  destroy(error?: Error): unknown
  on(event: 'error', listener: (error: Error) => void): unknown
  on(event: 'close' | 'drain' | 'end', listener: () => void): unknown
}

/** The part of `net.Socket` that a connection uses. */
export interface StreamSocket extends SocketHandle {
  readonly writable: boolean
  readonly writableLength: number
  readonly writableNeedDrain: boolean
  write(bytes: Uint8Array): unknown
  cork(): void
  uncork(): void
  end(): unknown
  pause(): unknown
  resume(): unknown
}

export interface OpenSocket<S extends StreamSocket = StreamSocket> {
  readonly socket: S
  readonly peer: TlsPeer | undefined
  readonly thread?: SocketThread
  /** Starts to read. Call it, or destroy the socket, before `onOpen` returns. */
  receive(receiver: Receiver): void
}

/** Where sockets live: on this thread, or on network threads. */
export interface Sockets<S extends StreamSocket = StreamSocket> {
  /**
   * Takes over a TCP socket, with the bytes that it has buffered. The result stands for the socket
   * from now on. `onOpen` may be called during this call, and is not called if the socket fails.
   */
  open(socket: net.Socket, opening: Opening, onOpen: (open: OpenSocket<S>) => void): SocketHandle
}

interface Handshake {
  readonly socket: net.Socket
  onSecure(secured: tls.TLSSocket): void
}

export class LocalSockets implements Sockets<net.Socket> {
  readonly #receives: ReceiveMode
  readonly #servers = new Map<number, tls.Server>()
  readonly #contexts = new Map<number, tls.SecureContext>()
  /** The handshakes of servers, by the addresses of their TCP connections. */
  readonly #handshakes = new Map<string, Handshake>()

  constructor(receives: ReceiveMode = 'slab') {
    this.#receives = receives
  }

  open(
    socket: net.Socket,
    { preface, tls: side }: Opening,
    onOpen: (open: OpenSocket<net.Socket>) => void,
  ): SocketHandle {
    socket.on('error', ignore)
    const onSecure = (secured: tls.TLSSocket): void => {
      secured.on('error', ignore)
      if (socket.destroyed) secured.destroy()
      else onOpen(this.opened(secured, peerOf(secured)))
    }
    if (side === undefined) {
      if (preface !== undefined) socket.write(preface)
      onOpen(this.opened(socket))
    } else if (preface === undefined) this.#secure(side, { socket, onSecure })
    else {
      socket.setNoDelay(true)
      socket.write(preface, () => this.#secure(side, { socket, onSecure }))
    }
    return socket
  }

  /** Describes a socket that is ready for use. */
  opened(socket: net.Socket, peer?: TlsPeer): OpenSocket<net.Socket> {
    socket.setNoDelay(true)
    socket.setKeepAlive(true, KEEP_ALIVE_AFTER_MS)
    return { socket, peer, receive: (receiver) => receiveFrom(socket, this.#receives, receiver) }
  }

  #secure({ id, role, options }: TlsSide, handshake: Handshake): void {
    const { socket, onSecure } = handshake
    // A peer that has disconnected has no address.
    if (socket.destroyed || socket.remoteAddress === undefined) socket.destroy()
    else if (role === 'client') {
      const secured = nodeTls().connect({
        socket,
        secureContext: cached(this.#contexts, id, () => nodeTls().createSecureContext(options)),
        rejectUnauthorized: true,
        checkServerIdentity: () => undefined,
      })
      const onError = (error: Error): void => void socket.emit('error', error)
      secured.on('error', ignore)
      secured.once('error', onError).once('secureConnect', () => {
        secured.off('error', onError)
        onSecure(secured)
      })
    } else {
      const key = keyOf(socket)
      this.#handshakes.set(key, handshake)
      socket.once('close', () => {
        if (this.#handshakes.get(key) === handshake) this.#handshakes.delete(key)
      })
      cached(this.#servers, id, () => this.#server(options)).emit('connection', socket)
    }
  }

  /** Returns a server that does not listen, and is given its connections. */
  #server(options: tls.TlsOptions): tls.Server {
    const server = nodeTls().createServer(options, (secured) => {
      const key = keyOf(secured)
      const handshake = this.#handshakes.get(key)
      this.#handshakes.delete(key)
      if (handshake === undefined) secured.on('error', ignore).destroy()
      else handshake.onSecure(secured)
    })
    return server.on('tlsClientError', (error, secured) => {
      // After a reset, only an undocumented field leads to the TCP socket.
      const { _parent: parent } = secured as { _parent?: net.Socket }
      const socket = parent ?? this.#handshakes.get(keyOf(secured))?.socket
      socket?.emit('error', error)
      secured.on('error', ignore).destroy()
    })
  }
}

export const localSockets = new LocalSockets()

function ignore(): void {}

/** Creating a context costs more than a handshake. The oldest ones are of replaced certificates. */
function cached<T>(cache: Map<number, T>, id: number, create: () => T): T {
  const value = cache.getOrInsertComputed(id, create)
  if (cache.size > CONTEXTS_MAX) cache.delete(cache.keys().next().value!)
  return value
}

/** Identifies a TCP connection. A TLS socket has the same key as its TCP socket. */
function keyOf({ remoteAddress, remotePort, localAddress, localPort }: net.Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}

/** Returns undefined if the peer has no certificate. Only the first call finds the issuers. */
export function peerOf(socket: tls.TLSSocket): TlsPeer | undefined {
  let one = socket.getPeerX509Certificate()
  if (one === undefined) return undefined
  const chain = [one.raw]
  for (one = one.issuerCertificate; one; one = one.issuerCertificate) chain.push(one.raw)
  return { chain, distrust: socket.authorized ? undefined : String(socket.authorizationError) }
}
