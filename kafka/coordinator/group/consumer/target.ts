/** Computes the target assignment of a consumer group, and the records that store it. */
import type { ClusterView } from '../cluster-view.ts'
import { ASSIGNORS, type AssignorMember, type Subscription } from './assignors.ts'
import type { ConsumerGroup } from './consumer-group.ts'
import { isSame, listOf } from './partitions.ts'
import type { ConsumerRecord, MemberMetadata } from './records.ts'

/** Runs the assignor. Only the members whose target changes get a record. */
export function targetRecords(
  group: ConsumerGroup,
  cluster: ClusterView,
  nowMs: number,
): ConsumerRecord[] {
  const { groupId, epoch } = group
  const records: ConsumerRecord[] = []
  const assign = ASSIGNORS.get(group.assignor)!
  for (const [memberId, target] of assign(subscriptionsOf(group, cluster))) {
    if (isSame(target, group.targetOf(memberId))) continue
    const value = { topicPartitions: listOf(target) }
    records.push({ type: 'consumer-target', group: groupId, memberId, value })
  }
  for (const regex of group.resolved.keys()) {
    if (group.regexes.has(regex)) continue
    records.push({ type: 'consumer-regex', group: groupId, regex, value: null })
  }
  const metadataHash = metadataHashOf(group, cluster)
  if (metadataHash !== group.metadataHash) {
    records.push({ type: 'consumer-group', group: groupId, value: { epoch, metadataHash } })
  }
  const value = { assignmentEpoch: epoch, assignmentTimestamp: nowMs }
  records.push({ type: 'consumer-target-epoch', group: groupId, value })
  return records
}

const subscriptionKeys = new WeakMap<MemberMetadata, string>()

/** Returns a string that is equal for members with the same subscription. */
export function subscriptionKey(member: MemberMetadata): string {
  const key = subscriptionKeys.getOrInsertComputed(member, () =>
    JSON.stringify([member.subscribedTopicRegex ?? '', member.subscribedTopicNames]),
  )
  return key
}

function subscriptionsOf(group: ConsumerGroup, cluster: ClusterView): Subscription[] {
  const subscriptions = new Map<string, Subscription & { members: AssignorMember[] }>()
  const known = new Map([...group.subscribedTopics()].map((name) => [name, cluster.topic(name)]))
  for (const [memberId, member] of group.members) {
    const key = subscriptionKey(member)
    let subscription = subscriptions.get(key)
    if (subscription === undefined) {
      const topics = [...group.subscribedTopics(member)].flatMap((name) => known.get(name) ?? [])
      subscription = { topics, members: [] }
      subscriptions.set(key, subscription)
    }
    const { instanceId } = member
    subscription.members.push({ memberId, instanceId, previous: group.targetOf(memberId) })
  }
  return [...subscriptions.values()]
}

/** Hashes the IDs and partition counts of the subscribed topics to 48 bits, in any order. */
export function metadataHashOf(group: ConsumerGroup, cluster: ClusterView): number {
  let low = 0
  let high = 0
  for (const name of group.subscribedTopics()) {
    const topic = cluster.topic(name)
    if (topic === undefined) continue
    const text = `${topic.partitionCount} ${topic.id}`
    low = (low + hash(text, 0x811c9dc5)) >>> 0
    high = (high + hash(text, 0x9e3779b9)) >>> 0
  }
  return (high >>> 16) * 2 ** 32 + low
}

function hash(text: string, seed: number): number {
  let value = seed
  for (let i = 0; i < text.length; i++) {
    value = Math.imul(value ^ text.charCodeAt(i), 0x85ebca6b)
    value ^= value >>> 15
  }
  return value
}
