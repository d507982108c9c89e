/**
 * Why the last backup failed. It is stored in a config record, so that it outlasts the controller,
 * and because the object store may be what has failed.
 */
import type { Permissions } from '../../../base/wire/messages/backups.ts'
import { type MetadataImage, overridesOf } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { RESOURCE_TYPE, storeRecord } from './store-claim.ts'

const LENGTH_MAX = 1000

export const HIDDEN_CAUSE =
  'The cause is shown only to a user who may describe all topics and transactional IDs'

export const backupFailureOf = (image: MetadataImage): string | null =>
  overridesOf(image, RESOURCE_TYPE, 'backup').get('failure') ?? null

/** Null clears the failure. Returns no record if the metadata already says the same. */
export function backupFailureRecords(image: MetadataImage, cause: string | null): MetadataRecord[] {
  const value = cause?.slice(0, LENGTH_MAX) ?? null
  return value === backupFailureOf(image) ? [] : [storeRecord('backup', 'failure', value)]
}

/** The cause may name any topic or transactional ID, including one that no longer exists. */
export function needsOfCause(image: MetadataImage): Readonly<Parameters<Permissions['allows']>>[] {
  const topics = ['*', ...image.topics.keys()].map((name) => ['describe', 'topic', name] as const)
  return [['describe', 'transactionalId', '*'], ...topics]
}

export const maySeeCause = (image: MetadataImage, permissions: Permissions): boolean =>
  needsOfCause(image).every((need) => permissions.allows(...need))
