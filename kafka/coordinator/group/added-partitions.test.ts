import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { context, GroupWorld } from './testing/group-world.ts'

const DAY_MS = 86_400_000

async function world(options: ConstructorParameters<typeof GroupWorld>[0] = {}) {
  const w = new GroupWorld(options)
  grow(w, 2)
  await w.lead()
  return w
}

function grow(w: GroupWorld, partitionCount: number): void {
  w.topics.set('orders', { ...w.topics.get('orders')!, partitionCount })
}

/** Returns the offsets from which consumers would read the first partitions. */
async function starts(w: GroupWorld, length: number): Promise<number[]> {
  const partitionIndexes = Array.from({ length }, (_, index) => index)
  const topics = [{ name: 'orders', topicId: ZERO_UUID, partitionIndexes }]
  const groups = [{ groupId: 'group', memberId: null, memberEpoch: -1, topics }]
  const request = { groupId: '', topics: null, groups, requireStable: true }
  const response = await w.complete(w.coordinator.offsetFetch(context(9), request))
  return [...response.groups![0]!.topics[0]!.partitions].map((one) => one.committedOffset)
}

async function remove(w: GroupWorld, ...indexes: number[]): Promise<void> {
  const partitions = indexes.map((partitionIndex) => ({ partitionIndex }))
  const request = { groupId: 'group', topics: [{ name: 'orders', partitions }] }
  assert.equal((await w.complete(w.coordinator.offsetDelete(context(0), request))).errorCode, 0)
}

describe('partitions that are added to a topic', () => {
  it('start at their beginning, unlike older ones without an offset', async () => {
    const w = await world()
    await w.complete(w.commit(25))
    grow(w, 4)
    await w.complete(w.commit(26))
    assert.deepEqual(await starts(w, 5), [26, -1, 0, 0, -1])
    const { offsets } = w.coordinator.groupSnapshot('group')!
    assert.deepEqual(
      offsets.map(({ partition, offset }) => `${partition}=${offset}`),
      ['0=26', '2=0', '3=0'],
    )
    assert.equal(((await w.complete(w.coordinator.positions(0))) as unknown[]).length, 3)
  })

  it('start at their log start offset once their first records are deleted', async () => {
    const w = await world()
    w.cluster.settings.set('expired.offset.reset', 'none')
    await w.complete(w.commit(0))
    grow(w, 3)
    w.logStartOffset = 40
    assert.deepEqual(await starts(w, 3), [0, -1, 40])
  })

  it('start at their beginning if a member learns of them before its coordinator', async () => {
    const w = await world()
    await w.complete(w.commit(25))
    await w.stable(1)
    assert.deepEqual(await starts(w, 3), [25, -1, 0])
  })

  it('are not inherited by a new topic with the same name', async () => {
    const w = await world()
    await w.complete(w.commit(25, { partition: 1 }))
    w.addTopic('orders', 4)
    assert.deepEqual(await starts(w, 4), [-1, -1, -1, -1])
    await w.complete(w.commit(3))
    grow(w, 5)
    await w.lead()
    assert.deepEqual(await starts(w, 5), [3, -1, -1, -1, 0])
  })

  it('are not read again after their offset has expired', async () => {
    const w = await world({ offsetsRetentionMs: DAY_MS })
    await w.complete(w.commit(1))
    grow(w, 3)
    await w.complete(w.commit(9, { partition: 2 }))
    await w.scheduler.runFor(0.8 * DAY_MS)
    await w.complete(w.commit(2))
    await w.scheduler.runFor(0.8 * DAY_MS)
    assert.deepEqual(await starts(w, 3), [2, -1, -1])
    await w.scheduler.runFor(0.8 * DAY_MS)
    assert.equal(await w.state(), 'Dead')
  })

  it('start at their beginning for offsets that were stored without a count', async () => {
    const w = new GroupWorld()
    grow(w, 0)
    await w.lead()
    await w.complete(w.commit(25))
    grow(w, 2)
    await w.lead()
    await w.scheduler.runFor(1000)
    grow(w, 3)
    await w.lead()
    assert.deepEqual(await starts(w, 3), [25, -1, 0])
  })

  it('follow a model through commits, deletions and failovers', async () => {
    const kinds = ['commit', 'commit', 'commit with retention', 'grow', 'delete', 'lead'] as const
    const step = fc.tuple(fc.constantFrom(...kinds), fc.nat(), fc.nat())
    const property = fc.property(fc.array(step, { minLength: 15 }), async (steps) => {
      const w = await world()
      // A partition is 'added' until the group commits or deletes its offset.
      let model: (number | 'added')[] = [-1, -1]
      const hasOffsets = () => model.some((one) => one !== 'added' && one >= 0)
      for (const [kind, a, b] of steps) {
        const partition = a % model.length
        if (kind === 'lead') await w.lead()
        else if (kind === 'grow') grow(w, model.push(hasOffsets() ? 'added' : -1))
        else if (kind !== 'delete') {
          const retentionTimeMs = kind === 'commit' ? -1 : DAY_MS
          await w.complete(w.commit(b, { partition, retentionTimeMs }))
          model[partition] = b
        } else if (hasOffsets()) {
          await remove(w, partition, b % model.length)
          model[partition] = model[b % model.length] = -1
          if (!hasOffsets()) model = model.map(() => -1)
        }
        const expected = model.map((one) => (one === 'added' ? 0 : one))
        assert.deepEqual(await starts(w, model.length), expected)
        const listed = expected.flatMap((one, at) => (one < 0 ? [] : [[`orders/${at}`, one]]))
        assert.deepEqual(await w.complete(w.offsets()), Object.fromEntries(listed))
      }
    })
    await fc.assert(property, { numRuns: 50 })
  })
})
