/** What the settings of topics and share groups say about job queues. */
import {
  SHARE_TOPICS,
  shareTopicsOf,
  topicOverridesOf,
} from '../../../base/wire/queue/share-topics.ts'
import { type MetadataImage, overridesOf, parseConfigKey, RESOURCE } from './image.ts'

const ORDERING = 'share.ordering'

/** Returns the groups that name each topic in `share.topics`. */
export function groupsByQueue({ configs }: MetadataImage): Map<string, string[]> {
  const groups = new Map<string, string[]>()
  for (const [key, overrides] of configs.entries()) {
    if (!overrides.has(SHARE_TOPICS)) continue
    const { type, name } = parseConfigKey(key)
    if (type !== RESOURCE.group) continue
    for (const topic of new Set(
      shareTopicsOf(overrides.get(SHARE_TOPICS)).map((one) => one.topic),
    )) {
      groups.set(topic, [...(groups.get(topic) ?? []), name])
    }
  }
  return groups
}

/** Returns a group that orders the topic's records by key. A queue's default group has its name. */
export function orderingGroupOf(image: MetadataImage, topic: string): string | undefined {
  return [...(groupsByQueue(image).get(topic) ?? []), topic].find((group) => {
    const overrides = overridesOf(image, RESOURCE.group, group)
    const own = topicOverridesOf(overrides.get(SHARE_TOPICS), topic).get(ORDERING)
    return (own ?? overrides.get(ORDERING))?.trim() === 'key'
  })
}

/** Whether a setting pauses a share group or limits its rate. */
export function limitsDelivery(setting: {
  readonly name: string | undefined
  readonly value: string | null
}): boolean {
  const value = setting.value?.trim().toLowerCase()
  if (setting.name === 'share.paused') return value === 'true'
  if (setting.name === 'share.rate.limit.records') return Number(value) > 0
  return setting.name === SHARE_TOPICS && shareTopicsOf(setting.value).some(limitsDelivery)
}
