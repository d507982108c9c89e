/**
 * This node among the others: the mesh of its links, the metadata quorum over it, the controller
 * wherever it is, and the broker's registration. All of it runs before a client is served, and ends
 * after the last one is gone.
 */
import type { Logger } from '../base/logger.ts'
import type { World } from '../base/world.ts'
import { rightsIn } from '../config/security.ts'
import type { Settings } from '../config/settings.ts'
import { registrationRequest } from '../metadata/broker-registrations.ts'
import { Controller } from '../metadata/controller.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../metadata/image.ts'
import type { Claim } from '../metadata/meta-properties.ts'
import {
  NotLeaderError,
  ProposalRefusedError,
  QuorumTimeoutError,
  type VoterState,
} from '../metadata/quorum.ts'
import { RaftQuorum } from '../metadata/raft-quorum.ts'
import { openOverrides } from '../metadata/secrets.ts'
import { snapshotRecords } from '../metadata/snapshot-records.ts'
import type { NewUser } from '../metadata/users.ts'
import { CLUSTER_ENDS, CLUSTER_RANGE, REPLICATION_FETCH } from '../proto/methods.ts'
import { RpcReplicaTransport } from '../replication/transport.ts'
import type { Vault } from '../security/vault.ts'
import { NodeRights } from './adapters/rights.ts'
import { NodeUsers } from './adapters/users.ts'
import { KeyFile } from './key-file.ts'
import { LogEnds, NO_LOG } from './log-ends.ts'
import type { Partitions } from './partitions.ts'
import type { ControllerClient } from './peers/controller-client.ts'
import type { SelfIdentity } from './peers/hello.ts'
import { Mesh } from './peers/mesh.ts'
import type { BrokerSession } from './peers/session.ts'
import { RangeReads } from './range-reads.ts'

export interface Endpoint {
  readonly name: string
  readonly host: string
  readonly port: number
}

export interface ClusterMemberParts {
  readonly world: World
  readonly settings: Settings
  readonly logger: Logger
  readonly claim: Claim
  /** Of `sasl.first.users`. */
  readonly firstUsers: readonly NewUser[]
  /** Of a cluster, whatever its directories have now. */
  readonly wasMember: boolean
  /** New at each start. */
  readonly incarnationId: string
  /** As LogStore. */
  readonly ignoresCase: boolean
  /** As ClusterTime has it. */
  readonly lastTimeMs: number | undefined
  /** For whoever asks how this node is. */
  state(): string
  onFatal(error: unknown): void
}

const LOOK_FOR_COMPANY_MS = 50
/** A quorum that has no leader for so long has lost its majority, most likely. */
const WITHOUT_CONTROLLER_MS = 3000

export class ClusterMember {
  readonly self: SelfIdentity
  readonly mesh: Mesh
  readonly quorum: RaftQuorum
  /** Decides while this node leads the quorum. */
  readonly controller: Controller
  /** Undefined: nothing is checked. */
  readonly rights: NodeRights | undefined
  readonly users: NodeUsers
  /** This broker and the controller. */
  readonly session: BrokerSession
  /** What this node and others have of partitions. */
  readonly logEnds: LogEnds
  readonly rangeReads: RangeReads
  /** Where clients can connect; known before the session starts. */
  endpoints: readonly Endpoint[] = []
  readonly #parts: ClusterMemberParts
  readonly #vault: (() => Vault) | undefined
  #partitions: Partitions | undefined
  /** For traffic between nodes; undefined without a listener for it. */
  #port: number | undefined
  /** As of the last image in which one was changed: they are asked for all the time. */
  #settings: { readonly configs: MetadataImage['configs']; readonly current: Settings } | undefined

  constructor(parts: ClusterMemberParts) {
    const { world, settings, logger, claim } = parts
    const { clock, rpc, random } = world
    this.#parts = parts
    const self: SelfIdentity = {
      nodeId: settings.nodeId,
      directoryId: claim.directoryIds.get(claim.metadataDirectory)!,
      incarnationId: parts.incarnationId,
      clusterId: () => this.quorum.image.clusterId ?? claim.clusterId,
      // The image is loaded when others have said hello already.
      isNew: () => !parts.wasMember && this.quorum.image.clusterId === undefined,
    }
    this.self = self
    const { voters } = settings
    const controllerListeners = settings.list('controller.listener.names')
    const { lastTimeMs } = parts
    this.mesh = new Mesh({ clock, logger, rpc, self, voters, controllerListeners, lastTimeMs })
    this.logEnds = new LogEnds({
      self,
      peer: (id) => this.mesh.peer(id),
      answer: (question) =>
        this.#partitions?.endOfLog(question) ?? { ...NO_LOG, state: 'UNREADABLE' },
    })
    this.rangeReads = this.#serveRangeReads()
    this.quorum = this.#makeQuorum()
    const keyFile = settings.optionalText('secrets.key.file')
    const keys = keyFile === null ? undefined : new KeyFile(keyFile, { ...world, logger })
    const vault = keys && (() => keys.current())
    this.#vault = vault
    this.users = new NodeUsers(this.quorum, vault, settings)
    const rights = rightsIn(settings)
    this.rights = rights && new NodeRights(this.quorum, rights)
    this.controller = new Controller({
      nodeId: self.nodeId,
      quorum: this.quorum,
      clock,
      random,
      logger,
      settings: () => this.settings(),
      clusterId: claim.clusterId,
      firstUsers: parts.firstUsers,
      rights: this.rights,
      vault,
      ignoresCase: parts.ignoresCase,
      silentFor: () => this.mesh.peers.silentFor(),
      runningAs: (id) => (id === self.nodeId ? self.incarnationId : this.mesh.peers.runningAs(id)),
      askLogEnds: (id, places) => this.logEnds.ask(id, places),
      maybe: world.maybe,
    })
    const { quorum, controller } = this
    this.mesh.join({ quorum, controller, state: () => parts.state() })
    this.session = this.mesh.openSession({
      registration: () => this.#registration(),
      // No directory is given up as a whole: each replica that fails is told (replica-failures.ts).
      offlineDirectoryIds: () => [],
      heartbeatMs: settings.number('broker.heartbeat.interval.ms'),
      sessionTimeoutMs: settings.number('broker.session.timeout.ms'),
      registrationTimeoutMs: settings.number('initial.broker.registration.timeout.ms'),
      maybe: world.maybe,
    })
  }

  /** The controller for whoever needs it here. */
  get client(): ControllerClient {
    return this.mesh.controller
  }

  /** Listens, and takes part in the quorum. */
  async start(): Promise<void> {
    const listener = this.#parts.settings.controllerListener
    if (listener !== undefined) {
      this.#port = await this.mesh.listen(listener.host, listener.port)
    }
    await this.quorum.start()
    this.mesh.meet(this.quorum.storedBrokers)
    this.controller.start()
  }

  /** The settings with what was changed while nodes run. */
  settings(): Settings {
    const { settings } = this.#parts
    const { image } = this.quorum
    const { configs } = image
    if (this.#settings?.configs !== configs) {
      const overrides = (name: string) =>
        openOverrides(overridesOf(image, RESOURCE.broker, name), this.#vault?.())
      const current = settings.withDynamic(overrides(''), overrides(String(this.self.nodeId)))
      this.#settings = { configs, current }
    }
    return this.#settings.current
  }

  /** Of this process; -1 until the image has its registration. */
  brokerEpoch(image: MetadataImage): number {
    const broker = image.brokers.get(this.self.nodeId)
    return broker?.incarnationId === this.self.incarnationId ? broker.epoch : -1
  }

  /**
   * Moves all that this node leads to others (controlled shutdown). False when that was not done in
   * time, or when nobody is left who could lead.
   */
  async handOverPartitions(timeoutMs: number): Promise<boolean> {
    if (!this.#hasCompany()) return false
    let isOver = false
    const done = this.session.shutDown(timeoutMs).finally(() => {
      isOver = true
    })
    while (!isOver && this.#hasCompany()) await this.#atMost(done, LOOK_FOR_COMPANY_MS)
    if (isOver) return done
    this.session.close()
    return false
  }

  /** Whatever comes first, and no timer is left behind. */
  #atMost(work: Promise<unknown>, limitMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const timer = this.#parts.world.clock.after(limitMs, resolve)
      const isOver = work.finally(() => timer.cancel())
      isOver.then(() => resolve(), reject)
    })
  }

  /** False when nobody has led the quorum for longer than an election takes. */
  hasController(): boolean {
    const nowMs = this.#parts.world.clock.monotonicMs()
    const { leaderlessSinceMs = nowMs } = this.quorum
    return nowMs - leaderlessSinceMs <= WITHOUT_CONTROLLER_MS
  }

  /**
   * Is there another broker, which lives, and a controller that could give it what this one leads?
   */
  #hasCompany(): boolean {
    const { quorum, mesh, self } = this
    if (!this.hasController()) return false
    for (const broker of quorum.image.brokers.values()) {
      if (broker.id !== self.nodeId && !broker.isFenced && mesh.peers.isUp(broker.id)) return true
    }
    return false
  }

  /** Served from the start: a node that denies the call is taken for an older release. */
  #serveRangeReads(): RangeReads {
    const reads = new RangeReads({
      self: this.self,
      peer: (id) => this.mesh.peer(id),
      copy: (range) => this.#partitions?.copyRange(range),
    })
    this.mesh.server.routeCall(CLUSTER_RANGE, (bytes, identity) => reads.answer(bytes, identity))
    return reads
  }

  /** Streams of replicas, from now on in both directions. */
  serveReplicas(partitions: Partitions): void {
    this.#partitions = partitions
    const { server } = this.mesh
    server.routeCall(CLUSTER_ENDS, (request, identity) => this.logEnds.answer(request, identity))
    server.routeStream(REPLICATION_FETCH, (remote, stream) =>
      partitions.service.accept(stream, remote.nodeId, remote.protocolMax),
    )
  }

  replicaTransport(): RpcReplicaTransport {
    return new RpcReplicaTransport((nodeId) => this.mesh.peer(nodeId))
  }

  async stop(): Promise<void> {
    this.session.close()
    await this.#handOver()
    this.controller.stop()
    await this.quorum.stop()
    await this.mesh.close()
  }

  #makeQuorum(): RaftQuorum {
    const { world, settings, logger, claim } = this.#parts
    const { clock, disk, random } = world
    const { voters } = settings
    const { nodeId, directoryId } = this.self
    return new RaftQuorum({
      nodeId,
      directoryId,
      voterIds: voters.length === 0 ? [nodeId] : voters.map(({ id }) => id),
      directory: claim.metadataDirectory,
      wasMember: this.#parts.wasMember,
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
      onFatal: (error) => this.#parts.onFatal(error),
    })
  }

  /** The quorum does not have to notice that its leader is gone. */
  async #handOver(): Promise<void> {
    const { quorum, mesh, self } = this
    if (quorum.leaderId !== self.nodeId) return
    const others = quorum.voters.filter(({ nodeId }) => mesh.peers.isUp(nodeId))
    const best = others.reduce<VoterState | undefined>(
      (found, one) => (found !== undefined && found.logEndOffset >= one.logEndOffset ? found : one),
      undefined,
    )
    if (best === undefined) return
    try {
      await quorum.transferLeadership(best.nodeId)
    } catch (error) {
      // The other one may be on its way out too: this node ends all the same.
      const known = [QuorumTimeoutError, NotLeaderError, ProposalRefusedError]
      if (!known.some((kind) => error instanceof kind)) throw error
      this.#parts.logger.info('Another node will lead the quorum once this one is missed.')
    }
  }

  #registration() {
    const { settings, claim, incarnationId } = this.#parts
    return registrationRequest({
      nodeId: settings.nodeId,
      clusterId: this.self.clusterId() ?? '',
      incarnationId,
      rack: settings.optionalText('broker.rack'),
      endpoints: [...this.#advertised(), ...this.#ownAddress()],
      directoryIds: claim.logDirectoryIds,
      previousEpoch: -1,
    })
  }

  /** What clients are told: real ports in place of 0, a name in place of "all addresses". */
  #advertised(): (Endpoint & { securityProtocol: number })[] {
    const { settings } = this.#parts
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

  /** Where other nodes reach this one. */
  #ownAddress(): Endpoint[] {
    const { settings } = this.#parts
    const listener = settings.controllerListener
    if (listener === undefined) return []
    const voter = settings.voters.find(({ id }) => id === settings.nodeId)
    const host = voter?.host ?? (listener.host || (this.#advertised()[0]?.host ?? 'localhost'))
    return [{ name: listener.name, host, port: voter?.port ?? this.#port ?? listener.port }]
  }
}
