/**
 * The cluster's mirror, as the metadata records it (docs/internals/decisions/0037-mirror.md). Its
 * definition is stored in config records, and its partitions have a `RestoreImage`.
 */
import type { DeletedTopic, Mirror, Revocation } from '../../../base/wire/messages/mirror.ts'
import {
  type ConfigOverrides,
  configKey,
  type MetadataImage,
  overridesOf,
  type TopicImage,
} from './image.ts'
import type { MetadataRecord } from './records.ts'

export const MIRROR_RESOURCE = 103
/** The name of the records that hold the source's credentials, which are encrypted as passwords. */
export const MIRROR_SECRET = 'mirror.security'
/** A longer secret takes several records, so that each fits into a string once it is encrypted. */
const SECRET_PART_LENGTH = 16_000
const REVOKED = 'revoked:'
const NAME_BYTES_MAX = 32_767

/** The way back leaves out the cluster's `own` topics, and has begun with the `returned` ones. */
export type TopicRole = 'own' | 'returned'

const parsed = new WeakMap<ConfigOverrides, Mirror>()

export function mirrorOf(image: MetadataImage): Mirror | undefined {
  const values = overridesOf(image, MIRROR_RESOURCE, 'mirror')
  const json = values.get('state')
  if (json !== undefined && !parsed.has(values)) parsed.set(values, JSON.parse(json))
  return parsed.get(values)
}

/** Whether the topic belongs to the current mirror, before or after its promotion. */
export function isMirrored(image: MetadataImage, topic: TopicImage | undefined): boolean {
  const mirrorId = topic?.partitions[0]?.restore?.mirrorId
  return Boolean(mirrorId) && mirrorId === mirrorOf(image)?.id
}

export function awaitsPromotion(topic: TopicImage | undefined): boolean {
  const restore = topic?.partitions[0]?.restore
  return Boolean(restore?.mirrorId) && restore!.stage === 'positions'
}

/**
 * Has the roles by topic ID, the `ReturnNotes` by `ID:note`, and the deleted topics by `:name`.
 * They share one resource, which is cleared when the mirror is deleted.
 */
export const topicRoles = (image: MetadataImage): ConfigOverrides =>
  overridesOf(image, MIRROR_RESOURCE, 'topics')

/** The parts of the secret, which may be encrypted. */
export function secretParts(image: MetadataImage): ConfigOverrides[] {
  const parts: ConfigOverrides[] = []
  for (;;) {
    const part = overridesOf(image, MIRROR_RESOURCE, `secret-${parts.length}`)
    if (part.size === 0) return parts
    parts.push(part)
  }
}

function record(resourceName: string, name: string, value: string | null): MetadataRecord {
  return { type: 'ConfigRecord', resourceType: MIRROR_RESOURCE, resourceName, name, value }
}

export const mirrorRecord = (mirror: Mirror | null): MetadataRecord =>
  record('mirror', 'state', mirror && JSON.stringify(mirror))

export const roleRecord = (topicId: string, role: TopicRole | null): MetadataRecord =>
  record('topics', topicId, role)

export const returnNoteRecord = (topicId: string, note: string, value: string): MetadataRecord =>
  record('topics', `${topicId}:${note}`, value || null)

export const returnNote = (image: MetadataImage, topicId: string, note: string) =>
  topicRoles(image).get(`${topicId}:${note}`)

/** Records that a topic is deleted, so that no promotion takes the source's for a new one. */
export function deletionRecords(image: MetadataImage, topic: TopicImage): MetadataRecord[] {
  const role = topicRoles(image).get(topic.id)
  if (role === undefined && !isMirrored(image, topic)) return []
  const isInSource = role !== undefined || awaitsPromotion(topic)
  return [record('topics', `:${topic.name}`, isInSource ? 'discarded' : 'deleted')]
}

export function deletedTopics(image: MetadataImage): DeletedTopic[] {
  return [...topicRoles(image)].flatMap(([key, state]) => {
    const name = key.slice(1)
    return key.startsWith(':') && !image.topics.has(name) ? ({ name, state } as DeletedTopic) : []
  })
}

/** Each revocation is a resource, because a change copies all values of its resource. */
export function revocationRecords(
  image: MetadataImage,
  revoked: readonly Revocation[],
  isKept = true,
): MetadataRecord[] {
  const mirror = mirrorOf(image)
  if (mirror === undefined) return []
  return revoked
    .map((one) => REVOKED + JSON.stringify(one))
    .filter((name) => Buffer.byteLength(name) <= NAME_BYTES_MAX)
    .map((name) => record(name, 'mirror', isKept ? mirror.id : null))
}

/** Revocations can outlive their mirror, so they carry its ID. */
export function revocationsOf(image: MetadataImage, mirrorId: string): Revocation[] {
  const prefix = configKey(MIRROR_RESOURCE, REVOKED)
  return [...image.configs.entries()]
    .filter(([key, values]) => key.startsWith(prefix) && values.get('mirror') === mirrorId)
    .map(([key]) => JSON.parse(key.slice(prefix.length)))
}

/** By `topicId/partition`, each as `offset:sourceOffset`. */
export const storedAnchors = (image: MetadataImage): ConfigOverrides =>
  overridesOf(image, MIRROR_RESOURCE, 'anchors')

export const anchorRecord = (key: string, value: string | null): MetadataRecord =>
  record('anchors', key, value)

/** Replaces the secret, which must be ASCII text. */
export function secretRecords(image: MetadataImage, secret: string): MetadataRecord[] {
  const length = Math.max(secretParts(image).length, Math.ceil(secret.length / SECRET_PART_LENGTH))
  return Array.from({ length }, (_, at) => {
    const part = secret.slice(at * SECRET_PART_LENGTH, (at + 1) * SECRET_PART_LENGTH)
    return record(`secret-${at}`, MIRROR_SECRET, part || null)
  })
}
