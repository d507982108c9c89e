import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { type CommittedOffset, Offsets, offsetTombstone } from './offsets.ts'

describe('stored offsets', () => {
  it('equal a plain map, and take no memory once they are deleted', async () => {
    const committed = fc.record(
      {
        offset: fc.maxSafeInteger(),
        leaderEpoch: fc.integer(),
        commitTimestampMs: fc.maxSafeNat(),
        metadata: fc.constantFrom('', '', 'm'),
        expireTimestampMs: fc.constantFrom(-1, -1, 5),
        topicId: fc.constantFrom('old', 'new'),
      },
      { noNullPrototype: true },
    )
    const name = fc.constantFrom('a', 'b', 'c')
    const step = fc.tuple(name, name, fc.nat(5), fc.option(committed, { freq: 3 }))
    const property = fc.property(fc.array(step, { minLength: 40 }), (steps) => {
      const offsets = new Offsets()
      const model = new Map<string, CommittedOffset>()
      for (const [group, topic, partition, one] of steps) {
        const value = one && {
          ...one,
          commitTimestamp: one.commitTimestampMs,
          expireTimestamp: one.expireTimestampMs,
          firstPartitionCount: 6,
        }
        offsets.replay({ type: 'offset-commit', group, topic, partition, value })
        if (one === null) model.delete(group + topic + partition)
        else model.set(group + topic + partition, one)
        assert.deepEqual(offsets.get(group, topic, partition), one ?? undefined)
      }
      const found = new Map<string, CommittedOffset>()
      for (const group of offsets.groupIds()) {
        for (const [topic, partitions] of offsets.of(group)) {
          assert.ok(offsets.hasTopic(topic))
          for (const [partition, one] of partitions) found.set(group + topic + partition, one)
        }
      }
      assert.deepEqual(found, model)
      assert.equal(offsets.size, model.size)
      for (const [group, topic, index] of steps)
        offsets.replay(offsetTombstone(group, topic, index))
      assert.deepEqual(
        [offsets.sizeBytes, offsets.groupCount, offsets.hasTopic('a')],
        [0, 0, false],
      )
    })
    await fc.assert(property)
  })
})
