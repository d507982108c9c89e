/**
 * Converts a classic group to a consumer group and back, while its members keep consuming. Each
 * function returns the records of one atomic step.
 */

import {
  type AssignedTopic,
  assignedTopics,
  assignedUserData,
  CONSUMER_PROTOCOL_TYPE,
  encodeAssignedTopics,
  parseSubscription,
} from '../../../../base/wire/consumer-protocol.ts'
import type { ClassicGroup, MemberOptions } from '../classic-group.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { GroupRecord } from '../records.ts'
import { type ConsumerGroup, named } from './consumer-group.ts'
import { contains, listOf, PartitionSet, withEpoch } from './partitions.ts'
import { UNASSIGNED } from './reconcile.ts'
import type { MemberMetadata } from './records.ts'
import { assignmentRecord } from './steps.ts'

/** The assignors of Kafka Streams and `odradek/streams`, which the server's cannot replace. */
const STREAMS_PROTOCOLS: ReadonlySet<string> = new Set(['stream', 'odradek-streams'])
/** With these assignors, librdkafka echoes user data that the assignment does not depend on. */
const STICKY_PROTOCOLS: ReadonlySet<string> = new Set(['sticky', 'cooperative-sticky'])

/** Member epochs start above 0, which means that a member is joining. */
const FIRST_EPOCH = 1

/**
 * Returns the metadata of a classic member in a consumer group, and the partitions that it claims.
 * Returns undefined if the coordinator cannot compute its assignment.
 */
export function adoptClassicMember(
  member: Omit<MemberOptions, 'memberId'>,
): { metadata: MemberMetadata; owned: readonly AssignedTopic[] } | undefined {
  const { instanceId, clientId, clientHost, rebalanceTimeoutMs, sessionTimeoutMs } = member
  const [preferred] = member.protocols
  if (preferred === undefined || STREAMS_PROTOCOLS.has(preferred.name)) return undefined
  const subscription = parseSubscription(preferred.metadata)
  if (subscription === undefined) return undefined
  const metadata = {
    instanceId,
    clientId,
    clientHost,
    rebalanceTimeoutMs,
    rackId: subscription.rackId,
    subscribedTopicNames: [...new Set(subscription.topics)].sort(),
    subscribedTopicRegex: null,
    serverAssignor: null,
    classicMemberMetadata: { sessionTimeoutMs, supportedProtocols: member.protocols },
  }
  return { metadata, owned: subscription.owned }
}

/** Converts topic names to IDs, and omits the partitions that do not exist. */
export function byTopicId(topics: readonly AssignedTopic[], cluster: ClusterView): PartitionSet {
  const set = new PartitionSet()
  for (const { topic: name, partitions } of topics) {
    const topic = cluster.topic(name)
    if (topic === undefined) continue
    for (const partition of partitions) {
      if (partition >= 0 && partition < topic.partitionCount) set.add(topic.id, partition)
    }
  }
  return set
}

/** Returns the records of a consumer group without members. */
export function creationRecords(group: string, epoch = FIRST_EPOCH, bump = 0): GroupRecord[] {
  const target = { assignmentEpoch: epoch, assignmentTimestamp: 0 }
  return [
    { type: 'consumer-group', group, value: { epoch: epoch + bump, metadataHash: 0 } },
    { type: 'consumer-target-epoch', group, value: target },
  ]
}

/**
 * Returns the records that replace a classic group, or the reason why it cannot be converted. The
 * generation becomes the member epoch, so that requests in flight remain valid. The group epoch is
 * one higher, which makes every classic member join again.
 */
export function upgradeRecords(
  classic: ClassicGroup,
  cluster: ClusterView,
): GroupRecord[] | string {
  const { groupId: group, generation } = classic
  if (classic.members.size > 0 && !classic.usesConsumerProtocol) {
    return `its protocol type is ${classic.protocolType}`
  }
  const adopted = []
  for (const member of classic.members.values()) {
    const found = adoptClassicMember(member)
    const assigned = assignedTopics(member.assignment)
    const isCustom =
      (assignedUserData(member.assignment)?.length ?? 0) > 0 &&
      !STICKY_PROTOCOLS.has(classic.protocol ?? '')
    if (found === undefined || assigned === undefined || isCustom) {
      return 'its members use a custom assignor'
    }
    // A member without a JoinGroup response owns nothing yet, and is told to join again.
    if (member.isNew) continue
    adopted.push({ ...found, assigned, memberId: member.memberId, kept: new PartitionSet() })
  }
  // During a cooperative rebalance, a member also consumes partitions that it is still to revoke.
  const taken = new PartitionSet()
  for (const source of ['assigned', 'owned'] as const) {
    for (const member of adopted) {
      for (const [topicId, partitions] of byTopicId(member[source], cluster)) {
        for (const partition of partitions) {
          if (!contains(taken, topicId, partition)) member.kept.add(topicId, partition)
          taken.add(topicId, partition)
        }
      }
    }
  }
  const records: GroupRecord[] = [{ type: 'group-metadata', group, value: null }]
  records.push(
    ...creationRecords(group, Math.max(generation, FIRST_EPOCH), Math.sign(adopted.length)),
  )
  for (const { memberId, metadata, kept } of adopted) {
    const current = { ...UNASSIGNED, epoch: generation, assigned: withEpoch(kept, generation) }
    records.push(
      { type: 'consumer-member', group, memberId, value: metadata },
      { type: 'consumer-target', group, memberId, value: { topicPartitions: listOf(kept) } },
      assignmentRecord(classic, memberId, current),
    )
  }
  return records
}

/**
 * Returns the records that replace a consumer group whose members all use the classic protocol.
 * Returns undefined while their epochs differ, because a classic group has a single generation and
 * would fence the other members' commits. The classic group has no leader, so it starts with a
 * rebalance, also if it is loaded by another coordinator first.
 */
export function downgradeRecords(
  group: ConsumerGroup,
  cluster: ClusterView,
  nowMs: number,
): GroupRecord[] | undefined {
  const epochs = new Set([...group.members.keys()].map((id) => group.assignmentOf(id).epoch))
  const [generation] = epochs
  const protocol = [...group.classicProtocols].find(
    ([, count]) => count === group.members.size,
  )?.[0]
  if (generation === undefined || epochs.size > 1 || protocol === undefined) return undefined
  const members = Array.from(group.members, ([memberId, member]) => {
    const { sessionTimeoutMs, supportedProtocols } = member.classicMemberMetadata!
    return {
      memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rebalanceTimeout: member.rebalanceTimeoutMs,
      sessionTimeout: sessionTimeoutMs,
      subscription: supportedProtocols.find(({ name }) => name === protocol)!.metadata,
      assignment: encodeAssignedTopics(named(group.assignmentOf(memberId).assigned, cluster)),
    }
  })
  const state = { generation, protocol, leader: null, currentStateTimestamp: nowMs }
  const value = { protocolType: CONSUMER_PROTOCOL_TYPE, ...state, members }
  return [...group.tombstones(), { type: 'group-metadata', group: group.groupId, value }]
}
