import assert from 'node:assert/strict'
import { deflateRawSync } from 'node:zlib'
import { jsonIn } from '../client/group/metadata-json.ts'
import { metadataOf, progressIn } from './offset-metadata.ts'

describe('libraries/streams/offset-metadata', () => {
  const processed = { toOffset: 9, last: { ms: 5, tie: '\xff\0 1', offset: 8 } }
  const progress = { timeMs: 4, reachedMs: 6, processed, followers: ['a b 1'], migrated: [1, 0, 2] }

  it('writes short and long notes as one word', () => {
    for (const length of [1, 500]) {
      const noted = { ...progress, followers: Array<string>(length).fill('a b 1') }
      const metadata = metadataOf('shop-1', noted)
      assert.deepEqual(progressIn(metadata), noted)
      assert.partialDeepStrictEqual(jsonIn(metadata.split(' ').at(-1)), {
        followers: noted.followers,
      })
    }
  })

  it('reads notes that were stored as one integer', () => {
    const json = Buffer.from('{"followers":["a b 1"]}')
    for (const bytes of [json, Buffer.concat([Buffer.of(1), deflateRawSync(json)])]) {
      const metadata = `shop-1 4 6 -1 -1 -1 -1 ${BigInt(`0x${bytes.toString('hex')}`)}`
      assert.deepEqual(progressIn(metadata), { timeMs: 4, reachedMs: 6, followers: ['a b 1'] })
    }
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
