/**
 * The partitions that this node hosts. Follows the metadata image, creates and deletes logs, and
 * tells each replica who its leader is. Request handlers look up partitions here.
 *
 * The image changes immediately, but logs are created asynchronously. A partition is undefined in
 * its topic's list unless its slot (replica-slots.ts) is `hosted`; `settled` waits for all logs.
 */

import { assert } from '../../base/assert.ts'
import type { Timer } from '../../base/clock.ts'
import { isShortage, messageOf, StorageError, shortageOf } from '../../base/errors.ts'
import { Slices } from '../../base/slices.ts'
import type { Turn } from '../../base/turn.ts'
import { replicationFactorOf } from '../../base/wire/replication-factor.ts'
import type { DataPort, LeaderHint, NodeEndpoint, TopicPort } from '../../kafka/broker.ts'
import { declarationsIn } from '../../kafka/metadata/brokers/declared-defaults.ts'
import type { MetadataDelta } from '../../kafka/metadata/image/apply.ts'
import { demotedNodes } from '../../kafka/metadata/image/demoted-nodes.ts'
import {
  endpointOf,
  isActive,
  type MetadataImage,
  type PartitionImage,
  RESOURCE,
  type TopicImage,
  topicById,
} from '../../kafka/metadata/image/image.ts'
import { isCounted } from '../../kafka/metadata/partitions/partition-change.ts'
import { objectToLeader } from '../../kafka/metadata/partitions/replica-apis.ts'
import type { FetcherDeps } from '../../replication/follower/fetcher.ts'
import { Fetchers } from '../../replication/follower/fetcher-manager.ts'
import { ObjectionQueue } from '../../replication/follower/objection.ts'
import { ReplicaService } from '../../replication/leader/service.ts'
import type { PartitionDeps } from '../../replication/partition.ts'
import { Partition } from '../../replication/partition.ts'
import type { ReplicationProbe } from '../../replication/probe.ts'
import { copyRange, noCopy } from '../../replication/repair/range-copy.ts'
import type { Replica } from '../../replication/role.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import type { RangeCopy, RangeRequest } from '../../storage/log/repair/range-messages.ts'
import type { TierAccess } from '../../storage/tier/reader.ts'
import { DirectoryMoves } from './directory-moves.ts'
import { DisownedLogs } from './disowned-logs.ts'
import { FollowerThrottles, isListed } from './follower-throttles.ts'
import { HostedTopic, type TopicSettings } from './hosted-topic.ts'
import { departureOf } from './kept-log.ts'
import { LeaderHandover } from './leader-handover.ts'
import { endOfReplica, type LogEnd, type LogEndQuery, NEWEST_EPOCH, NO_LOG } from './log-ends.ts'
import { PeriodicChecks } from './periodic-checks.ts'
import { RebalanceThrottle } from './rebalance-throttle.ts'
import type { ReplicaContext } from './replica-context.ts'
import { type DirectoryFacts, ReplicaEvidence } from './replica-evidence.ts'
import { ReplicaFailures } from './replica-failures.ts'
import { ControllerIsr } from './replica-isr.ts'
import {
  canOpen,
  type DelayedCreation,
  type Obstacle,
  ReplicaSlots,
  type SlotEvent,
} from './replica-slots.ts'
import { UnreadableLogs } from './unreadable-logs.ts'

/** How often delayed produce requests (Kafka's purgatory) are checked for timeouts. */
const SWEEP_MS = 25
/** How often partitions are checked for ISR changes. */
const WATCH_MS = 250
/** How often logs are created again after a shortage of disk space or file descriptors. */
const CREATE_RETRY_MS = 1000

/** Notified when this node gains or loses leadership of a partition. */
export interface LeadershipListener {
  onLeading(partition: Partition): void
  onResigned(topic: string, index: number): void
}

export interface PartitionsDeps extends Omit<ReplicaContext, 'image' | 'brokerEpoch'> {
  /** Whether this node is a controller that serves no clients. */
  readonly isDedicated?: boolean
  readonly turn: Turn
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
  readonly probe: ReplicationProbe
  settingsOf(topic: string): TopicSettings
  /** Opens streams to the leaders of the partitions that this node follows. */
  readonly openStream: FetcherDeps['openStream']
  readonly directories: DirectoryFacts
  readonly tier?: TierAccess | undefined
  /** The current value of `replica.lag.time.max.ms`. */
  lagMaxMs(): number
  /** The current value of `leader.replication.throttled.rate`; undefined means no limit. */
  throttleRate?(): number | undefined
  /** The limit, in bytes per second, for copying replicas between log directories. */
  moveRate?(): number
  /** Whether consumers are directed to a replica in their own rack (KIP-392). */
  isRackAware?(): boolean
  /** When this node's leadership lease expires; see `PartitionDeps`. */
  leaseUntilMs(): number
  /** The upper bound on any other node's lease. */
  leaseMs(): number
  /**
   * The broker epoch of this process, or -1 until the image contains its registration. Earlier
   * images describe a previous process, which may have lost records, so this process must not lead
   * in the leader epochs that they assign.
   */
  brokerEpoch(image: MetadataImage): number
}

export class Partitions implements DataPort {
  readonly #deps: PartitionsDeps
  readonly #partitionDeps: PartitionDeps
  /** The brokers' shared defaults when the logs were last configured. */
  #declarations = ''
  readonly #byName = new Map<string, HostedTopic>()
  readonly #byId = new Map<string, HostedTopic>()
  readonly #waiting: PeriodicChecks<Partition>
  readonly #watched: PeriodicChecks<Partition>
  readonly #fetchers: Fetchers
  readonly #failures: ReplicaFailures
  readonly #objections: ObjectionQueue
  readonly #handover: LeaderHandover
  readonly #unreadable: UnreadableLogs
  /** Accepts replication streams from this node's followers. */
  readonly service: ReplicaService
  readonly moves: DirectoryMoves
  readonly #slots = new ReplicaSlots()
  readonly #work = new Set<Promise<void>>()
  readonly #listeners: LeadershipListener[] = []
  #image: MetadataImage
  #brokerEpoch = -1
  /**
   * Pending log operations. They are keyed by directory name, because a deleted topic and a new one
   * with the same name use the same directories.
   */
  readonly #queues = new Map<string, Promise<void>>()
  /** Paces log creation and deletion, since one metadata change may affect thousands of logs. */
  readonly #starts: Slices
  readonly #disowned: DisownedLogs
  readonly #evidence: ReplicaEvidence
  /** The last image without the registration of this process. */
  #before: MetadataImage | undefined
  #createRetry: Timer | undefined
  /** The replicas found at startup are first `hosted`, and then `reported` to the controller. */
  #phase: 'starting' | 'hosted' | 'reported' | 'closed' = 'starting'

  constructor(deps: PartitionsDeps, image: MetadataImage) {
    this.#deps = deps
    this.#image = image
    const { nodeId, clock, turn, logger, probe, controller, openStream } = deps
    const brokerEpoch = () => this.#brokerEpoch
    this.#starts = new Slices(clock)
    this.#waiting = new PeriodicChecks({
      clock,
      everyMs: SWEEP_MS,
      check: (partition, nowMs) => partition.expire(nowMs),
    })
    this.#watched = new PeriodicChecks({
      clock,
      everyMs: WATCH_MS,
      check: (partition, nowMs) => partition.watch(nowMs),
    })
    const context: ReplicaContext = { ...deps, image: () => this.#image, brokerEpoch }
    const find = (topicId: string, index: number) => this.findById(topicId, index)
    const isClosed = () => this.#phase === 'closed'
    this.#disowned = new DisownedLogs({ ...context, slots: this.#slots, isClosed })
    this.#evidence = new ReplicaEvidence({ ...context, directories: deps.directories, find })
    this.moves = new DirectoryMoves({
      ...context,
      find: (topic, index) => this.find(topic, index),
      bytesPerSecond: () => deps.moveRate?.() ?? Number.POSITIVE_INFINITY,
      restart: (partition, replace) =>
        partition.log.integrity.doubts.length > 0 ? undefined : this.#restart(partition, replace),
    })
    this.#failures = new ReplicaFailures(context)
    this.#objections = new ObjectionQueue({
      ...context,
      isRegistered: () => this.isRegistered,
      send: (one) =>
        controller.ask(objectToLeader, { ...one, brokerId: nodeId, brokerEpoch: brokerEpoch() }),
    })
    this.#handover = new LeaderHandover(context)
    this.#unreadable = new UnreadableLogs({
      ...context,
      failures: this.#failures,
      skippedRanges: (id, index) => this.#byId.get(id)?.settings.skippedRanges?.get(index) ?? [],
    })
    const shared = { clock, turn, logger, probe, sizeDivisor: deps.sizeDivisor }
    this.#partitionDeps = this.#createPartitionDeps(context)
    this.#fetchers = new Fetchers({ ...shared, nodeId, openStream, brokerEpoch })
    this.service = new ReplicaService({
      ...shared,
      find,
      throttleRate: () => deps.throttleRate?.(),
      isThrottled: ({ topicId, index }) =>
        isListed(this.#byId.get(topicId)?.settings.throttledReplicas ?? [], index, nodeId),
      followerThrottles: new FollowerThrottles(() => this.#image),
      rebalance: new RebalanceThrottle(() => this.#image),
    })
  }

  #createPartitionDeps(context: ReplicaContext): PartitionDeps {
    const deps = this.#deps
    const isServing = (nodeId: number) => this.#image.brokers.get(nodeId)?.isFenced === false
    return {
      ...deps,
      isr: new ControllerIsr(context),
      hasCrashed: deps.store.lastEnd === 'crashed',
      isServing,
      rackOf: (nodeId) => this.#rackOf(nodeId),
      isEligible: (nodeId) => isActive(this.#image, nodeId),
      // A dedicated controller lets a demoted broker into the ISR, so that the broker can lead.
      isDemoted: (nodeId) => deps.isDedicated !== true && demotedNodes(this.#image).has(nodeId),
      onFailure: (partition) => {
        this.#fetchers.update(partition)
        void this.#failures.report(partition, 'storage')
      },
      onImpairment: (partition, reason) => this.#failures.report(partition, reason),
      reopen: (replica) => this.#reopen(replica),
      onLeaderLacks: (partition) => this.#objections.object(partition),
      onYield: (partition, nodeId, endOffset) => this.#handover.offer(partition, nodeId, endOffset),
      currentLeaderEpoch: (topicId, index) => this.#currentLeaderEpoch(topicId, index),
      brokerIds: () => [...this.#image.brokers.keys()].filter(isServing),
      onWaiting: (partition) => this.#waiting.add(partition),
      onWatch: (partition) => this.#watched.add(partition),
      onRole: (partition, ledEpoch) => this.#onRole(partition, ledEpoch),
    }
  }

  /**
   * Returns the partition's leader epoch, or -1 while the image may be stale. The image is known to
   * be current once it contains this process's registration.
   */
  #currentLeaderEpoch(topicId: string, index: number): number {
    if (this.#brokerEpoch < 0) return -1
    return topicById(this.#image, topicId)?.partitions[index]?.leaderEpoch ?? -1
  }

  #rackOf(nodeId: number): string | undefined {
    if (this.#deps.isRackAware?.() !== true) return undefined
    return this.#image.brokers.get(nodeId)?.rack ?? undefined
  }

  #reopen({ topic, index, log, watermark }: Replica): void {
    const { store, logger } = this.#deps
    const replace = () => store.mover.reopen(log, watermark.sure)
    if (this.#restart(this.find(topic, index)!, replace) === undefined) return
    const message = 'Reopening a repaired log to derive its producer state again'
    logger.info(message, { event: 'replica.reopening', topic, partition: index })
  }

  /** See `DirectoryMovesDeps.restart`. */
  #restart(partition: Partition, replace: () => Promise<void>): Promise<void> | undefined {
    const { topic, topicId, index } = partition
    const name = `${topic}-${index}`
    const hosted = this.#byId.get(topicId)
    const image = hosted && this.#imageOf(hosted, index)
    if (hosted === undefined || image === undefined || this.#queues.has(name)) return undefined
    if (this.#phase !== 'reported' || !canRestart(partition, image)) return undefined
    this.#dispatch(hosted, index, { type: 'restart' })
    const replacing = replace()
    this.#queue(hosted, index, async () => {
      await replacing.catch(() => {}) // The caller gets the error.
      const obstacle = await this.#open(hosted, index)
      if (this.#slots.get(topicId, index).state !== 'restarting') return
      this.#dispatch(hosted, index, { type: 'settle', obstacle })
      const log = this.#deps.store.get(topic, index)
      if (!this.#imageOf(hosted, index)) await this.#disown(hosted, log)
    })
    return this.#queues.get(name)!.then(() => replacing)
  }

  get image(): MetadataImage {
    return this.#image
  }

  /** Whether the image contains the registration of this process, and not of an earlier one. */
  get isRegistered(): boolean {
    return this.#brokerEpoch >= 0
  }

  addLeadershipListener(listener: LeadershipListener): void {
    this.#listeners.push(listener)
  }

  /** Hosts the image's replicas, using the logs that the store has opened. Removes stray logs. */
  async start(): Promise<void> {
    this.#deps.store.onOpened((log) => this.#onLogOpened(log))
    this.#disowned.scan()
    this.#register()
    const slices = new Slices(this.#deps.clock)
    for (const topic of this.#image.topics.values()) {
      this.#host(topic)
      if (slices.isOver()) await slices.rest()
    }
    await this.settled()
    if (this.#phase === 'starting') this.#phase = 'hosted'
    if (this.#brokerEpoch >= 0) this.#track(this.#removeStrays())
  }

  /** Applies the next image. Called in the order of the metadata log. */
  apply(image: MetadataImage, delta: MetadataDelta): void {
    if (this.#phase === 'closed') return
    this.#image = image
    for (const [id, passed] of delta.passedPartitions) {
      for (const { index, leader, leaderEpoch } of passed) {
        const partition = this.#byId.get(id)?.partitions[index]
        partition?.watermarkDelay.passOver(leader, leaderEpoch, partition.leaderEpoch)
      }
    }
    this.#register()
    for (const topic of delta.removedTopics) {
      this.#remove(topic, delta.missingTopicIds.has(topic.id) ? 'missing' : 'deleted')
    }
    for (const topic of delta.createdTopics) this.#host(topic)
    for (const [id, indexes] of delta.changedPartitions) {
      const topic = topicById(image, id)
      if (topic === undefined) continue
      const hosted = this.#byId.get(id)
      assert(hosted !== undefined, 'a changed topic must be hosted')
      hosted.partitionCount = topic.partitions.length
      for (const index of indexes) this.#update(hosted, topic.partitions[index]!)
    }
    this.#applyConfigs(delta)
    this.#disowned.apply(delta)
    for (const nodeId of delta.changedBrokers) this.#fetchers.reconnect(nodeId)
  }

  /**
   * Updates the broker epoch. When this process's registration first appears in the image, resumes
   * all work that was waiting for it, such as leading partitions.
   */
  #register(): void {
    const before = this.#brokerEpoch
    this.#brokerEpoch = this.#deps.brokerEpoch(this.#image)
    if (this.#brokerEpoch < 0) this.#before = this.#image
    if (this.#brokerEpoch === before || this.#brokerEpoch < 0) return
    this.#fetchers.onRegistered()
    if (before >= 0) return
    this.#failures.flush()
    if (this.#phase !== 'starting') this.#track(this.#removeStrays())
    if (this.#phase === 'reported') void this.#reportAgain()
    this.#track(this.#updateAll())
  }

  /**
   * Applies the image to every hosted partition. Yields to the event loop periodically, so the
   * image may change during the update.
   */
  async #updateAll(): Promise<void> {
    const slices = new Slices(this.#deps.clock)
    for (const [id, hosted] of this.#byId) {
      for (let index = 0; index < hosted.partitionCount; index++) {
        const partition = topicById(this.#image, id)?.partitions[index]
        if (partition !== undefined && !hosted.isRemoved) this.#update(hosted, partition)
        if (slices.isOver()) await slices.rest()
        if (this.#phase === 'closed') return
      }
    }
  }

  /** Removes stray logs, then creates the logs that were waiting for their directory names. */
  async #removeStrays(): Promise<void> {
    await this.#disowned.removeStrays()
    if (this.#phase !== 'closed') await this.#updateAll()
  }

  /** Resolves when every log in the image has been opened or has failed to open. */
  async settled(): Promise<void> {
    while (this.#work.size > 0) await Promise.all(this.#work)
  }

  topic(name: string): TopicPort | undefined {
    return this.#byName.get(name)
  }

  findById(topicId: string, index: number): Partition | undefined {
    return this.#byId.get(topicId)?.partitions[index]
  }

  topicById(id: string): TopicPort | undefined {
    return this.#byId.get(id)
  }

  leader(topic: TopicPort, index: number): LeaderHint {
    const partition = this.#image.topics.get(topic.name)?.partitions[index]
    const local = this.find(topic.name, index)
    if (partition === undefined || (local?.isLeader && local.writes.isReplaced)) return NO_LEADER
    return { leaderId: partition.leader, leaderEpoch: partition.leaderEpoch }
  }

  endpoint(nodeId: number, listener: string): NodeEndpoint | undefined {
    const endpoint = endpointOf(this.#image, nodeId, listener)
    if (endpoint === undefined) return undefined
    const rack = this.#image.brokers.get(nodeId)?.rack ?? null
    return { nodeId, host: endpoint.host, port: endpoint.port, rack }
  }

  *all(): Generator<Partition> {
    for (const topic of this.#byName.values()) {
      for (const partition of topic.partitions) if (partition !== undefined) yield partition
    }
  }

  /** Yields the topics that have a replica here with recent records. */
  *busyTopics(): Generator<string> {
    for (const { name, partitions } of this.#byName.values()) {
      if (partitions.some((one) => one && one.log.upkeep.recentOffset < one.logEndOffset))
        yield name
    }
  }

  /**
   * Copies a range of records for another node that is repairing its log. The log of a replica that
   * was reassigned to other nodes is used too, for as long as it is kept.
   */
  async copyRange(range: RangeRequest): Promise<RangeCopy> {
    const { topicId, partition: index, fromOffset, toOffset } = range
    const partition = this.#byId.get(topicId)?.partitions[index]
    if (partition !== undefined) return partition.copyRange(range)
    const kept = this.#disowned.keptLog(topicId, index)
    if (kept === undefined || range.isVerifyOnly) return noCopy('UNAVAILABLE')
    return copyRange(kept, fromOffset, toOffset)
  }

  find(topic: string, index: number): Partition | undefined {
    return this.#byName.get(topic)?.partitions[index]
  }

  /**
   * Reports to the controller, while this broker is still fenced, which replicas have lost records
   * and which directory holds each replica. Resolves once any logs that this allows to be created
   * exist. The result is false if the controller did not receive the report.
   */
  async reportReplicas(): Promise<boolean> {
    const isAccepted = await this.#evidence.report()
    await this.settled()
    if (this.#phase === 'closed') return false
    this.#phase = 'reported'
    const awaited = new Set<string>()
    for (const topic of this.#image.topics.values()) {
      for (const image of topic.partitions) {
        if (this.#evidence.isAwaited(topic, image)) awaited.add(`${topic.name}-${image.index}`)
      }
    }
    await this.#deps.store.keepMissing(awaited)
    return isAccepted
  }

  /**
   * Reports the replicas again after the broker was unregistered and has registered again, because
   * the controller then treats it as a new broker.
   */
  async #reportAgain(): Promise<void> {
    try {
      await this.reportReplicas()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      const message = 'Failed to write the checkpoint that lists missing logs'
      this.#deps.logger.error(message, {
        event: 'replica.missing_checkpoint_failed',
        error: error.message,
      })
    }
  }

  get incomplete(): Set<string> {
    return this.#evidence.incomplete
  }

  /** Returns the end of this node's log of a partition, even if it is not assigned here. */
  endOfLog({ topicId, partition: index, epoch }: LogEndQuery): LogEnd {
    const hosted = this.#byId.get(topicId)
    const partition = hosted?.partitions[index]
    const image = hosted && this.#imageOf(hosted, index)
    if (partition !== undefined) {
      const { nodeId } = this.#deps
      // The image shows the effect of this process's evidence once it shows the broker as unfenced.
      const isKnown = this.isRegistered && isActive(this.#image, nodeId) && image !== undefined
      return {
        ...endOfReplica(partition, epoch),
        isEligible: isKnown && isCounted(image, nodeId),
        // A leader's log is the partition's history.
        isEndUncertain: partition.end.isUncertain && !partition.isLeader,
      }
    }
    if (hosted === undefined || image === undefined) return this.#disowned.endOf(topicId, index)
    const [doubt] = this.#deps.store.doubtsOf(hosted.name, index)
    if (doubt?.kind === 'missing-log') return { ...NO_LOG, state: 'MISSING' }
    const earlier = doubt?.kind === 'storage-failed' ? doubt.part : undefined
    const part = doubt?.kind === 'unreadable' ? doubt : earlier
    if (part === undefined || part.bytes === 0) return { ...NO_LOG, state: 'UNREADABLE' }
    return { ...NO_LOG, state: 'UNREADABLE', epoch: part.epoch, endOffset: part.fromOffset }
  }

  /** Number of reassigned logs that are kept until the new replicas catch up. */
  get reassignedLogCount(): number {
    return this.#slots.kept.size
  }

  /** Completes waiting requests. The store closes the logs. */
  async close(): Promise<void> {
    this.#phase = 'closed'
    this.#createRetry?.cancel()
    this.#unreadable.close()
    this.#waiting.close()
    // Mutation test: leak-timer
    this.#watched.close()
    await this.moves.close()
    await this.settled()
    this.#disowned.close()
    const slices = new Slices(this.#deps.clock)
    this.#fetchers.close()
    this.#failures.close()
    this.#objections.close()
    this.#handover.close()
    this.#evidence.close()
    if (slices.isOver()) await slices.rest()
    this.service.close()
    for (const partition of this.all()) {
      if (slices.isOver()) await slices.rest()
      partition.close()
    }
  }

  #host(topic: TopicImage): void {
    const hosted = new HostedTopic(topic.name, topic.id, this.#deps.settingsOf(topic.name))
    hosted.partitionCount = topic.partitions.length
    this.#byName.set(topic.name, hosted)
    this.#byId.set(topic.id, hosted)
    for (const partition of topic.partitions) this.#update(hosted, partition)
  }

  #update(hosted: HostedTopic, image: PartitionImage): void {
    const type = image.replicas.includes(this.#deps.nodeId) ? 'assign' : 'unassign'
    this.#dispatch(hosted, image.index, { type, image })
  }

  #dispatch(hosted: HostedTopic, index: number, event: SlotEvent): void {
    for (const effect of this.#slots.apply(hosted.id, index, event)) {
      if (effect.type === 'queue-open') this.#queueOpen(hosted, index)
      else if (effect.type === 'reinstate-log') this.#deps.store.reinstate(hosted.name, index)
      else if (effect.type === 'update') this.#lead(effect.partition, effect.image)
      else if (effect.type === 'leave') this.#leave(hosted, effect.partition, effect.image)
      else if (effect.type === 'close') this.#retire(hosted, effect.partition)
      else if (effect.type === 'log-shortage') this.#logShortage(hosted, index, effect.error)
      else if (effect.type === 'report-shortage') {
        // Another replica, if there is one, can lead in the meantime.
        void this.#failures.report({ ...effect, topicId: hosted.id, index }, 'full')
      } else effect.type satisfies never
    }
  }

  #track(work: Promise<void>): void {
    const tracked = work.finally(() => this.#work.delete(tracked))
    this.#work.add(tracked)
  }

  /** Serializes operations on one log, since a partition may be moved away and back. */
  #queue(hosted: HostedTopic, index: number, run: () => Promise<void>): void {
    const name = `${hosted.name}-${index}`
    const before = this.#queues.get(name)
    const work = before === undefined ? run() : before.then(run)
    const queued = work.finally(() => {
      if (this.#queues.get(name) === queued) this.#queues.delete(name)
    })
    this.#queues.set(name, queued)
    this.#track(queued)
  }

  /** Returns undefined if the latest image assigns no replica of the partition to this node. */
  #imageOf(hosted: HostedTopic, index: number): PartitionImage | undefined {
    if (hosted.isRemoved || this.#phase === 'closed') return undefined
    const image = this.#image.topics.get(hosted.name)?.partitions[index]
    return image?.replicas.includes(this.#deps.nodeId) === true ? image : undefined
  }

  #queueOpen(hosted: HostedTopic, index: number, retried?: DelayedCreation): void {
    this.#queue(hosted, index, async () => {
      const obstacle = await this.#open(hosted, index)
      this.#dispatch(hosted, index, { type: 'settle', obstacle, retried })
    })
  }

  /** Hosts the replica if it is still assigned, or returns what prevents that. */
  async #open(hosted: HostedTopic, index: number): Promise<Obstacle | undefined> {
    await this.#starts.admit()
    if (this.#imageOf(hosted, index) === undefined) return undefined
    // A later image will show which of the two topics was deleted.
    if (this.#disowned.isOfAnother(hosted, index)) return 'name-taken'
    this.#dispatch(hosted, index, { type: 'open' })
    const slot = this.#slots.get(hosted.id, index)
    if (!canOpen(slot)) return undefined
    if (this.#evidence.isAwaited(hosted, this.#imageOf(hosted, index)!)) return 'missing'
    const log = await this.#logOf(hosted, index)
    const image = this.#imageOf(hosted, index)
    if (image === undefined) return this.#disown(hosted, log)
    if (log === undefined) return 'failed'
    const before = slot.state === 'restarting' ? slot.previous : undefined
    if (before !== undefined) {
      log.updateConfig(hosted.settings.log)
      const { watermarkDelay: delay, leaderId, leaderEpoch } = before
      if (image.leaderEpoch > leaderEpoch) delay.note(leaderId, leaderEpoch, image.leaderEpoch)
    }
    const partition = new Partition({
      watermarkDelay: before?.watermarkDelay,
      successors: before?.successors,
      topic: hosted.name,
      topicId: hosted.id,
      index,
      log,
      highWatermark: this.#deps.store.checkpoints.watermarkOf(log),
      minInsyncReplicas: hosted.settings.minInsyncReplicas,
      deps: this.#partitionDeps,
    })
    this.#dispatch(hosted, index, { type: 'host', partition })
    hosted.partitions[index] = partition
    partition.remedies.allowSkipping(hosted.settings.skippedRanges?.get(index) ?? [])
    if (this.#phase === 'reported') this.#evidence.place(partition, image, before !== undefined)
    else this.#evidence.checkDirectory(log)
    this.#lead(partition, image)
    return undefined
  }

  /** Gives up a log that was unassigned while it was being opened. */
  async #disown(hosted: HostedTopic, log: PartitionLog | undefined): Promise<undefined> {
    // If the topic was deleted, the log's removal is already queued.
    if (log === undefined || this.#phase === 'closed' || hosted.isRemoved) return
    await this.#disowned.leave(hosted.id, log)
  }

  /** Asks the leader only if the result can affect the choice of a log directory. */
  async #bytesToCopy(hosted: HostedTopic, partition: number): Promise<number | undefined> {
    const { nodeId, directories } = this.#deps
    const { leader = -1, isr = [] } = this.#imageOf(hosted, partition) ?? {}
    if (directories.ids.size < 2 || leader < 0 || isr.includes(nodeId)) return undefined
    const question = { topicId: hosted.id, partition, epoch: NEWEST_EPOCH }
    return (await this.#deps.askLogEnds(leader, [question]))?.[0]?.sizeBytes
  }

  async #logOf(hosted: HostedTopic, index: number): Promise<PartitionLog | undefined> {
    const { store } = this.#deps
    const { name: topic, id: topicId, settings } = hosted
    const found = store.get(topic, index)
    if (found !== undefined) return found
    try {
      const log = { topic, partition: index, topicId, config: settings.log }
      const parent = this.moves.takePreference(topic, index)
      const expectedBytes = await this.#bytesToCopy(hosted, index)
      return await store.create({ ...log, parent, expectedBytes })
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (isShortage(error)) this.#createLater(hosted, index, error)
      else if (!this.#unreadable.onFailed(topic, topicId, index)) this.#giveUp(hosted, index, error)
      return undefined
    }
  }

  #giveUp(hosted: HostedTopic, index: number, error: StorageError): void {
    const { store, logger } = this.#deps
    const { name: topic, id: topicId } = hosted
    const [doubt] = store.doubtsOf(topic, index)
    logger.error('Failed to open a log; its replica is offline', {
      event: 'replica.open_failed',
      topic,
      partition: index,
      error: messageOf(doubt !== undefined && 'error' in doubt ? doubt.error : error),
    })
    const { isr, leaderEpoch = -1 } = this.#imageOf(hosted, index) ?? {}
    const reason = store.isAwaited(topic, index) ? 'full' : 'storage'
    // No other replica could lead, so this node keeps the partition until its log opens.
    if (reason === 'full' && isr?.length === 1) return
    void this.#failures.report({ topicId, index, leaderEpoch }, reason)
  }

  #createLater(hosted: HostedTopic, index: number, error: StorageError): void {
    const epoch = this.#imageOf(hosted, index)?.leaderEpoch
    if (epoch === undefined) return
    this.#dispatch(hosted, index, { type: 'delay', creation: { hosted, index, epoch }, error })
    this.#createRetry ??= this.#deps.clock.after(CREATE_RETRY_MS, () => {
      this.#createRetry = undefined
      for (const one of this.#slots.delayed.values()) this.#queueOpen(one.hosted, one.index, one)
    })
  }

  #logShortage({ name: topic }: HostedTopic, partition: number, error: StorageError): void {
    this.#deps.logger.warn(`Log creation is waiting for ${shortageOf(error)}`, {
      event: 'replica.creation_delayed',
      topic,
      partition,
      error: error.message,
    })
  }

  /** Called when a log that could not be opened at startup has been opened. */
  #onLogOpened({ topic, partition: index }: PartitionLog): void {
    const hosted = this.#byName.get(topic)
    if (hosted !== undefined && this.#phase !== 'closed') this.#queueOpen(hosted, index)
  }

  /** Stops hosting a replica that was reassigned to another node. */
  #leave(hosted: HostedTopic, partition: Partition, next: PartitionImage): void {
    const { index, log } = partition
    const departure = departureOf(partition, next, this.#deps.nodeId)
    this.#retire(hosted, partition)
    this.#queue(hosted, index, () => this.#disowned.leave(hosted.id, log, departure))
  }

  #retire(hosted: HostedTopic, partition: Partition): void {
    const { topic, index } = partition
    // Requests that still refer to a removed topic get their errors from its closed replicas.
    if (!hosted.isRemoved) hosted.partitions[index] = undefined
    if (partition.isLeader) {
      for (const listener of this.#listeners) listener.onResigned(topic, index)
    }
    this.#fetchers.remove(partition)
    partition.close()
    this.#waiting.delete(partition)
    this.#watched.delete(partition)
  }

  #lead(partition: Partition, image: PartitionImage): void {
    const { leader, leaderEpoch, partitionEpoch, replicas, isr } = image
    const { eligibleLeaderReplicas: eligible, tier, restore } = image
    partition.tier.update(tier, this.image.recoveryId ?? '', restore)
    if (leader === this.#deps.nodeId && !this.#mayLead(partition, image)) {
      partition.watermarkDelay.passOver(leader, leaderEpoch, partition.leaderEpoch)
      return
    }
    partition.lead({
      leaderId: leader,
      leaderEpoch,
      partitionEpoch,
      replicas,
      replicationFactor: replicationFactorOf(image),
      isr,
      eligible,
    })
  }

  /**
   * Returns true if this process may lead the partition in the image's leader epoch. A previous
   * process of this node may have lost the unsynced tail of a log that followers had partly copied,
   * so leading again in the same epoch could produce two different logs for one epoch. The
   * exception is a partition that had a single replica before the restart, and so had no followers.
   */
  #mayLead({ topicId, index }: Partition, image: PartitionImage): boolean {
    if (this.#brokerEpoch < 0) return false
    if (image.replicas.length === 1 || this.#before === undefined) return true
    const known = topicById(this.#before, topicId)?.partitions[index]
    const isNew = known === undefined || known.leaderEpoch < image.leaderEpoch
    return isNew || known.replicas.length === 1
  }

  /** `ledEpoch` is the epoch in which this node led until now, or -1 if it was not the leader. */
  #onRole(partition: Partition, ledEpoch: number): void {
    const { topic, index } = partition
    const isSame = partition.isLeader && partition.leaderEpoch === ledEpoch
    if (ledEpoch >= 0 && !isSame) {
      for (const listener of this.#listeners) listener.onResigned(topic, index)
    }
    this.#fetchers.update(partition)
    this.service.reconsider(partition)
    if (!partition.isLeader || isSame) return
    for (const listener of this.#listeners) listener.onLeading(partition)
  }

  #remove(topic: TopicImage, why: 'deleted' | 'missing'): void {
    const hosted = this.#byId.get(topic.id)
    if (hosted === undefined) return
    hosted.isRemoved = true
    this.#byId.delete(topic.id)
    if (this.#byName.get(topic.name) === hosted) this.#byName.delete(topic.name)
    for (const { index, replicas } of topic.partitions) {
      const wasHosted = hosted.partitions[index] !== undefined
      this.#dispatch(hosted, index, { type: 'remove-topic' })
      if (!wasHosted) {
        // A log that could not be opened still has a directory to remove.
        if (!replicas.includes(this.#deps.nodeId) && !this.#hasLog(hosted, index)) continue
        if (this.#disowned.isOfAnother(hosted, index)) continue
      }
      this.#queue(hosted, index, async () => {
        await this.#starts.admit()
        await this.#disowned.onTopicGone(hosted, index, why)
      })
    }
  }

  /** Whether a partition that is not assigned here has a log, or is about to have one. */
  #hasLog({ id, name }: HostedTopic, index: number): boolean {
    // Until the registration, the logs found at startup are left to `removeStrays`.
    if (this.isRegistered && this.#deps.store.has(name, index)) return true
    return this.#slots.get(id, index).state === 'kept' || this.#queues.has(`${name}-${index}`)
  }

  #applyConfigs(delta: MetadataDelta): void {
    const before = this.#declarations
    if (delta.changedBrokers.size > 0) this.#declarations = declarationsIn(this.image)
    const areDefaultsChanged =
      this.#declarations !== before ||
      delta.changedConfigs.some(({ type }) => type === RESOURCE.broker)
    if (areDefaultsChanged) for (const topic of this.#byName.keys()) this.#configure(topic)
    for (const { type, name } of delta.changedConfigs) {
      if (type === RESOURCE.topic) this.#configure(name)
    }
  }

  #configure(name: string): void {
    const hosted = this.#byName.get(name)
    if (hosted === undefined) return
    const settings = this.#deps.settingsOf(name)
    hosted.settings = settings
    for (const partition of hosted.partitions) {
      if (partition === undefined) continue
      partition.log.updateConfig(settings.log)
      partition.minInsyncReplicas = settings.minInsyncReplicas
      partition.remedies.allowSkipping(settings.skippedRanges?.get(partition.index) ?? [])
    }
  }
}

const NO_LEADER: LeaderHint = { leaderId: -1, leaderEpoch: -1 }

/**
 * Whether a new Partition can continue this one in the same leader epoch. It starts from the log
 * and the image, so the replica must know nothing beyond them, such as a pending ISR expansion.
 */
function canRestart(partition: Partition, image: PartitionImage): boolean {
  const { state, log, watermark } = partition
  if (state !== 'leading' && state !== 'following') return false
  if (!watermark.isWhole || log.isEndChanging) return false
  if (state === 'following') return true
  // An older image may show the same members, and then be followed by one that lacks some of them.
  if (partition.leader?.isr.partitionEpoch !== image.partitionEpoch) return false
  return image.replicas.every((id) => partition.isInSync(id) === image.isr.includes(id))
}
