import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { SEED } from '../../../../base/testing/test-run.ts'
import type { TopicInfo } from '../cluster-view.ts'
import { ASSIGNORS, type Subscription } from './assignors.ts'
import { listOf, NO_PARTITIONS, type Partitions } from './partitions.ts'

type Result = ReadonlyMap<string, Partitions>

const topic = (id: string, partitionCount: number): TopicInfo => ({ name: id, id, partitionCount })
const placesOf = (set: Partitions = NO_PARTITIONS) =>
  listOf(set).flatMap(({ topicId, partitions }) => partitions.map((one) => `${topicId}/${one}`))

function subscription(topics: TopicInfo[], ids: string[], before?: Result): Subscription {
  const members = ids.map((memberId) => {
    return { memberId, instanceId: null, previous: before?.get(memberId) ?? NO_PARTITIONS }
  })
  return { topics, members }
}

function assign(name: string, subscriptions: Subscription[]): Result {
  const result = ASSIGNORS.get(name)!(subscriptions)
  const topics = new Set(subscriptions.flatMap((one) => one.topics))
  const places = [...result.values()].flatMap((set) => placesOf(set))
  const count = [...topics].reduce((sum, { partitionCount }) => sum + partitionCount, 0)
  assert.deepEqual([places.length, new Set(places).size], [count, count])
  for (const { topics: subscribed, members } of subscriptions) {
    for (const { memberId } of members) {
      for (const id of result.get(memberId)!.keys()) assert.ok(subscribed.some((t) => t.id === id))
    }
  }
  return result
}

describe('the assignors of consumer groups', () => {
  it('uniform balances equal subscriptions with the fewest moves', () => {
    const random = new SimRandom(SEED)
    const topics = [topic('a', 17), topic('b', 5), topic('c', 9)]
    let before: Result = new Map()
    for (let round = 0; round < 100; round++) {
      const ids = ['first', ...[...'abcdefghij'].filter(() => random.below(3) > 0)]
      const after = assign('uniform', [subscription(topics, ids, before)])
      const floor = Math.floor(31 / ids.length)
      let kept = 0
      for (const id of ids) {
        const places = placesOf(after.get(id))
        assert.ok(places.length === floor || places.length === floor + 1)
        kept += places.filter((place) => placesOf(before.get(id)).includes(place)).length
      }
      const held = ids.map((id) => placesOf(before.get(id)).length)
      const extra = Math.min(31 % ids.length, held.filter((count) => count > floor).length)
      const keepable = held.reduce((sum, count) => sum + Math.min(count, floor), extra)
      assert.equal(kept, keepable, `round ${round}`)
      before = after
    }
  })

  it('uniform leaves no move that would improve different subscriptions, and is stable', () => {
    const random = new SimRandom(SEED)
    for (let round = 0; round < 100; round++) {
      const topics = [...'abcde'].map((id) => topic(id, 1 + random.below(12)))
      const choices = [...'mnopq'].map((id) => ({ id, of: topics.filter(() => random.below(2)) }))
      const run = (before?: Result) =>
        assign(
          'uniform',
          choices.map(({ id, of }) => subscription(of, [id], before)),
        )
      const result = run()
      const load = (id: string) => placesOf(result.get(id)).length
      for (const [owner, set] of result) {
        for (const { id, of } of choices) {
          if (of.some((one) => set.has(one.id))) assert.ok(load(owner) <= load(id) + 1)
        }
      }
      const again = run(result)
      for (const [id, set] of result) {
        assert.deepEqual(placesOf(again.get(id)).sort(), placesOf(set).sort())
      }
    }
  })

  it('range co-locates partitions with the same number', () => {
    const result = assign('range', [subscription([topic('a', 5), topic('b', 5)], ['y', 'x'])])
    assert.deepEqual(placesOf(result.get('x')), ['a/0', 'a/1', 'a/2', 'b/0', 'b/1', 'b/2'])
    assert.deepEqual(placesOf(result.get('y')), ['a/3', 'a/4', 'b/3', 'b/4'])
  })
})
