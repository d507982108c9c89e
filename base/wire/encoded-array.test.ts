import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { EncodedArray } from './encoded-array.ts'
import { offsetFetch } from './messages/09-offset-fetch.ts'
import { listGroups } from './messages/16-list-groups.ts'
import { listTransactions } from './messages/66-list-transactions.ts'
import { ELEMENTS_MAX, REQUEST_ELEMENTS_MAX, WireError } from './reader.ts'
import { GatheringWriter } from './writer.ts'

describe('base/wire: long arrays', () => {
  it('writes the same bytes for an encoded array as for a plain one', async () => {
    const counts = fc.oneof(fc.nat(800), fc.constantFrom(0, 16, 17, 255, 256, 257, 512))
    const property = fc.property(counts, fc.nat(5), fc.string(), (count, version, name) => {
      const groups = Array.from({ length: count }, (_, at) => ({
        groupId: name + at,
        protocolType: '',
      }))
      const array = new EncodedArray<(typeof groups)[number]>(listGroups, version, 'groups')
      for (const group of groups) array.push(group)
      const response = { errorCode: 0, groups: array.finish() }
      // In another version, the elements are decoded and encoded again.
      for (const codec of [version, 5 - version].map(listGroups.responseCodec)) {
        const expected = codec.encode({ errorCode: 0, groups })
        assert.deepEqual(codec.encode(response), expected)
        const writer = new GatheringWriter()
        codec.write(writer, response)
        assert.deepEqual(Buffer.concat([...writer.parts, writer.finish()]), expected)
      }
    })
    await fc.assert(property, { numRuns: 25 })
  })

  it('limits the elements below each entry of a long list separately', () => {
    const codec = offsetFetch.requestCodec(9)
    const decode = (count: number) => {
      const topics = [{ name: 'orders', partitionIndexes: new Array<number>(count).fill(0) }]
      return codec.decodeRequest(
        codec.encode({ groups: ['a', 'b'].map((groupId) => ({ groupId, topics })) }),
      )
    }
    assert.equal(decode(REQUEST_ELEMENTS_MAX - 1).groups.length, 2)
    assert.throws(() => decode(REQUEST_ELEMENTS_MAX), WireError)
  })

  it('decodes a response of any number of elements', () => {
    const codec = listTransactions.responseCodec(0)
    const unknownStateFilters = new Array<string>(ELEMENTS_MAX + 1).fill('')
    const bytes = codec.encode({ errorCode: 0, unknownStateFilters, transactionStates: [] })
    assert.equal(codec.decode(bytes).unknownStateFilters.length, ELEMENTS_MAX + 1)
  })
})
