/**
 * Tracks the liveness of all other nodes. There is always a link to each node, even an idle one, so
 * that every node notices a death immediately.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import {
  type Rpc,
  RpcError,
  type RpcPeer,
  type RpcStream,
  type RpcStreamHandler,
} from '../../base/rpc.ts'
import { type RemoteNode, type SelfIdentity, voterMismatch } from './hello.ts'
import {
  isSameAddress,
  type LinkDeps,
  type LinkEvents,
  type PeerAddress,
  PeerLink,
} from './link.ts'
import { LinkReports } from './link-reports.ts'
import { RpcProbe } from './rpc-probe.ts'
import { DUPLICATE_ID, REJECTED, ThrottledWarnings, UNREACHABLE } from './throttled-warnings.ts'

export interface PeersDeps extends Pick<LinkDeps, 'registeredAddress'> {
  readonly clock: Clock
  readonly logger: Logger
  readonly rpc: Rpc
  readonly self: SelfIdentity
}

export interface PeerState {
  readonly nodeId: number
  readonly address: PeerAddress
  readonly isUp: boolean
  /** Nothing listens at the address, so the process is dead. */
  readonly isDead: boolean
  /** The process that responded last. */
  readonly remote: RemoteNode | undefined
}

/**
 * Called when a node's process has died. If the death was detected because a newer process
 * responded, `incarnationId` identifies the old one. If it was detected because nothing listens at
 * the node's address, `incarnationId` is undefined and the call repeats every second.
 */
export type DeathListener = (nodeId: number, incarnationId: string | undefined) => void

/**
 * How long a process with a duplicate node ID stays rejected. It retries more often than this, and
 * each retry checks again whether the other process is alive.
 */
const DUPLICATE_FOR_MS = 2500
/** Nodes retry within a second, so a rejection older than this no longer applies. */
const REJECTED_FOR_MS = 5000

interface Rejection {
  readonly reason: string
  readonly untilMs: number
}

export class Peers {
  readonly probe = new RpcProbe()
  readonly reports: LinkReports
  /** Set during shutdown, when losing other nodes (as after Ctrl-C) needs no warning. */
  isLeaving = false
  /** Whether the node is already fenced, which most likely means that it was stopped. */
  isFenced: (nodeId: number) => boolean = () => false
  readonly #deps: PeersDeps
  readonly #links = new Map<number, PeerLink>()
  readonly #deathListeners = new Set<DeathListener>()
  readonly #upListeners = new Set<(remote: RemoteNode) => void>()
  readonly #downListeners = new Set<(nodeId: number) => void>()
  readonly #warnings: ThrottledWarnings
  readonly #duplicateWarnings: ThrottledWarnings
  /** Callers whose node ID is in use by another live process, by incarnation ID. */
  readonly #duplicates = new Map<string, Rejection>()
  readonly #duplicateListeners = new Set<(incarnationId: string) => void>()
  #rejection: { readonly by: number; readonly reason: string; readonly atMs: number } | undefined
  readonly #events: LinkEvents
  #lastLeaderId = -1
  #isClosed = false

  constructor(deps: PeersDeps) {
    this.#deps = deps
    this.#warnings = new ThrottledWarnings(deps)
    this.#duplicateWarnings = new ThrottledWarnings(deps)
    this.reports = new LinkReports({
      nodeId: deps.self.nodeId,
      clock: deps.clock,
      links: this.#links,
    })
    this.#events = this.#listen()
  }

  /** Replaces the set of nodes to connect to. */
  setNodes(addresses: ReadonlyMap<number, PeerAddress>): void {
    if (this.#isClosed) return
    for (const [nodeId, link] of [...this.#links]) {
      if (isSameAddress(addresses.get(nodeId), link.configured)) continue
      this.#links.delete(nodeId)
      link.close()
      if (link.remote !== undefined) for (const run of this.#downListeners) run(nodeId)
    }
    for (const [id, { host, port }] of addresses) {
      if (id === this.#deps.self.nodeId || this.#links.has(id)) continue
      this.#links.set(id, new PeerLink(this.#deps, { id, host, port }, this.#events))
    }
    this.reports.onChange()
  }

  /**
   * Returns a reusable handle for streams and calls to one node. The handshake is transparent to
   * the caller. They fail immediately with 'unavailable' while the node is known to be down.
   */
  peer(nodeId: number): RpcPeer {
    assert(nodeId !== this.#deps.self.nodeId, 'a node must not call itself')
    return {
      stream: (method, handler) => this.#stream(nodeId, method, handler),
      call: (method, request, timeoutMs) => this.#call(nodeId, method, request, timeoutMs),
      close() {},
    }
  }

  isUp(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isUp === true
  }

  /** Returns the incarnation ID of the node's connected process, if any. */
  runningAs(nodeId: number): string | undefined {
    const link = this.#links.get(nodeId)
    return link?.isUp === true ? link.remote?.incarnationId : undefined
  }

  /** See `PeerLink.receivedBytes`. */
  receivedBytes(nodeId: number): number {
    return this.#links.get(nodeId)?.receivedBytes ?? 0
  }

  /** If false, opening a stream would fail immediately. */
  isOpen(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isOpen === true
  }

  isDead(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isDead === true
  }

  /** Sorted by node ID. */
  states(): PeerState[] {
    return [...this.#links.values()]
      .map(({ nodeId, address, isUp, isDead, remote }) => ({
        nodeId,
        address,
        isUp,
        isDead,
        remote,
      }))
      .sort((a, b) => a.nodeId - b.nodeId)
  }

  /** Returns a function that removes the listener. */
  onDead(listener: DeathListener): () => void {
    return add(this.#deathListeners, listener)
  }

  /** Calls the listener when a connection is established. */
  onUp(listener: (remote: RemoteNode) => void): () => void {
    return add(this.#upListeners, listener)
  }

  /** Calls the listener when a connection is lost, for any reason. */
  onDown(listener: (nodeId: number) => void): () => void {
    return add(this.#downListeners, listener)
  }

  /**
   * Called when a node has contacted this one, so that a broken link reconnects immediately. If the
   * caller is not the process that the link is connected to, that process is probed: it may have
   * died without closing its connections, as after a power loss.
   */
  heardFrom({ nodeId, incarnationId }: RemoteNode): void {
    const link = this.#links.get(nodeId)
    if (link === undefined) return
    link.callerId = incarnationId
    if (!link.isUp) link.reconnectNow()
    else if (link.remote?.incarnationId !== incarnationId) link.suspect(incarnationId)
  }

  /**
   * Returns the reason to reject a process that uses another live process's node ID, or undefined
   * to accept it. It is accepted once the other process has ended.
   */
  rejectionReason({ nodeId, incarnationId }: RemoteNode): string | undefined {
    const duplicate = this.#duplicates.get(incarnationId)
    if (duplicate === undefined) return undefined
    if (duplicate.untilMs > this.#deps.clock.monotonicMs()) {
      this.#links.get(nodeId)?.suspect(incarnationId)
      return duplicate.reason
    }
    this.#duplicates.delete(incarnationId)
    return undefined
  }

  /** The reason why another node recently rejected this one, if any. */
  get lastRejection(): string | undefined {
    const { reason = undefined, atMs = 0 } = this.#rejection ?? {}
    return this.#deps.clock.monotonicMs() - atMs > REJECTED_FOR_MS ? undefined : reason
  }

  /** Calls the listener when a duplicate process is rejected, so that its streams can be closed. */
  onDuplicate(listener: (incarnationId: string) => void): () => void {
    return add(this.#duplicateListeners, listener)
  }

  /** Records a message from the node. `leads` is true if it claims to lead the quorum. */
  heard(nodeId: number, leads: boolean): void {
    if (leads) this.#lastLeaderId = nodeId
    this.#links.get(nodeId)?.heard()
  }

  /**
   * Returns a map from the previous quorum leader's ID to the time in milliseconds for which it has
   * been unreachable, or an empty map. The voters that elected the new leader have not heard from
   * it either. Other silent nodes are omitted, because the previous leader may have renewed their
   * leases (see lease.ts).
   */
  silentFor(): Map<number, number> {
    const silent = new Map<number, number>()
    const link = this.#links.get(this.#lastLeaderId)
    const silentForMs = link?.silentForMs(this.#deps.clock.monotonicMs())
    if (silentForMs !== undefined) silent.set(this.#lastLeaderId, silentForMs)
    return silent
  }

  /** Probes a node that another node has reported dead. */
  suspect(nodeId: number): void {
    this.#links.get(nodeId)?.suspect()
  }

  close(): void {
    this.#isClosed = true
    this.reports.close()
    for (const link of this.#links.values()) link.close()
    this.#links.clear()
  }

  async #call(
    nodeId: number,
    method: string,
    request: Uint8Array,
    timeoutMs: number,
  ): Promise<Buffer> {
    const link = this.#links.get(nodeId)
    if (link === undefined) throw unknownNode(nodeId)
    const { clock } = this.#deps
    const startedMs = clock.monotonicMs()
    try {
      return await link.call(method, request, timeoutMs)
    } catch (error) {
      if (error instanceof RpcError) this.probe.failed(method, nodeId, error.code)
      throw error
    } finally {
      this.probe.finished(method, nodeId, (clock.monotonicMs() - startedMs) / 1000)
    }
  }

  #stream(nodeId: number, method: string, handler: RpcStreamHandler): RpcStream {
    const link = this.#links.get(nodeId)
    if (link !== undefined) {
      return link.stream(method, {
        onMessage: (message) => {
          link.receivedBytes += message.length
          handler.onMessage(message)
        },
        onDrain: () => handler.onDrain(),
        onClose: (error) => {
          if (error !== undefined) this.probe.failed(method, nodeId, error.code)
          handler.onClose(error)
        },
      })
    }
    const error = unknownNode(nodeId)
    this.#deps.clock.soon(() => handler.onClose(error))
    return { remote: `node ${nodeId}`, send: () => false, end() {}, cancel() {} }
  }

  #onDuplicate({ nodeId, address: { host, port } }: PeerLink, callerId: string): void {
    const rejection = `node ${nodeId} is already running at ${host}:${port}: choose another node.id`
    const untilMs = this.#deps.clock.monotonicMs() + DUPLICATE_FOR_MS
    const isFirstReport = !this.#duplicates.has(callerId)
    this.#duplicates.set(callerId, { reason: rejection, untilMs })
    if (isFirstReport) for (const run of [...this.#duplicateListeners]) run(callerId)
    const reason =
      `a second process connected as node ${nodeId}, which is already running at ` +
      `${host}:${port}: change the node.id of one of them`
    this.#duplicateWarnings.warn(nodeId, {
      ...DUPLICATE_ID,
      reason,
      address: `${host}:${port}`,
    })
  }

  #listen(): LinkEvents {
    const { logger, self } = this.#deps
    return {
      onUp: (link, remote) => {
        this.reports.onUp(link)
        this.#warnings.forget(link.nodeId)
        if (this.#rejection?.by === link.nodeId) this.#rejection = undefined
        logger.info('Connected to a node', {
          event: 'peer.connected',
          peer: link.nodeId,
          version: remote.softwareVersion,
        })
        const mismatch = voterMismatch(self, remote, true)
        if (mismatch !== undefined)
          logger.info('Nodes have different voter lists', {
            event: 'peer.voters_differ',
            reason: mismatch,
          })
        for (const run of [...this.#upListeners]) run(remote)
      },
      onDown: (link, error) => {
        this.reports.onChange()
        const isOrdinary = error === undefined || error.code === 'cancelled'
        const reason = isOrdinary ? 'the remote node closed the connection' : error.message
        logger.info('Lost the connection to a node', {
          event: 'peer.disconnected',
          peer: link.nodeId,
          reason,
        })
        for (const run of [...this.#downListeners]) run(link.nodeId)
      },
      onDead: (link, incarnationId, isFirstReport) => {
        if (isFirstReport && link.remote === undefined) {
          logger.info('A node is not accepting connections yet', {
            event: 'peer.not_listening',
            peer: link.nodeId,
          })
        } else if (isFirstReport) {
          const level = this.isLeaving || this.isFenced(link.nodeId) ? 'info' : 'warn'
          logger[level]('The process of another node has exited', {
            event: 'peer.process_exited',
            peer: link.nodeId,
          })
        }
        for (const run of [...this.#deathListeners]) run(link.nodeId, incarnationId)
      },
      onDuplicate: (link, callerId) => this.#onDuplicate(link, callerId),
      onReport: (remote, report) => this.reports.onMessage(remote, report),
      isRunning: (nodeId) => this.reports.isRunning(nodeId),
      onFailing: (link, { code, message }) => {
        // 'cancelled' means that this side timed out.
        const reason =
          code === 'cancelled' ? `node ${link.nodeId} did not respond in time` : message
        const { host, port } = link.address
        const kind = code === 'denied' ? REJECTED : UNREACHABLE
        if (code === 'denied') {
          this.#rejection = {
            by: link.nodeId,
            reason: reason,
            atMs: this.#deps.clock.monotonicMs(),
          }
        }
        this.#warnings.warn(link.nodeId, { ...kind, reason, address: `${host}:${port}` })
      },
    }
  }
}

function add<T>(listeners: Set<T>, listener: T): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

function unknownNode(nodeId: number): RpcError {
  return new RpcError('unavailable', `the address of node ${nodeId} is unknown`)
}
