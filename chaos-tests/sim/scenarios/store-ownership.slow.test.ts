/** The two basic rules of the claim on the object store. store-copies.suite.ts has more cases. */
import assert from 'node:assert/strict'
import { claimStore } from '../../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { BackedUp } from './backed-up-cluster.ts'

const CONTESTED = 'object-store-contested'
const CHECK_INTERVAL = 'log.retention.check.interval.ms'
const DELETE_DELAY = 'remote.log.delete.delay.ms'
/** Longer than the quiet period of a new controller and two sweeps. */
const SWEPT_MS = 7000

const claim = ({ all }: BackedUp) => all.withClient((client) => claimStore(remoteRequests(client)))

describe('chaos-tests/sim/scenarios/store-ownership', () => {
  it('stops a fresh clone that claims the store, because the original renews its claim', () =>
    BackedUp.play(
      'fresh clone',
      async (one) => {
        await one.create('tiered')
        await one.send('tiered', 'a')
        await one.untilOnlyTiered()
        const overrides = { [CHECK_INTERVAL]: '1000', [DELETE_DELAY]: '1000' }
        const clone = await one.twin('clone', overrides)()
        await clone.wait(clone.admin.deleteTopics(['tiered']))
        await one.runFor(SWEPT_MS)
        await claim(clone)
        // The clone's quiet period is three of the original's intervals.
        await one.runFor(10 * SWEPT_MS)
        assert.deepEqual(clone.findings, [CONTESTED])
        assert.deepEqual(await one.values('tiered'), ['a'])
      },
      // A sweep of the original would erase the clone's marks on the objects.
      { [CHECK_INTERVAL]: '10000', [DELETE_DELAY]: '600000' },
    ))

  it('deletes no local record until all nodes see the same store', () => {
    let rootOf = (id: number) => `store-${id}`
    return BackedUp.play(
      'local directories',
      async (one) => {
        const { all } = one
        await one.create('tiered')
        await one.send('tiered', 'a')
        const { id } = all.cluster.controller()!
        all.kill(id)
        await one.runFor(3000)
        await all.start(id)
        await all.until('health reports it', () =>
          one.findings.includes('object-store-unavailable'),
        )
        await assert.rejects(one.wait(one.admin.createBackup()), /store/)
        assert.deepEqual(
          one.replicas('tiered').map((it) => it.logStartOffset),
          [0, 0, 0],
        )
        rootOf = () => 'store'
        all.kill(1, 2, 3)
        await all.start(1, 2, 3)
        await one.untilOnlyTiered()
        assert.deepEqual(await one.values('tiered'), ['a'])
      },
      (id) => ({ 'rsm.config.storage.root': rootOf(id) }),
    )
  })
})
