/** The interface for partition assignors, and their view of subscriptions and assignments. */
import {
  type AssignedTopic,
  assignedTopics,
  encodeAssignedTopics,
  parseSubscription,
  writeSubscription,
} from '../../base/wire/consumer-protocol.ts'

export interface Assigned {
  readonly topic: string
  readonly partition: number
}

export interface JoinedMember {
  readonly memberId: string
  readonly metadata: Buffer
}

export interface Share {
  readonly memberId: string
  readonly assigned: readonly Assigned[]
  /** Assignor-specific data. */
  readonly userData?: Buffer
}

/** A partition assignment strategy. The members of a group agree on one by name. */
export interface Assignor {
  readonly name: string
  /**
   * If true, a member keeps consuming during a rebalance, and revokes only the partitions that move
   * to another member (KIP-429).
   */
  readonly isCooperative: boolean
  /** Builds the JoinGroup metadata. `owned` lists the partitions assigned in `generation`. */
  subscribe(topics: readonly string[], owned: readonly Assigned[], generation: number): Buffer
  /** Runs on the group leader. `partitionCounts` covers every topic that a member subscribes to. */
  assign(
    members: readonly JoinedMember[],
    partitionCounts: ReadonlyMap<string, number>,
  ): readonly Share[]
}

export interface Subscription {
  readonly topics: readonly string[]
  /** Assignor-specific data. */
  readonly userData: Buffer | null
  readonly owned: readonly Assigned[]
  /** The generation in which `owned` was assigned, or -1. */
  readonly generation: number
}

export function encodeSubscription(subscription: Subscription): Buffer {
  return writeSubscription({ ...subscription, owned: byTopic(subscription.owned) })
}

export function decodeSubscription(blob: Buffer): Subscription {
  const subscription = parseSubscription(blob)
  if (subscription === undefined) throw new RangeError("a member's subscription is malformed")
  const { topics, userData, owned, generation } = subscription
  return { topics, userData, owned: flat(owned), generation }
}

export function encodeAssignment(assigned: readonly Assigned[], userData?: Buffer): Buffer {
  return encodeAssignedTopics(byTopic(assigned), userData ?? null)
}

/** An empty buffer is an empty assignment. */
export function decodeAssignment(blob: Buffer): Assigned[] {
  const topics = assignedTopics(blob)
  if (topics === undefined) throw new RangeError("a member's assignment is malformed")
  return flat(topics)
}

function flat(topics: Iterable<AssignedTopic>): Assigned[] {
  return [...topics].flatMap(({ topic, partitions }) => {
    return [...partitions].map((partition) => ({ topic, partition }))
  })
}

function byTopic(assigned: readonly Assigned[]): AssignedTopic[] {
  return [...Map.groupBy(assigned, ({ topic }) => topic)].map(([topic, some]) => ({
    topic,
    partitions: some.map(({ partition }) => partition),
  }))
}
