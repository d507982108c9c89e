import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { FakeController } from '../../kafka/api/testing/fake-controller.ts'
import { type LeaderYield, yieldLeadership } from '../../kafka/metadata/partitions/replica-apis.ts'
import { idOf } from '../../kafka/metadata/testing/records.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { ForwardFailure } from '../peers/controller-client.ts'
import { LeaderHandover } from './leader-handover.ts'
import { type LogEnd, type LogEndQuery, NO_LOG } from './log-ends.ts'

const FOLLOWER = 3

/** Sets up a leader whose follower responds to log end queries with `ends`, one per partition. */
function start(ends: readonly Partial<LogEnd>[] | undefined) {
  const world = new SimWorld(1)
  const { clock } = world.host('n1').world
  const state = { answer: (): number => 0, asked: [] as LeaderYield[], questions: 0 }
  const handover = new LeaderHandover({
    nodeId: 1,
    clock,
    logger: SILENT,
    controller: new FakeController().on(yieldLeadership, async (request) => {
      state.asked.push(request)
      return { errorCode: state.answer() }
    }),
    brokerEpoch: () => 7,
    async askLogEnds(nodeId: number, questions: readonly LogEndQuery[]) {
      assert.equal(nodeId, FOLLOWER)
      state.questions++
      return questions.map(({ partition }) => ({ ...NO_LOG, state: 'STORED', ...ends![partition] }))
    },
  })
  const yieldOne = (index: number, latestEpoch: number, logEndOffset: number) => {
    const log = { latestEpoch, logEndOffset } as PartitionLog
    const partition = { topic: 't', topicId: idOf(1), index, leaderEpoch: 9, log }
    return handover.yieldTo(partition, FOLLOWER)
  }
  return { world, handover, state, yieldOne }
}

describe('node/replicas/leader-handover', () => {
  it('yields only where the follower has the whole log, using one query for all', async () => {
    const { world, handover, state, yieldOne } = start([
      { epoch: 4, endOffset: 20, highWatermark: 11 },
      { epoch: 3, endOffset: 20 }, // no records of epoch 4
      { epoch: 4, endOffset: 9 }, // diverged within the epoch
      { epoch: 5, endOffset: 20 }, // the leader's log is empty
      { state: 'UNREADABLE', epoch: 4, endOffset: 20 },
    ])
    const responses = [
      yieldOne(0, 4, 10),
      yieldOne(1, 4, 10),
      yieldOne(2, 4, 10),
      yieldOne(3, -1, 0),
      yieldOne(4, 4, 10),
    ]
    assert.deepEqual(await world.complete(Promise.all(responses)), [
      true,
      false,
      false,
      true,
      false,
    ])
    assert.equal(state.questions, 1)
    assert.deepEqual(
      state.asked.map((one) => [one.partitionIndex, one.successorId, one.isLacking]),
      [
        [0, FOLLOWER, true],
        [3, FOLLOWER, false],
      ],
    )
    state.answer = () => 83
    assert.equal(await world.complete(yieldOne(0, 4, 10)), false, 'another one is waited for')
    handover.close()
  })

  it('waits a limited time for a successor that is still fenced', async () => {
    const { world, handover, state, yieldOne } = start([{ epoch: 4, endOffset: 20 }])
    let left = 5
    state.answer = () => (left-- > 0 ? 107 : 0)
    assert.equal(await world.complete(yieldOne(0, 4, 10)), true)
    state.answer = () => 107
    const sinceMs = world.scheduler.nowMs
    assert.equal(await world.complete(yieldOne(0, 4, 10)), false)
    assert.ok(world.scheduler.nowMs - sinceMs < 11_000)
    const closing = yieldOne(0, 4, 10)
    await world.runFor(250)
    handover.close()
    assert.equal(await world.complete(closing), false)
  })

  it('stays the leader if the controller rejects the request', async () => {
    const { world, handover, state, yieldOne } = start([{ epoch: 4, endOffset: 20 }])
    state.answer = () => {
      throw new ForwardFailure('a message of 0 bytes')
    }
    assert.equal(await world.complete(yieldOne(0, 4, 10)), false)
    assert.equal(state.asked.length, 1)
    handover.close()
  })
})
