/** Validates an application's topics and creates its internal topics. */

import { createDeadLetterTopic, topicExists } from '../../client/admin/setup.ts'
import { CHECKPOINTS_SUFFIX } from '../../client/admin/stream-topics.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster, TopicOptions } from '../../client/cluster.ts'
import { stopFor } from '../doubts.ts'
import { isUnknownTopic, missingTopic } from '../error-messages.ts'
import { type Definition, hasState } from '../graph/definition.ts'
import { internalTopicsOf, ownTopics, rowTopicsOf } from '../graph/topics.ts'
import type { Store } from '../stores/store.ts'
import { deadlinesOf } from './erasure.ts'
import { prepareInternalTopic } from './internal-topic.ts'
import { mismatchedCounts } from './partition-counts.ts'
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
  for (const { source, calls } of app.flow.nodes) {
    if (source?.isOwn === false)
      counts.set(source.topic.name, (await cluster.refresh(source.topic.name)).partitions.length)
    const dead = calls?.deadLetter ?? (source?.handler === undefined ? source?.dead : undefined)
    if (dead !== undefined) await prepareDead(cluster, dead, calls?.name ?? app.name)
  }
  const rowTopics = rowTopicsOf(app)
  // Without AlterConfigs, a topic's size limit cannot be raised after its creation.
  const size = rowTopics.length > 0 && (await rowLimitOf(cluster, [...counts.keys()]))
  const isLogged = (store: Store) => !store.isCopy || backupOf(store) !== undefined
  for (const name of internalTopicsOf(app, isLogged))
    if (await topicExists(cluster, name)) counts.set(name, await partitionsOfMade(cluster, name))
  stopFor(app, mismatchedCounts(app, counts, isLogged))
  const deadlines = await deadlinesOf(cluster, app)
  for (const own of ownTopics(app, (one) => counts.get(one), backupOf)) {
    const { name } = own
    const deadline = deadlines.get(name)
    const inherited = deadline && { [deadline.setting]: String(deadline.lagMs) }
    await prepareInternalTopic(
      cluster,
      own,
      rowTopics.includes(name) ? { ...size, ...inherited } : inherited,
    )
    await partitionsOfMade(cluster, name)
  }
  if (!hasState(app)) return
  const name = app.name + CHECKPOINTS_SUFFIX
  const own = { name, partitions: 1, configs: { 'cleanup.policy': 'compact' } }
  await prepareInternalTopic(cluster, own, KEPT_SHORT)
  await partitionsOfMade(cluster, name)
}

async function rowLimitOf(cluster: Cluster, inputs: readonly string[]) {
  const limits = await Promise.all(inputs.map((one) => topicSetting(cluster, one, MAX_BYTES)))
  return { [MAX_BYTES]: String(rowBytesFor(Math.max(0, ...limits.map((one) => Number(one ?? 0))))) }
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
