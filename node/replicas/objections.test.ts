import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { FakeController } from '../../kafka/api/testing/fake-controller.ts'
import { type LeaderObjection, objectToLeader } from '../../metadata/partitions/replica-apis.ts'
import { idOf } from '../../metadata/testing/records.ts'
import { ForwardFailure } from '../peers/controller-client.ts'
import { Objections } from './objections.ts'

const AWAITED = 83
const REFUSED = 84
const follower = { topicId: idOf(1), index: 2, leaderEpoch: 3 }

function start() {
  const world = new SimWorld(1)
  const { clock } = world.host('n1').world
  const asked: LeaderObjection[] = []
  const state = { brokerEpoch: 5, answer: (): number => REFUSED, most: 0 }
  let underWay = 0
  const objections = new Objections({
    nodeId: 1,
    clock,
    logger: SILENT,
    controller: new FakeController().on(objectToLeader, async (objection) => {
      asked.push(objection)
      state.most = Math.max(state.most, ++underWay)
      await new Promise<void>((resolve) => clock.soon(resolve))
      underWay--
      return { errorCode: state.answer() }
    }),
    brokerEpoch: () => state.brokerEpoch,
  })
  return { world, objections, asked, state }
}

describe('node/replicas/objections', () => {
  it('asks for as long as nothing is decided, ever less often', async () => {
    const { world, objections, asked, state } = start()
    state.brokerEpoch = -1
    const isKept = objections.object(follower)
    await world.runFor(1000)
    assert.equal(asked.length, 0, 'nobody would know who asks')
    state.brokerEpoch = 5
    state.answer = () => AWAITED
    await world.runFor(60_000)
    state.answer = () => {
      throw new Error('no controller')
    }
    await world.runFor(60_000)
    assert.ok(asked.length > 20 && asked.length < 30, `${asked.length} questions in two minutes`)
    state.answer = () => REFUSED
    assert.equal(await world.complete(isKept), true)
    const { index: partitionIndex, ...rest } = follower
    assert.deepEqual(asked[0], { ...rest, partitionIndex, brokerId: 1, brokerEpoch: 5 })
    objections.close()
  })

  it('says that it is over when another leads, or when it is asked for a later epoch', async () => {
    const { world, objections, state } = start()
    for (const answer of [0, 74, 3, 100]) {
      state.answer = () => answer
      assert.equal(await world.complete(objections.object(follower)), false)
    }
    state.answer = () => AWAITED
    const first = objections.object(follower)
    const second = objections.object({ ...follower, leaderEpoch: 4 })
    assert.equal(await world.complete(first), false)
    objections.close()
    assert.equal(await world.complete(second), false)
  })

  it('takes the leader of a controller that does not know the question', async () => {
    const { world, objections, asked, state } = start()
    state.answer = () => {
      throw new ForwardFailure('a message of 0 bytes')
    }
    assert.equal(await world.complete(objections.object(follower)), true)
    assert.equal(asked.length, 3)
    objections.close()
  })

  it('asks for many at once, and not for all', async () => {
    const { world, objections, asked, state } = start()
    const answers = Array.from({ length: 1000 }, (_, index) => {
      return objections.object({ ...follower, index })
    })
    assert.deepEqual(new Set(await world.complete(Promise.all(answers))), new Set([true]))
    assert.deepEqual([asked.length, state.most], [1000, 64])
    objections.close()
  })
})
