import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { SILENT } from '../base/logger.ts'
import { SimClock } from '../base/sim/clock.ts'
import { Scheduler } from '../base/sim/scheduler.ts'
import { type NewState, StateBudget } from './state-budget.ts'

const MB = 1_000_000

function setUp(usedBytes: number, producerBytes = 0) {
  const scheduler = new Scheduler()
  const budget = new StateBudget(new SimClock(scheduler), SILENT)
  const usage = { limitBytes: 100 * MB, usedBytes, producerBytes }
  budget.report(2, usage)
  const create = (kind: NewState, clientId: string, bytes = 1000, clientHost = 'a') => {
    const error = budget.admit(kind, { principal: 'User:app', clientId, clientHost }, bytes)
    if (error === undefined) usage.usedBytes += bytes
    return error === undefined
  }
  const wait = async (ms: number) => {
    await scheduler.runFor(ms)
    budget.report(2, usage)
  }
  return { scheduler, budget, usage, create, wait }
}

describe('the budget for the state of clients', () => {
  it('lets one source use everything up to the reserve, also between two reports', () => {
    const { create, usage } = setUp(0)
    for (let i = 0; i < 200; i++) create('partitions', 'tenants', MB)
    assert.equal(usage.usedBytes, 90 * MB)
  })

  it('keeps room for a quiet client, however fast and long others create state', async () => {
    const shapes = [fc.integer({ min: 1, max: 8 }), fc.constantFrom(1000, 60_000, 600_000)] as const
    const property = fc.property(...shapes, async (hosts, pauseMs) => {
      const { create, wait, usage } = setUp(85 * MB)
      for (let i = 0; i < 400; i++) {
        for (let host = 0; host < hosts; host++)
          create('groups', `consumer-${i}f-beef-1`, 100_000, `h${host}`)
        await wait(pauseMs)
      }
      assert.ok(usage.usedBytes >= 90 * MB && usage.usedBytes < 98 * MB, `${usage.usedBytes}`)
      assert.ok(create('groups', 'billing', 3000, 'h0'))
      assert.ok(create('transactional-ids', 'consumer-1', 200, 'h0'))
    })
    await fc.assert(property, { numRuns: 10 })
  })

  it('limits and names a host whose client IDs have no pattern', () => {
    const { budget, create, usage } = setUp(90 * MB)
    const letters = (i: number) => String(i).replace(/\d/g, (digit) => 'ghijklmnop'[Number(digit)]!)
    for (let i = 0; i < 5000; i++) create('groups', letters(i), 5000)
    assert.ok(usage.usedBytes < 95 * MB)
    assert.ok(create('groups', 'billing', 3000, 'b'))
    const { clientHost, clientId } = budget.mainSource('groups')!
    assert.deepEqual([clientHost, clientId], ['a', undefined])
  })

  it('lets a service restart although the stored state exceeds the budget', () => {
    const { create } = setUp(300 * MB)
    assert.ok(create('producers', 'billing') && create('members', 'billing'))
    assert.ok(!create('groups', 'billing') && !create('metadata', 'billing'))
    assert.ok(!create('producers', 'batch', MB))
    assert.ok(setUp(300 * MB, 250 * MB).create('groups', 'billing'), 'producers will be forgotten')
  })

  for (const kind of ['members', 'producers'] as const) {
    it(`only delays the ${kind} of a service that has restarted often`, async () => {
      const { create, wait, usage } = setUp(0)
      for (let i = 0; i < 400; i++) create(kind, 'billing')
      usage.usedBytes = 100 * MB
      let seconds = 0
      do await wait(1000)
      while (!create(kind, 'billing') && ++seconds < 600)
      assert.ok(seconds > 0 && seconds < 60, `${seconds} s`)
    })
  }

  it('admits a large member, and more offsets of a group that keeps retrying', async () => {
    const { create, wait } = setUp(100 * MB)
    assert.deepEqual(
      [create('members', 'billing', MB), create('members', 'billing')],
      [true, false],
    )
    while (create('offsets', 'billing'));
    let seconds = 0
    do await wait(1000)
    while (!create('offsets', 'billing') && ++seconds < 600)
    assert.ok(seconds < 60, `${seconds} s`)
  })

  it('does not charge a dry run, and ignores a node that has stopped reporting', async () => {
    const { scheduler, budget, create } = setUp(0)
    const creator = { principal: 'User:app', clientId: null, clientHost: 'a' }
    assert.equal(budget.admit('partitions', creator, 80 * MB, true), undefined)
    assert.ok(create('partitions', '', 80 * MB))
    assert.match(budget.admit('partitions', creator, 80 * MB, true)!, /client\.state\.max\.bytes/)
    await scheduler.runFor(6000)
    assert.ok(create('partitions', '', 80 * MB))
  })
})
