/** Shorthands with which the libraries set up their topics and groups on a remote cluster. */
import {
  CLUSTER_AUTHORIZATION_FAILED,
  INVALID_CONFIG,
  POLICY_VIOLATION,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type { Cluster } from '../cluster.ts'
import { hasCode } from '../errors.ts'
import * as configs from './configs.ts'
import { type AdminRequests, remoteRequests } from './requests.ts'
import * as topics from './topics.ts'
import type { ConfigResource, ConfigValue } from './types.ts'

export type { ConfigValue }
export type Configs = Readonly<Record<string, string>>

export const UNLIMITED: Configs = { 'retention.ms': '-1', 'retention.bytes': '-1' }
export const DENIED = [TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED]
export const INVALID = [INVALID_CONFIG, POLICY_VIOLATION]

export function topicExists(cluster: Cluster, name: string): Promise<boolean> {
  return topics.topicExists(remoteRequests(cluster), name)
}

/**
 * Creates a topic with the default replication factor. `partitions` is -1 for the default. Returns
 * false if the topic exists. Like the other functions, throws KafkaError or ClientError.
 */
export async function createTopic(
  cluster: Cluster,
  name: string,
  partitions: number,
  settings: Configs,
): Promise<boolean> {
  const topic = { name, partitions, configs: settings }
  const created = await topics.createTopics(remoteRequests(cluster), [topic], { ifNotExists: true })
  return created.length > 0
}

/**
 * Creates a missing dead-letter topic that keeps its records until somebody has dealt with them.
 * Does nothing if an ACL or a policy forbids that, so the caller must check that the topic exists.
 */
export async function createDeadLetterTopic(cluster: Cluster, name: string): Promise<void> {
  try {
    if (await topicExists(cluster, name)) return
    await createTopic(cluster, name, -1, { 'cleanup.policy': 'delete', ...UNLIMITED })
  } catch (error) {
    if (!hasCode(error, [...DENIED, ...INVALID])) throw error
  }
}

/** Returns all the settings of a topic or group. */
export function readConfigs(
  cluster: Cluster,
  resource: ConfigResource,
): Promise<Map<string, ConfigValue>> {
  return configs.readConfigs(patient(remoteRequests(cluster)), resource)
}

/** Sets some settings of a topic or group, and leaves the others unchanged. */
export function writeConfigs(
  cluster: Cluster,
  resource: ConfigResource,
  settings: Configs,
): Promise<void> {
  return configs.alterConfigs(patient(remoteRequests(cluster)), resource, settings)
}

/** Also retries a missing topic, because a new one takes time to reach every node. */
export function patient(requests: AdminRequests): AdminRequests {
  const temporary = (error: unknown): never => {
    if (!hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) throw error
    throw Object.assign(error, { isFinal: false })
  }
  return { ...requests, retried: (attempt) => requests.retried(() => attempt().catch(temporary)) }
}
