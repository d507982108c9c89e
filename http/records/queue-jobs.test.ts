import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { findCoordinator } from '../../kafka/api/10-find-coordinator.ts'
import { shareGroupHeartbeat } from '../../kafka/api/76-share-group-heartbeat.ts'
import { shareFetch } from '../../kafka/api/78-share-fetch.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { DeadLetters } from '../../libraries/client/admin/dead-letters.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { deadLettersOf } from '../../libraries/client/dead-letters.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'

const DEAD = 'errors.deadletterqueue.topic.name'

describe('http/records/queue-jobs', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1, {
      'offsets.topic.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
    })
  })
  after(() => cluster.stop())

  it('counts, replays and discards the letters of each queue of a group', async () => {
    const { api, node } = cluster.nodes[0]!
    const client = cluster.client()
    const group = 'workers'
    for (const topic of ['a', 'b', 'dlq.a', 'dlq.b']) {
      await api.call('createTopic', { topic, partitionCount: 1 })
    }
    const settings = { [DEAD]: 'dlq.a', 'share.topics': `a,b,b:${DEAD}=dlq.b` }
    await alterConfigs(remoteRequests(client), { group }, settings)
    const producer = new Producer(client)
    const consumer = new Fetcher(client, { startAt: 'earliest' })
    for (const [topic, failedIn] of [
      ['a', [group, 'other']],
      ['b', [group, 'other', group, group]],
    ] as const) {
      await producer.send(
        topic,
        failedIn.map((_, at) => ({ value: Buffer.from(`${at}`) })),
      )
      await consumer.assign([{ topic, partition: 0 }])
      const letters = (await consumer.poll()).map(
        (job) =>
          deadLettersOf({
            record: job,
            position: job,
            group: failedIn[job.offset]!,
            deliveryCount: 1,
            thrown: '',
          })[0]!,
      )
      await producer.send(`dlq.${topic}`, letters)
    }
    const member = { groupId: group, memberId: 'AAAAAAAAAAAAAAAAAAAAAQ' }
    const topics = ['a', 'b'].map((name) => ({
      topicId: node.quorum.image.topics.get(name)!.id,
      partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }],
    }))
    await until('the group reads both queues', async () => {
      await client.request(1, findCoordinator, { keyType: 0, coordinatorKeys: [group] })
      const join = { ...member, memberEpoch: 0, subscribedTopicNames: ['a', 'b'] }
      if ((await client.request(1, shareGroupHeartbeat, join)).errorCode !== 0) return false
      const limits = { maxWaitMs: 20, minBytes: 1, maxRecords: 1, batchSize: 1 }
      const session = { ...member, shareSessionEpoch: 0, forgottenTopicsData: [] }
      await client.request(1, shareFetch, { ...session, ...limits, topics })
      return (await api.call('group', { group })).deadLetterTopics?.length === 2
    })
    const expectFailed = async (count: number) => {
      const own = ['a', 'b'].map(async (queue) =>
        (await DeadLetters.of(client, queue, { group }))!.count(),
      )
      const [ofA, ofB] = await Promise.all(own)
      assert.deepEqual(
        [(await api.call('queueJobs', { group })).failed, ofA! + ofB!],
        [count, count],
      )
    }
    await expectFailed(4)
    const replay = () =>
      api.call('replayJobs', { topic: 'dlq.b', jobs: [{ partition: 0, offset: '2' }] })
    const replays = await Promise.all([replay(), replay()])
    assert.deepEqual(replays.map(({ isApplied }) => isApplied).sort(), [false, true])
    await expectFailed(3)
    await api.call('discardJobs', { group })
    await expectFailed(0)
  })
})
