/** A share group (KIP-932): its members, and the topics for which it has share-partition state. */
import type { ScheduledTask } from '../../timers.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { Group, GroupDetails } from '../group.ts'
import { ELEMENT_BYTES, LIVE_GROUP_BYTES, MEMBER_BYTES } from '../group-sizes.ts'
import { ASSIGNOR_NAME, partitionsOf } from './assignor.ts'
import type { AssignmentValue, MemberValue, PartitionsValue, ShareGroupRecord } from './records.ts'

/** The share-partitions of one topic. They are always created from partition 0 upwards. */
export interface ShareTopic {
  readonly name: string
  /** The number of partitions whose state the share coordinator has confirmed. */
  readonly initialized: number
  /** The number of partitions that may have state. */
  readonly requested: number
  /** True while the state of all partitions is being deleted. */
  readonly isDeleting: boolean
}

/** By topic ID. */
export type ShareTopics = ReadonlyMap<string, ShareTopic>
export type Assignment = AssignmentValue['assignedPartitions']

export class ShareGroup implements Group {
  readonly kind = 'share'
  readonly protocolType = 'share'
  readonly awaitingJoin = 0
  /** A share group is kept until it is deleted, which unused-groups.ts may do. */
  readonly canExpire = false
  readonly groupId: string
  /** 0 if the group's own record is missing. */
  epoch = 0
  /** When the epoch last changed, or 0 if its record lacks the time. */
  epochTimestampMs = 0
  readonly members = new Map<string, MemberValue>()
  readonly assignments = new Map<string, AssignmentValue>()
  topics: ShareTopics = new Map()

  readonly sessions = new Map<string, ScheduledTask>()
  /** The number of offset resets in progress. No partition is assigned during one. */
  resets = 0
  /** False until the share coordinator has confirmed all of `topics` in this term. */
  isVerified = false
  /** The IDs of the topics that were created after a member subscribed, until they have state. */
  readonly createdTopics = new Set<string>()

  constructor(groupId: string) {
    this.groupId = groupId
  }

  get state(): string {
    return this.members.size === 0 ? 'Empty' : 'Stable'
  }

  /** The departure of a member and a reset both change the epoch. */
  get emptySinceMs(): number | undefined {
    const isEmpty = this.members.size === 0 && this.resets === 0
    return isEmpty && this.epochTimestampMs > 0 ? this.epochTimestampMs : undefined
  }

  /** Excludes the subscriptions of the members. */
  get sizeBytes(): number {
    const { groupId, members, topics } = this
    const topicBytes = (members.size + 1) * topics.size * ELEMENT_BYTES
    return LIVE_GROUP_BYTES + groupId.length + members.size * MEMBER_BYTES + topicBytes
  }

  /** True if the share coordinator has yet to create or delete some state. */
  get isChanging(): boolean {
    return this.topics.values().some((one) => one.isDeleting || one.requested > one.initialized)
  }

  isSubscribedTo(topic: string): boolean {
    return this.members.values().some((one) => one.subscribedTopicNames.includes(topic))
  }

  expiryBasis(): undefined {
    return undefined
  }

  /** Returns a member's assignment if it subscribes to `names`. It need not have joined yet. */
  targetOf(memberId: string, names: readonly string[], cluster: ClusterView): Assignment {
    if (this.resets > 0) return []
    return names.flatMap((name) => {
      const topicId = cluster.topic(name)?.id ?? ''
      const topic = this.topics.get(topicId)
      if (topic === undefined || topic.isDeleting || topic.initialized === 0) return []
      let index = 0
      let count = 1
      for (const [otherId, { subscribedTopicNames }] of this.members) {
        if (otherId === memberId || !subscribedTopicNames.includes(name)) continue
        count++
        if (otherId < memberId) index++
      }
      return [{ topicId, partitions: partitionsOf(index, count, topic.initialized) }]
    })
  }

  /** Returns a member's assignment without the topics that have been deleted since. */
  assignedTopics(memberId: string, cluster: ClusterView) {
    const assigned = this.assignments.get(memberId)?.assignedPartitions ?? []
    return assigned.flatMap(({ topicId, partitions }) => {
      const topicName = cluster.topicById(topicId)?.name
      return topicName === undefined ? [] : [{ topicId, topicName, partitions }]
    })
  }

  details(cluster: ClusterView): GroupDetails {
    const members = [...this.members].map(([memberId, { clientId, clientHost }]) => {
      const assignment = this.assignedTopics(memberId, cluster).map((one) => {
        return { topic: one.topicName, partitions: [...one.partitions] }
      })
      return { memberId, instanceId: null, clientId, clientHost, assignment }
    })
    return { protocol: ASSIGNOR_NAME, generation: this.epoch, leaderId: null, members }
  }

  epochRecord(epoch: number, epochTimestamp: number): ShareGroupRecord {
    const value = { epoch, metadataHash: 0, epochTimestamp }
    return { type: 'share-group', group: this.groupId, value }
  }

  /** Returns the record that replaces `topics`. */
  topicsRecord(topics: ShareTopics): ShareGroupRecord {
    const listed = (from: (topic: ShareTopic) => number, to: (topic: ShareTopic) => number) =>
      [...topics]
        .filter(([, topic]) => to(topic) > from(topic))
        .map(([topicId, topic]) => {
          return { topicId, topicName: topic.name, partitions: sequence(from(topic), to(topic)) }
        })
    const value = {
      initializingTopics: listed(
        ({ initialized }) => initialized,
        ({ requested }) => requested,
      ),
      initializedTopics: listed(
        () => 0,
        ({ initialized }) => initialized,
      ),
      deletingTopics: [...topics]
        .filter(([, { isDeleting }]) => isDeleting)
        .map(([topicId, { name }]) => ({ topicId, topicName: name })),
    }
    return { type: 'share-partitions', group: this.groupId, value }
  }
}

/** Returns the integers in [from, to). */
export function sequence(from: number, to: number): number[] {
  return Array.from({ length: to - from }, (_, i) => from + i)
}

export function topicsOf(value: PartitionsValue | null): ShareTopics {
  const topics = new Map<string, ShareTopic>()
  if (value === null) return topics
  const deleting = new Set(value.deletingTopics.map(({ topicId }) => topicId))
  for (const { topicId, topicName: name, partitions } of value.initializedTopics) {
    const counts = { initialized: partitions.length, requested: partitions.length }
    topics.set(topicId, { name, ...counts, isDeleting: deleting.has(topicId) })
  }
  for (const { topicId, topicName: name, partitions } of value.initializingTopics) {
    const initialized = topics.get(topicId)?.initialized ?? 0
    const requested = initialized + partitions.length
    topics.set(topicId, { name, initialized, requested, isDeleting: deleting.has(topicId) })
  }
  return topics
}

/**
 * Returns the group's topics with all partitions of `names` requested and without deleted topics,
 * or undefined if that changes nothing.
 */
export function withTopics(
  group: ShareGroup,
  names: readonly string[],
  cluster: ClusterView,
): ShareTopics | undefined {
  const topics = new Map([...group.topics].filter(([id]) => cluster.topicById(id) !== undefined))
  let isChanged = topics.size < group.topics.size
  for (const name of names) {
    const found = cluster.topic(name)
    if (found === undefined) continue
    const { initialized = 0, requested = 0, isDeleting = false } = topics.get(found.id) ?? {}
    if (isDeleting || requested >= found.partitionCount) continue
    topics.set(found.id, { name, initialized, requested: found.partitionCount, isDeleting })
    isChanged = true
  }
  return isChanged ? topics : undefined
}
