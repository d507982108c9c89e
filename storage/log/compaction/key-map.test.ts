import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { KeyMap } from './key-map.ts'

/** The arguments for a record whose key is surrounded by other bytes. */
const recordOf = (key: number, offset: number) =>
  [Buffer.from(`${offset % 10}key ${key}${offset}`), offset, 1, `key ${key}`.length] as const

describe('storage/log/compaction/key-map', () => {
  it('knows the superseded records in and around its bitmap, until it is 90% full', () => {
    const random = new SimRandom(SEED)
    const startOffset = 2 ** 40
    const map = new KeyMap(1024, startOffset, random)
    const latest = new Map<number, number>()
    // The bitmap covers 8,192 offsets, and the records arrive in any order.
    const records = Array.from({ length: 20_000 }, (_, at) => ({
      key: random.below(1200),
      offset: startOffset - 1000 + at,
      order: random.unit(),
    })).sort((a, b) => a.order - b.order)
    let rejected = 0
    for (const { key, offset } of records) {
      if (offset < startOffset) continue
      const isAdded = map.set(...recordOf(key, offset))
      assert.equal(isAdded, latest.has(key) || latest.size < 921, `seed ${SEED}`)
      if (isAdded) latest.set(key, Math.max(offset, latest.get(key) ?? 0))
      else rejected++
    }
    assert.ok(rejected > 0)
    assert.equal(map.size, 921)
    for (const { key, offset } of records) {
      assert.equal(map.get(Buffer.from(`key ${key}`)), latest.get(key) ?? -1, `seed ${SEED}`)
      const isSuperseded = map.isSuperseded(...recordOf(key, offset))
      assert.equal(isSuperseded, offset < (latest.get(key) ?? -1), `seed ${SEED}`)
    }
  })

  it('distinguishes the empty key and offset 0 from a free slot', () => {
    const map = new KeyMap(16, 0, new SimRandom(SEED))
    assert.equal(map.get(Buffer.alloc(0)), -1)
    assert.ok(map.set(Buffer.alloc(0), 0))
    assert.equal(map.get(Buffer.alloc(0)), 0)
    assert.equal(map.get(Buffer.alloc(1)), -1)
  })

  it('lets only a later record supersede one, and does so immediately', () => {
    const map = new KeyMap(16, 0, new SimRandom(SEED))
    assert.ok(map.set(...recordOf(1, 5)) && map.set(...recordOf(1, 5)))
    assert.equal(map.isSuperseded(...recordOf(1, 5)), false)
    assert.ok(map.set(...recordOf(1, 6)))
    assert.equal(map.isSuperseded(...recordOf(1, 5)), true)
  })
})
