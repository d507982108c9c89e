import assert from 'node:assert/strict'
import { retainedBytes } from '../../../base/testing/retained-bytes.ts'
import { COORDINATOR_NOT_AVAILABLE, INVALID_COMMIT_OFFSET_SIZE } from '../../../base/wire/errors.ts'
import { ConsumerWorld } from './testing/consumer-world.ts'
import { context } from './testing/group-world.ts'

const COUNT = 2000
const PARTITIONS = Array.from({ length: 12 }, (_, partitionIndex) => {
  return { partitionIndex, committedOffset: 5e9, committedLeaderEpoch: 1, committedMetadata: '' }
})

function commit(world: ConsumerWorld, groupId: string) {
  const topics = [
    { name: 'orders', topicId: world.topics.get('orders')!.id, partitions: PARTITIONS },
  ]
  return world.commit(0, { groupId, topics })
}

/** Each returns a function that makes the member leave. */
const JOINS = {
  standalone: async () => async () => {},
  async classic(world: ConsumerWorld, groupId: string) {
    const { memberId } = await world.enter({ groupId })
    const members = [{ memberId, groupInstanceId: null, reason: null }]
    return () => world.coordinator.leaveGroup(context(5), { groupId, memberId: '', members })
  },
  async consumer(world: ConsumerWorld, groupId: string) {
    await world.send('m', 0, { groupId })
    return () => world.send('m', -1, { groupId })
  },
}

async function worldWith(
  create: (world: ConsumerWorld, groupId: () => string) => Promise<unknown>,
) {
  const world = new ConsumerWorld({ offsetsRetentionMs: 60_000 })
  world.resize('orders', 12)
  await world.lead()
  // Each request has its own copy of the ID, as on the wire.
  const idOf = (i: number) => () => Buffer.from(String(i).padStart(36, 'g')).toString()
  await world.complete(Promise.all(Array.from({ length: COUNT }, (_, i) => create(world, idOf(i)))))
  return world
}

const estimateOf = (world: ConsumerWorld) => [...world.coordinator.shards()][0]!.sizeBytes

/** Returns the memory that is freed for each group when the coordinator resigns. */
async function measure(world: ConsumerWorld): Promise<number> {
  const estimate = estimateOf(world) / COUNT
  const bytes = -(await retainedBytes(() => world.coordinator.onResignation(0))) / COUNT
  assert.ok(estimate > 0.75 * bytes && estimate < 1.6 * bytes, `${bytes} bytes, not ${estimate}`)
  return bytes
}

describe('the memory of groups', () => {
  for (const [kind, join] of Object.entries(JOINS)) {
    const abandon = async (world: ConsumerWorld, groupId: () => string) => {
      await (await join(world, groupId()))()
      assert.equal(await commit(world, groupId()), 0)
    }

    it(`is 1 KiB for an abandoned ${kind} group with 12 offsets, until it expires`, async () => {
      const world = await worldWith(abandon)
      const estimate = estimateOf(world)
      const bytes = await measure(world)
      assert.ok(bytes <= 1024, `${bytes} bytes`)
      await world.lead()
      assert.equal(estimateOf(world), estimate)
      await world.scheduler.runFor(700_000)
      assert.equal(estimateOf(world), 0)
    })

    if (kind === 'standalone') continue
    it(`is estimated for a ${kind} group with a member`, async () => {
      await measure(await worldWith((world, groupId) => join(world, groupId())))
    })
  }

  it('is estimated for a consumer group with 500 topics', async () => {
    const world = new ConsumerWorld()
    const names = Array.from({ length: 500 }, (_, index) => `tenant-${index}`)
    for (const name of names) {
      const id = Buffer.from(name.padEnd(16)).toString('base64url')
      world.topics.set(name, { name, id, partitionCount: 1 })
    }
    await world.lead()
    for (let index = 0; index < 20; index++) {
      const subscribedTopicNames = names.map((name) => Buffer.from(name).toString())
      await world.complete(world.send('m', 0, { groupId: `${index}`, subscribedTopicNames }))
    }
    await measure(world)
  })

  it('limits the new offsets of an existing group, but never its updates', async () => {
    const world = new ConsumerWorld()
    await world.lead()
    await world.complete(world.commit(1))
    world.admitState = () => 'full'
    const commits = [{}, { partition: 1 }, { topic: 'clicks' }].map((one) => world.commit(2, one))
    assert.deepEqual(await world.complete(Promise.all(commits)), [
      0,
      INVALID_COMMIT_OFFSET_SIZE,
      INVALID_COMMIT_OFFSET_SIZE,
    ])
  })

  it('grows by no commit that the budget rejects, and still stores its updates', async () => {
    const world = new ConsumerWorld()
    await world.lead()
    await world.complete(world.commit(1, { metadata: 'short' }))
    let asked = 0
    world.admitState = () => `full ${++asked}`
    await world.complete(
      world.commit(2, { partition: 1, memberId: 'gone', generationIdOrMemberEpoch: 1 }),
    )
    assert.equal(asked, 0, 'an invalid commit is not charged')
    const withMetadata = (metadata: string) => world.complete(world.commit(2, { metadata }))
    assert.equal(await withMetadata('a little longer'), 0)
    assert.equal(await withMetadata('x'.repeat(4000)), INVALID_COMMIT_OFFSET_SIZE)
    await world.complete(commit(world, 'group'))
    const { offsets } = world.coordinator.groupSnapshot('group')!
    assert.deepEqual(
      offsets.map(({ offset }) => offset),
      [5e9],
    )
  })

  it('fails a listing that would lack the groups that do not fit', async () => {
    const world = await worldWith((one, groupId) => one.commit(0, { groupId: groupId() }))
    world.heapShortage = 'full'
    await world.lead()
    const listing = world.coordinator.listGroups(
      context(5),
      { statesFilter: [], typesFilter: [] },
      () => true,
    )
    assert.equal((await world.complete(listing)).errorCode, COORDINATOR_NOT_AVAILABLE)
  })

  it('is freed in small batches when a topic is deleted', async () => {
    const world = await worldWith((one, groupId) => commit(one, groupId()))
    const { batches } = world.partitions[0]!
    const { length } = batches
    // Each reading of the clock stands for a little work.
    const monotonicMs = world.clock.monotonicMs.bind(world.clock)
    world.clock.monotonicMs = () => {
      world.clock.busyMs += 0.02
      return monotonicMs()
    }
    world.coordinator.onTopicsDeleted([{ name: 'orders', topicId: world.topics.get('orders')!.id }])
    await world.scheduler.runFor(5000)
    assert.ok([...world.coordinator.stats()].every(({ offsets }) => offsets.size === 0))
    assert.ok(batches.slice(length).every((batch) => batch.length < 50_000))
  })
})
