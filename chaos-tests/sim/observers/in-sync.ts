/**
 * Looks at those who may lead each partition next, ISR and ELR, as the newest metadata has them: each
 * that runs has all that is below the highest watermark that any node has shown, and has the directory
 * still in which its replica lay. What a reader was given once is never in doubt, whoever leads next.
 */

import {
  type MetadataImage,
  type PartitionImage,
  topicById,
} from '../../../metadata/image/image.ts'
import { NO_LEADER } from '../../../metadata/image/records.ts'
import { LOST_DIRECTORY } from '../../../metadata/partitions/cluster-rules.ts'
import { isLastWithAll } from '../../../metadata/partitions/partition-change.ts'
import type { Node } from '../../../node/node.ts'
import { ZERO_UUID } from '../../../wire/schema.ts'
import type { SimCluster } from '../runner/cluster.ts'
import type { Recorder } from './recorder.ts'

export type Replica =
  ReturnType<Node['partitions']['all']> extends Iterable<infer One> ? One : never

/** A node that runs, and what it has of partitions. */
export interface Host {
  readonly id: number
  readonly replicas: readonly Replica[]
}

export function hostsOf({ running }: SimCluster): Host[] {
  return running.map(({ id, running: node }) => {
    return { id, replicas: [...node!.partitions.all()] }
  })
}

/** The highest watermark of a partition, and when it was first seen. */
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
  /** Told of metadata that are newer than all before. */
  onNewest: (image: MetadataImage) => void = () => {}
  /** Of the metadata log: the last that any node has applied. */
  #applied = -1
  /** The newest that any node has applied. */
  image: MetadataImage | undefined

  constructor(cluster: SimCluster, recorder: Recorder) {
    this.#cluster = cluster
    this.#recorder = recorder
  }

  /** A node has begun to serve. */
  follow({ quorum }: Node): void {
    quorum.onApplied((image, { changedBrokers, changedPartitions }) => {
      if (image.offset <= this.#applied) return
      this.#applied = image.offset
      if (changedBrokers.size > 0) this.#lookAtDirectories(image)
      for (const [id, indexes] of changedPartitions) this.#lookForFewer(image, id, indexes)
      this.image = image
      this.onNewest(image)
    })
    this.look(hostsOf(this.#cluster))
  }

  /** Whoever has a replica no more, gave it up to others that have everything. */
  #lookForFewer(image: MetadataImage, topicId: string, indexes: ReadonlySet<number>): void {
    const before = this.image && topicById(this.image, topicId)?.partitions
    const after = topicById(image, topicId)
    for (const index of indexes) {
      const [old, partition] = [before?.[index], after?.partitions[index]]
      // Between images that are farther apart the in-sync set may have changed again.
      if (old === undefined || partition?.partitionEpoch !== old.partitionEpoch + 1) continue
      const { replicas, isr } = partition
      // A copy that a move had just begun is no loss.
      const isWhole = (id: number) =>
        !old.addingReplicas.includes(id) || mayLead(id, old) || old.lastKnownElr.includes(id)
      const gone = old.replicas.filter((id) => !replicas.includes(id) && isWhole(id))
      if (gone.length === 0) continue
      const atMs = this.#recorder.nowMs
      const scope = `${after!.name}-${index}`
      this.#recorder.add({ op: 'fewer', scope, gone, replicas, isr, atMs })
    }
  }

  /** Whoever comes back without a directory has lost what lay there. */
  #lookAtDirectories({ topics, brokers }: MetadataImage): void {
    const atMs = this.#recorder.nowMs
    for (const { name, partitions } of topics.values()) {
      for (const partition of partitions) {
        const { index, replicas, directories } = partition
        for (const node of eligibleOf(partition)) {
          // Nobody else has everything: it leads nothing until its directory is back.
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

  /** At one partition. */
  lookAt(topic: string, index: number): void {
    const hosts = this.#cluster.running.map(({ id, running: node }) => {
      const one = node!.partitions.find(topic, index)
      return { id, replicas: one === undefined ? [] : [one] }
    })
    this.look(hosts)
  }

  /** At all that the nodes that run have, or at a part of it. */
  look(hosts: readonly Host[]): void {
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
    // It may lead, and the others be cut to it, before one that has more is back.
    const { nowMs, nodes } = this.#cluster
    if (nodes.some(({ isOlderUntilMs }) => nowMs < isOlderUntilMs)) return
    const { image } = newest.quorum
    for (const { id, replicas } of hosts) {
      // Who has begun anew and is not known yet may have less than it had: it counts when it is back.
      if (image.brokers.get(id)?.isFenced !== false) continue
      for (const one of replicas) {
        const topic = image.topics.get(one.topic)
        // A node that is slow may still have the one before it of that name.
        const partition = topic?.id === one.topicId ? topic.partitions[one.index] : undefined
        if (partition !== undefined && mayLead(id, partition)) this.#compare(id, one, partition)
      }
    }
  }

  #compare(node: number, one: Replica, partition: PartitionImage): void {
    const shown = this.#watermarksOf(one)[one.index]
    const { logEndOffset: endOffset } = one
    if (shown === undefined || one.state === 'failed' || endOffset >= shown.highWatermark) return
    const sign = `${one.topicId}/${one.index} ${node} ${endOffset}`
    if (this.#noted.has(sign)) return
    this.#noted.add(sign)
    const scope = `${one.topic}-${one.index}`
    const atMs = this.#recorder.nowMs
    const eligible = eligibleOf(partition)
    this.#recorder.add({ op: 'behind', scope, node, eligible, endOffset, ...shown, atMs })
  }

  #watermarksOf({ topicId }: Replica): Shown[] {
    let known = this.#watermarks.get(topicId)
    if (known === undefined) {
      known = []
      this.#watermarks.set(topicId, known)
    }
    return known
  }

  /** All images are beginnings of one log. None, when those who know more than the rest are down. */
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
