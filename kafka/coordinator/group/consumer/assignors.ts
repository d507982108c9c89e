/** The server-side assignors of consumer groups. They are pure functions. */
import type { TopicInfo } from '../cluster-view.ts'
import { PartitionSet, type Partitions } from './partitions.ts'

export interface AssignorMember {
  readonly memberId: string
  readonly instanceId: string | null
  /** The member's previous target assignment. */
  readonly previous: Partitions
}

/** Members that subscribe to the same topics. Each member is in exactly one subscription. */
export interface Subscription {
  readonly topics: readonly TopicInfo[]
  readonly members: readonly AssignorMember[]
}

/** Returns the target assignment of every member, by member ID. */
export type Assignor = (subscriptions: readonly Subscription[]) => Map<string, PartitionSet>

export const ASSIGNORS: ReadonlyMap<string, Assignor> = new Map([
  ['uniform', assignUniformly],
  ['range', assignRanges],
])

/** Limits the time for groups whose members have many overlapping subscriptions. */
const BALANCING_STEPS_MAX = 200_000

interface Seat {
  readonly member: AssignorMember
  readonly result: PartitionSet
  /** The number of partitions that the member is to get from all pools. */
  load: number
}

/** Topics that have the same subscribers, so that their partitions are interchangeable. */
interface Pool {
  readonly topics: TopicInfo[]
  readonly seats: readonly Seat[]
}

function poolsOf(subscriptions: readonly Subscription[]) {
  const results = new Map<string, PartitionSet>()
  const seats = subscriptions.map(({ members }) =>
    members.map((member): Seat => {
      const result = new PartitionSet()
      results.set(member.memberId, result)
      return { member, result, load: 0 }
    }),
  )
  const byTopic = new Map<string, { topic: TopicInfo; indexes: number[] }>()
  subscriptions.forEach(({ topics }, index) => {
    for (const topic of topics) {
      const found = byTopic.get(topic.id)
      if (found === undefined) byTopic.set(topic.id, { topic, indexes: [index] })
      else found.indexes.push(index)
    }
  })
  const pools = new Map<string, Pool>()
  for (const { topic, indexes } of byTopic.values()) {
    const key = indexes.join()
    const pool = pools.get(key)
    if (pool !== undefined) pool.topics.push(topic)
    else pools.set(key, { topics: [topic], seats: indexes.flatMap((index) => seats[index]!) })
  }
  return { results, pools: [...pools.values()] }
}

/**
 * Gives each subscriber a contiguous range of each topic, so that topics with the same partition
 * count are co-located. Static members are ordered by instance ID, which survives a restart.
 */
function assignRanges(subscriptions: readonly Subscription[]): Map<string, PartitionSet> {
  const { results, pools } = poolsOf(subscriptions)
  const keyOf = ({ member }: Seat) =>
    member.instanceId === null ? `1${member.memberId}` : `0${member.instanceId}`
  for (const pool of pools) {
    const seats = pool.seats.map((seat) => ({ key: keyOf(seat), result: seat.result }))
    seats.sort((one, other) => (one.key < other.key ? -1 : 1))
    for (const { id, partitionCount } of pool.topics) {
      const each = Math.floor(partitionCount / seats.length)
      const extra = partitionCount % seats.length
      for (let i = 0, partition = 0; partition < partitionCount; i++) {
        const end = partition + each + (i < extra ? 1 : 0)
        while (partition < end) seats[i]!.result.add(id, partition++)
      }
    }
  }
  return results
}

type Held = readonly [topicId: string, partition: number]

interface Plan extends Pool {
  readonly size: number
  /** For each seat, its previous partitions in this pool, and the number that it is to get. */
  readonly held: Held[][]
  readonly quotas: number[]
}

/**
 * Balances the number of partitions per member, and moves as few as possible. It first finds each
 * member's quota in each pool. With one pool the result is optimal. With several, the pools are
 * levelled in turn until no single move would improve the balance.
 */
function assignUniformly(subscriptions: readonly Subscription[]): Map<string, PartitionSet> {
  const { results, pools } = poolsOf(subscriptions)
  pools.sort((one, other) => one.seats.length - other.seats.length)
  const plans = pools.map(planOf)
  const stepsPerPass = plans.reduce((steps, plan) => steps + plan.seats.length, 0)
  for (let steps = 0, isChanged = true; isChanged && steps < BALANCING_STEPS_MAX;) {
    isChanged = false
    for (const plan of plans) if (level(plan)) isChanged = true
    steps += stepsPerPass
  }
  for (const plan of plans) distribute(plan)
  return results
}

function planOf(pool: Pool): Plan {
  const counts = new Map(pool.topics.map(({ id, partitionCount }) => [id, partitionCount]))
  const held = pool.seats.map((seat) => {
    const { previous } = seat.member
    const kept: Held[] = []
    for (const topicId of (previous.size < counts.size ? previous : counts).keys()) {
      const count = counts.get(topicId) ?? 0
      for (const partition of previous.get(topicId)?.keys() ?? []) {
        if (partition < count) kept.push([topicId, partition])
      }
    }
    seat.load += kept.length
    return kept
  })
  const size = pool.topics.reduce((sum, { partitionCount }) => sum + partitionCount, 0)
  return { ...pool, size, held, quotas: held.map(({ length }) => length) }
}

/** Sets the quotas so that the least loaded members are filled first. Returns true on a change. */
function level({ seats, quotas, size }: Plan): boolean {
  const elsewhere = seats.map(({ load }, i) => load - quotas[i]!)
  const neededFor = (load: number) => {
    let needed = 0
    for (const other of elsewhere) if (other < load) needed += load - other
    return needed
  }
  // Search for the highest load to which the pool can raise all of its members.
  let low = elsewhere.reduce((least, load) => Math.min(least, load))
  for (let high = low + size; low < high;) {
    const middle = Math.ceil((low + high) / 2)
    if (neededFor(middle) <= size) low = middle
    else high = middle - 1
  }
  const next = elsewhere.map((other) => Math.max(0, low - other))
  let spare = size - neededFor(low)
  // The remainder goes first to members that would otherwise have to give a partition up.
  for (const mustHold of [true, false]) {
    for (let i = 0; i < seats.length && spare > 0; i++) {
      if (elsewhere[i]! + next[i]! !== low || (mustHold && quotas[i]! <= next[i]!)) continue
      next[i]!++
      spare--
    }
  }
  let isChanged = false
  next.forEach((quota, i) => {
    isChanged ||= quota !== quotas[i]
    quotas[i] = quota
    seats[i]!.load = elsewhere[i]! + quota
  })
  return isChanged
}

/** Members keep partitions up to their quota. The rest are dealt in turn, to spread each topic. */
function distribute({ seats, topics, held, quotas }: Plan): void {
  const taken = new Map(topics.map((topic) => [topic.id, new Uint8Array(topic.partitionCount)]))
  let open: { result: PartitionSet; missing: number }[] = []
  seats.forEach(({ result }, i) => {
    let missing = quotas[i]!
    // Sorting by partition number makes a member give up a part of each topic.
    if (held[i]!.length > missing) held[i]!.sort((one, other) => one[1] - other[1])
    for (const [topicId, partition] of held[i]!) {
      const flags = taken.get(topicId)!
      if (missing === 0 || flags[partition] === 1) continue
      flags[partition] = 1
      result.add(topicId, partition)
      missing--
    }
    if (missing > 0) open.push({ result, missing })
  })
  let at = 0
  for (const [topicId, flags] of taken) {
    for (let partition = 0; partition < flags.length; partition++) {
      if (flags[partition] === 1) continue
      if (at === open.length) {
        open = open.filter(({ missing }) => missing > 0)
        at = 0
      }
      const seat = open[at++]!
      seat.result.add(topicId, partition)
      seat.missing--
    }
  }
}
