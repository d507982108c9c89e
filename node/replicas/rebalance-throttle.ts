/**
 * Tells the leaders on this node which followers a rebalance is adding, and their rate.
 *
 * A rebalance does not use Kafka's throttle settings (KIP-73), because it would overwrite the
 * operator's own values, and would have to remove them afterwards.
 */
import { type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import { isRebalancedTo } from '../../kafka/metadata/rebalance/decisions.ts'
import { partitionOf, storedPlan } from '../../kafka/metadata/rebalance/stored-plan.ts'
import type { RebalanceRates } from '../../replication/leader/throttle.ts'

export class RebalanceThrottle implements RebalanceRates {
  readonly #current: () => MetadataImage
  /** The leaders that send to each follower, as of `#image`. */
  #senders = new Map<number, Set<number>>()
  #image: MetadataImage | undefined

  constructor(image: () => MetadataImage) {
    this.#current = image
  }

  isMoving(topicId: string, index: number, followerId: number): boolean {
    const image = this.#current()
    const partition = topicById(image, topicId)?.partitions[index]
    return partition !== undefined && isRebalancedTo(image, topicId, partition, followerId)
  }

  sendRate(): number {
    return storedPlan(this.#current())?.throttleBytesPerSecond ?? Number.MAX_SAFE_INTEGER
  }

  /** Each leader that sends to the follower gets an equal share of the rate. */
  rateTo(followerId: number): number {
    const image = this.#current()
    if (image !== this.#image) this.#senders = sendersIn(image)
    this.#image = image
    return this.sendRate() / (this.#senders.get(followerId)?.size ?? 1)
  }
}

function sendersIn(image: MetadataImage): Map<number, Set<number>> {
  const senders = new Map<number, Set<number>>()
  for (const move of storedPlan(image)?.moves.values() ?? []) {
    const partition = partitionOf(image, move)
    if (partition === undefined || partition.leader < 0) continue
    for (const id of partition.addingReplicas) {
      if (partition.isr.includes(id)) continue
      senders.set(id, (senders.get(id) ?? new Set<number>()).add(partition.leader))
    }
  }
  return senders
}
