import assert from 'node:assert/strict'
import { jsonIn } from '../client/group/numeric-json.ts'
import { metadataOf, progressIn } from './offset-metadata.ts'

describe('libraries/streams/offset-metadata', () => {
  const processed = { toOffset: 9, last: { ms: 5, tie: '\xff\0 1', offset: 8 } }
  const progress = { timeMs: 4, reachedMs: 6, processed, loops: ['a b 1'], migrated: [1, 0, 2] }

  it('reads notes that are one integer, and notes that are plain JSON', () => {
    const metadata = metadataOf('shop-1', progress)
    assert.match(metadata, /^shop-1( -?\d+)+$/)
    const plain = metadata.replace(/\d+$/, (digits) => JSON.stringify(jsonIn(digits)))
    for (const text of [metadata, plain]) assert.deepEqual(progressIn(text), progress)
  })

  it('knows nothing of an offset that another program has committed', () => {
    for (const text of ['', 'shop-1', 'a note 1', '{"a": 1}'])
      assert.deepEqual(progressIn(text), {})
  })

  it('orders processed records by offset if no tie is noted', () => {
    const last = { ...processed.last, tie: '' }
    assert.deepEqual(progressIn('shop-1 4 6 9 5 8').processed, {
      toOffset: 9,
      last,
      hasNoTie: true,
    })
  })
})
