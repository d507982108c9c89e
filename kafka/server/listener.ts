/**
 * The Kafka server. Accepts client connections, enforces connection limits, and owns the resources
 * that connections share.
 *
 * Invariant: after `close`, no request is accepted, no timer remains and all connections are
 * closed.
 */

import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type {
  CertificateDemand,
  Connection,
  ConnectionHandler,
  Listener,
  Network,
  PendingConnection,
  SharedBlocks,
} from '../../base/network.ts'
import type { Random } from '../../base/random.ts'
import { RepeatedLine } from '../../base/repeated-line.ts'
import { ANONYMOUS } from '../../base/security/acls.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import type { Mechanism } from '../../base/security/mechanisms.ts'
import { PasswordChecks } from '../../base/security/plain.ts'
import type { TokenVerifier } from '../../base/security/tokens.ts'
import type { Turn } from '../../base/turn.ts'
import { FrameHeader } from '../../base/wire/frame.ts'
import { Reader } from '../../base/wire/reader.ts'
import type { Workers } from '../../base/workers.ts'
import type { Api } from '../api/define.ts'
import { loginApis } from '../api/login-apis.ts'
import { Audit } from '../audit.ts'
import type { Broker } from '../broker.ts'
import { ALLOW_ALL, CheckedAcls, type ClientPermissions } from '../client-permissions.ts'
import { AdmissionQueue, THREAD_BYTES } from './admission.ts'
import { type RequestObserver, SlowRequests } from './api-dispatch.ts'
import { SaslConnection } from './auth/sasl-handshake.ts'
import { SaslListener } from './auth/sasl-session.ts'
import type { Arrival } from './connected-client.ts'
import { KafkaConnection } from './connection.ts'
import { ConnectionCounts } from './connection-limits.ts'
import { DeadlineWheel } from './deadlines.ts'
import type { ServerDeps } from './deps.ts'
import { ColdReads } from './fetch/cold-reads.ts'
import { FetchHandler } from './fetch/fetch.ts'
import { FetchSessionCache } from './fetch/fetch-session.ts'
import { SharedReads } from './fetch/shared-reads.ts'
import type { ManagedConnection } from './managed-connection.ts'
import { ConnectionBufferPool, MemoryAccountant } from './memory.ts'
import { Misdirected } from './misdirected.ts'
import { DEFAULT_SERVER_OPTIONS, type ServerOptions } from './options.ts'
import { ServerProbe } from './probe.ts'
import { ProduceHandler } from './produce/produce.ts'
import { ClientQuotas } from './quotas.ts'
import { ResponseWriter } from './response-writer.ts'

const SESSION_PARTITIONS_MAX = 500_000
/** The heap sizes of a partition in a fetch session, and of an idle connection. */
const SESSION_PARTITION_BYTES = 130
const CONNECTION_BYTES = 4000
/** The share of the memory budget for what all connections read before it is admitted. */
const READ_AHEAD_SHARE = 1 / 16
const SWEEP_MS_MIN = 50
const SWEEP_MS_MAX = 2000
/** Allowance for the per-partition fields of a Fetch response, on top of its records. */
const RESPONSE_BYTES_MARGIN = 64 * 1024 * 1024

export interface KafkaServerDeps {
  readonly network: Network
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly random: Random
  readonly workers?: Workers | undefined
  readonly blocks?: SharedBlocks | undefined
  /** See `World.heapBytes`. */
  readonly heapBytes?: number | undefined
  /** Verifies OAUTHBEARER tokens, if that mechanism is enabled. */
  readonly tokens?: TokenVerifier | undefined
}

/** The encryption and authentication that a listener requires. */
export interface ListenerSecurity {
  /** True for TLS. */
  readonly isEncrypted: boolean
  /** The enabled SASL mechanisms. Empty if the listener does not use SASL. */
  readonly mechanisms: readonly Mechanism[]
  /** The passwords by user name for PLAIN. If set, they replace the users of the cluster. */
  readonly plainUsers?: ReadonlyMap<string, string> | undefined
  /** The listener's verifier for OAUTHBEARER. Defaults to that of the server. */
  readonly tokens?: TokenVerifier | undefined
  /** `connections.max.reauth.ms` by mechanism. Defaults to that of the server. */
  readonly sessionMsMaxOf?: ReadonlyMap<Mechanism, number>
  /** Mutual TLS: on a listener without SASL, clients are identified by their certificates. */
  readonly certificates?: {
    readonly demand: CertificateDemand
    /** Maps a certificate to a user name. Returns undefined to reject the client. */
    nameOf(certificate: Buffer): string | undefined
  }
}

/** Creates the handler for a new connection. */
type Open = (arrival: Arrival) => ManagedConnection & ConnectionHandler

type Unserved = Pick<Connection, 'remote' | 'remoteAddress' | 'destroy'>
const IGNORE: ConnectionHandler = { onBytes() {}, onDrain() {}, onClose() {} }

const REJECTION_REASONS = {
  limit: 'a connection limit or quota was reached',
  denied: 'the client certificate matches no rule in ssl.principal.mapping.rules',
} as const

const OPEN: ListenerSecurity = { isEncrypted: false, mechanisms: [] }

export class KafkaServer {
  readonly probe = new ServerProbe()
  readonly memory: MemoryAccountant
  readonly admission: AdmissionQueue
  readonly pool: ConnectionBufferPool
  readonly sessions: FetchSessionCache
  readonly quotas: ClientQuotas
  readonly counts: ConnectionCounts
  readonly #descriptorsLine = new RepeatedLine()
  readonly #limitLine = new RepeatedLine()
  readonly options: ServerOptions
  readonly #world: KafkaServerDeps
  readonly #deps: ServerDeps
  readonly #wheel: DeadlineWheel
  readonly #writer: ResponseWriter
  readonly #listeners: Listener[] = []
  readonly #connections = new Set<ManagedConnection>()
  /** The connections that await their TLS handshake or their rejection, with their timers. */
  readonly #pending = new Map<Unserved, Timer | undefined>()
  /**
   * Dependencies for authenticated connections. Created with the first listener that needs them.
   */
  #saslDeps: ServerDeps | undefined
  readonly #broker: Broker
  readonly #checks = new PasswordChecks()
  #nextConnectionId = 1
  readonly #coldReads: ColdReads
  readonly #sharedReads: SharedReads
  #sweep: Timer | undefined
  #isClosing = false
  #isSuspended = false
  #onEmpty: (() => void) | undefined

  /** `apis` restricts the served APIs, for tests. */
  constructor(
    deps: KafkaServerDeps,
    broker: Broker,
    options: Partial<ServerOptions> = {},
    apis?: readonly Api[],
  ) {
    const { clock, turn, logger, heapBytes = Number.POSITIVE_INFINITY } = deps
    this.options = { ...DEFAULT_SERVER_OPTIONS, ...options }
    this.#world = deps
    this.#broker = broker
    const { memoryBytes } = this.options
    this.memory = new MemoryAccountant(turn, memoryBytes)
    this.admission = new AdmissionQueue({
      clock,
      memory: this.memory,
      budgetBytes: () =>
        Math.min(THREAD_BYTES * (1 + (deps.workers?.threadCount || 1)), memoryBytes / 4),
      onGranted: (waitedMs) => this.probe.admissionSeconds.observe(waitedMs / 1000),
    })
    this.pool = new ConnectionBufferPool(this.memory, { poisons: this.options.poisonsBuffers })
    this.sessions = new FetchSessionCache({
      sessionsMax: this.options.fetchSessionsMax,
      // Sessions get an eighth of the heap at most. A client without one sends full fetches.
      partitionsMax: Math.min(SESSION_PARTITIONS_MAX, heapBytes / 8 / SESSION_PARTITION_BYTES),
      idleMs: this.options.fetchSessionIdleMs,
      random: deps.random,
    })
    this.quotas = new ClientQuotas(clock, this.options.quotas)
    this.counts = new ConnectionCounts(clock, this.quotas, this.options)
    this.#wheel = new DeadlineWheel(clock)
    this.#coldReads = new ColdReads(clock, this.pool, deps.blocks)
    this.#sharedReads = new SharedReads(clock, this.options.memoryBytes)
    this.#writer = new ResponseWriter(this.pool, this.#responseBytesMax)
    const { data, transactions, authorizer } = broker
    const audit = new Audit(clock, logger)
    const slow = new SlowRequests(broker, clock, this.memory, apis)
    for (const api of slow.apis) this.probe.register(api.key, api.name)
    this.#deps = {
      clock,
      turn,
      logger,
      options: this.options,
      memory: this.memory,
      pool: this.pool,
      probe: this.probe,
      workers: deps.workers,
      admission: this.admission,
      readAheadBytes: () => (memoryBytes * READ_AHEAD_SHARE) / this.#connections.size,
      misdirected: new Misdirected(clock, logger),
      produce: new ProduceHandler({
        data,
        transactions,
        clock,
        writer: this.#writer,
        probe: this.probe,
      }),
      fetch: this.#fetchHandler(),
      slow,
      quotas: this.quotas,
      permissionsOf: (client) => {
        return authorizer === undefined ? ALLOW_ALL : new CheckedAcls(authorizer, audit, client)
      },
      header: new FrameHeader(),
      reader: new Reader(Buffer.alloc(0), 0, 0),
      hot: {
        apiVersion: 0,
        correlationId: 0,
        receivedMs: 0,
        requestBytes: 0,
        summaries: undefined,
        throttleMs: 0,
      },
    }
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  /** Limits the connections to their share of the file descriptors, and to half the heap. */
  limitConnections(descriptors: number): void {
    const { heapBytes = Number.POSITIVE_INFINITY } = this.#world
    this.counts.descriptorsMax = Math.min(descriptors, Math.floor(heapBytes / 2 / CONNECTION_BYTES))
  }

  /** The estimated heap size of the connections and their fetch sessions. */
  get sizeBytes(): number {
    const sessionBytes = this.sessions.partitionCount * SESSION_PARTITION_BYTES
    return this.#connections.size * CONNECTION_BYTES + sessionBytes
  }

  /** Rejects with UserError if the address cannot be bound. Port 0 picks a free port. */
  async listen(
    listenerName: string,
    host: string,
    port: number,
    security: ListenerSecurity = OPEN,
  ): Promise<Listener> {
    const { isEncrypted, mechanisms, certificates } = security
    assert(!this.#isClosing, 'a closed server does not listen')
    const open =
      mechanisms.length > 0
        ? this.#openSasl(security)
        : this.#openWith(certificates?.demand === 'required')
    const tls = {
      name: listenerName,
      isEncrypted,
      asksCertificate: certificates?.demand ?? 'none',
      beforeHandshake: (pending: PendingConnection) => this.#admit(listenerName, pending),
    }
    const listener = await this.#world.network.listen(
      { host, port, ...(isEncrypted && tls) },
      (connection) => {
        const { certificate } = connection
        // With SASL, a certificate only admits the client, and SASL determines the principal.
        if (certificate === undefined || certificates === undefined || mechanisms.length > 0) {
          return this.#accept(listenerName, connection, open)
        }
        const name = certificates.nameOf(certificate)
        if (name === undefined || `User:${name}` === ANONYMOUS) {
          return this.#rejectConnection(listenerName, connection, 'denied')
        }
        return this.#accept(listenerName, connection, open, `User:${name}`)
      },
    )
    this.#listeners.push(listener)
    return listener
  }

  /** Sets or removes the observer of all requests other than Produce and Fetch. */
  observe(observer: RequestObserver | undefined): void {
    this.#deps.slow.observer = observer
    if (this.#saslDeps !== undefined) this.#saslDeps.slow.observer = observer
  }

  /** Returns the authorization checks that a connection of this client would get. */
  permissionsOf(client: Subject): ClientPermissions {
    return this.#deps.permissionsOf(client)
  }

  /** Serves a connection whose client was authenticated elsewhere, by the HTTP API of a node. */
  acceptAuthenticated(
    listener: string,
    principal: string,
    connection: Connection,
  ): ConnectionHandler {
    return this.#accept(listener, connection, this.#openWith(false), principal)
  }

  /** `areKnown` is true if every client on the listener is authenticated. */
  #openWith(areKnown: boolean): Open {
    const deps = areKnown ? this.#authenticatedDeps() : this.#deps
    return (arrival) => new KafkaConnection(deps, arrival)
  }

  #openSasl(security: ListenerSecurity): Open {
    const { mechanisms, plainUsers, sessionMsMaxOf, tokens = this.#world.tokens } = security
    const deps = this.#authenticatedDeps()
    const { users } = this.#broker
    const { random, clock, logger } = this.#world
    const { failedLoginDelayMs, sessionMsMax } = this.options
    const logins = new SaslListener({
      clock,
      logger,
      random,
      users,
      mechanisms,
      tokens,
      failedLoginDelayMs,
      sessionMsMax,
      checks: this.#checks,
      plainUsers,
      sessionMsMaxOf,
    })
    return (arrival) => new SaslConnection(deps, arrival, logins)
  }

  /** Returns the shared dependencies, extended with the APIs for authenticated clients. */
  #authenticatedDeps(): ServerDeps {
    this.#saslDeps ??= this.#createSaslDeps()
    return this.#saslDeps
  }

  #createSaslDeps(): ServerDeps {
    const apis = [...this.#deps.slow.apis, ...loginApis].sort((a, b) => a.key - b.key)
    for (const api of loginApis) this.probe.register(api.key, api.name)
    const slow = new SlowRequests(this.#broker, this.#world.clock, this.memory, apis)
    slow.observer = this.#deps.slow.observer
    return { ...this.#deps, slow }
  }

  #rejectionOf(
    listener: string,
    address: string,
  ): 'stopping' | 'limit' | 'descriptors' | undefined {
    if (this.#isClosing || this.#isSuspended) return 'stopping'
    if (this.counts.isFullFor(listener, address)) return 'limit'
    return this.counts.isOutOfDescriptors ? 'descriptors' : undefined
  }

  /**
   * Applies the connection limits and rates before the TLS handshake, which is the expensive part.
   * Returns a function that releases the connection's slot, which `#accept` then takes over.
   */
  #admit(listener: string, connection: PendingConnection): () => void {
    const address = connection.remoteAddress
    const rejection = this.#rejectionOf(listener, address)
    if (rejection !== undefined) {
      this.#rejectConnection(listener, connection, rejection)
      return () => {}
    }
    const refusedAfterMs = this.counts.refusedAfterMs(address)
    const waitMs = this.counts.delayMs(listener)
    if (refusedAfterMs > 0) return this.#rejectLater(listener, connection, refusedAfterMs)
    if (waitMs === 0) connection.startHandshake()
    const timer =
      waitMs > 0 ? this.#world.clock.after(waitMs, () => connection.startHandshake()) : undefined
    return this.#hold(listener, connection, timer)
  }

  /** Enforces the creation rate of an address. With the delay, fast retries gain nothing. */
  #rejectLater(listener: string, connection: Unserved, waitMs: number): () => void {
    this.probe.onRejected(listener, 'limit')
    this.#noteRejection('connection_creation_rate', connection.remoteAddress)
    const timer = this.#world.clock.after(waitMs, () => connection.destroy())
    return this.#hold(listener, connection, timer)
  }

  /** Counts a connection that is not served yet. Returns a function that releases its slot. */
  #hold(listener: string, connection: Unserved, timer: Timer | undefined): () => void {
    this.counts.add(listener, connection.remoteAddress)
    this.#pending.set(connection, timer)
    return () => {
      timer?.cancel()
      this.#pending.delete(connection)
      this.counts.remove(listener, connection.remoteAddress)
    }
  }

  #accept(
    listener: string,
    connection: Connection,
    open: Open,
    principal?: string,
  ): ConnectionHandler {
    const { remoteAddress: address, wasPending = false } = connection
    const rejection = this.#rejectionOf(listener, address)
    if (rejection !== undefined) return this.#rejectConnection(listener, connection, rejection)
    // A pending connection was already counted against the creation rates before its handshake.
    const refusedAfterMs = wasPending ? 0 : this.counts.refusedAfterMs(address)
    const waitMs = wasPending ? 0 : this.counts.delayMs(listener)
    if (refusedAfterMs > 0) {
      connection.pause()
      return { ...IGNORE, onClose: this.#rejectLater(listener, connection, refusedAfterMs) }
    }
    this.counts.add(listener, address)
    const onGone = () => this.#onGone(accepted, listener, address)
    const connectionId = this.#nextConnectionId++
    const accepted = open({ connectionId, listener, connection, principal, onGone })
    if (waitMs > 0) accepted.throttle(waitMs)
    this.#connections.add(accepted)
    this.#sweep ??= this.#startSweep()
    return accepted
  }

  get #responseBytesMax(): number {
    return this.options.fetchBytesMax + RESPONSE_BYTES_MARGIN
  }

  #fetchHandler(): FetchHandler {
    const { clock, turn } = this.#world
    return new FetchHandler({
      data: this.#broker.data,
      clock,
      turn,
      pool: this.pool,
      coldReads: this.#coldReads,
      sharedReads: this.#sharedReads,
      probe: this.probe,
      wheel: this.#wheel,
      sessions: this.sessions,
      writer: this.#writer,
      responseBytesMax: this.#responseBytesMax,
      fetchBytesMax: this.options.fetchBytesMax,
    })
  }

  #noteRejection(cause: string, host: string): void {
    this.probe.rejections.add({ cause, host }, this.#world.clock.monotonicMs())
  }

  #rejectConnection(
    listener: string,
    connection: Unserved,
    reason: 'stopping' | 'limit' | 'denied' | 'descriptors',
  ): ConnectionHandler {
    this.probe.onRejected(listener, reason === 'descriptors' ? 'limit' : reason)
    if (reason === 'descriptors') {
      const { clock, logger } = this.#world
      this.#descriptorsLine.write(clock, (leftOut) => {
        logger.warn(
          'Rejected a connection for lack of file descriptors or heap; raise ulimit -n or the heap',
          {
            event: 'connection.descriptor_limit',
            remote: connection.remote,
            listener,
            connectionsMax: this.counts.descriptorsMax,
            leftOut,
          },
        )
      })
    } else if (reason !== 'stopping') {
      const setting = reason === 'limit' ? 'max.connections' : 'ssl.principal.mapping.rules'
      this.#noteRejection(setting, connection.remoteAddress)
      const { clock, logger } = this.#world
      const log = (leftOut?: number) => {
        logger.warn(`Rejected a connection: ${REJECTION_REASONS[reason]}`, {
          event: 'connection.rejected',
          remote: connection.remote,
          listener,
          leftOut,
        })
      }
      if (reason === 'limit') this.#limitLine.write(clock, log)
      else log()
    }
    connection.destroy()
    return IGNORE
  }

  #onGone(connection: ManagedConnection, listener: string, address: string): void {
    const wasThere = this.#connections.delete(connection)
    assert(wasThere, 'a connection is removed only once')
    this.counts.remove(listener, address)
    if (this.#connections.size > 0) return
    this.#sweep?.cancel()
    this.#sweep = undefined
    this.#coldReads.empty()
    this.#sharedReads.empty()
    this.pool.empty()
    this.#onEmpty?.()
  }

  /** One coarse timer checks all connections for idleness and trims the buffer pool. */
  #startSweep(): Timer {
    const { idleMs, stallMs } = this.options
    const periodMs = Math.max(SWEEP_MS_MIN, Math.min(SWEEP_MS_MAX, Math.min(idleMs, stallMs) / 4))
    return this.#world.clock.after(periodMs, () => {
      this.#sweep = undefined
      const nowMs = this.#world.clock.monotonicMs()
      for (const connection of this.#connections) connection.sweep(nowMs)
      this.pool.trim()
      if (this.#connections.size > 0) this.#sweep = this.#startSweep()
    })
  }

  /** Closes all connections and rejects new ones, so that clients turn to the other nodes. */
  suspend(isSuspended: boolean): void {
    if (isSuspended === this.#isSuspended) return
    this.#isSuspended = isSuspended
    const { logger } = this.#world
    if (!isSuspended) {
      logger.info('Accepting clients again', { event: 'node.clients_resumed' })
      return
    }
    logger.warn('Disconnecting clients, because this slow node has outdated metadata', {
      event: 'node.clients_suspended',
    })
    for (const connection of this.#connections) connection.close('stopping')
  }

  /** Stops accepting, drains connections for up to `drainMs`, then closes the remaining ones. */
  async close(): Promise<void> {
    if (this.#isClosing) return
    this.#isClosing = true
    for (const [connection, timer] of this.#pending) {
      timer?.cancel()
      connection.destroy()
    }
    await Promise.all(this.#listeners.map((listener) => listener.close()))
    await this.#drain()
    this.#wheel.close()
    this.#writer.close()
  }

  #drain(): Promise<void> {
    if (this.#connections.size === 0) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#world.clock.after(this.options.drainMs, () => {
        for (const connection of this.#connections) connection.close('stopping')
      })
      this.#onEmpty = () => {
        timer.cancel()
        resolve()
      }
      for (const connection of this.#connections) connection.drain('stopping')
    })
  }
}
