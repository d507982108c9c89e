/** Checks that retention, offset expiry and queues are unaffected by a wrong wall clock. */
import assert from 'node:assert/strict'
import { variants } from '../../../base/testing/test-run.ts'
import { playQueues, SimQueue } from '../share/sim-queue.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const HOUR_MS = 3_600_000
const MONTH_MS = 30 * 86_400_000
const GROUP = 'readers'
/** Short check intervals, so that a wrong clock would delete data within seconds. */
const FREQUENT_CHECKS = {
  'log.retention.check.interval.ms': '500',
  'log.retention.ms': '60000',
  'offsets.retention.minutes': '2',
  'offsets.retention.check.interval.ms': '1000',
}

function scenario(
  name: string,
  nodes: number,
  play: (all: Operated) => Promise<void>,
  settings: Readonly<Record<string, string>> = {},
): void {
  it(name, async () => {
    await Operated.play(name, play, {
      nodes,
      voterIds: IDS.slice(0, nodes),
      settingsOf: () => ({ ...FREQUENT_CHECKS, ...settings }),
    })
  })
}

describe('chaos-tests/sim: clocks', () => {
  for (const ahead of variants(IDS)) {
    scenario(`node ${ahead} is a month ahead: nothing expires early`, 3, async (all) => {
      await all.make('orders', IDS)
      const values = await all.write('orders', 5)
      await all.commit(GROUP, 'orders', 3)
      all.node(ahead).host.setClock(MONTH_MS)
      await all.cluster.sim.runFor(15_000)
      assert.deepEqual(await all.read('orders'), values)
      assert.equal(await all.committed(GROUP), 3)
      // The node now starts with its clock a month ahead, and may become the first leader.
      all.kill(...IDS)
      await all.start(...IDS)
      await all.cluster.sim.runFor(10_000)
      assert.deepEqual(await all.read('orders'), values)
      assert.equal(await all.committed(GROUP), 3)
      await all.cluster.sim.runFor(180_000)
      assert.deepEqual(await all.read('orders'), [], 'the records expire on time')
      assert.equal(await all.committed(GROUP), undefined)
    })
  }

  scenario(
    'records stamped by a leader whose clock is a month behind do not expire early',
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

  scenario(
    'records survive when the clock of the only node jumps ahead by a month',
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

  for (const timestamps of ['CreateTime', 'LogAppendTime']) {
    for (const sequel of ['nothing', 'records', 'a restart']) {
      const play = async (all: Operated) => {
        const { sim } = all.cluster
        await all.make('orders', [1])
        await all.write('orders', 5)
        all.node(1).host.setClock(12 * MONTH_MS)
        await sim.runFor(2000)
        const values = await all.write('orders', 5)
        await sim.runFor(10_000)
        all.node(1).host.setClock(0)
        await sim.runFor(5000)
        if (sequel === 'records') values.push(...(await all.write('orders', 5)))
        if (sequel === 'a restart') {
          all.kill(1)
          await all.start(1)
        }
        await sim.runFor(20_000)
        assert.deepEqual((await all.read('orders')).slice(-values.length), values)
        await sim.runFor(70_000)
        assert.deepEqual(await all.read('orders'), [])
      }
      const name = `records expire after the clock was a year ahead (${timestamps}, ${sequel})`
      scenario(name, 1, play, { 'log.message.timestamp.type': timestamps })
    }
  }

  scenario('records survive when the clock of the only node was a year behind', 1, async (all) => {
    await all.make('orders', [1])
    const values = await all.write('orders', 5)
    await all.cluster.sim.runFor(5000)
    all.node(1).host.setClock(-12 * MONTH_MS)
    await all.cluster.sim.runFor(12_000)
    all.node(1).host.setClock(0)
    await all.cluster.sim.runFor(5000)
    assert.deepEqual(await all.read('orders'), values)
    // Expiry takes the correction for a jump, and accepts it only after a day.
    const { member, partitions } = all.node(1).running!
    const acceptedMs = member.mesh.time.medianMs()
    assert.equal(partitions.find('orders', 0)!.log.retention.expiredOffset(acceptedMs, 'total'), 0)
  })

  scenario(
    'the wait after a clock jump continues through a restart',
    1,
    async (all) => {
      await all.cluster.sim.runFor(10_000)
      for (const run of [1, 2]) {
        all.kill(1)
        all.node(1).host.setClock(run * MONTH_MS)
        await all.start(1)
        await all.cluster.sim.runFor(HOUR_MS / 5)
      }
      const { sizeMs, waitedMs } = all.node(1).running!.member.mesh.time.jump
      assert.equal(Math.round(sizeMs / HOUR_MS), MONTH_MS / HOUR_MS)
      assert.ok(waitedMs > HOUR_MS / 3, `waited ${waitedMs} ms`)
    },
    { 'log.retention.check.interval.ms': '300000' },
  )

  for (const nodes of [1, 3]) {
    const outcome = nodes === 1 ? 'follows the only clock' : "ignores its leader's clock"
    it(`a queue ${outcome} when it jumps ahead by two hours`, () => {
      const play = async (all: Operated) => {
        const queue = await SimQueue.open(all)
        const jobs: string[] = []
        await queue.work({}, (job) => void jobs.push(job))
        await all.ask(queue.add('later', { delay: HOUR_MS }))
        await all.ask(queue.adder.schedule('tick', { everyMs: 2000 }, { value: Buffer.from('t') }))
        const { host } = all.node(all.partition('jobs')!.leader)
        host.setClock(2 * HOUR_MS)
        await all.runFor(8000)
        assert.equal(jobs.includes('later'), nodes === 1)
        if (nodes > 1) host.setClock(0)
        jobs.length = 0
        await all.runFor(6500)
        assert.ok(jobs.length >= 3, `${jobs.length} ticks`)
      }
      return playQueues('clock', play, { nodes })
    })
  }
})
