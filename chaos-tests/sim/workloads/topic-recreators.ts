/**
 * A client that repeatedly creates a topic, writes to it, reads it and deletes it, always under the
 * same name. Records of an earlier incarnation must never reappear.
 */

import { TOPIC_ALREADY_EXISTS, UNKNOWN_TOPIC_ID } from '../../../base/wire/errors.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import type { Remade } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'

export interface TopicRecreatorSpec {
  readonly kind: 'remaker'
  readonly topic: string
  readonly replicas: number
  readonly recordsMax: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

const ADMIN_TIMEOUT_MS = 3000
/** Time allowed for reading all acknowledged records from a healthy cluster. */
const READ_MS = 15_000

export async function runTopicRecreator(
  context: ClientContext,
  spec: TopicRecreatorSpec,
): Promise<void> {
  const cluster = context.connect(spec.timeoutMs)
  const producer = new Producer(cluster, { deliveryTimeoutMs: 5000 })
  let written = 0
  while (!context.isOver) {
    const topicId = await make(cluster, context, spec)
    if (topicId === undefined) break
    const values: string[] = []
    const acknowledged: string[] = []
    for (
      let left = context.random.below(spec.recordsMax + 1);
      left > 0 && !context.isOver;
      left--
    ) {
      const value = `${context.name}:${written++}`
      values.push(value)
      try {
        await producer.send(spec.topic, [{ value: Buffer.from(value), partition: 0 }])
        acknowledged.push(value)
      } catch {
        await context.pause(100)
      }
      await context.rest(spec.pauseMs)
    }
    const entry = await read(cluster, context, spec.topic, { topicId, values, acknowledged })
    if (entry !== undefined) context.recorder.add(entry)
    if (!context.isOver) await remove(cluster, context, topicId)
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

/** Creates the topic, replacing any existing one. Returns its ID, or undefined if the run ends. */
async function make(
  cluster: Cluster,
  context: ClientContext,
  { topic: name, replicas }: TopicRecreatorSpec,
): Promise<string | undefined> {
  const wanted = { name, numPartitions: 1, replicationFactor: replicas }
  const topics = [{ ...wanted, assignments: [], configs: [] }]
  const request = { topics, timeoutMs: ADMIN_TIMEOUT_MS, validateOnly: false }
  while (!context.isOver) {
    try {
      const [made] = (await cluster.request(undefined, createTopics, request)).topics
      if (made?.errorCode === 0) return made.topicId
      if (made?.errorCode === TOPIC_ALREADY_EXISTS) {
        const [found] = (await cluster.metadata([name])).topics
        if (found?.errorCode === 0) await remove(cluster, context, found.topicId)
      }
    } catch (error) {
      if (error instanceof TypeError) throw error
    }
    await context.pause(100)
  }
  return undefined
}

/** Deletes the topic by ID, so that a delayed request cannot delete its successor. */
async function remove(cluster: Cluster, context: ClientContext, topicId: string): Promise<void> {
  const topics = [{ name: null, topicId }]
  const request = { topics, topicNames: [], timeoutMs: ADMIN_TIMEOUT_MS }
  while (!context.isOver) {
    try {
      const [gone] = (await cluster.request(undefined, deleteTopics, request)).responses
      if (gone?.errorCode === UNKNOWN_TOPIC_ID) return
      check(gone?.errorCode ?? -1, topicId)
      return
    } catch (error) {
      if (error instanceof TypeError) throw error
      await context.pause(100)
    }
  }
}

/** Reads until all acknowledged records are found. Returns undefined if that is inconclusive. */
async function read(
  cluster: Cluster,
  context: ClientContext,
  topic: string,
  made: Pick<Remade, 'topicId' | 'values' | 'acknowledged'>,
): Promise<Remade | undefined> {
  const { recorder, name: client, isCalm } = context
  const startMs = recorder.nowMs
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
  const found: string[] = []
  let isAssigned = false
  const isWhole = () => made.acknowledged.every((value) => found.includes(value))
  while (recorder.nowMs < startMs + READ_MS && (!isAssigned || !isWhole())) {
    try {
      if (!isAssigned) await consumer.assign([{ topic, partition: 0, offset: 0 }])
      isAssigned = true
      for (const { value } of await consumer.poll()) found.push(value?.toString() ?? '')
    } catch (error) {
      if (error instanceof TypeError) throw error
      await context.pause(100)
    }
  }
  // A partitioned node may still serve the previous incarnation.
  if (cluster.known(topic)?.id !== made.topicId || (!isWhole() && !isCalm)) return undefined
  return { op: 'remade', client, topic, ...made, found, startMs, endMs: recorder.nowMs }
}
