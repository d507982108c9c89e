/**
 * Chooses the metadata that a backup saves besides its topics, and the part of it that a restore
 * adds. A restore never replaces an entry that the cluster has.
 */
import type { Random } from '../../../base/random.ts'
import { aclKey } from '../../../base/security/acls.ts'
import { quotaKey } from '../../../base/security/quotas.ts'
import type { Vault } from '../../../base/security/vault.ts'
import { brokerSetting } from '../../config/settings.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { type MetadataImage, overridesOf, RESOURCE, userKey } from '../image/image.ts'
import { DENIED_CLAIMS } from '../image/queues.ts'
import { entityOf } from '../image/quota-entities.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { imageOfSnapshot, snapshotRecords } from '../image/snapshot-records.ts'
import { DEAD_LETTER_OWNERS } from '../security/dead-letter-owners.ts'
import { hasSealed, openCredential, openOverrides } from '../security/secrets.ts'
import { secretRecords } from '../security/users.ts'

/** The other config resources belong to one topic or to one node, or hold a rebalance. */
const SAVED_RESOURCES: readonly number[] = [
  RESOURCE.group,
  RESOURCE.clientMetrics,
  DEAD_LETTER_OWNERS,
  DENIED_CLAIMS,
]

function isSaved(record: MetadataRecord): boolean {
  if (record.type !== 'ConfigRecord') {
    return /^(AccessControlEntry|ClientQuota|UserScramCredential)Record$/.test(record.type)
  }
  const { resourceType, resourceName } = record
  if (resourceType === RESOURCE.broker) return resourceName === ''
  return SAVED_RESOURCES.includes(resourceType)
}

const isSecret = (record: MetadataRecord): boolean =>
  record.type === 'UserScramCredentialRecord' ||
  (record.type === 'ConfigRecord' && brokerSetting(record.name)?.type === 'PASSWORD')

/** `omitted` has the secrets that are not encrypted, which must not reach the store. */
export function savedMetadata(image: MetadataImage) {
  const records: MetadataRecord[] = []
  const omitted: MetadataRecord[] = []
  for (const record of snapshotRecords(image)) {
    if (isSaved(record)) (isSecret(record) && !hasSealed(record) ? omitted : records).push(record)
  }
  return { records, omitted }
}

/** Whether the cluster has no entry that `record` would replace. */
export function isAbsent(image: MetadataImage, record: MetadataRecord): boolean {
  switch (record.type) {
    case 'ConfigRecord':
      return !overridesOf(image, record.resourceType, record.resourceName).has(record.name)
    case 'ClientQuotaRecord':
      return image.quotas.get(quotaKey(entityOf(record.entity)))?.has(record.key) !== true
    case 'AccessControlEntryRecord':
      return !image.aclIds.has(aclKey(record))
    case 'UserScramCredentialRecord':
      // A credential for the other mechanism would let the old password in as well.
      return [1, 2].every((mechanism) => !image.users.has(userKey(mechanism, record.name)))
    default:
      return false
  }
}

/** Whether this node's keys can decrypt the record's secret, if it has one. */
export function canOpen(record: MetadataRecord, vault: Vault | undefined): boolean {
  if (record.type === 'ConfigRecord') {
    return openOverrides(new Map([[record.name, record.value!]]), vault).size > 0
  }
  if (record.type !== 'UserScramCredentialRecord') return true
  const [credential] = imageOfSnapshot([record], 0, 0).users.values()
  return openCredential(record, credential!, vault) !== undefined
}

/** Returns the records that add the absent entries. A user's credentials must come together. */
export function restoredMetadata(
  image: MetadataImage,
  saved: readonly MetadataRecord[],
  random: Random,
): MetadataRecord[] {
  const records = saved
    .filter((record) => isAbsent(image, record))
    .map((one) => (one.type === 'AccessControlEntryRecord' ? { ...one, id: newUuid(random) } : one))
  return records.some(isUser) ? [...secretRecords(image, random), ...records] : records
}

export const isUser = (record: MetadataRecord): record is RecordOf<'UserScramCredentialRecord'> =>
  record.type === 'UserScramCredentialRecord'
