import assert from 'node:assert/strict'
import { TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { send } from '../testing/records.ts'
import { EPOCH, logOf, makeHole, ReplicaFixture } from '../testing/replica-fixture.ts'

const CRASHED = { hasCrashed: true, minInsyncReplicas: 2, isServing: () => true }

describe('replication/leader: a leader that may lack records', () => {
  it('trusts its log after a crash only once it has followed in the ISR', async () => {
    const histories: [leaderId: number, isrs: number[][], isTrusted: boolean][] = [
      [1, [[0, 1]], false],
      [1, [[1], [1]], false],
      [-1, [[1], [0, 1]], false],
      [1, [[1], [0, 1]], true],
    ]
    for (const [leaderId, isrs, isTrusted] of histories) {
      const fixture = new ReplicaFixture(await logOf('a1'), CRASHED)
      for (const isr of isrs) await fixture.lead({ leaderId, isr }).run()
      if (isrs.length > 1) fixture.leaders[0]?.write((writer) => writer.watermark(1, 1, 0))
      const { partition } = fixture.lead({ leaderEpoch: EPOCH + 1, isr: [0], eligible: [1] })
      assert.deepEqual(
        [partition.isHandoverPending(), partition.reads.isSureOfEnd],
        [!isTrusted, isTrusted],
      )
    }
  })

  it('waits for the others only if it is alone, and its end or a hole is in doubt', async () => {
    for (const doubt of ['none', 'end', 'hole', 'end, but not alone']) {
      const storage = await logOf('a1 b1 c1', TINY)
      if (doubt === 'hole') await makeHole(storage, 1)
      if (doubt.startsWith('end')) storage.log.integrity.report({ kind: 'uncertain-end' })
      const fixture = new ReplicaFixture(storage, CRASHED)
      assert.equal(fixture.partition.end.isUncertain, doubt.startsWith('end'))
      const { partition } = fixture.lead({ isr: doubt.endsWith('alone') ? [0, 1] : [0] })
      const waits = doubt === 'end' || doubt === 'hole'
      assert.deepEqual(
        [partition.isHandoverPending(), waits && partition.watch(0)],
        [waits, waits],
        doubt,
      )
    }
  })

  it('waits for an eligible replica that is down, whatever the running ones have', async () => {
    const fixture = new ReplicaFixture(await logOf('a1'), {
      ...CRASHED,
      isServing: (id) => id === 1,
    })
    fixture.log.integrity.report({ kind: 'uncertain-end' })
    fixture.lead({ isr: [0], eligible: [2] }).subscribe(1, 1)
    assert.ok(fixture.partition.isHandoverPending())
  })

  it('offers its leadership to each longer log once per epoch', async () => {
    const offers: number[] = []
    const fixture = new ReplicaFixture(await logOf('a1'), {
      onYield: async (_, id) => offers.push(id) < 0,
    })
    for (const leaderEpoch of [EPOCH, EPOCH + 1]) {
      fixture.lead({ leaderEpoch })
      for (const nodeId of [1, 2, 1]) {
        fixture.subscribe(nodeId, 2, { lastEpoch: nodeId === 1 ? 1 : -1 })
        await fixture.run()
      }
    }
    assert.deepEqual(offers, [1, 2, 1, 2])
  })

  it('repeats a rejected offer only to an awaited replica, and only for a time', async () => {
    for (const awaitedId of [1, 2]) {
      let offers = 0
      const onYield = async () => ++offers < 0
      const fixture = new ReplicaFixture(await logOf('a1'), { ...CRASHED, onYield })
      fixture.lead({ isr: [0], eligible: [awaitedId] }).subscribe(1, 2, { lastEpoch: 1 })
      await fixture.run(5000)
      assert.equal(offers > 1, awaitedId === 1)
      offers = 0
      await fixture.run(1000)
      assert.equal(offers, 0)
    }
  })

  it('leaves no timer if it closes before or after an offer is rejected', async () => {
    for (const isRejectedFirst of [false, true]) {
      let reject = (): void => {}
      const onYield = () => new Promise<boolean>((resolve) => (reject = () => resolve(false)))
      const fixture = new ReplicaFixture(await logOf('a1'), { ...CRASHED, onYield })
      const { clock } = fixture.storage.host.world
      fixture.lead({ isr: [0], eligible: [1] }).subscribe(1, 2, { lastEpoch: 1 })
      await fixture.run(10)
      const before = clock.pendingTimers
      const steps = [() => fixture.partition.close(), reject]
      for (const step of isRejectedFirst ? steps.reverse() : steps) {
        step()
        await fixture.run(10)
      }
      assert.equal(clock.pendingTimers, before)
    }
  })

  it('does not take the rejection of an earlier offer for that of the present one', async () => {
    const responses: ((isDone: boolean) => void)[] = []
    const onYield = () => new Promise<boolean>((resolve) => responses.push(resolve))
    const fixture = new ReplicaFixture(await logOf('a1'), { onYield })
    const { partition } = fixture
    for (const leaderEpoch of [EPOCH, EPOCH + 1])
      fixture.lead({ leaderEpoch }).subscribe(1, 2, { lastEpoch: 1 })
    responses[0]!(false)
    for (const waitMs of [1, 6000]) {
      await fixture.run(waitMs)
      assert.deepEqual([partition.isHandoverPending(), partition.reads.isSureOfEnd], [true, false])
    }
    assert.equal(
      fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 2 }).partition.hasGivenUpEnd,
      false,
    )
  })
})

describe('replication/leader: an announced successor', () => {
  const announce = ({ partition }: ReplicaFixture, nodeId: number): boolean =>
    partition.successors.announce(nodeId, partition.leader!, partition)

  it('is ready once it is in sync and has every record', async () => {
    const fixture = await ReplicaFixture.leading('a1', { isr: [0, 1] })
    assert.equal(announce(fixture, 1), false)
    fixture.subscribe(1, 1)
    await fixture.run()
    assert.deepEqual([announce(fixture, 1), announce(fixture, 2)], [true, false])
  })

  const endings: Record<string, (fixture: ReplicaFixture) => unknown> = {
    'it has the record': (fixture) => fixture.subscribe(1, 1),
    'it leaves the ISR': (fixture) => fixture.lead({ isr: [0, 2] }),
    'the leader is elected again': (fixture) => fixture.lead({ leaderEpoch: EPOCH + 1 }),
    'the announcement lapses': (fixture) => fixture.run(60_000),
  }
  for (const [name, end] of Object.entries(endings)) {
    it(`delays acks=1 until ${name}`, async () => {
      const fixture = await ReplicaFixture.leading('')
      announce(fixture, 1)
      const sent = send(fixture.partition, ['a'], Infinity, 1)
      await fixture.run()
      assert.deepEqual([sent.ack, fixture.partition.expire(0)], [undefined, true])
      await end(fixture)
      fixture.partition.expire(0)
      await fixture.run()
      assert.equal(sent.ack, 0)
    })
  }
})
