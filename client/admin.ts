/** The administrative requests with which the libraries set up their topics and groups. */

import { createTopics } from '../kafka/api/19-create-topics.ts'
import { describeConfigs } from '../kafka/api/32-describe-configs.ts'
import { incrementalAlterConfigs } from '../kafka/api/44-incremental-alter-configs.ts'
import {
  TOPIC_ALREADY_EXISTS,
  UNKNOWN_SERVER_ERROR,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../wire/errors.ts'
import type { Infer } from '../wire/schema.ts'
import { type Cluster, check } from './cluster.ts'
import { persist } from './retry.ts'

export type Configs = Readonly<Record<string, string>>

export interface ConfigResource {
  readonly type: keyof typeof RESOURCE_TYPES
  readonly name: string
}

export interface ConfigValue {
  readonly value: string | null
  /** True if the value is set on the topic or group itself, rather than inherited. */
  readonly isOwn: boolean
}

const RESOURCE_TYPES = { topic: 2, group: 32 } as const
/** The config sources DYNAMIC_TOPIC_CONFIG and DYNAMIC_GROUP_CONFIG. */
const OWN_SOURCES = [1, 8]
const SET = 0

/** Returns false if one node does not know the topic, which may have been created a moment ago. */
export function topicExists(cluster: Cluster, name: string): Promise<boolean> {
  return retried(cluster, async () => {
    const code = (await cluster.metadata([name])).topics[0]?.errorCode ?? UNKNOWN_SERVER_ERROR
    if (code === UNKNOWN_TOPIC_OR_PARTITION) return false
    check(code, `topic ${name}`)
    return true
  })
}

/**
 * Creates a topic with the default replication factor. `numPartitions` is -1 for the default.
 * Returns false if the topic exists. Like the other functions, throws KafkaError or ClientError.
 */
export function createTopic(
  cluster: Cluster,
  name: string,
  numPartitions: number,
  settings: Configs,
): Promise<boolean> {
  const { timeoutMs } = cluster.options
  const configs = Object.entries(settings).map(([setting, value]) => ({ name: setting, value }))
  const topic = { name, numPartitions, replicationFactor: -1, assignments: [], configs }
  return retried(cluster, async () => {
    const controller = await cluster.controller()
    const body = { topics: [topic], timeoutMs, validateOnly: false }
    const result = (await controller.request(createTopics, body, timeoutMs)).topics[0]
    if (result?.errorCode === TOPIC_ALREADY_EXISTS) return false
    check(result?.errorCode ?? UNKNOWN_SERVER_ERROR, result?.errorMessage || `topic ${name}`)
    return true
  })
}

/** Returns all the settings of a topic or group, as known to the given node or to any node. */
export function readConfigs(
  cluster: Cluster,
  { type, name }: ConfigResource,
  nodeId?: number,
): Promise<Map<string, ConfigValue>> {
  const resource = { resourceType: RESOURCE_TYPES[type], resourceName: name }
  const body = { resources: [{ ...resource, configurationKeys: null }], includeSynonyms: false }
  const read = async (response: Promise<Infer<typeof describeConfigs.response>>) => {
    const result = (await response).results[0]
    check(result?.errorCode ?? UNKNOWN_SERVER_ERROR, result?.errorMessage || `${type} ${name}`)
    return new Map(
      result!.configs.map(({ name: setting, value, configSource }) => {
        return [setting, { value, isOwn: OWN_SOURCES.includes(configSource) }]
      }),
    )
  }
  if (nodeId !== undefined) return read(cluster.request(nodeId, describeConfigs, body))
  return retried(cluster, () => read(cluster.askAny(describeConfigs, () => body)))
}

/** Sets some settings of a topic or group, and leaves the others unchanged. */
export function writeConfigs(
  cluster: Cluster,
  { type, name }: ConfigResource,
  settings: Configs,
): Promise<void> {
  const configs = Object.entries(settings).map(([setting, value]) => {
    return { name: setting, configOperation: SET, value }
  })
  const resources = [{ resourceType: RESOURCE_TYPES[type], resourceName: name, configs }]
  return retried(cluster, async () => {
    const body = { resources, validateOnly: false }
    const result = (await cluster.askAny(incrementalAlterConfigs, () => body)).responses[0]
    check(result?.errorCode ?? UNKNOWN_SERVER_ERROR, result?.errorMessage || `${type} ${name}`)
  })
}

function retried<T>(cluster: Cluster, attempt: () => Promise<T>): Promise<T> {
  return persist(cluster, cluster.clock.monotonicMs() + cluster.options.timeoutMs, attempt)
}
