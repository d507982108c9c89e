/** Recovery from stale metadata after a majority of the voters have lost their disks. */

import assert from 'node:assert/strict'
import { electLeaders, UNCLEAN_ELECTION } from '../../../base/wire/messages/43-elect-leaders.ts'
import { unregisterBroker } from '../../../base/wire/messages/64-unregister-broker.ts'
import { healthOf } from '../../../cli/commands/cluster/cluster.ts'
import { PEER_PORT } from '../runner/cluster.ts'
import { Operated, type OperatedOptions } from './operated-cluster.ts'

function scenario(
  name: string,
  play: (operated: Operated) => Promise<void>,
  options?: OperatedOptions,
): void {
  it(name, async () => {
    await Operated.play(name, play, options)
  })
}

describe('chaos-tests/sim: recovery from the loss of a majority', () => {
  for (const id of [1, 2, 3]) {
    scenario(
      `a working quorum survives a recovery on node ${id}, which was cut off`,
      async (all) => {
        const [side, others] = [[id, 5], [1, 2, 3, 4].filter((other) => other !== id)]
        const { crashes, sim } = all.cluster
        for (const one of side) for (const other of others) sim.links.cut(`n${one}`, `n${other}`)
        all.kill(...side)
        await sim.runFor(5000)
        await all.make('orders', others)
        const values = await all.write('orders', 5)
        await all.recover(id)
        all.boot(...side)
        await sim.runFor(15_000)
        const { problems } = await all.withClient(healthOf)
        assert.match(problems[0]!, /separate quorums/)
        sim.links.healAll()
        const stopped = () => [...new Set(crashes.map(({ node }) => node))].sort()
        await all.until('the recovered nodes stop', () => stopped().length === 2)
        // The verdict holds although the recovered node starts before the majority does.
        all.kill(1, 2, 3, 4, 5)
        for (const one of [id, ...others]) {
          all.boot(one)
          await sim.runFor(3000)
        }
        assert.deepEqual(stopped(), side)
        for (const { error } of crashes.splice(0)) assert.match(String(error), /quorum still works/)
        all.wipe(...side)
        await all.start(...side)
        assert.equal(all.image!.recoveryId, undefined)
        assert.deepEqual(await all.read('orders'), values)
      },
    )
  }

  scenario('a broker keeps the only copy, although stale metadata omits it', async (all) => {
    await all.make('orders', [1, 2])
    const values = await all.write('orders', 5)
    all.kill(1)
    await all.until('1 is out of sync', () => all.partition('orders')?.isr.join() === '2')
    await all.moved('orders', [4])
    values.push(...(await all.write('orders', 5)))
    all.kill(2, 3, 4, 5)
    all.wipe(2, 3)
    const { awaitedIds } = await all.recover(1)
    assert.deepEqual(awaitedIds, [4, 5])
    await all.start(1, 4, 5)
    assert.deepEqual(await all.read('orders'), values)
    values.push(...(await all.write('orders', 5)))
    assert.deepEqual(await all.read('orders'), values)
    // The replicas that the stale metadata lists copy the partition from node 4. After that, node 4
    // deletes its copy.
    assert.deepEqual(all.partition('orders')?.replicas, [1, 2, 4])
    await all.start(2, 3)
    await all.until(
      'nodes 1 and 2 are the replicas',
      () => all.partition('orders')?.replicas.join() === '1,2',
    )
    await all.until('it is gone from 4', () => all.logs(4).length === 0)
    assert.deepEqual(await all.read('orders'), values)
  })

  scenario(
    'a replica that had left the ISR does not lead, although stale metadata lists it',
    async (all) => {
      await all.make('orders', [1, 4, 5])
      const values = await all.write('orders', 5)
      // From here on node 4 leads, and it keeps its leader epoch when node 1 is killed again.
      all.kill(1)
      await all.until('4 leads', () => all.partition('orders')?.leader === 4)
      await all.start(1)
      await all.until('1 is in sync', () => all.partition('orders')?.isr.length === 3)
      values.push(...(await all.write('orders', 5)))
      all.kill(1)
      values.push(...(await all.write('orders', 5)))
      all.kill(2, 3, 4, 5)
      all.wipe(2, 3)
      await all.recover(1)
      await all.start(1)
      await all.says(1, /^warn .*controller\.election_waiting.*"nodes":"4, 5"/)
      assert.equal(all.partition('orders')?.leader, -1)
      await all.start(4, 5)
      assert.deepEqual(await all.read('orders'), values)
      await all.until('all are in sync', () => all.partition('orders')?.isr.length === 3)
    },
  )

  scenario('the replica with the newest records leads, even if it restarts', async (all) => {
    await all.make('orders', [1, 4])
    const values = await all.write('orders', 5)
    all.kill(1)
    values.push(...(await all.write('orders', 5)))
    all.kill(2, 3, 4, 5)
    all.wipe(2, 3)
    await all.recover(1)
    await all.start(1, 4, 5)
    // Node 4 has reported its logs, and the controller is still waiting for the other brokers.
    await all.cluster.sim.runFor(2000)
    all.kill(4)
    await all.cluster.sim.runFor(20_000)
    assert.equal(all.partition('orders')?.leader, -1)
    await all.start(4)
    assert.deepEqual(await all.read('orders'), values)
  })

  scenario('no producer ID is issued twice', async (all) => {
    all.kill(1)
    const before = await all.newProducerId()
    all.kill(2, 3, 4, 5)
    all.wipe(2, 3)
    await all.recover(1)
    await all.start(1, 4, 5)
    assert.ok((await all.newProducerId()) > before)
  })

  scenario('an unclean election proceeds without a broker that never returns', async (all) => {
    await all.make('orders', [1, 4])
    const values = await all.write('orders', 5)
    all.kill(1, 2, 3, 4, 5)
    all.wipe(2, 3)
    await all.recover(1)
    await all.start(1, 5)
    await all.says(1, /^warn .*controller\.election_waiting.*"nodes":"4"/)
    await all.withClient((client) => {
      const topicPartitions = [{ topic: 'orders', partitions: [0] }]
      const request = { electionType: UNCLEAN_ELECTION, topicPartitions, timeoutMs: 5000 }
      return client.request(undefined, electLeaders, request)
    })
    assert.deepEqual(await all.read('orders'), values)
  })

  scenario(
    'a second surviving voter with newer metadata follows, and keeps its records',
    async (all) => {
      await all.make('orders', [1, 2])
      const values = await all.write('orders', 5)
      all.kill(1)
      values.push(...(await all.write('orders', 5)))
      await all.make('later', [2, 3])
      await all.write('later', 3)
      all.kill(2, 3, 4, 5)
      all.wipe(3, 4, 5)
      assert.deepEqual((await all.recover(1, [3, 4, 5])).awaitedIds, [2])
      await all.start(1, 2)
      assert.deepEqual(await all.read('orders'), values)
      assert.deepEqual(all.logs(2), ['later-0-stray', 'orders-0'])
      // The nodes with empty disks rejoin as brokers and can take replicas.
      await all.start(3, 4, 5)
      await all.moved('orders', [3, 4])
      assert.deepEqual(await all.read('orders'), values)
    },
    { voterIds: [1, 2, 3, 4, 5] },
  )

  scenario('a broker that never voted takes over when all voters lose their disks', async (all) => {
    await all.make('orders', [1, 4])
    const values = await all.write('orders', 5)
    all.kill(1, 2, 3, 4, 5)
    all.wipe(1, 2, 3)
    await all.recover(4, [1, 2, 3])
    const voters = { 'controller.quorum.voters': `4@n4:${PEER_PORT}` }
    all.node(4).settings = { ...voters, 'process.roles': 'broker,controller' }
    all.node(5).settings = voters
    await all.start(4, 5)
    assert.deepEqual(await all.read('orders'), values)
  })

  scenario('brokers that ran throughout the recovery keep serving', async (all) => {
    await all.make('orders', [4, 5])
    const values = await all.write('orders', 5)
    all.kill(1)
    await all.make('later', [4, 5])
    await all.write('later', 3)
    values.push(...(await all.write('orders', 5)))
    all.kill(2, 3)
    all.wipe(2, 3)
    await all.recover(1)
    await all.start(1, 4, 5)
    assert.deepEqual(await all.read('orders'), values)
    assert.deepEqual(all.logs(5), ['later-0-stray', 'orders-0'])
    values.push(...(await all.write('orders', 5)))
    assert.deepEqual(await all.read('orders'), values)
  })

  scenario(
    'the controller also waits for brokers that are not in the stale metadata',
    async (all) => {
      await all.make('orders', [1, 2])
      const values = await all.write('orders', 5)
      all.kill(1)
      await all.start(4, 5)
      await all.moved('orders', [4, 5])
      values.push(...(await all.write('orders', 5)))
      all.kill(2, 3, 4, 5)
      all.wipe(2, 3)
      assert.deepEqual((await all.recover(1)).awaitedIds, [])
      all.boot(1)
      await all.cluster.sim.runFor(3000)
      await all.start(4, 5)
      assert.deepEqual(await all.read('orders'), values)
    },
    { startIds: [1, 2, 3] },
  )

  scenario(
    'a second recovery supersedes a first that its metadata does not record',
    async (all) => {
      await all.make('orders', [4, 1])
      const values = await all.write('orders', 5)
      all.kill(1, 2, 3, 4, 5)
      all.wipe(2, 3)
      await all.recover(1)
      all.boot(1, 4)
      await all.cluster.sim.runFor(3000)
      await all.withClient((client) => client.request(undefined, unregisterBroker, { brokerId: 5 }))
      await all.until(
        'the partition has a leader',
        () => (all.partition('orders')?.leader ?? -1) > 0,
      )
      values.push(...(await all.write('orders', 5)))
      all.kill(1, 4)
      all.wipe(1)
      const voters = { 'controller.quorum.voters': `5@n5:${PEER_PORT}` }
      all.node(5).settings = { ...voters, 'process.roles': 'broker,controller' }
      all.node(4).settings = voters
      await all.recover(5, [1, 2, 3])
      await all.start(4, 5)
      assert.deepEqual(await all.read('orders'), values)
      values.push(...(await all.write('orders', 5)))
      assert.deepEqual(await all.read('orders'), values)
    },
  )
})
