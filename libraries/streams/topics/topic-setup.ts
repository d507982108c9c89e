/** Validates an application's topics and creates its internal topics. */

import { createDeadLetterTopic, topicExists } from '../../client/admin/setup.ts'
import { CHECKPOINTS_SUFFIX } from '../../client/admin/stream-topics.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster } from '../../client/cluster.ts'
import { stopFor } from '../doubts.ts'
import { isUnknownTopic, missingTopic } from '../error-messages.ts'
import { type Definition, hasState } from '../graph/definition.ts'
import { internalTopicsOf, ownTopics, ROW_BYTES_MIN, rowTopicsOf } from '../graph/topics.ts'
import type { Store } from '../stores/store.ts'
import { deadlinesOf } from './erasure.ts'
import { notesTopic, partitionsOfMade, prepareInternalTopic } from './internal-topic.ts'
import { mismatchedCounts } from './partition-counts.ts'

const MAX_BYTES = 'max.message.bytes'
/** Allows for the keys and headers that the application adds to a record. */
export const ADDED_BYTES = 64 * 1024

/** The change of a row carries both its old and its new value. */
export const rowBytesFor = (inputBytes: number): number =>
  Math.min(Math.max(ROW_BYTES_MIN, 2 * inputBytes + ADDED_BYTES), 2 ** 31 - 1)

/**
 * Every start reads the checkpoints. Compaction skips the segment that is being written, and keeps
 * the marker of each transaction for `delete.retention.ms`.
 */
const KEPT_SHORT = { 'segment.bytes': String(4 * 1024 * 1024), 'delete.retention.ms': '3600000' }

/** Returns the partition counts of the topics. Throws UserError, KafkaError or ClientError. */
export async function prepareTopics(
  cluster: Cluster,
  app: Definition,
  backupOf: (store: Store) => string | undefined = () => undefined,
): Promise<Map<string, number>> {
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
    const optional = rowTopics.includes(name) ? { ...size, ...inherited } : inherited
    counts.set(name, await prepareInternalTopic(cluster, own, optional))
  }
  if (hasState(app))
    await prepareInternalTopic(cluster, notesTopic(app.name + CHECKPOINTS_SUFFIX), KEPT_SHORT)
  return counts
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
