import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { KeyMap } from './key-map.ts'

describe('storage/log/compaction/key-map', () => {
  it('keeps the largest offset of each key, until it is 90% full', () => {
    const random = new SimRandom(SEED)
    const map = new KeyMap(1024)
    const model = new Map<number, number>()
    let refused = 0
    for (let step = 0; step < 20_000; step++) {
      const key = random.below(1200)
      const offset = random.below(1_000_000)
      const isTaken = map.set(Buffer.from(`key ${key}`), offset)
      assert.equal(isTaken, model.has(key) || model.size < 921, `seed ${SEED}`)
      if (isTaken) model.set(key, Math.max(offset, model.get(key) ?? 0))
      else refused++
    }
    assert.ok(refused > 0)
    assert.equal(map.size, 921)
    for (let key = 0; key < 1200; key++) {
      assert.equal(map.get(Buffer.from(`key ${key}`)), model.get(key) ?? -1, `seed ${SEED}`)
    }
  })

  it('distinguishes the empty key and offset 0 from a free slot', () => {
    const map = new KeyMap(16)
    assert.equal(map.get(Buffer.alloc(0)), -1)
    assert.ok(map.set(Buffer.alloc(0), 0))
    assert.equal(map.get(Buffer.alloc(0)), 0)
    assert.equal(map.get(Buffer.alloc(1)), -1)
  })
})
