/** Sets up the queues of one share group, and fails their jobs without running a worker. */
import { until } from '../../base/testing/until.ts'
import type { RecordHeader } from '../../base/wire/batch/records.ts'
import { findCoordinator } from '../../kafka/api/10-find-coordinator.ts'
import { shareGroupHeartbeat } from '../../kafka/api/76-share-group-heartbeat.ts'
import { shareFetch } from '../../kafka/api/78-share-fetch.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { deadLettersOf } from '../../libraries/client/dead-letters.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import type { ApiCluster } from './api-cluster.ts'

const DEAD = 'errors.deadletterqueue.topic.name'

/** The cluster must have one node. Each queue gets the dead-letter topic `dlq.QUEUE`. */
export async function startQueues(
  cluster: ApiCluster,
  group: string,
  queues: readonly string[],
  letterPartitions = 1,
) {
  const { api, node } = cluster.nodes[0]!
  const client = cluster.client()
  for (const topic of queues) {
    await api.call('createTopic', { topic, partitionCount: 1 })
    await api.call('createTopic', { topic: `dlq.${topic}`, partitionCount: letterPartitions })
  }
  const entries = queues.flatMap((queue) => [queue, `${queue}:${DEAD}=dlq.${queue}`])
  await alterConfigs(remoteRequests(client), { group }, { 'share.topics': entries.join() })
  const member = { groupId: group, memberId: 'AAAAAAAAAAAAAAAAAAAAAQ' }
  const topics = queues.map((name) => ({
    topicId: node.quorum.image.topics.get(name)!.id,
    partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }],
  }))
  await until('the group reads its queues', async () => {
    await client.request(1, findCoordinator, { keyType: 0, coordinatorKeys: [group] })
    const join = { ...member, memberEpoch: 0, subscribedTopicNames: [...queues] }
    if ((await client.request(1, shareGroupHeartbeat, join)).errorCode !== 0) return false
    const limits = { maxWaitMs: 20, minBytes: 1, maxRecords: 1, batchSize: 1 }
    const session = { ...member, shareSessionEpoch: 0, forgottenTopicsData: [] }
    await client.request(1, shareFetch, { ...session, ...limits, topics })
    return (await api.call('group', { group })).deadLetterTopics?.length === queues.length
  })
  const startedMs = Date.now()
  const producer = new Producer(client)
  const consumer = new Fetcher(client, { startAt: 'earliest' })
  return {
    /** Adds and fails one job for each group name. The value of a job is its offset. */
    async fail(
      topic: string,
      failedIn: readonly string[],
      keyText = 'key',
      partition = 0,
      headers: readonly RecordHeader[] = [],
    ): Promise<void> {
      const offset = await consumer.offset(topic, 0, 'latest')
      const key = Buffer.from(keyText)
      await producer.send(
        topic,
        failedIn.map((_, at) => ({ key, value: Buffer.from(`${offset + at}`), headers })),
      )
      await consumer.assign([{ topic, partition: 0, offset }])
      const jobs = []
      while (jobs.length < failedIn.length) jobs.push(...(await consumer.poll()))
      const letters = jobs.map((record, at) => {
        const failure = { group: failedIn[at]!, deliveryCount: 1, thrown: '' }
        const [letter] = deadLettersOf({ record, position: record, ...failure })
        return { ...letter!, partition, timestampMs: startedMs + record.offset }
      })
      await producer.send(`dlq.${topic}`, letters)
    },
    /** Removes the member that has joined the group. */
    async leave(): Promise<void> {
      await client.request(1, shareGroupHeartbeat, { ...member, memberEpoch: -1 })
    },
    /** Returns the values of the records of a queue from an offset. */
    async valuesFrom(topic: string, offset: number): Promise<number[]> {
      const request = { topic, from: 'offset', offset: String(offset), limit: 1000 } as const
      return (await api.call('records', request)).records.map(({ value }) => Number(value!.text))
    },
  }
}
