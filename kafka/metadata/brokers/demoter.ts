/**
 * Demotes nodes on the active controller, and reinstates them once they have been well for a while.
 * connectivity.ts finds the nodes outside the connected majority (decision 42), slowness.ts finds
 * the slow ones (decision 31), and partition-change.ts moves their partitions.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import {
  HANG_MS,
  NEWCOMER_MS,
  NEWCOMER_PROBATION_MS,
  PROBATION_MS,
  PROBATION_MS_MAX,
  RELAPSE_MS,
  REPORT_AGE_MS,
  SILENCE_MS,
} from '../../../base/timings.ts'
import type { Settings } from '../../config/settings.ts'
import type { Decisions } from '../controller/decision.ts'
import {
  bestController,
  type Direction,
  involves,
  type LinkGraph,
  outsideMajority,
} from '../fitness/connectivity.ts'
import {
  Comparison,
  commonStallMs,
  demotionsMax,
  type NodeDelays,
  SLOW_FACTOR,
  type Slowness,
} from '../fitness/slowness.ts'
import {
  type Demotion,
  type Demotions,
  demotedNodes,
  demotionRecords,
} from '../image/demoted-nodes.ts'
import { type BrokerImage, isActive, type MetadataImage } from '../image/image.ts'
import { isDedicated } from '../placement/cluster-layout.ts'
import { type MetadataQuorum, ProposalRefusedError, QuorumTimeoutError } from '../quorum/quorum.ts'
import type { BrokerSessions } from './broker-sessions.ts'
import { withRepairs } from './broker-states.ts'

export interface DemoterDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly decisions: Decisions
  readonly quorum: Pick<MetadataQuorum, 'image' | 'voters' | 'transferLeadership'>
  readonly sessions: Pick<BrokerSessions, 'settle' | 'isKnownDead'>
  settings(): Settings
  links(): LinkGraph
  ownDelays(): NodeDelays | undefined
}

interface Report {
  readonly brokerEpoch: number
  readonly delays: NodeDelays
  readonly atMs: number
}

/** A quorum that is transferring its leadership accepts no changes, so attempts are spaced out. */
const TRANSFER_AGAIN_MS = 3000

export class Demoter {
  readonly #deps: DemoterDeps
  readonly #reports = new Map<number, Report>()
  /** The last time at which each demoted node was not known to be well. */
  readonly #unwellAtMs = new Map<number, number>()
  /** The last demotion of each node, and when this node last saw it in effect. */
  readonly #earlier = new Map<number, { readonly demotion: Demotion; readonly atMs: number }>()
  /** When this node first saw the present registration of each broker. */
  readonly #registered = new Map<number, { readonly epoch: number; readonly atMs: number }>()
  #settledTopics: MetadataImage['topics'] | undefined
  #beganMs = 0
  #transferAtMs = Number.NEGATIVE_INFINITY
  #isChecking = false

  constructor(deps: DemoterDeps) {
    this.#deps = deps
  }

  /** Called when this node becomes the active controller. */
  begin(): void {
    this.#reports.clear()
    this.#unwellAtMs.clear()
    this.#beganMs = this.#deps.clock.monotonicMs()
    this.#noteRegistrations(Number.NEGATIVE_INFINITY)
  }

  #noteRegistrations(atMs: number): void {
    for (const { id, epoch } of this.#deps.quorum.image.brokers.values()) {
      if (this.#registered.get(id)?.epoch !== epoch) this.#registered.set(id, { epoch, atMs })
    }
  }

  /**
   * Returns the connected majority, assuming that the given brokers cannot connect to this node.
   * Their sessions can expire before they have noticed and reported that.
   */
  majorityDespite(silentIds: readonly number[]): readonly number[] {
    const { nodeId: to, links } = this.#deps
    const { running, failures } = links()
    const silent = silentIds.filter((id) => id !== to && running.includes(id))
    const all = [...failures, ...silent.map((from) => ({ from, to }))]
    const outside = this.#outsideMajority(all, all)
    return outside?.includes(to) === true ? running.filter((id) => !outside.includes(id)) : []
  }

  /**
   * The failures of one fault become lasting a moment apart, so a new choice allows for the recent
   * ones too. A choice that avoids all lasting failures is not upset by a reconnection.
   */
  #disconnectedNodes(): readonly number[] {
    const { lasting, failures } = this.#deps.links()
    const demoted = demotedNodes(this.#deps.quorum.image)
    const outside = this.#outsideMajority(lasting, failures) ?? []
    if (outside.every((id) => demoted.has(id))) return outside
    const foreseen = this.#outsideMajority(failures, failures) ?? outside
    return foreseen.filter((id) => lasting.some((one) => involves(one, id)))
  }

  /** `failures` must be avoided, and `suspected` only decides between otherwise equal nodes. */
  #outsideMajority(
    failures: readonly Direction[],
    suspected: readonly Direction[],
  ): readonly number[] | undefined {
    if (failures.length === 0) return []
    const { nodeId, quorum, links, settings } = this.#deps
    const { image } = quorum
    const { running } = links()
    // The least work has to move if a node that has none, or is about to lose it, is left out.
    const workOf = (id: number) => {
      const broker = image.brokers.get(id)
      if (broker === undefined || isDedicated(broker, settings())) return 2
      if (demotedNodes(image).has(id)) return 6
      const isSilent = suspected.some(({ from, to }) => from === id && to === nodeId)
      return isSilent || !isActive(image, id) || this.#isNewcomer(id) ? 8 : 10
    }
    // A node that cannot be called cannot lead, but it can still follow.
    const faultsOf = (id: number) =>
      suspected.reduce((sum, { from, to }) => sum + (to === id ? 3 : from === id ? 2 : 0), 0)
    const costOf = (id: number) => workOf(id) + 1 / (1 + faultsOf(id))
    const voters = quorum.voters.map((voter) => voter.nodeId)
    return outsideMajority({ running, voters, failures, costOf })
  }

  #isNewcomer(id: number): boolean {
    const { atMs = Number.POSITIVE_INFINITY } = this.#registered.get(id) ?? {}
    return this.#deps.clock.monotonicMs() - atMs < NEWCOMER_MS
  }

  onReport(nodeId: number, brokerEpoch: number, delays: NodeDelays): void {
    if (this.#deps.quorum.image.brokers.get(nodeId)?.epoch !== brokerEpoch) return
    this.#reports.set(nodeId, { brokerEpoch, delays, atMs: this.#deps.clock.monotonicMs() })
  }

  /** How long the event loops of most nodes have stalled recently, as on a starved machine. */
  get commonStallMs(): number {
    return commonStallMs([...this.#currentReports().values()])
  }

  /** Called frequently on the active controller. */
  async check(): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      const { clock, quorum, sessions } = this.#deps
      this.#noteRegistrations(clock.monotonicMs())
      const outside = this.#disconnectedNodes()
      await this.#update(outside)
      const { image } = quorum
      // A new partition starts with all of its active replicas in the ISR.
      if (demotedNodes(image).size > 0 && image.topics !== this.#settledTopics) sessions.settle()
      this.#settledTopics = image.topics
      await this.#handOverQuorum(outside)
    } finally {
      this.#isChecking = false
    }
  }

  #currentReports(): Map<number, NodeDelays> {
    const { nodeId, quorum, clock, sessions } = this.#deps
    const reports = new Map<number, NodeDelays>()
    for (const [id, { brokerEpoch, delays, atMs }] of this.#reports) {
      const broker = quorum.image.brokers.get(id)
      if (broker?.epoch !== brokerEpoch || sessions.isKnownDead(broker)) this.#reports.delete(id)
      else if (clock.monotonicMs() - atMs < REPORT_AGE_MS) reports.set(id, delays)
    }
    const own = this.#deps.ownDelays()
    if (own !== undefined && quorum.image.brokers.has(nodeId)) reports.set(nodeId, own)
    return reports
  }

  async #update(outside: readonly number[]): Promise<void> {
    const { quorum, decisions, sessions, logger } = this.#deps
    const before = demotedNodes(quorum.image)
    const wanted = this.#wanted(quorum.image, outside)
    if (demotionRecords(quorum.image, wanted).length === 0) return
    await decisions.add((view) => {
      return { records: withRepairs(view, demotionRecords(view.image, wanted)), result: undefined }
    }, true)
    sessions.settle()
    for (const [broker, { cause, where, delayMs, peerMs, failure }] of wanted) {
      if (before.has(broker)) continue
      if (failure !== undefined) {
        logger.warn('Demoted a broker that is outside the connected majority', {
          event: 'controller.broker_disconnected',
          broker,
          ...failure,
        })
        continue
      }
      logger.warn('Demoted a broker that is much slower than its peers', {
        event: 'controller.broker_demoted',
        broker,
        cause,
        where,
        delayMs,
        peerMs,
      })
    }
    for (const broker of before.keys()) {
      if (wanted.has(broker)) continue
      logger.info('Ended the demotion of a broker', { event: 'controller.demotion_ended', broker })
    }
  }

  #wanted(image: MetadataImage, outside: readonly number[]): Demotions {
    const failures = this.#deps
      .links()
      .failures.filter((one) => !outside.some((id) => involves(one, id)))
    const demoted = demotedNodes(image)
    const wanted = this.#linkDemotions(image, outside)
    const reports = this.#currentReports()
    const comparison = this.#compare(image, reports)
    const nowMs = this.#deps.clock.monotonicMs()
    const ailmentMs = (id: number, { failure }: Demotion) => {
      if (failure === undefined) return reports.has(id) ? comparison!.ailmentMs(id) : Infinity
      return image.brokers.get(id)!.isFenced || failures.some((one) => involves(one, id))
        ? Infinity
        : 0
    }
    const ailments: { readonly id: number; readonly delayMs: number }[] = []
    for (const [id, demotion] of demoted) {
      this.#earlier.set(id, { demotion, atMs: nowMs })
      if (wanted.has(id) || (comparison === undefined && demotion.failure === undefined)) continue
      const delayMs = ailmentMs(id, demotion)
      if (delayMs > 0 || !this.#unwellAtMs.has(id)) this.#unwellAtMs.set(id, nowMs)
      const isWell = nowMs - this.#unwellAtMs.get(id)! >= demotion.probationMs
      const broker = image.brokers.get(id)!
      if (isWell || this.#isDown(broker)) continue
      // A node that is fenced and silent does no harm, so it gives way to one that does.
      ailments.push({ id, delayMs: broker.isFenced && !reports.has(id) ? 0 : delayMs })
    }
    // Disconnected nodes come first, because the majority can work with a slow one.
    const places = Math.max(0, demotionsMax(image.brokers.size) - wanted.size)
    const kept = ailments
      .sort((a, b) => b.delayMs - a.delayMs)
      .slice(0, wanted.size > 0 ? places : undefined)
    for (const { id } of kept) wanted.set(id, demoted.get(id)!)
    const slow = comparison?.slowest()
    if (slow === undefined || wanted.has(slow.nodeId)) return wanted
    if (kept.length >= places) {
      // The cluster cannot do without both, so it keeps the node that does much less harm.
      const mildest = kept.at(-1)
      if (mildest === undefined || SLOW_FACTOR * mildest.delayMs > slow.delayMs) return wanted
      wanted.delete(mildest.id)
    }
    this.#unwellAtMs.set(slow.nodeId, nowMs)
    return wanted.set(slow.nodeId, this.#demotionOf(slow, image, PROBATION_MS))
  }

  /** Returns the demotions of the brokers outside the connected majority. */
  #linkDemotions(image: MetadataImage, outside: readonly number[]): Map<number, Demotion> {
    const { clock, links } = this.#deps
    const demotions = new Map<number, Demotion>()
    for (const nodeId of outside.filter((id) => image.brokers.has(id))) {
      const own = links().lasting.filter((one) => involves(one, nodeId))
      const failure = own.find(({ to }) => to === nodeId) ?? own[0]!
      const where = String(failure.from === nodeId ? failure.to : failure.from)
      const hang = { nodeId, cause: 'link', where, delayMs: HANG_MS, peerMs: 0 } as const
      const probationMs = this.#isNewcomer(nodeId) ? NEWCOMER_PROBATION_MS : PROBATION_MS
      const known = demotedNodes(image).get(nodeId)
      demotions.set(nodeId, known ?? { ...this.#demotionOf(hang, image, probationMs), failure })
      this.#unwellAtMs.set(nodeId, clock.monotonicMs())
    }
    return demotions
  }

  /** Returns undefined if slow nodes are not demoted. */
  #compare(image: MetadataImage, reports: ReadonlyMap<number, NodeDelays>): Comparison | undefined {
    const settings = this.#deps.settings()
    const thresholdMs = settings.number('broker.slow.threshold.ms')
    if (thresholdMs === 0) return undefined
    const isBroker = (id: number) => !isDedicated(image.brokers.get(id)!, settings)
    return new Comparison({
      reports,
      thresholdMs,
      isDemoted: (id) => demotedNodes(image).has(id),
      // A dedicated controller stays fast when all brokers are overloaded.
      isPeer: (id, otherId) =>
        image.brokers.get(otherId)?.isFenced === false && (isBroker(otherId) || !isBroker(id)),
    })
  }

  #isDown(broker: BrokerImage): boolean {
    const heardMs = this.#reports.get(broker.id)?.atMs ?? this.#beganMs
    const isSilent = this.#deps.clock.monotonicMs() - heardMs > SILENCE_MS
    return broker.isFenced && (isSilent || this.#deps.sessions.isKnownDead(broker))
  }

  #demotionOf(
    { nodeId, ...slowness }: Slowness,
    image: MetadataImage,
    firstProbationMs: number,
  ): Demotion {
    const brokerEpoch = image.brokers.get(nodeId)!.epoch
    const { demotion, atMs = 0 } = this.#earlier.get(nodeId) ?? {}
    const isRelapse =
      demotion?.brokerEpoch === brokerEpoch && this.#deps.clock.monotonicMs() - atMs < RELAPSE_MS
    const probationMs = isRelapse
      ? Math.max(PROBATION_MS, 2 * demotion.probationMs)
      : firstProbationMs
    return { brokerEpoch, ...slowness, probationMs: Math.min(probationMs, PROBATION_MS_MAX) }
  }

  /** Runs after the demotion is committed, so that this node knows its partitions' leaders. */
  async #handOverQuorum(outside: readonly number[]): Promise<void> {
    const { nodeId, quorum, clock, links } = this.#deps
    const { lasting } = links()
    const isFit = (id: number) => !demotedNodes(quorum.image).has(id) && !outside.includes(id)
    if ((isFit(nodeId) && lasting.length === 0) || clock.monotonicMs() < this.#transferAtMs) return
    const fails = (from: number, to: number) =>
      lasting.some((one) => one.from === from && one.to === to)
    const others = quorum.voters
      .toSorted((a, b) => b.logEndOffset - a.logEndOffset)
      .map((voter) => voter.nodeId)
      // A voter that cannot connect to this node is fenced through no fault of its own.
      .filter((id) => (fails(id, nodeId) ? !fails(nodeId, id) : isActive(quorum.image, id)))
    const successor = bestController([nodeId, ...others].filter(isFit), lasting) ?? nodeId
    if (successor === nodeId) return
    this.#transferAtMs = clock.monotonicMs() + TRANSFER_AGAIN_MS
    try {
      await quorum.transferLeadership(successor)
    } catch (error) {
      if (!(error instanceof QuorumTimeoutError || error instanceof ProposalRefusedError))
        throw error
    }
  }
}
