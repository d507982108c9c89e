/**
 * Tracks the liveness of all other nodes. There is always a link to each node, even an idle one, so
 * that every node notices a death immediately.
 */
import { hostPort } from '../../base/address.ts'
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
import { type RemoteNode, type SelfIdentity, voterDispute } from './hello.ts'
import { type LinkEvents, type PeerAddress, PeerLink } from './link.ts'
import { REFUSED, RefusalLog, TWIN, UNREACHABLE } from './refusal-log.ts'
import { RpcProbe } from './rpc-probe.ts'

export interface PeersDeps {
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
 * `incarnationId` names the process that died, if a newer one has responded. It is undefined if
 * nothing listens at the node's address; that notification repeats every second.
 */
export type DeathListener = (nodeId: number, incarnationId: string | undefined) => void

/** How long a duplicate process is rejected. It retries sooner, and is rechecked each time. */
const TWIN_FOR_MS = 2500
/** Nodes retry within a second, so a rejection older than this no longer applies. */
const REFUSED_FOR_MS = 5000

interface Refused {
  readonly sentence: string
  readonly untilMs: number
}

export class Peers {
  readonly probe = new RpcProbe()
  /** Set during shutdown, when losing other nodes (as after Ctrl-C) needs no warning. */
  isLeaving = false
  /** Whether the node is already fenced, which most likely means that it was stopped. */
  isFenced: (nodeId: number) => boolean = () => false
  readonly #deps: PeersDeps
  readonly #links = new Map<number, PeerLink>()
  readonly #deathListeners = new Set<DeathListener>()
  readonly #upListeners = new Set<(remote: RemoteNode) => void>()
  readonly #downListeners = new Set<(nodeId: number) => void>()
  readonly #refusals: RefusalLog
  readonly #twins: RefusalLog
  /** Callers whose node ID is in use by another live process, by incarnation ID. */
  readonly #seconds = new Map<string, Refused>()
  readonly #twinListeners = new Set<(incarnationId: string) => void>()
  #refused: { readonly by: number; readonly sentence: string; readonly atMs: number } | undefined
  readonly #events: LinkEvents
  #lastLeaderId = -1
  #isClosed = false

  constructor(deps: PeersDeps) {
    this.#deps = deps
    this.#refusals = new RefusalLog(deps)
    this.#twins = new RefusalLog(deps)
    this.#events = this.#listen()
  }

  /** Replaces the set of nodes to connect to. */
  setNodes(addresses: ReadonlyMap<number, PeerAddress>): void {
    if (this.#isClosed) return
    for (const [nodeId, link] of [...this.#links]) {
      const address = addresses.get(nodeId)
      if (address?.host === link.address.host && address.port === link.address.port) continue
      this.#links.delete(nodeId)
      link.close()
      if (link.remote !== undefined) for (const run of this.#downListeners) run(nodeId)
    }
    for (const [id, { host, port }] of addresses) {
      if (id === this.#deps.self.nodeId || this.#links.has(id)) continue
      this.#links.set(id, new PeerLink(this.#deps, { id, host, port }, this.#events))
    }
  }

  /**
   * Returns a reusable handle for streams and calls to one node. The handshake is transparent to
   * the caller. They fail immediately with 'unavailable' while the node is known to be down.
   */
  peer(nodeId: number): RpcPeer {
    assert(nodeId !== this.#deps.self.nodeId, 'a node does not call itself')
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

  /** If false, opening a stream would fail immediately. */
  isOpen(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isOpen === true
  }

  isDead(nodeId: number): boolean {
    return this.#links.get(nodeId)?.isRefusing === true
  }

  /**
   * Whether several nodes are alive but this node can call none of them. The fault is then more
   * likely in this node's outbound connectivity than in all of their addresses.
   */
  get isCutOff(): boolean {
    const links = [...this.#links.values()]
    return links.length > 1 && links.every(({ isAstray }) => isAstray)
  }

  /** Returns the node's address if nothing listens there. */
  deadAddress(nodeId: number): string | undefined {
    const link = this.#links.get(nodeId)
    return link?.isRefusing === true ? hostPort(link.address) : undefined
  }

  /** Sorted by node ID. */
  states(): PeerState[] {
    return [...this.#links.values()]
      .map(({ nodeId, address, isUp, isRefusing, remote }) => {
        return { nodeId, address, isUp, isDead: isRefusing, remote }
      })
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
   * Called when a node has contacted us, so reconnecting is worthwhile. If a different process
   * answered our last call, that one may have vanished silently, as after a power loss.
   */
  heardFrom({ nodeId, incarnationId }: RemoteNode): void {
    const link = this.#links.get(nodeId)
    if (link?.isUp !== true) link?.nudge()
    else if (link.remote?.incarnationId !== incarnationId) link.suspect(incarnationId)
  }

  /**
   * Returns the reason to reject a process that uses another live process's node ID, or undefined
   * to accept it. It is accepted once the other process has ended.
   */
  refusalOf({ nodeId, incarnationId }: RemoteNode): string | undefined {
    const twin = this.#seconds.get(incarnationId)
    if (twin === undefined) return undefined
    if (twin.untilMs > this.#deps.clock.monotonicMs()) {
      this.#links.get(nodeId)?.suspect(incarnationId)
      return twin.sentence
    }
    this.#seconds.delete(incarnationId)
    return undefined
  }

  /** The reason why another node recently rejected this one, if any. */
  get ownRefusal(): string | undefined {
    const { sentence = undefined, atMs = 0 } = this.#refused ?? {}
    return this.#deps.clock.monotonicMs() - atMs > REFUSED_FOR_MS ? undefined : sentence
  }

  /** Calls the listener when a duplicate process is rejected, so that its streams can be closed. */
  onTwin(listener: (incarnationId: string) => void): () => void {
    return add(this.#twinListeners, listener)
  }

  /** Records a message from the node. `leads` is true if it claims to lead the quorum. */
  heard(nodeId: number, leads: boolean): void {
    if (leads) this.#lastLeaderId = nodeId
    this.#links.get(nodeId)?.heard()
  }

  /**
   * Returns how long the last quorum leader has been silent, if it is unreachable. A quorum that
   * elected a successor has not heard from it either. Other nodes are not reported: the last leader
   * may have heard from them, and their leases rely on that (see lease.ts).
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
      this.probe.answered(method, nodeId, (clock.monotonicMs() - startedMs) / 1000)
    }
  }

  #stream(nodeId: number, method: string, handler: RpcStreamHandler): RpcStream {
    const link = this.#links.get(nodeId)
    if (link !== undefined) {
      return link.stream(method, {
        onMessage: (message) => handler.onMessage(message),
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

  #listen(): LinkEvents {
    const { logger, self } = this.#deps
    return {
      onUp: (link, remote) => {
        this.#refusals.forget(link.nodeId)
        if (this.#refused?.by === link.nodeId) this.#refused = undefined
        logger.info('connected with a node', { peer: link.nodeId, version: remote.softwareVersion })
        const dispute = voterDispute(self, remote, true)
        if (dispute !== undefined) logger.info('the lists of voters differ', { reason: dispute })
        for (const run of [...this.#upListeners]) run(remote)
      },
      onDown: (link, error) => {
        const isOrdinary = error === undefined || error.code === 'cancelled'
        const reason = isOrdinary ? 'it ended the connection' : error.message
        logger.info('the connection with a node broke', { peer: link.nodeId, reason })
        for (const run of [...this.#downListeners]) run(link.nodeId)
      },
      onDead: (link, incarnationId, isNews) => {
        if (isNews && link.remote === undefined) {
          logger.info('nothing listens yet where a node should be', { peer: link.nodeId })
        } else if (isNews) {
          const level = this.isLeaving || this.isFenced(link.nodeId) ? 'info' : 'warn'
          logger[level]('the process of a node has ended', { peer: link.nodeId })
        }
        for (const run of [...this.#deathListeners]) run(link.nodeId, incarnationId)
      },
      onTwin: ({ nodeId, address: { host, port } }, callerId) => {
        const sentence = `node ${nodeId} runs at ${host}:${port} already: give this one a node.id of its own`
        const untilMs = this.#deps.clock.monotonicMs() + TWIN_FOR_MS
        const isNews = !this.#seconds.has(callerId)
        this.#seconds.set(callerId, { sentence, untilMs })
        if (isNews) for (const run of [...this.#twinListeners]) run(callerId)
        const reason =
          `a process that is not the one at ${host}:${port} called as node ${nodeId} too: ` +
          'change the node.id of one of them'
        this.#twins.say(nodeId, { message: TWIN, reason, address: `${host}:${port}` })
      },
      onAstray: ({ nodeId, address }) => {
        const place = hostPort(address)
        const reason = `node ${nodeId} lives, but ${nothingListens(place)}`
        this.#refusals.say(nodeId, { message: UNREACHABLE, reason, address: place })
      },
      onFailing: (link, { code, message }) => {
        // 'cancelled' means that this side timed out.
        const reason = code === 'cancelled' ? `node ${link.nodeId} does not answer` : message
        const { host, port } = link.address
        const event = code === 'denied' ? REFUSED : UNREACHABLE
        if (code === 'denied') {
          this.#refused = {
            by: link.nodeId,
            sentence: reason,
            atMs: this.#deps.clock.monotonicMs(),
          }
        }
        this.#refusals.say(link.nodeId, { message: event, reason, address: `${host}:${port}` })
      },
    }
  }
}

function add<T>(listeners: Set<T>, listener: T): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

/** The error message for a node that is alive but unreachable at its address. */
export function nothingListens(place: string): string {
  return (
    `nothing listens at ${place}, where other nodes call it: correct its address in ` +
    'controller.quorum.voters, or in its listeners, or open the port'
  )
}

function unknownNode(nodeId: number): RpcError {
  return new RpcError('unavailable', `node ${nodeId} is not known here`)
}
