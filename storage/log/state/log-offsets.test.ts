import assert from 'node:assert/strict'
import { LogOffsets } from './log-offsets.ts'

/** Returns offsets with the start at 2, and records synced to 4, accepted to 6 and ending at 8. */
function spread(): LogOffsets {
  const offsets = new LogOffsets(2, 4)
  offsets.reset(2, 4)
  offsets.append(4, 5)
  offsets.accept()
  offsets.append(6, 7)
  return offsets
}

const valuesOf = ({ start, synced, accepted, end }: LogOffsets) => [start, synced, accepted, end]

describe('storage/log/state/log-offsets', () => {
  it('rolls back only the batches that were not accepted', () => {
    const offsets = spread()
    offsets.rollBack()
    assert.deepEqual(valuesOf(offsets), [2, 4, 6, 6])
  })

  it('lowers the start and the synced offset when a truncation finishes', () => {
    const offsets = spread()
    offsets.beginTruncation(1)
    assert.deepEqual(valuesOf(offsets), [2, 4, 1, 1])
    assert.throws(() => offsets.accept(), /synced <= accepted/)
    offsets.finishTruncation()
    assert.deepEqual(valuesOf(offsets), [1, 1, 1, 1])
  })

  it('rejects every transition that would break the order', () => {
    assert.throws(() => spread().append(7, 8), /increase/)
    assert.throws(() => spread().append(9, 8), /increase/)
    assert.throws(() => spread().advanceSynced(3), /only advances/)
    assert.throws(() => spread().advanceSynced(7), /synced <= accepted/)
    assert.throws(() => spread().advanceStart(1), /only advances/)
    assert.throws(() => spread().recoverStart(1), /before its end/)
    assert.throws(() => spread().recoveryPointSaved(5), /durable/)
  })
})
