/**
 * Replays metadata records to build the next image. Every node replays the same records, so the
 * result must depend only on the image and the record. A record that is inconsistent with the image
 * violates an invariant and terminates the process.
 */

import { assert } from '../../../base/assert.ts'
import { aclKey } from '../../../base/security/acls.ts'
import { quotaKey } from '../../../base/security/quotas.ts'
import { enablesTier } from '../../config/topic-log-config.ts'
import { changedPartition } from '../partitions/partition-change.ts'
import {
  type BrokerImage,
  type ConfigResource,
  configKey,
  DELETED_TOPICS_MAX,
  type MetadataImage,
  normalizeTopicName,
  type PartitionImage,
  parseConfigKey,
  RESOURCE,
  type TopicImage,
  userKey,
} from './image.ts'
import { interned } from './interned-lists.ts'
import { entityOf } from './quota-entities.ts'
import type { MetadataRecord, RecordOf } from './records.ts'

/** The changes made by one or more batches. Look up the new state in the image. */
export interface MetadataDelta {
  readonly createdTopics: readonly TopicImage[]
  /** Removed topics in their previous state. A recreated topic is also in `createdTopics`. */
  readonly removedTopics: readonly TopicImage[]
  /** IDs of removed topics that are absent from the new metadata without a recorded deletion. */
  readonly missingTopicIds: ReadonlySet<string>
  /** Indexes of new or changed partitions, by topic ID. Covers only topics that already existed. */
  readonly changedPartitions: ReadonlyMap<string, ReadonlySet<number>>
  /**
   * Intermediate states of changed partitions, by topic ID. Each belongs to a leader epoch that
   * appears in neither the old nor the new image.
   */
  readonly passedPartitions: ReadonlyMap<string, readonly PartitionImage[]>
  readonly changedBrokers: ReadonlySet<number>
  readonly changedConfigs: readonly ConfigResource[]
}

const NONE: ReadonlySet<string> = new Set()

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** Accumulates records on top of a base image. `finish` returns the resulting image. */
export class ImageBuilder {
  readonly #base: MetadataImage
  readonly #topics
  readonly #topicNames
  readonly #normalizedNames
  readonly #configs
  readonly #quotas
  readonly #users
  readonly #tokens
  readonly #acls
  readonly #aclIds
  readonly #brokers: Map<number, BrokerImage>
  readonly #features: Map<string, number>
  /** Partition lists that this builder created and may mutate in place, by topic ID. */
  readonly #ownPartitions = new Map<string, PartitionImage[]>()
  readonly #createdIds = new Set<string>()
  readonly #removed = new Map<string, TopicImage>()
  readonly #changedPartitions = new Map<string, Set<number>>()
  readonly #passedPartitions = new Map<string, PartitionImage[]>()
  readonly #changedBrokers = new Set<number>()
  readonly #changedConfigs = new Set<string>()
  #isFeaturesChanged = false
  #clusterId: string | undefined
  #recoveryId: string | undefined
  #loginSecret: string | undefined
  #nextProducerId: number
  #partitionCount: number
  readonly #deletedTopicIds: string[] = []

  constructor(base: MetadataImage) {
    this.#base = base
    this.#topics = base.topics.draft()
    this.#topicNames = base.topicNames.draft()
    this.#normalizedNames = base.normalizedNames.draft()
    this.#configs = base.configs.draft()
    this.#quotas = base.quotas.draft()
    this.#users = base.users.draft()
    this.#tokens = base.tokens.draft()
    this.#acls = base.acls.draft()
    this.#aclIds = base.aclIds.draft()
    this.#brokers = new Map(base.brokers)
    this.#features = new Map(base.features)
    this.#clusterId = base.clusterId
    this.#recoveryId = base.recoveryId
    this.#loginSecret = base.loginSecret
    this.#nextProducerId = base.nextProducerId
    this.#partitionCount = base.partitionCount
  }

  replay(record: MetadataRecord): void {
    switch (record.type) {
      case 'TopicRecord':
        this.#createTopic(record)
        break
      case 'PartitionRecord':
        this.#createPartition(record)
        break
      case 'PartitionChangeRecord':
        this.#changePartition(record)
        break
      case 'TierRecord':
      case 'RestoreRecord':
        this.#setStored(record)
        break
      case 'RemoveTopicRecord':
        this.#removeTopic(record.topicId)
        break
      case 'ConfigRecord':
        this.#config(record)
        break
      case 'RegisterBrokerRecord':
        this.#registerBroker(record)
        break
      case 'UnregisterBrokerRecord':
        this.#unregisterBroker(record)
        break
      case 'FenceBrokerRecord':
        this.#updateBroker(record.id, record.epoch, { isFenced: true })
        break
      case 'UnfenceBrokerRecord':
        this.#updateBroker(record.id, record.epoch, { isFenced: false })
        break
      case 'BrokerRegistrationChangeRecord':
        this.#registrationChange(record)
        break
      case 'FeatureLevelRecord':
        this.#feature(record)
        break
      case 'ProducerIdsRecord':
        assert(record.nextProducerId >= this.#nextProducerId, 'producer IDs must not decrease')
        this.#nextProducerId = record.nextProducerId
        break
      case 'NoOpRecord':
        this.#noOp(record)
        break
      case 'UserScramCredentialRecord':
        this.#setUser(record)
        break
      case 'DelegationTokenRecord':
        this.#setToken(record)
        break
      case 'RemoveDelegationTokenRecord':
        this.#tokens.delete(record.tokenId)
        break
      case 'RemoveUserScramCredentialRecord':
        this.#users.delete(userKey(record.mechanism, record.name))
        break
      case 'ClientQuotaRecord':
        this.#setQuota(record)
        break
      case 'AccessControlEntryRecord':
        this.#addAcl(record)
        break
      case 'RemoveAccessControlEntryRecord':
        this.#removeAcl(record.id)
        break
    }
  }

  /** `offset` and `epoch` are those of the last record. The builder must not be used again. */
  finish(offset: number, epoch: number): { image: MetadataImage; delta: MetadataDelta } {
    assert(offset >= this.#base.offset, 'the image offset must not decrease')
    assert(epoch >= this.#base.epoch, 'the image epoch must not decrease')
    const image: MetadataImage = {
      offset,
      epoch,
      clusterId: this.#clusterId,
      recoveryId: this.#recoveryId,
      topics: this.#topics.finish(),
      topicNames: this.#topicNames.finish(),
      normalizedNames: this.#normalizedNames.finish(),
      brokers: this.#changedBrokers.size > 0 ? this.#brokers : this.#base.brokers,
      configs: this.#configs.finish(),
      quotas: this.#quotas.finish(),
      users: this.#users.finish(),
      tokens: this.#tokens.finish(),
      acls: this.#acls.finish(),
      aclIds: this.#aclIds.finish(),
      loginSecret: this.#loginSecret,
      features: this.#isFeaturesChanged ? this.#features : this.#base.features,
      nextProducerId: this.#nextProducerId,
      partitionCount: this.#partitionCount,
      deletedTopicIds: this.#allDeleted(),
    }
    assert(image.topics.size === image.topicNames.size, 'each topic must have one name and one ID')
    const created = [...this.#createdIds].map((id) => image.topics.get(image.topicNames.get(id)!)!)
    const delta: MetadataDelta = {
      createdTopics: created,
      removedTopics: [...this.#removed.values()],
      missingTopicIds: NONE,
      changedPartitions: this.#changedPartitions,
      passedPartitions: this.#passedPartitions,
      changedBrokers: this.#changedBrokers,
      changedConfigs: [...this.#changedConfigs].map(parseConfigKey),
    }
    return { image, delta }
  }

  #noOp(record: RecordOf<'NoOpRecord'>): void {
    this.#nameCluster(record.clusterId)
    this.#recoveryId = record.recoveryId ?? this.#recoveryId
    this.#loginSecret = record.loginSecret ?? this.#loginSecret
    this.#deletedTopicIds.push(...(record.deletedTopicIds ?? []))
  }

  #createTopic(record: RecordOf<'TopicRecord'>): void {
    assert(!this.#topics.has(record.name), `topic ${record.name} already exists`)
    assert(!this.#topicNames.has(record.topicId), 'topic IDs must be unique')
    const partitions: PartitionImage[] = []
    this.#ownPartitions.set(record.topicId, partitions)
    this.#createdIds.add(record.topicId)
    this.#topics.set(record.name, { name: record.name, id: record.topicId, partitions })
    this.#topicNames.set(record.topicId, record.name)
    this.#normalizedNames.set(normalizeTopicName(record.name), record.name)
  }

  #createPartition(record: RecordOf<'PartitionRecord'>): void {
    const partitions = this.#partitionsToChange(record.topicId)
    assert(record.partitionId === partitions.length, 'partitions must be created in index order')
    assert(record.replicas.length > 0, 'a partition must have a replica')
    assert(
      record.leader === -1 || record.isr.includes(record.leader),
      'the leader must be in the ISR',
    )
    partitions.push({
      index: record.partitionId,
      replicas: interned(record.replicas),
      isr: interned(record.isr),
      removingReplicas: interned(record.removingReplicas),
      addingReplicas: interned(record.addingReplicas),
      leader: record.leader,
      leaderRecoveryState: record.leaderRecoveryState,
      leaderEpoch: record.leaderEpoch,
      partitionEpoch: record.partitionEpoch,
      directories: interned(record.directories),
      eligibleLeaderReplicas: interned(record.eligibleLeaderReplicas ?? []),
      lastKnownElr: interned(record.lastKnownElr ?? []),
    })
    this.#partitionCount++
    this.#noteChange(record.topicId, record.partitionId)
  }

  /** Setting a leader, even the same one, bumps the leader epoch. Shrinking the ISR does not. */
  #changePartition(record: RecordOf<'PartitionChangeRecord'>): void {
    const partitions = this.#partitionsToChange(record.topicId)
    const before = partitions[record.partitionId]
    assert(before !== undefined, 'cannot change an unknown partition')
    const after = changedPartition(before, record)
    assert(after.leader === -1 || after.isr.includes(after.leader), 'the leader must be in the ISR')
    partitions[record.partitionId] = after
    if (after.leaderEpoch > before.leaderEpoch) this.#notePassed(record.topicId, before)
    this.#noteChange(record.topicId, record.partitionId)
  }

  /** These records change neither of the partition's epochs. */
  #setStored(record: RecordOf<'TierRecord'> | RecordOf<'RestoreRecord'>): void {
    const { type, topicId, partitionId, ...fields } = record
    const partitions = this.#partitionsToChange(topicId)
    const before = partitions[partitionId]
    assert(before !== undefined, 'cannot change an unknown partition')
    partitions[partitionId] = { ...before, [type === 'TierRecord' ? 'tier' : 'restore']: fields }
    this.#noteChange(topicId, partitionId)
  }

  /** Ordinary retention takes over in the same step, so no pointer can fall behind a local log. */
  #removeTiers(name: string): void {
    const topic = this.#topics.get(name)
    if (topic === undefined) return
    const partitions = this.#partitionsToChange(topic.id)
    for (const { tier, ...others } of [...partitions]) {
      if (tier === undefined) continue
      partitions[others.index] = others
      this.#noteChange(topic.id, others.index)
    }
  }

  #removeTopic(topicId: string): void {
    const name = this.#topicNames.get(topicId)
    assert(name !== undefined, 'cannot remove an unknown topic')
    const topic = this.#topics.get(name)!
    this.#topics.delete(name)
    this.#topicNames.delete(topicId)
    this.#deletedTopicIds.push(topicId)
    const normalized = normalizeTopicName(name)
    if (this.#normalizedNames.get(normalized) === name) this.#normalizedNames.delete(normalized)
    this.#partitionCount -= topic.partitions.length
    const key = configKey(RESOURCE.topic, name)
    if (this.#configs.has(key)) {
      this.#configs.delete(key)
      this.#changedConfigs.add(key)
    }
    this.#ownPartitions.delete(topicId)
    this.#changedPartitions.delete(topicId)
    this.#passedPartitions.delete(topicId)
    if (this.#createdIds.delete(topicId)) return
    const before = this.#base.topics.get(name)
    assert(before !== undefined && before.id === topicId)
    this.#removed.set(topicId, before)
  }

  #allDeleted(): readonly string[] {
    const { deletedTopicIds } = this.#base
    if (this.#deletedTopicIds.length === 0) return deletedTopicIds
    return [...deletedTopicIds, ...this.#deletedTopicIds].slice(-DELETED_TOPICS_MAX)
  }

  #config(record: RecordOf<'ConfigRecord'>): void {
    const key = configKey(record.resourceType, record.resourceName)
    const next = new Map(this.#configs.get(key))
    if (record.value === null) next.delete(record.name)
    else next.set(record.name, record.value)
    const isDisabled = enablesTier(this.#configs.get(key)) && !enablesTier(next)
    if (record.resourceType === RESOURCE.topic && isDisabled) this.#removeTiers(record.resourceName)
    if (next.size === 0) this.#configs.delete(key)
    else this.#configs.set(key, next)
    this.#changedConfigs.add(key)
  }

  /** Copies the buffers, which would otherwise keep the record's whole batch in memory. */
  #setUser(record: RecordOf<'UserScramCredentialRecord'>): void {
    const { successorSalt: salt, successorStoredKey: key, successorIterations: iterations } = record
    const successor = salt &&
      key && { salt: Buffer.from(salt), storedKey: Buffer.from(key), iterations }
    this.#users.set(userKey(record.mechanism, record.name), {
      salt: Buffer.from(record.salt),
      storedKey: Buffer.from(record.storedKey),
      serverKey: Buffer.from(record.serverKey),
      iterations: record.iterations,
      ...(successor && { successor }),
    })
  }

  #setToken({ type: _, tokenId, ...token }: RecordOf<'DelegationTokenRecord'>): void {
    this.#tokens.set(tokenId, token)
  }

  #setQuota(record: RecordOf<'ClientQuotaRecord'>): void {
    const key = quotaKey(entityOf(record.entity))
    const limits = new Map(this.#quotas.get(key))
    if (record.remove) limits.delete(record.key)
    else limits.set(record.key, record.value)
    if (limits.size === 0) this.#quotas.delete(key)
    else this.#quotas.set(key, limits)
  }

  #addAcl({ type: _, id, ...acl }: RecordOf<'AccessControlEntryRecord'>): void {
    assert(!this.#acls.has(id), 'ACL IDs must be unique')
    this.#acls.set(id, acl)
    this.#aclIds.set(aclKey(acl), id)
  }

  #removeAcl(id: string): void {
    const acl = this.#acls.get(id)
    assert(acl !== undefined, 'cannot remove an unknown ACL')
    this.#acls.delete(id)
    this.#aclIds.delete(aclKey(acl))
  }

  #registerBroker(record: RecordOf<'RegisterBrokerRecord'>): void {
    const before = this.#brokers.get(record.brokerId)
    assert(
      before === undefined || record.brokerEpoch > before.epoch,
      'a new broker epoch must be higher than the last',
    )
    this.#changedBrokers.add(record.brokerId)
    this.#brokers.set(record.brokerId, {
      id: record.brokerId,
      epoch: record.brokerEpoch,
      incarnationId: record.incarnationId,
      endpoints: record.endPoints,
      features: record.features,
      rack: record.rack,
      isFenced: record.fenced,
      isInControlledShutdown: record.inControlledShutdown,
      logDirs: record.logDirs,
      cordonedLogDirs: record.cordonedLogDirs ?? [],
      diskGeneration: record.diskGeneration,
    })
  }

  #unregisterBroker(record: RecordOf<'UnregisterBrokerRecord'>): void {
    const before = this.#brokers.get(record.brokerId)
    assert(
      before !== undefined && before.epoch === record.brokerEpoch,
      'unknown broker or broker epoch',
    )
    this.#brokers.delete(record.brokerId)
    this.#changedBrokers.add(record.brokerId)
  }

  #updateBroker(id: number, epoch: number, change: Partial<BrokerImage>): void {
    const before = this.#brokers.get(id)
    assert(before !== undefined && before.epoch === epoch, 'unknown broker or broker epoch')
    this.#brokers.set(id, { ...before, ...change })
    this.#changedBrokers.add(id)
  }

  #registrationChange(record: RecordOf<'BrokerRegistrationChangeRecord'>): void {
    const change: Partial<Mutable<BrokerImage>> = {}
    if (record.fenced !== 0) change.isFenced = record.fenced > 0
    if (record.inControlledShutdown !== 0) change.isInControlledShutdown = true
    if (record.logDirs.length > 0) change.logDirs = record.logDirs
    if (record.cordonedLogDirs !== null) change.cordonedLogDirs = record.cordonedLogDirs
    if (record.diskGeneration !== 0) change.diskGeneration = record.diskGeneration
    this.#updateBroker(record.brokerId, record.brokerEpoch, change)
  }

  /** The first cluster ID wins. A later leader that had not seen it may have written another. */
  #nameCluster(clusterId: string | null): void {
    if (clusterId !== null) this.#clusterId ??= clusterId
  }

  #feature(record: RecordOf<'FeatureLevelRecord'>): void {
    if (record.featureLevel === 0) this.#features.delete(record.name)
    else this.#features.set(record.name, record.featureLevel)
    this.#isFeaturesChanged = true
  }

  /** Returns the topic's partitions, copying the list first if an earlier image owns it. */
  #partitionsToChange(topicId: string): PartitionImage[] {
    const own = this.#ownPartitions.get(topicId)
    if (own !== undefined) return own
    const name = this.#topicNames.get(topicId)
    assert(name !== undefined, 'a partition must belong to a known topic')
    const topic = this.#topics.get(name)!
    const partitions = [...topic.partitions]
    this.#ownPartitions.set(topicId, partitions)
    this.#topics.set(name, { ...topic, partitions })
    return partitions
  }

  /** Records an intermediate state. Skips the base image's state, which listeners already know. */
  #notePassed(topicId: string, before: PartitionImage): void {
    if (this.#changedPartitions.get(topicId)?.has(before.index) !== true) return
    const passed = this.#passedPartitions.get(topicId)
    if (passed === undefined) this.#passedPartitions.set(topicId, [before])
    else passed.push(before)
  }

  #noteChange(topicId: string, index: number): void {
    if (this.#createdIds.has(topicId)) return
    const indexes = this.#changedPartitions.get(topicId)
    if (indexes === undefined) this.#changedPartitions.set(topicId, new Set([index]))
    else indexes.add(index)
  }
}

/** Returns the image after applying `records`. `offset` is the offset of the last record. */
export function replay(
  image: MetadataImage,
  records: readonly MetadataRecord[],
  offset: number,
  epoch: number,
): { image: MetadataImage; delta: MetadataDelta } {
  const builder = new ImageBuilder(image)
  for (const record of records) builder.replay(record)
  return builder.finish(offset, epoch)
}
