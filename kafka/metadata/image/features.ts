/**
 * The cluster features (KIP-584) that this release implements, and their supported levels. Other
 * features are not advertised, so clients fall back to their earlier behaviour.
 */

import { UNSUPPORTED_VERSION } from '../../../base/wire/errors.ts'
import { SCHEMA_REGISTRY_TOPIC } from '../../../base/wire/topic-names.ts'
import { levelOfTopicSetting, TOPIC_SETTINGS } from '../../config/topic-settings.ts'
import type { FeatureRange } from '../../control.ts'
import { PEER_VERSIONS } from '../../peer-versions.ts'
import { Unavailable } from '../../unavailable.ts'
import { hasSealed } from '../security/secrets.ts'
import { setsNamespace } from '../tier/store-claim.ts'
import type { BrokerImage, MetadataImage } from './image.ts'
import { MIRROR_RESOURCE } from './mirror.ts'
import { limitsDelivery } from './queues.ts'
import type { MetadataRecord, RecordName } from './records.ts'

/** Level 7 is 3.3-IV3, the oldest that Kafka 4 supports. Level 30 is 4.3-IV0. */
const METADATA_VERSION_MIN = 7
const METADATA_VERSION = 30

/** Eligible leader replicas (KIP-966). */
export const ELR_FEATURE = 'eligible.leader.replicas.version'
const ELR_VERSION = 1

/** From level 2, the producer epoch is bumped after every transaction (KIP-890). */
const TRANSACTION_FEATURE = 'transaction.version'
const TRANSACTION_VERSION = 2

/** Level 1 enables the consumer group protocol (KIP-848), whose records earlier releases skip. */
const GROUP_FEATURE = 'group.version'
const GROUP_VERSION = 1

/** Level 1 enables share groups (KIP-932), and level 2 their dead-letter topics (KIP-1191). */
const SHARE_FEATURE = 'share.version'
const SHARE_VERSION = 2

/**
 * Gates the record types that earlier releases cannot read. `RECORD_LEVELS` gives the level that
 * each type requires. A new type takes the next level, which it shares with any other types that
 * are added in the same release.
 */
export const RECORDS_FEATURE = 'odradek.version'
const RECORD_LEVELS: Partial<Record<RecordName, number>> = {
  UserScramCredentialRecord: 1,
  RemoveUserScramCredentialRecord: 1,
  // Earlier releases can read this record, but it needs level 2 because they would omit it from
  // their snapshots.
  ClientQuotaRecord: 2,
  AccessControlEntryRecord: 2,
  RemoveAccessControlEntryRecord: 2,
  DelegationTokenRecord: 2,
  RemoveDelegationTokenRecord: 2,
  TierRecord: 4,
  RestoreRecord: 4,
}
/** The level required for encrypted secrets. */
const SEALED_LEVEL = 2
/**
 * The level required for the successor of a SCRAM credential. Earlier releases would omit it from
 * their snapshots, and then accept a replaced password even after they have been upgraded.
 */
const SUCCESSOR_LEVEL = 3
/** Earlier releases would let clients write to the registry's topic. */
const SCHEMAS_LEVEL = 4
/** The level required for the delays, pauses and rate limits of queues. */
export const QUEUE_LEVEL = 4
/** Earlier releases would add a schedule's tick although an unfinished job has its ID. */
export const TICK_IDS_LEVEL = 5
/** The level for a directory in the object store that is not named after the cluster ID. */
const STORE_LEVEL = 5
const MIRROR_LEVEL = 5
export const RECORDS_VERSION: number = Math.max(
  MIRROR_LEVEL,
  STORE_LEVEL,
  QUEUE_LEVEL,
  TICK_IDS_LEVEL,
  SCHEMAS_LEVEL,
  SEALED_LEVEL,
  SUCCESSOR_LEVEL,
  ...Object.values(RECORD_LEVELS),
  ...Object.keys(PEER_VERSIONS).map(Number),
  ...TOPIC_SETTINGS.map(({ level }) => level),
)

export const SUPPORTED_FEATURES: readonly FeatureRange[] = [
  { name: 'metadata.version', minVersion: METADATA_VERSION_MIN, maxVersion: METADATA_VERSION },
  { name: ELR_FEATURE, minVersion: 0, maxVersion: ELR_VERSION },
  { name: GROUP_FEATURE, minVersion: 0, maxVersion: GROUP_VERSION },
  { name: TRANSACTION_FEATURE, minVersion: 0, maxVersion: TRANSACTION_VERSION },
  { name: SHARE_FEATURE, minVersion: 0, maxVersion: SHARE_VERSION },
  { name: RECORDS_FEATURE, minVersion: 0, maxVersion: RECORDS_VERSION },
]

/**
 * Level 1 means that the voters are stored in the metadata log and can be changed (KIP-853), which
 * is true of every cluster. As in Kafka, the level belongs to the quorum: it has no feature level
 * record, and it is not part of a broker's registration.
 */
export const KRAFT_FEATURE: FeatureRange = { name: 'kraft.version', minVersion: 0, maxVersion: 1 }

/**
 * A node that serves the schema registry announces this in its registration. Earlier releases store
 * it without interpreting it, and it is never finalized.
 */
export const REGISTRY_FEATURE: FeatureRange = {
  name: 'odradek.schema.registry',
  minVersion: 0,
  maxVersion: 1,
}

/**
 * The finalized levels of a new cluster. RECORDS_FEATURE is omitted so that earlier releases can
 * join until the first record that needs a higher level is written (see `levelFor`).
 */
export const FIRST_FEATURES: ReadonlyMap<string, number> = new Map([
  ['metadata.version', METADATA_VERSION],
  [ELR_FEATURE, ELR_VERSION],
  [GROUP_FEATURE, GROUP_VERSION],
  [TRANSACTION_FEATURE, TRANSACTION_VERSION],
  [SHARE_FEATURE, SHARE_VERSION],
])

/** Returns a broker's supported levels. A feature that it does not list has only level 0. */
export function rangeOf(
  { features }: Pick<BrokerImage, 'features'>,
  feature: string,
): readonly [min: number, max: number] {
  const range = features.find(({ name }) => name === feature)
  return [range?.minSupportedVersion ?? 0, range?.maxSupportedVersion ?? 0]
}

/**
 * Returns true if producers may start transactions. This requires a finalized
 * `transaction.version`, unless the cluster already uses transactions at level 0.
 */
export function allowsTransactions(image: MetadataImage, areInUse: boolean): boolean {
  return areInUse || (image.features.get(TRANSACTION_FEATURE) ?? 0) > 0
}

/**
 * Returns the feature level record that must accompany `records`, if any. Throws Unavailable if a
 * registered node cannot read them, because that node would have to stop.
 */
export function levelFor(
  image: MetadataImage,
  records: readonly MetadataRecord[],
): MetadataRecord | undefined {
  const needed = levelNeededBy(records)
  if (needed === 0 || levelOfRecords(image) >= needed) return undefined
  const reason = whyUnsupported(image, records)
  if (reason !== undefined) throw new Unavailable(UNSUPPORTED_VERSION, reason)
  return { type: 'FeatureLevelRecord', name: RECORDS_FEATURE, featureLevel: needed }
}

/** Returns an error message that names the registered nodes that cannot read `records`, if any. */
function whyUnsupported(
  image: MetadataImage,
  records: readonly MetadataRecord[],
): string | undefined {
  const needed = levelNeededBy(records)
  if (levelOfRecords(image) >= needed) return undefined
  const old = [...image.brokers.values()].filter(
    (broker) => rangeOf(broker, RECORDS_FEATURE)[1] < needed,
  )
  if (old.length === 0) return undefined
  const ids = old.map(({ id }) => id).sort((a, b) => a - b)
  const [nodes, run] = ids.length === 1 ? ['Node', 'runs'] : ['Nodes', 'run']
  return (
    `${nodes} ${ids.join(', ')} ${run} a release that does not support this change. Upgrade ` +
    'all nodes first, and unregister any that are permanently gone.'
  )
}

function levelNeededBy(records: readonly MetadataRecord[]): number {
  return records.reduce((level, record) => Math.max(level, levelOfRecord(record)), 0)
}

function levelOfRecord(record: MetadataRecord): number {
  // Release 0.2.0 would look for a renamed topic in the backup under its new name.
  if (setsNamespace(record) || (record.type === 'RestoreRecord' && record.sourceTopic)) {
    return STORE_LEVEL
  }
  if (record.type === 'ConfigRecord' && record.resourceType === MIRROR_RESOURCE) return MIRROR_LEVEL
  if (record.type === 'TopicRecord' && record.name === SCHEMA_REGISTRY_TOPIC) return SCHEMAS_LEVEL
  const level = record.type === 'ConfigRecord' ? levelOfTopicSetting(record.name, record.value) : 0
  if (level > 0) return level
  if (record.type === 'UserScramCredentialRecord' && record.successorStoredKey !== null) {
    return SUCCESSOR_LEVEL
  }
  if (record.type === 'ConfigRecord' && limitsDelivery(record)) return QUEUE_LEVEL
  return hasSealed(record) ? SEALED_LEVEL : (RECORD_LEVELS[record.type] ?? 0)
}

/**
 * Returns the current level of RECORDS_FEATURE. A cluster that created users before the feature
 * existed is at level 1, because all its nodes already read user records.
 */
export function levelOfRecords({ features, loginSecret }: MetadataImage): number {
  return features.get(RECORDS_FEATURE) ?? (loginSecret === undefined ? 0 : 1)
}
