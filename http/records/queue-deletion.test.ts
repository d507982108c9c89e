import assert from 'node:assert/strict'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { startQueues } from '../testing/failed-queues.ts'

describe('http/records/queue-deletion', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1, {
      'offsets.topic.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
      'delete.topic.enable': 'false',
    })
  })
  after(() => cluster.stop())

  /** Only the first topic becomes a queue. It gets one failed job. */
  async function startGroup(group: string, topics: readonly [string, ...string[]]) {
    const { api } = cluster.nodes[0]!
    const queues = await startQueues(cluster, group, topics)
    await queues.fail(topics[0], [group])
    await queues.leave()
    const settings = [{ name: 'queue.enable', value: 'true' }]
    await api.call('configureTopic', { topic: topics[0], settings })
    return api
  }

  it('keeps a group whose finished records of another topic would run again', async () => {
    const api = await startGroup('mixed', ['mails', 'events'])
    await assert.rejects(api.call('deleteQueue', { group: 'mixed' }), /also reads topic events/)
  })

  it('discards no failed job if the topic cannot be deleted', async () => {
    const api = await startGroup('texters', ['texts'])
    await assert.rejects(api.call('deleteQueue', { group: 'texters' }), /delete\.topic\.enable/)
    assert.equal((await api.call('queueJobs', { group: 'texters' })).failed, 1)
  })
})
