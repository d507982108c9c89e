/**
 * The read-only view of a node from which metric families are collected, and the few values that
 * are cached between scrapes.
 */

import type { Clock } from '../../base/clock.ts'
import type { Collection, Histogram, Labels, MetricType } from '../../base/metrics.ts'
import { FixedLabels } from '../../base/real/exposition.ts'
import type { World } from '../../base/world.ts'
import type { PartitionImage } from '../../kafka/metadata/image/image.ts'
import type { Partition } from '../../replication/partition.ts'
import type { HealthReport } from '../health/findings/finding.ts'
import { GroupLags } from '../health/samples/group-lags.ts'
import type { PartitionCounts } from '../health/samples/metadata.ts'
import { partitionCountsOf } from '../health/samples/metadata.ts'
import type { Node } from '../node.ts'

export type Emit = (labels: Labels, value: number | Histogram) => void

/** A metric family. Dashboards and alerts rely on its name, type and help text. */
export interface Family {
  readonly name: string
  readonly type: MetricType
  readonly help: string
  collect(source: Source, emit: Emit): Collection
}

/** Up to this many partitions on a node, each partition gets its own series. */
const PARTITION_SERIES_MAX = 2000
/** Cached so that concurrent scrapes see the same value. */
const LOAD_KEPT_MS = 1000

export type SourceDeps = Pick<World, 'clock' | 'certificateEndsMs'>

export class Source {
  readonly node: Node
  readonly certificateEndsMs: () => number | undefined
  readonly clock: Clock
  readonly lags: GroupLags
  /** The report of the current scrape. Two families share it, because it scans every partition. */
  health: HealthReport | undefined
  readonly #labels = new WeakMap<Partition, FixedLabels>()
  #load = performance.eventLoopUtilization()
  #loadAtMs = Number.NEGATIVE_INFINITY
  #busy = 0

  constructor(node: Node, deps: SourceDeps) {
    this.node = node
    this.certificateEndsMs = () => deps.certificateEndsMs?.()
    this.clock = deps.clock
    this.lags = new GroupLags(node, deps.clock)
  }

  /** `metrics.partition.level`, with 'auto' decided by the number of partitions here. */
  get level(): 'none' | 'topic' | 'partition' {
    const level = this.node.settings.text('metrics.partition.level')
    if (level === 'none' || level === 'topic' || level === 'partition') return level
    return this.counts.own.replicas > PARTITION_SERIES_MAX ? 'topic' : 'partition'
  }

  /** Returns the topic and partition labels, reusing the same object across scrapes. */
  labelsOf(partition: Partition): FixedLabels {
    let labels = this.#labels.get(partition)
    if (labels === undefined) {
      labels = new FixedLabels({ topic: partition.topic, partition: String(partition.index) })
      this.#labels.set(partition, labels)
    }
    return labels
  }

  get counts(): PartitionCounts {
    return partitionCountsOf(this.node.partitions.image, this.node.settings)
  }

  /** Yields the partitions that this node leads. While it is fenced, it leads none. */
  *led(): Generator<Partition> {
    const { partitions, settings } = this.node
    if (partitions.image.brokers.get(settings.nodeId)?.isFenced) return
    for (const partition of partitions.all()) if (partition.isLeader) yield partition
  }

  get isController(): boolean {
    return this.node.quorum.leaderId === this.node.settings.nodeId
  }

  /** Returns the event loop utilization since the previous scrape. */
  busyRatio(): number {
    const nowMs = this.clock.monotonicMs()
    if (nowMs - this.#loadAtMs > LOAD_KEPT_MS) {
      const load = performance.eventLoopUtilization()
      this.#busy = performance.eventLoopUtilization(load, this.#load).utilization
      this.#load = load
      this.#loadAtMs = nowMs
    }
    return this.#busy
  }
}

/** Defines a family with a single series. */
export function single(
  name: string,
  type: MetricType,
  help: string,
  read: (source: Source) => number,
): Family {
  return { name, type, help, collect: (source, emit) => emit({}, read(source)) }
}

/** Defines a gauge of the whole cluster, which only the active controller reports. */
export function ofController(name: string, help: string, read: (source: Source) => number): Family {
  const collect: Family['collect'] = (source, emit) => {
    if (source.isController) emit({}, read(source))
  }
  return { name, type: 'gauge', help, collect }
}

/** Defines a family with a series for each partition that this node leads. */
export function perPartition(
  name: string,
  type: MetricType,
  help: string,
  read: (partition: Partition, state: PartitionImage) => number,
): Family {
  const collect: Family['collect'] = (source, emit) => {
    if (source.level !== 'partition') return
    const { topics } = source.node.partitions.image
    for (const partition of source.led()) {
      const state = topics.get(partition.topic)?.partitions[partition.index]
      if (state !== undefined) emit(source.labelsOf(partition), read(partition, state))
    }
  }
  return { name, type, help, collect }
}

/** Adds up a value over the partitions that this node leads. Undefined values are left out. */
export function sumsByTopic(
  source: Source,
  read: (partition: Partition) => number | undefined,
): Map<string, number> {
  const sums = new Map<string, number>()
  for (const partition of source.led()) {
    const value = read(partition)
    if (value !== undefined) sums.set(partition.topic, (sums.get(partition.topic) ?? 0) + value)
  }
  return sums
}
