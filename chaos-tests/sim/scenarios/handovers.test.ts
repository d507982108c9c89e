/** One quick case of handovers.suite.ts, in which metadata travels faster than records. */
import assert from 'node:assert/strict'
import { elect, setLatencies, TOPIC, timeoutCount, Writer } from './handover-cases.ts'
import { Operated } from './operated-cluster.ts'

describe('chaos-tests/sim: planned handover', () => {
  it('loses no record that was acknowledged with acks=1', () => {
    const scenario = async (all: Operated) => {
      await all.make(TOPIC, [1, 2])
      setLatencies(all, (a, b) => (a === 1 && b === 2 ? 20_000 : 200))
      const writer = new Writer(all)
      await all.runFor(100)
      await elect(all, [2, 1])
      assert.equal(all.partition(TOPIC)!.leader, 2)
      assert.deepEqual(await writer.lost(), [])
      assert.equal(timeoutCount(all), 0)
    }
    return Operated.play('planned handover', scenario, { nodes: 3, voterIds: [3] })
  })
})
