import assert from 'node:assert/strict'
import fc from 'fast-check'
import { bestController, outsideMajority } from './connectivity.ts'

const graphs = fc.integer({ min: 2, max: 8 }).chain((count) => {
  const id = fc.nat(count - 1)
  return fc.record({
    costs: fc.array(fc.integer({ min: 1, max: 10 }), { minLength: count, maxLength: count }),
    // A voter with the ID `count` is down.
    voters: fc.uniqueArray(fc.nat(count), { minLength: 1 }),
    failures: fc.array(fc.record({ from: id, to: id }).filter(({ from, to }) => from !== to)),
  })
})

describe('kafka/metadata/fitness/connectivity', () => {
  it('chooses a connected majority that is as cheap as the best of all subsets', () => {
    const property = fc.property(graphs, ({ costs, voters, failures }) => {
      const running = [...costs.keys()]
      const costOf = (outside: readonly number[] | undefined) => {
        if (outside === undefined) return Infinity
        const inside = running.filter((id) => !outside.includes(id))
        if (failures.some(({ from, to }) => inside.includes(from) && inside.includes(to)))
          return NaN
        if (2 * voters.filter((id) => inside.includes(id)).length <= voters.length) return NaN
        return outside.reduce((sum, id) => sum + costs[id]!, 0)
      }
      const all = Array.from({ length: 2 ** costs.length }, (_, bits) =>
        costOf(running.filter((id) => (bits >> id) % 2 === 1)),
      )
      const chosen = outsideMajority({ running, voters, failures, costOf: (id) => costs[id]! })
      assert.equal(costOf(chosen), Math.min(...all.filter((cost) => !Number.isNaN(cost))))
    })
    fc.assert(property, { numRuns: 300 })
  })

  it('ends its search on a large graph with many independent failures', () => {
    const running = Array.from({ length: 100 }, (_, id) => id)
    const failures = running.slice(0, 45).map((from) => ({ from, to: from + 45 }))
    assert.equal(
      outsideMajority({ running, voters: [97, 98, 99], failures, costOf: () => 1 })?.length,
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
