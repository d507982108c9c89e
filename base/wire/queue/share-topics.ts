/**
 * The format of the group setting `share.topics`. An entry `TOPIC` declares that the topic is a
 * queue of the group, and `TOPIC:NAME=VALUE` overrides a group setting for that topic alone.
 */

export const SHARE_TOPICS = 'share.topics'

export interface ShareTopicEntry {
  readonly text: string
  readonly topic: string
  readonly name: string | undefined
  readonly value: string
}

/** Returns undefined if the text is not an entry. */
export function parseShareTopic(text: string): ShareTopicEntry | undefined {
  const [, topic, name, value = ''] = /^([\w.-]+)(?::([a-z.]+)=(.*))?$/.exec(text) ?? []
  return topic === undefined ? undefined : { text, topic, name, value: value.trim() }
}

export function shareTopicsOf(list: string | null | undefined): ShareTopicEntry[] {
  return (list ?? '').split(',').flatMap((text) => parseShareTopic(text.trim()) ?? [])
}

/** Returns the settings that the list overrides for a topic. A later entry wins. */
export function topicOverridesOf(
  list: string | null | undefined,
  topic: string,
): Map<string, string> {
  return new Map(
    shareTopicsOf(list).flatMap((one): [string, string][] =>
      one.topic === topic && one.name !== undefined ? [[one.name, one.value]] : [],
    ),
  )
}

/**
 * A topic without `queue.enable` can have stored delayed jobs and schedules. This group then names
 * the topic, so that its leaders still run them. It has no members, and nothing adds to it.
 */
export const timerGroupOf = (topic: string): string => `__timers.${topic}`

/** How long a member that keeps its locks has to reconnect and renew them. */
export const RECONNECT_MS = 2000
