import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import type { Assigned } from '../assignor.ts'
import { COOPERATIVE_STICKY } from './sticky-assignor.ts'

type Owners = Map<string, readonly Assigned[]>

const nameOf = ({ topic, partition }: Assigned) => `${topic}/${partition}`

function rebalance(
  members: ReadonlyMap<string, string[]>,
  owned: Owners,
  counts: Map<string, number>,
): Owners {
  const joined = [...members].map(([memberId, topics]) => {
    return {
      memberId,
      metadata: COOPERATIVE_STICKY.subscribe(topics, owned.get(memberId) ?? [], 1),
    }
  })
  const next: Owners = new Map(
    COOPERATIVE_STICKY.assign(joined, counts).map((one) => [one.memberId, one.assigned]),
  )
  for (const [memberId, assigned] of next) {
    const ofOthers = [...owned].flatMap(([other, places]) =>
      other !== memberId && members.has(other) ? places.map(nameOf) : [],
    )
    assert.ok(!assigned.some((one) => ofOthers.includes(nameOf(one))), 'a partition has two owners')
    assert.ok(assigned.every(({ topic }) => members.get(memberId)!.includes(topic)))
  }
  return next
}

describe('libraries/client/group/sticky-assignor', () => {
  const topics = ['a', 'b', 'c']
  const counts = fc.array(fc.integer({ min: 1, max: 12 }), { minLength: 3, maxLength: 3 })
  const ids = fc.subarray(['1', '2', '3', '4', '5', '6'], { minLength: 1 })

  it('balances equal subscriptions in two rounds, and moves no more than it must', async () => {
    const property = fc.property(counts, fc.array(ids, { maxLength: 6 }), (sizes, generations) => {
      const partitions = new Map(topics.map((topic, at) => [topic, sizes[at]!]))
      const total = sizes.reduce((a, b) => a + b)
      let owned: Owners = new Map()
      for (const present of generations) {
        const members = new Map(present.map((id) => [id, topics]))
        const next = rebalance(members, rebalance(members, owned, partitions), partitions)
        assert.equal(new Set([...next.values()].flat().map(nameOf)).size, total)
        for (const [id, assigned] of next) {
          assert.ok(Math.abs(assigned.length - total / present.length) < 1)
          const before = (owned.get(id) ?? []).map(nameOf)
          const kept = assigned.filter((one) => before.includes(nameOf(one)))
          assert.equal(kept.length, Math.min(before.length, assigned.length))
        }
        owned = next
      }
    })
    await fc.assert(property, { numRuns: 200 })
  })

  it('settles with every partition owned when subscriptions differ', async () => {
    const subscriptions = fc.array(fc.subarray(topics, { minLength: 1 }), {
      minLength: 1,
      maxLength: 6,
    })
    const property = fc.property(
      counts,
      fc.array(subscriptions, { maxLength: 4 }),
      (sizes, generations) => {
        const partitions = new Map(topics.map((topic, at) => [topic, sizes[at]!]))
        let owned: Owners = new Map()
        for (const all of generations) {
          const members = new Map(all.map((one, at) => [`${at}`, one]))
          for (let round = 0; round < 4; round++) owned = rebalance(members, owned, partitions)
          const total = [...new Set(all.flat())].reduce(
            (sum, topic) => sum + partitions.get(topic)!,
            0,
          )
          assert.equal([...owned.values()].flat().length, total)
        }
      },
    )
    await fc.assert(property, { numRuns: 200 })
  })
})
