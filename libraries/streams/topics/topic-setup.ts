/** Validates an application's topics and creates its internal topics. */

import { createDeadLetterTopic, topicExists } from '../../client/admin/setup.ts'
import { ANY_ADVICE, conflict, KEY_BY_ADVICE } from '../../client/admin/stream-apps.ts'
import { CHECKPOINTS_SUFFIX } from '../../client/admin/stream-topics.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster, TopicOptions } from '../../client/cluster.ts'
import { isUnknownTopic, missingTopic } from '../error-messages.ts'
import { type Definition, hasState } from '../graph/definition.ts'
import { declaredIn } from '../graph/partitioners.ts'
import { internalTopicsOf, ownTopics, rowTopicsOf } from '../graph/topics.ts'
import { StateError } from '../state-error.ts'
import type { Store } from '../stores/store.ts'
import { deadlinesOf } from './erasure.ts'
import { prepareInternalTopic } from './internal-topic.ts'
import { rowBytesFor } from './topic-facts.ts'

const MAX_BYTES = 'max.message.bytes'

/**
 * Every start reads the checkpoints. Compaction skips the segment that is being written, and keeps
 * the marker of each transaction for `delete.retention.ms`.
 */
const KEPT_SHORT = { 'segment.bytes': String(4 * 1024 * 1024), 'delete.retention.ms': '3600000' }

/** Checks and creates the application's topics. Throws UserError, KafkaError or ClientError. */
export async function prepareTopics(
  cluster: Cluster,
  app: Definition,
  backupOf: (store: Store) => string | undefined = () => undefined,
): Promise<void> {
  const counts = new Map<string, number>()
  for (const { changelog } of app.globals) await cluster.refresh(changelog)
  for (const { source, calls } of app.parts.flatMap((part) => part.nodes)) {
    if (source !== undefined) {
      const { name } = source.topic
      if (!source.isOwn) counts.set(name, (await cluster.refresh(name)).partitions.length)
      else if (await topicExists(cluster, name)) {
        counts.set(name, await partitionsOfMade(cluster, name))
      }
    }
    const dead = calls?.deadLetter ?? (source?.handler === undefined ? source?.dead : undefined)
    if (dead !== undefined) await prepareDead(cluster, dead, calls?.name ?? app.name)
  }
  // A new repartition topic takes the partition count of the state that it feeds.
  for (const { sources, stores } of app.parts) {
    if (sources.some(({ source }) => counts.has(source!.topic.name))) continue
    for (const { changelog } of stores.map(({ store }) => store!)) {
      if (!(await topicExists(cluster, changelog))) continue
      counts.set(sources[0]!.source!.topic.name, await partitionsOfMade(cluster, changelog))
      break
    }
  }
  const rowTopics = rowTopicsOf(app)
  // Without AlterConfigs, a topic's size limit cannot be raised after its creation.
  const size = rowTopics.length > 0 && (await rowLimitOf(cluster, [...counts.keys()], app))
  const deadlines = await deadlinesOf(cluster, app)
  for (const own of ownTopics(app, (one) => counts.get(one), backupOf)) {
    const { name, partitions } = own
    const deadline = deadlines.get(name)
    const inherited = deadline && { [deadline.setting]: String(deadline.lagMs) }
    await prepareInternalTopic(
      cluster,
      own,
      rowTopics.includes(name) ? { ...size, ...inherited } : inherited,
    )
    const count = await partitionsOfMade(cluster, name)
    if (count === partitions) continue
    const mismatch = mismatchOf(app, name, count, partitions)
    const part = app.parts.find((one) => internalTopicsOf({ ...app, parts: [one] }).includes(name))!
    const problem = `${mismatch}, so its keys no longer match`
    if (part.stores.some(({ store }) => store!.isCopy))
      throw new StateError(`${problem}. A table needs a new topic, and a new application name`)
    throw declaredIn(part) === 'any'
      ? new StateError(`${problem}. ${ANY_ADVICE}`)
      : conflict(`${problem}. ${KEY_BY_ADVICE}`)
  }
  if (!hasState(app)) return
  const name = app.name + CHECKPOINTS_SUFFIX
  const own = { name, partitions: 1, configs: { 'cleanup.policy': 'compact' } }
  await prepareInternalTopic(cluster, own, KEPT_SHORT)
  await partitionsOfMade(cluster, name)
}

async function rowLimitOf(cluster: Cluster, topics: readonly string[], app: Definition) {
  const internal = internalTopicsOf(app)
  const inputs = topics.filter((topic) => !internal.includes(topic))
  const limits = await Promise.all(inputs.map((one) => topicSetting(cluster, one, MAX_BYTES)))
  return { [MAX_BYTES]: String(rowBytesFor(Math.max(0, ...limits.map((one) => Number(one ?? 0))))) }
}

/** Describes an internal topic that has `count` partitions but needs `wanted`. */
function mismatchOf(app: Definition, topic: string, count: number, wanted: number): string {
  for (const { sources, stores } of app.parts) {
    const state = stores.find(({ store }) => store!.changelog === topic)?.store?.name
    const input = sources.find(({ source }) => !source!.isOwn)?.source?.topic.name
    if (state === undefined || input === undefined) continue
    return `${input} has ${wanted} partitions, but the state of ${state} has ${count}`
  }
  return `${topic} has ${count} partitions, but the input of ${app.name} now has ${wanted}`
}

async function prepareDead(cluster: Cluster, dead: string, reader: string): Promise<void> {
  await createDeadLetterTopic(cluster, dead)
  try {
    await partitionsOfMade(cluster, dead, { allowAutoTopicCreation: true })
  } catch (error) {
    if (!isUnknownTopic(error)) throw error
    throw missingTopic(dead, cluster, `the dead-letter topic of ${reader}`)
  }
}

/**
 * Returns a new topic's partition count. Retries, because a busy broker may take several seconds to
 * learn of the topic.
 */
export async function partitionsOfMade(
  cluster: Cluster,
  name: string,
  options: TopicOptions = {},
): Promise<number> {
  const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
  for (;;) {
    try {
      return (await cluster.refresh(name, options)).partitions.length
    } catch (error) {
      if (!isUnknownTopic(error) || cluster.clock.monotonicMs() >= deadlineMs) throw error
    }
  }
}
