/** Decides which claims of a share group on a topic take effect (see image/queues.ts). */
import { type ClientPermissions, mayConfigureTopic } from '../../client-permissions.ts'
import { isQueue } from '../../config/topic-log-config.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../image/image.ts'
import { claimsOf, DENIED_CLAIMS } from '../image/queues.ts'
import type { MetadataRecord } from '../image/records.ts'
import type { GroupChange } from './dead-letter-owners.ts'

/** A claim is judged once, so that a queue keeps its jobs when its first user is deleted. */
export function decideClaims(
  image: MetadataImage,
  { group, changes }: Pick<GroupChange, 'group' | 'changes'>,
  permissions: ClientPermissions,
): MetadataRecord[] {
  const settings = overridesOf(image, RESOURCE.group, group)
  const before = claimsOf(group, settings)
  const after = claimsOf(group, new Map([...settings, ...changes]))
  const marks = overridesOf(image, DENIED_CLAIMS, group)
  const markOf = (topic: string) => {
    const isReader = permissions.allows('read', 'topic', topic)
    // AlterConfigs on the group that has the topic's name is the role of a queue's first worker.
    if (isReader && group === topic) return null
    if (isReader && isQueue(overridesOf(image, RESOURCE.topic, topic))) return null
    if (mayConfigureTopic(permissions, topic)) return null
    return isReader ? 'reader' : 'stranger'
  }
  const resource = { resourceType: DENIED_CLAIMS, resourceName: group }
  return [...new Map([...before, ...after])].flatMap(([name, topic]): MetadataRecord[] => {
    if (before.has(name) && after.has(name)) return []
    const value = after.has(name) ? markOf(topic) : null
    if (value === null && !marks.has(name)) return []
    return [{ type: 'ConfigRecord', ...resource, name, value }]
  })
}
