/** Voters that were added to a running cluster and are not listed in any node's settings. */
import assert from 'node:assert/strict'
import { addVoter, quorumOf, removeVoter } from '../workloads/voter-changers.ts'
import { Operated } from './operated-cluster.ts'

const timeoutMs = 5000

describe('chaos-tests/sim: added voters', () => {
  it('find each other after a restart of all nodes', async () => {
    await Operated.play('added voters', async (all) => {
      await all.make('orders', [4, 5])
      const written = await all.write('orders', 3)
      const { observers, currentVoters } = await all.withClient(quorumOf)
      const how = { timeoutMs, ackWhenCommitted: true }
      for (const one of observers) await all.withClient((client) => addVoter(client, one, how))
      const leaderId = all.cluster.controller()!.id
      const removed = currentVoters.filter(({ replicaId }) => replicaId !== leaderId)
      for (const one of removed)
        await all.withClient((client) => removeVoter(client, one, timeoutMs))
      all.kill(1, 2, 3, 4, 5)
      await all.start(4, 5)
      assert.deepEqual(await all.read('orders'), written)
    })
  })
})
