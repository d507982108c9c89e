/**
 * Commits the demotions that fitness/demotion.ts decides, and moves the controller's role to the
 * fittest voter. partition-change.ts moves the partitions of a demoted node.
 */
import type { Logger } from '../../../base/logger.ts'
import type { Decisions } from '../controller/decision.ts'
import { fittestController, type History, judgeDemotions } from '../fitness/demotion.ts'
import type { Observer } from '../fitness/observer.ts'
import { type Demotions, demotedNodes, demotionRecords } from '../image/demoted-nodes.ts'
import { type MetadataQuorum, ProposalRefusedError, QuorumTimeoutError } from '../quorum/quorum.ts'
import { withRepairs } from './broker-states.ts'

export interface DemoterDeps {
  readonly logger: Logger
  readonly decisions: Decisions
  readonly observer: Observer
  readonly quorum: Pick<MetadataQuorum, 'image' | 'transferLeadership'>
}

/** A quorum that is transferring its leadership accepts no changes, so attempts are spaced out. */
const TRANSFER_AGAIN_MS = 3000

export class Demoter {
  readonly #deps: DemoterDeps
  #history: History = { unwellAtMs: new Map(), earlier: new Map() }
  #transferAtMs = Number.NEGATIVE_INFINITY
  #isChecking = false

  constructor(deps: DemoterDeps) {
    this.#deps = deps
  }

  /** Called when this node becomes the active controller. All probations start again. */
  begin(): void {
    this.#history = { ...this.#history, unwellAtMs: new Map() }
  }

  /** Called frequently on the active controller. */
  async check(): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      const seen = this.#deps.observer.observe()
      const verdict = judgeDemotions(seen, this.#history)
      this.#history = verdict
      await this.#commit(verdict.demotions)
      if (verdict.demotions.size + seen.links.lasting.length === 0) return
      await this.#handOverQuorum(verdict.outside)
    } finally {
      this.#isChecking = false
    }
  }

  async #commit(wanted: Demotions): Promise<void> {
    const { quorum, decisions, logger } = this.#deps
    const before = demotedNodes(quorum.image)
    if (demotionRecords(quorum.image, wanted).length === 0) return
    await decisions.add((view) => {
      return { records: withRepairs(view, demotionRecords(view.image, wanted)), result: undefined }
    }, true)
    for (const [broker, demotion] of wanted) {
      if (before.has(broker)) continue
      if (demotion.failure !== undefined) {
        logger.warn('Demoted a broker that is outside the connected majority', {
          event: 'controller.broker_disconnected',
          broker,
          ...demotion.failure,
        })
        continue
      }
      const { cause, where, delayMs, peerMs } = demotion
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

  /** Runs after the demotion is committed, so that this node knows its partitions' leaders. */
  async #handOverQuorum(outside: readonly number[]): Promise<void> {
    const seen = this.#deps.observer.observe()
    const successor = fittestController(seen, outside)
    if (successor === seen.controllerId || seen.nowMs < this.#transferAtMs) return
    this.#transferAtMs = seen.nowMs + TRANSFER_AGAIN_MS
    try {
      await this.#deps.quorum.transferLeadership(successor)
    } catch (error) {
      if (!(error instanceof QuorumTimeoutError || error instanceof ProposalRefusedError))
        throw error
    }
  }
}
