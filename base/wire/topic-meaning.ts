/**
 * The settings that say which records a topic accepts and keeps. No client can read or write a
 * topic correctly without them, so Read or Write reveals them to a request that names no others.
 */
export const MEANING_SETTINGS = [
  'cleanup.policy',
  'confluent.key.subject.name.strategy',
  'delete.retention.ms',
  'max.compaction.lag.ms',
  'max.message.bytes',
  'message.timestamp.after.max.ms',
  'message.timestamp.before.max.ms',
  'message.timestamp.type',
  'queue.enable',
  'retention.bytes',
  'retention.ms',
  'segment.ms',
] as const

/** The only broker setting that every client may read, if its request names no other. */
export const REGISTRY_URL = 'schema.registry.advertised.url'

export type MeaningSetting = (typeof MEANING_SETTINGS)[number]

/** Whether the keys of a DescribeConfigs request are all such settings. No key means every one. */
export function namesOnlyMeaning(keys: readonly string[] | null): boolean {
  const known: readonly string[] = MEANING_SETTINGS
  return keys !== null && keys.length > 0 && keys.every((key) => known.includes(key))
}
