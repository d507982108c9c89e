/**
 * Demotes slow nodes on the active controller, and reinstates them once they have been well for a
 * while (decision 31). slowness.ts judges nodes, and partition-change.ts moves their partitions.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Settings } from '../../config/settings.ts'
import type { Decisions } from '../controller/decision.ts'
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
import {
  Comparison,
  commonStallMs,
  demotionsMax,
  type NodeDelays,
  SLOW_FACTOR,
  type Slowness,
} from './slowness.ts'

export interface SlowNodesDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly decisions: Decisions
  readonly quorum: Pick<MetadataQuorum, 'image' | 'voters' | 'transferLeadership'>
  readonly sessions: Pick<BrokerSessions, 'settle' | 'isKnownDead'>
  settings(): Settings
  ownDelays(): NodeDelays | undefined
}

interface Report {
  readonly brokerEpoch: number
  readonly delays: NodeDelays
  readonly atMs: number
}

/** An older report says nothing about the present. */
const REPORT_AGE_MS = 5000
/** A demoted node that has been silent for this long is down, and no longer merely slow. */
const SILENCE_MS = 900_000
/** The first probation. It doubles whenever the node is demoted again within RELAPSE_MS. */
const PROBATION_MS = 20_000
const PROBATION_MS_MAX = 640_000
const RELAPSE_MS = 600_000
/** A quorum that is transferring its leadership accepts no changes, so attempts are spaced out. */
const TRANSFER_AGAIN_MS = 3000

export class SlowNodes {
  readonly #deps: SlowNodesDeps
  readonly #reports = new Map<number, Report>()
  /** The last time at which each demoted node was not known to be well. */
  readonly #unwellAtMs = new Map<number, number>()
  /** The last demotion of each node, and when this node last saw it in effect. */
  readonly #earlier = new Map<number, { readonly demotion: Demotion; readonly atMs: number }>()
  #settledTopics: MetadataImage['topics'] | undefined
  #beganMs = 0
  #transferAtMs = Number.NEGATIVE_INFINITY
  #isChecking = false

  constructor(deps: SlowNodesDeps) {
    this.#deps = deps
  }

  /** Called when this node becomes the active controller. */
  begin(): void {
    this.#reports.clear()
    this.#unwellAtMs.clear()
    this.#beganMs = this.#deps.clock.monotonicMs()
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
      await this.#update()
      const { image } = this.#deps.quorum
      if (demotedNodes(image).size === 0) return
      // A new partition starts with all of its active replicas in the ISR.
      if (image.topics !== this.#settledTopics) this.#deps.sessions.settle()
      this.#settledTopics = image.topics
      await this.#handOverQuorum()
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

  async #update(): Promise<void> {
    const { quorum, decisions, sessions, logger } = this.#deps
    const before = demotedNodes(quorum.image)
    const wanted = this.#wanted(quorum.image)
    if (demotionRecords(quorum.image, wanted).length === 0) return
    await decisions.add((view) => {
      return { records: withRepairs(view, demotionRecords(view.image, wanted)), result: undefined }
    }, true)
    sessions.settle()
    for (const [broker, { cause, where, delayMs, peerMs }] of wanted) {
      if (before.has(broker)) continue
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

  #wanted(image: MetadataImage): Demotions {
    const settings = this.#deps.settings()
    const thresholdMs = settings.number('broker.slow.threshold.ms')
    const wanted = new Map<number, Demotion>()
    if (thresholdMs === 0) return wanted
    const demoted = demotedNodes(image)
    const reports = this.#currentReports()
    const isBroker = (id: number) => !isDedicated(image.brokers.get(id)!, settings)
    const comparison = new Comparison({
      reports,
      thresholdMs,
      isDemoted: (id) => demoted.has(id),
      // A dedicated controller stays fast when all brokers are overloaded.
      isPeer: (id, otherId) =>
        image.brokers.get(otherId)?.isFenced === false && (isBroker(otherId) || !isBroker(id)),
    })
    const nowMs = this.#deps.clock.monotonicMs()
    const ailments: { readonly id: number; readonly delayMs: number }[] = []
    for (const [id, demotion] of demoted) {
      this.#earlier.set(id, { demotion, atMs: nowMs })
      const delayMs = reports.has(id) ? comparison.ailmentMs(id) : Number.POSITIVE_INFINITY
      if (delayMs > 0 || !this.#unwellAtMs.has(id)) this.#unwellAtMs.set(id, nowMs)
      const isWell = nowMs - this.#unwellAtMs.get(id)! >= demotion.probationMs
      const broker = image.brokers.get(id)!
      if (isWell || this.#isDown(broker)) continue
      wanted.set(id, demotion)
      // A node that is fenced and silent does no harm, so it gives way to one that does.
      ailments.push({ id, delayMs: broker.isFenced && !reports.has(id) ? 0 : delayMs })
    }
    const slow = comparison.slowest()
    if (slow === undefined) return wanted
    if (wanted.size >= demotionsMax(image.brokers.size)) {
      // The cluster cannot do without both, so it keeps the node that does much less harm.
      const [mildest] = ailments.sort((a, b) => a.delayMs - b.delayMs)
      if (SLOW_FACTOR * mildest!.delayMs > slow.delayMs) return wanted
      wanted.delete(mildest!.id)
    }
    this.#unwellAtMs.set(slow.nodeId, nowMs)
    return wanted.set(slow.nodeId, this.#demotionOf(slow, image.brokers.get(slow.nodeId)!.epoch))
  }

  #isDown(broker: BrokerImage): boolean {
    const heardMs = this.#reports.get(broker.id)?.atMs ?? this.#beganMs
    const isSilent = this.#deps.clock.monotonicMs() - heardMs > SILENCE_MS
    return broker.isFenced && (isSilent || this.#deps.sessions.isKnownDead(broker))
  }

  #demotionOf({ nodeId, ...slowness }: Slowness, brokerEpoch: number): Demotion {
    const { demotion, atMs = 0 } = this.#earlier.get(nodeId) ?? {}
    const isRelapse =
      demotion?.brokerEpoch === brokerEpoch && this.#deps.clock.monotonicMs() - atMs < RELAPSE_MS
    const probationMs = isRelapse ? 2 * demotion.probationMs : PROBATION_MS
    return { brokerEpoch, ...slowness, probationMs: Math.min(probationMs, PROBATION_MS_MAX) }
  }

  /** Runs after the demotion is committed, so that this node knows its partitions' leaders. */
  async #handOverQuorum(): Promise<void> {
    const { nodeId, quorum, clock } = this.#deps
    const demoted = demotedNodes(quorum.image)
    if (!demoted.has(nodeId) || clock.monotonicMs() < this.#transferAtMs) return
    const [successor] = quorum.voters
      .filter((voter) => isActive(quorum.image, voter.nodeId) && !demoted.has(voter.nodeId))
      .sort((a, b) => b.logEndOffset - a.logEndOffset)
    if (successor === undefined) return
    this.#transferAtMs = clock.monotonicMs() + TRANSFER_AGAIN_MS
    try {
      await quorum.transferLeadership(successor.nodeId)
    } catch (error) {
      if (!(error instanceof QuorumTimeoutError || error instanceof ProposalRefusedError))
        throw error
    }
  }
}
