import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { PARTITIONER_NAMES, PARTITIONERS, type PartitionerName } from '../partitioner.ts'
import { partitionerOf } from './key-placement.ts'

const placedBy = (name: PartitionerName, count: number, prefix: string, length = 100) =>
  Array.from({ length }, (_, at) => {
    const key = Buffer.from(`${prefix}-customer-${at}`)
    return { key, partition: PARTITIONERS[name](key, count)! }
  })

describe('libraries/client/admin/key-placement', () => {
  const names = fc.constantFrom(...PARTITIONER_NAMES)
  const counts = fc.integer({ min: 2, max: 50 })

  it('finds the partitioner of a topic, also after it has grown', async () => {
    await fc.assert(
      fc.property(names, counts, counts, fc.string(), (name, count, added, prefix) => {
        const old = placedBy(name, count, prefix)
        assert.equal(partitionerOf(old, count, false), name)
        const all = [...old, ...placedBy(name, count + added, `new${prefix}`)]
        assert.equal(partitionerOf(all, count + added, true), name)
        assert.equal(partitionerOf(all, count + added, false), undefined)
      }),
    )
  })

  it('keeps a few keys in their partitions, and prefers the default partitioner', async () => {
    await fc.assert(
      fc.property(names, counts, fc.nat(3), fc.string(), (name, count, length, prefix) => {
        const keys = placedBy(name, count, prefix, length)
        const found = partitionerOf(keys, count, true)!
        assert.deepEqual(placedBy(found, count, prefix, length), keys)
        if (name === 'java') assert.equal(found, name)
      }),
    )
  })

  it('finds none if two have placed the keys', () => {
    const keys = [...placedBy('java', 6, 'a'), ...placedBy('librdkafka', 6, 'b')]
    assert.equal(partitionerOf(keys, 6, true), undefined)
  })
})
