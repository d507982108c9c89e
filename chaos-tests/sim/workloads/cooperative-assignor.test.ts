/** A partition that changes owner must be unassigned for one rebalance in between. */
import assert from 'node:assert/strict'
import type { Assigned } from '../../../libraries/client/assignor.ts'
import { COOPERATIVE } from './cooperative-assignor.ts'

const PARTITIONS = 7

describe('chaos-tests/sim/workloads/cooperative-assignor', () => {
  const names = (places: readonly Assigned[]) => places.map(({ partition }) => partition)

  it('never hands a partition directly to another member, and converges to a balance', () => {
    let owned = new Map<string, readonly Assigned[]>()
    let generation = 0
    const joined = [['a'], ['a', 'b'], ['a', 'b', 'c'], ['b', 'c', 'd', 'e'], ['c']]
    for (const members of joined) {
      for (let round = 0; round < 3; round++) {
        const before = owned
        const assignments = COOPERATIVE.assign(
          members.map((memberId) => {
            const had = before.get(memberId) ?? []
            return { memberId, metadata: COOPERATIVE.subscribe(['t'], had, generation) }
          }),
          new Map([['t', PARTITIONS]]),
        )
        generation++
        owned = new Map(assignments.map(({ memberId, assigned }) => [memberId, assigned]))
        for (const [memberId, assigned] of owned) {
          const others = members.filter((other) => other !== memberId)
          const taken = others.flatMap((other) => names(before.get(other) ?? []))
          assert.ok(names(assigned).every((partition) => !taken.includes(partition)))
        }
      }
      const all = [...owned.values()].flatMap(names)
      assert.deepEqual(
        all.toSorted(),
        Array.from({ length: PARTITIONS }, (_, i) => i),
      )
      const sizes = [...owned.values()].map(({ length }) => length)
      assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1, `${sizes}`)
    }
  })
})
