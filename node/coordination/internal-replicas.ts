/** The configured replication factors of the internal topics. */
import type { Settings } from '../../kafka/config/settings.ts'
import { OFFSETS_TOPIC } from '../../kafka/coordinator/group/records.ts'
import { SHARE_STATE_TOPIC } from '../../kafka/coordinator/share/records.ts'
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import { REGISTRY_TOPIC } from '../../kafka/registry/records.ts'

const INTERNAL_TOPICS = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC, REGISTRY_TOPIC]

/** Returns undefined for a topic that is not internal. */
export function internalReplicasOf(settings: Settings, name: string): number | undefined {
  const topic = INTERNAL_TOPICS.find((one) => one.name === name)
  return topic && settings.number(topic.settings.replicas)
}
