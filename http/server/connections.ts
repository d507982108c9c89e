/**
 * Creates HTTP servers whose connections are limited in number, size and time. A full server never
 * turns a new connection away. It closes one that is not serving a user, so that idle or
 * unauthenticated sockets cannot keep out probes and logins.
 */

import { createServer, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** A token of 64 KiB, which is the limit over SASL, and the cookies of a sign-on proxy. */
export const HEADER_BYTES_MAX = 96 * 1024
/** Time limit for receiving a request. The headers must arrive within half of it. */
export const REQUEST_TIMEOUT_MS = 10_000
/** How many times per request timeout the connections are checked. */
const CHECKS = 10
/** The idle timeout (no bytes in either direction), as a multiple of the request timeout. */
const IDLE_TIMEOUT_FACTOR = 1.5
/** Load balancers reuse a connection for 60 to 600 s, and fail a request if it closes first. */
const KEEP_ALIVE_MS = 620_000
const REQUESTS_PER_CONNECTION_MAX = 1_000
/** Node starts each pipelined request immediately, so the connection limit would not bound them. */
const PIPELINED_MAX = 16
export const CONNECTIONS_MAX = 256

interface Entry {
  readonly socket: Socket
  readonly address: string
  /** The client of the latest request, according to a proxy. */
  client: string
  /** The number of requests of admitted users that are in progress. */
  claims: number
  requests: number
}

/** A TLS socket has the same key as the TCP socket beneath it. */
const keyOf = (socket: Socket) =>
  `${socket.localAddress} ${socket.remoteAddress} ${socket.remotePort}`

export class Connections {
  /** Ordered by the start of the latest request, oldest first. */
  readonly #entries = new Map<string, Entry>()

  /** Must be called with each accepted TCP socket. */
  add(socket: Socket): void {
    const key = keyOf(socket)
    const entry = {
      socket,
      address: socket.remoteAddress ?? '',
      client: '',
      claims: 0,
      requests: 0,
    }
    if (this.#entries.size >= CONNECTIONS_MAX) this.#evict()
    this.#entries.set(key, entry)
    socket.once('close', () => this.#entries.get(key) === entry && this.#entries.delete(key))
  }

  /** Notes the start of a request. Returns false if the connection has too many in progress. */
  begin(socket: Socket, response: ServerResponse, client = ''): boolean {
    const key = keyOf(socket)
    const entry = this.#entries.get(key)
    if (entry === undefined) return false
    this.#entries.delete(key)
    this.#entries.set(key, entry)
    entry.client = client
    response.once('close', () => entry.requests--)
    return ++entry.requests <= PIPELINED_MAX
  }

  /** Keeps the connection from being evicted until the returned function is called. */
  claim(socket: Socket): () => void {
    const entry = this.#entries.get(keyOf(socket)) ?? { claims: 0 }
    entry.claims++
    return () => void entry.claims--
  }

  closeAll(): void {
    for (const { socket } of this.#entries.values()) socket.destroy()
  }

  /** Closes the oldest unclaimed connection of the busiest client at the busiest address. */
  #evict(): void {
    const unclaimed = [...this.#entries].filter(([, { claims }]) => claims === 0)
    const [key, entry] = largestGroup(largestGroup(unclaimed, 'address'), 'client')[0] ?? []
    if (key === undefined) return
    this.#entries.delete(key)
    entry?.socket.destroy()
  }
}

function largestGroup(entries: [string, Entry][], by: 'address' | 'client'): [string, Entry][] {
  const groups = [...Map.groupBy(entries, ([, entry]) => entry[by]).values()]
  return groups.reduce((a, b) => (b.length > a.length ? b : a), [])
}

export function createBoundedServer(requestTimeoutMs: number): Server {
  const server = createServer({
    headersTimeout: requestTimeoutMs / 2,
    requestTimeout: requestTimeoutMs,
    connectionsCheckingInterval: requestTimeoutMs / CHECKS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    maxHeaderSize: HEADER_BYTES_MAX,
    requireHostHeader: false,
  })
  server.maxRequestsPerSocket = REQUESTS_PER_CONNECTION_MAX
  limitIdleTime(server, requestTimeoutMs * IDLE_TIMEOUT_FACTOR)
  server.on('clientError', (error: NodeJS.ErrnoException, socket) => {
    const isTooLarge = error.code === 'HPE_HEADER_OVERFLOW'
    const status = isTooLarge ? '431 Request Header Fields Too Large' : '400 Bad Request'
    // Browsers open connections in advance, and would read this as their first response.
    const isUnused = (socket as Socket).bytesRead === 0
    if (socket.writable && !isUnused) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\n\r\n`)
    else socket.destroy()
  })
  return server
}

/**
 * A connection is idle only while the server is waiting for the client, so the timeout never ends a
 * request that is being handled, however long that takes.
 */
function limitIdleTime(server: Server, timeoutMs: number): void {
  server.setTimeout(timeoutMs)
  server.prependListener('request', (_request, response) => {
    // With this listener, Node leaves it to the application to close the socket. A client that is
    // slow to send its request is subject to the server's request timeout.
    response.on('timeout', (socket: Socket) => {
      const isWaitingForClient = socket.writableLength > 0
      if (isWaitingForClient) socket.destroy()
      else socket.setTimeout(timeoutMs)
    })
  })
}
