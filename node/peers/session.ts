/**
 * The broker's session with the controller. The broker registers, then sends heartbeats to
 * whichever node is the controller, and learns whether it is fenced and when it may shut down. A
 * heartbeat does not wait for the previous response, so a slow response cannot get the broker
 * fenced.
 */

import { assert } from '../../base/assert.ts'
import { type Clock, delay, type Timer } from '../../base/clock.ts'
import { isShortage, UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { RpcStream } from '../../base/rpc.ts'
import { ELECTION_MS, SESSION_MS } from '../../base/timings.ts'
import {
  BROKER_ID_NOT_REGISTERED,
  DUPLICATE_BROKER_REGISTRATION,
  errorName,
  INCONSISTENT_CLUSTER_ID,
  NONE,
  STALE_BROKER_EPOCH,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import type {
  BrokerRegistrationRequest,
  BrokerRegistrationResponse,
} from '../../base/wire/messages/62-broker-registration.ts'
import { brokerRegistration } from '../../kafka/api/62-broker-registration.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { Controller } from '../../kafka/metadata/controller/controller.ts'
import type { NodeDelays } from '../../kafka/metadata/fitness/slowness.ts'
import { type MetadataQuorum, NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { ProtocolError, sessionRequest, sessionResponse } from '../../proto/codecs.ts'
import type { Heartbeat, HeartbeatResult } from '../../proto/generated/messages.ts'
import { CLUSTER_SESSION } from '../../proto/methods.ts'
import type { ClusterTime } from './cluster-time.ts'
import { ForwardFailure } from './controller-client.ts'
import type { SelfIdentity } from './hello.ts'
import { Lease } from './lease.ts'
import type { Peers } from './peers.ts'
import { delaysMessage, heartbeatRequest, heartbeatResponseOf } from './session-service.ts'

export interface BrokerSessionDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly self: SelfIdentity
  readonly peers: Pick<Peers, 'peer' | 'isOpen'>
  readonly quorum: Pick<MetadataQuorum, 'image' | 'leaderId' | 'nextOffset'>
  /** The active controller, which handles the registration. */
  readonly controller: ControllerPort
  /** The local controller, which handles heartbeats while this node leads. */
  readonly local: Pick<Controller, 'heartbeat'>
  /** Builds the request for each registration. */
  registration(): BrokerRegistrationRequest
  /** Returns the delays that this node has measured. */
  delays?(): NodeDelays | undefined
  readonly time: ClusterTime
  readonly heartbeatMs: number
  /** `broker.session.timeout.ms`: a broker that is silent for this long is fenced. */
  readonly sessionTimeoutMs?: number
  /** Confirms with a majority that this node still leads the quorum; see `SessionServiceDeps`. */
  isConfirmed(canWait: boolean): Promise<boolean>
  /** Whether this node is the only voter, and so cannot be replaced as the controller. */
  isAlone(): boolean
  /** The minimum time without a leader before the quorum elects a new one. */
  readonly electionTimeoutMs?: number
  /** How long `start` tries to register. */
  readonly registrationTimeoutMs: number
  /** Fault injection in simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
}

/** Heartbeat interval while the broker waits to be unfenced or to shut down. */
const URGENT_HEARTBEAT_MS = 25
const REGISTER_AGAIN_AFTER_MS = 50
/** Limits after which a stream without responses is reopened. */
const UNANSWERED_MAX = 20
const UNANSWERED_FOR_MS_MAX = 2000
const HEARTBEATS_PER_LEASE = 4
/** A heartbeat this late means that the process was paused, not merely busy. */
const PAUSE_THRESHOLD_MS = 1000

export class BrokerSession {
  brokerEpoch = -1
  isFenced = true
  /** As another node has last reported it as the controller. */
  isDemoted = false
  readonly lease: Lease
  /** This node's `broker.session.timeout.ms`. */
  readonly timeoutMs: number
  /** The heartbeat interval for the present lease. */
  #heartbeatMs: number
  readonly #deps: BrokerSessionDeps
  readonly #waiters = new Set<() => void>()
  #wantsFence = true
  #wantsShutdown = false
  #mayShutDown = false
  #isRegistering = false
  #isClosed = false
  /** Counts heartbeats across all streams. It advances only while the event loop runs. */
  #progress = 0
  /** Responses up to this sequence number belong to an earlier registration. */
  #sequenceBefore = 0
  #timer: Timer | undefined
  /** When the next heartbeat is due. */
  #dueMs = Number.POSITIVE_INFINITY
  /** When the first heartbeat since the last successful response was due. */
  #unansweredSinceMs: number | undefined
  #connection: Connection | undefined

  constructor(deps: BrokerSessionDeps) {
    this.#deps = deps
    const appliedOffset = () => deps.quorum.image.offset
    this.timeoutMs = deps.sessionTimeoutMs ?? SESSION_MS
    this.#heartbeatMs = deps.heartbeatMs
    this.lease = new Lease(deps.clock, this.timeoutMs, appliedOffset)
  }

  get unansweredForMs(): number {
    const nowMs = this.#deps.clock.monotonicMs()
    return nowMs - (this.#unansweredSinceMs ?? nowMs)
  }

  /**
   * Resolves when the broker is registered. It stays fenced until `ready` is called and the
   * controller agrees. Throws UserError for problems that an operator must fix.
   */
  async start(): Promise<void> {
    await this.#register(this.#deps.clock.monotonicMs() + this.#deps.registrationTimeoutMs)
    this.#sendHeartbeat()
  }

  /** Asks the controller to unfence the broker. */
  ready(): void {
    this.#wantsFence = false
    this.nudge()
  }

  /** Resolves when the controller has unfenced the broker, or the session is closed. */
  whenUnfenced(): Promise<void> {
    return this.#when(() => !this.isFenced || this.#isClosed)
  }

  /**
   * Requests a controlled shutdown. Returns true once the controller has moved all leadership away,
   * or false on a timeout.
   */
  async shutDown(timeoutMs: number): Promise<boolean> {
    this.#wantsShutdown = true
    this.nudge()
    const timer = this.#deps.clock.after(timeoutMs, () => this.close())
    await this.#when(() => this.#mayShutDown || this.#isClosed)
    timer.cancel()
    return this.#mayShutDown
  }

  /** Sends a heartbeat immediately, because the broker's state or the controller has changed. */
  nudge(): void {
    if (this.#timer === undefined || this.#isClosed) return
    this.#timer.cancel()
    this.#timer = this.#deps.clock.after(0, () => this.#sendHeartbeat())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#dropConnection()
    this.#changed()
  }

  async #register(deadlineMs: number): Promise<void> {
    const { clock, logger, controller } = this.#deps
    this.#isRegistering = true
    let before = ''
    while (!this.#isClosed) {
      const { clusterId } = this.#deps.quorum.image
      // The first controller writes the cluster ID in the first metadata record.
      const isBootstrapped = clusterId !== undefined
      const reason = isBootstrapped
        ? await this.#tryRegister(controller)
        : 'the cluster has no ID yet'
      if (reason === undefined) break
      if (reason !== before)
        logger.info('Waiting to register with the controller', {
          event: 'broker.registration_pending',
          reason,
        })
      before = reason
      if (clock.monotonicMs() > deadlineMs) {
        throw new UserError(`timed out registering this broker with the controller: ${reason}`)
      }
      await delay(clock, REGISTER_AGAIN_AFTER_MS)
    }
    this.#isRegistering = false
  }

  /** Returns the reason for a retry, or undefined on success. */
  async #tryRegister(controller: ControllerPort): Promise<string | undefined> {
    let answer: BrokerRegistrationResponse
    try {
      answer = await controller.ask(brokerRegistration, this.#deps.registration())
    } catch (error) {
      if (error instanceof NotLeaderError || error instanceof ForwardFailure) return error.message
      // The controller's disk is full, or it has no file descriptors left.
      // Mutation test: registration-gives-up
      if (isShortage(error)) return error.message
      throw error
    }
    const { errorCode, brokerEpoch = -1 } = answer
    switch (errorCode) {
      case NONE:
        assert(brokerEpoch >= 0, 'a successful registration must have a broker epoch')
        this.brokerEpoch = brokerEpoch
        this.isFenced = true
        this.lease.end()
        this.#sequenceBefore = this.#progress
        return undefined
      case INCONSISTENT_CLUSTER_ID:
        throw new UserError(
          'the controller belongs to another cluster: correct controller.quorum.voters',
        )
      case UNSUPPORTED_VERSION:
        throw new UserError(
          'the cluster uses a feature level that this release does not support: upgrade this node',
        )
      case DUPLICATE_BROKER_REGISTRATION:
        return `another running process is registered as node ${this.#deps.self.nodeId}`
      default:
        return errorName(errorCode)
    }
  }

  #sendHeartbeat(): void {
    if (this.#isClosed) return
    const { clock, quorum, self } = this.#deps
    this.#logPause(clock.monotonicMs() - this.#dueMs)
    this.#unansweredSinceMs ??= clock.monotonicMs()
    const { leaderId } = quorum
    let isSent = false
    if (!this.#isRegistering && this.brokerEpoch >= 0) {
      if (leaderId === self.nodeId) isSent = this.#sendLocally()
      else if (leaderId >= 0) isSent = this.#sendRemotely(leaderId)
    }
    const isUrgent = !isSent || this.isFenced || this.#wantsShutdown
    const afterMs = isUrgent ? URGENT_HEARTBEAT_MS : this.#heartbeatMs
    this.#dueMs = clock.monotonicMs() + afterMs
    this.#timer = clock.after(afterMs, () => this.#sendHeartbeat())
  }

  /** Warns about a process pause, during which other nodes may have taken over leadership. */
  #logPause(lateMs: number): void {
    if (lateMs < PAUSE_THRESHOLD_MS) return
    const message = 'This process was paused; other nodes may have taken over its partitions'
    this.#deps.logger.warn(message, { event: 'node.paused', forMs: Math.round(lateMs) })
  }

  #sendLocally(): boolean {
    this.#dropConnection()
    const { self, local } = this.#deps
    const heartbeat = this.#heartbeat(undefined) // The controller reads its own node's delays.
    const request = heartbeatRequest(self.nodeId, heartbeat)
    local.heartbeat(request, heartbeat.loopProgress).then(
      (response) => {
        this.#deps.time.timeForResponse()
        const metadataOffset = this.#deps.quorum.nextOffset - 1
        this.#onResponse(heartbeatResponseOf(heartbeat.sequence, response, metadataOffset), true)
      },
      (error: unknown) => this.#failed(error),
    )
    return true
  }

  #sendRemotely(leaderId: number): boolean {
    const connection = this.#connectionTo(leaderId)
    if (connection === undefined) return false
    const nowMs = this.#deps.clock.monotonicMs()
    const isStuck =
      connection.unanswered >= UNANSWERED_MAX &&
      nowMs - connection.heardAtMs > UNANSWERED_FOR_MS_MAX
    if (isStuck || this.#deps.maybe?.('session.line') === true) {
      this.#dropConnection()
      return false
    }
    connection.unanswered++
    connection.stream.send(
      sessionRequest.encode({ heartbeat: this.#heartbeat(this.#deps.delays?.()) }),
    )
    return true
  }

  #heartbeat(delays: NodeDelays | undefined): Heartbeat {
    const sequence = ++this.#progress
    this.lease.sent(sequence, this.#deps.clock.monotonicMs())
    return {
      sequence,
      brokerEpoch: this.brokerEpoch,
      appliedOffset: this.#deps.quorum.image.offset,
      wantsFence: this.#wantsFence,
      wantsShutdown: this.#wantsShutdown,
      loopProgress: sequence,
      wallClockMs: this.#deps.clock.nowMs(),
      delays: delays === undefined ? null : delaysMessage(delays),
    }
  }

  #connectionTo(leaderId: number): Connection | undefined {
    if (this.#connection?.leaderId === leaderId) return this.#connection
    this.#dropConnection()
    const { clock, peers } = this.#deps
    if (!peers.isOpen(leaderId)) return undefined
    const stream = peers.peer(leaderId).stream(CLUSTER_SESSION, {
      onMessage: (bytes) => this.#received(connection, bytes),
      onDrain() {},
      onClose: () => {
        if (this.#connection === connection) this.#connection = undefined
      },
    })
    const connection: Connection = {
      leaderId,
      stream,
      unanswered: 0,
      heardAtMs: clock.monotonicMs(),
    }
    this.#connection = connection
    return connection
  }

  #received(connection: Connection, bytes: Buffer): void {
    if (this.#connection !== connection) return
    try {
      const { answer } = sessionResponse.decode(bytes)
      if (answer === null) throw new ProtocolError('session message has no heartbeat response')
      connection.unanswered = 0
      connection.heardAtMs = this.#deps.clock.monotonicMs()
      this.#onResponse(answer, false)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.#dropConnection()
    }
  }

  /**
   * Extends the lease. If this node is the controller, it first confirms its leadership with a
   * majority, because an isolated controller would still respond to its own broker.
   */
  async #extend(answer: HeartbeatResult, isOwn: boolean): Promise<void> {
    if (!isOwn) {
      this.lease.isEndless = false
      this.#accept(answer, answer.leaseMs || this.timeoutMs)
      return
    }
    // If the lease has expired, confirm immediately instead of waiting for a heartbeat.
    const isConfirmed = await this.#deps.isConfirmed(
      this.lease.untilMs > this.#deps.clock.monotonicMs(),
    )
    if (!isConfirmed || this.isFenced) return
    this.lease.isEndless = this.#deps.isAlone()
    this.#accept(answer, this.#deps.electionTimeoutMs ?? ELECTION_MS)
  }

  /** A lease that is shorter than this node's settings assume needs more frequent heartbeats. */
  #accept({ sequence, metadataOffset }: HeartbeatResult, atMostMs: number): void {
    this.lease.acknowledged(sequence, { metadataOffset, atMostMs })
    const beforeMs = this.#heartbeatMs
    const { heartbeatMs } = this.#deps
    const isShort = atMostMs < this.timeoutMs && !this.lease.isEndless
    this.#heartbeatMs = isShort
      ? Math.min(heartbeatMs, atMostMs / HEARTBEATS_PER_LEASE)
      : heartbeatMs
    if (this.#heartbeatMs < beforeMs) this.nudge()
  }

  #onResponse(answer: HeartbeatResult, isOwn: boolean): void {
    const { sequence, errorCode, isFenced, shouldShutDown } = answer
    if (this.#isClosed || sequence <= this.#sequenceBefore) return
    if (errorCode === STALE_BROKER_EPOCH || errorCode === BROKER_ID_NOT_REGISTERED) {
      this.lease.end()
      void this.#registerAgain()
      return
    }
    if (errorCode !== NONE) return
    this.#unansweredSinceMs = undefined
    this.isDemoted = answer.isDemoted
    if (!isOwn) this.#deps.time.onControllerTime(answer.clusterTimeMs, answer.medianTimeMs)
    if (isFenced) this.lease.end()
    else {
      // Mutation test: unhandled-lease-failure
      this.#extend(answer, isOwn).catch((error: unknown) => this.#failed(error))
    }
    if (isFenced !== this.isFenced) {
      this.isFenced = isFenced
      const { logger } = this.#deps
      if (isFenced) logger.info('This broker is fenced', { event: 'broker.fenced' })
      else logger.info('This broker is unfenced', { event: 'broker.unfenced' })
    }
    if (this.#wantsShutdown && shouldShutDown) this.#mayShutDown = true
    this.#changed()
  }

  async #registerAgain(): Promise<void> {
    if (this.#isRegistering || this.#wantsShutdown) return
    this.#deps.logger.warn(
      "The controller no longer has this broker's registration; registering again",
      { event: 'broker.registration_lost' },
    )
    try {
      await this.#register(Number.POSITIVE_INFINITY)
    } catch (error) {
      this.#failed(error)
    }
    this.#isRegistering = false
  }

  #failed(error: unknown): void {
    if (error instanceof NotLeaderError) return
    this.#deps.logger.warn('Failed to send a heartbeat to the controller', {
      event: 'broker.heartbeat_failed',
      error: String(error),
    })
  }

  #dropConnection(): void {
    const connection = this.#connection
    this.#connection = undefined
    connection?.stream.cancel()
  }

  #when(condition: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const check = () => {
        if (!condition()) return
        this.#waiters.delete(check)
        resolve()
      }
      this.#waiters.add(check)
      check()
    })
  }

  #changed(): void {
    for (const check of [...this.#waiters]) check()
  }
}

/** The stream to the controller. */
interface Connection {
  readonly leaderId: number
  readonly stream: RpcStream
  unanswered: number
  heardAtMs: number
}
