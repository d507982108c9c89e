/** Plans a rebalance without sizes, which shows how even the cluster could be. */

import type { Clock } from '../../../base/clock.ts'
import { inBackground } from '../../../base/slices.ts'
import { hasSameLayout, type MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { dedicatedNodes } from '../../../kafka/metadata/placement/cluster-layout.ts'
import type { ClusterPlan, PlanningContext } from '../../../kafka/metadata/rebalance/planning.ts'
import { NO_PLAN, planCluster } from '../../../kafka/metadata/rebalance/planning.ts'
import { storedPlan } from '../../../kafka/metadata/rebalance/stored-plan.ts'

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
  /** The image that the last review began with. */
  #reviewed: MetadataImage | undefined
  #nextReviewMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async sample(context: PlanningContext, isReviewer: boolean): Promise<void> {
    const { image } = context
    if (!isReviewer || storedPlan(image) !== undefined) {
      this.plan = NO_PLAN
      this.#reviewed = undefined
      return
    }
    if (hasSameLayout(image, this.#reviewed) || this.#clock.monotonicMs() < this.#nextReviewMs)
      return
    this.#reviewed = image
    this.#nextReviewMs = Number.POSITIVE_INFINITY
    const nodes = { leavingNodes: [], joiningNodes: [] }
    const request = { ...nodes, goal: 'rebalance', replicationFactor: 0, sizes: [], disks: [] }
    const plan = await inBackground(this.#clock, planCluster(context, request))
    if (this.#reviewed === image) this.plan = plan
    const excess = Math.max(0, image.partitionCount - SMALL_CLUSTER_PARTITIONS)
    this.#nextReviewMs = this.#clock.monotonicMs() + excess * PAUSE_MS_PER_PARTITION
  }
}
