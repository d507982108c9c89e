/**
 * Supports enabling inter-node TLS by a rolling restart. A node with certificates accepts both TLS
 * and plaintext on one port, and uses TLS with every peer that supports it.
 */

import {
  createServer,
  connect as openSocket,
  type Socket,
  type Server as SocketServer,
} from 'node:net'
import type { ChannelCredentials, Server, ServerCredentials } from '@grpc/grpc-js'
import { type Address, listenError } from '../base/address.ts'

/** The first byte of a TLS connection, which is the content type of a handshake record. */
const TLS_HANDSHAKE = 0x16
/** A connection that sends nothing for this long is closed. */
const SILENCE_MS = 30_000
/** The errors that a TLS client gets from a plaintext server. */
const OF_PLAIN = /wrong version number|ECONNRESET|before secure TLS connection/

export interface BothCredentials {
  readonly secure: ServerCredentials
  readonly plain: ServerCredentials
}

/**
 * Accepts connections and passes each to the gRPC server as TLS or plaintext, by its first byte.
 */
export class MixedListener {
  readonly #door: SocketServer
  /** Connections that have not sent their first byte yet. */
  readonly #silent = new Set<Socket>()

  constructor(server: Server, credentials: BothCredentials) {
    const secure = server.createConnectionInjector(credentials.secure)
    const plain = server.createConnectionInjector(credentials.plain)
    this.#door = createServer((socket) => {
      this.#silent.add(socket)
      socket.on('error', () => {})
      socket.once('close', () => this.#silent.delete(socket))
      socket.setTimeout(SILENCE_MS, () => socket.destroy())
      socket.once('readable', () => {
        const first: Buffer | null = socket.read(1)
        if (first === null) return
        this.#silent.delete(socket)
        socket.setTimeout(0)
        socket.removeAllListeners('timeout')
        socket.unshift(first)
        const injector = first[0] === TLS_HANDSHAKE ? secure : plain
        injector.injectConnection(socket)
      })
    })
  }

  /** Resolves with the bound port. Rejects with `UserError`. */
  listen(address: Address): Promise<number> {
    const { host, port } = address
    return new Promise((resolve, reject) => {
      this.#door.once('error', (error) => reject(listenError(error, address)))
      this.#door.listen({ port, ...(host !== '' && { host }) }, () => {
        const where = this.#door.address()
        resolve(typeof where === 'object' && where !== null ? where.port : port)
      })
    })
  }

  close(): void {
    this.#door.close()
    for (const socket of this.#silent) socket.destroy()
  }
}

/** Modifies the credentials to fall back to plaintext if the peer does not support TLS. */
export function orPlain(credentials: ChannelCredentials): ChannelCredentials {
  const make = credentials._createSecureConnector.bind(credentials)
  credentials._createSecureConnector = (...options) => {
    const connector = make(...options)
    const connect = connector.connect.bind(connector)
    connector.connect = async (socket) => {
      const { remoteAddress: host = '', remotePort: port = 0 } = socket
      try {
        return await connect(socket)
      } catch (error) {
        if (!OF_PLAIN.test(String(error))) throw error
        return { socket: await connectAgain({ host, port }), secure: false }
      }
    }
    return connector
  }
  return credentials
}

function connectAgain(address: Address): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = openSocket(address, () => {
      socket.removeListener('error', reject)
      resolve(socket)
    })
    socket.once('error', reject)
  })
}
