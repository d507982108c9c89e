/**
 * Observes the ISR and ELR of each partition, as listed in the newest metadata. Each running member
 * must have all records below the highest high watermark seen on any node, and must still have its
 * log directory. A record that was served then survives any leader election.
 */

import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import {
  type MetadataImage,
  type PartitionImage,
  topicById,
} from '../../../kafka/metadata/image/image.ts'
import { NO_LEADER } from '../../../kafka/metadata/image/records.ts'
import { LOST_DIRECTORY } from '../../../kafka/metadata/partitions/cluster-rules.ts'
import { isLastWithAll } from '../../../kafka/metadata/partitions/partition-change.ts'
import type { Node } from '../../../node/node.ts'
import type { SimCluster } from '../runner/cluster.ts'
import type { Recorder } from './recorder.ts'

export type Replica =
  ReturnType<Node['partitions']['all']> extends Iterable<infer One> ? One : never

/** A running node and its replicas. */
export interface Host {
  readonly id: number
  readonly replicas: readonly Replica[]
}

export function hostsOf({ running }: SimCluster): Host[] {
  return running.map(({ id, running: node }) => {
    return { id, replicas: [...node!.partitions.all()] }
  })
}

/** A partition's highest observed high watermark, and when it was first seen. */
interface Shown {
  readonly highWatermark: number
  readonly shownAtMs: number
}

export class InSync {
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  /** By topic id, then by partition. */
  readonly #watermarks = new Map<string, Shown[]>()
  readonly #noted = new Set<string>()
  /** How many recent losses each replica had had when it was last seen complete. */
  readonly #recoveredLosses = new Map<string, number>()
  /** Called with each metadata image that is newer than all earlier ones. */
  onNewest: (image: MetadataImage) => void = () => {}
  /** The highest metadata offset that any node has applied. */
  #applied = -1
  /** The newest metadata image that any node has applied. */
  image: MetadataImage | undefined

  constructor(cluster: SimCluster, recorder: Recorder) {
    this.#cluster = cluster
    this.#recorder = recorder
  }

  /** Subscribes to the metadata of a node that has started serving. */
  follow({ quorum }: Node): void {
    quorum.onApplied((image, { changedBrokers, changedPartitions }) => {
      if (image.offset <= this.#applied) return
      this.#applied = image.offset
      if (changedBrokers.size > 0) this.#checkDirectories(image)
      for (const [id, indexes] of changedPartitions) this.#recordRemovedReplicas(image, id, indexes)
      this.image = image
      this.onNewest(image)
    })
    this.sample(hostsOf(this.#cluster))
  }

  /** Records removed replicas, so that a checker can verify that the rest were in sync. */
  #recordRemovedReplicas(
    image: MetadataImage,
    topicId: string,
    indexes: ReadonlySet<number>,
  ): void {
    const before = this.image && topicById(this.image, topicId)?.partitions
    const after = topicById(image, topicId)
    for (const index of indexes) {
      const [old, partition] = [before?.[index], after?.partitions[index]]
      // Compare only consecutive partition epochs, since the ISR may have changed again otherwise.
      if (old === undefined || partition?.partitionEpoch !== old.partitionEpoch + 1) continue
      const { replicas, isr } = partition
      // Removing a replica that a reassignment had only begun to copy loses nothing.
      const isWhole = (id: number) =>
        !old.addingReplicas.includes(id) || mayLead(id, old) || old.lastKnownElr.includes(id)
      const gone = old.replicas.filter((id) => !replicas.includes(id) && isWhole(id))
      if (gone.length === 0) continue
      const atMs = this.#recorder.nowMs
      const scope = `${after!.name}-${index}`
      const dropsEligible = gone.some((id) => mayLead(id, old))
      const exempt = dropsEligible ? [] : replicas.filter((id) => demotedNodes(image).has(id))
      this.#recorder.add({ op: 'fewer', scope, gone, replicas, isr, exempt, atMs })
    }
  }

  /** Records ISR and ELR members whose broker has registered without their log directory. */
  #checkDirectories({ topics, brokers }: MetadataImage): void {
    const atMs = this.#recorder.nowMs
    for (const { name, partitions } of topics.values()) {
      for (const partition of partitions) {
        const { index, replicas, directories } = partition
        for (const node of eligibleOf(partition)) {
          // The last replica that has all records stays eligible even without its log directory,
          // but it does not become the leader until the directory is back.
          if (partition.leader === NO_LEADER && isLastWithAll(partition, node)) continue
          const directory = directories[replicas.indexOf(node)]!
          const found = brokers.get(node)?.logDirs
          if (found === undefined || [...found, ZERO_UUID, LOST_DIRECTORY].includes(directory)) {
            continue
          }
          const scope = `${name}-${index}`
          this.#recorder.add({ op: 'displaced', scope, node, directory, found, atMs })
        }
      }
    }
  }

  /** Checks one partition. */
  checkPartition(topic: string, index: number): void {
    const hosts = this.#cluster.running.map(({ id, running: node }) => {
      const one = node!.partitions.find(topic, index)
      return { id, replicas: one === undefined ? [] : [one] }
    })
    this.sample(hosts)
  }

  /** Checks the given replicas against the highest observed high watermarks. */
  sample(hosts: readonly Host[]): void {
    const newest = this.#newest()
    if (newest === undefined) return
    for (const { replicas } of hosts) {
      for (const one of replicas) {
        const known = this.#watermarksOf(one)
        const { index, highWatermark } = one
        if (highWatermark <= (known[index]?.highWatermark ?? 0)) continue
        known[index] = { highWatermark, shownAtMs: this.#recorder.nowMs }
      }
    }
    const { nodes } = this.#cluster
    const { image } = newest.quorum
    for (const { id, replicas } of hosts) {
      // A restarted broker may have lost data, so it is checked only once it is unfenced.
      if (image.brokers.get(id)?.isFenced !== false) continue
      // Until then, the image may still show the previous process, which was unfenced.
      const { partitions } = nodes.find((node) => node.id === id)!.running!
      if (partitions.isRegistered === false) continue
      for (const one of replicas) {
        const topic = image.topics.get(one.topic)
        // A lagging node may still hold a deleted topic of the same name.
        const partition = topic?.id === one.topicId ? topic.partitions[one.index] : undefined
        if (partition !== undefined && mayLead(id, partition)) this.#compare(id, one, partition)
      }
    }
  }

  #compare(node: number, one: Replica, partition: PartitionImage): void {
    const shown = this.#watermarksOf(one)[one.index]
    const { logEndOffset: endOffset } = one
    if (one.state === 'failed') return
    if (shown !== undefined) this.#cluster.countCheck('in-sync-behind')
    const isBehind = shown !== undefined && endOffset < shown.highWatermark
    if (this.#isExcused(node, one, partition, isBehind) || !isBehind) return
    const sign = `${one.topicId}/${one.index} ${node} ${endOffset}`
    if (this.#noted.has(sign)) return
    this.#noted.add(sign)
    const scope = `${one.topic}-${one.index}`
    const atMs = this.#recorder.nowMs
    const eligible = eligibleOf(partition)
    this.#recorder.add({ op: 'behind', scope, node, eligible, endOffset, ...shown, atMs })
  }

  /**
   * A replica cannot know of a loss past its recovery point, so it may lack those records until it
   * has been complete once. Meanwhile it may wait in the ELR or lead alone, but not share the ISR.
   */
  #isExcused(node: number, one: Replica, { isr }: PartitionImage, isBehind: boolean): boolean {
    const losses = this.#cluster.node(node).recentLosses.of(one.topic, one.index)
    if (losses.length === 0) return false
    const key = `${one.topicId}/${one.index} ${node}`
    if (!isBehind) this.#recoveredLosses.set(key, losses.length)
    const isShared = isr.length > 1 && isr.includes(node)
    const pending = losses.slice(this.#recoveredLosses.get(key) ?? 0)
    return !isShared && pending.some(({ recoveryPoint }) => one.logEndOffset >= recoveryPoint)
  }

  #watermarksOf({ topicId }: Replica): Shown[] {
    const known = this.#watermarks.getOrInsert(topicId, [])
    return known
  }

  /**
   * Returns the running node with the newest metadata, or undefined if a stopped node may have
   * newer metadata.
   */
  #newest(): Node | undefined {
    const { running, nodes } = this.#cluster
    if (running.length * 2 <= nodes.length) return undefined
    let newest: Node | undefined
    for (const { running: node } of running) {
      if (newest === undefined || node!.quorum.image.offset > newest.quorum.image.offset) {
        newest = node
      }
    }
    return newest !== undefined && newest.quorum.image.offset >= this.#applied ? newest : undefined
  }
}

function mayLead(id: number, { isr, eligibleLeaderReplicas }: PartitionImage): boolean {
  return isr.includes(id) || eligibleLeaderReplicas.includes(id)
}

function eligibleOf({ isr, eligibleLeaderReplicas }: PartitionImage): number[] {
  return [...isr, ...eligibleLeaderReplicas]
}
