import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { OWN_SOFTWARE } from '../../../base/wire/messages/18-api-versions.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { EXPIRED_RESET } from './offset-fetch.ts'
import { context, GroupWorld } from './testing/group-world.ts'

describe('kafka/coordinator/group/offset-fetch', () => {
  it('raises an expired offset for consumers, but not for those that look for a loss', async () => {
    const cases = fc.record({
      stored: fc.integer({ min: -2, max: 6 }),
      logStartOffset: fc.nat(6),
      asker: fc.constantFrom('librdkafka', 'unnamed', 'tool', OWN_SOFTWARE),
      policy: fc.constantFrom('earliest', 'earliest', 'none'),
    })
    await fc.assert(
      fc.asyncProperty(cases, async ({ stored, logStartOffset, asker, policy }) => {
        const w = new GroupWorld()
        await w.lead()
        w.cluster.settings.set(EXPIRED_RESET, policy)
        const partitions = [
          {
            partitionIndex: 0,
            committedOffset: stored,
            committedLeaderEpoch: 3,
            committedMetadata: 'm',
          },
        ]
        const commit = {
          groupId: 'group',
          generationIdOrMemberEpoch: -1,
          memberId: '',
          groupInstanceId: null,
          retentionTimeMs: -1,
          topics: [{ name: 'orders', topicId: w.topics.get('orders')!.id, partitions }],
        }
        await w.complete(w.coordinator.offsetCommit(context(9), commit))
        const fetch = async (name: string) => {
          const named = [{ name: 'orders', topicId: ZERO_UUID, partitionIndexes: [0] }]
          const topics = name === 'tool' ? null : named
          const groups = [{ groupId: 'group', memberId: null, memberEpoch: -1, topics }]
          const software = name === 'unnamed' ? undefined : { name, version: '1' }
          const request = { groupId: '', topics: null, groups, requireStable: false }
          const asked = w.coordinator.offsetFetch({ ...context(9), software }, request)
          return (await w.complete(asked)).groups![0]!.topics[0]!.partitions[0]!
        }
        const before = await fetch(asker)
        w.logStartOffset = logStartOffset
        const isConsumer = asker === 'librdkafka' || asker === 'unnamed'
        const isRaised =
          isConsumer && policy === 'earliest' && stored >= 0 && stored < logStartOffset
        const raised = { ...before, committedOffset: logStartOffset, committedLeaderEpoch: -1 }
        assert.deepEqual(await fetch(asker), isRaised ? raised : before)
        assert.equal((await fetch('tool')).committedOffset, stored)
        assert.deepEqual(w.coordinator.skipped.take('group'), [], 'the group has no members')
        // A consumer that assigns its partitions by hand shows itself only by its commit.
        partitions[0]!.committedOffset = 7
        const skip = { topic: 'orders', partition: 0, offset: stored, startOffset: logStartOffset }
        for (const expected of [isRaised ? [skip] : [], []]) {
          await w.complete(w.coordinator.offsetCommit(context(9), commit))
          assert.deepEqual(w.coordinator.skipped.take('group'), expected)
        }
      }),
    )
  })
})
