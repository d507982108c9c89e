/** Nodes whose wall clocks are far off: what is kept for a time is kept for that time. */
import assert from 'node:assert/strict'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const MONTH_MS = 30 * 86_400_000
const GROUP = 'readers'
/** Looks often, so that a wrong clock does its harm within seconds. */
const OFTEN = {
  'log.retention.check.interval.ms': '500',
  'log.retention.ms': '60000',
  'offsets.retention.minutes': '2',
  'offsets.retention.check.interval.ms': '1000',
}

function story(
  name: string,
  nodes: number,
  play: (all: Operated) => Promise<void>,
  settings: Readonly<Record<string, string>> = {},
): void {
  it(name, async () => {
    await Operated.play(name, play, {
      nodes,
      voterIds: IDS.slice(0, nodes),
      settingsOf: () => ({ ...OFTEN, ...settings }),
    })
  })
}

describe('chaos-tests/sim: clocks', () => {
  for (const ahead of IDS) {
    story(`node ${ahead} is a month ahead: nothing expires before its time`, 3, async (all) => {
      await all.make('orders', IDS)
      const values = await all.write('orders', 5)
      await all.commit(GROUP, 'orders', 3)
      all.node(ahead).host.setClock(MONTH_MS)
      await all.cluster.sim.runFor(15_000)
      assert.deepEqual(await all.read('orders'), values)
      assert.equal(await all.committed(GROUP), 3)
      // Its clock is a month ahead from the start now, and it may be the first that leads.
      all.kill(...IDS)
      await all.start(...IDS)
      await all.cluster.sim.runFor(10_000)
      assert.deepEqual(await all.read('orders'), values)
      assert.equal(await all.committed(GROUP), 3)
      await all.cluster.sim.runFor(180_000)
      assert.deepEqual(await all.read('orders'), [], 'in its time it does')
      assert.equal(await all.committed(GROUP), undefined)
    })
  }

  story(
    'a leader is a month behind, and says when records were appended: they stay for their time',
    3,
    async (all) => {
      await all.make('orders', IDS)
      all.node(1).host.setClock(-MONTH_MS)
      const values = await all.write('orders', 5)
      assert.equal(all.partition('orders')!.leader, 1)
      await all.cluster.sim.runFor(15_000)
      assert.deepEqual(await all.read('orders'), values)
      await all.cluster.sim.runFor(180_000)
      assert.deepEqual(await all.read('orders'), [])
    },
    { 'log.message.timestamp.type': 'LogAppendTime' },
  )

  story(
    'the clock of the only node leaps by a month: everything has a day more',
    1,
    async (all) => {
      await all.make('orders', [1])
      const values = await all.write('orders', 5)
      all.node(1).host.setClock(MONTH_MS)
      await all.cluster.sim.runFor(10_000)
      assert.deepEqual(await all.read('orders'), values)
      await all.says(1, /^warn .*clock\.jumped/)
      all.kill(1)
      all.node(1).host.setClock(2 * MONTH_MS)
      await all.start(1)
      await all.cluster.sim.runFor(10_000)
      assert.deepEqual(await all.read('orders'), values)
    },
  )
})
