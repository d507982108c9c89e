/** The `range` assignor, which divides each topic into contiguous ranges in member ID order. */
import {
  type Assigned,
  type Assignor,
  decodeSubscription,
  encodeSubscription,
  type Share,
} from './assignor.ts'

/** An eager assignor: every member revokes all its partitions in each rebalance. */
export const RANGE: Assignor = {
  name: 'range',
  isCooperative: false,
  subscribe: (topics) => {
    return encodeSubscription({ topics, userData: null, owned: [], generation: -1 })
  },
  assign: (members, partitionCounts) => {
    const subscriptions = members.map(({ memberId, metadata }) => {
      return { memberId, topics: decodeSubscription(metadata).topics }
    })
    return rangeAssign(subscriptions, partitionCounts)
  },
}

/** Returns one entry per member, in the order of `members`. */
function rangeAssign(
  members: readonly { memberId: string; topics: readonly string[] }[],
  partitionCounts: ReadonlyMap<string, number>,
): Share[] {
  const shares = new Map<string, Assigned[]>(members.map(({ memberId }) => [memberId, []]))
  for (const [topic, count] of partitionCounts) {
    const takers = members
      .filter(({ topics }) => topics.includes(topic))
      .map(({ memberId }) => memberId)
      .sort()
    takers.forEach((memberId, at) => {
      const from = Math.floor(count / takers.length) * at + Math.min(at, count % takers.length)
      const size = Math.floor(count / takers.length) + (at < count % takers.length ? 1 : 0)
      for (let i = 0; i < size; i++) shares.get(memberId)!.push({ topic, partition: from + i })
    })
  }
  return [...shares].map(([memberId, assigned]) => ({ memberId, assigned }))
}
