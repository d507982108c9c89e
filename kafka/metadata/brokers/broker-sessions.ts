/**
 * Manages broker sessions on the controller: registrations, heartbeats, session timeouts and
 * evidence that a process has exited. The state that is not in the metadata log (last heartbeats
 * and the progress of controlled shutdowns) is kept in memory until the controller changes.
 */

import { type Clock, delay } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import { BROKER_ID_NOT_REGISTERED, NONE } from '../../../base/wire/errors.ts'
import type {
  BrokerRegistrationRequest,
  BrokerRegistrationResponse,
} from '../../../base/wire/messages/62-broker-registration.ts'
import type {
  BrokerHeartbeatRequest,
  BrokerHeartbeatResponse,
} from '../../../base/wire/messages/63-broker-heartbeat.ts'
import type {
  UnregisterBrokerRequest,
  UnregisterBrokerResponse,
} from '../../../base/wire/messages/64-unregister-broker.ts'
import type { Settings } from '../../config/settings.ts'
import type { Decisions } from '../controller/decision.ts'
import { type FencingReason, isReplaced, isTooEarly, judgeSessions } from '../fitness/fencing.ts'
import type { Liveness } from '../fitness/liveness.ts'
import type { Observer } from '../fitness/observer.ts'
import { demotedNodes } from '../image/demoted-nodes.ts'
import { type BrokerImage, isActive, type MetadataImage } from '../image/image.ts'
import { ClusterRules } from '../partitions/cluster-rules.ts'
import {
  CHANGES_PER_BATCH,
  isNeeded,
  nextRepairs,
  urgentRepairs,
} from '../partitions/leadership.ts'
import { NotLeaderError } from '../quorum/quorum.ts'
import { decideRegistration, unregistrationRecords } from './broker-registrations.ts'
import {
  type BrokerProgress,
  fenceRecords,
  heartbeatResponse,
  nextStep,
  STALE,
  type Step,
  stepRecords,
} from './broker-states.ts'

export interface BrokerSessionsDeps {
  readonly nodeId: number
  readonly decisions: Decisions
  readonly clock: Clock
  readonly logger: Logger
  readonly observer: Observer
  settings(): Settings
  /** The latest committed image that this node has applied. */
  image(): MetadataImage
  /** The topics with recent writes, as far as this node knows. They are repaired first. */
  busyTopics(): Iterable<string>
  /** Called when a step fails for any reason other than loss of leadership. */
  onError(error: unknown): void
  /** Fault injection hook for simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
}

const POLL_AGAIN_MS = 10
/**
 * An unresponsive broker is fenced within this many session timeouts, unless writes are stalled.
 */
const CONFIRM_SESSIONS = 3

/**
 * Records the metadata offset from which no partition needs a broker that is in controlled
 * shutdown.
 */
interface Departure {
  readonly epoch: number
  readonly offset: number
}

export class BrokerSessions {
  readonly #deps: BrokerSessionsDeps
  readonly #liveness: Liveness
  readonly #departures = new Map<number, Departure>()
  /** Brokers whose fencing is in progress. */
  readonly #fencing = new Set<number>()
  /** Epoch of the broker in this process, or -1 before its first heartbeat. */
  #ownEpoch = -1
  /** The image at the last check. */
  #checked: MetadataImage | undefined
  #isSettling = false
  #isUnsettled = false

  constructor(deps: BrokerSessionsDeps) {
    this.#deps = deps
    this.#liveness = deps.observer.liveness
  }

  /** Called when this node becomes the active controller. */
  begin(): void {
    this.#departures.clear()
    this.#fencing.clear()
    this.check()
    this.settle()
  }

  /** Fences brokers whose session has expired. Must be called frequently. */
  check(): void {
    this.#fenceExpired()
    const [before = this.#image, image] = [this.#checked, this.#image]
    this.#checked = image
    if (this.#isUnsettled || involvesDemotion(before, image)) this.settle()
  }

  /**
   * Records that the process of `nodeId` has exited, even if this node is not yet the controller.
   */
  nodeIsDead(nodeId: number): void {
    const broker = this.#image.brokers.get(nodeId)
    if (broker === undefined) return
    this.#liveness.died(broker, this.#nowMs())
    if (this.#deps.decisions.leads && !broker.isFenced) this.#fenceExpired()
  }

  /**
   * Resolves once each of the brokers has sent a new heartbeat or is fenced. Until then, the ISR
   * may still include a broker that has died and lost its disk.
   */
  async confirm(brokerIds: readonly number[]): Promise<void> {
    const { decisions, clock, observer } = this.#deps
    const sinceMs = this.#nowMs()
    const isUnsure = (id: number) => {
      const broker = this.#image.brokers.get(id)
      return broker?.isFenced === false && !this.#liveness.wasHeardSince(broker, sinceMs)
    }
    while (decisions.leads && brokerIds.some(isUnsure)) {
      if (this.#nowMs() - sinceMs > CONFIRM_SESSIONS * observer.sessionTimeoutMs) {
        throw new NotLeaderError('the controller could not confirm in time which brokers are alive')
      }
      await delay(clock, POLL_AGAIN_MS)
    }
  }

  async register(request: BrokerRegistrationRequest): Promise<BrokerRegistrationResponse> {
    const lost = lostDirectories(this.#image.brokers.get(request.brokerId), request)
    await this.#awaitOtherBrokers(request.brokerId)
    for (;;) {
      const step = await this.#deps.decisions.add((view) => {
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
    const { decisions } = this.#deps
    if (!decisions.leads) {
      throw new NotLeaderError('this node is not the active controller')
    }
    const broker = this.#image.brokers.get(request.brokerId)
    if (broker === undefined || broker.epoch !== request.brokerEpoch) return STALE
    if (broker.id === this.#deps.nodeId) this.#ownEpoch = broker.epoch
    const offset = request.currentMetadataOffset
    const isFirst = !this.#liveness.wasHeard(broker)
    const isHeard = this.#liveness.heard(broker, loopProgress, offset, this.#nowMs())
    if (isFirst) this.check() // fencing other brokers may have been waiting for this heartbeat
    if (!isHeard) return heartbeatResponse(this.#image, request)
    // While the broker is being fenced, the image still shows it as unfenced. A response based on
    // that image would wrongly renew the broker's lease.
    const isSettled = !this.#fencing.has(broker.id)
    if (isSettled && this.#stepOf(this.#image, broker, request) === 'stay') {
      return heartbeatResponse(this.#image, request)
    }
    const step = await decisions.add((view) => {
      const now = view.image.brokers.get(broker.id)
      if (now?.epoch !== broker.epoch) return { records: [], result: 'stay' as Step }
      const result = this.#stepOf(view.image, now, request)
      return { records: stepRecords(view, now, result), result }
    }, true)
    if (step !== 'stay') {
      this.#deps.logger.info('Broker state changed', {
        event: 'controller.broker_state_changed',
        broker: broker.id,
        step,
      })
      this.settle()
    }
    return heartbeatResponse(this.#image, request)
  }

  async unregister({ brokerId }: UnregisterBrokerRequest): Promise<UnregisterBrokerResponse> {
    const result = await this.#deps.decisions.add<UnregisterBrokerResponse>((view) => {
      const broker = view.image.brokers.get(brokerId)
      if (broker === undefined) {
        const errorMessage = `Broker ID ${brokerId} is not currently registered`
        return { records: [], result: { errorCode: BROKER_ID_NOT_REGISTERED, errorMessage } }
      }
      const records = unregistrationRecords(view, broker)
      return { records, result: { errorCode: NONE, errorMessage: null } }
    })
    if (result.errorCode === NONE && !this.#image.brokers.has(brokerId)) {
      this.#liveness.unregistered(brokerId)
      this.settle()
    }
    return result
  }

  /**
   * Updates, one batch at a time, the leaders and ISRs that no longer match the brokers' states.
   */
  settle(): void {
    this.#isUnsettled = true
    if (this.#isSettling) return
    this.#isSettling = true
    void this.#settleAll()
      .catch((error: unknown) => {
        this.#isUnsettled = true // retried on the next check
        this.#onFailure(error)
      })
      .finally(() => {
        this.#isSettling = false
      })
  }

  async #settleAll(): Promise<void> {
    let busyNames: string[] | undefined
    while (this.#isUnsettled && this.#deps.decisions.leads) {
      this.#isUnsettled = false
      const count = await this.#deps.decisions.add((view) => {
        const limit = this.#deps.maybe?.('controller.repairs') === true ? 1 : undefined
        const rules = new ClusterRules(view.image, view.settings)
        let urgent = urgentRepairs(rules, limit)
        if (urgent.length === CHANGES_PER_BATCH) {
          busyNames ??= [...this.#deps.busyTopics()]
          const busy = busyNames.flatMap((name) => view.image.topics.get(name) ?? [])
          const first = urgentRepairs(rules, limit, busy)
          if (first.length > 0) urgent = first
        }
        const records = urgent.length > 0 ? urgent : nextRepairs(rules, limit)
        return { records, result: records.length }
      }, true)
      if (count > 0) this.#isUnsettled = true
    }
  }

  #fenceExpired(): void {
    this.#fence(judgeSessions(this.#deps.observer.observe(), this.#ownEpoch))
  }

  #fence(reasons: ReadonlyMap<number, FencingReason>): void {
    const ids = [...reasons.keys()].filter((id) => !this.#fencing.has(id))
    if (ids.length === 0 || isTooEarly(this.#deps.observer.observe(), ids)) return
    for (const id of ids) this.#fencing.add(id)
    const fenced = this.#deps.decisions.add((view) => {
      const silent = ids.flatMap((id) => view.image.brokers.get(id) ?? [])
      const gone = silent.filter((broker) => {
        return !broker.isFenced && !this.#liveness.isAlive(broker, this.#nowMs())
      })
      return { records: fenceRecords(view, gone), result: gone }
    }, true)
    void fenced
      .then((brokers) => {
        if (brokers.length === 0) return
        for (const broker of brokers) {
          const reason = reasons.get(broker.id)
          const level = reason === 'full cluster restart' ? 'info' : 'warn'
          this.#deps.logger[level]('Fenced a broker', {
            event: 'controller.broker_fenced',
            broker: broker.id,
            reason,
          })
        }
        this.settle()
      })
      .catch((error: unknown) => this.#onFailure(error))
      .finally(() => {
        for (const id of ids) this.#fencing.delete(id)
      })
  }

  /**
   * After a full cluster outage, the metadata still lists dead brokers as unfenced. Resolves once
   * every broker other than `brokerId` has sent a heartbeat or is about to be fenced. The dead
   * brokers are fenced in one batch, including the old process of `brokerId`. Otherwise the new
   * registration would remove that broker from every ISR and leave only dead brokers in them.
   */
  async #awaitOtherBrokers(brokerId: number): Promise<void> {
    const { decisions, clock, observer } = this.#deps
    const unfenced = () => [...this.#image.brokers.values()].filter(({ isFenced }) => !isFenced)
    const isUnheard = (broker: BrokerImage) =>
      broker.id !== brokerId && this.#isAlive(broker) && !this.#liveness.wasHeard(broker)
    const mustWait = () => unfenced().some(isUnheard) || isTooEarly(observer.observe(), [brokerId])
    while (decisions.leads && mustWait()) await delay(clock, POLL_AGAIN_MS)
    const gone = unfenced().filter((broker) => !this.#isAlive(broker))
    if (gone.every(({ id }) => id === brokerId)) return
    this.#fence(new Map(gone.map(({ id }) => [id, 'full cluster restart'])))
  }

  /** Returns false if the session has expired or a newer process of the broker has responded. */
  #isAlive(broker: BrokerImage): boolean {
    if (isReplaced(this.#deps.observer.observe(), broker))
      this.#liveness.died(broker, this.#nowMs())
    return this.#liveness.isAlive(broker, this.#nowMs())
  }

  #stepOf(image: MetadataImage, broker: BrokerImage, request: BrokerHeartbeatRequest): Step {
    const step = nextStep(image, broker, request, this.#progressOf(image, broker))
    if (step !== 'depart') return step
    // Delay the shutdown rather than move leadership to brokers that may be dead. Each of them will
    // soon send a heartbeat or be fenced.
    const others = [...image.brokers.values()].filter(({ isFenced }) => !isFenced)
    return others.every((one) => this.#liveness.isKnownAlive(one)) ? step : 'stay'
  }

  #progressOf(image: MetadataImage, broker: BrokerImage): BrokerProgress {
    if (!broker.isInControlledShutdown || broker.isFenced) {
      return { slowestOffset: -1, departedOffset: undefined }
    }
    let departure = this.#departures.get(broker.id)
    if (departure?.epoch !== broker.epoch) departure = undefined
    if (isNeeded(new ClusterRules(image, this.#deps.settings()), broker.id)) {
      departure = undefined
      this.#departures.delete(broker.id)
    } else if (departure === undefined) {
      departure = { epoch: broker.epoch, offset: image.offset }
      this.#departures.set(broker.id, departure)
    }
    let slowestOffset = Number.MAX_SAFE_INTEGER
    for (const { id } of image.brokers.values()) {
      if (id === broker.id || !isActive(image, id) || demotedNodes(image).has(id)) continue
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
    // A newer registration may have been applied while this one was completing.
    if (this.#image.brokers.get(id)?.epoch === epoch) {
      this.#liveness.registered({ id, epoch }, this.#nowMs())
    }
    this.#deps.logger.info('Registered a broker', {
      event: 'controller.broker_registered',
      broker: id,
      epoch,
      rack: request.rack,
    })
    if (lost.length > 0) {
      this.#deps.logger.warn(
        'A broker registered without some of its log directories; their replicas will be ' +
          'copied to it again',
        { event: 'controller.directories_lost', broker: id, directories: lost },
      )
    }
    this.settle()
  }

  #onFailure(error: unknown): void {
    if (!(error instanceof NotLeaderError)) this.#deps.onError(error)
  }

  get #image(): MetadataImage {
    return this.#deps.image()
  }

  #nowMs(): number {
    return this.#deps.clock.monotonicMs()
  }
}

/** A new partition counts too, because it starts with all of its active replicas in the ISR. */
function involvesDemotion(before: MetadataImage, after: MetadataImage): boolean {
  const hasChanged = before.configs !== after.configs || before.topics !== after.topics
  return hasChanged && demotedNodes(before).size + demotedNodes(after).size > 0
}

function lostDirectories(
  before: BrokerImage | undefined,
  { logDirs }: BrokerRegistrationRequest,
): string[] {
  return (before?.logDirs ?? []).filter((id) => ![...logDirs].includes(id))
}
