/** All broker settings: Kafka's, which are defined by subject in `broker/`, and Odradek's own. */
import { CLUSTER_SETTINGS } from './broker/cluster.ts'
import { CONSUMER_GROUPS_SETTINGS } from './broker/consumer-groups.ts'
import { GROUPS_SETTINGS } from './broker/groups.ts'
import { LOG_SETTINGS } from './broker/log.ts'
import { NETWORK_SETTINGS } from './broker/network.ts'
import { OWN_SETTINGS } from './broker/own.ts'
import { QUOTAS_SETTINGS } from './broker/quotas.ts'
import { SECURITY_SETTINGS } from './broker/security.ts'
import { SHARE_GROUPS_SETTINGS } from './broker/share-groups.ts'
import { TIERED_SETTINGS } from './broker/tiered.ts'
import { TOPICS_SETTINGS } from './broker/topics.ts'
import { TRANSACTIONS_SETTINGS } from './broker/transactions.ts'
import { SETTINGS_WITHOUT_EFFECT } from './broker/without-effect.ts'
import type { Setting } from './definition.ts'
import { TOPIC_DEFAULT_SETTINGS } from './topic-settings.ts'

const byName = (one: Setting, other: Setting) => (one.name < other.name ? -1 : 1)

/** All broker settings, sorted by name. */
export const BROKER_SETTINGS: readonly Setting[] = [
  ...CLUSTER_SETTINGS,
  ...GROUPS_SETTINGS,
  ...CONSUMER_GROUPS_SETTINGS,
  ...LOG_SETTINGS,
  ...NETWORK_SETTINGS,
  ...OWN_SETTINGS,
  ...QUOTAS_SETTINGS,
  ...SECURITY_SETTINGS,
  ...SHARE_GROUPS_SETTINGS,
  ...TIERED_SETTINGS,
  ...TOPIC_DEFAULT_SETTINGS,
  ...TOPICS_SETTINGS,
  ...TRANSACTIONS_SETTINGS,
  ...SETTINGS_WITHOUT_EFFECT,
].sort(byName)

/** Settings that express the same value in different units, in order of precedence. */
const FAMILIES: readonly (readonly string[])[] = [
  ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours'],
  ['log.roll.ms', 'log.roll.hours'],
  ['log.roll.jitter.ms', 'log.roll.jitter.hours'],
]

const FLUSH_FAMILY = ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms']

/** The names under which DescribeConfigs looks for a broker setting, its own included. */
export function brokerSynonyms(name: string): readonly string[] {
  if (name === FLUSH_FAMILY[0]) return FLUSH_FAMILY
  return FAMILIES.find((family) => family.includes(name)) ?? [name]
}
