/**
 * The read-only view of a node from which metric families are collected, and the few values that
 * are cached between scrapes.
 */

import type { Clock } from '../../base/clock.ts'
import type { Collection, Histogram, Labels, MetricType } from '../../base/metrics.ts'
import type { ThreadLoad } from '../../base/network.ts'
import { FixedLabels } from '../../base/real/exposition.ts'
import { inBackground, type Steps, walk } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import type { PartitionImage } from '../../kafka/metadata/image/image.ts'
import type { Partition } from '../../replication/partition.ts'
import { GroupLags } from '../health/samples/group-lags.ts'
import type { PartitionCounts } from '../health/samples/metadata.ts'
import type { Node } from '../node.ts'
import { ReplicaTotals } from './replica-totals.ts'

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

type Load = Pick<ThreadLoad, 'activeMs' | 'idleMs'>

export type SourceDeps = Pick<World, 'clock' | 'certificateEndsMs' | 'networkThreads'>

export class Source {
  readonly node: Node
  readonly certificateEndsMs: () => number | undefined
  readonly clock: Clock
  readonly lags: GroupLags
  replicas = new ReplicaTotals()
  readonly #labels = new WeakMap<Partition, FixedLabels>()
  readonly #networkThreads: SourceDeps['networkThreads']
  #loads: readonly Load[]
  #loadAtMs = Number.NEGATIVE_INFINITY
  #busy: readonly number[] = []
  #refreshing: Promise<void> | undefined

  constructor(node: Node, deps: SourceDeps) {
    this.node = node
    this.certificateEndsMs = () => deps.certificateEndsMs?.()
    this.clock = deps.clock
    this.#networkThreads = deps.networkThreads
    this.#loads = this.#readLoads()
    this.lags = new GroupLags(node, deps.clock)
  }

  /** Takes the samples that the families read. Simultaneous scrapes share them. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #refresh(): Promise<void> {
    // The lags may wait for a slow node, so they come first.
    await (this.level === 'none' ? this.node.census.take() : this.lags.refresh())
    await this.node.health.refresh()
    this.replicas = await inBackground(this.clock, ReplicaTotals.of(this.node))
  }

  /** `metrics.partition.level`, with 'auto' decided by the number of partitions here. */
  get level(): 'none' | 'topic' | 'partition' {
    const level = this.node.settings.text('metrics.partition.level')
    if (level === 'none' || level === 'topic' || level === 'partition') return level
    return this.counts.own.replicas > PARTITION_SERIES_MAX ? 'topic' : 'partition'
  }

  /** Returns the topic and partition labels, reusing the same object across scrapes. */
  labelsOf(partition: Partition): FixedLabels {
    const labels = this.#labels.getOrInsertComputed(
      partition,
      () => new FixedLabels({ topic: partition.topic, partition: String(partition.index) }),
    )
    return labels
  }

  get counts(): PartitionCounts {
    return this.node.health.counts
  }

  get isController(): boolean {
    return this.node.quorum.leaderId === this.node.settings.nodeId
  }

  /** The utilization since the previous scrape of the event loop, and of each network thread. */
  busyRatios(): readonly number[] {
    const nowMs = this.clock.monotonicMs()
    if (nowMs - this.#loadAtMs > LOAD_KEPT_MS) {
      const loads = this.#readLoads()
      this.#busy = loads.map(({ activeMs, idleMs }, at) => {
        const before = this.#loads[at] ?? { activeMs: 0, idleMs: 0 }
        const busyMs = activeMs - before.activeMs
        return busyMs > 0 ? Math.min(1, busyMs / (busyMs + idleMs - before.idleMs)) : 0
      })
      this.#loads = loads
      this.#loadAtMs = nowMs
    }
    return this.#busy
  }

  #readLoads(): Load[] {
    const { active: activeMs, idle: idleMs } = performance.eventLoopUtilization()
    return [{ activeMs, idleMs }, ...(this.#networkThreads?.loads() ?? [])]
  }
}

/** Defines a family with a single series, or with none while `read` returns undefined. */
export function single(
  name: string,
  type: MetricType,
  help: string,
  read: (source: Source) => number | Histogram | undefined,
): Family {
  const collect: Family['collect'] = (source, emit) => {
    const value = read(source)
    if (value !== undefined) emit({}, value)
  }
  return { name, type, help, collect }
}

/** Defines a family with a sum of `read` for each topic. */
export function perTopic(
  name: string,
  type: MetricType,
  help: string,
  partitionsOf: (source: Source) => Iterable<Partition>,
  read: (partition: Partition, source: Source) => number | undefined,
): Family {
  function* collect(source: Source, emit: Emit): Steps<void> {
    const sums = yield* sumsByTopic(partitionsOf(source), (one) => read(one, source))
    yield* walk(sums, ([topic, sum]) => emit({ topic }, sum))
  }
  return { name, type, help, collect }
}

/** Defines a family with a series for each value of one label. */
export function labelled(
  name: string,
  type: MetricType,
  help: string,
  label: string,
  read: (source: Source) => Iterable<readonly [string | number, number | Histogram | undefined]>,
): Family {
  const collect: Family['collect'] = (source, emit) => {
    for (const [key, value] of read(source)) {
      if (value !== undefined) emit({ [label]: String(key) }, value)
    }
  }
  return { name, type, help, collect }
}

/** Defines a gauge of the whole cluster, which only the active controller reports. */
export function ofController(name: string, help: string, read: (source: Source) => number): Family {
  return single(name, 'gauge', help, (source) => (source.isController ? read(source) : undefined))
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
    return walk(source.replicas.led, (partition) => {
      const state = topics.get(partition.topic)?.partitions[partition.index]
      if (state !== undefined) emit(source.labelsOf(partition), read(partition, state))
    })
  }
  return { name, type, help, collect }
}

/** Undefined values are left out. */
export function* sumsByTopic<T extends { readonly topic: string }>(
  items: Iterable<T>,
  read: (item: T) => number | undefined,
): Steps<Map<string, number>> {
  const sums = new Map<string, number>()
  yield* walk(items, (item) => {
    const value = read(item)
    if (value !== undefined) sums.set(item.topic, (sums.get(item.topic) ?? 0) + value)
  })
  return sums
}

export const secondsOf = (ms: number | undefined) =>
  ms === undefined ? undefined : Math.floor(ms / 1000)
