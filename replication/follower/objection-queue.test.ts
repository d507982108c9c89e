import assert from 'node:assert/strict'
import { SimWorld } from '../../base/sim/world.ts'
import {
  ELECTION_NOT_NEEDED,
  ELIGIBLE_LEADERS_NOT_AVAILABLE,
  FENCED_LEADER_EPOCH,
  NONE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { ObjectionQueue, type ObjectionRequest } from './objection.ts'

const follower = { topicId: 'topic-1', index: 2, leaderEpoch: 3 }

function start() {
  const world = new SimWorld(1)
  const { clock, logger } = world.host('n1').world
  const requests: ObjectionRequest[] = []
  const state = { isRegistered: true, errorCode: (): number => ELECTION_NOT_NEEDED, inFlightMax: 0 }
  let inFlight = 0
  const objections = new ObjectionQueue({
    clock,
    logger,
    send: async (objection) => {
      requests.push(objection)
      state.inFlightMax = Math.max(state.inFlightMax, ++inFlight)
      await new Promise<void>((resolve) => clock.soon(resolve))
      inFlight--
      return { errorCode: state.errorCode() }
    },
    isRegistered: () => state.isRegistered,
  })
  return { world, objections, requests, state }
}

describe('replication/follower/objection queue', () => {
  it('retries with backoff until the controller decides', async () => {
    const { world, objections, requests, state } = start()
    state.isRegistered = false
    const isKept = objections.object(follower)
    await world.runFor(1000)
    assert.equal(requests.length, 0, 'an unregistered broker sends no objection')
    state.isRegistered = true
    state.errorCode = () => ELIGIBLE_LEADERS_NOT_AVAILABLE
    await world.runFor(60_000)
    state.errorCode = () => {
      throw new Error('no controller')
    }
    await world.runFor(60_000)
    assert.ok(
      requests.length > 20 && requests.length < 30,
      `${requests.length} requests in two minutes`,
    )
    state.errorCode = () => ELECTION_NOT_NEEDED
    assert.equal(await world.complete(isKept), true)
    const { index: partitionIndex, ...rest } = follower
    assert.deepEqual(requests[0], { ...rest, partitionIndex })
    objections.close()
  })

  it('resolves to false when the epoch has ended or a later objection replaces it', async () => {
    const { world, objections, state } = start()
    for (const errorCode of [
      NONE,
      FENCED_LEADER_EPOCH,
      UNKNOWN_TOPIC_OR_PARTITION,
      UNKNOWN_TOPIC_ID,
    ]) {
      state.errorCode = () => errorCode
      assert.equal(await world.complete(objections.object(follower)), false)
    }
    state.errorCode = () => ELIGIBLE_LEADERS_NOT_AVAILABLE
    const first = objections.object(follower)
    const second = objections.object({ ...follower, leaderEpoch: 4 })
    assert.equal(await world.complete(first), false)
    objections.close()
    assert.equal(await world.complete(second), false)
  })

  it('limits the number of objections in flight', async () => {
    const { world, objections, requests, state } = start()
    const outcomes = Array.from({ length: 1000 }, (_, index) => {
      return objections.object({ ...follower, index })
    })
    assert.deepEqual(new Set(await world.complete(Promise.all(outcomes))), new Set([true]))
    assert.deepEqual([requests.length, state.inFlightMax], [1000, 64])
    objections.close()
  })

  it('warns only about objections that remain undecided', async () => {
    const { world, objections, state } = start()
    for (const warnings of [0, 1]) {
      void objections.object(follower)
      await world.runFor(1000)
      assert.equal(world.host('n1').logLines.length, warnings)
      state.errorCode = () => ELIGIBLE_LEADERS_NOT_AVAILABLE
    }
  })
})
