import assert from 'node:assert/strict'
import { RECORDS_AT } from '../../../../base/wire/batch/batch-layout.ts'
import type { MetadataRecord } from '../../image/records.ts'
import { readCheckpoint } from '../snapshot-files.ts'
import { snapshotBatches } from '../snapshot-writer.ts'
import { mergeSnapshots } from './snapshot-merge.ts'

const membership = { voters: [{ nodeId: 1, directoryId: '' }], outgoing: [] }

const features = (featureLevel: number): MetadataRecord[] =>
  Array.from({ length: 1200 }, (_, i) => {
    return { type: 'FeatureLevelRecord', name: `feature-${i}`, featureLevel }
  })

/** A header, three batches of records and a footer, with one bit flipped in one of them. */
function corruptCopy(records: MetadataRecord[], nowMs: number, index: number, at: number): Buffer {
  const batches = [...snapshotBatches({ endOffset: 9, term: 2, membership }, { records, nowMs })]
  batches[index]![at]! ^= 1
  return Buffer.concat(batches)
}

describe('kafka/metadata/quorum/repair/snapshot-merge', () => {
  it('combines copies that were written at different times', () => {
    const records = features(1)
    const sizeAt = 10
    for (let index = 0; index < 5; index++) {
      const one = corruptCopy(records, 1000, index, sizeAt)
      const other = corruptCopy(records, 2000, (index + 1) % 5, RECORDS_AT + 4)
      const { bytes } = mergeSnapshots([one, other])
      assert.deepEqual(readCheckpoint('merged', bytes!).records, records)
    }
  })

  it('does not combine copies with different records, and keeps the larger part', () => {
    const one = corruptCopy(features(1), 1000, 2, RECORDS_AT)
    const other = corruptCopy(features(2), 1000, 3, RECORDS_AT)
    const { bytes, records } = mergeSnapshots([one, other])
    assert.equal(bytes, undefined)
    assert.deepEqual(records, features(2).slice(0, 1000))
  })
})
