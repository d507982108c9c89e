/**
 * Decides which replicas the operator may destroy. Every partition must keep one intact in-sync
 * replica, and the metadata must stay intact on a majority of the voters. Recovery is then always
 * possible, so a failure to recover is a bug.
 */
import {
  type MetadataImage,
  type PartitionImage,
  topicById,
} from '../../../kafka/metadata/image/image.ts'
import { wantedReplicas } from '../../../kafka/metadata/partitions/partition-change.ts'
import type { SimCluster, SimNode } from '../runner/cluster.ts'
import { VOTERS_MIN } from '../workloads/make-clients.ts'

/** Describes the data that an action is about to destroy on a node. */
export interface DataLoss {
  readonly node: SimNode
  /** Returns whether the node's replica of this partition is affected. */
  has(topic: string, partition: number): boolean
  readonly isMetadataLost: boolean
  /** True if the node may never detect the loss, so that the replica is never trusted again. */
  readonly isHidden?: boolean
}

type State = 'in sync still' | 'out of sync' | 'for good'

export class SurvivingCopies {
  readonly #cluster: SimCluster
  #image: MetadataImage | undefined
  #voterIds: readonly number[] = []
  /** Replicas that have lost data, indexed by `keyOf`. */
  readonly #incomplete = new Map<string, State>()
  /** Nodes that have lost metadata, with the offset that each must catch up to. */
  readonly #missingMetadata = new Map<number, number>()

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
  }

  /** Takes note of the newest metadata image that any node has applied. */
  apply(image: MetadataImage): void {
    this.#image = image
    this.#refreshVoters()
    for (const [key, state] of this.#incomplete) {
      const [topicId, index, node] = key.split('/')
      const partition = topicById(image, topicId!)?.partitions[Number(index)]
      const isInSync = partition?.isr.includes(Number(node))
      if (isInSync === undefined) this.#incomplete.delete(key)
      else if (!isInSync && state === 'in sync still') this.#incomplete.set(key, 'out of sync')
      // A replica that is alone in the ISR may have been elected from the ELR without catching up.
      else if (isInSync && state === 'out of sync' && partition!.isr.length > 1) {
        this.#incomplete.delete(key)
      }
    }
  }

  /** Returns whether the data may be destroyed and, if so, records it as destroyed. */
  admit(loss: DataLoss): boolean {
    this.#refreshVoters()
    if (this.#image === undefined) return false
    const copies = [...this.#copiesOf(this.#image, loss)]
    if (loss.isMetadataLost && !this.#isMetadataCovered(loss.node.id)) return false
    if (!copies.every(({ id, partition }) => this.#isCovered(id, partition, [loss.node.id]))) {
      return false
    }
    for (const { id, partition } of copies) {
      const isInSync = partition.isr.includes(loss.node.id)
      const state = isInSync ? 'in sync still' : 'out of sync'
      this.#incomplete.set(keyOf(id, partition, loss.node.id), loss.isHidden ? 'for good' : state)
    }
    if (loss.isMetadataLost) this.#missingMetadata.set(loss.node.id, this.#image.offset)
    return true
  }

  /**
   * Returns whether losing these disks together would break the quorum but leave an intact replica
   * of every partition. If so, records their replicas as destroyed.
   */
  admitDisaster(lost: readonly SimNode[]): boolean {
    this.#refreshVoters()
    const ids = lost.map(({ id }) => id)
    const left = this.#voterIds.filter((id) => !ids.includes(id))
    if (this.#image === undefined || left.length * 2 > this.#voterIds.length) return false
    for (const { id, partitions } of this.#image.topics.values()) {
      if (!partitions.every((partition) => this.#isCovered(id, partition, ids))) return false
    }
    for (const node of lost) {
      for (const { id, partition } of this.#copiesOf(this.#image, { node, has: () => true })) {
        this.#incomplete.set(keyOf(id, partition, node.id), 'in sync still')
      }
    }
    return true
  }

  /** Records that a quorum recovery has made this node the only voter. */
  onRecovered(nodeId: number): void {
    this.#voterIds = [nodeId]
  }

  /** Returns whether all other voters are running and have the newest metadata. */
  areOthersCaughtUp(nodeId: number): boolean {
    this.#refreshVoters()
    const endOffset = this.#image?.offset ?? Number.POSITIVE_INFINITY
    return this.#voterIds.every((id) => {
      const own = this.#cluster.node(id).running?.quorum
      return id === nodeId || (own !== undefined && own.image.offset >= endOffset)
    })
  }

  /** Returns whether enough voters with intact metadata would remain without this node. */
  mayRemoveVoter(nodeId: number): boolean {
    this.#refreshVoters()
    const left = this.#voterIds.filter((id) => id !== nodeId)
    return left.length >= VOTERS_MIN && this.#hasIntactMajority(left)
  }

  *#copiesOf(
    { topics }: MetadataImage,
    { node, has }: Pick<DataLoss, 'node' | 'has'>,
  ): Generator<{ readonly id: string; readonly partition: PartitionImage }> {
    for (const { id, name, partitions } of topics.values()) {
      for (const partition of partitions) {
        if (partition.replicas.includes(node.id) && has(name, partition.index)) {
          yield { id, partition }
        }
      }
    }
  }

  #isCovered(id: string, partition: PartitionImage, lostIds: readonly number[]): boolean {
    const { isr, removingReplicas } = partition
    const lastMs = Math.max(...isr.filter((one) => lostIds.includes(one)).map(this.#endOf))
    // The surviving replica's node must have stayed up at least as long as the lost nodes. If it
    // went down earlier, a metadata change that no node has applied yet may have removed the
    // replica from the ISR, or completed a reassignment.
    return isr.some((other) => {
      if (removingReplicas.includes(other) && isMoved(partition, lostIds)) return false
      const isIntact =
        !lostIds.includes(other) && !this.#incomplete.has(keyOf(id, partition, other))
      return isIntact && this.#endOf(other) >= lastMs
    })
  }

  readonly #endOf = (nodeId: number): number => {
    return this.#cluster.node(nodeId).endedAtMs ?? Number.POSITIVE_INFINITY
  }

  #isMetadataCovered(nodeId: number): boolean {
    if (this.#voterIds.length === 0) return false
    // The last controller may have changed the voters just before it went down.
    const isSecond = this.#missingMetadata.keys().some((id) => id !== nodeId)
    if (isSecond && this.#cluster.controller() === undefined) return false
    return !this.#voterIds.includes(nodeId) || this.#hasIntactMajority(this.#voterIds, nodeId)
  }

  /** Returns whether a majority of the voters, not counting `withoutId`, has intact metadata. */
  #hasIntactMajority(voterIds: readonly number[], withoutId = 0): boolean {
    const whole = voterIds.filter((id) => id !== withoutId && !this.#missingMetadata.has(id))
    return whole.length * 2 > voterIds.length
  }

  /** Refreshes the list of voters, and notes which nodes have caught up on metadata again. */
  #refreshVoters(): void {
    const quorum = this.#cluster.controller()?.running?.quorum
    if (quorum === undefined) return
    const { voters } = quorum.describe()
    this.#voterIds = voters.map(({ nodeId }) => nodeId)
    for (const [nodeId, endOffset] of this.#missingMetadata) {
      const own = this.#cluster.node(nodeId).running?.quorum
      if (own === undefined || own.image.offset < endOffset) continue
      const isIt = (one: { readonly nodeId: number }) => one.nodeId === nodeId
      // The node's metadata is considered intact again once the controller lists the node with its
      // current directory ID.
      const [has, votes] = [own.describe().voters.find(isIt), voters.find(isIt)]
      if (has?.directoryId === votes?.directoryId) this.#missingMetadata.delete(nodeId)
    }
  }
}

/** Returns whether all target replicas of the partition are on these nodes. */
function isMoved(partition: PartitionImage, nodeIds: readonly number[]): boolean {
  return wantedReplicas(partition).every((id) => nodeIds.includes(id))
}

const keyOf = (topicId: string, { index }: PartitionImage, nodeId: number): string =>
  `${topicId}/${index}/${nodeId}`
