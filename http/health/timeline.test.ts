import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { offsetCommit } from '../../kafka/api/08-offset-commit.ts'
import { deleteRecords } from '../../kafka/api/21-delete-records.ts'
import { offsetDelete } from '../../kafka/api/47-offset-delete.ts'
import { alterClientQuotas } from '../../kafka/api/49-alter-client-quotas.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { CoordinatorLink } from '../../libraries/client/coordinator.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startApiCluster } from '../testing/api-cluster.ts'
import { mergeSteps } from './timeline.ts'

describe('http/health/timeline', () => {
  it('ignores the late copy of a paused node, and fills the gap of a restarted one', () => {
    const step = (fromOffset: number, toOffset: number, atMs: number, event: string) => {
      return { fromOffset, toOffset, atMs, events: [event] }
    }
    const paused = [step(0, 5, 10, 'a'), step(5, 20, 90, 'b and c'), step(20, 30, 95, 'd')]
    const steady = [step(0, 5, 11, 'a'), step(5, 9, 20, 'b'), step(9, 20, 30, 'c')]
    const restarted = [step(12, 20, 29, 'c')]
    assert.deepEqual(mergeSteps([...restarted, ...paused, ...steady]), ['a', 'b', 'c', 'd'])
  })

  it('lists offset resets and deletions with their author, but no ordinary commit', async () => {
    const cluster = await startApiCluster(1, { 'offsets.topic.num.partitions': '1' })
    try {
      const { api } = cluster.nodes[0]!
      const client = cluster.client()
      await createTopic(client, 'orders', 1, {})
      const values = Array.from({ length: 9 }, () => ({ value: Buffer.alloc(1) }))
      await new Producer(client).send('orders', values)
      const link = new CoordinatorLink(client, 'billing')
      const commit = async (committedOffset: number) => {
        const partitions = [{ partitionIndex: 0, committedOffset, committedMetadata: '' }]
        const body = { groupId: 'billing', memberId: '', topics: [{ name: 'orders', partitions }] }
        const { topics } = await link.ask(offsetCommit, () => body, {
          timeoutMs: 20_000,
          newestVersion: 9,
        })
        return topics[0]!.partitions[0]!.errorCode === 0
      }
      for (const offset of [3, 5, 2]) await until('it is committed', () => commit(offset))
      await api.call('resetOffsets', { group: 'billing', to: 'latest', dryRun: true })
      await api.call('resetOffsets', { group: 'billing', to: 'latest' })
      const purge = (offset: number) => {
        const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset }] }]
        return client.request(1, deleteRecords, { topics, timeoutMs: 5000 })
      }
      await purge(99) // is rejected
      await purge(4)
      await api.call('deleteGroup', { group: 'billing' })
      await until('it is committed', () => commit(4))
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0 }] }]
      await client.request(1, offsetDelete, { groupId: 'billing', topics })
      await api.call('deleteTopic', { topic: 'orders' })
      const { events } = await api.call('timeline', { categories: ['admin'] })
      const lines = events
        .filter(({ subject }) => subject.topic === 'orders' || subject.group === 'billing')
        .map(({ event, details }) => [event, ...details.map(({ value }) => value)].join(', '))
      const by = (clientId: string) => `User:ANONYMOUS from 127.0.0.1 (${clientId})`
      assert.deepEqual(lines.toSorted(), [
        `group.deleted, ${by('odradek-console')}`,
        `group.offsets_deleted, ${by('test')}`,
        `group.offsets_reset, from 2 to 9, ${by('odradek-console')}`,
        `group.offsets_reset, from 5 to 2, ${by('test')}`,
        `topic.created, ${by('test')}`,
        `topic.deleted, ${by('odradek-console')}`,
        `topic.records_deleted, now starts at 4, ${by('test')}`,
      ])
    } finally {
      await cluster.stop()
    }
  })

  it('serves the routes of an ordinary node, which cannot inject faults', async () => {
    const cluster = await startApiCluster(1)
    try {
      const { api } = cluster.nodes[0]!
      await api.call('createTopic', { topic: 'orders', partitionCount: 2 })
      const names = async () =>
        (await api.call('timeline', { topic: 'orders' })).events.map(({ event }) => event)
      await until('the topic is on the timeline', async () => (await names()).length > 0)
      assert.deepEqual(await names(), ['topic.created'])
      const entity = [{ entityType: 'user', entityName: 'ann' }]
      const ops = [{ key: 'producer_byte_rate', value: 1000, remove: false }]
      const quota = { entries: [{ entity, ops }], validateOnly: false }
      await cluster.client().request(undefined, alterClientQuotas, quota)
      await until('the quota is on the timeline', async () => {
        const { events } = await api.call('timeline', { categories: ['admin'] })
        return events.some((one) => one.event === 'quota.changed' && one.summary.includes('ann'))
      })
      const { unknown } = await api.call('findings', {})
      assert.ok(unknown.some(({ kind }) => kind === 'stuck-consumer'))
      const fault = { node: 1, action: 'kill' } as const
      await assert.rejects(api.call('injectFault', fault), { code: 'FEATURE_DISABLED' })
    } finally {
      await cluster.stop()
    }
  })
})
