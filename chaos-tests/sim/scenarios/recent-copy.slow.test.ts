/** A node is restored from a copy that is too recent to be detected, and is the first to return. */
import assert from 'node:assert/strict'
import { LAST_RUN } from '../../../storage/log/files/checkpoints.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'
import { Operated } from './operated-cluster.ts'

const [LAGGING, RESTORED, COMPLETE] = [3, 4, 5]

const ENDS: Readonly<Record<string, (all: Operated) => void | Promise<void>>> = {
  'keeps running': () => {},
  'is killed': (all) => all.kill(RESTORED),
  'restarts cleanly': (all) => all.cluster.stop(all.node(RESTORED)),
  'then fails to start once': async (all) => {
    const { disk } = all.node(RESTORED).host
    all.kill(RESTORED)
    // This file is written after the logs have been recovered.
    disk.fault = (operation, path) =>
      operation === 'write' && path.includes(LAST_RUN) ? 'EIO' : undefined
    all.boot(RESTORED)
    await all.until('the start has failed', () => all.cluster.crashes.length > 0)
    all.cluster.crashes.length = 0
    disk.fault = () => undefined
  },
}

describe('chaos-tests/sim: a recent copy', () => {
  for (const [name, end] of Object.entries(ENDS)) {
    it(`loses no record if its node leads beside a lagging follower and ${name}`, async () => {
      await Operated.play(name, async (all) => {
        const { sim } = all.cluster
        const { host } = all.node(RESTORED)
        await all.make('orders', [RESTORED, COMPLETE, LAGGING], 2)
        const first = await all.write('orders', 5)
        const copy = host.copy(DATA_DIRECTORY)
        all.kill(LAGGING)
        const second = await all.write('orders', 5)
        all.kill(COMPLETE, RESTORED)
        await all.until('there is no leader', () => all.partition('orders')?.leader === -1)
        host.replace(DATA_DIRECTORY, copy)
        // A controlled shutdown would wait for a successor, and so outlast the leader's wait.
        all.node(RESTORED).settings = { 'controlled.shutdown.enable': 'false' }
        await all.start(RESTORED, LAGGING)
        assert.equal(all.partition('orders')?.leader, RESTORED, 'the copy was not detected')
        await sim.runFor(500)
        await end(all)
        await sim.runFor(500)
        await all.start(RESTORED)
        await sim.runFor(1000)
        assert.deepEqual(all.partition('orders')?.eligibleLeaderReplicas, [COMPLETE])
        await all.start(COMPLETE)
        const third = await all.write('orders', 1)
        assert.deepEqual(await all.read('orders'), [...first, ...second, ...third])
      })
    })
  }
})

describe('chaos-tests/sim: a recent copy that cannot reach the complete replica', () => {
  for (const replicas of [[RESTORED], [RESTORED, LAGGING]]) {
    it(`leaves the missing records in quarantine after a reassignment to ${replicas}`, async () => {
      await Operated.play(`${replicas}`, async (all) => {
        const { links } = all.cluster.sim
        const { host } = all.node(RESTORED)
        await all.make('orders', [RESTORED, COMPLETE, LAGGING], 2)
        await all.write('orders', 5)
        const copy = host.copy(DATA_DIRECTORY)
        all.kill(LAGGING)
        await all.write('orders', 5)
        all.kill(COMPLETE, RESTORED)
        await all.until('there is no leader', () => all.partition('orders')?.leader === -1)
        host.replace(DATA_DIRECTORY, copy)
        links.cut(`n${RESTORED}`, `n${COMPLETE}`)
        await all.start(RESTORED, LAGGING)
        await all.start(COMPLETE)
        await all.moved('orders', replicas)
        await all.write('orders', 1)
        links.healAll()
        await all.until('it is quarantined', () => all.logs(COMPLETE).includes('orders-0-stray'))
      })
    })
  }
})
