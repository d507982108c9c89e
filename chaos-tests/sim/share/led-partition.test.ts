/** The phases of a LedPartition on a simulated node, whose share coordinator is slow or fails. */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import * as errors from '../../../base/wire/errors.ts'
import type { Acknowledgement } from '../../../kafka/coordinator/share/leader/acknowledgements.ts'
import type { LedPartition } from '../../../kafka/coordinator/share/leader/led-partition.ts'
import { emptyResult } from '../../../kafka/coordinator/share/operations.ts'
import { Operated } from '../scenarios/operated-cluster.ts'
import { configure, GROUP, Member } from './member.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
}
const MEMBER = { memberId: 'a', keepsLocks: true }

class Fixture {
  /** The delay of each operation of the coordinator, and the error that replaces its result. */
  delayMs = 0
  errorCode: number = errors.NONE
  operationCount = 0
  /** The error codes of the acknowledgements. */
  readonly replies: number[] = []
  readonly session = { fetchNumber: 0, onRecords() {} }
  readonly open: () => LedPartition
  led: LedPartition

  constructor(all: Operated, topicId: string) {
    const { calls, fetches } = all.node(1).running!.coordinators.shares
    const { clock } = all.connect()
    const perform = calls.perform.bind(calls)
    calls.perform = async (operation) => {
      this.operationCount++
      await delay(clock, this.delayMs)
      return this.errorCode === errors.NONE ? perform(operation) : emptyResult(this.errorCode)
    }
    this.open = () => {
      this.led = fetches.partitions.open({ groupId: GROUP, topicId, partition: 0 }) as LedPartition
      this.led.retain(this.session)
      this.led.load()
      return this.led
    }
    this.led = this.open()
  }

  /** Returns the offset of one newly acquired record. */
  acquire(): number | undefined {
    const limits = { isStrict: true, records: 1, bytes: 1000, isUnused: true }
    const delivery = this.led.acquire({ ...MEMBER, ...limits, holdsSuspect: () => false })
    return delivery?.acquired[0]?.firstOffset
  }

  acknowledge(offset: number, type: Acknowledgement['type'] = 'accept'): void {
    this.led.acknowledge(MEMBER, [{ firstOffset: offset, lastOffset: offset, type }], (failure) => {
      this.replies.push(failure?.errorCode ?? errors.NONE)
    })
  }
}

/** Runs a scenario in which the member holds the first two of four records. */
function scenario(name: string, play: (one: Fixture, all: Operated) => Promise<void>): void {
  const prepare = async (all: Operated) => {
    await all.make('jobs', [1])
    await configure(all, { 'share.auto.offset.reset': 'earliest' })
    await all.write('jobs', 4)
    const topicId = all.image!.topics.get('jobs')!.id
    await all.ask(new Member(all.connect(), MEMBER.memberId, topicId).join('jobs'))
    const one = new Fixture(all, topicId)
    for (const offset of [0, 1]) await all.until('a record', () => one.acquire() === offset)
    await all.runFor(500)
    one.operationCount = 0
    await play(one, all)
  }
  it(name, () =>
    Operated.play(name, prepare, { nodes: 1, voterIds: [1], settingsOf: () => SETTINGS }),
  )
}

/** Accepts the second record while the write of the first is in flight. */
async function acceptSlowly(one: Fixture, all: Operated): Promise<void> {
  one.delayMs = 1000
  for (const offset of [0, 1]) {
    one.acknowledge(offset)
    await all.runFor(100)
  }
  assert.deepEqual([one.replies, one.operationCount], [[], 1])
}

describe('chaos-tests/sim: a led share-partition', () => {
  scenario('confirms each acknowledgement after its own write', async (one, all) => {
    await acceptSlowly(one, all)
    await all.runFor(1500)
    assert.deepEqual(one.replies, [errors.NONE])
    await all.runFor(1500)
    assert.deepEqual(one.replies, [errors.NONE, errors.NONE])
  })

  scenario('delivers nothing while its writes fail', async (one, all) => {
    await acceptSlowly(one, all)
    one.errorCode = errors.COORDINATOR_NOT_AVAILABLE
    await all.runFor(3000)
    assert.equal(one.acquire(), undefined)
    one.errorCode = errors.NONE
    await all.runFor(3000)
    assert.equal(one.acquire(), 2)
    assert.deepEqual(one.replies, Array(2).fill(errors.COORDINATOR_NOT_AVAILABLE))
  })

  scenario('closes and fails all acknowledgements if a write is fenced', async (one, all) => {
    await acceptSlowly(one, all)
    one.errorCode = errors.FENCED_STATE_EPOCH
    await all.runFor(3000)
    assert.deepEqual(one.replies, Array(2).fill(errors.NOT_LEADER_OR_FOLLOWER))
    assert.deepEqual([one.led.isClosed, one.acquire(), one.operationCount], [true, undefined, 1])
  })

  scenario('confirms its state before it delivers to a new session', async (one, all) => {
    one.led.retain({ ...one.session })
    assert.equal(one.acquire(), undefined)
    await all.runFor(500)
    assert.equal(one.acquire(), 2)
  })

  scenario('backs off after a failed load, and then finds the stored locks', async (one, all) => {
    one.errorCode = errors.COORDINATOR_NOT_AVAILABLE
    one.led.close()
    one.open()
    one.acknowledge(0)
    await all.runFor(5)
    assert.deepEqual([one.acquire(), one.operationCount], [undefined, 1])
    one.errorCode = errors.NONE
    await all.runFor(500)
    one.acknowledge(0)
    await all.runFor(500)
    assert.deepEqual(one.replies, [errors.COORDINATOR_LOAD_IN_PROGRESS, errors.NONE])
  })

  scenario('stays closed if it is closed during a load', async (one, all) => {
    one.led.close()
    one.open()
    one.acknowledge(0)
    one.led.close()
    await all.runFor(500)
    assert.deepEqual([one.replies, one.led.inFlight], [[errors.NOT_LEADER_OR_FOLLOWER], undefined])
  })

  scenario('is unloaded once it has neither sessions nor locks', async (one, all) => {
    one.led.release(one.session)
    for (const offset of [0, 1]) {
      assert.equal(one.led.isClosed, false)
      one.acknowledge(offset)
      await all.runFor(500)
    }
    assert.equal(one.led.isClosed, true)
  })
})
