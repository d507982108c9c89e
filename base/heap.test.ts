import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Heap } from './heap.ts'

describe('heap', () => {
  it('pops items in order, with pushes in between', async () => {
    await fc.assert(
      fc.property(fc.array(fc.option(fc.integer())), (steps) => {
        const heap = new Heap<number>((a, b) => a < b)
        const model: number[] = []
        for (const step of steps) {
          if (step !== null) {
            heap.push(step)
            model.push(step)
          } else {
            model.sort((a, b) => a - b)
            assert.equal(heap.peek(), model[0])
            assert.equal(heap.pop(), model.shift())
          }
          assert.equal(heap.size, model.length)
        }
      }),
      { seed: 1 },
    )
  })
})
