/**
 * A cooperative sticky assignor (KIP-429). Members keep their partitions as far as balance allows.
 * A partition that must move is unassigned for one rebalance, in which its owner revokes it.
 */
import {
  type Assigned,
  type Assignor,
  decodeSubscription,
  encodeSubscription,
  type JoinedMember,
  type Share,
} from '../../../libraries/client/assignor.ts'

export const COOPERATIVE: Assignor = {
  name: 'cooperative-sticky',
  isCooperative: true,
  subscribe(topics, owned, generation) {
    return encodeSubscription({ topics, userData: null, owned, generation })
  },
  assign(members, partitionCounts) {
    const places = [...partitionCounts].flatMap(([topic, count]) => {
      return Array.from({ length: count }, (_, partition) => ({ topic, partition }))
    })
    return assignPartitions(members, places)
  },
}

/** Assigns partitions, assuming that all members subscribe to the same topics. */
function assignPartitions(members: readonly JoinedMember[], places: readonly Assigned[]): Share[] {
  const owners = ownersOf(members)
  const least = Math.floor(places.length / members.length)
  let extra = places.length % members.length
  const assignments = new Map<string, Assigned[]>(members.map(({ memberId }) => [memberId, []]))
  const free = places.filter((place) => {
    const assignment = assignments.get(owners.get(nameOf(place)) ?? '')
    const isFair =
      assignment !== undefined &&
      (assignment.length < least || (assignment.length === least && extra > 0))
    if (!isFair) return true
    if (assignment.length === least) extra--
    assignment.push(place)
    return false
  })
  for (const place of free) {
    // The partition is still owned. It is assigned once its owner has rejoined without it.
    if (owners.has(nameOf(place))) continue
    const [smallest] = [...assignments.values()].sort((a, b) => a.length - b.length)
    smallest!.push(place)
  }
  return [...assignments].map(([memberId, assigned]) => ({ memberId, assigned }))
}

/** Maps each partition to the member with the newest claim. A tie leaves it without an owner. */
function ownersOf(members: readonly JoinedMember[]): Map<string, string> {
  const claims = new Map<string, { memberId: string; generation: number }>()
  for (const { memberId, metadata } of members) {
    const { owned, generation } = decodeSubscription(metadata)
    for (const place of owned) {
      const name = nameOf(place)
      const other = claims.get(name)
      if (other === undefined || other.generation < generation) {
        claims.set(name, { memberId, generation })
      } else if (other.generation === generation) claims.delete(name)
    }
  }
  return new Map([...claims].map(([name, { memberId }]) => [name, memberId]))
}

const nameOf = ({ topic, partition }: Assigned): string => `${topic}-${partition}`
