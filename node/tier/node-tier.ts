/**
 * The object store of a node, and the work that uses it for each partition that the node leads. A
 * node without a store has none of this.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { ObjectStoreError } from '../../base/object-store.ts'
import { Slices } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import { storeConfigOf } from '../../kafka/config/object-store.ts'
import { type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import type { Partition } from '../../replication/partition.ts'
import { Slots } from '../../storage/log/concurrency.ts'
import { BlockCache } from '../../storage/tier/block-cache.ts'
import { Bucket } from '../../storage/tier/bucket.ts'
import type { TierAccess } from '../../storage/tier/reader.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Partitions } from '../replicas/partitions.ts'
import { LedPartition, type LedPartitionDeps } from './led-partition.ts'
import { LeaderTerm } from './terms.ts'

const TICK_MS = 1000
/** Each upload holds an object of up to 16 MiB in memory. */
const CONCURRENT_UPLOADS = 4
/** Each restored partition holds a few blocks of 1 MiB in memory. */
const CONCURRENT_RESTORES = 8
/** How often a failing store is tested again. */
const RETEST_MS = 2000

export interface NodeTierDeps {
  readonly world: World
  readonly logger: Logger
  readonly clusterId: string
  readonly member: Pick<ClusterMember, 'settings' | 'quorum' | 'client' | 'mesh' | 'brokerEpoch'>
}

export class NodeTier implements TierAccess {
  readonly clusterId: string
  readonly bucket: Bucket
  readonly cache: BlockCache
  readonly clock: Clock
  readonly logger: Logger
  readonly uploads = new Slots(CONCURRENT_UPLOADS)
  /** How often the node's background tasks look for work. */
  readonly tickMs: number
  /** Set by the node, whose queues are created after the tier. */
  holdOf: LedPartitionDeps['holdOf']
  /** Starts the controller's periodic work. */
  onTick: (() => void) | undefined
  readonly #deps: NodeTierDeps
  readonly #ledDeps: LedPartitionDeps
  readonly #led = new Map<Partition, LedPartition>()
  #partitions: Partitions | undefined
  #timer: Timer | undefined
  #testedAtMs = Number.NEGATIVE_INFINITY
  #isTesting = false

  /** Returns undefined if the settings name no store. */
  static open(deps: NodeTierDeps): NodeTier | undefined {
    const { world, logger, member } = deps
    const config = storeConfigOf(member.settings())
    if (config === undefined || world.openObjectStore === undefined) return undefined
    const bucket = new Bucket({
      store: world.openObjectStore(config.location),
      ...{ prefix: config.prefix, clock: world.clock, random: world.random.split('tier'), logger },
      rateOf: (direction) =>
        direction === 'copy'
          ? member.settings().number('remote.log.manager.copy.max.bytes.per.second')
          : member.settings().number('remote.log.manager.fetch.max.bytes.per.second'),
    })
    return new NodeTier(deps, bucket)
  }

  private constructor(deps: NodeTierDeps, bucket: Bucket) {
    const { world, logger, clusterId, member } = deps
    const settings = member.settings()
    this.#deps = deps
    this.clusterId = clusterId
    this.bucket = bucket
    this.clock = member.mesh.time.asClock()
    this.logger = logger
    this.cache = new BlockCache(world.clock, settings.number('remote.log.cache.bytes'))
    const checkIntervalMs = Math.min(
      settings.number('remote.log.manager.task.interval.ms'),
      settings.number('log.retention.check.interval.ms'),
    )
    this.tickMs = Math.max(50, Math.min(TICK_MS, checkIntervalMs))
    this.#ledDeps = {
      ...{ clusterId, bucket, logger, checkIntervalMs, clock: this.clock, maybe: world.maybe },
      uploads: this.uploads,
      restores: new Slots(CONCURRENT_RESTORES),
      holdOf: (...partition) => this.holdOf?.(...partition),
      recoveryId: () => this.#image.recoveryId ?? '',
      expiryTimeMs: () => member.mesh.time.nowMs(),
      uploadIntervalMs: () => member.settings().number('remote.log.upload.interval.ms'),
      checkMarker: () => this.checkMarker(),
    }
  }

  get #image(): MetadataImage {
    return this.#deps.member.quorum.image
  }

  start(partitions: Partitions): void {
    this.#partitions = partitions
    void this.#tick()
  }

  /** Returns undefined unless the replica leads. */
  ledOf(partition: Partition): LedPartition | undefined {
    if (partition.state !== 'leading') return undefined
    let led = this.#led.get(partition)
    if (led?.term.isCurrent() !== true) {
      led = new LedPartition(this.#ledDeps, termOf(partition, this.#deps.member))
      this.#led.set(partition, led)
    }
    return led
  }

  /** Rejects with ObjectStoreError unless the store is reachable, and is the cluster's. */
  checkMarker(): Promise<void> {
    return this.bucket.checkMarker(this.clusterId, () => hasTieredRecords(this.#image))
  }

  /** Tries every kind of request. Resolves with an error message, or undefined if all work. */
  async test(): Promise<string | undefined> {
    const { bucket, clusterId } = this
    try {
      await this.checkMarker()
      await bucket.test(`${clusterId}/tests/${this.#deps.member.settings().nodeId}/`)
      return undefined
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error
      return error.message
    }
  }

  close(): void {
    this.#timer?.cancel()
    this.bucket.close()
    this.cache.close()
  }

  async #tick(): Promise<void> {
    for (const [partition, { term }] of this.#led)
      if (!term.isCurrent()) this.#led.delete(partition)
    void this.#watchStore()
    this.onTick?.()
    const slices = new Slices(this.clock)
    for (const partition of this.#partitions!.all()) {
      if (this.bucket.isClosed) return
      if (partition.tier.restoring !== undefined) this.#restore(partition)
      if (partition.log.config.tier === undefined) continue
      this.ledOf(partition)?.check()
      if (slices.isOver()) await slices.rest()
    }
    if (!this.bucket.isClosed) this.#timer = this.clock.after(this.tickMs, () => void this.#tick())
  }

  #restore(partition: Partition): void {
    const { restore } = topicById(this.#image, partition.topicId)?.partitions[partition.index] ?? {}
    if (restore?.stage === 'copying') this.ledOf(partition)?.restore(restore.source)
  }

  /** Finds a wrong or failing store, and objects that a lifecycle rule has removed. */
  async #watchStore(): Promise<void> {
    const { checkIntervalMs } = this.#ledDeps
    const isSuspect = this.bucket.failure !== undefined || this.#testedAtMs < 0
    const intervalMs = isSuspect ? Math.min(RETEST_MS, checkIntervalMs) : checkIntervalMs
    if (this.#isTesting || this.clock.monotonicMs() - this.#testedAtMs < intervalMs) return
    this.#isTesting = true
    try {
      if (isSuspect) await this.test()
      else await this.checkMarker()
      if (this.bucket.failure === undefined) await this.#scrub()
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error // The bucket remembers the failure.
    } finally {
      this.#isTesting = false
      this.#testedAtMs = this.clock.monotonicMs()
    }
  }

  /** Followers take part, which reveals a directory that the nodes do not share. */
  async #scrub(): Promise<void> {
    const { random } = this.bucket
    const tiers = [...this.#partitions!.all()].flatMap(({ tier }) =>
      tier.pointer?.range.manifest ? [tier] : [],
    )
    const sampled = tiers[random.below(Math.max(1, tiers.length))]
    if (sampled === undefined) return
    const { earliestOffset, range } = sampled.pointer!
    // A lifecycle rule removes the oldest objects first.
    const share = random.below(2) * random.unit()
    await sampled.reader?.scrub(
      earliestOffset + Math.floor(share * (range.endOffset - earliestOffset)),
    )
    const damaged = tiers.flatMap(
      ({ reader }) => reader?.damages.map((one) => ({ reader, ...one })) ?? [],
    )
    const again = damaged[random.below(Math.max(1, damaged.length))]
    await again?.reader.scrub(again.offset)
  }
}

export function termOf(partition: Partition, member: NodeTierDeps['member']): LeaderTerm {
  return new LeaderTerm(partition, {
    nodeId: member.settings().nodeId,
    controller: member.client,
    image: () => member.quorum.image,
    brokerEpoch: () => member.brokerEpoch(member.quorum.image),
  })
}

function hasTieredRecords({ topics }: MetadataImage): boolean {
  for (const { partitions } of topics.values()) {
    if (partitions.some(({ tier }) => tier?.range.manifest)) return true
  }
  return false
}
