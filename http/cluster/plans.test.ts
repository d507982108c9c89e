import assert from 'node:assert/strict'
import { Producer } from '../../libraries/client/producer.ts'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'

const OUTDATED = { status: 409, code: 'PLAN_OUTDATED' }

describe('http: a change with the plan of its dry run', () => {
  let cluster: ApiCluster
  let api: ApiClient
  before(async () => {
    cluster = await startApiCluster(1, { 'offsets.topic.num.partitions': '1' })
    api = cluster.nodes[0]!.api
  })
  after(() => cluster.stop())

  it('resets every partition, to the previewed offsets although more records arrive', async () => {
    const [topic, group] = ['orders', 'billing']
    await api.call('createTopic', { topic, partitionCount: 3 })
    const producer = new Producer(cluster.client())
    const send = () =>
      producer.send(
        topic,
        [0, 1, 2].map((partition) => ({ partition, value: Buffer.alloc(1) })),
      )
    await send()
    await api.call('resetOffsets', { group, topic, partitions: [1], to: 'earliest' })
    const shifted = await api.call('resetOffsets', { group, to: 'shift', value: '1', dryRun: true })
    assert.equal(shifted.partitions.length, 1)
    const { plan } = await api.call('resetOffsets', { group, to: 'latest', dryRun: true })
    await send()
    await api.call('resetOffsets', { group, to: 'latest', plan })
    const { partitions } = await api.call('group', { group })
    assert.deepEqual(
      partitions.map((one) => one.committedOffset),
      ['1', '1', '1'],
    )
    await assert.rejects(api.call('resetOffsets', { group, to: 'latest', plan }), OUTDATED)
  })

  it('produces to the previewed partition, or not at all', async () => {
    const topic = 'notes'
    await api.call('createTopic', { topic, partitionCount: 50 })
    const value = { encoding: 'text', data: 'note' } as const
    for (let round = 0; round < 6; round++) {
      const preview = await api.call('produce', { topic, record: { value }, dryRun: true })
      const { partition } = await api.call('produce', {
        topic,
        record: { value },
        plan: preview.plan,
      })
      assert.equal(partition, preview.partition)
      assert.ok(preview.command.includes(`--partition=${partition} `))
    }
    const record = { key: value, value }
    const { plan } = await api.call('produce', { topic, record, dryRun: true })
    await api.call('growTopic', { topic, partitionCount: 53 })
    await assert.rejects(api.call('produce', { topic, record, plan }), OUTDATED)
    await api.call('configureTopic', {
      topic,
      settings: [{ name: 'cleanup.policy', value: 'compact' }],
    })
    for (const dryRun of [true, false]) {
      await assert.rejects(api.call('produce', { topic, record: { value }, dryRun }), {
        code: 'INVALID_RECORD',
      })
    }
  })

  it('does not delete a topic that has been recreated', async () => {
    const topic = 'drafts'
    await api.call('createTopic', { topic })
    const { plan } = await api.call('deleteTopic', { topic, dryRun: true })
    await api.call('deleteTopic', { topic, plan })
    await api.call('createTopic', { topic })
    await assert.rejects(api.call('deleteTopic', { topic, plan }), OUTDATED)
  })
})
