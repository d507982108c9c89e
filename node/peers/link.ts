/**
 * The connection to one other node, with failure detection. One stream, the pulse, shows that
 * the node is alive. When the pulse breaks, the link reconnects immediately on a new channel, to
 * bypass the transport's backoff.
 *
 * A response from a newer incarnation proves that the process has died. So does a refused
 * connection, once no node is in contact with the process; until then, a firewall or a wrong
 * address explains it. A timeout proves nothing. If an unknown process calls, the link also tries
 * the address that this process has registered, as after a replacement.
 */

import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { LinkCause } from '../../base/rpc.ts'
import {
  type Rpc,
  RpcError,
  type RpcPeer,
  type RpcStream,
  type RpcStreamHandler,
} from '../../base/rpc.ts'
import { FIRST_MESSAGE_MS, KEEP_ALIVE_MS, SENDING_FOR_MS } from '../../base/timings.ts'
import { CLUSTER_PULSE } from '../../proto/methods.ts'
import { openWithHandshake } from './handshake.ts'
import type { RemoteNode, SelfIdentity } from './hello.ts'

export interface PeerAddress {
  readonly host: string
  readonly port: number
}

export const isSameAddress = (one: PeerAddress | undefined, other: PeerAddress): boolean =>
  one?.host === other.host && one.port === other.port

export interface LinkDeps {
  readonly clock: Clock
  readonly rpc: Rpc
  readonly self: SelfIdentity
  /** Returns the address of this process, if it is the node's registered one. */
  readonly registeredAddress?: (nodeId: number, incarnationId: string) => PeerAddress | undefined
}

export interface LinkEvents {
  onUp(link: PeerLink, remote: RemoteNode): void
  onDown(link: PeerLink, error: RpcError | undefined): void
  /**
   * Called when the node's process is known to be dead. `incarnationId` identifies that process if
   * a newer one has responded, and is undefined if nothing listens at the address. `isFirstReport`
   * is false for repeated notifications.
   */
  onDead(link: PeerLink, incarnationId: string | undefined, isFirstReport: boolean): void
  /** Two live processes have this node ID: the one at its address, and the caller `callerId`. */
  onDuplicate(link: PeerLink, callerId: string): void
  /** One side rejected the other, or connection attempts have been failing for a while. */
  onFailing(link: PeerLink, error: RpcError): void
  onReport(remote: RemoteNode, report: Buffer): void
  /** See `LinkReports.isRunning`. */
  isRunning(nodeId: number): boolean
}

/** Timeout for the response to our hello. */
const HELLO_WITHIN_MS = 1000
/** Handshakes can take this much longer on overloaded machines. */
const HELLO_EXTENSION_MS_MAX = 8000
/** Retry delays. The first is short, because a dying process closes its sockets in any order. */
const RETRY_AFTER_MS: readonly number[] = [10, 25, 50, 100, 200, 400, 1000]
const BRIEF_MS = 100
const RETRY_DENIED_AFTER_MS = 1000
/** How long a connection is silent, at least and at most, before the transport closes it. */
const SILENT_BEFORE_DOWN_MS_MIN = KEEP_ALIVE_MS
const SILENT_BEFORE_DOWN_MS_MAX = 2.5 * KEEP_ALIVE_MS
const OFTEN_MS = 500
/** How long a node must be unreachable before that is logged. */
const WAIT_LIMIT_MS = 3000
/** Death notifications repeat at this interval, for listeners that ignored the earlier ones. */
const DEAD_AGAIN_AFTER_MS = 1000

/** Replication uses separate connections, so that heartbeats never queue behind records. */
type Lane = 'control' | 'bulk'

const laneOf = (method: string): Lane => (method.startsWith('replication/') ? 'bulk' : 'control')

export class PeerLink {
  readonly nodeId: number
  readonly configured: PeerAddress
  /** The address at which the node responded last, or else the configured one. */
  address: PeerAddress
  /** The incarnation ID of the process that called this node last. */
  callerId: string | undefined
  /** The process that responded last. */
  remote: RemoteNode | undefined
  isUp = false
  /** Whether the last connection attempt proved that the process has died. */
  isDead = false
  /** The total size of the messages on the streams that this node has opened. */
  receivedBytes = 0
  readonly #deps: LinkDeps
  readonly #events: LinkEvents
  readonly #channels = new Map<Lane, RpcPeer>()
  #pulse: RpcStream | undefined
  #probe: RpcPeer | undefined
  /** Set while the registered address is tried, after `address` has failed with `error`. */
  #detour: { readonly address: PeerAddress; readonly error: RpcError | undefined } | undefined
  #timer: Timer | undefined
  #attempts = 0
  /** Why the last attempt failed, if one has since the link was up. */
  #cause: LinkCause | undefined
  readonly #extension = new Backoff(HELLO_WITHIN_MS, HELLO_EXTENSION_MS_MAX)
  #attemptAtMs = 0
  #upAtMs = 0
  #downAtMs = 0
  /** Arrival times of the last two messages. */
  #heardAtMs = 0
  #heardBeforeMs = Number.NEGATIVE_INFINITY
  #isDeathReported = false
  #deathReportedAtMs = 0
  #isClosed = false

  constructor(deps: LinkDeps, node: PeerAddress & { readonly id: number }, events: LinkEvents) {
    this.#deps = deps
    this.#events = events
    this.nodeId = node.id
    this.configured = { host: node.host, port: node.port }
    this.address = this.configured
    this.#downAtMs = deps.clock.monotonicMs()
    this.#connect()
  }

  /** While this is false, streams and calls fail immediately instead of waiting for a response. */
  get isOpen(): boolean {
    return this.#pulse !== undefined
  }

  /**
   * Why the node cannot be called. A host that accepts the first attempt to reconnect has a paused
   * process, which is no failure of the link.
   */
  get failure(): LinkCause | undefined {
    if (this.isUp) return undefined
    return this.#cause ?? (this.#isReached ? undefined : 'timeout')
  }

  /** Whether a recent message arrived after the link went down, or may still be on its way. */
  get isStillSending(): boolean {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#downAtMs < FIRST_MESSAGE_MS) return true
    return this.#heardAtMs > Math.max(this.#downAtMs, nowMs - SENDING_FOR_MS)
  }

  get #isReached(): boolean {
    return this.#channels.get('control')?.isReached === true
  }

  /** Sends a report on the pulse, if the link is up. */
  report(report: Buffer): void {
    if (this.isUp) this.#pulse?.send(report)
  }

  stream(method: string, handler: RpcStreamHandler): RpcStream {
    if (!this.isOpen) return this.#unreachable(handler)
    const { self } = this.#deps
    return openWithHandshake(this.#channel(method), method, {
      self,
      toNodeId: this.nodeId,
      handler,
    })
  }

  call(method: string, request: Uint8Array, timeoutMs: number): Promise<Buffer> {
    if (!this.isOpen) return Promise.reject(this.#unavailable())
    return this.#channel(method).call(method, request, timeoutMs)
  }

  /** Reconnects immediately, because the node is likely to be reachable now. */
  reconnectNow(): void {
    if (this.isOpen || this.#isClosed) return
    this.#timer?.cancel()
    this.#connect()
  }

  /** Like `reconnectNow`, but also replaces an attempt whose packets have been lost. */
  restartAttempt(): void {
    const isOld = this.#deps.clock.monotonicMs() - this.#attemptAtMs > BRIEF_MS
    if (this.isUp || this.#isReached || !isOld) return
    this.#pulse = undefined
    this.#dropChannels()
    this.reconnectNow()
  }

  /** Repeats a refused attempt, because another refusal may now prove a death. */
  recheckRefusal(): void {
    if (this.#cause === 'refused' && !this.isDead) this.reconnectNow()
  }

  /** Records that a message arrived from the node, on a stream that either side has opened. */
  heard(): void {
    this.#heardBeforeMs = this.#heardAtMs
    this.#heardAtMs = this.#deps.clock.monotonicMs()
  }

  /**
   * Estimates how long the node has been silent. Returns undefined if it is connected or was never
   * reached. For a node that sends frequently, such as the quorum leader, the silence starts at its
   * last message. For other nodes it is estimated from when the connection was closed.
   */
  silentForMs(nowMs: number): number | undefined {
    if (this.isUp || this.remote === undefined) return undefined
    const sinceMessageMs = nowMs - this.#heardAtMs
    const sentOften = this.#heardAtMs - this.#heardBeforeMs < OFTEN_MS
    const silentBeforeMs = sentOften ? SILENT_BEFORE_DOWN_MS_MAX : SILENT_BEFORE_DOWN_MS_MIN
    return Math.min(sinceMessageMs, nowMs - this.#downAtMs + silentBeforeMs)
  }

  /**
   * Opens a new connection to check a node that appears connected but may be dead. `callerId` is
   * the incarnation ID of another process that has called with the same node ID. If the known
   * process still responds, two processes are using that node ID.
   */
  suspect(callerId?: string): void {
    if (!this.isUp) this.reconnectNow()
    if (!this.isUp || this.#isClosed || this.#probe !== undefined) return
    const { clock, rpc, self } = this.#deps
    const channel = rpc.peer(this.address)
    const timer = clock.after(HELLO_WITHIN_MS, () => channel.close())
    this.#probe = channel
    const finish = () => {
      timer.cancel()
      if (this.#probe === channel) this.#probe = undefined
      channel.close()
    }
    openWithHandshake(channel, CLUSTER_PULSE, {
      self,
      toNodeId: this.nodeId,
      handler: {
        onMessage() {},
        onDrain() {},
        onClose: (error) => {
          finish()
          if (error?.code === 'refused') this.#pulse?.cancel()
        },
      },
      onHandshake: ({ incarnationId }) => {
        finish()
        if (incarnationId !== this.remote?.incarnationId) this.#pulse?.cancel()
        else if (callerId !== undefined && callerId !== incarnationId) {
          this.#events.onDuplicate(this, callerId)
        }
      },
    })
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.isUp = false
    this.#timer?.cancel()
    this.#probe?.close()
    this.#pulse = undefined
    this.#dropChannels()
  }

  #connect(): void {
    assert(
      !this.#isClosed && this.#pulse === undefined,
      'only one connection attempt may be in progress',
    )
    this.#attemptAtMs = this.#deps.clock.monotonicMs()
    this.#timer = this.#deps.clock.after(HELLO_WITHIN_MS, () => this.#onHelloLate())
    const pulse = openWithHandshake(this.#channel(CLUSTER_PULSE), CLUSTER_PULSE, {
      self: this.#deps.self,
      toNodeId: this.nodeId,
      handler: {
        onMessage: (report) => {
          if (this.#pulse === pulse) this.#events.onReport(this.remote!, report)
        },
        onDrain() {},
        onClose: (error) => {
          if (this.#pulse === pulse) this.#onDisconnected(error)
        },
      },
      onHandshake: (remote) => {
        if (this.#pulse === pulse) this.#onConnected(remote)
      },
    })
    this.#pulse = pulse
  }

  /**
   * A node that has accepted the connection is slow, and gets more time after each miss. Without a
   * connection, a new attempt notices the end of a network partition sooner.
   */
  #onHelloLate(): void {
    const cancel = () => this.#pulse?.cancel()
    if (!this.#isReached) cancel()
    else this.#timer = this.#deps.clock.after(this.#extension.next(), cancel)
  }

  #onConnected(remote: RemoteNode): void {
    this.#timer?.cancel()
    this.address = this.#detour?.address ?? this.address
    this.#detour = undefined
    const before = this.remote
    this.remote = remote
    this.isUp = true
    this.heard()
    this.#upAtMs = this.#heardAtMs
    this.isDead = false
    this.#cause = undefined
    if (before !== undefined && before.incarnationId !== remote.incarnationId) {
      this.#events.onDead(this, before.incarnationId, !this.#isDeathReported)
    }
    this.#isDeathReported = false
    this.#events.onUp(this, remote)
  }

  #onDisconnected(error: RpcError | undefined): void {
    if (this.#isClosed) return
    this.#timer?.cancel()
    this.#pulse = undefined
    this.#dropChannels()
    const wasUp = this.isUp
    this.isUp = false
    if (wasUp) {
      this.#downAtMs = this.#deps.clock.monotonicMs()
      const isBrief = this.#downAtMs - this.#upAtMs < BRIEF_MS
      if (!isBrief) this.#attempts = 0
      if (this.#downAtMs - this.#upAtMs > HELLO_EXTENSION_MS_MAX) this.#extension.reset()
      this.#events.onDown(this, error)
      // A listener may have closed the link.
      if (this.#isClosed || this.isOpen) return
      // Back off from a node that disconnects right after connecting.
      if (!isBrief) {
        this.#connect()
        return
      }
    }
    const detour = this.#detour
    const address = detour === undefined ? this.#addressOfCaller() : undefined
    this.#detour = address && { address, error }
    if (address !== undefined) this.#connect()
    else this.#failed(detour === undefined ? error : detour.error)
  }

  /** A process that has responded at `address` stays there, so it is not looked for elsewhere. */
  #addressOfCaller(): PeerAddress | undefined {
    const { callerId } = this
    if (callerId === undefined || callerId === this.remote?.incarnationId) return undefined
    const address = this.#deps.registeredAddress?.(this.nodeId, callerId)
    return isSameAddress(address, this.address) ? undefined : address
  }

  #failed(error: RpcError | undefined): void {
    const { clock } = this.#deps
    this.#cause = error?.linkCause ?? 'timeout'
    this.isDead = this.#cause === 'refused' && !this.#events.isRunning(this.nodeId)
    const isDenied = error?.code === 'denied'
    const step = Math.min(this.#attempts++, RETRY_AFTER_MS.length - 1)
    const retryAfterMs = isDenied ? RETRY_DENIED_AFTER_MS : RETRY_AFTER_MS[step]!
    this.#timer = clock.after(retryAfterMs, () => this.#connect())
    const nowMs = clock.monotonicMs()
    const isFailing = isDenied || (!this.isDead && nowMs - this.#downAtMs > WAIT_LIMIT_MS)
    if (isFailing && error !== undefined) this.#events.onFailing(this, error)
    if (!this.isDead) return
    if (this.#isDeathReported && nowMs - this.#deathReportedAtMs < DEAD_AGAIN_AFTER_MS) return
    const isFirstReport = !this.#isDeathReported
    this.#isDeathReported = true
    this.#deathReportedAtMs = nowMs
    this.#events.onDead(this, undefined, isFirstReport)
  }

  #channel(method: string): RpcPeer {
    const lane = laneOf(method)
    let channel = this.#channels.get(lane)
    if (channel === undefined) {
      channel = this.#deps.rpc.peer(this.#detour?.address ?? this.address)
      this.#channels.set(lane, channel)
    }
    return channel
  }

  #dropChannels(): void {
    const channels = [...this.#channels.values()]
    this.#channels.clear()
    for (const channel of channels) channel.close()
  }

  #unreachable(handler: RpcStreamHandler): RpcStream {
    const error = this.#unavailable()
    this.#deps.clock.soon(() => handler.onClose(error))
    return { remote: error.message, send: () => false, end() {}, cancel() {} }
  }

  #unavailable(): RpcError {
    const { host, port } = this.address
    return new RpcError('unavailable', `node ${this.nodeId} at ${host}:${port} is unreachable`)
  }
}
