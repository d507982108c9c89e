import assert from 'node:assert/strict'
import { forEachConcurrently } from './concurrency.ts'

const settle = () => new Promise(setImmediate)

describe('base/concurrency', () => {
  it('starts the next item as soon as any call ends, and stays within the limit', async () => {
    const finish = new Map<string, () => void>()
    let isDone = false
    const done = forEachConcurrently(['a', 'b', 'c', 'd'], 2, (item) => {
      return new Promise((resolve) => finish.set(item, resolve))
    }).then(() => {
      isDone = true
    })
    assert.deepEqual([...finish.keys()], ['a', 'b'])
    for (const [item, started] of Object.entries({ b: 'abc', c: 'abcd', d: 'abcd' })) {
      finish.get(item)!()
      await settle()
      assert.equal([...finish.keys()].join(''), started)
    }
    assert.equal(isDone, false)
    finish.get('a')!()
    await done
  })

  it('rejects on a failure while the other workers finish the remaining items', async () => {
    function* numbers() {
      yield* [1, 2, 3, 4]
    }
    const seen: number[] = []
    const failure = new Error('failed')
    const done = forEachConcurrently(numbers(), 2, async (item) => {
      if (item === 1) throw failure
      seen.push(item)
    })
    await assert.rejects(done, failure)
    await settle()
    assert.deepEqual(seen, [2, 3, 4])
  })
})
