/** Nodes of a simulated cluster that hold replicas and nothing else, for tests of replication. */

import { assert } from '../../base/assert.ts'
import { delay } from '../../base/clock.ts'
import { StorageError } from '../../base/errors.ts'
import type { RpcPeer, RpcServer, RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import { RpcError } from '../../base/rpc.ts'
import { type SimHost, SimWorld } from '../../base/sim/world.ts'
import { Turn } from '../../base/turn.ts'
import type { World } from '../../base/world.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../storage/log/config.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import type { RangeCopy, RangeRequest } from '../../storage/log/repair/range-messages.ts'
import { LogStore } from '../../storage/log/store/store.ts'
import { Fetchers } from '../follower/fetcher-manager.ts'
import { ReplicaService } from '../leader/service.ts'
import { Partition } from '../partition.ts'
import { ReplicationProbe } from '../probe.ts'
import { noCopy } from '../repair/range-copy.ts'
import type { Leadership, Replica } from '../role.ts'
import { TestController } from './controller.ts'
import { defaultDeps } from './default-deps.ts'

export const PRODUCER_EXPIRATION_MS = 60_000
export const TOPIC = 't'
export const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'
const PORT = 7000
const UPKEEP_MS = 20

const REPLICATION_METHOD = 'replication/fetch'
const RANGE_METHOD = 'cluster/range'
const serialize = (value: object) => Buffer.from(JSON.stringify(value))
const deserialize = (bytes: Buffer) =>
  JSON.parse(String(bytes), (key, value) => (key === 'records' ? Buffer.from(value) : value))

export interface ClusterOptions {
  readonly seed: number | string
  readonly nodes?: number
  readonly config?: Partial<LogConfig>
  readonly minInsyncReplicas?: number
  readonly lagMaxMs?: number
  readonly checkpointMs?: number
  /** Serves even small batches from the tail cache, and makes that cache small. */
  readonly hasSmallTail?: boolean
  readonly hasJournal?: boolean
}

export class TestNode {
  readonly nodeId: number
  readonly host: SimHost
  readonly partitions: (Partition | undefined)[] = []
  boots = 0
  brokerEpoch = -1
  probe = new ReplicationProbe()
  service!: ReplicaService
  fetchers!: Fetchers
  store!: LogStore
  failures: Partition[] = []
  readonly #cluster: TestCluster
  #world!: World
  #turn!: Turn
  #server: RpcServer | undefined
  #peers = new Map<number, RpcPeer>()
  readonly #watched = new Set<Partition>()
  readonly #waiting = new Set<Partition>()
  readonly #leaderships = new Map<number, Leadership>()
  readonly #opening = new Map<number, Leadership>()

  constructor(cluster: TestCluster, nodeId: number) {
    this.#cluster = cluster
    this.nodeId = nodeId
    this.host = cluster.world.host(`n${nodeId}`)
  }

  get isRunning(): boolean {
    return this.host.isRunning
  }

  get world(): World {
    return this.#world
  }

  partition(index = 0): Partition {
    const partition = this.partitions[index]
    assert(partition !== undefined, `node ${this.nodeId} holds partition ${index}`)
    return partition
  }

  /** Starts a new process. Resolves when it has opened its logs and is registered. */
  async boot(): Promise<void> {
    const { controller, options } = this.#cluster
    this.boots++
    const { boots } = this
    this.#world = this.host.boot()
    const { clock, disk, random, logger, rpc } = this.#world
    this.#reset()
    this.#turn = new Turn(clock)
    this.store = await LogStore.open({
      directories: ['data'],
      deps: { disk, clock, random, logger, maybe: () => false },
      checkpointMs: options.checkpointMs ?? 200,
      ...(options.hasJournal === true && {
        journal: { isEnabled: true, runId: 'run', lastRunOf: () => 'run' },
      }),
      ...(options.hasSmallTail === true && { recentBytes: 16_384 }),
    })
    this.store.expireProducersAfter(() => PRODUCER_EXPIRATION_MS)
    await this.store.openLogs(() => this.#cluster.config)
    if (!this.isRunning || this.boots !== boots) return
    const find = (topicId: string, index: number) =>
      topicId === TOPIC_ID ? this.partitions[index] : undefined
    const deps = { clock, turn: this.#turn, logger, probe: this.probe }
    this.service = new ReplicaService({
      ...deps,
      find,
      throttleRate: () => this.#cluster.throttleRate,
      isThrottled: () => this.#cluster.throttleRate !== undefined,
      followerThrottles: {
        isThrottled: () => this.#cluster.followerRate !== undefined,
        rateOf: () => this.#cluster.followerRate!,
      },
    })
    this.fetchers = new Fetchers({
      ...deps,
      nodeId: this.nodeId,
      openStream: (nodeId, handler) => this.peerOf(nodeId).stream(REPLICATION_METHOD, handler),
      brokerEpoch: () => this.brokerEpoch,
    })
    this.#server = await rpc.serve(
      { host: this.host.name, port: PORT },
      {
        onStream: (method, stream) => this.#accept(method, stream),
        onCall: async (_method, request) => {
          const range: RangeRequest = deserialize(request)
          const copy = await find(range.topicId, range.partition)?.copyRange(range)
          return serialize(copy ?? noCopy('UNAVAILABLE'))
        },
      },
    )
    if (!this.isRunning || this.boots !== boots) return
    this.store.startMaintenance((log) => this.partitions[log.partition]?.watermark.sure, {
      expiryTimeMs: () => clock.nowMs(),
      areAllInSync: (_topic, index) => this.partitions[index]?.areAllInSync === true,
    })
    this.brokerEpoch = controller.register(this.nodeId)
    assert(options.nodes === undefined || this.nodeId < options.nodes, 'a node of the cluster')
    this.#upkeep()
  }

  #reset(): void {
    this.partitions.length = 0
    this.brokerEpoch = -1
    this.probe = new ReplicationProbe()
    this.failures = []
    this.#peers = new Map()
    this.#watched.clear()
    this.#waiting.clear()
    this.#opening.clear()
  }

  #accept(method: string, stream: RpcStream): RpcStreamHandler {
    if (method !== REPLICATION_METHOD) throw new RpcError('denied', method)
    return this.service.accept(stream)
  }

  peerOf(nodeId: number): RpcPeer {
    const peer = this.#peers.getOrInsertComputed(nodeId, () =>
      this.#world.rpc.peer({ host: `n${nodeId}`, port: PORT }),
    )
    return peer
  }

  #upkeep(): void {
    this.#world.clock.after(UPKEEP_MS, () => {
      const nowMs = this.#world.clock.monotonicMs()
      for (const one of this.#watched) if (!one.watch(nowMs)) this.#watched.delete(one)
      for (const one of this.#waiting) if (!one.expire(nowMs)) this.#waiting.delete(one)
      this.#upkeep()
    })
  }

  /** Applies the metadata of one partition. */
  apply(index: number, leadership: Leadership): void {
    if (this.brokerEpoch < 0) return // It gets the full metadata once it is registered.
    if (!leadership.replicas.includes(this.nodeId)) {
      void this.#drop(index)
      return
    }
    const partition = this.partitions[index]
    this.#leaderships.set(index, leadership)
    if (partition !== undefined) {
      partition.lead(leadership)
      return
    }
    const isOpening = this.#opening.has(index)
    this.#opening.set(index, leadership)
    if (!isOpening) void this.#open(index)
  }

  async #open(index: number): Promise<void> {
    const { boots } = this
    const log = this.store.get(TOPIC, index) ?? (await this.#make(index))
    if (!this.isRunning || this.boots !== boots) return
    const { clock, logger } = this.#world
    const partition: Partition = new Partition({
      topic: TOPIC,
      topicId: TOPIC_ID,
      index,
      log,
      highWatermark: this.store.checkpoints.watermarkOf(log),
      minInsyncReplicas: this.#cluster.options.minInsyncReplicas ?? 1,
      deps: {
        ...defaultDeps(() => partition),
        nodeId: this.nodeId,
        clock,
        turn: this.#turn,
        logger,
        probe: this.probe,
        isr: this.#cluster.controller,
        hasCrashed: this.boots > 1,
        lagMaxMs: () => this.#cluster.options.lagMaxMs ?? 1000,
        leaseUntilMs: () => this.#cluster.leaseUntilMs,
        leaseMs: () => this.#cluster.leaseMs,
        isServing: (nodeId) => this.#cluster.controller.isActive(nodeId),
        rackOf: (nodeId) => this.#cluster.racks[nodeId],
        isEligible: (nodeId) => this.#cluster.controller.isActive(nodeId),
        onFailure: (failed) => {
          this.failures.push(failed)
          this.fetchers.update(failed)
          void this.#cluster.controller.impaired(failed.index, this.nodeId, failed.leaderEpoch)
        },
        onImpairment: (one) =>
          this.#cluster.controller.impaired(one.index, this.nodeId, one.leaderEpoch),
        reopen: () => void this.#reopen(partition),
        onLeaderLacks: (one) =>
          this.#cluster.controller.objected(one.index, this.nodeId, one.leaderEpoch),
        onYield: async (one, nodeId, endOffset) =>
          endOffset === undefined && this.#cluster.yieldTo(one, nodeId),
        readRange: (nodeId, range) => this.#cluster.readRange(this, nodeId, range),
        onWaiting: (one) => this.#waiting.add(one),
        onWatch: (one) => this.#watched.add(one),
        onRole: (one) => {
          this.fetchers.update(one)
          this.service.reconsider(one)
        },
      },
    })
    this.partitions[index] = partition
    const leadership = this.#opening.get(index)!
    this.#opening.delete(index)
    partition.lead(leadership)
  }

  async #reopen(partition: Partition): Promise<void> {
    const { index, log, watermark } = partition
    if (!watermark.isWhole || partition.state === 'truncating') return
    const { boots } = this
    this.partitions[index] = undefined
    this.#opening.set(index, this.#leaderships.get(index)!)
    this.fetchers.remove(partition)
    partition.close()
    await this.store.mover.reopen(log, watermark.sure)
    if (this.isRunning && this.boots === boots) await this.#open(index)
  }

  /** Retries for as long as the disk is full. */
  async #make(index: number): Promise<PartitionLog> {
    const { config } = this.#cluster
    for (;;) {
      try {
        return await this.store.create({
          topic: TOPIC,
          partition: index,
          topicId: TOPIC_ID,
          config,
        })
      } catch (error) {
        if (!(error instanceof StorageError) || error.code !== 'ENOSPC') throw error
        await delay(this.#world.clock, UPKEEP_MS)
      }
    }
  }

  async #drop(index: number): Promise<void> {
    const partition = this.partitions[index]
    if (partition === undefined) return
    this.partitions[index] = undefined
    this.fetchers.remove(partition)
    this.service.reconsider(partition)
    partition.close()
    await this.store.delete(TOPIC, index)
  }

  kill(): void {
    this.host.kill()
  }

  powerLoss(): void {
    this.host.powerLoss()
  }

  /** Shuts the process down cleanly. */
  async stop(): Promise<void> {
    this.fetchers.close()
    this.service.close()
    await this.#server?.close()
    for (const partition of this.partitions) partition?.close()
    await this.store.close()
    this.host.kill()
  }
}

export class TestCluster {
  readonly world: SimWorld
  readonly options: ClusterOptions
  readonly controller: TestController
  readonly nodes: TestNode[] = []
  /** Indexed by node ID. */
  racks: readonly string[] = []
  /** The replication throttle in bytes per second. */
  throttleRate: number | undefined
  followerRate: number | undefined
  /** The nodes respond to range reads as if the records were too large for a call. */
  isRepairUnsupported = false
  /** The end of every node's lease, in monotonic time. */
  leaseUntilMs = Number.POSITIVE_INFINITY
  /** How long a former leader keeps serving if it has not learned of its successor. */
  leaseMs = 0
  readonly config: LogConfig
  /** How often a leader checked whether a follower has all of its log. */
  yieldsAsked = 0

  constructor(options: ClusterOptions) {
    this.options = options
    this.world = new SimWorld(options.seed)
    this.controller = new TestController(this.world, options.minInsyncReplicas)
    // A full disk triggers retention, and the records of a test may have old timestamps.
    const kept = { ...DEFAULT_LOG_CONFIG, retentionMs: -1 }
    this.config = { ...kept, fileDeleteDelayMs: 10, ...options.config }
    for (let nodeId = 0; nodeId < (options.nodes ?? 3); nodeId++) {
      const node = new TestNode(this, nodeId)
      this.nodes.push(node)
      this.controller.join(node)
    }
  }

  /** Starts all nodes, and waits until `partitions` partitions have a leader and a full ISR. */
  static async start(options: ClusterOptions, partitions = 1): Promise<TestCluster> {
    const cluster = new TestCluster(options)
    for (const node of cluster.nodes) await cluster.world.complete(node.boot())
    const ids = cluster.nodes.map(({ nodeId }) => nodeId)
    for (let index = 0; index < partitions; index++) {
      const shift = index % ids.length
      cluster.controller.create([...ids.slice(shift), ...ids.slice(0, shift)])
    }
    for (let index = 0; index < partitions; index++) await cluster.settled(index)
    return cluster
  }

  node(nodeId: number): TestNode {
    return this.nodes[nodeId]!
  }

  async boot(nodeId: number): Promise<void> {
    await this.world.complete(this.node(nodeId).boot())
  }

  /** The leader that the controller has elected, or undefined if that node does not know it yet. */
  leaderOf(index = 0): Partition | undefined {
    const { leaderId, leaderEpoch } = this.controller.partitions[index]!
    const node = this.nodes[leaderId]
    if (node?.isRunning !== true) return undefined
    const partition = node.partitions[index]
    return partition?.isLeader === true && partition.leaderEpoch === leaderEpoch
      ? partition
      : undefined
  }

  /** Mirrors node/replicas/leader-handover.ts. */
  async yieldTo({ index, leaderEpoch, log }: Replica, nodeId: number): Promise<boolean> {
    this.yieldsAsked++
    const other = this.node(nodeId).partitions[index]?.log
    if (!this.node(nodeId).isRunning || other === undefined) return false
    if (!holdsAll(other, log)) return false
    const isLacking = this.node(nodeId).partition(index).highWatermark > log.logEndOffset
    return this.controller.yielded(index, nodeId, leaderEpoch, isLacking)
  }

  /** One node reads a range from another, for a repair. */
  async readRange(from: TestNode, nodeId: number, range: RangeRequest): Promise<RangeCopy> {
    if (this.isRepairUnsupported && !range.isVerifyOnly) return noCopy('UNSUPPORTED')
    try {
      const response = await from.peerOf(nodeId).call(RANGE_METHOD, serialize(range), 1000)
      return deserialize(response)
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      return noCopy('UNAVAILABLE')
    }
  }

  /** Waits until all live replicas are in sync and have all of the leader's records. */
  async settled(index = 0, limitMs = 20_000): Promise<Partition> {
    await this.world.runUntil(() => this.#isSettled(index), limitMs)
    return this.leaderOf(index)!
  }

  #isSettled(index: number): boolean {
    const leader = this.leaderOf(index)
    if (leader === undefined) return false
    const { replicas, isr } = this.controller.partitions[index]!
    if (leader.highWatermark !== leader.logEndOffset || leader.isr.length !== isr.length) {
      return false
    }
    return replicas.every((id) => {
      const node = this.node(id)
      if (!node.isRunning) return true
      const partition = node.partitions[index]
      if (partition === undefined || !isr.includes(id) || partition.log.integrity.needsRepair)
        return false
      return (
        partition.leaderEpoch === leader.leaderEpoch &&
        partition.logEndOffset === leader.logEndOffset &&
        partition.highWatermark === leader.highWatermark
      )
    })
  }

  run(durationMs: number): Promise<void> {
    return this.world.runFor(durationMs)
  }
}

/** If the leader epochs agree at the end of the other log, the records before it agree too. */
function holdsAll(log: PartitionLog, other: PartitionLog): boolean {
  if (other.latestEpoch < 0) return log.logEndOffset >= other.logEndOffset
  const { epoch, endOffset } = log.endOffsetForEpoch(other.latestEpoch)
  return epoch === other.latestEpoch && endOffset >= other.logEndOffset
}
