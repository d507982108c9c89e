/**
 * Tracks a client's broker addresses, connections and recent failures. A node's timeout starts
 * short and doubles with each failure, so a dead node costs one second while a slow one is
 * eventually given enough time. While responses are slow, it starts from their duration instead.
 */

import { hostPort } from '../../base/address.ts'
import { ScramKeys } from '../../base/security/scram-client.ts'
import { TokenSourceError } from '../../base/security/token-source.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { certificateProblem } from './certificate-problem.ts'
import {
  BrokerConnection,
  type ClientDeps,
  type NewestVersions,
  type OnResponse,
  type SaslCredentials,
} from './connection.ts'
import { ClientError, NoBrokerError, WrongNodeError } from './errors.ts'

export interface NodesOptions {
  /** 'host:port', tried in order. */
  readonly bootstrap: readonly string[]
  readonly clientId: string
  /** The maximum timeout of a single attempt. */
  readonly timeoutMs: number
  readonly newestVersions?: NewestVersions
  readonly login?: SaslCredentials | undefined
  readonly onResponse?: OnResponse
}

const FIRST_TIMEOUT_MS = 1000
/** A first attempt may take this many times as long as the slowest recent response. */
const SLOWNESS_FACTOR = 3
const SLOWNESS_HALF_LIFE_MS = 10_000

interface ConnectionSlot {
  readonly made: Promise<BrokerConnection>
  connection: BrokerConnection | undefined
}

export class Nodes {
  readonly #deps: ClientDeps
  readonly #options: NodesOptions
  /** Keyed by node ID. */
  readonly #addresses = new Map<number, string>()
  /** Keyed by address and lane. */
  readonly #places = new Map<string, ConnectionSlot>()
  /** Consecutive failures, by address. */
  readonly #failures = new Map<string, number>()
  /** Number of times that each address was passed over in favour of another. */
  readonly #passes = new Map<string, number>()
  /** The addresses of nodes that are cut off from the metadata quorum. */
  #avoided: readonly string[] = []
  readonly #keys = new ScramKeys()
  /** The duration of the slowest recent response from any node, and when it arrived. */
  #slowest = { tookMs: 0, atMs: 0 }
  #clusterId: string | null = null
  /** True if the last node that was connected to can check a connection's intended node. */
  #checksIdentity = false
  #lastAddress = ''
  #isClosed = false
  /** True if any node has ever responded. If none has, the addresses may be wrong. */
  wasReached = false
  /** The monotonic time of the last failure of any node. */
  failedMs = Number.NEGATIVE_INFINITY

  constructor(deps: ClientDeps, options: NodesOptions) {
    this.#deps = deps
    this.#options = options
  }

  /** Replaces the known nodes. */
  replace(
    nodes: readonly { nodeId: number; host: string; port: number }[],
    clusterId: string | null,
  ): void {
    if (nodes.length === 0) return
    this.#clusterId = clusterId
    this.#addresses.clear()
    for (const node of nodes) this.learn(node)
  }

  learn({ nodeId, host, port }: { nodeId: number; host: string; port: number }): void {
    this.#addresses.set(nodeId, hostPort({ host: host.replace(/^\[(.*)\]$/, '$1'), port }))
  }

  /** Starts with what another client of the same cluster knows. */
  learnFrom(other: Nodes): void {
    for (const [nodeId, address] of other.#addresses) this.#addresses.set(nodeId, address)
    for (const [address, count] of other.#failures) this.#failures.set(address, count)
    this.#clusterId = other.#clusterId
    this.#checksIdentity = other.#checksIdentity
    this.#slowest = other.#slowest
    this.wasReached = other.wasReached
  }

  get waitingSinceMs(): number {
    const times = [...this.#places.values()].map(
      (one) => one.connection?.waitingSinceMs ?? Infinity,
    )
    return Math.min(...times)
  }

  get knowsAny(): boolean {
    return this.#addresses.size > 0
  }

  knows(nodeId: number): boolean {
    return this.#addresses.has(nodeId)
  }

  /**
   * Connects to any node except `exceptId`. Prefers nodes without recent failures, and keeps using
   * the same one until `passOver`. Throws ClientError 'unreachable' if none responds, or 'denied'
   * if authentication fails.
   */
  async any(exceptId?: number): Promise<BrokerConnection> {
    // A node without a controller closes the connection to send its clients elsewhere.
    if (this.#places.get(`${this.#lastAddress} `)?.connection?.isOpen === false) this.passOver()
    let last: unknown
    const candidates = this.#candidates(exceptId)
    const lastAt = candidates.length - 1
    let slow: string | undefined
    let isReplaced = false
    for (const [at, address] of candidates.entries()) {
      // There is no retry if no node has ever responded, so the last one gets the full timeout.
      const isLastTry = !this.wasReached && at >= lastAt
      try {
        const connection = await this.#connect(address, '', isLastTry)
        this.#lastAddress = address
        return connection
      } catch (error) {
        // Other nodes would reject the credentials too, and count another failed attempt.
        if (error instanceof ClientError && error.code === 'denied') throw error
        if (this.#isClosed || (error as Error).cause instanceof TokenSourceError) throw error
        const code = error instanceof ClientError ? error.code : undefined
        if (code === 'timeout') slow ??= address
        isReplaced ||= error instanceof WrongNodeError && this.#options.bootstrap.includes(address)
        // If the last one is down, a node that was merely slow gets the full timeout instead.
        if (isLastTry && at === lastAt && code === 'unreachable' && slow) candidates.push(slow)
        // The failure of a node that is listening says more than a refused connection.
        if (last === undefined || code !== 'unreachable' || certificateProblem(error)) last = error
      }
    }
    // Only when none of its nodes is left does a client follow its bootstrap addresses elsewhere.
    if (isReplaced && exceptId === undefined) {
      this.#clusterId = null
      this.#addresses.clear()
      return await this.any()
    }
    const where = this.#options.bootstrap.join(', ')
    throw new NoBrokerError('unreachable', `no broker is reachable at ${where}`, { cause: last })
  }

  /**
   * Connects to a node. Each `lane` has its own connection, because a slow request such as
   * JoinGroup blocks those after it. Throws ClientError.
   */
  node(nodeId: number, lane = ''): Promise<BrokerConnection> {
    const address = this.#addresses.get(nodeId)
    if (address === undefined) {
      return Promise.reject(
        new ClientError('unreachable', `node ${nodeId} is not in the cluster metadata`),
      )
    }
    return this.#connect(address, lane, false, nodeId)
  }

  /** Deprioritizes the node that `any` last returned, which may be partitioned from the others. */
  passOver(): void {
    this.#passes.set(this.#lastAddress, (this.#passes.get(this.#lastAddress) ?? 0) + 1)
  }

  /** Makes `any` use these addresses, in place of earlier ones, only if no other responds. */
  avoid(addresses: readonly string[]): void {
    this.#avoided = addresses
  }

  /** Returns the timeout for a request to this node when other nodes could be tried instead. */
  attemptTimeoutMs(connection: BrokerConnection): number {
    return this.#timeoutMs(connection.address)
  }

  /** Records the duration of a request that the broker does not delay on purpose. */
  timed(sentMs: number): void {
    const atMs = this.#deps.clock.monotonicMs()
    if (atMs - sentMs > this.#slownessMs) this.#slowest = { tookMs: atMs - sentMs, atMs }
  }

  get #slownessMs(): number {
    const { tookMs, atMs } = this.#slowest
    return (
      tookMs / 2 ** (Math.max(0, this.#deps.clock.monotonicMs() - atMs) / SLOWNESS_HALF_LIFE_MS)
    )
  }

  answered(connection: BrokerConnection): void {
    this.#failures.delete(connection.address)
  }

  failed(connection: BrokerConnection): void {
    this.#fail(connection.address)
  }

  /** Records that a node could not be reached in time for a request. */
  missed(nodeId: number): void {
    const address = this.#addresses.get(nodeId)
    if (address !== undefined) this.#fail(address)
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.#closeAll([...this.#places])
  }

  closeLane(lane: string): Promise<void> {
    return this.#closeAll([...this.#places].filter(([key]) => key.endsWith(` ${lane}`)))
  }

  async #closeAll(places: readonly [string, ConnectionSlot][]): Promise<void> {
    const all = await Promise.allSettled(places.map(([, { made }]) => made))
    for (const result of all) if (result.status === 'fulfilled') result.value.close()
    for (const [key] of places) this.#places.delete(key)
  }

  #candidates(exceptId: number | undefined): string[] {
    const except = exceptId === undefined ? undefined : this.#addresses.get(exceptId)
    const all = new Set([...this.#addresses.values(), ...this.#options.bootstrap])
    if (except !== undefined) all.delete(except)
    const passes = (address: string) => this.#passes.get(address) ?? 0
    const avoided = (address: string) => Number(this.#avoided.includes(address))
    // The sort is stable, so addresses that tie keep their order.
    return [...all].sort(
      (a, b) =>
        avoided(a) - avoided(b) ||
        this.#failuresOf(a) - this.#failuresOf(b) ||
        passes(a) - passes(b),
    )
  }

  #nodeAt(address: string): number | undefined {
    return [...this.#addresses].find(([, known]) => known === address)?.[0]
  }

  #failuresOf(address: string): number {
    return this.#failures.get(address) ?? 0
  }

  #fail(address: string): void {
    this.failedMs = this.#deps.clock.monotonicMs()
    this.#failures.set(address, this.#failuresOf(address) + 1)
  }

  #timeoutMs(address: string): number {
    const firstMs = Math.max(FIRST_TIMEOUT_MS, Math.round(SLOWNESS_FACTOR * this.#slownessMs))
    const attemptTimeoutMs = firstMs * 2 ** Math.min(this.#failuresOf(address), 20)
    return Math.min(attemptTimeoutMs, this.#options.timeoutMs)
  }

  #connect(
    address: string,
    lane: string,
    isLastTry: boolean,
    nodeId?: number,
  ): Promise<BrokerConnection> {
    if (this.#isClosed) return Promise.reject(new ClientError('closed', 'the client is closed'))
    const key = `${address} ${lane}`
    const known = this.#places.get(key)
    if (known !== undefined && known.connection?.isOpen !== false) return known.made
    const timeoutMs = isLastTry ? this.#options.timeoutMs : this.#timeoutMs(address)
    const place: ConnectionSlot = {
      made: this.#open(address, timeoutMs, nodeId),
      connection: undefined,
    }
    this.#places.set(key, place)
    place.made.then(
      (connection) => {
        place.connection = connection
      },
      () => {
        if (this.#places.get(key) === place) this.#places.delete(key)
      },
    )
    return place.made
  }

  async #open(
    address: string,
    timeoutMs: number,
    nodeId = this.#nodeAt(address),
  ): Promise<BrokerConnection> {
    const clusterId = this.#checksIdentity ? this.#clusterId : null
    const intended = clusterId && nodeId !== undefined ? { clusterId, nodeId } : undefined
    const startMs = this.#deps.clock.monotonicMs()
    try {
      const connection = await BrokerConnection.connect(this.#deps, {
        ...splitAddress(address),
        intended,
        clientId: this.#options.clientId,
        timeoutMs,
        newestVersions: this.#options.newestVersions,
        login: this.#options.login,
        keys: this.#keys,
        onResponse: this.#options.onResponse,
      })
      this.timed(startMs)
      if (nodeId === undefined) await this.#expectSameCluster(connection, timeoutMs)
      this.wasReached = true
      this.#checksIdentity = connection.checksIdentity
      return connection
    } catch (error) {
      this.#fail(address)
      throw error
    }
  }

  /** Checks a bootstrap address that belongs to no known node, which ApiVersions cannot do. */
  async #expectSameCluster(connection: BrokerConnection, timeoutMs: number): Promise<void> {
    const ours = this.#clusterId
    if (ours === null) return
    try {
      const { clusterId } = await connection.request(metadata, { topics: [] }, timeoutMs)
      if (clusterId === null || clusterId === ours) return
      throw new WrongNodeError('unreachable', `${connection.address} leads to another cluster`)
    } catch (error) {
      connection.close()
      throw error
    }
  }
}

/** Parses 'host:port' or '[v6]:port'. Throws ClientError 'malformed'. */
export function splitAddress(address: string): { host: string; port: number } {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d{1,5})$/.exec(address)
  const port = match === null ? 0 : Number(match[3])
  if (match === null || port < 1 || port > 65_535) {
    throw new ClientError('malformed', `invalid address '${address}'; use HOST:PORT`)
  }
  return { host: match[1] ?? match[2]!, port }
}
