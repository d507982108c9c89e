/**
 * The consumer protocol (ConsumerProtocolSubscription and ConsumerProtocolAssignment), and the
 * interface for partition assignors.
 */
import { compile } from '../../base/wire/compile.ts'
import {
  array,
  int16,
  int32,
  nullableBytes,
  nullableString,
  string,
  struct,
} from '../../base/wire/schema.ts'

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

const subscription = struct({
  version: int16(),
  topics: array(string()),
  userData: nullableBytes(),
  ownedPartitions: array(
    { topic: string(), partitions: array(int32()) },
    { since: 1, default: [], ignorable: true },
  ),
  generationId: int32({ since: 2, default: -1, ignorable: true }),
  rackId: nullableString({ since: 3, default: null, ignorable: true }),
})

const subscriptions = [0, 1, 2, 3].map((version) => {
  return compile(subscription, { version, isFlexible: false })
})
const VERSION = 2
/** The version for subscriptions that contain only topics. */
const TOPICS_ONLY = 0

const assignment = compile(
  struct({
    version: int16(),
    assignedPartitions: array({ topic: string(), partitions: array(int32()) }),
    userData: nullableBytes(),
  }),
  { version: 0, isFlexible: false },
)

export interface Subscription {
  readonly topics: readonly string[]
  /** Assignor-specific data. */
  readonly userData: Buffer | null
  readonly owned: readonly Assigned[]
  /** The generation in which `owned` was assigned, or -1. */
  readonly generation: number
}

export function encodeSubscription(said: Subscription): Buffer {
  const hasMore = said.userData !== null || said.generation !== -1
  const version = hasMore ? VERSION : TOPICS_ONLY
  return subscriptions[version]!.encode({
    version,
    topics: [...said.topics].sort(),
    userData: said.userData,
    ownedPartitions: byTopic(said.owned),
    generationId: said.generation,
  })
}

/** Unknown versions are read as the latest known one, since new versions only append fields. */
export function decodeSubscription(blob: Buffer): Subscription {
  const codec = subscriptions[Math.min(blob.readInt16BE(0), subscriptions.length - 1)]
  if (codec === undefined) throw new RangeError('the subscription has no valid version')
  const { topics, userData, ownedPartitions, generationId } = codec.decodeRequest(blob)
  return { topics, userData, owned: flat(ownedPartitions), generation: generationId }
}

export function encodeAssignment(assigned: readonly Assigned[], userData?: Buffer): Buffer {
  const assignedPartitions = byTopic(assigned)
  return assignment.encode({ version: 0, assignedPartitions, userData: userData ?? null })
}

/** An empty buffer is an empty assignment. */
export function decodeAssignment(blob: Buffer): Assigned[] {
  return blob.length === 0 ? [] : flat(assignment.decodeRequest(blob).assignedPartitions)
}

export function assignedUserData(blob: Buffer): Buffer | null {
  return blob.length === 0 ? null : assignment.decodeRequest(blob).userData
}

interface TopicPartitions {
  readonly topic: string
  readonly partitions: readonly number[]
}

function flat(topics: Iterable<TopicPartitions>): Assigned[] {
  return [...topics].flatMap(({ topic, partitions }) => {
    return [...partitions].map((partition) => ({ topic, partition }))
  })
}

function byTopic(assigned: readonly Assigned[]): TopicPartitions[] {
  const topics = new Map<string, number[]>()
  for (const { topic, partition } of assigned) {
    const row = topics.get(topic)
    if (row === undefined) topics.set(topic, [partition])
    else row.push(partition)
  }
  return [...topics].map(([topic, partitions]) => ({ topic, partitions }))
}
