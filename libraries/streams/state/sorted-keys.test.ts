import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { SortedKeys } from './sorted-keys.ts'

describe('SortedKeys', () => {
  it('behaves like a sorted array while it grows to many pages and shrinks again', async () => {
    const unit = fc.constantFrom('\0', 'a', 'b', '\x80', '\xff')
    const keys = await fc.sample(fc.string({ unit, maxLength: 7 }), { numRuns: 4000 })
    keys.push('b'.repeat(100_000))
    let set = new SortedKeys()
    const model = new Set<string>()
    const check = (from: string, to: string) => {
      const sorted = [...model].sort()
      const inRange = sorted.filter((key) => key >= from && key < to)
      assert.deepEqual([...set], sorted)
      assert.deepEqual([set.size, set.first()], [model.size, sorted[0]])
      assert.deepEqual(set.between(from, to), inRange)
      assert.deepEqual(set.between(from, to, 3), inRange.slice(0, 3))
      for (const [at, key] of sorted.entries()) assert.equal(set.before(key), sorted[at - 1])
    }
    for (const [at, key] of keys.entries()) {
      assert.equal(set.add(key), !model.has(key))
      model.add(key)
      if (at % 400 === 1) check(key, keys[at - 1]!)
      if (at === 2000) set = SortedKeys.fromSorted(set)
    }
    for (const [at, key] of keys.toSorted().entries()) {
      assert.equal(set.delete(key), model.delete(key))
      if (at % 400 !== 1) continue
      assert.equal(set.add(''), !model.has(''))
      model.add('')
      check('', keys[at]!)
    }
    set.delete('')
    model.delete('')
    check('', '\xff')
  })
})
