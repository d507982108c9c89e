/**
 * Features of the cluster (KIP-584) that this release implements, with the levels it can run at.
 * A feature that is not here is not shown, and clients fall back to what they did before it.
 */
import type { FeatureRange } from '../kafka/control.ts'
import { Unavailable } from '../kafka/unavailable.ts'
import { UNSUPPORTED_VERSION } from '../wire/errors.ts'
import type { BrokerImage, MetadataImage } from './image.ts'
import type { MetadataRecord, RecordName } from './records.ts'
import { hasSealed } from './secrets.ts'

/** 3.3-IV3, the oldest that Kafka 4 knows, and 4.3-IV0. */
const METADATA_VERSION_MIN = 7
const METADATA_VERSION = 30

/** KIP-966. */
export const ELR_FEATURE = 'eligible.leader.replicas.version'
const ELR_VERSION = 1

/** KIP-890: from 2 on a producer has another epoch after each transaction. */
const TRANSACTION_FEATURE = 'transaction.version'
const TRANSACTION_VERSION = 2

/**
 * Kinds of records that some earlier release can't read, with the level of this feature from which
 * on they are written. A new kind gets the next level, or that of others which come with the same
 * release.
 */
export const RECORDS_FEATURE = 'odradek.version'
const RECORD_LEVELS: Partial<Record<RecordName, number>> = {
  UserScramCredentialRecord: 1,
  RemoveUserScramCredentialRecord: 1,
  // Earlier releases read it, and leave it out of their snapshots.
  ClientQuotaRecord: 2,
  AccessControlEntryRecord: 2,
  RemoveAccessControlEntryRecord: 2,
  DelegationTokenRecord: 2,
  RemoveDelegationTokenRecord: 2,
}
/** From which on secrets may be sealed. */
const SEALED_LEVEL = 2
const RECORDS_VERSION = Math.max(...Object.values(RECORD_LEVELS))

export const SUPPORTED_FEATURES: readonly FeatureRange[] = [
  { name: 'metadata.version', minVersion: METADATA_VERSION_MIN, maxVersion: METADATA_VERSION },
  { name: ELR_FEATURE, minVersion: 0, maxVersion: ELR_VERSION },
  { name: TRANSACTION_FEATURE, minVersion: 0, maxVersion: TRANSACTION_VERSION },
  { name: RECORDS_FEATURE, minVersion: 0, maxVersion: RECORDS_VERSION },
]

/**
 * What a new cluster is finalised at. Not RECORDS_FEATURE: the first record that needs a level
 * raises it (`levelFor`), and until then earlier releases can take part.
 */
export const FIRST_FEATURES: ReadonlyMap<string, number> = new Map([
  ['metadata.version', METADATA_VERSION],
  [ELR_FEATURE, ELR_VERSION],
  [TRANSACTION_FEATURE, TRANSACTION_VERSION],
])

/** The range of a registered node; one that says nothing of a feature runs at level 0 alone. */
export function rangeOf(
  { features }: Pick<BrokerImage, 'features'>,
  feature: string,
): readonly [min: number, max: number] {
  const range = features.find(({ name }) => name === feature)
  return [range?.minSupportedVersion ?? 0, range?.maxSupportedVersion ?? 0]
}

/**
 * Whether producers may start transactions. A release without transactions applies the offsets of
 * aborted transactions, and only a finalized level keeps such a node from registering. A cluster
 * that already uses transactions at level 0 keeps them while every registered node supports them.
 */
export function allowsTransactions(image: MetadataImage, areInUse: boolean): boolean {
  if ((image.features.get(TRANSACTION_FEATURE) ?? 0) > 0) return true
  if (!areInUse) return false
  return [...image.brokers.values()].every((broker) => rangeOf(broker, TRANSACTION_FEATURE)[1] > 0)
}

/**
 * The record that has to be written with these, if any. Throws Unavailable while a node could not
 * read them: it would have to stop.
 */
export function levelFor(
  image: MetadataImage,
  records: readonly MetadataRecord[],
): MetadataRecord | undefined {
  let needed = 0
  for (const record of records) {
    const level = RECORD_LEVELS[record.type] ?? 0
    needed = Math.max(needed, hasSealed(record) ? SEALED_LEVEL : level)
  }
  if (needed === 0 || levelOfRecords(image) >= needed) return undefined
  const old = [...image.brokers.values()].filter(
    (broker) => rangeOf(broker, RECORDS_FEATURE)[1] < needed,
  )
  if (old.length === 0) {
    return { type: 'FeatureLevelRecord', name: RECORDS_FEATURE, featureLevel: needed }
  }
  const ids = old.map(({ id }) => id).sort((a, b) => a - b)
  const [nodes, run] = ids.length === 1 ? ['Node', 'runs'] : ['Nodes', 'run']
  throw new Unavailable(
    UNSUPPORTED_VERSION,
    `${nodes} ${ids.join(', ')} ${run} a release that can't read this change: upgrade first, or ` +
      'unregister what is gone for good.',
  )
}

/** Users of builds from before the feature are proof that all nodes read them. */
function levelOfRecords({ features, loginSecret }: MetadataImage): number {
  return features.get(RECORDS_FEATURE) ?? (loginSecret === undefined ? 0 : 1)
}
