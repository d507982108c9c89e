/**
 * Serializes an image to the records of a snapshot. Replaying them into the empty image restores
 * the same image, except for its offset and epoch, which come from the snapshot's file name.
 */
import { parseQuotaKey } from '../../../base/security/quotas.ts'
import { ImageBuilder } from './apply.ts'
import {
  EMPTY_IMAGE,
  type MetadataImage,
  type PartitionImage,
  parseConfigKey,
  parseUserKey,
} from './image.ts'
import { partsOf } from './quota-entities.ts'
import { credentialRecord, type MetadataRecord, noOpRecord, type RecordOf } from './records.ts'

const IDS_PER_RECORD = 1000

/** Yields the records in dependency order. Equal images produce equal records. */
export function* snapshotRecords(image: MetadataImage): Generator<MetadataRecord> {
  if (image.clusterId !== undefined) {
    yield noOpRecord({ clusterId: image.clusterId })
  }
  if (image.recoveryId !== undefined) yield noOpRecord({ recoveryId: image.recoveryId })
  for (let at = 0; at < image.deletedTopicIds.length; at += IDS_PER_RECORD) {
    const deletedTopicIds = image.deletedTopicIds.slice(at, at + IDS_PER_RECORD)
    yield noOpRecord({ deletedTopicIds })
  }
  for (const [name, featureLevel] of sorted(image.features)) {
    yield { type: 'FeatureLevelRecord', name, featureLevel }
  }
  for (const broker of [...image.brokers.values()].sort((one, other) => one.id - other.id)) {
    yield {
      type: 'RegisterBrokerRecord',
      brokerId: broker.id,
      isMigratingZkBroker: false,
      incarnationId: broker.incarnationId,
      brokerEpoch: broker.epoch,
      endPoints: broker.endpoints,
      features: broker.features,
      rack: broker.rack,
      fenced: broker.isFenced,
      inControlledShutdown: broker.isInControlledShutdown,
      logDirs: broker.logDirs,
      cordonedLogDirs: broker.cordonedLogDirs,
      diskGeneration: broker.diskGeneration,
    } as RecordOf<'RegisterBrokerRecord'>
  }
  for (const [name, topic] of sorted(image.topics.entries())) {
    yield { type: 'TopicRecord', name, topicId: topic.id }
    for (const partition of topic.partitions) yield partitionRecord(topic.id, partition)
    for (const { index: partitionId, tier, restore } of topic.partitions) {
      if (tier) yield { type: 'TierRecord', topicId: topic.id, partitionId, ...tier }
      if (restore) yield { type: 'RestoreRecord', topicId: topic.id, partitionId, ...restore }
    }
  }
  for (const [key, overrides] of sorted(image.configs.entries())) {
    const { type: resourceType, name: resourceName } = parseConfigKey(key)
    for (const [name, value] of sorted(overrides)) {
      yield { type: 'ConfigRecord', resourceType, resourceName, name, value }
    }
  }
  for (const [key, limits] of sorted(image.quotas.entries())) {
    const entity = partsOf(parseQuotaKey(key))
    for (const [name, value] of sorted(limits)) {
      yield { type: 'ClientQuotaRecord', entity, key: name, value, remove: false }
    }
  }
  if (image.loginSecret !== undefined) yield noOpRecord({ loginSecret: image.loginSecret })
  for (const [key, credential] of sorted(image.users.entries())) {
    yield credentialRecord(parseUserKey(key), credential)
  }
  for (const [tokenId, token] of sorted(image.tokens.entries())) {
    yield { type: 'DelegationTokenRecord', tokenId, ...token }
  }
  for (const [id, acl] of sorted(image.acls.entries())) {
    yield { type: 'AccessControlEntryRecord', id, ...acl }
  }
  if (image.nextProducerId > 0) {
    const { nextProducerId } = image
    yield { type: 'ProducerIdsRecord', brokerId: -1, brokerEpoch: -1, nextProducerId }
  }
}

/** Builds the image of a snapshot whose last record is at `offset` in `epoch`. */
export function imageOfSnapshot(
  records: Iterable<MetadataRecord>,
  offset: number,
  epoch: number,
): MetadataImage {
  const builder = new ImageBuilder(EMPTY_IMAGE)
  for (const record of records) builder.replay(record)
  return builder.finish(offset, epoch).image
}

function partitionRecord(topicId: string, partition: PartitionImage): MetadataRecord {
  return {
    type: 'PartitionRecord',
    topicId,
    partitionId: partition.index,
    replicas: partition.replicas,
    isr: partition.isr,
    removingReplicas: partition.removingReplicas,
    addingReplicas: partition.addingReplicas,
    leader: partition.leader,
    leaderRecoveryState: partition.leaderRecoveryState,
    leaderEpoch: partition.leaderEpoch,
    partitionEpoch: partition.partitionEpoch,
    directories: partition.directories,
    eligibleLeaderReplicas: listOrNull(partition.eligibleLeaderReplicas),
    lastKnownElr: listOrNull(partition.lastKnownElr),
  } as RecordOf<'PartitionRecord'>
}

const listOrNull = (list: readonly number[]) => (list.length > 0 ? list : null)

function sorted<V>(entries: Iterable<readonly [string, V]>): (readonly [string, V])[] {
  return [...entries].sort(([one], [other]) => (one < other ? -1 : one > other ? 1 : 0))
}
