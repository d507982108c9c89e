/**
 * The composition root of a node. All external dependencies come from the World. Components are
 * stopped in the reverse order of their start.
 *
 * At startup, the node claims its directories, joins the metadata quorum and catches up with it,
 * opens its logs and hosts its replicas, opens the client listeners, and registers as a broker. It
 * serves clients once the controller unfences it.
 */

import type { Clock, Timer } from '../base/clock.ts'
import type { DiskLock } from '../base/disk.ts'
import type { Logger } from '../base/logger.ts'
import { PartitionLines } from '../base/partition-lines.ts'
import { QuotaTable } from '../base/security/quotas.ts'
import { Turn } from '../base/turn.ts'
import type { World } from '../base/world.ts'
import { allocateProducerIds } from '../kafka/api/67-allocate-producer-ids.ts'
import type { Settings } from '../kafka/config/settings.ts'
import { topicLogConfig } from '../kafka/config/topic-log-config.ts'
import type { GroupCoordinator } from '../kafka/coordinator/group/group-coordinator.ts'
import type { Tables } from '../kafka/coordinator/snapshots/table-store.ts'
import type { TransactionCoordinator } from '../kafka/coordinator/transaction/transaction-coordinator.ts'
import { longestLeaseMs } from '../kafka/metadata/fitness/lease-lengths.ts'
import { type NodePhase, type NodeStatus, statusOf } from '../kafka/metadata/fitness/status.ts'
import { rejectForeignDirectories } from '../kafka/metadata/identity/foreign-directories.ts'
import {
  adoptClusterId,
  type Claim,
  checkOwners,
  claimDirectories,
  type Identity,
  lockMetadataDirectory,
  newUuid,
} from '../kafka/metadata/identity/meta-properties.ts'
import {
  findMetadataLog,
  hasBeenMember,
  rejectUnidentifiedDirectories,
} from '../kafka/metadata/identity/metadata-location.ts'
import { RunMarks, readRunMark } from '../kafka/metadata/identity/run-marks.ts'
import type { MetadataDelta } from '../kafka/metadata/image/apply.ts'
import {
  isBookkeepingTopic,
  type MetadataImage,
  overridesOf,
  RESOURCE,
} from '../kafka/metadata/image/image.ts'
import { isMirrored } from '../kafka/metadata/image/mirror.ts'
import type { ElectionKind } from '../kafka/metadata/partitions/election-counts.ts'
import { knownDirectory } from '../kafka/metadata/partitions/replica-facts.ts'
import {
  type MetadataQuorum,
  NotLeaderError,
  QuorumTimeoutError,
} from '../kafka/metadata/quorum/quorum.ts'
import type { RaftQuorum } from '../kafka/metadata/quorum/raft-quorum.ts'
import type { SchemaRegistry } from '../kafka/registry/registry.ts'
import { KafkaServer } from '../kafka/server/listener.ts'
import type { AdmitState } from '../kafka/state-budget.ts'
import {
  CLUSTER_LAG,
  CLUSTER_OWNERS,
  CLUSTER_RELAY,
  CLUSTER_SHARE,
  CLUSTER_THROUGHPUT,
  CLUSTER_TRANSACT,
} from '../proto/methods.ts'
import type { RaftProbe } from '../raft/probe.ts'
import { ReplicationProbe } from '../replication/probe.ts'
import { LogProbe } from '../storage/log/probe.ts'
import { type ListedLog, LogStore } from '../storage/log/store/store.ts'
import { NodeController } from './adapters/controller.ts'
import { NodeTopics } from './adapters/topics.ts'
import { BACKUP_SERVICE } from './backup/calls.ts'
import { NodeBackups } from './backup/node-backups.ts'
import { NodeBroker } from './broker.ts'
import { ClientState, requireHeap } from './client-state/client-state.ts'
import { ClusterMember, type Endpoint } from './cluster-member.ts'
import { Coordinators } from './coordination/coordinators.ts'
import { autoCreation } from './coordination/internal-topics.ts'
import { ProducerIds } from './coordination/producer-ids.ts'
import { schemaRegistryOf, serveRegistry, withValidation } from './coordination/schema-registry.ts'
import { type DescriptorBudget, descriptorBudget } from './descriptor-budget.ts'
import { HealthMonitor } from './health/monitor.ts'
import { MIRROR_SERVICE, NodeMirror } from './mirror/node-mirror.ts'
import { ClusterLags } from './monitoring/cluster-lags.ts'
import { ClusterThroughput } from './monitoring/cluster-throughput.ts'
import { GroupCensus } from './monitoring/group-census.ts'
import { PartitionLags } from './monitoring/partition-lags.ts'
import { ThroughputMeter } from './monitoring/throughput.ts'
import { connectionLimits, listenerLimits, serverOptions } from './options.ts'
import { Relay } from './relay/relay.ts'
import { DiskGenerations } from './replicas/disk-generations.ts'
import { Partitions } from './replicas/partitions.ts'
import { ProducerExpiration } from './replicas/producer-expiration.ts'
import { firstUsers } from './security/first-users.ts'
import { listenerSecurity } from './security/listener-security.ts'
import { ClientTelemetry } from './telemetry/client-telemetry.ts'
import { OtlpExporter } from './telemetry/exporter.ts'
import { NodeTier, termOf } from './tier/node-tier.ts'
import { VERSION } from './version.ts'

const SAMPLE_MS = 1000
const CLEANING_MS_MIN = 100
/** How often startup logs what it is waiting for, if the reason has changed and if it has not. */
const WAITING_LOG_MS = 5000
const WAITING_STILL_MS = 60_000
const POLL_AGAIN_MS = 20
/** How long Metadata requests may wait for a live broker. Clients time out after 30 s or more. */
const JUST_STARTED_MS = 20_000

interface NodeDeps {
  readonly world: World
  readonly settings: Settings
  readonly logger: Logger
  closeLines(): void
  readonly store: LogStore
  readonly member: ClusterMember
  readonly identity: Identity
  /** Held if the metadata log has a separate directory. */
  readonly metadataLock: DiskLock | undefined
  readonly marks: RunMarks
  readonly descriptors: DescriptorBudget
}

export class Node {
  readonly settings: Settings
  readonly identity: Identity
  readonly partitions: Partitions
  readonly coordinators: Coordinators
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
  readonly #meter: ThroughputMeter
  #justStartedUntilMs = Number.NEGATIVE_INFINITY
  readonly #telemetry: ClientTelemetry | undefined
  #phase: NodePhase = 'starting'
  readonly #deps: NodeDeps
  readonly #producerExpiration: ProducerExpiration
  readonly #diskGenerations: DiskGenerations
  #limitsOf: Pick<MetadataImage, 'quotas' | 'configs'> | undefined
  #sampling: Timer | undefined

  private constructor(deps: NodeDeps) {
    const { world, settings, logger, store, member, identity } = deps
    const { random } = world
    const { quorum, client } = member
    // Use cluster time, so that a wrong local clock does not end up in any record.
    const clock = member.mesh.time.asClock()
    const { nodeId } = settings
    this.#deps = deps
    this.settings = settings
    this.identity = identity
    this.store = store
    this.#meter = new ThroughputMeter(nodeId)
    this.throughput = new ClusterThroughput({
      self: member.self,
      meter: this.#meter,
      image: () => quorum.image,
      peer: (id) => member.mesh.peer(id),
    })
    const turn = new Turn(clock)
    const current = () => member.settings()
    this.#producerExpiration = new ProducerExpiration({ clock, store, settings: current })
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
      logEnds: member.logEnds,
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
    this.#diskGenerations = new DiskGenerations({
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
    this.census = new GroupCensus({
      heapBytes: world.heapBytes,
      clock,
      groups: this.coordinators.groups,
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
    const broker = new NodeBroker({
      telemetry: this.#telemetry,
      health: this.health,
      clock,
      contact: () => member.mesh.contact(),
      isUnreachable: (id) => member.mesh.contactWith(id) === 'unreachable',
      hasJustStarted: () => clock.monotonicMs() < this.#justStartedUntilMs,
      nodeId,
      clusterId: identity.clusterId,
      settings: current,
      quorum,
      partitions: this.partitions,
      controller,
      topics,
      groups: this.groups,
      shareGroups: this.groups.share,
      shareFetches: this.coordinators.shares.fetches,
      queues: this.coordinators.shares.queues,
      backups: this.backups,
      mirror: this.mirror,
      transactions: this.coordinators.transactions,
      producerIds,
      admitState,
      store,
      disk: world.disk,
      authorizer: member.authorizer,
      users: member.users,
    })
    world.workers?.limit?.(() => current().number('num.io.threads'))
    this.server = new KafkaServer(
      { network: world.network, workers: world.workers, clock, turn, logger, random },
      broker,
      serverOptions(settings),
    )
    this.server.counts.descriptorsMax = deps.descriptors.clientConnections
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
      coordinators,
      relay,
      schemas: this.schemas,
    })
    serveRegistry(this.relay, this.schemas, member.quorum)
    this.relay.serve(BACKUP_SERVICE, (_user, request) => this.backups.serve(request))
    this.relay.serve(MIRROR_SERVICE, (_user, request) => this.mirror.serve(request))
  }

  /**
   * Starts a node and resolves when clients can use it. `onFatal` is called on an unrecoverable
   * error, such as a failed fsync of the metadata log, and must end the process. Throws UserError
   * for problems that an operator can fix. `onRecovered` is called when the journals have been
   * replayed, which is before the node waits for any other node.
   */
  static async start(
    world: World,
    settings: Settings,
    onFatal: (error: unknown) => void,
    onRecovered?: () => void,
  ): Promise<Node> {
    const { disk, random, clock } = world
    identifyDirectories(world, settings)
    const lines = new PartitionLines(clock, world.logger.child({ node: settings.nodeId }))
    const logger: Logger = lines
    const directories = settings.logDirectories
    const descriptors = descriptorBudget(world.descriptorLimit?.())
    const incarnationId = newUuid(random)
    const store = await LogStore.open({
      directories,
      openFilesMax: descriptors.logFiles,
      sizeDivisor: world.sizeDivisor,
      deps: {
        disk,
        clock,
        random,
        logger,
        maybe: world.maybe,
        ...(world.trackAllocation && { trackAllocation: world.trackAllocation }),
      },
      journal: {
        isEnabled: settings.boolean('log.journal.enable'),
        runId: incarnationId,
        lastRunOf: (directory) => readRunMark(disk, directory)?.incarnationIds[0],
      },
      maintenanceMs: settings.number('log.retention.check.interval.ms'),
      cleaning: settings.boolean('log.cleaner.enable')
        ? {
            intervalMs: Math.max(CLEANING_MS_MIN, settings.number('log.cleaner.backoff.ms')),
            mapBytesMax: settings.number('log.cleaner.dedupe.buffer.size'),
          }
        : 'off',
    })
    logStart(logger, settings, store)
    let metadataLock: DiskLock | undefined
    let member: ClusterMember | undefined
    let node: Node | undefined
    try {
      metadataLock = await lockMetadataDirectory(disk, settings.metadataDirectory, directories)
      const { claim, wasMember } = await claimAll(world, settings, logger, store)
      await store.replayJournals()
      onRecovered?.()
      const users = settings.optionalText('sasl.first.users')
      const hashed = users === null ? undefined : firstUsers(users, random)
      member = new ClusterMember({
        world,
        settings,
        logger,
        claim,
        firstUsers: hashed === undefined ? [] : await (world.waitFor?.(hashed) ?? hashed),
        wasMember,
        incarnationId,
        ignoresCase: store.ignoresCase,
        lastTimeMs: store.checkpoints.expiryTimeMs,
        state: () => node?.state ?? 'starting',
        onStale: (isStale) => node?.server.suspend(isStale),
        onFatal,
      })
      await member.start()
      const identity = await joinCluster(world, logger, member, claim)
      const marks = marksOf(world, logger, member, claim)
      const configOf = (topic: string) => settingsOf(topic, member!).log
      store.expireProducersAfter(() => member!.settings().number('producer.id.expiration.ms'))
      requireHeap(member.quorum.image, settings.nodeId, world.heapBytes)
      await store.openLogs(configOf, (copy) => {
        return rankOf(copy, member!.quorum.image, settings.nodeId, marks)
      })
      const closeLines = () => lines.close()
      const deps = { world, settings, logger, store, member, identity, metadataLock, marks }
      node = new Node({ ...deps, closeLines, descriptors })
      await node.#serve()
      return node
    } catch (error) {
      if (node !== undefined) await node.#closeServices()
      // The replicas must still be compared with the others if the previous process crashed.
      // Mutation test: failed-start-forgets-crash
      await release({ member, store, metadataLock }, { mayMarkClean: store.lastEnd !== 'crashed' })
      lines.close()
      throw error
    }
  }

  get state(): NodeStatus {
    // A node that is cut off cannot learn that it has been fenced.
    if (this.member.mesh.contact() === 'cut-off') return statusOf(undefined, this.#phase)
    return statusOf(this.partitions.image.brokers.get(this.settings.nodeId), this.#phase)
  }

  get transactions(): TransactionCoordinator {
    return this.coordinators.transactions
  }

  get groups(): GroupCoordinator {
    return this.coordinators.groups
  }

  get tables(): Tables {
    return this.coordinators.tables
  }

  /** The client listeners, with the bound port where the settings specify 0. */
  get endpoints(): readonly Endpoint[] {
    return this.#deps.member.endpoints
  }

  get quorum(): RaftQuorum {
    return this.#deps.member.quorum
  }

  /** Raft metrics of the metadata log. */
  get raftProbe(): RaftProbe {
    return this.quorum.raftProbe
  }

  /** Partition leader elections that this node has held as the controller, by kind. */
  get elections(): Readonly<Record<ElectionKind, number>> {
    return this.#deps.member.controller.elections.counts
  }

  /** Total time for which clients were throttled, by quota. */
  get throttledSeconds(): Readonly<Record<string, number>> {
    const { mutationQuotas } = this.#deps.member.controller
    return { ...this.server.quotas.throttledSeconds, controller: mutationQuotas.throttledSeconds }
  }

  /** Pushes of client metrics, by result. */
  get telemetryPushes(): Readonly<Record<string, number>> {
    return this.#telemetry?.counts ?? { exported: 0 }
  }

  get member(): ClusterMember {
    return this.#deps.member
  }

  async #serve(): Promise<void> {
    const { settings, store, member, marks } = this.#deps
    const { partitions } = this
    this.coordinators.follow(partitions)
    const { queues } = this.coordinators.shares
    if (this.tier) this.tier.holdOf = (...log) => queues.holdOf(...log)
    // Metadata changes are queued until the initial replicas are hosted.
    const waiting: { image: MetadataImage; delta: MetadataDelta }[] = []
    let isHosted = false
    member.quorum.onApplied((image, delta) => {
      if (isHosted) this.#apply(image, delta)
      else waiting.push({ image, delta })
    })
    this.#applyLimits(member.quorum.image)
    await partitions.start()
    for (let i = 0; i < waiting.length; i++) this.#apply(waiting[i]!.image, waiting[i]!.delta)
    isHosted = true
    this.tables.start()
    member.serveReplicas(partitions)
    member.mesh.server.routeCall(CLUSTER_THROUGHPUT, this.throughput.answer)
    member.mesh.server.routeCall(CLUSTER_RELAY, this.relay.answer)
    member.mesh.server.routeCall(CLUSTER_LAG, this.lags.answer)
    member.mesh.server.routeCall(CLUSTER_TRANSACT, this.coordinators.transactionCalls.answer)
    member.mesh.server.routeCall(CLUSTER_SHARE, this.coordinators.shares.calls.answer)
    member.mesh.server.routeCall(CLUSTER_OWNERS, this.health.openTransactions.answer)
    this.#justStartedUntilMs = this.#deps.world.clock.monotonicMs() + JUST_STARTED_MS
    member.endpoints = await listen(this.server, settings, this.#deps.world)
    await store.checkpoints.makeRecoveryPoints()
    await marks.begin()
    await member.session.start()
    await partitions.settled()
    const isReported = await partitions.reportReplicas()
    // Use the image's registration only if it is this process's. The image may be stale, or may
    // hold the registration of another process with this node's ID.
    const { image } = member.quorum
    const registered =
      member.brokerEpoch(image) < 0 ? undefined : image.brokers.get(settings.nodeId)
    if (isReported && registered !== undefined) await marks.settle(registered)
    this.#sample() // take the first sample before this node leads anything
    member.session.ready()
    await member.session.whenUnfenced()
    member.meter.start()
    this.#diskGenerations.start()
    this.#producerExpiration.start()
    this.tier?.start(partitions)
    this.mirror.start()
    store.startMaintenance((log) => partitions.find(log.topic, log.partition)?.watermark.sure, {
      // Mutation test: retention-by-local-clock
      expiryTimeMs: () => member.mesh.time.nowMs(),
      holdOf: (...log) => queues.holdOf(...log),
      // The source of a mirror is like an offline replica, which `mirror back` brings up to date.
      areAllInSync: (topic, index) =>
        partitions.find(topic, index)?.areAllInSync === true &&
        !isMirrored(partitions.image, partitions.image.topics.get(topic)),
      scrubbing: {
        bytesPerSecond: () => member.settings().number('log.scrub.bytes.per.second'),
        isRateFixed: () => member.settings().isSet('log.scrub.bytes.per.second'),
        intervalMs: () => member.settings().number('log.scrub.interval.ms'),
      },
    })
    this.#phase = 'running'
  }

  #apply(image: MetadataImage, delta: MetadataDelta): void {
    this.#applyLimits(image)
    this.partitions.apply(image, delta)
    this.coordinators.apply(delta)
  }

  /** Applies client quotas and connection limits. */
  #applyLimits({ quotas, configs }: MetadataImage): void {
    const known = this.#limitsOf
    if (quotas !== known?.quotas) this.server.quotas.set(new QuotaTable(quotas.entries()))
    if (configs !== known?.configs) {
      const settings = this.#deps.member.settings()
      this.server.counts.set(connectionLimits(settings), listenerLimits(settings))
    }
    this.#limitsOf = { quotas, configs }
  }

  /**
   * The first half of a controlled shutdown: moves leadership to other nodes. The node keeps
   * responding until it is stopped, but leads nothing. Returns false if the move timed out.
   */
  async drain(timeoutMs: number): Promise<boolean> {
    const isDone = await this.#deps.member.handOverPartitions(timeoutMs)
    const isAlone = this.quorum.image.brokers.size === 1
    if (!isDone && !isAlone) {
      this.#deps.logger.info(
        'Controlled shutdown did not move all partition leadership to other nodes',
        { event: 'node.drain_incomplete' },
      )
    }
    return isDone
  }

  hasSuccessor(): boolean {
    return this.#deps.member.hasSuccessor()
  }

  /** Controlled shutdown: sends responses, fsyncs logs and marks them clean, releases locks. */
  async stop(): Promise<void> {
    if (this.#phase === 'stopped' || this.#phase === 'draining') return
    this.#phase = 'draining'
    this.#beginStopping()
    const { clock } = this.#deps.world
    const startedMs = clock.monotonicMs()
    const { member } = this.#deps
    member.mesh.peers.isLeaving = true
    if (this.settings.boolean('controlled.shutdown.enable')) {
      await this.drain(this.settings.number('controlled.shutdown.max.wait.ms'))
    }
    member.session.close()
    await this.#closeServices()
    // A replica that has not been compared with the others since a crash must still wait for them
    // after the next start.
    // Mutation test: restart-forgets-crash
    const mayMarkClean = ![...this.partitions.all()].some((one) => one.isUnconfirmed)
    await release(this.#deps, { mayMarkClean })
    this.#phase = 'stopped'
    const tookMs = Math.round(clock.monotonicMs() - startedMs)
    this.#deps.closeLines()
    this.#deps.logger.info('Node stopped', { event: 'node.stopped', tookMs })
  }

  #beginStopping(): void {
    this.#justStartedUntilMs = Number.NEGATIVE_INFINITY
    this.#sampling?.cancel()
  }

  /** Closes everything that the constructor has built, in a shutdown or after a failed start. */
  async #closeServices(): Promise<void> {
    this.#beginStopping()
    await this.server.close()
    await this.#telemetry?.close()
    this.schemas.close()
    this.backups.close()
    await this.mirror.close()
    this.tier?.close()
    await this.coordinators.close()
    await this.partitions.close()
    this.#producerExpiration.close()
    await this.#diskGenerations.close()
  }

  #sample(): void {
    const { clock } = this.#deps.world
    this.#meter.sample(this.partitions.all(), clock.monotonicMs(), clock.nowMs(), (topic) =>
      isBookkeepingTopic(this.partitions.image, topic),
    )
    this.throughput.onSample()
    this.clientState.sample()
    this.health.sample()
    this.#sampling = clock.after(SAMPLE_MS, () => this.#sample())
  }
}

type Claimed = Pick<NodeDeps, 'store' | 'metadataLock'> & { member: ClusterMember | undefined }

/** Leaves the cluster, closes the logs and unlocks the directories. */
async function release(claimed: Claimed, how: { mayMarkClean: boolean }): Promise<void> {
  await claimed.member?.stop()
  await claimed.store.close(how)
  claimed.metadataLock?.release()
}

/** Returns undefined if no endpoint for client metrics is configured. */
function telemetryOf({ world, settings, logger, member }: NodeDeps): ClientTelemetry | undefined {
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

const LAST_END = {
  none: 'first start',
  stopped: 'clean shutdown',
  crashed: 'crash or kill',
} as const

/** Logs the version, the configuration file and the data directories at startup. */
function logStart(logger: Logger, settings: Settings, store: LogStore): void {
  const { origin, notes, logDirectories: data } = settings
  logger.info('Node starting', {
    event: 'node.starting',
    version: VERSION,
    file: origin.file,
    data,
    before: LAST_END[store.lastEnd],
  })
  for (const note of notes) logger.info(note, { event: 'config.note' })
}

/** Runs before any write or lock. Throws UserError unless each directory is new or this node's. */
function identifyDirectories({ disk }: World, settings: Settings): void {
  const all = [...new Set([...settings.logDirectories, settings.metadataDirectory])]
  const clusterId = settings.optionalText('cluster.id') ?? undefined
  rejectForeignDirectories(disk, all)
  checkOwners(disk, all, { nodeId: settings.nodeId, clusterId })
}

/** Claims the directories and locates the metadata log. Throws UserError. */
async function claimAll(world: World, settings: Settings, logger: Logger, store: LogStore) {
  const { disk, random, clock, maybe } = world
  const { nodeId, logDirectories: directories, metadataDirectory: wanted } = settings
  const clusterId = settings.optionalText('cluster.id') ?? undefined
  const all = [...new Set([...directories, wanted])]
  const deps = { disk, clock, logger, maybe, probe: new LogProbe() }
  await rejectUnidentifiedDirectories(all, nodeId, deps)
  const wasMember = hasBeenMember(disk, all, clusterId)
  const topicIds = () => new Set(store.listed().flatMap(({ topicId }) => topicId ?? []))
  const place = { nodeId, directories: all, wanted, topicIds }
  const metadataDirectory = await findMetadataLog({ ...deps, ...place })
  const own = { disk, random, nodeId, directories, clusterId }
  const claim = await claimDirectories({
    ...own,
    metadataDirectory,
    wantedMetadataDirectory: wanted,
  })
  return { claim, wasMember }
}

/**
 * Reads the `last-run` file of each log directory, which reveals whether the directory is an
 * outdated copy (see run-marks.ts). This must run before any log is opened or the broker registers.
 */
function marksOf({ disk }: World, logger: Logger, member: ClusterMember, claim: Claim): RunMarks {
  const { nodeId, incarnationId } = member.self
  const paths = [...claim.directoryIds].filter(([, id]) => claim.logDirectoryIds.includes(id))
  const deps = { disk, logger, nodeId, incarnationId, directoryIds: new Map(paths) }
  return new RunMarks(deps, member.quorum.image)
}

/**
 * Ranks one of several copies of a log that were found in different directories. The criteria, in
 * order: the copy has the current topic ID, its directory was used more recently, and the metadata
 * assigns the replica to that directory.
 */
function rankOf(copy: ListedLog, image: MetadataImage, nodeId: number, marks: RunMarks): number[] {
  const topic = image.topics.get(copy.topic)
  const partition = topic?.partitions[copy.partition]
  const directoryId = partition && knownDirectory(partition, nodeId)
  const isNamed = directoryId !== undefined && directoryId === marks.ids.get(copy.parent)
  return [Number(topic?.id === copy.topicId), marks.ageOf(copy.parent), Number(isNamed)]
}

function settingsOf(topic: string, member: ClusterMember) {
  const overrides = overridesOf(member.quorum.image, RESOURCE.topic, topic)
  return topicLogConfig(overrides, member.settings())
}

/**
 * Waits until this node has applied all metadata committed so far and knows its cluster ID. Until
 * then the local metadata may be stale, and valid logs could be mistaken for stray logs.
 */
async function joinCluster(
  { clock, disk }: World,
  logger: Logger,
  { quorum, mesh }: ClusterMember,
  claim: Claim,
): Promise<Identity> {
  let loggedAtMs = clock.monotonicMs()
  let loggedReason = ''
  for (;;) {
    if (await isCurrent(quorum)) {
      const { clusterId } = quorum.image
      if (clusterId !== undefined) return adoptClusterId(disk, claim, clusterId)
    }
    const reason =
      mesh.peers.lastRejection ?? quorum.waitsToFound ?? 'the metadata quorum has no known leader'
    const restMs = reason === loggedReason ? WAITING_STILL_MS : WAITING_LOG_MS
    if (clock.monotonicMs() - loggedAtMs > restMs) {
      loggedAtMs = clock.monotonicMs()
      loggedReason = reason
      logger.warn('Waiting for a majority of controller.quorum.voters', {
        event: 'node.waiting_for_quorum',
        leader: quorum.leaderId,
        metadataOffset: quorum.image.offset,
        reason,
      })
    }
    await whenApplied(clock, quorum)
  }
}

/** Resolves when metadata is applied, or after a short delay in case none arrives. */
function whenApplied(clock: Clock, quorum: MetadataQuorum): Promise<void> {
  return new Promise((resolve) => {
    const over = () => {
      timer.cancel()
      forget()
      resolve()
    }
    const timer = clock.after(POLL_AGAIN_MS, over)
    const forget = quorum.onApplied(over)
  })
}

const CURRENT_WITHIN_MS = 5000

async function isCurrent(quorum: MetadataQuorum): Promise<boolean> {
  try {
    await quorum.whenApplied(await quorum.readIndex(), CURRENT_WITHIN_MS)
    return true
  } catch (error) {
    if (error instanceof NotLeaderError || error instanceof QuorumTimeoutError) return false
    throw error
  }
}

async function listen(server: KafkaServer, settings: Settings, world: World): Promise<Endpoint[]> {
  const endpoints: Endpoint[] = []
  for (const { name, host, port } of settings.clientListeners) {
    const listener = await server.listen(name, host, port, listenerSecurity(settings, name, world))
    endpoints.push({ name, host, port: listener.port })
  }
  return endpoints
}
