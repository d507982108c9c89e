import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { ConsumerWorld } from './testing/consumer-world.ts'
import { context, type GroupWorld, subscription } from './testing/group-world.ts'

type Protocol = 'classic' | 'consumer'

/** A group of one member that reads `logs`, whose partitions have the given end offsets. */
async function start(protocol: Protocol, ends: number[]) {
  const w = new ConsumerWorld({ maxSessionTimeoutMs: 60_000 })
  w.emptyOffsets = async (asked) => asked.map((one) => (ends[one.partition] === 0 ? 0 : undefined))
  if (ends.length > 0) w.addTopic('logs', ends.length)
  await w.lead()
  const topics = ['logs', 'orders']
  let claim: { memberId: string; generationIdOrMemberEpoch: number }
  if (protocol === 'classic') {
    const protocols = [{ name: 'range', metadata: subscription(...topics) }]
    const [joined] = await w.stable(1, { protocols })
    claim = { memberId: joined!.memberId, generationIdOrMemberEpoch: joined!.generationId! }
  } else {
    const { memberEpoch } = await w.beat('a', 0, { subscribedTopicNames: topics })
    claim = { memberId: 'a', generationIdOrMemberEpoch: memberEpoch }
  }
  const commit = async (offset: number, partition: number, topic = 'logs') => {
    assert.equal(await w.complete(w.commit(offset, { ...claim, topic, partition })), 0)
    await w.scheduler.runFor(10)
  }
  const resize = (partitionCount: number) => {
    const isNew = !w.topics.has('logs')
    if (isNew) w.addTopic('logs', partitionCount)
    const topic = { ...w.topics.get('logs')!, partitionCount }
    w.topics.set('logs', topic)
    const change = { topics: new Set(['logs']), areAclsChanged: false }
    w.coordinator.onClusterChanged({ ...change, newTopics: isNew ? [topic] : [] })
    while (ends.length < partitionCount) ends.push(0)
  }
  return { w, commit, resize }
}

async function fetch(w: GroupWorld, partitionIndexes: number[], name = 'logs'): Promise<number[]> {
  const topics = [{ name, topicId: ZERO_UUID, partitionIndexes }]
  const groups = [{ groupId: 'group', memberId: null, memberEpoch: -1, topics }]
  const request = { groupId: '', topics: null, groups, requireStable: true }
  const response = await w.complete(w.coordinator.offsetFetch(context(9), request))
  await w.scheduler.runFor(10)
  return [...response.groups![0]!.topics[0]!.partitions].map((one) => one.committedOffset)
}

for (const protocol of ['classic', 'consumer'] as const) {
  describe(`the start of a ${protocol} group`, () => {
    it('is stored for the partitions that were empty, and only for those', async () => {
      const { w, commit } = await start(protocol, [0, 0, 7])
      assert.deepEqual(await fetch(w, [0, 1, 2]), [-1, -1, -1])
      await commit(1, 0)
      await w.lead()
      assert.deepEqual(await w.complete(w.offsets()), { 'logs/0': 1, 'logs/1': 0 })
    })

    it('precedes a partition that is added before the first commit', async () => {
      const { w, commit, resize } = await start(protocol, [7])
      await fetch(w, [0])
      resize(2)
      await commit(8, 0)
      await w.lead()
      assert.deepEqual(await fetch(w, [0, 1]), [8, 0])
    })

    it('precedes a topic that is created while the group is subscribed to it', async () => {
      const { w, commit, resize } = await start(protocol, [])
      await commit(1, 0, 'orders')
      resize(2)
      await w.scheduler.runFor(10)
      await w.lead()
      assert.deepEqual(await fetch(w, [0, 1]), [0, 0])
    })

    it('is not stored if the group never commits, so that it follows the end', async () => {
      const { w, resize } = await start(protocol, [])
      resize(2)
      assert.deepEqual(await fetch(w, [0, 1]), [0, 0])
      assert.deepEqual(await fetch(w, [0, 1]), [-1, -1])
      assert.deepEqual(await w.complete(w.offsets()), {})
    })

    it('ignores topics to which the group is not subscribed', async () => {
      const { w, commit } = await start(protocol, [0])
      await fetch(w, [0], 'clicks')
      await commit(1, 0)
      assert.deepEqual(await w.complete(w.offsets()), { 'logs/0': 1 })
    })

    it('does not wait for leaders, and never replaces a commit or outlives its term', async () => {
      const { w, commit } = await start(protocol, [0, 0, 0])
      const replies: (() => void)[] = []
      w.emptyOffsets = (asked) =>
        new Promise((resolve) => replies.push(() => resolve(asked.map(() => 0))))
      assert.deepEqual(await fetch(w, [0, 1]), [-1, -1])
      assert.deepEqual(await fetch(w, [2]), [-1])
      await commit(5, 0)
      replies[0]!()
      await w.scheduler.runFor(10)
      await w.lead()
      replies[1]!()
      await w.scheduler.runFor(10)
      assert.deepEqual(await w.complete(w.offsets()), { 'logs/0': 5, 'logs/1': 0 })
    })

    it('follows a model through appends, new partitions, fetches and commits', async () => {
      const step = fc.tuple(fc.constantFrom('append', 'grow', 'fetch', 'commit'), fc.nat())
      const firstEnds = fc.array(fc.constantFrom(0, 9), { maxLength: 3 })
      const steps = fc.array(step, { minLength: 8 })
      const property = fc.property(firstEnds, steps, async (first, steps) => {
        const ends: number[] = [...first]
        const { w, commit, resize } = await start(protocol, ends)
        if (ends.length > 0) await fetch(w, [...ends.keys()])
        else resize(2)
        // Only a partition with records from before the start is left to `auto.offset.reset`.
        const model: number[] = ends.map((end) => (end === 0 ? 0 : -1))
        const fetched = new Set(first.keys())
        for (const [kind, pick] of [...steps, ['commit', 0] as const]) {
          const partition = pick % ends.length
          if (kind === 'append') ends[partition]!++
          else if (kind === 'grow') resize(model.push(0))
          else if (kind === 'commit') {
            model[partition] = ends[partition]!
            await commit(ends[partition]!, partition)
          } else {
            const [offset] = await fetch(w, [partition])
            assert.ok(offset === model[partition] || (offset === -1 && fetched.has(partition)))
            fetched.add(partition)
          }
        }
        await w.lead()
        assert.deepEqual(await fetch(w, [...ends.keys()]), model)
      })
      await fc.assert(property, { numRuns: 50 })
    })
  })
}
