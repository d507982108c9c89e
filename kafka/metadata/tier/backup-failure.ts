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

export const INTERRUPTED = 'The controller changed before the backup had finished'

/** A backup that an earlier controller has begun and not ended has failed, without any record. */
export function backupFailureOf(image: MetadataImage): string | null {
  const stored = overridesOf(image, RESOURCE_TYPE, 'backup')
  const epoch = stored.get('runningEpoch')
  if (epoch !== undefined && Number(epoch) < image.epoch) return INTERRUPTED
  return stored.get('failure') ?? null
}

/** Marks a backup as running. An earlier failure stands until the backup has ended. */
export const backupStartRecords = (image: MetadataImage, epoch: number): MetadataRecord[] =>
  changesTo(image, { failure: backupFailureOf(image), runningEpoch: String(epoch) })

/** Ends the running backup. Null clears the failure. */
export const backupFailureRecords = (
  image: MetadataImage,
  cause: string | null,
): MetadataRecord[] =>
  changesTo(image, { failure: cause?.slice(0, LENGTH_MAX) ?? null, runningEpoch: null })

function changesTo(image: MetadataImage, values: Record<string, string | null>): MetadataRecord[] {
  const stored = overridesOf(image, RESOURCE_TYPE, 'backup')
  return Object.entries(values)
    .filter(([name, value]) => value !== (stored.get(name) ?? null))
    .map(([name, value]) => storeRecord('backup', name, value))
}

/** The cause may name any topic or transactional ID, including one that no longer exists. */
export function needsOfCause(image: MetadataImage): Readonly<Parameters<Permissions['allows']>>[] {
  const topics = ['*', ...image.topics.keys()].map((name) => ['describe', 'topic', name] as const)
  return [['describe', 'transactionalId', '*'], ...topics]
}

export const maySeeCause = (image: MetadataImage, permissions: Permissions): boolean =>
  needsOfCause(image).every((need) => permissions.allows(...need))
