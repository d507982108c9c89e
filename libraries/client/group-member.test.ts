/** Tests a group member while its coordinator moves, dies, loads or stops responding. */
import assert from 'node:assert/strict'
import type { Assigned, Assignor } from './assignor.ts'
import type { Cluster } from './cluster.ts'
import { KafkaError } from './errors.ts'
import { isAmong } from './group/membership.ts'
import { GroupMember } from './group-member.ts'
import { RANGE } from './range-assignor.ts'
import { FakeCluster } from './testing/brokers/fake-cluster.ts'

describe('libraries/client/group-member', () => {
  let fake: FakeCluster
  let cluster: Cluster
  let member: GroupMember

  beforeEach(async () => {
    fake = await FakeCluster.start({ orders: 3 })
    cluster = fake.client()
    member = new GroupMember(cluster, {
      group: 'g',
      topics: ['orders'],
      sessionTimeoutMs: 6000,
      heartbeatMs: 500,
    })
  })

  afterEach(async () => {
    await fake.world.complete(member.close(), 5000)
    await cluster.close()
  })

  const positions = async () => member.committed(await member.join())
  const join = (limitMs = 5000) => fake.world.complete(positions(), limitMs)
  const place = (partition: number, offset: number) => ({ topic: 'orders', partition, offset })
  const commit = (offset: number, limitMs = 5000) =>
    fake.world.complete(member.commit([place(0, offset)]), limitMs)
  const callsOf = (api: string) => fake.group.calls.filter((call) => call.startsWith(api))
  const nowMs = () => cluster.clock.monotonicMs()

  it('joins and resumes from the committed offsets', async () => {
    fake.group.committed.set('orders/1', 7)
    assert.deepEqual(await join(), [
      { topic: 'orders', partition: 0, offset: undefined, epoch: -1 },
      { topic: 'orders', partition: 1, offset: 7, epoch: -1 },
      { topic: 'orders', partition: 2, offset: undefined, epoch: -1 },
    ])
    assert.equal(member.mustRejoin, false)
    await commit(4)
    assert.equal(fake.group.committed.get('orders/0'), 4)
  })

  it('commits the leader epoch with the offset (KIP-320)', async () => {
    await join()
    await fake.world.complete(member.commit([{ ...place(0, 4), epoch: 3 }]), 1000)
    assert.equal(fake.group.committedEpochs.get('orders/0'), 3)
    assert.deepEqual((await join())[0], { ...place(0, 4), epoch: 3 })
  })

  it('sends its instance ID and does not leave as a static member (KIP-345)', async () => {
    const options = { group: 'g', topics: ['orders'], heartbeatMs: 500, instanceId: 'one' }
    const one = new GroupMember(cluster, options)
    await fake.world.complete(one.join(), 5000)
    await fake.world.complete(one.commit([place(0, 4)]), 1000)
    await fake.world.runFor(700)
    const said = ['join one', 'sync one', 'commit one', 'heartbeat one']
    assert.deepEqual([...fake.group.instances], said)
    await fake.world.complete(one.close(), 1000)
    assert.deepEqual(callsOf('leave'), [])
    assert.equal(fake.group.members.size, 1)
  })

  describe('whose assignor is cooperative (KIP-429)', () => {
    const places = [0, 1, 2].map((partition) => ({ topic: 'orders', partition }))
    let share: typeof places
    let claimed: readonly Assigned[]
    let changes: number
    let one: GroupMember

    beforeEach(() => {
      share = places
      changes = 0
      const assignor: Assignor = {
        ...RANGE,
        name: 'lasting',
        isCooperative: true,
        subscribe: (topics, owned, generation) => {
          claimed = owned
          return RANGE.subscribe(topics, owned, generation)
        },
        assign: (members) => members.map(({ memberId }) => ({ memberId, assigned: share })),
      }
      one = new GroupMember(cluster, {
        group: 'g',
        topics: ['orders'],
        assignor,
        otherAssignors: [RANGE],
        heartbeatMs: 500,
        onChange: () => changes++,
      })
    })
    afterEach(() => fake.world.complete(one.close(), 5000))

    /** Joins, and tells for each assigned partition whether the member has owned it throughout. */
    const kept = async () => {
      const assigned = await fake.world.complete(one.join(), 5000)
      return assigned.map((place) => one.isCooperative && isAmong(claimed, place))
    }
    const commitOne = (offset: number) => {
      return fake.world.complete(one.commit([place(0, offset)]), 1000)
    }
    /** Blocks joins until the returned function is called. */
    const holdUp = () => {
      let open = () => {}
      fake.group.joining = new Promise<void>((resolve) => {
        open = resolve
      })
      return open
    }

    it('keeps its partitions during a rebalance', async () => {
      assert.deepEqual(await kept(), [false, false, false])
      share = places.slice(1)
      assert.deepEqual(await kept(), [true, true])
      assert.equal(one.mustRejoin, true, 'others wait for what it gave up')
      assert.deepEqual(await kept(), [true, true])
      assert.equal(one.mustRejoin, false)
    })

    it('keeps sending heartbeats while it revokes partitions', async () => {
      await kept()
      share = places.slice(1)
      await kept()
      const before = callsOf('heartbeat').length
      await fake.world.runFor(3000)
      assert.ok(callsOf('heartbeat').length > before + 5)
    })

    it('commits while it waits for the others to join', async () => {
      await kept()
      const open = holdUp()
      const joined = one.join()
      await fake.world.runFor(100)
      assert.equal(await commitOne(5), true)
      // The rebalance completes before the member learns of it.
      fake.group.generation++
      assert.equal(await commitOne(6), false)
      open()
      assert.deepEqual(await fake.world.complete(joined, 1000), places)
      assert.equal(one.lossCount, 0)
      assert.equal(await commitOne(6), true)
      assert.equal(fake.group.committed.get('orders/0'), 6)
    })

    it('leaves while it waits for the others to join', async () => {
      await kept()
      const open = holdUp()
      const joined = assert.rejects(one.join(), /UNKNOWN_MEMBER_ID: .*left its group/)
      await fake.world.runFor(100)
      await fake.world.complete(one.close(), 100)
      assert.equal(fake.group.members.size, 0)
      open()
      await fake.world.complete(joined, 1000)
      assert.equal(fake.group.members.size, 0)
    })

    it('notices a second rebalance immediately', async () => {
      await kept()
      fake.group.generation++
      await fake.world.runFor(50)
      assert.equal(changes, 1)
      assert.equal(one.mustRejoin, true)
    })

    it('uses the eager assignor while some members lack the cooperative one', async () => {
      await kept()
      assert.equal(one.isCooperative, true)
      fake.group.protocolName = 'range'
      assert.deepEqual(await kept(), [false, false, false])
      assert.equal(one.lossCount, 1, 'others may have had it at once')
      assert.equal(one.isCooperative, false, 'next time it gives up all first')
      fake.group.protocolName = undefined
      assert.deepEqual(await kept(), [false, false, false])
      assert.equal(one.lossCount, 1)
      assert.deepEqual(await kept(), [true, true, true])
    })
  })

  it('follows a coordinator that moves, and stays the same member', async () => {
    await join()
    const { memberId, generation } = member.identity
    fake.group.coordinatorId = 2
    await commit(5, 500)
    assert.equal(fake.group.committed.get('orders/0'), 5)
    await fake.world.runFor(1100)
    assert.equal(callsOf('heartbeat').at(-1), 'heartbeat 2')
    assert.equal(member.mustRejoin, false)
    assert.deepEqual(member.identity, { memberId, generation })
  })

  it('retries a heartbeat promptly after the coordinator moves', async () => {
    await join()
    fake.group.coordinatorId = 3
    await fake.world.runFor(700)
    assert.deepEqual(callsOf('heartbeat').slice(-2), ['heartbeat 1', 'heartbeat 3'])
  })

  it('waits while the coordinator loads', async () => {
    await join()
    fake.group.isLoading = true
    fake.after(800, () => {
      fake.group.isLoading = false
    })
    const startMs = nowMs()
    await commit(5)
    assert.ok(nowMs() - startMs < 900, `${nowMs() - startMs}`)
    assert.equal(fake.group.committed.get('orders/0'), 5)
  })

  it('never mistakes an error for a group without committed offsets', async () => {
    fake.group.committed.set('orders/0', 9)
    fake.group.isLoading = true
    fake.after(300, () => {
      fake.group.isLoading = false
    })
    assert.equal((await join())[0]!.offset, 9)
    // The same must hold if the coordinator moves between the join and the OffsetFetch.
    fake.group.coordinatorId = 2
    const joined = positions()
    const move = () => {
      if (callsOf('sync').length === 2) fake.group.coordinatorId = 3
      else fake.after(0.1, move)
    }
    move()
    assert.equal((await fake.world.complete(joined, 5000))[0]!.offset, 9)
    assert.ok(callsOf('fetch').includes('fetch 2') && callsOf('fetch').includes('fetch 3'))
  })

  it('continues after the coordinator is killed', async () => {
    await join()
    fake.kill(1)
    fake.after(300, () => {
      fake.group.coordinatorId = 2
    })
    const startMs = nowMs()
    await commit(5)
    assert.ok(nowMs() - startMs < 400, `${nowMs() - startMs}`)
    assert.equal(member.mustRejoin, false)
  })

  it('continues after the coordinator stops responding', async () => {
    await join()
    fake.freeze(1)
    fake.after(300, () => {
      fake.group.coordinatorId = 2
    })
    const startMs = nowMs()
    await commit(5)
    assert.ok(nowMs() - startMs < 1500, `${nowMs() - startMs}`)
    await fake.world.runFor(1000)
    assert.equal(member.mustRejoin, false)
  })

  it('rejoins when its member ID is unknown or its generation is stale', async () => {
    await join()
    fake.group.generation++
    await commit(5)
    assert.equal(member.mustRejoin, true)
    assert.equal(fake.group.committed.has('orders/0'), false)
    await join()
    fake.group.members.clear()
    await fake.world.runFor(1000)
    assert.equal(member.mustRejoin, true)
    await join()
    await commit(6)
    assert.equal(fake.group.committed.get('orders/0'), 6)
  })

  it('has no offsets if it was removed before fetching them', async () => {
    fake.group.hasOpenTransaction = true
    const joined = positions()
    fake.after(300, () => {
      fake.group.generation++
    })
    fake.after(1000, () => {
      fake.group.hasOpenTransaction = false
    })
    assert.deepEqual(await fake.world.complete(joined, 5000), [])
    assert.equal(member.lossCount, 1)
    assert.equal((await join()).length, 3)
    assert.equal(member.mustRejoin, false, 'what it was given is its own')
    await commit(5)
    assert.equal(fake.group.committed.get('orders/0'), 5)
  })

  it('does not commit offsets from before its removal after it rejoins', async () => {
    await join()
    fake.group.isLoading = true
    const commit = member.commit([place(0, 5)])
    await fake.world.runFor(1500) // by now the retry backoff exceeds the heartbeat interval
    fake.group.generation++
    fake.group.isLoading = false
    await fake.world.runUntil(() => member.mustRejoin, 1000)
    await join()
    assert.equal(await fake.world.complete(commit, 5000), false)
    assert.equal(member.lossCount, 1)
    assert.equal(fake.group.committed.has('orders/0'), false)
  })

  it('times out when no coordinator is available', async () => {
    member = new GroupMember(cluster, { group: 'g', topics: ['orders'], retryTimeoutMs: 1000 })
    fake.group.coordinatorId = -1
    const isMissing = (error: unknown) => error instanceof KafkaError && error.code === 15
    await assert.rejects(join(), isMissing)
    fake.group.coordinatorId = 2
    await join()
    fake.group.coordinatorId = -1
    await assert.rejects(commit(5), isMissing)
  })

  it('leaves the group, even if the coordinator is unreachable', async () => {
    await join()
    await fake.world.complete(member.close(), 1000)
    assert.deepEqual(callsOf('leave'), ['leave 1'])
    assert.equal(fake.group.members.size, 0)
    member = new GroupMember(cluster, { group: 'g', topics: ['orders'] })
    await join()
    fake.freeze(1)
    const startMs = nowMs()
    await fake.world.complete(member.close(), 5000)
    assert.ok(nowMs() - startMs < 1100)
  })
})
