/** Partitions that are reassigned under load leave no data on their former nodes. */
import assert from 'node:assert/strict'
import { Producer } from '../../../libraries/client/producer.ts'
import { Operated } from './operated-cluster.ts'

const PLACES = [[4, 5], [1, 2, 3], [3, 5], [2], [5, 1, 4], [3, 2]]

describe('chaos-tests/sim: reassignments under load', () => {
  it('leave no log behind, either open or quarantined', async () => {
    await Operated.play('moves under load', async (all) => {
      await all.make('orders', [1, 2])
      const client = all.connect()
      const producer = new Producer(client)
      let isOver = false
      const write = async () => {
        for (let count = 0; ; count += 2) {
          if (isOver) return count
          const records = [{ value: Buffer.from(`${count}`), partition: 0 }]
          await Promise.all([producer.send('orders', records), producer.send('orders', records)])
        }
      }
      const writing = write()
      for (const replicas of PLACES) await all.moved('orders', replicas)
      isOver = true
      const count = await all.ask(writing)
      await all.ask(client.close())
      await all.cluster.sim.runFor(1000)
      const logs = [1, 2, 3, 4, 5].map((id) => all.logs(id).join())
      assert.deepEqual(logs, ['', 'orders-0', 'orders-0', '', ''])
      assert.equal((await all.read('orders')).length, count)
    })
  })

  it('remove no replica while the target node is unreachable but not yet fenced', async () => {
    await Operated.play('move to a silent node', async (all) => {
      await all.make('orders', [4, 5])
      const written = await all.write('orders', 3)
      for (const other of ['n1', 'n2', 'n3', 'n4']) all.cluster.sim.links.cut('n5', other)
      await all.move('orders', [5])
      assert.deepEqual(all.partition('orders')!.removingReplicas, [4])
      all.wipe(5)
      all.cluster.sim.links.healAll()
      await all.start(5)
      await all.until(
        'the reassignment has completed',
        () => all.partition('orders')!.replicas.length === 1,
      )
      assert.deepEqual(await all.read('orders'), written)
    })
  })
})
