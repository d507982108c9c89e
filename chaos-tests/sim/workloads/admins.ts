/**
 * An admin client that creates, grows, configures, deletes and describes topics, one request at a
 * time. Each topic name belongs to one client, whose requests form a history that can be checked.
 */

import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { describeConfigs } from '../../../base/wire/messages/32-describe-configs.ts'
import { createPartitions } from '../../../base/wire/messages/37-create-partitions.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check, KafkaError } from '../../../libraries/client/errors.ts'
import type { Admin } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'

export interface AdminSpec {
  readonly kind: 'admin'
  readonly prefix: string
  readonly pauseMs: number
  readonly timeoutMs: number
  /** How far the metadata image of a healthy node may lag. */
  readonly staleMs: number
}

const NAMES = 4
const ADMIN_TIMEOUT_MS = 3000

export async function runAdmin(context: ClientContext, spec: AdminSpec): Promise<void> {
  const { random, recorder, name: client } = context
  const cluster = context.connect(spec.timeoutMs)
  while (!context.isOver) {
    const entry = recorder.begin<Admin>({
      op: 'admin',
      client,
      action: random.pick([
        'create',
        'create',
        'grow',
        'configure',
        'delete',
        'read',
        'read',
        'describe',
      ]),
      topic: `${spec.prefix}-${client}-${random.below(NAMES)}`,
      // A partitioned broker serves its last known metadata, however old that is.
      staleMs: spec.staleMs > 0 && !context.isCalm ? recorder.nowMs : spec.staleMs,
      startMs: recorder.nowMs,
      outcome: 'unknown',
    })
    try {
      await act(cluster, context, entry)
      entry.outcome = 'ok'
      entry.endMs = recorder.nowMs
    } catch (error) {
      recorder.failed(entry, error)
      if (error instanceof KafkaError && isRejection(error.code)) entry.outcome = 'refused'
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

async function act(cluster: Cluster, context: ClientContext, entry: Admin): Promise<void> {
  const { topic: name } = entry
  const { random } = context
  const timeoutMs = ADMIN_TIMEOUT_MS
  switch (entry.action) {
    case 'create': {
      entry.partitions = 1 + random.below(3)
      const wanted = { name, numPartitions: entry.partitions, replicationFactor: -1 }
      const topics = [{ ...wanted, assignments: [], configs: [] }]
      const response = await cluster.request(undefined, createTopics, {
        topics,
        timeoutMs,
        validateOnly: false,
      })
      return check(response.topics[0]?.errorCode ?? -1, name)
    }
    case 'grow': {
      entry.partitions = 2 + random.below(4)
      const topics = [{ name, count: entry.partitions, assignments: null }]
      const request = { topics, timeoutMs, validateOnly: false }
      const response = await cluster.request(undefined, createPartitions, request)
      return check(response.results[0]?.errorCode ?? -1, name)
    }
    case 'configure':
      entry.config = 1000 * (1 + random.below(1000))
      return configure(cluster, name, entry.config)
    case 'describe':
      entry.config = await describe(cluster, name)
      return
    case 'delete': {
      const topics = [{ name, topicId: ZERO_UUID }]
      const request = { topics, topicNames: [name], timeoutMs }
      const response = await cluster.request(undefined, deleteTopics, request)
      return check(response.responses[0]?.errorCode ?? -1, name)
    }
    case 'read': {
      const found = (await cluster.metadata([name])).topics[0]
      if (found?.errorCode !== 3 && found?.errorCode !== 5) check(found?.errorCode ?? -1, name)
      entry.partitions = found?.errorCode === 3 ? 0 : (found?.partitions.length ?? 0)
    }
  }
}

const SETTING = 'flush.ms'
const TOPIC = 2
/** The config source of a value that is set on the topic itself. */
const DYNAMIC_TOPIC_CONFIG = 1

async function configure(cluster: Cluster, name: string, value: number): Promise<void> {
  const configs = [{ name: SETTING, configOperation: 0, value: `${value}` }]
  const response = await cluster.request(undefined, incrementalAlterConfigs, {
    resources: [{ resourceType: TOPIC, resourceName: name, configs }],
    validateOnly: false,
  })
  check(response.responses[0]?.errorCode ?? -1, name)
}

/** Returns the topic's value for the config, or 0 if it is not set. */
async function describe(cluster: Cluster, name: string): Promise<number> {
  const response = await cluster.request(undefined, describeConfigs, {
    resources: [{ resourceType: TOPIC, resourceName: name, configurationKeys: [SETTING] }],
    includeSynonyms: false,
    includeDocumentation: false,
  })
  const [found] = response.results
  check(found?.errorCode ?? -1, name)
  const [setting] = found!.configs
  return setting?.configSource === DYNAMIC_TOPIC_CONFIG ? Number(setting.value) : 0
}

/** Returns whether the error is a definite rejection, which means that nothing changed. */
function isRejection(code: number): boolean {
  return [3, 36, 37].includes(code)
}
