/**
 * The read-only view of a node from which metric families are collected, and the few values that
 * are cached between scrapes.
 */

import type { Clock } from '../../base/clock.ts'
import type { Disk, DiskSpace } from '../../base/disk.ts'
import type { Collection, Histogram, Labels, MetricType } from '../../base/metrics.ts'
import { FixedLabels } from '../../base/real/exposition.ts'
import type { PartitionStatus } from '../../base/wire/messages/mirror.ts'
import type { World } from '../../base/world.ts'
import type { GroupSnapshot } from '../../kafka/coordinator/group/group-reads.ts'
import type { ShareGroups } from '../../kafka/coordinator/group/share/share-groups.ts'
import type { CoordinatorProbe } from '../../kafka/coordinator/probe.ts'
import type { LedPartitions } from '../../kafka/coordinator/share/leader/led-partitions.ts'
import type { QueuePartition } from '../../kafka/coordinator/share/queue/queue-partition.ts'
import type { TablesProbe } from '../../kafka/coordinator/snapshots/table-store.ts'
import type { MarkerProbe, TransactionProbe } from '../../kafka/coordinator/transaction/options.ts'
import type { Transaction } from '../../kafka/coordinator/transaction/records.ts'
import type { MetadataImage, PartitionImage } from '../../kafka/metadata/image/image.ts'
import type { ElectionKind } from '../../kafka/metadata/partitions/election-counts.ts'
import type { SchemaRegistry } from '../../kafka/registry/registry.ts'
import type { ServerProbe } from '../../kafka/server/probe.ts'
import type { RaftRole } from '../../raft/driver.ts'
import type { RaftProbe } from '../../raft/probe.ts'
import type { RemoteReplica } from '../../replication/leader/remote-replica.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ReplicationProbe } from '../../replication/probe.ts'
import type { Doubt } from '../../storage/log/integrity/doubts.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import type { LogProbe } from '../../storage/log/probe.ts'
import type { TierProbe } from '../../storage/tier/probe.ts'
import type { HealthReport, Warning } from '../health/findings/finding.ts'
import type { Sampler } from '../health/sampler.ts'
import type { ClusterLags } from '../health/samples/cluster-lags.ts'
import type { GroupCensus } from '../health/samples/group-census.ts'
import type { GroupLags } from '../health/samples/group-lags.ts'
import type { RpcProbe } from '../peers/rpc-probe.ts'

export type Emit = (labels: Labels, value: number | Histogram) => void

/** A metric family. Dashboards and alerts rely on its name, type and help text. */
export interface Family {
  readonly name: string
  readonly type: MetricType
  readonly help: string
  collect(source: Source, emit: Emit): Collection
}

/** The fields of a replica that metrics read. */
export type ScrapedPartition = Pick<
  Partition,
  | 'topic'
  | 'index'
  | 'isLeader'
  | 'state'
  | 'leaderEpoch'
  | 'isr'
  | 'minIsr'
  | 'earliestOffset'
  | 'logEndOffset'
  | 'highWatermark'
  | 'lastStableOffset'
> & {
  readonly traffic: Omit<Partition['traffic'], 'countAppend' | 'countRejection'>
  readonly writes: { readonly waiting: number }
  /** The state of the followers, while this replica is the leader. */
  readonly leader:
    | {
        readonly remotes: readonly Pick<
          RemoteReplica,
          'nodeId' | 'position' | 'isAtEnd' | 'caughtUpMs'
        >[]
      }
    | undefined
  readonly log: Pick<PartitionLog, 'directory' | 'sizeBytes' | 'segmentCount'> & {
    readonly producers: { readonly size: number }
  }
}

export interface ScrapedNode {
  readonly settings: {
    readonly nodeId: number
    readonly logDirectories: readonly string[]
    list(name: string): readonly string[]
    text(name: string): string
    optionalText(name: string): string | null
    number(name: string): number
  }
  readonly identity: { readonly clusterId: string }
  readonly state: string
  readonly health: {
    report(): HealthReport
    warnings(): readonly Warning[]
    demotions(): ReadonlyMap<number, { readonly cause: string }>
    failedLinks(): readonly { readonly from: number; readonly to: number; readonly cause: string }[]
    readonly tier?: { readonly diskSecondsLeft: number | undefined }
  }
  readonly backups?: { readonly ageMs: number | undefined; readonly intervalMs: number | undefined }
  readonly mirror?: {
    readonly copies: readonly {
      readonly term: { readonly topic: string }
      readonly status: PartitionStatus
    }[]
  }
  readonly tier?:
    | {
        readonly bucket: { readonly probe: TierProbe }
        readonly cache: { readonly usedBytes: number }
      }
    | undefined
  readonly partitions: {
    doubts(): Iterable<readonly Doubt[]>
    readonly image: MetadataImage
    all(): Iterable<ScrapedPartition>
    find(topic: string, index: number): ScrapedPartition | undefined
    /** Number of reassigned logs that are kept until the new replicas catch up. */
    readonly reassignedLogCount: number
    /** Moves between log directories. */
    readonly moves: {
      readonly remainingBytes: number
      readonly results: Readonly<Record<string, number>>
    }
  }
  readonly schemas?: Pick<SchemaRegistry, 'isFollowing' | 'probe' | 'state'>
  readonly server: {
    readonly probe: ServerProbe
    readonly admission: { readonly waitingCount: number }
  }
  readonly groups: {
    readonly probe: CoordinatorProbe
    readonly lateRequests: { readonly rejected: number }
    readonly share: Pick<ShareGroups, 'positions'>
    groupSnapshot(groupId: string): GroupSnapshot | undefined
  }
  readonly census: GroupCensus
  readonly coordinators: {
    readonly shares: {
      readonly queues: { all(): readonly QueuePartition[] }
      readonly fetches: {
        readonly sessionCount: number
        readonly partitions: Pick<LedPartitions, 'probe' | 'all'>
      }
    }
  }
  readonly lags: Pick<ClusterLags, 'measure'>
  readonly transactions: {
    readonly transactions: TransactionProbe
    readonly markers: MarkerProbe
    readonly lateRequests: { readonly rejected: number }
    counts(): ReadonlyMap<string, number>
    unfinished(): Iterable<[string, Pick<Transaction, 'state' | 'startedMs'>]>
  }
  readonly clientState: {
    usage(): { bytesByKind: Readonly<Record<string, number>>; limitBytes: number }
  }
  readonly tables: { readonly probe: TablesProbe }
  readonly store: { readonly probe: LogProbe; failedLogs(): readonly { directory: string }[] }
  readonly quorum: {
    readonly leaderId: number
    readonly role: RaftRole
    readonly leaderEpoch: number
    readonly highWatermark: number
    readonly nextOffset: number
    readonly voters: readonly { readonly nodeId: number; readonly logEndOffset: number }[]
  }
  readonly replicationProbe: ReplicationProbe
  readonly raftProbe: RaftProbe
  readonly member: {
    readonly mesh: {
      readonly peers: { readonly probe: RpcProbe }
      readonly time: { readonly aheadMs: number }
    }
  }
  /** Leader elections held by this node's controller, by kind. */
  readonly elections: Readonly<Record<ElectionKind, number>>
  /** Total time for which clients were throttled, by quota. */
  readonly throttledSeconds: Readonly<Record<string, number>>
  /** Pushes of client metrics, by result. */
  readonly telemetryPushes: Readonly<Record<string, number>>
}

/** Up to this many partitions on a node, each partition gets its own series. */
const PARTITION_SERIES_MAX = 2000
const SPACE_KEPT_MS = 5000
/** Cached so that concurrent scrapes see the same value. */
const LOAD_KEPT_MS = 1000

export interface SourceDeps extends Pick<World, 'clock' | 'disk' | 'certificateEndsMs'> {
  readonly diagnosis?: Pick<Sampler, 'exported' | 'groups' | 'queues'> | undefined
}

export class Source {
  readonly node: ScrapedNode
  readonly certificateEndsMs: () => number | undefined
  readonly clock: Clock
  readonly lags: GroupLags
  readonly diagnosis: SourceDeps['diagnosis']
  /** The report of the current scrape. Two families share it, because it scans every partition. */
  health: HealthReport | undefined
  readonly #disk: Disk
  readonly #labels = new WeakMap<ScrapedPartition, FixedLabels>()
  readonly #spaces = new Map<string, DiskSpace>()
  #spacesAtMs = Number.NEGATIVE_INFINITY
  #load = performance.eventLoopUtilization()
  #loadAtMs = Number.NEGATIVE_INFINITY
  #busy = 0

  constructor(node: ScrapedNode, deps: SourceDeps & { readonly lags: GroupLags }) {
    this.node = node
    this.certificateEndsMs = () => deps.certificateEndsMs?.()
    this.clock = deps.clock
    this.lags = deps.lags
    this.diagnosis = deps.diagnosis
    this.#disk = deps.disk
  }

  /** `metrics.partition.level`, with 'auto' decided by the number of partitions here. */
  get level(): 'none' | 'topic' | 'partition' {
    const level = this.node.settings.text('metrics.partition.level')
    if (level === 'none' || level === 'topic' || level === 'partition') return level
    let count = 0
    for (const _partition of this.node.partitions.all()) {
      if (++count > PARTITION_SERIES_MAX) return 'topic'
    }
    return 'partition'
  }

  /** Returns the topic and partition labels, reusing the same object across scrapes. */
  labelsOf(partition: ScrapedPartition): FixedLabels {
    let labels = this.#labels.get(partition)
    if (labels === undefined) {
      labels = new FixedLabels({ topic: partition.topic, partition: String(partition.index) })
      this.#labels.set(partition, labels)
    }
    return labels
  }

  /** Yields the metadata of the partitions that this node leads. */
  *ledImages(): Generator<PartitionImage> {
    const { image } = this.node.partitions
    for (const topic of image.topics.values()) {
      for (const partition of topic.partitions) {
        if (partition.leader === this.node.settings.nodeId) yield partition
      }
    }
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

  /** Returns a cached value and refreshes it in the background, so a scrape never waits for I/O. */
  spaceOf(directory: string): DiskSpace | undefined {
    const nowMs = this.clock.monotonicMs()
    if (nowMs - this.#spacesAtMs > SPACE_KEPT_MS) {
      this.#spacesAtMs = nowMs
      void this.refreshDiskSpace()
    }
    return this.#spaces.get(directory)
  }

  /** Refreshes the cached disk space for the next scrape. */
  async refreshDiskSpace(): Promise<void> {
    for (const directory of this.node.settings.logDirectories) {
      try {
        this.#spaces.set(directory, await this.#disk.space(directory))
      } catch {
        // The directory is inaccessible. A missing value is better than a stale one.
        this.#spaces.delete(directory)
      }
    }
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
