import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'

const PARTITIONS = [0, 1, 2, 3]

// With four nodes and three replicas, every node lacks some of the data.
describe('http/cluster: four nodes', () => {
  let cluster: ApiCluster
  let api: ApiClient
  let client: Cluster
  let member: GroupMember

  before(async () => {
    cluster = await startApiCluster(4, { 'offsets.topic.num.partitions': '4' })
    api = cluster.nodes[0]!.api
    client = cluster.client()
    const settings = [{ name: 'min.insync.replicas', value: '2' }]
    await api.call('createTopic', { topic: 't', partitionCount: 4, replicationFactor: 3, settings })
    const records = Array.from({ length: 40 }, (_, n) => {
      return { value: Buffer.from(`${n}`), partition: n % 4 }
    })
    await new Producer(client).send('t', records)
    member = new GroupMember(client, { group: '..', topics: ['t'] })
    await member.join()
    await member.commit(PARTITIONS.map((partition) => ({ topic: 't', partition, offset: 3 })))
  })
  after(async () => {
    await member.close()
    await cluster.stop()
  })

  it('gives the same answers on every node', async () => {
    for (const { api } of cluster.nodes) {
      const topic = await api.call('topic', { topic: 't' })
      assert.deepEqual([topic.records, topic.consumers[0]?.lag], ['40', '28'])
      const { items } = await api.call('groups', {})
      assert.deepEqual(
        items.map(({ group, lag }) => [group, lag]),
        [['..', '28']],
      )
      const group = await api.call('group', { group: '..' })
      assert.deepEqual(
        group.partitions.map(({ owners }) => owners.length),
        [1, 1, 1, 1],
      )
      assert.equal(group.rebalances.at(-1)?.cause, 'member-joined')
    }
    assert.equal((await api.call('records', { topic: 't' })).records.length, 40)
  })

  it('previews an offset reset, and applies it only to a group without members', async () => {
    const reset = { group: '..', to: 'shift', value: '100' } as const
    const preview = await api.call('resetOffsets', { ...reset, dryRun: true })
    assert.deepEqual(
      preview.partitions.map(({ newOffset }) => newOffset),
      ['10', '10', '10', '10'],
    )
    assert.notEqual(preview.blocker, null)
    await assert.rejects(api.call('resetOffsets', reset), { status: 409, code: 'NON_EMPTY_GROUP' })
    await member.close()
    assert.equal((await api.call('group', { group: '..' })).lag, '28')
    await api.call('resetOffsets', reset)
    assert.equal((await api.call('group', { group: '..' })).lag, '0')
    await api.call('deleteGroup', { group: '..' })
    await assert.rejects(api.call('group', { group: '..' }), { status: 404 })
  })

  it('says that no further node can be restarted while one is down', async () => {
    const checks = async () => (await api.call('nodes', {})).nodes.map(({ restart }) => restart)
    assert.deepEqual(
      (await checks()).map(({ verdict }) => verdict),
      ['safe', 'safe', 'safe', 'safe'],
    )
    await cluster.nodes[2]!.stop()
    await until(
      'node 3 is down',
      async () => (await api.call('overview', {})).nodes[2]?.state === 'down',
    )
    assert.equal((await api.call('overview', {})).counts.partitions, PARTITIONS.length)
    const after = await checks()
    assert.deepEqual(
      after.map(({ verdict }) => verdict),
      ['unsafe', 'unsafe', 'down', 'unsafe'],
    )
    assert.deepEqual(
      after.map(({ losesQuorum }) => losesQuorum),
      [true, true, false, false],
    )
    for await (const { event, data } of api.events('live', {})) {
      assert.equal(event, 'overview')
      assert.equal(data.nodes[2]?.recordsPerSecond, null)
      break
    }
    assert.equal((await api.call('records', { topic: 't' })).records.length, 40)
  })
})
