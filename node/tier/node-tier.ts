/**
 * The object store of a node, and the work that uses it for each partition that the node leads. A
 * node without a store has none of this.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { isMissing, ObjectStoreError } from '../../base/object-store.ts'
import { backgroundSlices } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import { storeConfigOf } from '../../kafka/config/object-store.ts'
import { type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import {
  claimOf,
  hasStamp,
  namespaceOf,
  rivalOf,
  type Stamp,
  type StoreClaim,
  writersOf,
} from '../../kafka/metadata/tier/store-claim.ts'
import type { Partition } from '../../replication/partition.ts'
import { Slots } from '../../storage/log/concurrency.ts'
import { BlockCache } from '../../storage/tier/block-cache.ts'
import { Bucket } from '../../storage/tier/bucket.ts'
import type { TierAccess } from '../../storage/tier/reader.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Partitions } from '../replicas/partitions.ts'
import {
  hasTieredRecords,
  isProvenBroker,
  listRenewals,
  markerKey,
  showsClaim,
  unprovenBrokers,
} from './claim-objects.ts'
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
  readonly holdOf: Required<LedPartitionDeps>['holdOf']
  appendedBytes(): number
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
  /** How often the store and idle partitions are checked. */
  readonly checkIntervalMs: number
  /** Set by the node's backups. */
  copyOf: LedPartitionDeps['copyOf'] = () => undefined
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
      prefix: config.prefix,
      clock: world.clock,
      random: world.random.split('tier'),
      logger,
      rateOf: (direction) =>
        direction === 'copy'
          ? member.settings().number('remote.log.manager.copy.max.bytes.per.second')
          : member.settings().number('remote.log.manager.fetch.max.bytes.per.second'),
      appendedBytes: deps.appendedBytes,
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
    this.checkIntervalMs = checkIntervalMs
    this.tickMs = Math.max(50, Math.min(TICK_MS, checkIntervalMs))
    this.#ledDeps = {
      bucket,
      logger,
      checkIntervalMs,
      clock: this.clock,
      maybe: world.maybe,
      uploads: this.uploads,
      restores: new Slots(CONCURRENT_RESTORES),
      holdOf: deps.holdOf,
      recoveryId: () => this.#image.recoveryId ?? '',
      expiryTimeMs: () => member.mesh.time.nowMs(),
      uploadIntervalMs: () => member.settings().number('remote.log.upload.interval.ms'),
      namespace: () => this.namespace,
      isReliable: () => this.isReliable,
      checkStore: () => this.checkStore(),
      copyOf: (...partition) => this.copyOf(...partition),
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

  get namespace(): string {
    return namespaceOf(this.#image) ?? this.clusterId
  }

  get isReliable(): boolean {
    return this.bucket.failure === undefined && this.obstacle === undefined
  }

  /** Says why the cluster does not rely on the store yet, apart from a failure on this node. */
  get obstacle(): string | undefined {
    const image = this.#image
    const claim = claimOf(image)
    if (!claim?.storedSequence) return 'The controller has not claimed the object store'
    const { member } = this.#deps
    const { nodeId } = member.settings()
    const own = isProvenBroker(image, nodeId, member.brokerEpoch(image)) ? [] : [nodeId]
    const ids = [...new Set([...unprovenBrokers(image), ...own])]
    if (ids.length === 0) return undefined
    return (
      `These nodes have not shown that they see the controller's object store: ${ids.join(', ')}` +
      '. Each must be running, with the same store and key prefix'
    )
  }

  /** An object that another cluster has written in this cluster's directory, if there is one. */
  get rivalKey(): string | undefined {
    return rivalOf(claimOf(this.#image))
  }

  /** Whether this cluster took the backup, and not one that it was copied from or to. */
  isOwn({ clusterId, stamp }: { clusterId: string; stamp?: Stamp }): boolean {
    if (clusterId !== this.namespace) return false
    return stamp === undefined || hasStamp(writersOf(this.#image), stamp)
  }

  /**
   * Precedes every upload. Rejects with ObjectStoreError unless this node sees the claimed store,
   * and with Superseded if other nodes have yet to prove that.
   */
  async checkStore(): Promise<void> {
    await this.#checkIdentity()
    const { obstacle } = this
    if (obstacle !== undefined) throw new Superseded(obstacle)
  }

  async #checkIdentity(): Promise<void> {
    const { bucket, namespace } = this
    const claim = claimOf(this.#image)
    if (!claim?.storedSequence) await this.checkUnused(claim)
    else if (!showsClaim(await listRenewals(bucket, namespace), claim)) throw this.#wrongStore()
    bucket.onRightStore()
  }

  /** Rejects with ObjectStoreError if the cluster may have records in another store than this. */
  async checkUnused(claim: StoreClaim | undefined): Promise<void> {
    if (claim?.isEstablished) {
      if (claim.storedSequence > 0) throw this.#wrongStore()
    } else if (hasTieredRecords(this.#image)) {
      await this.bucket
        .get(markerKey(this.namespace), () => true)
        .catch((error: unknown) => {
          throw isMissing(error) ? this.#wrongStore() : error
        })
    }
  }

  #wrongStore(): ObjectStoreError {
    const { bucket, namespace } = this
    const isUsed = claimOf(this.#image)?.isEstablished !== false
    return bucket.onWrongStore(
      `The ${bucket.name} lacks the cluster's latest claim in ${bucket.fullKey(namespace)}/, so ` +
        "it is not the controller's store, or is an older copy. Give every node the same store " +
        'and key prefix; a directory must be one shared file system' +
        (isUsed ? '. If you replaced the store on purpose, run `odradek cluster claim-store`' : ''),
    )
  }

  /** Checks the blocks that hold `offset`, so that any damage is reported and repaired. */
  async scrub(partition: Partition, offset: number): Promise<void> {
    const led = this.ledOf(partition)
    for (const one of [partition.tier.reader, led?.copy]) await one?.scrub(offset)
    led?.repair()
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
    await backgroundSlices(this.clock).each(this.#partitions!.all(), (partition) => {
      if (this.bucket.isClosed) return
      if (partition.tier.restoring !== undefined) this.#restore(partition)
      if (partition.log.config.tier !== undefined) this.ledOf(partition)?.check()
    })
    if (!this.bucket.isClosed) this.#timer = this.clock.after(this.tickMs, () => void this.#tick())
  }

  #restore(partition: Partition): void {
    const { restore } = topicById(this.#image, partition.topicId)?.partitions[partition.index] ?? {}
    if (restore?.stage === 'copying' && !restore.mirrorId)
      this.ledOf(partition)?.restore(restore.source)
  }

  /** Finds a wrong or failing store, and objects that a lifecycle rule has removed. */
  async #watchStore(): Promise<void> {
    const { bucket, checkIntervalMs } = this
    const isSuspect = bucket.failure !== undefined || this.#testedAtMs < 0
    const intervalMs = isSuspect ? Math.min(RETEST_MS, checkIntervalMs) : checkIntervalMs
    if (this.#isTesting || this.clock.monotonicMs() - this.#testedAtMs < intervalMs) return
    this.#isTesting = true
    try {
      await this.#checkIdentity()
      if (isSuspect) await bucket.test(`${this.namespace}/tests/`)
      if (bucket.failure === undefined) await this.#sample()
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error // The bucket remembers the failure.
    } finally {
      this.#isTesting = false
      this.#testedAtMs = this.clock.monotonicMs()
    }
  }

  /** Reads a block of one tier and of one copy in the newest backup, and retries known damage. */
  async #sample(): Promise<void> {
    const { random } = this.bucket
    const pick = <T>(all: readonly T[]) => all[random.below(Math.max(1, all.length))]
    const partitions = [...this.#partitions!.all()]
    const tiers = partitions.flatMap(
      ({ tier }) => (tier.pointer?.range.manifest && tier.reader) || [],
    )
    const saved = partitions.filter(({ topicId, index }) => this.copyOf(topicId, index))
    const leaders = saved.flatMap((partition) => this.ledOf(partition) ?? [])
    const copies = leaders.flatMap(({ copy }) => copy ?? [])
    await pick(tiers)?.sample()
    await pick(copies)?.sample()
    const damaged = pick([...tiers, ...copies].filter(({ damages }) => damages.length > 0))
    const damage = pick(damaged?.damages ?? [])
    if (damage !== undefined) await damaged!.scrub(damage.offset)
    for (const led of leaders) led.repair()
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
