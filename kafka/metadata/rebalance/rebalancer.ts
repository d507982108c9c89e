/**
 * Runs rebalances on the active controller: it computes plans without blocking the event loop,
 * advances the stored plan, and unregisters removed nodes once they have stopped.
 *
 * The command does not run the plan, because a rebalance can take hours and would end with the
 * operator's terminal. Moves start a few at a time. Starting all of them would create thousands of
 * logs together, and free no disk space until nearly all had finished.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import { Slices } from '../../../base/slices.ts'
import type {
  RebalanceChange,
  RebalancePlan,
  RebalancePlanRequest,
} from '../../../base/wire/messages/rebalance.ts'
import type { Settings } from '../../config/settings.ts'
import type { BrokerSessions } from '../brokers/broker-sessions.ts'
import type { Decisions } from '../controller/decision.ts'
import type { MetadataImage } from '../image/image.ts'
import { remainingAfter } from '../partitions/reassignments.ts'
import type { MetadataQuorum } from '../quorum/quorum.ts'
import { decideCancel, decideStart, decideStep, hasReplicas, nextMoves } from './decisions.ts'
import { NO_PLAN, type PlanningContext, planCluster } from './planning.ts'
import { leavingNodes, storedPlan } from './stored-plan.ts'

/** Each plan in progress holds a copy of the cluster's layout. */
const CONCURRENT_PLANS_MAX = 4
/** A node is also fenced while it starts, so one that was never seen serving gets this long. */
const STARTING_MS = 10_000

export interface RebalancerDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly decisions: Decisions
  readonly quorum: Pick<MetadataQuorum, 'image' | 'voters'>
  readonly sessions: Pick<BrokerSessions, 'confirm' | 'unregister'>
  readonly internalReplicas: PlanningContext['internalReplicas']
  settings(): Settings
}

export class Rebalancer {
  readonly #deps: RebalancerDeps
  #planCount = 0
  #isChecking = false
  /** The last image in which the plan had no move to make. */
  #idleImage: MetadataImage | undefined
  /** For the broker epoch of each leaving node, the time from which a fenced node has stopped. */
  #stoppedFromMs = new Map<number, number>()

  constructor(deps: RebalancerDeps) {
    this.#deps = deps
  }

  async plan(request: RebalancePlanRequest): Promise<RebalancePlan> {
    const { clock, quorum, settings, internalReplicas } = this.#deps
    if (this.#planCount >= CONCURRENT_PLANS_MAX) {
      return { ...NO_PLAN, obstacle: 'the controller is computing other plans; try again' }
    }
    const context = { image: quorum.image, settings: settings(), internalReplicas }
    const steps = planCluster(context, request)
    this.#planCount++
    try {
      for (const slices = new Slices(clock); ;) {
        const step = steps.next()
        if (step.done === true) return step.value
        if (slices.isOver()) await slices.rest()
      }
    } finally {
      this.#planCount--
    }
  }

  /** Resolves with the number of moves that were queued or cancelled, or an error message. */
  async change(change: RebalanceChange): Promise<number | string> {
    const { decisions, logger } = this.#deps
    if (change.action === 'cancel') {
      const moves = await decisions.add(decideCancel)
      if (moves > 0) logger.info('Cancelled a rebalance', { event: 'rebalance.cancelled', moves })
      return moves
    }
    if (change.action !== 'start') return 'The action of a rebalance must be start or cancel.'
    const moves = await decisions.add((view) => decideStart(view, change))
    if (typeof moves === 'number' && moves > 0) {
      const { throttleBytesPerSecond } = change
      logger.info('Started a rebalance', {
        event: 'rebalance.started',
        moves,
        throttleBytesPerSecond,
      })
    }
    return moves
  }

  /** Called periodically on the active controller. */
  async check(): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      await this.#advance()
      await this.#unregisterStopped()
    } finally {
      this.#isChecking = false
    }
  }

  async #advance(): Promise<void> {
    const { quorum, sessions, decisions, logger } = this.#deps
    const { image } = quorum
    if (image === this.#idleImage || storedPlan(image) === undefined) return
    const next = nextMoves(image)
    if (next?.length === 0) {
      this.#idleImage = image
      return
    }
    const moves = next ?? []
    await sessions.confirm(
      moves.flatMap(({ move, partition }) => remainingAfter(partition, move.to)),
    )
    const confirmed = new Set(moves.map(({ move }) => move))
    const isComplete = await decisions.add((view) => decideStep(view, confirmed))
    if (isComplete) logger.info('Completed a rebalance', { event: 'rebalance.completed' })
  }

  async #unregisterStopped(): Promise<void> {
    const { quorum, clock, sessions, logger } = this.#deps
    const brokers = leavingNodes(quorum.image).flatMap((id) => quorum.image.brokers.get(id) ?? [])
    const nowMs = clock.monotonicMs()
    this.#stoppedFromMs = new Map(
      brokers.map(({ epoch, isFenced }) => {
        return [epoch, isFenced ? (this.#stoppedFromMs.get(epoch) ?? nowMs + STARTING_MS) : nowMs]
      }),
    )
    for (const { id, epoch, isFenced } of brokers) {
      if (!isFenced || nowMs < this.#stoppedFromMs.get(epoch)!) continue
      if (quorum.voters.some(({ nodeId }) => nodeId === id) || hasReplicas(quorum.image, id))
        continue
      await sessions.unregister({ brokerId: id })
      logger.info('Unregistered a removed node', { event: 'rebalance.node_removed', node: id })
    }
  }
}
