/** Describes the cluster to clients: brokers, features and log directories. */

import { type Clock, delay } from '../../base/clock.ts'
import { parentOf } from '../../base/directories.ts'
import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import { KAFKA_STORAGE_ERROR } from '../../base/wire/errors.ts'
import type {
  DescribeLogDirsRequest,
  DescribeLogDirsResponse,
} from '../../base/wire/messages/35-describe-log-dirs.ts'
import type { RequestContext } from '../../kafka/api/define.ts'
import type {
  BrokerDescription,
  ClusterPort,
  ControllerContact,
  Features,
  NodeHealth,
} from '../../kafka/control.ts'
import { KRAFT_FEATURE, SUPPORTED_FEATURES } from '../../kafka/metadata/image/features.ts'
import type { MetadataQuorum } from '../../kafka/metadata/quorum/quorum.ts'
import { historyOf } from '../../kafka/metadata/quorum/rival-recoveries.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import type { LogStore } from '../../storage/log/store/store.ts'
import type { HealthMonitor } from '../health/monitor.ts'
import { hiddenPartitionFindings } from '../health/rules/availability.ts'
import { RELAY_LISTENER } from '../relay/exchange.ts'
import type { Partitions } from '../replicas/partitions.ts'

const LIVE_BROKER_POLL_MS = 20

interface ReplicaRow {
  readonly partitionIndex: number
  readonly partitionSize: number
  readonly offsetLag: number
  readonly isFutureKey: boolean
}

export class NodeCluster implements ClusterPort {
  readonly clusterId: string
  readonly nodeId: number
  readonly contact: () => ControllerContact
  readonly isUnreachable: (nodeId: number) => boolean
  readonly #quorum: MetadataQuorum
  readonly #partitions: Partitions
  readonly #store: LogStore
  readonly #disk: Disk
  readonly #health: HealthMonitor
  readonly #clock: Clock
  readonly #hasJustStarted: () => boolean

  constructor(deps: {
    clusterId: string
    nodeId: number
    quorum: MetadataQuorum
    partitions: Partitions
    store: LogStore
    disk: Disk
    health: HealthMonitor
    clock: Clock
    hasJustStarted(): boolean
    contact(): ControllerContact
    isUnreachable(nodeId: number): boolean
  }) {
    this.clusterId = deps.clusterId
    this.nodeId = deps.nodeId
    this.contact = deps.contact
    this.isUnreachable = deps.isUnreachable
    this.#quorum = deps.quorum
    this.#partitions = deps.partitions
    this.#store = deps.store
    this.#disk = deps.disk
    this.#health = deps.health
    this.#clock = deps.clock
    this.#hasJustStarted = deps.hasJustStarted
  }

  /** Every node forwards admin requests, so each reports itself as the controller. */
  get controllerId(): number {
    return this.#quorum.leaderId === -1 ? -1 : this.nodeId
  }

  get isDrained(): boolean {
    return this.#quorum.image.brokers.get(this.nodeId)?.isInControlledShutdown ?? false
  }

  get history(): string {
    return historyOf(this.#quorum.image)
  }

  brokers(listener: string): readonly BrokerDescription[] {
    const found: BrokerDescription[] = []
    for (const broker of this.#partitions.image.brokers.values()) {
      const endpoint = endpointOf(broker.endpoints, listener)
      if (endpoint === undefined) continue
      found.push({
        nodeId: broker.id,
        host: endpoint.host,
        port: endpoint.port,
        rack: broker.rack,
        isFenced: broker.isFenced,
      })
    }
    return found.sort((a, b) => a.nodeId - b.nodeId)
  }

  async waitForLiveBroker(listener: string): Promise<void> {
    while (this.#hasJustStarted() && this.brokers(listener).every(({ isFenced }) => isFenced)) {
      await delay(this.#clock, LIVE_BROKER_POLL_MS)
    }
  }

  nodesWithout(listener: string): readonly { nodeId: number; isFenced: boolean }[] {
    return [...this.#partitions.image.brokers.values()]
      .filter(({ endpoints }) => endpointOf(endpoints, listener) === undefined)
      .map(({ id, isFenced }) => ({ nodeId: id, isFenced }))
  }

  features(): Features {
    const { features, offset } = this.#partitions.image
    return {
      supported: [...SUPPORTED_FEATURES, KRAFT_FEATURE],
      finalized: [
        ...[...features].map(([name, level]) => ({ name, level })),
        { name: KRAFT_FEATURE.name, level: KRAFT_FEATURE.maxVersion },
      ],
      finalizedEpoch: offset,
    }
  }

  async health(mayDescribe: (topic: string) => boolean): Promise<NodeHealth> {
    await this.#health.refresh()
    const { findings, counts } = this.#health.report()
    const hidden = hiddenPartitionFindings(this.#health.counts, mayDescribe)
    const findingCount = Object.values(counts).reduce((sum, count) => sum + count, hidden.length)
    return { findings: [...findings, ...hidden], findingCount, warnings: this.#health.warnings() }
  }

  moveReplica(topic: string, index: number, directory: string): number {
    return this.#partitions.moves.request(topic, index, directory)
  }

  async describeLogDirs(
    _context: RequestContext,
    request: DescribeLogDirsRequest,
  ): Promise<DescribeLogDirsResponse> {
    const wanted = wantedPartitions(request)
    const results = await Promise.all(
      this.#store.directories.map((directory) => this.#describe(directory, wanted)),
    )
    return { errorCode: 0, results }
  }

  /** Describes one log directory. If `wanted` is null, all partitions are included. */
  async #describe(logDir: string, wanted: ReadonlyMap<string, ReadonlySet<number>> | null) {
    const topics = new Map<string, ReplicaRow[]>()
    for (const [topic, row] of this.#replicasIn(logDir)) {
      if (wanted !== null && wanted.get(topic)?.has(row.partitionIndex) !== true) continue
      const rows = topics.get(topic)
      if (rows === undefined) topics.set(topic, [row])
      else rows.push(row)
    }
    const space = await this.#space(logDir)
    return {
      errorCode: space === undefined ? KAFKA_STORAGE_ERROR : 0,
      logDir,
      topics: [...topics].map(([name, partitions]) => ({ name, partitions })),
      totalBytes: space?.sizeBytes ?? -1,
      usableBytes: space?.freeBytes ?? -1,
      isCordoned: false,
    }
  }

  /** Yields the replicas in a log directory, and those that are being moved there. */
  *#replicasIn(logDir: string): Generator<[topic: string, row: ReplicaRow]> {
    const isHere = (log: PartitionLog) => parentOf(log.directory) === logDir
    const rowOf = (log: PartitionLog): ReplicaRow => ({
      partitionIndex: log.partition,
      partitionSize: log.sizeBytes(),
      offsetLag: 0,
      isFutureKey: false,
    })
    for (const { topic, log } of this.#partitions.all()) if (isHere(log)) yield [topic, rowOf(log)]
    for (const { topic, index, path, log, future } of this.#partitions.moves.all()) {
      // A replica is not hosted during the final switch.
      if (isHere(log) && this.#partitions.find(topic, index) === undefined) {
        yield [topic, rowOf(log)]
      }
      if (path !== logDir) continue
      // Files are copied as bytes, so the lag in offsets is an estimate.
      const partitionSize = future?.sizeBytes ?? 0
      const share = Math.max(0, 1 - partitionSize / Math.max(1, log.sizeBytes()))
      const offsetLag = Math.ceil((log.logEndOffset - log.logStartOffset) * share)
      yield [topic, { partitionIndex: index, partitionSize, offsetLag, isFutureKey: true }]
    }
  }

  async #space(directory: string) {
    try {
      return await this.#disk.space(directory)
    } catch (error) {
      if (error instanceof StorageError) return undefined
      throw error
    }
  }
}

/** Returns the requested partitions by topic, or null for all partitions. */
function wantedPartitions({ topics }: DescribeLogDirsRequest): Map<string, Set<number>> | null {
  if (topics === null) return null
  const wanted = new Map<string, Set<number>>()
  for (const { topic, partitions } of topics) {
    const indexes = wanted.get(topic)
    if (indexes === undefined) wanted.set(topic, new Set(partitions))
    else for (const index of partitions) indexes.add(index)
  }
  return wanted
}

/** The relay reaches every broker by its ID, so any endpoint will do for a relayed request. */
function endpointOf<E extends { readonly name: string }>(
  endpoints: readonly E[],
  listener: string,
): E | undefined {
  const named = endpoints.find(({ name }) => name === listener)
  return named ?? (listener === RELAY_LISTENER ? endpoints[0] : undefined)
}
