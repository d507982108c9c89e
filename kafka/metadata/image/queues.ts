/**
 * What the settings of topics and share groups say about job queues.
 *
 * A group's settings can make two claims on a topic: that retention keeps its unfinished records,
 * and that it gets no new partitions while the group orders or limits its keys. The controller
 * marks a claim as denied if its author may not change the topic. The marks are a config resource
 * of a type that no client can name.
 */
import { SHARE_TOPICS, shareTopicsOf, timerGroupOf } from '../../../base/wire/queue/share-topics.ts'
import { isQueue, QUEUE_ENABLE } from '../../config/topic-log-config.ts'
import { type MetadataImage, overridesOf, parseConfigKey, RESOURCE } from './image.ts'

/** The config resource type. */
export const DENIED_CLAIMS = 110
const ORDERING = 'share.ordering'
const KEY_LIMITS = ['share.key.concurrency', 'share.key.rate.limit.records']

type Claim = `${'retention' | 'ordering'} ${string}`

/** Returns the claims of a group, each with its topic. A queue's default group has its name. */
export function claimsOf(group: string, settings: ReadonlyMap<string, string | null>) {
  const entries = shareTopicsOf(settings.get(SHARE_TOPICS))
  const claims = new Map<Claim, string>(entries.map(({ topic }) => [`retention ${topic}`, topic]))
  const own = new Map(entries.map(({ topic, name, value }) => [`${topic} ${name}`, value]))
  for (const topic of [group, ...claims.values()]) {
    const setting = (name: string) => own.get(`${topic} ${name}`) ?? settings.get(name)
    const isLimited = KEY_LIMITS.some((name) => Number(setting(name)) > 0)
    if (isLimited || setting(ORDERING)?.trim() === 'key') claims.set(`ordering ${topic}`, topic)
  }
  return claims
}

/**
 * The claim of a reader takes effect while the topic is a queue. If the topic has no value for
 * `queue.enable`, a stored entry in its timer group counts too, because its jobs are being kept.
 */
export function isDenied(image: MetadataImage, group: string, claim: Claim): boolean {
  const mark = markOf(image, group, claim)
  if (mark !== 'reader') return mark !== undefined
  const topic = claim.split(' ')[1]!
  const overrides = overridesOf(image, RESOURCE.topic, topic)
  return !(overrides.has(QUEUE_ENABLE) ? isQueue(overrides) : hasWriter(image, topic))
}

function markOf(image: MetadataImage, group: string, claim: Claim): string | undefined {
  return overridesOf(image, DENIED_CLAIMS, group).get(claim)
}

/** An entry that a reader has put into the timer group has a mark, unlike that of a broker. */
function hasWriter(image: MetadataImage, topic: string): boolean {
  const [group, claim] = [timerGroupOf(topic), `retention ${topic}` as const]
  const claims = claimsOf(group, overridesOf(image, RESOURCE.group, group))
  return claims.has(claim) && markOf(image, group, claim) === undefined
}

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

/** Returns a group that orders or limits the topic's records by key, which each partition does. */
export function orderingGroupOf(image: MetadataImage, topic: string): string | undefined {
  const claim = `ordering ${topic}` as const
  return [...(groupsByQueue(image).get(topic) ?? []), topic].find(
    (group) =>
      claimsOf(group, overridesOf(image, RESOURCE.group, group)).has(claim) &&
      !isDenied(image, group, claim),
  )
}
