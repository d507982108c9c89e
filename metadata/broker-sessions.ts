/**
 * The sessions of brokers with the controller: registrations, heartbeats, silence and proof of
 * death. Holds what is in no record (the last heartbeat of each, and how far a shutdown has come),
 * until another node leads.
 */
import { type Clock, delay } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { Settings } from '../config/settings.ts'
import type {
  BrokerRegistrationRequest,
  BrokerRegistrationResponse,
} from '../kafka/api/62-broker-registration.ts'
import type {
  BrokerHeartbeatRequest,
  BrokerHeartbeatResponse,
} from '../kafka/api/63-broker-heartbeat.ts'
import type {
  UnregisterBrokerRequest,
  UnregisterBrokerResponse,
} from '../kafka/api/64-unregister-broker.ts'
import { BROKER_ID_NOT_REGISTERED, NONE } from '../wire/errors.ts'
import { decideRegistration, unregistrationRecords } from './broker-registrations.ts'
import {
  type BrokerProgress,
  fenceRecords,
  heartbeatAnswer,
  nextStep,
  STALE,
  type Step,
  stepRecords,
} from './broker-states.ts'
import { ClusterRules } from './cluster-rules.ts'
import type { Decisions } from './decision.ts'
import { offlineRecords } from './failed-replicas.ts'
import { type BrokerImage, isActive, type MetadataImage } from './image.ts'
import { isNeeded, someRepairs } from './leadership.ts'
import { Liveness } from './liveness.ts'
import { NotLeaderError } from './quorum.ts'

export interface BrokerSessionsParts {
  readonly nodeId: number
  readonly decisions: Decisions
  readonly clock: Clock
  readonly logger: Logger
  readonly sessionTimeoutMs: number
  settings(): Settings
  /** Committed and applied here. */
  image(): MetadataImage
  /**
   * The incarnation of the process that answers where the node is; undefined: none that is known.
   */
  runningAs?(nodeId: number): string | undefined
  /** A step failed for another reason than that this node does not lead. */
  onError(error: unknown): void
  /** In simulation: see `World`. */
  readonly maybe?: (name: string) => boolean
}

const ALL_DOWN = 'all were down'
const LOOK_AGAIN_MS = 10
/** Within so many sessions a silent broker is fenced, unless the metadata log takes nothing. */
const CONFIRM_SESSIONS = 3

/**
 * A shutdown that nothing waits for any more, and the offset of the metadata with which that is so.
 */
interface Departure {
  readonly epoch: number
  readonly offset: number
}

export class BrokerSessions {
  readonly #parts: BrokerSessionsParts
  readonly #liveness: Liveness
  readonly #departures = new Map<number, Departure>()
  /** Being fenced just now. */
  readonly #fencing = new Set<number>()
  /** The registration of the broker in this very process; -1: it has said nothing yet. */
  #ownEpoch = -1
  #isSettling = false
  #isUnsettled = false

  constructor(parts: BrokerSessionsParts) {
    this.#parts = parts
    this.#liveness = new Liveness({ sessionTimeoutMs: parts.sessionTimeoutMs })
  }

  /** `silent`: node -> how long it has said nothing already, where that is known. */
  begin(silent: ReadonlyMap<number, number>): void {
    this.#departures.clear()
    this.#fencing.clear()
    this.#liveness.begin(this.#image.brokers.values(), this.#nowMs(), silent)
    this.check()
    this.settle()
  }

  /** This node stood still for so long. */
  forgive(pauseMs: number): void {
    this.#liveness.forgive(pauseMs)
  }

  /**
   * Fences brokers that have been silent for too long. Call it often. The broker in this process is
   * exempt: it lives as long as this does.
   */
  check(): void {
    this.#fenceGone()
    if (this.#isUnsettled) this.settle()
  }

  /** Proof that the node's process of now has ended. Kept for when this node leads. */
  nodeIsDead(nodeId: number): void {
    const broker = this.#image.brokers.get(nodeId)
    if (broker === undefined) return
    this.#liveness.died(broker, this.#nowMs())
    if (this.#parts.decisions.leads && !broker.isFenced) this.#fenceGone()
  }

  /**
   * Resolves when each of these brokers has sent a heartbeat from now on, or is fenced. Until then
   * the metadata may have one as in sync that has gone, and its disk with it.
   */
  async confirm(brokerIds: readonly number[]): Promise<void> {
    const { decisions, clock, sessionTimeoutMs } = this.#parts
    const sinceMs = this.#nowMs()
    const isUnsure = (id: number) => {
      const broker = this.#image.brokers.get(id)
      return broker?.isFenced === false && !this.#liveness.wasHeardSince(broker, sinceMs)
    }
    while (decisions.leads && brokerIds.some(isUnsure)) {
      if (this.#nowMs() - sinceMs > CONFIRM_SESSIONS * sessionTimeoutMs) {
        throw new NotLeaderError('the controller does not know which brokers live')
      }
      await delay(clock, LOOK_AGAIN_MS)
    }
  }

  async register(request: BrokerRegistrationRequest): Promise<BrokerRegistrationResponse> {
    const lost = lostDirectories(this.#image.brokers.get(request.brokerId), request)
    await this.#judgeOthers(request.brokerId)
    for (;;) {
      const step = await this.#parts.decisions.add((view) => {
        const before = view.image.brokers.get(request.brokerId)
        const isAlive = before !== undefined && this.#liveness.isAlive(before, this.#nowMs())
        return decideRegistration(view, request, isAlive)
      })
      if (step.isUnfinished) continue
      const { response } = step
      if (response.errorCode === NONE) this.#onRegistered(request, response, lost)
      return response
    }
  }

  async heartbeat(
    request: BrokerHeartbeatRequest,
    loopProgress: number,
  ): Promise<BrokerHeartbeatResponse> {
    const { decisions } = this.#parts
    if (!decisions.leads) {
      throw new NotLeaderError('this node does not lead the metadata quorum')
    }
    const broker = this.#image.brokers.get(request.brokerId)
    if (broker === undefined || broker.epoch !== request.brokerEpoch) return STALE
    if (broker.id === this.#parts.nodeId) this.#ownEpoch = broker.epoch
    const offset = request.currentMetadataOffset
    const isFirst = !this.#liveness.wasHeard(broker)
    const isHeard = this.#liveness.heard(broker, loopProgress, offset, this.#nowMs())
    if (isFirst) this.check() // others may have waited for it to be fenced
    if (!isHeard) return heartbeatAnswer(this.#image, request)
    if (request.offlineLogDirs.length > 0) await this.#onOffline(broker, request.offlineLogDirs)
    // While a fence is under way the image does not tell: an answer from it would be a lease.
    const isSettled = !this.#fencing.has(broker.id)
    if (isSettled && this.#stepOf(this.#image, broker, request) === 'stay') {
      return heartbeatAnswer(this.#image, request)
    }
    const step = await decisions.add((view) => {
      const now = view.image.brokers.get(broker.id)
      if (now?.epoch !== broker.epoch) return { records: [], answer: 'stay' as Step }
      const answer = this.#stepOf(view.image, now, request)
      return { records: stepRecords(view, now, answer), answer }
    }, true)
    if (step !== 'stay') {
      this.#parts.logger.info('A broker changes its state.', { broker: broker.id, step })
      this.settle()
    }
    return heartbeatAnswer(this.#image, request)
  }

  /** What lies in directories that can't be used leads nothing. Repeated with each heartbeat. */
  async #onOffline(broker: BrokerImage, directories: readonly string[]): Promise<void> {
    const offline = [...directories]
    for (;;) {
      const count = await this.#parts.decisions.add((view) => {
        const isSame = view.image.brokers.get(broker.id)?.epoch === broker.epoch
        const records = isSame ? offlineRecords(view, broker.id, offline) : []
        return { records, answer: records.length }
      }, true)
      if (count === 0) return
      this.#parts.logger.warn('Replicas are out of service: their directory failed.', {
        broker: broker.id,
        count,
      })
    }
  }

  async unregister({ brokerId }: UnregisterBrokerRequest): Promise<UnregisterBrokerResponse> {
    const answer = await this.#parts.decisions.add<UnregisterBrokerResponse>((view) => {
      const broker = view.image.brokers.get(brokerId)
      if (broker === undefined) {
        const errorMessage = `There is no broker ${brokerId}`
        return { records: [], answer: { errorCode: BROKER_ID_NOT_REGISTERED, errorMessage } }
      }
      const records = unregistrationRecords(view, broker)
      return { records, answer: { errorCode: NONE, errorMessage: null } }
    })
    if (answer.errorCode === NONE && !this.#image.brokers.has(brokerId)) {
      this.#liveness.unregistered(brokerId)
      this.settle()
    }
    return answer
  }

  /** Does in portions what the image asks for: leaders and ISRs that do not fit the brokers. */
  settle(): void {
    this.#isUnsettled = true
    if (this.#isSettling) return
    this.#isSettling = true
    void this.#settleAll()
      .catch((error: unknown) => {
        this.#isUnsettled = true // tried again with the next check
        this.#onFailure(error)
      })
      .finally(() => {
        this.#isSettling = false
      })
  }

  async #settleAll(): Promise<void> {
    while (this.#isUnsettled && this.#parts.decisions.leads) {
      this.#isUnsettled = false
      const count = await this.#parts.decisions.add((view) => {
        const limit = this.#parts.maybe?.('controller.repairs') === true ? 1 : undefined
        const records = someRepairs(new ClusterRules(view.image, view.settings), limit)
        return { records, answer: records.length }
      }, true)
      if (count > 0) this.#isUnsettled = true
    }
  }

  #fenceGone(): void {
    const unfenced = [...this.#image.brokers.values()].filter((broker) => {
      const isOwn = broker.id === this.#parts.nodeId && broker.epoch === this.#ownEpoch
      return !broker.isFenced && (!isOwn || this.#liveness.isKnownDead(broker))
    })
    this.#fence(this.#liveness.expired(unfenced, this.#nowMs()))
  }

  #fence(all: readonly number[], because?: string): void {
    const ids = all.filter((id) => !this.#fencing.has(id))
    if (ids.length === 0 || this.#isTooEarly(ids)) return
    for (const id of ids) this.#fencing.add(id)
    const fenced = this.#parts.decisions.add((view) => {
      const silent = ids.flatMap((id) => view.image.brokers.get(id) ?? [])
      const gone = silent.filter((broker) => {
        return !broker.isFenced && !this.#liveness.isAlive(broker, this.#nowMs())
      })
      return { records: fenceRecords(view, gone), answer: gone }
    }, true)
    void fenced
      .then((brokers) => {
        if (brokers.length === 0) return
        for (const broker of brokers) {
          const isEnded = this.#liveness.isKnownDead(broker)
          const reason = because ?? (isEnded ? 'its process has ended' : 'silence')
          const level = reason === ALL_DOWN ? 'info' : 'warn' // so it is after each stop of all
          this.#parts.logger[level]('A broker is fenced.', { broker: broker.id, reason })
        }
        this.settle()
      })
      .catch((error: unknown) => this.#onFailure(error))
      .finally(() => {
        for (const id of ids) this.#fencing.delete(id)
      })
  }

  /**
   * Would an ISR be left with brokers that may be gone too? Then all of it went together, and is
   * eligible. Within a session they speak, or are silent for too long.
   */
  #isTooEarly(goneIds: readonly number[]): boolean {
    const { brokers, topics } = this.#image
    const gone = goneIds.flatMap((id) => brokers.get(id) ?? [])
    const unsure = new Set<number>()
    for (const broker of brokers.values()) {
      if (broker.isFenced || goneIds.includes(broker.id)) continue
      if (!this.#isSureOf(broker, gone)) unsure.add(broker.id)
    }
    if (unsure.size === 0) return false
    for (const { partitions } of topics.values()) {
      for (const { isr } of partitions) {
        const left = isr.filter((id) => !goneIds.includes(id))
        if (left.length > 0 && left.length < isr.length && left.every((id) => unsure.has(id)))
          return true
      }
    }
    return false
  }

  #isSureOf(broker: BrokerImage, gone: readonly BrokerImage[]): boolean {
    if (!this.#liveness.wasHeard(broker)) return false
    const nowMs = this.#nowMs()
    return gone.every((one) => {
      const isCalled = this.#liveness.isKnownDead(one) && this.#isConnected(broker)
      return isCalled || this.#liveness.hasOutlived(broker, one, nowMs)
    })
  }

  #isConnected({ id, incarnationId }: BrokerImage): boolean {
    return this.#parts.runningAs === undefined || this.#parts.runningAs(id) === incarnationId
  }

  /**
   * After all nodes were down, the metadata still have brokers as unfenced that are gone. Resolves
   * when each but this one has sent a heartbeat, or is about to be fenced with the others; this one
   * too, whose new process takes the old one out of each ISR.
   */
  async #judgeOthers(brokerId: number): Promise<void> {
    const { decisions, clock } = this.#parts
    const unfenced = () => [...this.#image.brokers.values()].filter(({ isFenced }) => !isFenced)
    const isUnheard = (broker: BrokerImage) =>
      broker.id !== brokerId && this.#isLiving(broker) && !this.#liveness.wasHeard(broker)
    const mustWait = () => unfenced().some(isUnheard) || this.#isTooEarly([brokerId])
    while (decisions.leads && mustWait()) await delay(clock, LOOK_AGAIN_MS)
    const gone = unfenced().filter((broker) => !this.#isLiving(broker))
    if (gone.some(({ id }) => id !== brokerId))
      this.#fence(
        gone.map(({ id }) => id),
        ALL_DOWN,
      )
  }

  /** As far as is known: another process of it may have answered. */
  #isLiving(broker: BrokerImage): boolean {
    const running = this.#parts.runningAs?.(broker.id)
    if (running !== undefined && running !== broker.incarnationId)
      this.#liveness.died(broker, this.#nowMs())
    return this.#liveness.isAlive(broker, this.#nowMs())
  }

  #stepOf(image: MetadataImage, broker: BrokerImage, request: BrokerHeartbeatRequest): Step {
    const step = nextStep(image, broker, request, this.#progressOf(image, broker))
    if (step !== 'depart') return step
    // It would leave its partitions to brokers that may be gone. Soon they speak, or are fenced.
    const others = [...image.brokers.values()].filter(({ isFenced }) => !isFenced)
    return others.every((one) => this.#liveness.isKnownAlive(one)) ? step : 'stay'
  }

  #progressOf(image: MetadataImage, broker: BrokerImage): BrokerProgress {
    if (!broker.isInControlledShutdown || broker.isFenced) {
      return { slowestOffset: -1, departedOffset: undefined }
    }
    let departure = this.#departures.get(broker.id)
    if (departure?.epoch !== broker.epoch) departure = undefined
    if (isNeeded(new ClusterRules(image, this.#parts.settings()), broker.id)) {
      departure = undefined
      this.#departures.delete(broker.id)
    } else if (departure === undefined) {
      departure = { epoch: broker.epoch, offset: image.offset }
      this.#departures.set(broker.id, departure)
    }
    let slowestOffset = Number.MAX_SAFE_INTEGER
    for (const { id } of image.brokers.values()) {
      if (id === broker.id || !isActive(image, id)) continue
      slowestOffset = Math.min(slowestOffset, this.#liveness.metadataOffset(id))
    }
    return { slowestOffset, departedOffset: departure?.offset }
  }

  #onRegistered(
    request: BrokerRegistrationRequest,
    response: BrokerRegistrationResponse,
    lost: readonly string[],
  ): void {
    const { brokerId: id } = request
    const epoch = response.brokerEpoch ?? -1
    // Another registration may have come while this one was on its way to the answer.
    if (this.#image.brokers.get(id)?.epoch === epoch) {
      this.#liveness.registered({ id, epoch }, this.#nowMs())
    }
    this.#parts.logger.info('A broker is registered.', { broker: id, epoch, rack: request.rack })
    if (lost.length > 0) {
      this.#parts.logger.warn(
        'A broker came back without directories that it had: what lay there is copied to it again.',
        { broker: id, directories: lost },
      )
    }
    this.settle()
  }

  #onFailure(error: unknown): void {
    if (!(error instanceof NotLeaderError)) this.#parts.onError(error)
  }

  get #image(): MetadataImage {
    return this.#parts.image()
  }

  #nowMs(): number {
    return this.#parts.clock.monotonicMs()
  }
}

function lostDirectories(
  before: BrokerImage | undefined,
  { logDirs }: BrokerRegistrationRequest,
): string[] {
  return (before?.logDirs ?? []).filter((id) => ![...logDirs].includes(id))
}
