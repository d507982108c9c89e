/**
 * Reads and writes the settings with which a share group serves one queue. They are the group's
 * own, unless it has other queues or the value needs an entry in `share.topics`.
 */

import { GROUP_ID_NOT_FOUND } from '../../../base/wire/errors.ts'
import { apiVersions } from '../../../base/wire/messages/18-api-versions.ts'
import { describeConfigs } from '../../../base/wire/messages/32-describe-configs.ts'
import { queueJobs } from '../../../base/wire/messages/1000-queue-jobs.ts'
import {
  SHARE_TOPICS,
  shareTopicsOf,
  topicOverridesOf,
} from '../../../base/wire/queue/share-topics.ts'
import type { Cluster } from '../cluster.ts'
import { check, hasCode } from '../errors.ts'
import { isTransient } from '../retry.ts'
import { allows, groupOperations } from './authorized-operations.ts'
import { alterConfigs, type ListChange, readConfigs } from './configs.ts'
import { type ShareOffset, shareOffsets } from './offsets.ts'
import { type AdminRequests, ask, once, remoteRequests, succeeded } from './requests.ts'
import type { ConfigValue } from './types.ts'

export interface QueueGroup {
  readonly queue: string
  readonly group: string
}

/** The values that apply to the queue. The broker does not have a setting that is missing. */
export type QueueSettings = ReadonlyMap<string, string>

export const DEAD_LETTER_TOPIC = 'errors.deadletterqueue.topic.name'
export const DELIVERY_LIMIT = 'share.delivery.count.limit'
export const PAUSED = 'share.paused'

/** The delivery limits that a whole group can have by default. */
const LIMIT_MIN = 2
const LIMIT_MAX = 10
const GROUP_RESOURCE = 32
const GROUP_SOURCE = 8
const POLL_MS = 20
const SPREAD_MS_MAX = 5000

/**
 * The dead-letter topic of a queue whose group names none is `own`, which an ACL for the queue's
 * prefix covers, unless `prefixed` exists. That name meets Kafka's default rule for such topics.
 */
export const deadLetterNamesOf = (queue: string) => ({
  own: `${queue}.dlq`,
  prefixed: `dlq.${queue}`,
})

export async function readQueueSettings(
  requests: AdminRequests,
  { queue, group }: QueueGroup,
  nodeId?: number,
): Promise<QueueSettings> {
  return queueSettingsOf(await readConfigs(requests, { group }, nodeId), queue)
}

/** `configs` are those of the queue's group. */
export function queueSettingsOf(
  configs: ReadonlyMap<string, ConfigValue>,
  queue: string,
): Map<string, string> {
  const values = [...configs].map(([name, { value }]) => [name, value ?? ''] as const)
  return new Map([...values, ...topicOverridesOf(configs.get(SHARE_TOPICS)?.value, queue)])
}

/**
 * Adds the queue to `share.topics`. Returns false if it was there. It is appended even then, so
 * that this user takes over the entry of one without Read, who may have paused the queue.
 */
export async function declareQueue(
  requests: AdminRequests,
  { queue, group }: QueueGroup,
  current: QueueSettings,
): Promise<boolean> {
  const isNew = !isDeclared(queue, current)
  try {
    // A denied request would appear in the audit log.
    if (!isNew && !allows(await groupOperations(requests, group), 'alterConfigs')) return false
    await alterConfigs(requests, { group }, { [SHARE_TOPICS]: { list: 'append', item: queue } })
  } catch (error) {
    // Only the first worker depends on AlterConfigs and on a working controller.
    if (isNew) throw error
  }
  return isNew
}

function isDeclared(queue: string, settings: QueueSettings): boolean {
  return shareTopicsOf(settings.get(SHARE_TOPICS)).some(({ topic }) => topic === queue)
}

/** A queue is `joining` if the group has other queues, and has never read this one. */
export function sharingOf(
  queue: string,
  current: QueueSettings,
  started: readonly ShareOffset[],
): 'alone' | 'shared' | 'joining' {
  const all = [...shareTopicsOf(current.get(SHARE_TOPICS)), ...started]
  if (all.every(({ topic }) => topic === queue)) return 'alone'
  return started.some(({ topic }) => topic === queue) ? 'shared' : 'joining'
}

/** Returns the value that a group would have without a setting of its own. */
export function brokerDefaultOf(requests: AdminRequests, group: string, name: string) {
  const resources = [
    { resourceType: GROUP_RESOURCE, resourceName: group, configurationKeys: [name] },
  ]
  const body = { resources, includeSynonyms: true }
  return ask(requests, { to: 'any', api: describeConfigs, body }, ({ results }) => {
    const [config] = succeeded(results[0], `group ${group}`).configs
    return config?.synonyms.find(({ source }) => source !== GROUP_SOURCE)?.value ?? undefined
  })
}

/** Whether the brokers know `queue.enable` and the other settings that Kafka lacks. */
export async function knowsQueues(cluster: Cluster): Promise<boolean> {
  return (await cluster.any()).knows(queueJobs.key)
}

/** Returns undefined if the cluster has not finalized the feature. */
export async function featureLevelOf(
  cluster: Cluster,
  feature: string,
): Promise<number | undefined> {
  const software = { clientSoftwareName: 'odradek-queue', clientSoftwareVersion: '0' }
  const { errorCode, finalizedFeatures } = await cluster.askAny(apiVersions, () => software)
  check(errorCode, 'feature levels')
  return finalizedFeatures.find(({ name }) => name === feature)?.maxVersionLevel
}

/** Returns no offsets for a group that does not exist. */
export function startOffsetsOf(requests: AdminRequests, group: string): Promise<ShareOffset[]> {
  return shareOffsets(requests, group).catch((error: unknown) => {
    if (!hasCode(error, [GROUP_ID_NOT_FOUND])) throw error
    return []
  })
}

/** Returns false if nothing had to change. */
export async function writeQueueSettings(
  requests: AdminRequests,
  { queue, group }: QueueGroup,
  settings: Readonly<Record<string, string>>,
  options: {
    readonly current: QueueSettings
    readonly isShared: boolean
    readonly validateOnly?: boolean
  },
): Promise<boolean> {
  const { current, isShared, validateOnly = false } = options
  const entries = shareTopicsOf(current.get(SHARE_TOPICS)).filter(({ topic }) => topic === queue)
  const changes: Record<string, string | ListChange> = {}
  const added: string[] = []
  const removed: string[] = []
  for (const [name, value] of Object.entries(settings)) {
    const own = entries.filter((entry) => entry.name === name)
    const isUnusual = name === DELIVERY_LIMIT && (+value < LIMIT_MIN || +value > LIMIT_MAX)
    if (current.has(SHARE_TOPICS) && (isShared || isUnusual)) {
      if (!own.some((entry) => entry.value === value)) added.push(`${queue}:${name}=${value}`)
      removed.push(...own.filter((entry) => entry.value !== value).map(({ text }) => text))
    } else if (own.length > 0 || current.get(name) !== value) {
      changes[name] = value
      removed.push(...own.map(({ text }) => text))
    }
  }
  // Naming the queue again has the broker check this user's permissions, if a pause named it first.
  if (entries.length > 0 && Object.keys(changes).length > 0) added.push(queue)
  if (added.length > 0) changes[SHARE_TOPICS] = { list: 'append', item: added.join() }
  const isChanged = Object.keys(changes).length > 0
  if (isChanged) await alterConfigs(requests, { group }, changes, validateOnly)
  if (removed.length === 0) return isChanged
  const subtracted = { list: 'subtract', item: removed.join() } as const
  await alterConfigs(requests, { group }, { [SHARE_TOPICS]: subtracted }, validateOnly)
  return true
}

/**
 * Waits a few seconds at most for every broker to have the queue and those of the settings that it
 * knows. Returns the settings of a broker that has, or none.
 */
export async function untilApplied(
  cluster: Cluster,
  source: QueueGroup,
  settings: Readonly<Record<string, string>>,
): Promise<QueueSettings> {
  const deadlineMs = cluster.clock.monotonicMs() + SPREAD_MS_MAX
  const entries = Object.entries(settings)
  const isApplied = (found: QueueSettings) =>
    entries.length === 0
      ? !found.has(SHARE_TOPICS) || isDeclared(source.queue, found)
      : entries.every(([name, value]) => (found.get(name) ?? value) === value)
  const awaitNode = async ({ nodeId }: { nodeId: number }) => {
    try {
      for (; cluster.clock.monotonicMs() < deadlineMs; await cluster.pause(POLL_MS)) {
        const found = await readQueueSettings(once(remoteRequests(cluster)), source, nodeId)
        if (isApplied(found)) return found
      }
    } catch (error) {
      if (!isTransient(error)) throw error
    }
    return undefined
  }
  const all = await Promise.all((await cluster.metadata([])).brokers.map(awaitNode))
  return all.find((found) => found?.has(SHARE_TOPICS)) ?? new Map()
}
