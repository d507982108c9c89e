/** Tests that a planned handover loses no acks=1 record, and delays nothing for long. */
import assert from 'node:assert/strict'
import { SEED, shortOrLong } from '../../../base/testing/test-run.ts'
import { withRepairs } from '../../../kafka/metadata/brokers/broker-states.ts'
import { demotionRecords } from '../../../kafka/metadata/image/demoted-nodes.ts'
import {
  DEMOTED_WAIT_MS,
  HANDOVER_WAIT_MS,
} from '../../../kafka/metadata/partitions/planned-handovers.ts'
import {
  CHANGES,
  elect,
  playHandover,
  setLatencies,
  TOPIC,
  timeoutCount,
  Writer,
} from './handover-cases.ts'
import { Operated } from './operated-cluster.ts'

/** Node 1 leads, node 2 is its first follower and 20 ms away, and node 3 is the controller. */
function scenario(name: string, play: (all: Operated, writer: Writer) => Promise<void>): void {
  const begin = async (all: Operated) => {
    await all.make(TOPIC, [1, 2, 3], 2)
    if (all.cluster.controller()!.id !== 3) await all.giveControl(3)
    setLatencies(all, (a, b) => (a === 1 && b === 2 ? 20_000 : 200))
    const writer = new Writer(all)
    await all.runFor(500)
    await play(all, writer)
  }
  const settingsOf = () => ({ 'broker.slow.threshold.ms': '0' })
  it(name, () => Operated.play(name, begin, { nodes: 4, isEven: true, settingsOf }))
}

const untilLeader = (all: Operated, id: number, limitMs: number, topic = TOPIC) =>
  all.until(`node ${id} leads`, () => all.partition(topic)?.leader === id, limitMs)

describe('chaos-tests/sim/scenarios/handovers', () => {
  for (const name of Object.keys(CHANGES)) {
    it(`loses no record in ${name}`, async () => {
      for (let i = 0; i < shortOrLong(4, 10); i++) await playHandover(name, 100 * SEED + i)
    })
  }

  scenario('does not wait for a follower before or after a handover', async (all, writer) => {
    assert.ok((await writer.countIn(400)) > 100)
    await elect(all, [2, 1, 3])
    await elect(all, [1, 2, 3])
    await all.runFor(500)
    assert.ok((await writer.countIn(400)) > 100)
  })

  scenario('stops waiting for the successor of an abandoned handover', async (all, writer) => {
    const replica = all.node(1).running!.partitions.find(TOPIC, 0)!
    replica.successors.announce(2, replica.leader!, replica)
    const slowCount = await writer.countIn(400)
    assert.ok(slowCount > 5 && slowCount < 15, `${slowCount} records were acknowledged`)
    all.node(2).host.disk.hang()
    await all.runFor(10_000)
    assert.ok((await writer.countIn(400)) > 100)
  })

  scenario('chooses another successor if the first one dies', async (all, writer) => {
    all.node(2).host.freeze()
    void all.node(1).running!.drain(10_000)
    await untilLeader(all, 3, 2000)
    all.kill(2)
    assert.deepEqual(await writer.lost(), [])
  })

  scenario('loses no record if the controller changes meanwhile', async (all, writer) => {
    void all.node(1).running!.drain(10_000)
    await all.runFor(10)
    assert.equal(all.partition(TOPIC)!.leader, 1)
    await all.giveControl(2)
    await untilLeader(all, 2, 2000)
    assert.deepEqual(await writer.lost(), [])
  })

  scenario('bounds the wait for a stalled successor, and delays no failover', async (all) => {
    await all.make('other', [4, 3])
    all.node(2).host.disk.hang()
    await all.runFor(20)
    void all.node(1).running!.drain(10_000)
    await all.runFor(200)
    all.kill(4)
    await untilLeader(all, 3, 200, 'other')
    assert.equal(all.partition(TOPIC)!.leader, 1)
    await untilLeader(all, 2, HANDOVER_WAIT_MS)
    assert.equal(timeoutCount(all), 1)
  })

  for (const [name, cause, where, successorId, timeouts] of [
    ['promptly replaces a demoted leader that cannot reach its successor', 'disk', '/data', 2, 1],
    ['passes over a successor at the other end of the slow link', 'link', '2', 3, 0],
  ] as const) {
    scenario(name, async (all) => {
      all.cluster.sim.links.cut('n1', 'n2')
      await all.runFor(20)
      const brokerEpoch = all.image!.brokers.get(1)!.epoch
      const demotion = { brokerEpoch, cause, where, delayMs: 1, peerMs: 0, probationMs: 1 }
      void all.node(3).running!.member.controller.decide((view) => {
        const records = withRepairs(view, demotionRecords(view.image, new Map([[1, demotion]])))
        return { records, result: undefined }
      })
      await untilLeader(all, successorId, DEMOTED_WAIT_MS + 100)
      assert.equal(timeoutCount(all), timeouts)
    })
  }
})
