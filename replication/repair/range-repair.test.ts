import assert from 'node:assert/strict'
import { TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { logOf, makeHole, ReplicaFixture } from '../testing/replica-fixture.ts'
import { copyRange, noCopy } from './range-copy.ts'

/** Returns a replica without a role, with a hole at offset 1. The other nodes have intact logs. */
async function withHole(): Promise<ReplicaFixture> {
  const storage = await logOf('a1 b1 c1', TINY)
  await storage.checkpoint()
  await makeHole(storage, 1)
  const { log } = await logOf('a1 b1 c1', {}, { beside: storage.world })
  return new ReplicaFixture(storage, {
    readRange: (_, { fromOffset, toOffset }) => copyRange(log, fromOffset, toOffset),
  })
}

/** Like `withHole`, but recovery has replayed the log across the hole. */
async function withStaleState(): Promise<ReplicaFixture> {
  const { storage, deps } = await withHole()
  storage.recoveryPoint = undefined
  await storage.restart()
  await storage.checkpoint()
  return new ReplicaFixture(storage, { readRange: deps.readRange })
}

describe('replication/repair/range-repair', () => {
  it('hands over before it repairs and reopens a log with stale state', async () => {
    const fixture = await withStaleState()
    await fixture.lead({ isr: [0, 1] }).run(0.5)
    assert.deepEqual([fixture.reports, fixture.log.integrity.needsRepair], [['damaged'], true])
    await fixture.run(100)
    assert.deepEqual([fixture.reports.at(-1), fixture.storage.read()], ['reopen', 'abc'])
  })

  it('leaves the ISR when it closes a followed log to reopen it', async () => {
    const fixture = await withStaleState()
    await fixture.lead({ leaderId: 1 }).run(100)
    assert.equal(fixture.reports.at(-1), 'reopen')
    fixture.fetchers.remove(fixture.partition)
    const messages = fixture.leaders[0]!.take('onUnsubscribe')
    assert.deepEqual(
      messages.map(([, isFailed]) => isFailed),
      [true],
    )
  })

  it('leads with stale state while no other replica is intact', async () => {
    const fixture = await withStaleState()
    fixture.deps.readRange = async (_, { toOffset }) => noCopy('CORRUPT', toOffset)
    await fixture.lead({ isr: [0, 1] }).run(1000)
    assert.deepEqual(fixture.reports, [])
  })

  it('hands over before it verifies a large segment', async () => {
    const storage = await logOf('a1')
    await storage.commit(...Array.from({ length: 17 }, () => 'x'.repeat(1_000_000)))
    const fixture = new ReplicaFixture(storage)
    await fixture.lead({ isr: [0, 1] }).run()
    fixture.log.integrity.suspectRange({ fromOffset: 0, toOffset: 1 })
    assert.deepEqual(fixture.reports, ['damaged'])
  })

  it('keeps leading and trying while the other replicas are down', async () => {
    const fixture = await withHole()
    const { readRange } = fixture.deps
    fixture.deps.readRange = async () => noCopy('UNAVAILABLE')
    await fixture.lead().run(200)
    fixture.deps.readRange = readRange
    await fixture.run(1000)
    assert.deepEqual([fixture.storage.read(), fixture.reports], ['abc', []])
  })

  it('warns and hands over once while a full disk blocks the repair', async () => {
    const fixture = await withHole()
    fixture.storage.fail('write', 'ENOSPC')
    await fixture.lead({ isr: [0, 1] }).run(500)
    assert.deepEqual([fixture.events('replica.repair_failed'), fixture.reports], [1, ['damaged']])
  })

  it('neither warns nor retries once the replica is closed', async () => {
    const fixture = await withHole()
    fixture.storage.fail('write', 'ENOSPC')
    await fixture.lead().run(0.5)
    fixture.partition.close()
    await fixture.run()
    fixture.partition.remedies.allowSkipping([{ fromOffset: 1, toOffset: 2 }])
    assert.deepEqual(
      [fixture.events('replica.repair_failed'), fixture.storage.host.world.clock.pendingTimers],
      [0, 0],
    )
  })

  it('gives up on its own copy only as the follower of a leader with an intact one', async () => {
    for (const leader of ['intact', 'corrupt', 'no longer followed']) {
      const fixture = await withHole()
      fixture.deps.readRange = async (_, { isVerifyOnly, toOffset }) => {
        if (!isVerifyOnly) return noCopy('UNSUPPORTED')
        if (leader === 'no longer followed') fixture.partition.close()
        return noCopy(leader === 'corrupt' ? 'CORRUPT' : 'INTACT', toOffset)
      }
      await fixture.lead({ leaderId: 1 }).run()
      assert.equal(fixture.log.integrity.has('unrepairable'), leader === 'intact', leader)
    }
  })

  it('verifies a range once when the operator allows it to be skipped', async () => {
    const fixture = await ReplicaFixture.leading('a1')
    for (const isNew of [true, false]) {
      fixture.partition.remedies.allowSkipping([{ fromOffset: 0, toOffset: 1 }])
      assert.equal(fixture.log.integrity.needsRepair, isNew)
      await fixture.run()
    }
  })
})
