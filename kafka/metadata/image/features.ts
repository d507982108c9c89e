/**
 * The cluster features (KIP-584) that this release implements, and their supported levels. Other
 * features are not advertised, so clients fall back to their earlier behaviour.
 */

import { UNSUPPORTED_VERSION } from '../../../base/wire/errors.ts'
import { OUTCOMES_LEVEL } from '../../../base/wire/messages/1000-queue-jobs.ts'
import { levelOfTopicSetting, TOPIC_SETTINGS } from '../../config/topic-settings.ts'
import type { FeatureRange } from '../../control.ts'
import { PEER_VERSIONS } from '../../peer-versions.ts'
import { Unavailable } from '../../unavailable.ts'
import type { BrokerImage, MetadataImage } from './image.ts'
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

/** Level 1 enables the consumer group protocol (KIP-848). */
const GROUP_FEATURE = 'group.version'
const GROUP_VERSION = 1

/** Level 1 enables share groups (KIP-932), and level 2 their dead-letter topics (KIP-1191). */
const SHARE_FEATURE = 'share.version'
const SHARE_VERSION = 2

/**
 * Gates whatever a supported peer cannot read: record types, topic settings, the steps of queues
 * and the API versions between nodes. Only `odradek cluster finalize` and a new cluster raise its
 * level, so that the first use of a feature never rules out a rollback.
 */
export const RECORDS_FEATURE = 'odradek.version'
/** The level that every supported peer has. Nothing up to this level needs a check. */
const BASE_LEVEL = 6
/** The record types that need a higher level. All that one release adds share the next level. */
export const RECORD_LEVELS: Partial<Record<RecordName, number>> = {}
export const RECORDS_VERSION: number = Math.max(
  BASE_LEVEL,
  OUTCOMES_LEVEL,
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

/** A node that serves the schema registry announces this feature, which is never finalized. */
export const REGISTRY_FEATURE: FeatureRange = {
  name: 'odradek.schema.registry',
  minVersion: 0,
  maxVersion: 1,
}

/** The finalized levels of a new cluster. */
export const FIRST_FEATURES: ReadonlyMap<string, number> = new Map([
  ['metadata.version', METADATA_VERSION],
  [ELR_FEATURE, ELR_VERSION],
  [GROUP_FEATURE, GROUP_VERSION],
  [TRANSACTION_FEATURE, TRANSACTION_VERSION],
  [SHARE_FEATURE, SHARE_VERSION],
  [RECORDS_FEATURE, RECORDS_VERSION],
])

/** Returns a broker's supported levels. A feature that it does not list has only level 0. */
export function rangeOf(
  { features }: Pick<BrokerImage, 'features'>,
  feature: string,
): readonly [min: number, max: number] {
  const range = features.find(({ name }) => name === feature)
  return [range?.minSupportedVersion ?? 0, range?.maxSupportedVersion ?? 0]
}

/** Returns the finalized level of RECORDS_FEATURE. */
export function levelOfRecords({ features }: MetadataImage): number {
  return features.get(RECORDS_FEATURE) ?? 0
}

/** Throws Unavailable if one of the records needs a level that has not been finalized. */
export function requireFinalized(image: MetadataImage, records: readonly MetadataRecord[]): void {
  const needed = records.reduce((level, record) => Math.max(level, levelOfRecord(record)), 0)
  if (needed <= levelOfRecords(image)) return
  throw new Unavailable(
    UNSUPPORTED_VERSION,
    `This change needs level ${needed} of ${RECORDS_FEATURE}. Upgrade all nodes, then run ` +
      '`odradek cluster finalize`.',
  )
}

function levelOfRecord(record: MetadataRecord): number {
  if (record.type !== 'ConfigRecord') return RECORD_LEVELS[record.type] ?? 0
  return levelOfTopicSetting(record.name, record.value)
}
