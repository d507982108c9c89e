/** Builds the components of a node and connects them. `Node` adds their life cycle. */

import { Turn } from '../base/turn.ts'
import { allocateProducerIds } from '../kafka/api/67-allocate-producer-ids.ts'
import type { Broker } from '../kafka/broker.ts'
import type { Settings } from '../kafka/config/settings.ts'
import type { TopicValues } from '../kafka/config/topic-log-config.ts'
import type { GroupCoordinator } from '../kafka/coordinator/group/group-coordinator.ts'
import type { Tables } from '../kafka/coordinator/snapshots/table-store.ts'
import type { TransactionCoordinator } from '../kafka/coordinator/transaction/transaction-coordinator.ts'
import { describeQuotas } from '../kafka/metadata/controller/client-quotas.ts'
import { longestLeaseMs } from '../kafka/metadata/fitness/lease-lengths.ts'
import type { Identity } from '../kafka/metadata/identity/meta-properties.ts'
import type { ElectionKind } from '../kafka/metadata/partitions/election-counts.ts'
import type { RaftQuorum } from '../kafka/metadata/quorum/raft-quorum.ts'
import type { SchemaRegistry } from '../kafka/registry/registry.ts'
import { KafkaServer } from '../kafka/server/listener.ts'
import type { AdmitState } from '../kafka/state-budget.ts'
import { REPLICATION_FETCH } from '../proto/methods.ts'
import type { RaftProbe } from '../raft/probe.ts'
import type { Partition } from '../replication/partition.ts'
import { ReplicationProbe } from '../replication/probe.ts'
import type { LogStore } from '../storage/log/store/store.ts'
import { NodeCluster } from './adapters/cluster.ts'
import { NodeConfigs } from './adapters/configs.ts'
import { NodeController } from './adapters/controller.ts'
import { NodeProducers } from './adapters/producers.ts'
import { NodeTopics } from './adapters/topics.ts'
import { NodeBackups } from './backup/node-backups.ts'
import { ClientTelemetry } from './client-metrics/client-telemetry.ts'
import { OtlpExporter } from './client-metrics/exporter.ts'
import { ClientState } from './client-state/client-state.ts'
import type { ClusterMember, Endpoint } from './cluster-member.ts'
import { Coordinators } from './coordination/coordinators.ts'
import { autoCreation } from './coordination/internal-topics.ts'
import { ProducerIds } from './coordination/producer-ids.ts'
import { schemaRegistryOf, withValidation } from './coordination/schema-registry.ts'
import { HealthMonitor } from './health/monitor.ts'
import { ClusterLags } from './health/samples/cluster-lags.ts'
import { ClusterThroughput } from './health/samples/cluster-throughput.ts'
import { GroupCensus } from './health/samples/group-census.ts'
import { PartitionLags } from './health/samples/partition-lags.ts'
import { ThroughputMeter } from './health/samples/throughput.ts'
import { NodeMirror } from './mirror/node-mirror.ts'
import { serverOptions } from './options.ts'
import { exchange } from './relay/exchange.ts'
import { KAFKA_SERVICE, Relay } from './relay/relay.ts'
import { DiskGenerations } from './replicas/disk-generations.ts'
import { Partitions } from './replicas/partitions.ts'
import { ProducerExpiration } from './replicas/producer-expiration.ts'
import { isCurrent, type Opened, settingsOf } from './startup.ts'
import { NodeTier, termOf } from './tier/node-tier.ts'

export abstract class Components {
  readonly settings: Settings
  readonly identity: Identity
  readonly member: ClusterMember
  readonly quorum: RaftQuorum
  readonly store: LogStore
  readonly relay: Relay
  protected readonly meter: ThroughputMeter
  readonly throughput: ClusterThroughput
  protected readonly producerExpiration: ProducerExpiration
  /** Undefined if the node has no object store. */
  readonly tier: NodeTier | undefined
  readonly replicationProbe = new ReplicationProbe()
  readonly partitions: Partitions
  protected readonly diskGenerations: DiskGenerations
  readonly lags: ClusterLags
  readonly schemas: SchemaRegistry
  readonly coordinators: Coordinators
  readonly groups: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly tables: Tables
  readonly census: GroupCensus
  readonly mirror: NodeMirror
  readonly health: HealthMonitor
  readonly backups: NodeBackups
  readonly #telemetry: ClientTelemetry | undefined
  readonly server: KafkaServer
  readonly clientState: ClientState
  protected justStartedUntilMs = Number.NEGATIVE_INFINITY

  /** Each component depends only on those above it, except for the calls in `cyclesOf`. */
  protected constructor(deps: Opened) {
    const { world, settings, store, member } = deps
    const common = commonOf(deps)
    const { clock, nodeId } = common
    const cycles = cyclesOf(this)
    this.settings = settings
    this.identity = deps.identity
    this.member = member
    this.quorum = member.quorum
    this.store = store

    // Calls to other nodes.
    this.relay = new Relay({ ...common, clock: world.clock })
    this.meter = new ThroughputMeter(nodeId)
    this.throughput = new ClusterThroughput({ ...common, meter: this.meter })

    // The replicas.
    this.producerExpiration = new ProducerExpiration({ clock, store, settings: common.current })
    this.tier = NodeTier.open({ ...common, holdOf: cycles.holdOf })
    this.partitions = partitionsOf(common, this, cycles)
    this.diskGenerations = new DiskGenerations({ ...common, controller: member.client })
    const { relay, tier, partitions } = this
    this.lags = lagsOf(common, partitions, cycles)

    // The state that is stored in internal topics.
    const stored = { ...common, ...adaptersOf(common, partitions, cycles), partitions, relay }
    this.schemas = schemaRegistryOf({ ...stored, refreshMetadata: () => isCurrent(member.quorum) })
    this.coordinators = new Coordinators({
      ...stored,
      schemas: this.schemas.writer,
      lags: this.lags,
      heapShortage: cycles.heapShortage,
    })
    const { schemas, coordinators } = this
    this.groups = coordinators.groups
    this.transactions = coordinators.transactions
    this.tables = coordinators.tables

    // The services that use both.
    this.census = new GroupCensus({ ...common, heapBytes: world.heapBytes, groups: this.groups })
    this.mirror = new NodeMirror({ ...stored, coordinators })
    this.health = new HealthMonitor({
      ...stored,
      clock: world.clock,
      disk: world.disk,
      coordinators,
      tier,
      mirror: this.mirror,
      connections: cycles.connections,
    })
    this.backups = new NodeBackups({ ...stored, coordinators, tier })
    this.#telemetry = telemetryOf(deps)

    // The Kafka server, and the limit on the state that its clients create.
    this.server = serverOf(common, this.#broker(stored), relay)
    this.clientState = new ClientState({ ...stored, coordinators, schemas, server: this.server })
  }

  /** Returns the node as the handlers of the Kafka APIs see it. */
  #broker(deps: Common & Adapters): Broker {
    const { world, member, nodeId, clock, controller, topics, producerIds, admitState } = deps
    const { quorum, partitions, groups } = this
    const { shares } = this.coordinators
    const cluster = new NodeCluster({
      ...deps,
      disk: world.disk,
      quorum,
      partitions,
      health: this.health,
      contact: () => member.mesh.contact(),
      isUnreachable: (id) => member.mesh.contactWith(id) === 'unreachable',
      hasJustStarted: () => clock.monotonicMs() < this.justStartedUntilMs,
    })
    return {
      data: partitions,
      cluster,
      controller,
      topics,
      configs: new NodeConfigs({
        nodeId,
        partitions,
        settings: deps.current,
        membership: () => member.view(),
      }),
      groups,
      shareGroups: groups.share,
      shareFetches: shares.fetches,
      queues: shares.queues,
      backups: this.backups,
      mirror: this.mirror,
      transactions: this.transactions,
      producers: new NodeProducers(partitions, producerIds, admitState, clock),
      quotas: { describe: (request) => describeQuotas(quorum.image, request) },
      authorizer: member.authorizer,
      users: member.users,
      telemetry: this.#telemetry,
    }
  }

  /** The client listeners, with the bound port where the settings specify 0. */
  get endpoints(): readonly Endpoint[] {
    return this.member.endpoints
  }

  /** Raft metrics of the metadata log. */
  get raftProbe(): RaftProbe {
    return this.quorum.raftProbe
  }

  /** Partition leader elections that this node has held as the controller, by kind. */
  get elections(): Readonly<Record<ElectionKind, number>> {
    return this.member.controller.elections.counts
  }

  /** Total time for which clients were throttled, by quota. */
  get throttledSeconds(): Readonly<Record<string, number>> {
    const { mutationQuotas } = this.member.controller
    return { ...this.server.quotas.throttledSeconds, controller: mutationQuotas.throttledSeconds }
  }

  /** Pushes of client metrics, by result. */
  get telemetryPushes(): Readonly<Record<string, number>> {
    return this.#telemetry?.counts ?? { exported: 0 }
  }

  /** Closes the listeners first, and each other component before those that it uses. */
  protected async closeComponents(): Promise<void> {
    await this.server.close()
    await this.#telemetry?.close()
    this.schemas.close()
    this.backups.close()
    await this.mirror.close()
    this.tier?.close()
    await this.coordinators.close()
    await this.partitions.close()
    this.producerExpiration.close()
    await this.diskGenerations.close()
  }
}

type Cycles = ReturnType<typeof cyclesOf>
type Common = ReturnType<typeof commonOf>
type Adapters = ReturnType<typeof adaptersOf>

/** The calls to a component that is built after its caller. No constructor may make them. */
function cyclesOf(node: Components) {
  return {
    /** The tier keeps the records of delayed jobs. */
    holdOf: (topic: string, index: number) => node.coordinators.shares.queues.holdOf(topic, index),
    /** Partitions validate records against the registry, which is itself stored in a partition. */
    withValidation: (topic: string, of: TopicValues) => withValidation(node.schemas, topic, of),
    /** Lag allows for open transactions, and for the records that a share group has acquired. */
    blockedMs: (partition: Partition) => node.health.openTransactions.blockedMs(partition),
    firstReady: (groupId: string, { topicId, index: partition }: Partition) =>
      node.coordinators.shares.fetches.partitions
        .find({ groupId, topicId, partition })
        ?.state?.firstReady(),
    /** An internal topic is created with the settings that its coordinator defines. */
    internalTopic: (name: string) => node.coordinators.topic(name),
    /** A coordinator loads its state only if the heap can hold it. */
    heapShortage: (bytes: number) => node.clientState.heapShortage(bytes),
    /** The health monitor samples the number of connections. */
    connections: () => node.server.counts,
  }
}

function commonOf(deps: Opened) {
  const { store, member } = deps
  // Use cluster time, so that a wrong local clock does not end up in any record.
  const clock = member.mesh.time.asClock()
  return {
    ...deps,
    clock,
    turn: new Turn(clock),
    self: member.self,
    nodeId: deps.settings.nodeId,
    clusterId: deps.identity.clusterId,
    ignoresCase: store.ignoresCase,
    /** The settings, including the dynamic ones. */
    current: () => member.settings(),
    image: () => member.quorum.image,
    peer: (id: number) => member.mesh.peer(id),
    brokerEpoch: () => member.brokerEpoch(member.quorum.image),
    appendedBytes: () => store.probe.appendedBytes,
  }
}

function partitionsOf(
  { world, settings, logger, store, member, marks, nodeId, clock, turn, current }: Common,
  { tier, replicationProbe }: Pick<Components, 'tier' | 'replicationProbe'>,
  cycles: Cycles,
): Partitions {
  return new Partitions(
    {
      nodeId,
      store,
      clock,
      turn,
      sizeDivisor: world.sizeDivisor,
      logger,
      probe: replicationProbe,
      settingsOf: (topic) => cycles.withValidation(topic, settingsOf(topic, member)),
      openStream: (id, handler) => member.mesh.peer(id).stream(REPLICATION_FETCH, handler),
      controller: member.client,
      directories: marks,
      tier,
      isDedicated: settings.clientListeners.length === 0,
      askLogEnds: (id, questions) => member.logEnds.ask(id, questions),
      readRange: (id, range) => member.rangeReads.read(id, range),
      throttleRate: () => current().number('leader.replication.throttled.rate'),
      moveRate: () => current().number('replica.alter.log.dirs.io.max.bytes.per.second'),
      isRackAware: () => settings.optionalText('replica.selector.class') !== null,
      leaseUntilMs: () => member.session.lease.untilMs,
      leaseMs: () => longestLeaseMs(member.quorum.image, member.session.timeoutMs),
      lagMaxMs: () => (world.maybe('isr.lag') ? 0 : current().number('replica.lag.time.max.ms')),
      brokerEpoch: (image) => member.brokerEpoch(image),
    },
    member.quorum.image,
  )
}

function lagsOf(common: Common, partitions: Partitions, cycles: Cycles): ClusterLags {
  const { blockedMs, firstReady } = cycles
  const find = (topic: string, index: number) => partitions.find(topic, index)
  const local = new PartitionLags({ clock: common.clock, find, blockedMs, firstReady })
  return new ClusterLags({ ...common, local })
}

/** The means by which coordinators and API handlers create topics, producer IDs and other state. */
function adaptersOf(common: Common, partitions: Partitions, { internalTopic }: Cycles) {
  const { settings, member, nodeId, brokerEpoch } = common
  const creation = autoCreation(settings, { membership: () => member.view(), internalTopic })
  const controller = new NodeController(member.client, partitions)
  const topics = new NodeTopics(partitions, controller, creation, (one) => termOf(one, member))
  const producerIds = new ProducerIds(() =>
    member.client.ask(allocateProducerIds, { brokerId: nodeId, brokerEpoch: brokerEpoch() }),
  )
  const admitState: AdmitState = (kind, creator, bytes) => member.budget.admit(kind, creator, bytes)
  return { controller, topics, producerIds, admitState }
}

function serverOf(common: Common, broker: Broker, relay: Relay): KafkaServer {
  const { world, settings, logger, clock, turn, current } = common
  const { network, workers, heapBytes, random } = world
  workers?.limit?.(() => current().number('num.io.threads'))
  world.networkThreads?.limit(() => {
    const count = current().optionalText('num.network.threads')
    return count === null ? undefined : Number(count)
  })
  const deps = {
    network,
    workers,
    blocks: world.networkThreads,
    heapBytes,
    clock,
    turn,
    logger,
    random,
  }
  const server = new KafkaServer(deps, broker, serverOptions(settings))
  server.limitConnections(common.descriptors.clientConnections)
  relay.serve(KAFKA_SERVICE, (user, frame) => exchange({ clock: world.clock, server }, user, frame))
  return server
}

/** Returns undefined if no endpoint for client metrics is configured. */
function telemetryOf({ world, settings, logger, member }: Opened): ClientTelemetry | undefined {
  const endpoint = settings.optionalText('telemetry.otlp.endpoint')
  const { clock, random, fetch } = world
  if (endpoint === null || endpoint === '' || fetch === undefined) return undefined
  return new ClientTelemetry({
    clock,
    random,
    logger,
    nodeId: settings.nodeId,
    exporter: new OtlpExporter({ clock, logger, fetch }, endpoint),
    maxBytes: settings.number('telemetry.max.bytes'),
    configs: () => member.quorum.image.configs,
  })
}
