import assert from 'node:assert/strict'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'

describe('http/cluster/offset-reset', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1, { 'offsets.topic.num.partitions': '1' })
  })
  after(() => cluster.stop())

  it('creates a group, also the first of a cluster, if the request names a topic', async () => {
    const { api } = cluster.nodes[0]!
    await api.call('createTopic', { topic: 't', partitionCount: 1 })
    for (const group of ['first', 'second']) {
      const reset = { group, to: 'earliest' } as const
      await api.call('resetOffsets', { ...reset, topic: 't', dryRun: true })
      await assert.rejects(api.call('resetOffsets', reset), { status: 404 })
      await api.call('resetOffsets', { ...reset, topic: 't' })
      assert.equal((await api.call('group', { group })).partitions[0]!.committedOffset, '0')
    }
  })
})
