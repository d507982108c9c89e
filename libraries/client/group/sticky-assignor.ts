/**
 * The `cooperative-sticky` assignor (KIP-429). It balances the partitions and moves as few as it
 * can. A partition that moves belongs to nobody for one generation, in which its owner releases it.
 */
import {
  type Assigned,
  type Assignor,
  decodeSubscription,
  encodeSubscription,
} from '../assignor.ts'

interface Member {
  readonly memberId: string
  readonly topics: ReadonlySet<string>
  readonly owned: readonly Assigned[]
  readonly generation: number
  readonly assigned: Slot[]
}

interface Slot extends Assigned {
  /** The members that subscribe to the topic. */
  readonly takers: readonly Member[]
  owner: Member | undefined
}

const GENERATION_BYTES = 4

export const COOPERATIVE_STICKY: Assignor = {
  name: 'cooperative-sticky',
  isCooperative: true,
  subscribe: (topics, owned, generation) => {
    // Java clients before 3.4 read the generation only from the user data.
    const userData = Buffer.alloc(GENERATION_BYTES)
    userData.writeInt32BE(generation)
    return encodeSubscription({ topics, userData, owned, generation })
  },
  assign: (joined, partitionCounts) => {
    const members = joined.map(({ memberId, metadata }): Member => {
      const { topics, owned, generation, userData } = decodeSubscription(metadata)
      const isInUserData = generation === -1 && userData?.length === GENERATION_BYTES
      const claimedIn = isInUserData ? userData.readInt32BE() : generation
      return { memberId, topics: new Set(topics), owned, generation: claimedIn, assigned: [] }
    })
    const slots = slotsOf(members, partitionCounts)
    for (const slot of slots) if (slot.owner?.topics.has(slot.topic)) slot.owner.assigned.push(slot)
    const free = slots.filter(({ owner, topic }) => !owner?.topics.has(topic))
    free.sort((a, b) => a.takers.length - b.takers.length || a.partition - b.partition)
    for (const slot of free) leastLoaded(slot.takers).assigned.push(slot)
    while (moveOne(members));
    return members.map((member) => ({
      memberId: member.memberId,
      assigned: member.assigned
        .filter(({ owner }) => owner === undefined || owner === member)
        .map(({ topic, partition }) => ({ topic, partition })),
    }))
  },
}

/** Returns every subscribed partition. Of two members that claim one, the later generation wins. */
function slotsOf(members: readonly Member[], counts: ReadonlyMap<string, number>): Slot[] {
  const slots = new Map<string, Slot>()
  for (const [topic, count] of counts) {
    const takers = members.filter(({ topics }) => topics.has(topic))
    for (let partition = 0; partition < count && takers.length > 0; partition++) {
      slots.set(`${topic}/${partition}`, { topic, partition, takers, owner: undefined })
    }
  }
  for (const member of [...members].sort((a, b) => b.generation - a.generation)) {
    for (const { topic, partition } of member.owned) {
      const slot = slots.get(`${topic}/${partition}`)
      if (slot !== undefined) slot.owner ??= member
    }
  }
  return [...slots.values()]
}

function leastLoaded(members: readonly Member[]): Member {
  return members.reduce((best, one) => (one.assigned.length < best.assigned.length ? one : best))
}

/** Moves a partition to a member that has at least two fewer. Returns false if there is none. */
function moveOne(members: readonly Member[]): boolean {
  const fewest = leastLoaded(members).assigned.length
  for (const from of [...members].sort((a, b) => b.assigned.length - a.assigned.length)) {
    if (from.assigned.length - fewest < 2) return false
    // The partitions that the member does not own yet are at the end, and are the cheapest to move.
    for (let at = from.assigned.length - 1; at >= 0; at--) {
      const to = leastLoaded(from.assigned[at]!.takers)
      if (from.assigned.length - to.assigned.length < 2) continue
      to.assigned.push(...from.assigned.splice(at, 1))
      return true
    }
  }
  return false
}
