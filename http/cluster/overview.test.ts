import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startApiCluster } from '../testing/api-cluster.ts'

describe('http/cluster/overview', () => {
  it('lists the busiest partitions, and counts all of them', async () => {
    const cluster = await startApiCluster(1, {})
    try {
      const { api } = cluster.nodes[0]!
      await api.call('createTopic', { topic: 't', partitionCount: 30 })
      const producer = new Producer(cluster.client())
      const records = [3, 27].map((partition) => ({ value: Buffer.from('value'), partition }))
      const overview = (partitionsMax: number) => api.call('overview', { partitionsMax })
      await until('the rates are known', async () => {
        await producer.send('t', records)
        return (await overview(2)).partitions.every(({ recordsPerSecond }) => recordsPerSecond! > 0)
      })
      const { partitions, counts, nodes } = await overview(3)
      assert.deepEqual(
        partitions.map(({ partition, recordsPerSecond }) => [partition, recordsPerSecond === 0]),
        [
          [0, true],
          [3, false],
          [27, false],
        ],
      )
      assert.deepEqual([counts.partitions, nodes[0]!.leaders], [30, 30])
    } finally {
      await cluster.stop()
    }
  })
})
