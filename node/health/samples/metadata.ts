/**
 * Samples the partitions in the metadata. The gauges and the rules all read one count of their
 * states, which is taken once for each image.
 */

import { type Steps, walk } from '../../../base/slices.ts'
import { isUnderReplicated, replicationFactorOf } from '../../../base/wire/replication-factor.ts'
import type { Settings } from '../../../kafka/config/settings.ts'
import type { MetadataDelta } from '../../../kafka/metadata/image/apply.ts'
import type { MetadataImage, PartitionImage } from '../../../kafka/metadata/image/image.ts'
import { hasSameLayout, leaderOf, topicById } from '../../../kafka/metadata/image/image.ts'
import { ClusterRules } from '../../../kafka/metadata/partitions/cluster-rules.ts'
import { requiredIsr } from '../../../kafka/metadata/partitions/partition-change.ts'
import { MINUTE_MS } from './series.ts'

export interface NodeCounts {
  replicas: number
  /** The other counts are of the partitions that the node leads. */
  leaders: number
  underReplicated: number
  underMinIsr: number
  atMinIsr: number
  reassigning: number
}

export interface TopicPartitionState {
  readonly topic: string
  readonly state: PartitionImage
}

/** A topic with a partition that needs every one of its replicas to accept writes. */
export interface FragileTopic {
  readonly name: string
  readonly minIsr: number
  readonly replicationFactor: number
}

export interface PartitionCounts {
  readonly image: MetadataImage
  readonly offline: TopicPartitionState[]
  /** Excludes the offline partitions. */
  readonly underReplicated: TopicPartitionState[]
  readonly fragile: FragileTopic[]
  /** The partitions that their preferred replica does not lead. */
  notPreferred: number
  readonly own: NodeCounts
}

const counted = new WeakMap<Settings, PartitionCounts>()

/** `settings` are those of the node, which `own` describes. */
export function* countPartitions(image: MetadataImage, settings: Settings): Steps<PartitionCounts> {
  const known = counted.get(settings)
  if (known !== undefined && hasSameLayout(image, known.image)) return known
  const own = {
    replicas: 0,
    leaders: 0,
    underReplicated: 0,
    underMinIsr: 0,
    atMinIsr: 0,
    reassigning: 0,
  }
  const counts: PartitionCounts = {
    image,
    offline: [],
    underReplicated: [],
    fragile: [],
    notPreferred: 0,
    own,
  }
  const rules = new ClusterRules(image, settings)
  for (const { name: topic, partitions } of image.topics.values()) {
    const minIsr = rules.of(topic).minInsyncReplicas
    let replicationFactor = Infinity
    yield* walk(partitions, (state) => {
      const leader = leaderOf(image, state)
      replicationFactor = Math.min(replicationFactor, replicationFactorOf(state))
      if (leader < 0) counts.offline.push({ topic, state })
      else if (isUnderReplicated(state)) counts.underReplicated.push({ topic, state })
      if (leader !== state.replicas[0]) counts.notPreferred++
      if (state.replicas.includes(settings.nodeId)) own.replicas++
      if (leader !== settings.nodeId) return
      const margin = state.isr.length - requiredIsr(minIsr, state)
      own.leaders++
      if (isUnderReplicated(state)) own.underReplicated++
      if (margin < 0) own.underMinIsr++
      if (margin === 0) own.atMinIsr++
      if (state.addingReplicas.length + state.removingReplicas.length > 0) own.reassigning++
    })
    if (replicationFactor <= minIsr) counts.fragile.push({ name: topic, minIsr, replicationFactor })
  }
  counted.set(settings, counts)
  return counts
}

const WINDOW_MS = 10 * MINUTE_MS
export const DEPARTURES_KEPT = 4

/** Remembers when each replica has left its ISR. */
export class IsrDepartures {
  /** The latest departures of each replica within one broker epoch. */
  readonly #replicas = new Map<string, { readonly node: number; readonly timesMs: number[] }>()
  #image: MetadataImage

  constructor(image: MetadataImage) {
    this.#image = image
  }

  apply(after: MetadataImage, { changedPartitions }: MetadataDelta, atMs: number): void {
    const before = this.#image
    this.#image = after
    for (const [topicId, indexes] of changedPartitions) {
      const [old, now] = [before, after].map((image) => topicById(image, topicId)?.partitions)
      for (const index of indexes) {
        const { isr = [], replicas = [] } = now?.[index] ?? {}
        for (const node of old?.[index]?.isr ?? []) {
          if (isr.includes(node) || !replicas.includes(node)) continue
          const key = `${node} ${before.brokers.get(node)?.epoch} ${topicId} ${index}`
          const timesMs = [...(this.#replicas.get(key)?.timesMs ?? []), atMs].slice(
            -DEPARTURES_KEPT,
          )
          this.#replicas.set(key, { node, timesMs })
        }
      }
    }
  }

  /** Returns the nodes with a replica whose remembered departures are all recent. */
  frequent(atMs: number): number[] {
    const nodes = new Set<number>()
    for (const [key, { node, timesMs }] of this.#replicas) {
      const { length } = timesMs.filter((ms) => atMs - ms < WINDOW_MS)
      if (length === 0) this.#replicas.delete(key)
      else if (length === DEPARTURES_KEPT) nodes.add(node)
    }
    return [...nodes]
  }
}
