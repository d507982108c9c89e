import assert from 'node:assert/strict'
import { type Lane, SendScheduler } from './send-scheduler.ts'

const MIB = 1024 * 1024

function partition(backlogBytes: number) {
  return { lane: undefined as Lane | undefined, backlogBytes, isLive: false, isOver: false }
}

describe('replication/leader/send-scheduler', () => {
  it('queues a partition once, and promotes it when its follower joins the ISR', () => {
    const scheduler = new SendScheduler(1)
    const one = partition(0)
    assert.deepEqual([scheduler.add(one), scheduler.add(one)], ['behind', undefined])
    one.isLive = true
    assert.deepEqual([scheduler.add(one), scheduler.add(one)], ['live', undefined])
    assert.deepEqual([scheduler.take('behind'), scheduler.take('live')], [undefined, one])
    scheduler.add(one)
    one.isOver = true
    assert.equal(scheduler.take('live'), undefined)
  })

  it('grants one disk read at a time, which delays only the lanes that need the disk', () => {
    const scheduler = new SendScheduler(1)
    const lanes = ['live', 'behind', 'cold', 'far'] as const
    const waiting = () => lanes.filter((lane) => scheduler.waitsForDisk(lane))
    const second = partition(1)
    assert.ok(scheduler.beginRead(partition(1), 'behind'))
    assert.ok(!scheduler.beginRead(second, 'behind'))
    assert.deepEqual([second.lane, scheduler.catchUpCount, waiting()], ['cold', 1, ['cold', 'far']])
    scheduler.endRead()
    assert.deepEqual(waiting(), [])
  })

  it('gives large backlogs turns of 8 MiB', () => {
    const scheduler = new SendScheduler(1)
    const [a, b] = [partition(100 * MIB), partition(100 * MIB)]
    assert.ok(!scheduler.demoteIfFar(partition(8 * MIB), 'behind'))
    for (const one of [a, b]) assert.ok(scheduler.demoteIfFar(one, 'behind'))
    let order = ''
    while (order.length < 6) {
      const one = scheduler.take('far')!
      order += one === a ? 'a' : 'b'
      if (!scheduler.keepsTurn(one, 4 * MIB)) scheduler.add(one)
    }
    assert.deepEqual([order, a.backlogBytes], ['aabbaa', 84 * MIB])
  })
})
