import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { bestController, outsideMajority } from './connectivity.ts'

const graphs = fc.integer({ min: 2, max: 8 }).chain((count) => {
  const id = fc.nat(count - 1)
  return fc.record({
    costs: fc.array(fc.tuple(fc.nat(1), fc.nat(10)), { minLength: count, maxLength: count }),
    // A voter with the ID `count` is down.
    voters: fc.uniqueArray(fc.nat(count), { minLength: 1 }),
    failures: fc.array(fc.record({ from: id, to: id }).filter(({ from, to }) => from !== to)),
  })
})

describe('kafka/metadata/fitness/connectivity', () => {
  it('chooses a connected majority that is as cheap as the best of all subsets', async () => {
    const property = fc.property(graphs, ({ costs, voters, failures }) => {
      const running = [...costs.keys()]
      const costOf = (outside: readonly number[] | undefined) => {
        if (outside === undefined) return Infinity
        const inside = running.filter((id) => !outside.includes(id))
        if (failures.some(({ from, to }) => inside.includes(from) && inside.includes(to)))
          return NaN
        if (2 * voters.filter((id) => inside.includes(id)).length <= voters.length) return NaN
        // The first criterion outweighs the second one of all nodes together.
        return outside.reduce((sum, id) => sum + 100 * costs[id]![0] + costs[id]![1], 0)
      }
      const all = Array.from({ length: 2 ** costs.length }, (_, bits) =>
        costOf(running.filter((id) => (bits >> id) % 2 === 1)),
      )
      const criteria = [0, 1].map((at) => (id: number) => costs[id]![at]!)
      const chosen = outsideMajority({ running, voters, failures, criteria })
      assert.equal(costOf(chosen), Math.min(...all.filter((cost) => !Number.isNaN(cost))))
    })
    await fc.assert(property, { numRuns: 300 })
  })

  it('ends its search on a large graph with many independent failures', () => {
    const running = Array.from({ length: 100 }, (_, id) => id)
    const failures = running.slice(0, 45).map((from) => ({ from, to: from + 45 }))
    assert.equal(
      outsideMajority({ running, voters: [97, 98, 99], failures, criteria: [() => 1] })?.length,
      45,
    )
  })

  it('moves the controller only to a node to which more nodes can connect', () => {
    assert.equal(bestController([1, 2], [{ from: 3, to: 1 }]), 2)
    assert.equal(bestController([1, 2], [{ from: 1, to: 3 }]), 1)
    assert.equal(
      bestController(
        [1, 2],
        [
          { from: 3, to: 1 },
          { from: 3, to: 2 },
        ],
      ),
      1,
    )
  })
})
