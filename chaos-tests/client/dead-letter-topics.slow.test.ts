import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { withCluster } from '../../cli/client/session.ts'
import { createTopic, readConfigs } from '../../libraries/client/admin/setup.ts'
import { type Client, connect, string, topic } from '../../libraries/client/client.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { app } from '../../libraries/streams/app.ts'
import { prepareTopics } from '../../libraries/streams/topics/topic-setup.ts'
import { startCluster } from '../../testing/cluster.ts'

const words = topic('words', { key: string, value: string })

const READERS = {
  async consumer(_: Cluster, client: Client, deadLetter: string) {
    const consumer = await client.consume(words, { group: deadLetter, deadLetter }, () => {})
    await consumer.close()
  },
  application: (cluster: Cluster, _: Client, deadLetter: string) =>
    prepareTopics(
      cluster,
      app('careful', (t) => t.stream(words, { deadLetter })),
    ),
}

describe('the retention of a dead-letter topic', () => {
  for (const [reader, start] of Object.entries(READERS)) {
    it(`is unlimited if the ${reader} creates it, and otherwise its owner's choice`, async () => {
      const settings = { 'log.retention.bytes': 1_000_000 }
      await using nodes = await startCluster({ nodes: 1, topics: ['words'], settings })
      await using client = await connect({ brokers: nodes.brokers })
      const shared = { bootstrap: nodes.bootstrap, output: 'text', timeout: '30000' }
      await withCluster(shared, async (cluster) => {
        const limitsOf = async (name: string) => {
          await start(cluster, client, name)
          const configs = await readConfigs(cluster, { topic: name })
          return ['retention.ms', 'retention.bytes'].map((one) => configs.get(one)!.value)
        }
        assert.deepEqual(await limitsOf('new'), ['-1', '-1'])
        await createTopic(cluster, 'own', 1, { 'retention.ms': '60000' })
        assert.deepEqual(await limitsOf('own'), ['60000', '1000000'])
      })
    })
  }

  it('is unlimited again after somebody has deleted the topic', async () => {
    await using nodes = await startCluster({ nodes: 1, topics: ['words'] })
    const letters: string[] = []
    const log = (line: string) => void (line.includes('was sent to') && letters.push(line))
    await using client = await connect({ brokers: nodes.brokers, log })
    const options = { group: 'readers', deadLetter: 'failed', attempts: 1 }
    await client.consume(words, options, () => Promise.reject(new Error('bad word')))
    for (const count of [1, 2]) {
      await client.send(words, { value: 'word' })
      await until('the letter is written', () => letters.length === count)
      const configs = await client.admin.describeConfigs({ topic: 'failed' })
      assert.equal(configs['retention.ms']!.value, '-1')
      await client.admin.deleteTopics(['failed'])
    }
  })
})
