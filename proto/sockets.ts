/**
 * Tracks the sockets of one gRPC channel to prevent a leak. If a channel is closed before the peer
 * has sent anything, grpc-js leaves the socket open, so each attempt to reach a stalled process
 * would leak one. The secure connector is the only hook in grpc-js that exposes the socket.
 */
import type { ChannelCredentials } from '@grpc/grpc-js'

type SecureConnector = ReturnType<ChannelCredentials['_createSecureConnector']>
type Socket = Parameters<SecureConnector['connect']>[0]

/** The grace period for flushing the last data and closing the HTTP/2 session. */
const GOODBYE_MS = 500

export class ChannelSockets {
  readonly #open = new Set<Socket>()
  #isClosed = false

  get size(): number {
    return this.#open.size
  }

  /** Modifies the credentials to track each new socket. Use them for only one channel. */
  watch(credentials: ChannelCredentials): ChannelCredentials {
    const make = credentials._createSecureConnector.bind(credentials)
    credentials._createSecureConnector = (...options) => {
      const connector = make(...options)
      const connect = connector.connect.bind(connector)
      connector.connect = (socket) => {
        this.#open.add(socket)
        socket.once('close', () => this.#open.delete(socket))
        if (this.#isClosed) letGo(socket) // the channel closed while connecting
        return connect(socket)
      }
      return connector
    }
    return credentials
  }

  /** Closes the remaining sockets. Call it after closing the channel. */
  close(): void {
    this.#isClosed = true
    for (const socket of this.#open) letGo(socket)
  }
}

/** Destroys an idle socket after the grace period. The timer does not keep the process alive. */
function letGo(socket: Socket): void {
  socket.setTimeout(GOODBYE_MS, () => socket.destroy())
}
