/** Topic name validation (as in Kafka's Topic.validate), and the names of internal topics. */

export const TOPIC_LENGTH_MAX = 249
/** The prefix of the topic, the groups and the IDs of `odradek cluster verify`. */
export const VERIFY_PREFIX = 'odradek-verify-'
const PATTERN = /^[a-zA-Z0-9._-]+$/

/** Returns an error message if `name` is not a valid topic name, and otherwise undefined. */
export function topicNameFault(name: string): string | undefined {
  if (name === '') return 'Topic name is invalid: the empty string is not allowed'
  if (name === '.' || name === '..') return "Topic name is invalid: '.' and '..' are not allowed"
  if (name.length > TOPIC_LENGTH_MAX) {
    return (
      `Topic name is invalid: '${name.slice(0, 60)}...' has ${name.length} characters, and the ` +
      `maximum is ${TOPIC_LENGTH_MAX}`
    )
  }
  if (!PATTERN.test(name)) {
    return (
      `Topic name is invalid: '${name}' contains one or more characters other than ASCII ` +
      "alphanumerics, '.', '_' and '-'"
    )
  }
  return undefined
}

export const SCHEMA_REGISTRY_TOPIC = '__schema_registry'

/** Coordinator topics. The partition that holds a key's state depends on the partition count. */
const INTERNAL = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
  SCHEMA_REGISTRY_TOPIC,
])

export function isInternalTopic(name: string): boolean {
  return INTERNAL.has(name)
}
