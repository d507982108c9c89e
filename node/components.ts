/** Builds the components of a node and connects them. `Node` adds their life cycle. */

import { Turn } from '../base/turn.ts'
import { allocateProducerIds } from '../kafka/api/67-allocate-producer-ids.ts'
import type { Broker } from '../kafka/broker.ts'
import type { Settings } from '../kafka/config/settings.ts'
import type { GroupCoordinator } from '../kafka/coordinator/group/group-coordinator.ts'
import type { Tables } from '../kafka/coordinator/snapshots/table-store.ts'
import type { TransactionCoordinator } from '../kafka/coordinator/transaction/transaction-coordinator.ts'
import { longestLeaseMs } from '../kafka/metadata/fitness/lease-lengths.ts'
import type { Identity } from '../kafka/metadata/identity/meta-properties.ts'
import type { ElectionKind } from '../kafka/metadata/partitions/election-counts.ts'
import type { RaftQuorum } from '../kafka/metadata/quorum/raft-quorum.ts'
import type { SchemaRegistry } from '../kafka/registry/registry.ts'
import { KafkaServer } from '../kafka/server/listener.ts'
import type { AdmitState } from '../kafka/state-budget.ts'
import type { RaftProbe } from '../raft/probe.ts'
import { ReplicationProbe } from '../replication/probe.ts'
import type { LogStore } from '../storage/log/store/store.ts'
import { NodeCluster } from './adapters/cluster.ts'
import { NodeConfigs } from './adapters/configs.ts'
import { NodeController } from './adapters/controller.ts'
import { NodeProducers } from './adapters/producers.ts'
import { NodeQuotas } from './adapters/quotas.ts'
import { NodeTopics } from './adapters/topics.ts'
import { BACKUP_SERVICE } from './backup/calls.ts'
import { NodeBackups } from './backup/node-backups.ts'
import { ClientTelemetry } from './client-metrics/client-telemetry.ts'
import { OtlpExporter } from './client-metrics/exporter.ts'
import { ClientState } from './client-state/client-state.ts'
import type { ClusterMember, Endpoint } from './cluster-member.ts'
import { Coordinators } from './coordination/coordinators.ts'
import { autoCreation } from './coordination/internal-topics.ts'
import { ProducerIds } from './coordination/producer-ids.ts'
import { schemaRegistryOf, serveRegistry, withValidation } from './coordination/schema-registry.ts'
import { HealthMonitor } from './health/monitor.ts'
import { ClusterLags } from './health/samples/cluster-lags.ts'
import { ClusterThroughput } from './health/samples/cluster-throughput.ts'
import { GroupCensus } from './health/samples/group-census.ts'
import { PartitionLags } from './health/samples/partition-lags.ts'
import { ThroughputMeter } from './health/samples/throughput.ts'
import { MIRROR_SERVICE, NodeMirror } from './mirror/node-mirror.ts'
import { serverOptions } from './options.ts'
import { Relay } from './relay/relay.ts'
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
  readonly partitions: Partitions
  readonly coordinators: Coordinators
  readonly groups: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly tables: Tables
  readonly clientState: ClientState
  readonly server: KafkaServer
  readonly store: LogStore
  readonly replicationProbe = new ReplicationProbe()
  readonly throughput: ClusterThroughput
  readonly lags: ClusterLags
  readonly census: GroupCensus
  readonly relay: Relay
  readonly schemas: SchemaRegistry
  readonly health: HealthMonitor
  /** Undefined if the node has no object store. */
  readonly tier: NodeTier | undefined
  readonly backups: NodeBackups
  readonly mirror: NodeMirror
  protected readonly meter: ThroughputMeter
  protected readonly producerExpiration: ProducerExpiration
  protected readonly diskGenerations: DiskGenerations
  protected justStartedUntilMs = Number.NEGATIVE_INFINITY
  readonly #telemetry: ClientTelemetry | undefined

  protected constructor(deps: Opened) {
    const { world, settings, logger, store, member, identity } = deps
    const { random } = world
    const { quorum, client } = member
    // Use cluster time, so that a wrong local clock does not end up in any record.
    const clock = member.mesh.time.asClock()
    const { nodeId } = settings
    this.member = member
    this.quorum = quorum
    this.settings = settings
    this.identity = identity
    this.store = store
    this.meter = new ThroughputMeter(nodeId)
    this.throughput = new ClusterThroughput({
      self: member.self,
      meter: this.meter,
      image: () => quorum.image,
      peer: (id) => member.mesh.peer(id),
    })
    const turn = new Turn(clock)
    const current = () => member.settings()
    this.producerExpiration = new ProducerExpiration({ clock, store, settings: current })
    const brokerEpoch = () => member.brokerEpoch(quorum.image)
    const tier = NodeTier.open({
      world,
      logger,
      member,
      clusterId: identity.clusterId,
      appendedBytes: () => store.probe.appendedBytes,
    })
    this.tier = tier
    this.partitions = new Partitions(
      {
        nodeId,
        store,
        clock,
        turn,
        sizeDivisor: world.sizeDivisor,
        logger,
        probe: this.replicationProbe,
        settingsOf: (topic) => withValidation(this.schemas, topic, settingsOf(topic, member)),
        peers: member.replicaTransport(),
        controller: client,
        directories: deps.marks,
        tier,
        isDedicated: settings.clientListeners.length === 0,
        askLogEnds: (id, questions) => member.logEnds.ask(id, questions),
        readRange: (id, range) => member.rangeReads.read(id, range),
        throttleRate: () => current().number('leader.replication.throttled.rate'),
        moveRate: () => current().number('replica.alter.log.dirs.io.max.bytes.per.second'),
        isRackAware: () => settings.optionalText('replica.selector.class') !== null,
        leaseUntilMs: () => member.session.lease.untilMs,
        leaseMs: () => longestLeaseMs(quorum.image, member.session.timeoutMs),
        lagMaxMs: () => {
          return world.maybe('isr.lag') ? 0 : current().number('replica.lag.time.max.ms')
        },
        brokerEpoch: (image) => member.brokerEpoch(image),
      },
      quorum.image,
    )
    const { partitions } = this
    this.lags = new ClusterLags({
      self: member.self,
      clock,
      local: new PartitionLags({
        clock,
        find: (topic, index) => partitions.find(topic, index),
        blockedMs: (partition) => this.health.openTransactions.blockedMs(partition),
        inFlight: (groupId, { topicId, index: partition }) =>
          this.coordinators.shares.fetches.partitions.find({ groupId, topicId, partition })
            ?.inFlight,
      }),
      image: () => quorum.image,
      peer: (id) => member.mesh.peer(id),
    })
    const creation = autoCreation(settings, {
      brokerCount: () => quorum.image.brokers.size,
      internalTopic: (name) => this.coordinators.topic(name),
    })
    const controller = new NodeController(client, partitions)
    const topics = new NodeTopics(partitions, controller, creation, (one) => termOf(one, member))
    const producerIds = new ProducerIds(() =>
      client.ask(allocateProducerIds, { brokerId: nodeId, brokerEpoch: brokerEpoch() }),
    )
    this.diskGenerations = new DiskGenerations({
      nodeId,
      clock,
      logger,
      marks: deps.marks,
      controller: client,
      brokerEpoch,
      writtenBytes: () => store.probe.appendedBytes,
    })
    const common = { world, turn, settings, logger, partitions, topics, producerIds, member }
    this.schemas = schemaRegistryOf({
      ...common,
      relay: () => this.relay,
      refreshMetadata: () => isCurrent(quorum),
    })
    const schemas = this.schemas.writer
    const admitState: AdmitState = (kind, creator, bytes) =>
      member.budget.admit(kind, creator, bytes)
    this.coordinators = new Coordinators({
      ...common,
      controller,
      schemas,
      lags: this.lags,
      admitState,
      heapShortage: (bytes) => this.clientState.heapShortage(bytes),
    })
    const { groups, transactions, shares, tables } = this.coordinators
    this.groups = groups
    this.transactions = transactions
    this.tables = tables
    this.census = new GroupCensus({
      heapBytes: world.heapBytes,
      clock,
      groups,
      image: () => quorum.image,
    })
    this.mirror = new NodeMirror({
      ...common,
      coordinators: this.coordinators,
      ignoresCase: store.ignoresCase,
      clusterId: identity.clusterId,
      relay: () => this.relay,
    })
    this.health = new HealthMonitor({
      clock: world.clock,
      disk: world.disk,
      coordinators: this.coordinators,
      settings,
      store,
      partitions,
      member,
      tier,
      mirror: this.mirror,
      connections: () => this.server.counts,
    })
    this.backups = new NodeBackups({
      ...common,
      tier,
      coordinators: this.coordinators,
      ignoresCase: store.ignoresCase,
      relay: () => this.relay,
    })
    this.#telemetry = telemetryOf(deps)
    const cluster = new NodeCluster({
      nodeId,
      clusterId: identity.clusterId,
      clock,
      disk: world.disk,
      quorum,
      store,
      partitions,
      health: this.health,
      contact: () => member.mesh.contact(),
      isUnreachable: (id) => member.mesh.contactWith(id) === 'unreachable',
      hasJustStarted: () => clock.monotonicMs() < this.justStartedUntilMs,
    })
    const broker: Broker = {
      data: partitions,
      cluster,
      controller,
      topics,
      configs: new NodeConfigs({ nodeId, partitions, settings: current }),
      groups,
      shareGroups: groups.share,
      shareFetches: shares.fetches,
      queues: shares.queues,
      backups: this.backups,
      mirror: this.mirror,
      transactions,
      producers: new NodeProducers(partitions, producerIds, admitState, clock),
      quotas: new NodeQuotas(quorum),
      authorizer: member.authorizer,
      users: member.users,
      telemetry: this.#telemetry,
    }
    world.workers?.limit?.(() => current().number('num.io.threads'))
    const { network, workers, heapBytes } = world
    this.server = new KafkaServer(
      { network, workers, heapBytes, clock, turn, logger, random },
      broker,
      serverOptions(settings),
    )
    this.server.limitConnections(deps.descriptors.clientConnections)
    this.relay = new Relay({
      self: member.self,
      clock: world.clock,
      server: this.server,
      peer: (id) => member.mesh.peer(id),
    })
    const { coordinators, relay } = this
    this.clientState = new ClientState({
      world,
      member,
      store,
      partitions,
      server: this.server,
      coordinators,
      relay,
      schemas: this.schemas,
    })
    if (tier) tier.holdOf = (...log) => shares.queues.holdOf(...log)
    serveRegistry(this.relay, this.schemas, member.quorum)
    this.relay.serve(BACKUP_SERVICE, (_user, request) => this.backups.serve(request))
    this.relay.serve(MIRROR_SERVICE, (_user, request) => this.mirror.serve(request))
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
