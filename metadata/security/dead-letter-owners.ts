/**
 * Remembers who set up each share group's dead letters. The broker writes them on behalf of that
 * user and with that user's ACLs, so configuring a group gives nobody access to a topic.
 *
 * The owner is a config resource of a type that no client can name. A release that does not know
 * the type keeps and ignores it.
 */
import type { Subject } from '../../security/authorizer.ts'
import { type MetadataImage, overridesOf } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'

/** The config resource type. */
export const DEAD_LETTER_OWNERS = 101
const NAME = 'owner'

export const DEAD_LETTER_TOPIC = 'errors.deadletterqueue.topic.name'
/** Whoever sets one of these becomes the owner. */
export const OWNED_SETTINGS = [DEAD_LETTER_TOPIC, 'errors.deadletterqueue.copy.record.enable']

/** Returns undefined if the group was configured without authorization. */
export function deadLetterOwner(image: MetadataImage, group: string): Subject | undefined {
  const stored = overridesOf(image, DEAD_LETTER_OWNERS, group).get(NAME)
  return stored === undefined ? undefined : (JSON.parse(stored) as Subject)
}

export function ownerRecords(
  image: MetadataImage,
  group: string,
  owner: Subject | undefined,
): MetadataRecord[] {
  const value = owner === undefined ? null : JSON.stringify(owner)
  if (value === (overridesOf(image, DEAD_LETTER_OWNERS, group).get(NAME) ?? null)) return []
  const resource = { resourceType: DEAD_LETTER_OWNERS, resourceName: group }
  return [{ type: 'ConfigRecord', ...resource, name: NAME, value }]
}
