/** Tests that the HTTP API keeps the state of a stream application and its offsets together. */
import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { startApiCluster } from '../../http/testing/api-cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { app, string, topic } from '../../libraries/streams/app.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}

describe('the HTTP API', () => {
  it('neither rewinds a stream application, nor adds partitions to its input', async () => {
    const cluster = await startApiCluster(1, SETTINGS)
    await using _ = { [Symbol.asyncDispose]: () => cluster.stop() }
    const { api } = cluster.nodes[0]!
    const client = cluster.client()
    await api.call('createTopic', { topic: 'in', partitionCount: 1 })
    await new Producer(client).send('in', [{ key: Buffer.from('k'), value: Buffer.from('v') }])
    const shop = app('shop', (t) => ({
      counts: t.stream(topic('in', { key: string, value: string })).count('counts'),
    }))
    await using running = await shop.start({ brokers: client.options.bootstrap.join(), log() {} })
    await until('the record is counted', async () => (await running.stores.counts.get('k')) === 1)
    await running.close()
    for (const dryRun of [true, false]) {
      const rewind = api.call('resetOffsets', { group: 'shop', to: 'earliest', dryRun })
      await assert.rejects(rewind, { status: 400, message: /shop is a stream application/ })
      const grow = api.call('growTopic', { topic: 'in', partitionCount: 2, dryRun })
      await assert.rejects(grow, { status: 400, message: /keyBy/ })
    }
  })
})
