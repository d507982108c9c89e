import assert from 'node:assert/strict'
import type { TopicImage } from '../../kafka/metadata/image/image.ts'
import { ledAfterFailure } from './client-state.ts'
import { budgetOf, heapAdvice } from './heap.ts'

const topicOf = (...assignments: number[][]) =>
  ({ partitions: assignments.map((replicas) => ({ replicas })) }) as unknown as TopicImage

describe('the memory for the state of clients', () => {
  it('includes the coordinators of the worst single failure', () => {
    assert.equal(ledAfterFailure(topicOf([1], [1]), 1), 2)
    assert.equal(
      ledAfterFailure(topicOf([1, 2, 3], [2, 1, 3], [3, 1, 2], [3, 1, 4], [3, 2, 1]), 1),
      3,
    )
  })

  it('fits well in the heap that a node asks for', () => {
    for (let bytes = 1e6; bytes < 1e11; bytes *= 1.7) {
      const heapMib = Number(/--max-old-space-size=(\d+)/.exec(heapAdvice(bytes))![1])
      assert.ok(bytes < 0.7 * budgetOf(heapMib * 2 ** 20))
    }
  })
})
