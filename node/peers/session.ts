/**
 * The broker's session with the controller. The broker registers, then sends heartbeats to
 * whichever node is the controller, and learns whether it is fenced and when it may shut down.
 * Heartbeats do not wait for the previous response, so a slow response cannot get it fenced.
 */
import { assert } from '../../base/assert.ts'
import { type Clock, delay, type Timer } from '../../base/clock.ts'
import { isShortage, UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { RpcStream } from '../../base/rpc.ts'
import {
  type BrokerRegistrationRequest,
  type BrokerRegistrationResponse,
  brokerRegistration,
} from '../../kafka/api/62-broker-registration.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { Controller } from '../../metadata/controller/controller.ts'
import { type MetadataQuorum, NotLeaderError } from '../../metadata/quorum/quorum.ts'
import { ProtocolError, sessionRequest, sessionResponse } from '../../proto/codecs.ts'
import type { Heartbeat, HeartbeatAnswer } from '../../proto/generated/messages.ts'
import { CLUSTER_SESSION } from '../../proto/methods.ts'
import { DEFAULT_TIMING } from '../../raft/options.ts'
import {
  BROKER_ID_NOT_REGISTERED,
  DUPLICATE_BROKER_REGISTRATION,
  errorName,
  INCONSISTENT_CLUSTER_ID,
  NONE,
  STALE_BROKER_EPOCH,
  UNSUPPORTED_VERSION,
} from '../../wire/errors.ts'
import type { ClusterTime } from './cluster-time.ts'
import { ForwardFailure } from './controller-client.ts'
import type { SelfIdentity } from './hello.ts'
import { Lease } from './lease.ts'
import type { Peers } from './peers.ts'
import { RefusalLog } from './refusal-log.ts'
import { answerOf, heartbeatRequest } from './session-service.ts'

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
  /** IDs of unusable log directories. */
  offlineDirectoryIds(): readonly string[]
  readonly time: ClusterTime
  readonly heartbeatMs: number
  /** `broker.session.timeout.ms`: a broker that is silent for this long is fenced. */
  readonly sessionTimeoutMs?: number
  /** Confirms with a majority that this node still leads the quorum; see `SessionServiceDeps`. */
  isConfirmed(isPatient: boolean): Promise<boolean>
  /** Whether this node is the only voter, and so cannot be replaced as the controller. */
  isAlone(): boolean
  /** The minimum time without a leader before the quorum elects a new one. */
  readonly electionTimeoutMs?: number
  /** How long `start` tries to register. */
  readonly registrationTimeoutMs: number
  /** Fault injection in simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
  /** Called when the broker is fenced or unfenced. */
  onFencing?(isFenced: boolean): void
}

/** Heartbeat interval while the broker waits to be unfenced or to shut down. */
const HURRY_MS = 25
const REGISTER_AGAIN_AFTER_MS = 50
/** Limits after which a stream without responses is reopened. */
const UNANSWERED_MAX = 20
const UNANSWERED_FOR_MS_MAX = 2000
const SESSION_TIMEOUT_MS = 1200
/** A heartbeat this late means that the process was paused, not merely busy. */
const STOOD_STILL_MS = 1000

export class BrokerSession {
  brokerEpoch = -1
  isFenced = true
  readonly lease: Lease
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
  #line: Line | undefined
  readonly #fences: RefusalLog

  constructor(deps: BrokerSessionDeps) {
    this.#deps = deps
    this.#fences = new RefusalLog(deps)
    const appliedOffset = () => deps.quorum.image.offset
    this.lease = new Lease(deps.clock, deps.sessionTimeoutMs ?? SESSION_TIMEOUT_MS, appliedOffset)
  }

  /**
   * Resolves when the broker is registered. It stays fenced until `ready` is called and the
   * controller agrees. Throws UserError for problems that an operator must fix.
   */
  async start(): Promise<void> {
    await this.#register(this.#deps.clock.monotonicMs() + this.#deps.registrationTimeoutMs)
    this.#beat()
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
    this.#timer = this.#deps.clock.after(0, () => this.#beat())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#dropLine()
    this.#changed()
  }

  async #register(deadlineMs: number): Promise<void> {
    const { clock, logger, controller } = this.#deps
    this.#isRegistering = true
    let before = ''
    while (!this.#isClosed) {
      const { clusterId } = this.#deps.quorum.image
      // The first controller writes the cluster ID in the first metadata record.
      const isFounded = clusterId !== undefined
      const reason = isFounded ? await this.#tryRegister(controller) : 'the cluster has no id yet'
      if (reason === undefined) break
      if (reason !== before) logger.info('the broker is not registered yet', { reason })
      before = reason
      if (clock.monotonicMs() > deadlineMs) {
        throw new UserError(`the controller did not register this broker: ${reason}`)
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
      if (isShortage(error)) return error.message
      throw error
    }
    const { errorCode, brokerEpoch = -1 } = answer
    switch (errorCode) {
      case NONE:
        assert(brokerEpoch >= 0, 'a registration has an epoch')
        this.brokerEpoch = brokerEpoch
        this.isFenced = true
        this.lease.end()
        this.#sequenceBefore = this.#progress
        return undefined
      case INCONSISTENT_CLUSTER_ID:
        throw new UserError('the controller is of another cluster: correct the list of voters')
      case UNSUPPORTED_VERSION:
        throw new UserError('the cluster runs at a level that this release does not know: upgrade')
      case DUPLICATE_BROKER_REGISTRATION:
        return `another process is registered as node ${this.#deps.self.nodeId}, and lives`
      default:
        return errorName(errorCode)
    }
  }

  #beat(): void {
    if (this.#isClosed) return
    const { clock, quorum, self } = this.#deps
    this.#sayPause(clock.monotonicMs() - this.#dueMs)
    const { leaderId } = quorum
    let isSent = false
    if (!this.#isRegistering && this.brokerEpoch >= 0) {
      if (leaderId === self.nodeId) isSent = this.#beatHere()
      else if (leaderId >= 0) isSent = this.#beatThere(leaderId)
    }
    const isUrgent = !isSent || this.isFenced || this.#wantsShutdown
    const afterMs = isUrgent ? HURRY_MS : this.#deps.heartbeatMs
    this.#dueMs = clock.monotonicMs() + afterMs
    this.#timer = clock.after(afterMs, () => this.#beat())
  }

  /** Warns about a process pause, during which other nodes may have taken over leadership. */
  #sayPause(lateMs: number): void {
    if (lateMs < STOOD_STILL_MS) return
    const message = 'This process stood still: it may have been replaced meanwhile.'
    this.#deps.logger.warn(message, { forMs: Math.round(lateMs) })
  }

  #beatHere(): boolean {
    this.#dropLine()
    const { self, local } = this.#deps
    const heartbeat = this.#heartbeat()
    const request = heartbeatRequest(self.nodeId, heartbeat)
    local.heartbeat(request, heartbeat.loopProgress).then(
      (response) => {
        this.#deps.time.answer()
        const metadataOffset = this.#deps.quorum.nextOffset - 1
        this.#answered(answerOf(heartbeat.sequence, response, metadataOffset), true)
      },
      (error: unknown) => this.#failed(error),
    )
    return true
  }

  #beatThere(leaderId: number): boolean {
    const line = this.#lineTo(leaderId)
    if (line === undefined) return false
    const nowMs = this.#deps.clock.monotonicMs()
    const isStuck =
      line.unanswered >= UNANSWERED_MAX && nowMs - line.heardAtMs > UNANSWERED_FOR_MS_MAX
    if (isStuck || this.#deps.maybe?.('session.line') === true) {
      this.#dropLine()
      return false
    }
    line.unanswered++
    line.stream.send(sessionRequest.encode({ heartbeat: this.#heartbeat() }))
    return true
  }

  #heartbeat(): Heartbeat {
    const sequence = ++this.#progress
    this.lease.sent(sequence, this.#deps.clock.monotonicMs())
    return {
      sequence,
      brokerEpoch: this.brokerEpoch,
      appliedOffset: this.#deps.quorum.image.offset,
      wantsFence: this.#wantsFence,
      wantsShutdown: this.#wantsShutdown,
      offlineDirectoryIds: this.#deps.offlineDirectoryIds(),
      loopProgress: sequence,
      wallClockMs: this.#deps.clock.nowMs(),
    }
  }

  #lineTo(leaderId: number): Line | undefined {
    if (this.#line?.leaderId === leaderId) return this.#line
    this.#dropLine()
    const { clock, peers } = this.#deps
    if (!peers.isOpen(leaderId)) return undefined
    const stream = peers.peer(leaderId).stream(CLUSTER_SESSION, {
      onMessage: (bytes) => this.#received(line, bytes),
      onDrain() {},
      onClose: () => {
        if (this.#line === line) this.#line = undefined
      },
    })
    const line: Line = { leaderId, stream, unanswered: 0, heardAtMs: clock.monotonicMs() }
    this.#line = line
    return line
  }

  #received(line: Line, bytes: Buffer): void {
    if (this.#line !== line) return
    try {
      const { answer } = sessionResponse.decode(bytes)
      if (answer === null) throw new ProtocolError('a message of a session without an answer')
      line.unanswered = 0
      line.heardAtMs = this.#deps.clock.monotonicMs()
      this.#answered(answer, false)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.#dropLine()
    }
  }

  /**
   * Extends the lease. An isolated controller still answers its own broker, so it must first
   * confirm that it leads.
   */
  async #extend(answer: HeartbeatAnswer, isOwn: boolean): Promise<void> {
    const { sequence, metadataOffset } = answer
    if (!isOwn) {
      this.lease.isEndless = false
      this.lease.answered(sequence, { metadataOffset })
      return
    }
    // If the lease has expired, confirm immediately instead of waiting for a heartbeat.
    const isConfirmed = await this.#deps.isConfirmed(
      this.lease.untilMs > this.#deps.clock.monotonicMs(),
    )
    if (!isConfirmed || this.isFenced) return
    this.lease.isEndless = this.#deps.isAlone()
    const { electionTimeoutMs: atMostMs = DEFAULT_TIMING.electionTimeoutMinMs } = this.#deps
    this.lease.answered(sequence, { metadataOffset, atMostMs })
  }

  #answered(answer: HeartbeatAnswer, isOwn: boolean): void {
    const { sequence, errorCode, isFenced, shouldShutDown } = answer
    if (this.#isClosed || sequence <= this.#sequenceBefore) return
    if (errorCode === STALE_BROKER_EPOCH || errorCode === BROKER_ID_NOT_REGISTERED) {
      this.lease.end()
      void this.#registerAgain()
      return
    }
    if (errorCode !== NONE) return
    if (!isOwn) this.#deps.time.told(answer.clusterTimeMs)
    if (isFenced) this.lease.end()
    else void this.#extend(answer, isOwn)
    if (isFenced !== this.isFenced) {
      this.isFenced = isFenced
      this.#deps.logger.info(isFenced ? 'the broker is fenced' : 'the broker is unfenced')
      this.#deps.onFencing?.(isFenced)
    }
    this.#sayWhy(answer.fencedBecause)
    if (this.#wantsShutdown && shouldShutDown) this.#mayShutDown = true
    this.#changed()
  }

  #sayWhy(reason: string): void {
    const message = 'The controller keeps this broker fenced.'
    if (reason !== '') this.#fences.say('', { message, reason })
  }

  async #registerAgain(): Promise<void> {
    if (this.#isRegistering || this.#wantsShutdown) return
    this.#deps.logger.warn('the controller has forgotten this broker: it registers again')
    try {
      await this.#register(Number.POSITIVE_INFINITY)
    } catch (error) {
      this.#failed(error)
    }
    this.#isRegistering = false
  }

  #failed(error: unknown): void {
    if (error instanceof NotLeaderError) return
    this.#deps.logger.warn('a heartbeat failed', { error: String(error) })
  }

  #dropLine(): void {
    const line = this.#line
    this.#line = undefined
    line?.stream.cancel()
  }

  #when(condition: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const look = () => {
        if (!condition()) return
        this.#waiters.delete(look)
        resolve()
      }
      this.#waiters.add(look)
      look()
    })
  }

  #changed(): void {
    for (const look of [...this.#waiters]) look()
  }
}

/** The stream to the controller. */
interface Line {
  readonly leaderId: number
  readonly stream: RpcStream
  unanswered: number
  heardAtMs: number
}
