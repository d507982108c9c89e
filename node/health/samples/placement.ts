/** Plans a rebalance without sizes, which shows how even the cluster could be. */

import type { Clock } from '../../../base/clock.ts'
import { Slices } from '../../../base/slices.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { dedicatedNodes } from '../../../kafka/metadata/placement/cluster-layout.ts'
import type { Steps } from '../../../kafka/metadata/placement/spread.ts'
import type { ClusterPlan, PlanningContext } from '../../../kafka/metadata/rebalance/planning.ts'
import { NO_PLAN, planCluster } from '../../../kafka/metadata/rebalance/planning.ts'
import { storedPlan } from '../../../kafka/metadata/rebalance/stored-plan.ts'

/** How long a review may hold the event loop. It continues at the next call. */
const TURN_MS = 10
/** A large cluster is reviewed less often, so that reviews take a constant share of the time. */
const PAUSE_MS_PER_PARTITION = 2
const SMALL_CLUSTER_PARTITIONS = 500

/** The controller reviews the cluster. Commands cannot ask a dedicated one, so a broker does. */
export function reviewerOf({ image, settings }: PlanningContext, controller: number): number {
  const dedicated = dedicatedNodes(image, settings)
  if (!dedicated.has(controller)) return controller
  const brokers = [...image.brokers.values()].filter(
    (one) => !one.isFenced && !dedicated.has(one.id),
  )
  return brokers.length === 0 ? controller : Math.min(...brokers.map(({ id }) => id))
}

export class PlacementReview {
  /** The result of the last complete review. */
  plan: ClusterPlan = NO_PLAN
  readonly #clock: Clock
  #steps: Steps<ClusterPlan> | undefined
  /** The image that the last review began with. */
  #reviewed: MetadataImage | undefined
  #nextReviewMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A review may take several calls in a large cluster. */
  sample(context: PlanningContext, isReviewer: boolean): void {
    const { image } = context
    if (!isReviewer || storedPlan(image) !== undefined) {
      this.plan = NO_PLAN
      this.#steps = undefined
      this.#reviewed = undefined
      return
    }
    const isDue = image !== this.#reviewed && this.#clock.monotonicMs() >= this.#nextReviewMs
    if (this.#steps === undefined && isDue) {
      this.#reviewed = image
      const nodes = { leavingNodes: [], joiningNodes: [] }
      const request = { ...nodes, goal: 'rebalance', replicationFactor: 0, sizes: [], disks: [] }
      this.#steps = planCluster(context, request)
    }
    const slice = new Slices(this.#clock, TURN_MS)
    while (this.#steps !== undefined && !slice.isOver()) {
      const step = this.#steps.next()
      if (step.done !== true) continue
      this.plan = step.value
      this.#steps = undefined
      const excess = Math.max(0, image.partitionCount - SMALL_CLUSTER_PARTITIONS)
      this.#nextReviewMs = this.#clock.monotonicMs() + excess * PAUSE_MS_PER_PARTITION
    }
  }
}
