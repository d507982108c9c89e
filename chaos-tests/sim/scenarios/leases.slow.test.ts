/** A broker's lease must end before the controller fences the broker (decision 4). */
import assert from 'node:assert/strict'
import { block } from '../faults/link-graphs.ts'
import { hostsOf } from '../observers/in-sync.ts'
import { LeaseWatch, leaseLeftMs } from '../observers/leases.ts'
import { awaitReturns } from '../observers/returns.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const KAFKA_DEFAULTS = {
  'broker.session.timeout.ms': '9000',
  'broker.heartbeat.interval.ms': '2000',
}

function isolate(all: Operated, id: number): void {
  for (const other of IDS) if (other !== id) all.cluster.sim.links.cut(`n${id}`, `n${other}`)
}

async function expectFencedAfterLease(all: Operated, id: number, limitMs: number): Promise<void> {
  const isFenced = () => all.image?.brokers.get(id)?.isFenced === true
  await all.until(`node ${id} is fenced`, isFenced, limitMs)
  assert.ok(leaseLeftMs(all.node(id)) <= 0, `${leaseLeftMs(all.node(id))} ms of the lease are left`)
}

/** Node 1 is the controller, and the nodes in `longIds` have Kafka's long sessions. */
function scenario(name: string, longIds: number[], play: (all: Operated) => Promise<void>): void {
  const settingsOf = (id: number) => (longIds.includes(id) ? KAFKA_DEFAULTS : {})
  const run = async (all: Operated) => {
    if (all.cluster.controller()!.id !== 1) await all.giveControl(1)
    await all.runFor(10_000)
    await play(all)
  }
  it(name, () => Operated.play(name, run, { nodes: 3, isEven: true, settingsOf }))
}

describe('chaos-tests/sim: leases', () => {
  scenario("a lease is no longer than the controller's session timeout", [3], async (all) => {
    for (let i = 0; i < 50; i++) {
      await all.runFor(100)
      assert.ok(leaseLeftMs(all.node(3)) > 0 && !all.image!.brokers.get(3)!.isFenced)
    }
    isolate(all, 3)
    await expectFencedAfterLease(all, 3, 1500)
  })

  scenario('a controller with rare heartbeats keeps its own lease', IDS, async (all) => {
    for (let i = 0; i < 30; i++) {
      await all.runFor(100)
      assert.ok(leaseLeftMs(all.node(1)) > 0)
    }
  })

  scenario('a controller honours the longer leases of its predecessor', [1, 3], async (all) => {
    isolate(all, 3)
    await all.giveControl(2)
    await expectFencedAfterLease(all, 3, 9500)
  })

  scenario('a partition leader waits for the longer lease of another', [1, 3], async (all) => {
    await all.make('orders', [3, 2])
    await all.write('orders', 1)
    isolate(all, 3)
    await all.moved('orders', [2])
    await all.runFor(100)
    const replica = all.node(2).running!.partitions.find('orders', 0)!
    await all.until('the high watermark may advance', () => !replica.watermarkDelay.isOn)
    assert.ok(leaseLeftMs(all.node(3)) <= 0, `${leaseLeftMs(all.node(3))} ms of the lease are left`)
  })

  scenario("a delayed timeout-now does not cut the controller's lease short", [], async (all) => {
    const { quorum, identity, member } = all.node(3).running!
    all.cluster.sim.links.cut('n1', 'n3')
    await all.runFor(950)
    isolate(all, 1)
    const { directoryId } = member.self
    const head = { from: 1, to: 3, term: quorum.leaderEpoch, directoryId }
    quorum.receive(1, { type: 'timeout-now', ...head }, identity.clusterId, '')
    await all.until('node 3 is elected', () => all.cluster.controller()?.id === 3, 100)
    await expectFencedAfterLease(all, 1, 3000)
  })

  scenario('the checker excuses only a lease from behind a firewall', [], async (all) => {
    await all.make('orders', [3, 2])
    const watch = new LeaseWatch(all.cluster)
    const directions = [1, 2].flatMap((id) => [[id, 3] as const, [3, id] as const])
    const unblock = block(all.cluster, directions, 'tcp reset')
    all.node(3).host.freeze()
    await all.moved('orders', [2])
    await all.runFor(100)
    watch.sample(hostsOf(all.cluster))
    unblock()
    assert.ok(leaseLeftMs(all.node(3)) > 0, 'the frozen node has not given up its lease')
    watch.sample(hostsOf(all.cluster))
    assert.equal(watch.violations.length, 0)
    all.node(3).running!.member.session.lease.isEndless = true
    watch.sample(hostsOf(all.cluster))
    assert.equal(watch.violations[0]?.checker, 'two-leases')
    all.kill(3)
  })

  scenario('the checkers report a node that stays away and keeps its lease', [], async (all) => {
    await all.make('orders', [3, 2])
    isolate(all, 3)
    await all.runFor(3000)
    const watch = new LeaseWatch(all.cluster)
    watch.sample(hostsOf(all.cluster))
    all.node(3).running!.member.session.lease.isEndless = true
    watch.sample(hostsOf(all.cluster))
    const violations = [...watch.violations, ...(await awaitReturns(all.cluster))]
    assert.deepEqual(
      violations.map(({ checker }) => checker),
      ['two-leases', 'no-return'],
    )
  })
})
