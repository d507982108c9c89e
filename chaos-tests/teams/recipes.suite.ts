/** The properties files of the manual keep the guarantees when a node loses its disk. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { string, topic } from '../../libraries/client/client.ts'
import { blockOf, GuideCluster } from './guide-cluster.ts'

describe('teams/recipes', function () {
  this.timeout('4m')

  for (const page of ['docs/operate/deploy.md', 'docs/operate/security.md']) {
    it(`${page} survives the loss of a disk`, async () => {
      await using nodes = new GuideCluster(blockOf(page, 'controller.quorum.voters'))
      await nodes.start()
      await using client = await nodes.connect('admin')
      const orders = topic('orders', { key: string, value: string })
      await client.admin.createTopics([orders], { partitions: 12 })
      const records = Array.from({ length: 12 }, (_, partition) => ({ partition, value: 'x' }))
      await client.send(orders, records)
      await nodes.kill(2)
      rmSync(join(nodes.directory, 'data-2'), { recursive: true })
      assert.match((await nodes.run('admin', 'cluster health')).output, /nodes: node 2\b/)
      await client.send(orders, records)
      nodes.launch(2)
      const health = await nodes.admin('cluster health --exit-when-healthy')
      assert.match(health, /^healthy$/m)
      assert.doesNotMatch(health + (await nodes.admin('cluster health')), /uneven-placement/)
      let count = 0
      for await (const _ of client.read(orders, { until: 'latest' })) count++
      assert.equal(count, 24)
      await client.admin.createTopics(['single'], { replicationFactor: 1 })
      assert.match(await nodes.admin('cluster health'), /one replica can lose records/)
      assert.match(await nodes.admin('cluster health -o json'), /"resource": "topics"/)
    })
  }
})
