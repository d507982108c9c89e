import assert from 'node:assert/strict'
import { createTopic } from '../../../libraries/client/admin/setup.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { startCluster } from '../../../testing/cluster.ts'
import { withCluster } from '../../client/session.ts'
import { deletionsBy } from './deletion-preview.ts'

describe('cli/commands/topics/deletion-preview', () => {
  it('counts what a new or an inherited limit would delete', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const shared = { bootstrap: nodes.bootstrap, output: 'text', timeout: '30000' }
    await withCluster(shared, async (cluster) => {
      await createTopic(cluster, 't', 2, { 'retention.ms': '-1' })
      const records = [9, 8, 2, 0].map((days) => {
        const timestampMs = cluster.clock.nowMs() - days * 86_400_000
        return { value: Buffer.from('v'), partition: 0, timestampMs }
      })
      await new Producer(cluster).send('t', records)
      const preview = async (name: string, value: string | null) =>
        (await deletionsBy(cluster, [{ name: 't', settings: { [name]: value } }], 30_000)).get(
          't',
        ) ?? ''
      assert.match(await preview('retention.ms', '86400000'), / 3 records/)
      assert.match(await preview('retention.ms', null), / 2 records/)
      assert.match(await preview('retention.bytes', '1'), /\d bytes/)
      assert.match(await preview('cleanup.policy', 'compact'), /Compaction/)
      assert.equal(await preview('retention.ms', '8640000000'), '')
    })
  })
})
