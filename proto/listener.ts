/**
 * Accepts the connections of the cluster port and limits their number. A connection is pending
 * until it has carried an RPC that was authenticated. Pending connections have a deadline and a
 * limit of their own, so that peers without a node certificate cannot keep the nodes out.
 */
import { lookup } from 'node:dns/promises'
import { createServer, type Server, type Socket } from 'node:net'
import { type Address, listenError } from '../base/address.ts'
import type { Clock, Timer } from '../base/clock.ts'
import type { SocketHandle } from '../base/real/sockets.ts'

export interface ConnectionLimits {
  readonly connectionsMax: number
  readonly pendingMax: number
  readonly pendingTimeoutMs: number
}

/**
 * Documented in docs/reference/security.md. A node opens only a few connections to each other one.
 */
export const CONNECTION_LIMITS: ConnectionLimits = {
  connectionsMax: 2048,
  pendingMax: 256,
  pendingTimeoutMs: 10_000,
}

/** The fields that identify a connection to one port. */
export interface Endpoints {
  readonly localAddress?: string | undefined
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
}

export interface ClusterListenerDeps {
  readonly clock: Clock
  readonly limits: ConnectionLimits
  /** Hands on an admitted connection. If its socket moves to a thread, `onMoved` must be told. */
  serve(socket: Socket, onMoved: (handle: SocketHandle) => void): void
  /** Called when a connection is closed because the limit `limit` was reached. */
  onLimit(address: string, limit: number): void
}

interface Admitted {
  socket: SocketHandle
  readonly address: string
  readonly timer: Timer
}

export class ClusterListener {
  readonly #deps: ClusterListenerDeps
  readonly #servers: Server[] = []
  readonly #admitted = new Set<Admitted>()
  /** Oldest first. */
  readonly #pending = new Map<string, Admitted>()

  constructor(deps: ClusterListenerDeps) {
    this.#deps = deps
  }

  /**
   * Listens on each address of the host that is available, or on all interfaces if the host is
   * empty. Resolves with the bound port. Rejects with `UserError`.
   */
  async listen(address: Address): Promise<number> {
    let { port } = address
    let failure: unknown
    const hosts = await addressesOf(address)
    for (const host of hosts) {
      try {
        port = await this.#bind(host, port)
      } catch (error) {
        failure ??= error
      }
    }
    if (this.#servers.length === 0) throw listenError(failure as Error, address)
    return port
  }

  /** Exempts a connection from the deadline and the limit for pending connections. */
  authenticated(endpoints: Endpoints): void {
    this.#forget(keyOf(endpoints))
  }

  /** Stops listening and closes the pending connections. The gRPC server closes the others. */
  close(): void {
    for (const server of this.#servers) server.close()
    for (const key of [...this.#pending.keys()]) this.#drop(key)
  }

  #bind(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const server = createServer((socket) => this.#admit(socket))
      // The handler stays, because a failed accept (EMFILE) is also reported as an error.
      server.on('error', reject)
      server.listen({ port, ...(host !== '' && { host }) }, () => {
        this.#servers.push(server)
        const bound = server.address()
        resolve(typeof bound === 'object' && bound !== null ? bound.port : port)
      })
    })
  }

  #admit(socket: Socket): void {
    const { clock, limits, serve, onLimit } = this.#deps
    const address = socket.remoteAddress
    socket.on('error', () => {})
    if (address === undefined) {
      socket.destroy() // the peer has already disconnected
      return
    }
    if (this.#pending.size >= limits.pendingMax) this.#evict(limits.pendingMax)
    else if (this.#admitted.size >= limits.connectionsMax) this.#evict(limits.connectionsMax)
    if (this.#admitted.size >= limits.connectionsMax) {
      socket.destroy()
      onLimit(address, limits.connectionsMax)
      return
    }
    const key = keyOf(socket)
    this.#drop(key) // a previous connection between the same ports has ended
    const timer = clock.after(limits.pendingTimeoutMs, () => this.#drop(key))
    const admitted: Admitted = { socket, address, timer }
    this.#admitted.add(admitted)
    this.#pending.set(key, admitted)
    const onClose = (): void => {
      this.#admitted.delete(admitted)
      if (this.#pending.get(key) === admitted) this.#forget(key)
    }
    socket.on('close', onClose)
    serve(socket, (handle) => {
      socket.off('close', onClose)
      admitted.socket = handle
      handle.on('close', onClose)
    })
  }

  /** Closes the oldest pending connection of the address that has the most, if there is any. */
  #evict(limit: number): void {
    const counts = new Map<string, number>()
    for (const { address } of this.#pending.values()) {
      counts.set(address, (counts.get(address) ?? 0) + 1)
    }
    const most = Math.max(...counts.values())
    for (const [key, { address }] of this.#pending) {
      if (counts.get(address) !== most) continue
      this.#drop(key)
      this.#deps.onLimit(address, limit)
      return
    }
  }

  #drop(key: string): void {
    const admitted = this.#pending.get(key)
    if (admitted === undefined) return
    this.#forget(key)
    this.#admitted.delete(admitted)
    admitted.socket.destroy()
  }

  #forget(key: string): void {
    this.#pending.get(key)?.timer.cancel()
    this.#pending.delete(key)
  }
}

function keyOf({ localAddress, remoteAddress, remotePort }: Endpoints): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`
}

async function addressesOf(address: Address): Promise<readonly string[]> {
  if (address.host === '') return ['']
  try {
    return (await lookup(address.host, { all: true })).map((found) => found.address)
  } catch (error) {
    throw listenError(error as Error, address)
  }
}
