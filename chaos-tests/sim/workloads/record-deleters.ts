/** A client that sends DeleteRecords requests for a topic in use. */

import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import type { Trim } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'

export interface TrimmerSpec {
  readonly kind: 'trimmer'
  readonly topic: string
  readonly partitions: number
  /** Largest fraction of a partition's records to delete in one request. */
  readonly share: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

export async function runTrimmer(context: ClientContext, spec: TrimmerSpec): Promise<void> {
  const cluster = context.connect(spec.timeoutMs)
  while (!context.isOver) {
    await context.rest(spec.pauseMs)
    try {
      await trim(cluster, context, spec)
    } catch {
      await context.pause(100)
    }
  }
  await cluster.close()
}

async function trim(cluster: Cluster, context: ClientContext, spec: TrimmerSpec): Promise<void> {
  const { random, recorder } = context
  const { topic, timeoutMs } = spec
  const partition = random.below(spec.partitions)
  const consumer = new Fetcher(cluster, { startAt: 'earliest' })
  const first = await consumer.offset(topic, partition, 'earliest')
  const end = await consumer.offset(topic, partition, 'latest')
  const offset = first + Math.floor((end - first) * spec.share * random.unit())
  const entry = recorder.begin<Trim>({
    op: 'trim',
    client: context.name,
    topic,
    partition,
    offset,
    startMs: recorder.nowMs,
    outcome: 'unknown',
  })
  try {
    const { leaderId } = await cluster.leader(topic, partition)
    const topics = [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }]
    const response = await cluster.request(leaderId, deleteRecords, { topics, timeoutMs })
    const result = response.topics[0]?.partitions[0]
    check(result?.errorCode ?? -1, topic)
    entry.outcome = 'ok'
    entry.endMs = recorder.nowMs
    entry.lowWatermark = result!.lowWatermark
  } catch (error) {
    recorder.failed(entry, error)
    cluster.suspect(topic)
    throw error
  }
}
