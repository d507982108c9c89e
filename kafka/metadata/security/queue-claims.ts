/** Decides which claims of a share group on a topic take effect (see image/queues.ts). */
import { SHARE_TOPICS, shareTopicsOf } from '../../../base/wire/queue/share-topics.ts'
import { type ClientPermissions, mayConfigureTopic } from '../../client-permissions.ts'
import { isQueue } from '../../config/topic-log-config.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../image/image.ts'
import { claimsOf, DENIED_CLAIMS } from '../image/queues.ts'
import type { MetadataRecord } from '../image/records.ts'
import { APPEND, type GroupChange } from './dead-letter-owners.ts'

/**
 * A claim is judged once, so that a queue keeps its jobs when its first user is deleted. The claim
 * of a user without Read, such as one who pauses, passes to the next user who sets up the queue.
 */
export function decideClaims(
  image: MetadataImage,
  { group, changes, requested }: GroupChange,
  permissions: ClientPermissions,
): MetadataRecord[] {
  const settings = overridesOf(image, RESOURCE.group, group)
  const before = claimsOf(group, settings)
  const after = claimsOf(group, new Map([...settings, ...changes]))
  const marks = overridesOf(image, DENIED_CLAIMS, group)
  // Writing back a whole list does not take over its entries.
  const appended = [...requested].flatMap(({ name, value, configOperation }) =>
    name === SHARE_TOPICS && configOperation === APPEND ? shareTopicsOf(value) : [],
  )
  const configured = new Set([group, ...appended.map(({ topic }) => topic)])
  const markOf = (topic: string) => {
    const isReader = permissions.allows('read', 'topic', topic)
    if (isReader && isQueue(overridesOf(image, RESOURCE.topic, topic))) return null
    if (mayConfigureTopic(permissions, topic)) return null
    return isReader ? 'reader' : 'stranger'
  }
  const resource = { resourceType: DENIED_CLAIMS, resourceName: group }
  return [...new Map([...before, ...after])].flatMap(([name, topic]): MetadataRecord[] => {
    const isTakenOver = marks.get(name) === 'stranger' && configured.has(topic)
    if (before.has(name) && after.has(name) && !isTakenOver) return []
    const value = after.has(name) ? markOf(topic) : null
    if (value === null && !marks.has(name)) return []
    return [{ type: 'ConfigRecord', ...resource, name, value }]
  })
}
