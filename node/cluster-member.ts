/**
 * This node's cluster membership: the connections to other nodes, the metadata quorum, the
 * controller client and the broker registration. All of these start before the first client is
 * served and stop after the last one has disconnected.
 */

import { unlessLate } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { Vault } from '../base/security/vault.ts'
import { STALE_FOR_MS, WITHOUT_CONTROLLER_MS } from '../base/timings.ts'
import type { World } from '../base/world.ts'
import { expectNoLostPeers, nodeSecurity } from '../kafka/config/node-security.ts'
import type { Settings } from '../kafka/config/settings.ts'
import { type Disagreement, defaultsIn, disagreementsOf } from '../kafka/config/shared-defaults.ts'
import { registrationRequest } from '../kafka/metadata/brokers/broker-registrations.ts'
import { declarationsIn, declaredDefaults } from '../kafka/metadata/brokers/declared-defaults.ts'
import { Controller } from '../kafka/metadata/controller/controller.ts'
import type { View } from '../kafka/metadata/controller/decision.ts'
import { isStale } from '../kafka/metadata/fitness/self-judgement.ts'
import type { Claim } from '../kafka/metadata/identity/meta-properties.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../kafka/metadata/image/image.ts'
import { snapshotRecords } from '../kafka/metadata/image/snapshot-records.ts'
import {
  NotLeaderError,
  ProposalRefusedError,
  QuorumTimeoutError,
} from '../kafka/metadata/quorum/quorum.ts'
import { RaftQuorum } from '../kafka/metadata/quorum/raft-quorum.ts'
import { openOverrides } from '../kafka/metadata/security/secrets.ts'
import type { NewUser } from '../kafka/metadata/security/users.ts'
import { StateBudget } from '../kafka/state-budget.ts'
import {
  CLUSTER_ENDS,
  CLUSTER_HANDOVER,
  CLUSTER_METADATA,
  CLUSTER_RANGE,
  REPLICATION_FETCH,
} from '../proto/methods.ts'
import { ImageAuthorizer } from './adapters/image-authorizer.ts'
import { NodeUsers } from './adapters/users.ts'
import { internalReplicasOf } from './coordination/internal-replicas.ts'
import { migrate } from './migrations/migrate.ts'
import type { LastTime } from './peers/cluster-time.ts'
import type { ControllerClient } from './peers/controller-client.ts'
import { DelayMeter } from './peers/delay-meter.ts'
import type { SelfIdentity } from './peers/hello.ts'
import { Mesh } from './peers/mesh.ts'
import { MetadataFiles } from './peers/metadata-files.ts'
import type { BrokerSession } from './peers/session.ts'
import { HandoverCalls } from './replicas/handover-calls.ts'
import { LogEnds, NO_LOG } from './replicas/log-ends.ts'
import type { Partitions } from './replicas/partitions.ts'
import { RangeReads } from './replicas/range-reads.ts'
import { KeyFile } from './security/key-file.ts'

export interface Endpoint {
  readonly name: string
  readonly host: string
  readonly port: number
}

export interface ClusterMemberDeps {
  readonly world: World
  readonly settings: Settings
  readonly logger: Logger
  readonly claim: Claim
  /** The users in `sasl.first.users`. */
  readonly firstUsers: readonly NewUser[]
  /** Whether this node has belonged to a cluster before, whatever its directories hold now. */
  readonly wasMember: boolean
  /** Changes on every start. */
  readonly incarnationId: string
  /** Whether the file system ignores case; see LogStore. */
  readonly ignoresCase: boolean
  /** The last known cluster time; see ClusterTime. */
  readonly lastTime: LastTime | undefined
  /** Called about twice a second with whether slowness has made the metadata stale. */
  onStale(isStale: boolean): void
  onFatal(error: unknown): void
}

const SUCCESSOR_POLL_MS = 50

interface Agreement {
  brokers: MetadataImage['brokers']
  readonly declarations: string
  readonly disagreements: readonly Disagreement[]
  readonly settings: Settings
}

export class ClusterMember {
  readonly self: SelfIdentity
  readonly mesh: Mesh
  readonly quorum: RaftQuorum
  /** Active while this node leads the quorum. */
  readonly controller: Controller
  readonly budget: StateBudget
  /** Undefined if authorization is disabled. */
  readonly authorizer: ImageAuthorizer | undefined
  readonly users: NodeUsers
  /** This broker's registration and heartbeats. */
  readonly session: BrokerSession
  readonly meter: DelayMeter
  /** Queries the log end offsets on this and other nodes. */
  readonly logEnds: LogEnds
  readonly rangeReads: RangeReads
  /** The client listeners. Set before the session starts. */
  endpoints: readonly Endpoint[] = []
  readonly #deps: ClusterMemberDeps
  #staleAtMs = Number.NEGATIVE_INFINITY
  /** Undefined unless `secrets.key.file` is set. */
  readonly vault: (() => Vault) | undefined
  #partitions: Partitions | undefined
  /** The port for traffic between nodes; undefined if there is no controller listener. */
  #port: number | undefined
  /** Cached until the configs in the image change, because settings are read very often. */
  #settings:
    | { readonly configs: MetadataImage['configs']; readonly base: Settings; current: Settings }
    | undefined
  #agreement: Agreement | undefined

  constructor(deps: ClusterMemberDeps) {
    const { world, settings, logger, claim } = deps
    const { clock, rpc, random } = world
    this.#deps = deps
    const self: SelfIdentity = {
      nodeId: settings.nodeId,
      directoryId: claim.directoryIds.get(claim.metadataDirectory)!,
      incarnationId: deps.incarnationId,
      clusterId: () => this.quorum.image.clusterId ?? claim.clusterId,
      // This is evaluated for each handshake, because other nodes may connect before this node has
      // loaded its metadata image.
      isNew: () => !deps.wasMember && this.quorum.image.clusterId === undefined,
    }
    this.self = self
    const { voters } = settings
    const controllerListeners = settings.list('controller.listener.names')
    const { lastTime } = deps
    this.mesh = new Mesh({ clock, logger, rpc, self, voters, controllerListeners, lastTime })
    this.logEnds = new LogEnds({
      self,
      peer: (id) => this.mesh.peer(id),
      localLogEnd: (question) =>
        this.#partitions?.endOfLog(question) ?? { ...NO_LOG, state: 'UNREADABLE' },
    })
    this.meter = this.#createMeter()
    this.rangeReads = this.#serveRangeReads()
    this.quorum = this.#createQuorum()
    const keyFile = settings.optionalText('secrets.key.file')
    const keys = keyFile === null ? undefined : new KeyFile(keyFile, { ...world, logger })
    const vault = keys && (() => keys.current())
    this.vault = vault
    this.users = new NodeUsers(this.quorum, vault, settings)
    const { authorization } = nodeSecurity(settings)
    this.authorizer = authorization && new ImageAuthorizer(this.quorum, authorization)
    this.budget = new StateBudget(clock, logger)
    this.controller = new Controller({
      budget: this.budget,
      nodeId: self.nodeId,
      quorum: this.quorum,
      clock,
      random,
      logger,
      settings: () => this.settings(),
      clusterId: claim.clusterId,
      firstUsers: deps.firstUsers,
      authorizer: this.authorizer,
      vault,
      ignoresCase: deps.ignoresCase,
      ownDelays: () => this.meter.delays(),
      links: () => this.mesh.peers.reports.graph,
      silentFor: () => (this.quorum.overlapsLease ? new Map() : this.mesh.peers.silentFor()),
      runningAs: (id) => (id === self.nodeId ? self.incarnationId : this.mesh.peers.runningAs(id)),
      askLogEnds: (id, places) => this.logEnds.ask(id, places),
      announceHandovers: this.#serveHandovers().announce,
      internalReplicas: (topic) => internalReplicasOf(settings, topic),
      migrate: (controller) => migrate(controller, logger),
      busyTopics: () => this.#partitions?.busyTopics() ?? [],
      maybe: world.maybe,
    })
    const { quorum, controller } = this
    this.mesh.join({ quorum, controller })
    this.session = this.mesh.openSession({
      registration: () => this.#registration(),
      delays: () => this.meter.delays(),
      heartbeatMs: settings.number('broker.heartbeat.interval.ms'),
      sessionTimeoutMs: settings.number('broker.session.timeout.ms'),
      registrationTimeoutMs: settings.number('initial.broker.registration.timeout.ms'),
      maybe: world.maybe,
    })
  }

  /** The client through which this node reaches the active controller. */
  get client(): ControllerClient {
    return this.mesh.controller
  }

  /** Opens the controller listener and joins the quorum. */
  async start(): Promise<void> {
    const { settings } = this.#deps
    const listener = settings.controllerListener
    if (listener !== undefined && nodeSecurity(settings).peers !== 'nobody') {
      this.#port = await this.mesh.listen(listener.host, listener.port)
    }
    await this.quorum.start()
    // Added voters could not reach a closed port, so this node would never catch up.
    expectNoLostPeers(settings, this.quorum.storedBrokers?.keys() ?? [])
    this.mesh.meet(this.quorum.storedBrokers)
    this.controller.start()
  }

  /** Returns this node's copy of the state on which the controller decides. */
  view(): View {
    const { image, voters } = this.quorum
    const voterIds = voters.map(({ nodeId }) => nodeId)
    return { image, nextOffset: image.offset + 1, settings: this.settings(), voterIds }
  }

  /** The defaults on which the files of the brokers differ. */
  get disagreements(): readonly Disagreement[] {
    return this.#agree().disagreements
  }

  #agree(): Agreement {
    const { image } = this.quorum
    const last = this.#agreement
    if (last?.brokers === image.brokers) return last
    const { brokers } = image
    const declarations = declarationsIn(image)
    if (last?.declarations === declarations) return Object.assign(last, { brokers })
    const own = this.#deps.settings
    // This node's registration may still be that of its previous run.
    const declared = declaredDefaults(declarations).set(own.nodeId, defaultsIn(own.statics))
    const disagreements = own.isBroker ? disagreementsOf(declared) : []
    const settings = own.withAgreed(new Map(disagreements.flatMap(({ statics }) => [...statics])))
    this.#agreement = { brokers, declarations, disagreements, settings }
    return this.#agreement
  }

  /** Returns the settings with the brokers' shared defaults and the dynamic overrides applied. */
  settings(): Settings {
    const { settings } = this.#agree()
    const { image } = this.quorum
    const { configs } = image
    if (this.#settings?.configs !== configs || this.#settings.base !== settings) {
      const overrides = (name: string) =>
        openOverrides(overridesOf(image, RESOURCE.broker, name), this.vault?.())
      const current = settings.withDynamic(overrides(''), overrides(String(this.self.nodeId)))
      this.#settings = { configs, base: settings, current }
    }
    return this.#settings.current
  }

  /** Returns this process's broker epoch, or -1 until the image contains its registration. */
  brokerEpoch(image: MetadataImage): number {
    const broker = image.brokers.get(this.self.nodeId)
    return broker?.incarnationId === this.self.incarnationId ? broker.epoch : -1
  }

  /**
   * Moves leadership of all partitions to other brokers (controlled shutdown). Returns false on a
   * timeout, or if no other broker could take over.
   */
  async handOverPartitions(timeoutMs: number): Promise<boolean> {
    if (!this.hasSuccessor()) return false
    let isOver = false
    const done = this.session.shutDown(timeoutMs).finally(() => {
      isOver = true
    })
    const { clock } = this.#deps.world
    while (!isOver && this.hasSuccessor()) await unlessLate(clock, SUCCESSOR_POLL_MS, done)
    if (isOver) return done
    this.session.close()
    return false
  }

  /** False if the quorum has had no leader for longer than an election takes. */
  hasController(): boolean {
    const nowMs = this.#deps.world.clock.monotonicMs()
    const { leaderlessSinceMs = nowMs } = this.quorum
    return nowMs - leaderlessSinceMs <= WITHOUT_CONTROLLER_MS
  }

  /** Whether there is another live broker, and a controller that could move leadership to it. */
  hasSuccessor(): boolean {
    const { quorum, mesh, self } = this
    if (!this.hasController()) return false
    for (const broker of quorum.image.brokers.values()) {
      if (broker.id !== self.nodeId && !broker.isFenced && mesh.peers.isUp(broker.id)) return true
    }
    return false
  }

  /**
   * Registers the handler for range reads. This happens before the node has any replicas, because
   * callers stop repairing in place if a node lacks the handler.
   */
  #serveRangeReads(): RangeReads {
    const reads = new RangeReads({
      self: this.self,
      peer: (id) => this.mesh.peer(id),
      copy: (range) => this.#partitions?.copyRange(range),
    })
    this.mesh.server.routeCall(CLUSTER_RANGE, reads.answer)
    return reads
  }

  #serveHandovers(): HandoverCalls {
    const calls = new HandoverCalls({
      self: this.self,
      clock: this.#deps.world.clock,
      peer: (id) => this.mesh.peer(id),
      replica: (topicId, index) => this.#partitions?.findById(topicId, index),
    })
    this.mesh.server.routeCall(CLUSTER_HANDOVER, calls.answer)
    return calls
  }

  /** Starts serving replication streams and log end queries. */
  serveReplicas(partitions: Partitions): void {
    this.#partitions = partitions
    const { server } = this.mesh
    server.routeCall(CLUSTER_ENDS, this.logEnds.answer)
    server.routeStream(REPLICATION_FETCH, (remote, stream) =>
      partitions.service.accept(stream, remote.nodeId),
    )
  }

  async stop(): Promise<void> {
    this.session.close()
    const measured = this.meter.close()
    await this.#handOver()
    this.controller.stop()
    await this.quorum.stop()
    await this.mesh.close()
    await measured
  }

  #createMeter(): DelayMeter {
    const { world, settings, onStale } = this.#deps
    return new DelayMeter({
      world,
      peers: this.mesh.peers,
      directories: [...new Set([...settings.logDirectories, settings.metadataDirectory])],
      isEnabled: () => this.settings().number('broker.slow.threshold.ms') > 0,
      onMeasured: () => onStale(this.#isStale()),
    })
  }

  /** Only a demotion shows that the other nodes can serve the clients of a stale node better. */
  #isStale(): boolean {
    const { session, meter, self, quorum } = this
    const nowMs = this.#deps.world.clock.monotonicMs()
    const waits = { leaseExpiredMs: nowMs - session.lease.untilMs, diskWaitMs: meter.diskWaitMs }
    if (isStale(self.nodeId, quorum.image, waits)) this.#staleAtMs = nowMs
    return session.isDemoted && nowMs - this.#staleAtMs < STALE_FOR_MS
  }

  #createQuorum(): RaftQuorum {
    const { world, settings, logger, claim } = this.#deps
    const { clock, disk, random } = world
    const { voters } = settings
    const { nodeId, directoryId } = this.self
    const files = new MetadataFiles({
      self: this.self,
      mesh: this.mesh,
      disk,
      directory: claim.metadataDirectory,
      version: () => this.quorum.filesVersion,
    })
    this.mesh.server.routeCall(CLUSTER_METADATA, files.answer)
    return new RaftQuorum({
      repairPeers: files,
      nodeId,
      directoryId,
      voterIds: voters.length === 0 ? [nodeId] : voters.map(({ id }) => id),
      directory: claim.metadataDirectory,
      wasMember: this.#deps.wasMember,
      disk,
      clock,
      random,
      logger,
      transport: this.mesh.transport,
      clusterId: this.self.clusterId,
      maybe: (name) => world.maybe(name),
      snapshotRecords,
      snapshotBytes: settings.number('metadata.log.max.record.bytes.between.snapshots'),
      onSuspect: (suspect) => this.mesh.peers.suspect(suspect),
      onFatal: (error) => this.#deps.onFatal(error),
    })
  }

  /** Transfers quorum leadership, so that the other voters need not wait for a timeout. */
  async #handOver(): Promise<void> {
    const { quorum, mesh, self } = this
    if (quorum.leaderId !== self.nodeId) return
    const others = quorum.voters.filter(({ nodeId }) => mesh.peers.isUp(nodeId))
    const [best] = others.sort((a, b) => b.logEndOffset - a.logEndOffset)
    if (best === undefined) return
    try {
      await quorum.transferLeadership(best.nodeId)
    } catch (error) {
      // The other voter may be shutting down too. This node stops regardless.
      const known = [QuorumTimeoutError, NotLeaderError, ProposalRefusedError]
      if (!known.some((kind) => error instanceof kind)) throw error
      this.#deps.logger.info(
        'Failed to transfer quorum leadership; the other voters will elect a leader ' +
          'after a timeout',
        { event: 'node.quorum_handover_failed' },
      )
    }
  }

  #registration() {
    const { settings, claim, incarnationId } = this.#deps
    return registrationRequest({
      nodeId: settings.nodeId,
      clusterId: this.self.clusterId() ?? '',
      incarnationId,
      rack: settings.optionalText('broker.rack'),
      endpoints: [...this.#advertised(), ...this.#ownAddress()],
      directoryIds: claim.logDirectoryIds,
      leaseMs: this.session.timeoutMs,
      defaults: defaultsIn(settings.statics),
      keyIds: this.vault?.().keyIds,
      servesRegistry: settings.address('schema.registry.address') !== undefined,
    })
  }

  /** The advertised listeners, with port 0 and an empty host replaced by usable values. */
  #advertised(): (Endpoint & { securityProtocol: number })[] {
    const { settings } = this.#deps
    return settings.advertisedListeners.map(({ name, host, port }) => {
      const real = this.endpoints.find((endpoint) => endpoint.name === name)
      const { isEncrypted, mechanisms } = settings.securityOf(name)
      return {
        securityProtocol: (isEncrypted ? 1 : 0) + (mechanisms.length > 0 ? 2 : 0),
        name,
        host: host === '' ? 'localhost' : host,
        port: port === 0 ? (real?.port ?? 0) : port,
      }
    })
  }

  /** The address at which other nodes reach this one. */
  #ownAddress(): Endpoint[] {
    const { settings } = this.#deps
    const listener = settings.controllerListener
    if (listener === undefined) return []
    const voter = settings.voters.find(({ id }) => id === settings.nodeId)
    const host = voter?.host ?? (listener.host || (this.#advertised()[0]?.host ?? 'localhost'))
    return [{ name: listener.name, host, port: voter?.port ?? this.#port ?? listener.port }]
  }
}
