import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { alterClientQuotas } from '../../kafka/api/49-alter-client-quotas.ts'
import { startApiCluster } from '../testing/api-cluster.ts'
import { mergeSteps } from './timeline.ts'

describe('http/diagnosis/timeline', () => {
  it('ignores the late copy of a paused node, and fills the gap of a restarted one', () => {
    const step = (fromOffset: number, toOffset: number, atMs: number, event: string) => {
      return { fromOffset, toOffset, atMs, events: [event] }
    }
    const paused = [step(0, 5, 10, 'a'), step(5, 20, 90, 'b and c'), step(20, 30, 95, 'd')]
    const steady = [step(0, 5, 11, 'a'), step(5, 9, 20, 'b'), step(9, 20, 30, 'c')]
    const restarted = [step(12, 20, 29, 'c')]
    assert.deepEqual(mergeSteps([...restarted, ...paused, ...steady]), ['a', 'b', 'c', 'd'])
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
