import assert from 'node:assert/strict'
import { willEnd } from './hanging.ts'

describe('libraries/client/admin/hanging', () => {
  const open = { topic: 't', partition: 1, producerId: 7, producerEpoch: 3, coordinatorEpoch: 0 }
  const known = { producerIds: [7, -1], producerEpoch: 3, state: 'Ongoing', partitions: [open] }

  it('expects a marker only from a coordinator whose marker the partition would accept', () => {
    assert.ok(willEnd(open, known))
    assert.ok(willEnd(open, { ...known, producerIds: [8, 7], producerEpoch: 0 }))
    for (const change of [
      { producerEpoch: 2 },
      { producerIds: [8] },
      { state: 'CompleteCommit' },
      { partitions: [{ topic: 't', partition: 0 }] },
    ]) {
      assert.equal(willEnd(open, { ...known, ...change }), false, JSON.stringify(change))
    }
  })
})
