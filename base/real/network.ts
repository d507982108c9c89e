/** `Network` over TCP. Every socket has an error listener from the start, to prevent crashes. */

import net from 'node:net'
import type { TLSSocket } from 'node:tls'
import { hostPort, listenError } from '../address.ts'
import { assert } from '../assert.ts'
import { isError } from '../errors.ts'
import type { Connection, ConnectionHandler, Listener, ListenOptions, Network } from '../network.ts'
import { connectionOf } from './connection.ts'
import { realNames } from './names.ts'
import { onReadInto, type Receiver } from './receive.ts'
import { localSockets, peerOf, type Sockets } from './sockets.ts'
import { peerAddress, TlsClient, type TlsListeners } from './tls.ts'
import type { TlsTrust } from './tls-trust.ts'

export const BACKLOG = 1024

type Accept = (connection: Connection) => ConnectionHandler

export interface RealNetworkOptions {
  /** Where accepted connections live. The default is this thread, as for outgoing connections. */
  readonly sockets?: Sockets | undefined
  /** Required for TLS listeners: one configuration for all, or one for each listener name. */
  readonly tls?: TlsListeners | Map<string, TlsListeners> | undefined
  /** If set, all outgoing connections use TLS. Otherwise they are plaintext. */
  readonly trust?: TlsTrust | undefined
}

export class RealNetwork implements Network {
  readonly #sockets: Sockets
  readonly #tls: RealNetworkOptions['tls']
  readonly #client: TlsClient | undefined

  constructor(options: RealNetworkOptions = {}) {
    this.#sockets = options.sockets ?? localSockets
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
    let receiver: Receiver | undefined
    const onBytes: Receiver['onBytes'] = (slab, start, end) => receiver?.onBytes(slab, start, end)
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
        const receive = (one: Receiver): void => {
          receiver = one
        }
        const open =
          client === undefined
            ? { ...localSockets.opened(socket), receive }
            : localSockets.opened(socket, peerOf(socket as TLSSocket))
        resolve(connectionOf(open, { address: socket.remoteAddress ?? host, port }, handler))
      })
    })
  }

  #plain(accept: Accept): net.Server {
    return net.createServer({ pauseOnConnect: true }, (socket) => {
      socket.on('error', () => {})
      const { remoteAddress: seen, remotePort: port } = socket
      // The peer has already disconnected.
      if (seen === undefined || port === undefined) return void socket.destroy()
      const remote = { address: peerAddress(seen), port }
      this.#sockets.open(socket, {}, (open) => connectionOf(open, remote, accept))
    })
  }

  #encrypted(options: ListenOptions, accept: Accept): net.Server {
    const tls = this.#tls instanceof Map ? this.#tls.get(options.name ?? '') : this.#tls
    assert(tls !== undefined, 'a TLS listener has a certificate')
    const wasPending = options.beforeHandshake !== undefined
    return tls.server(
      this.#sockets,
      (open, { address, port }) => connectionOf(open, { address, port, wasPending }, accept),
      options,
    )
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
