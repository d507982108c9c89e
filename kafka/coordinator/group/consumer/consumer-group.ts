/**
 * The durable state of a consumer group (KIP-848). Only `replay` changes it.
 *
 * Each record is stored under its key, and everything derived from the records is a count. The
 * result is therefore the same in whatever order the records are loaded, and whichever of the
 * superseded ones compaction has removed.
 */

import {
  type AssignedTopic,
  CONSUMER_PROTOCOL_TYPE,
} from '../../../../base/wire/consumer-protocol.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ExpiryBasis, Group, GroupDetails } from '../group.ts'
import {
  ELEMENT_BYTES,
  EMPTY_GROUP_BYTES,
  LIVE_GROUP_BYTES,
  MEMBER_BYTES,
  TOPIC_BYTES,
} from '../group-sizes.ts'
import { listOf, NO_PARTITIONS, PartitionSet, type Partitions } from './partitions.ts'
import { assignmentFromValue, type CurrentAssignment, STABLE, UNASSIGNED } from './reconcile.ts'
import type { ConsumerRecord, MemberMetadata } from './records.ts'

export type ConsumerState = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable'

class Counts<K> extends Map<K, number> {
  add(key: K, by: number): void {
    const count = (this.get(key) ?? 0) + by
    if (count === 0) this.delete(key)
    else this.set(key, count)
  }
}

/** The tables that a group needs only while it has records of members. */
class Tables {
  readonly members = new Map<string, MemberMetadata>()
  /** The names of the topics that each regular expression has been resolved to. */
  readonly resolved = new Map<string, ReadonlySet<string>>()
  /** The number of members that use each regular expression, and each classic protocol. */
  readonly regexes = new Counts<string>()
  readonly classicProtocols = new Counts<string>()
  readonly targets = new Map<string, Partitions>()
  readonly assignments = new Map<string, CurrentAssignment>()
  readonly instances = new Map<string, string>()
  readonly topicNames = new Counts<string>()
  readonly assignorVotes = new Counts<string>()
  readonly stableByEpoch = new Counts<number>()
  readonly owners = new Map<string, Counts<number>>()
  /** The heap size of the members' subscriptions and assignments. */
  topicBytes = 0

  get isEmpty(): boolean {
    return this.members.size + this.targets.size + this.assignments.size + this.resolved.size === 0
  }
}

/** Shared by all empty groups. Nothing is ever added to it. */
const NO_TABLES = new Tables()

export class ConsumerGroup implements Group {
  readonly kind = 'consumer'
  readonly protocolType = CONSUMER_PROTOCOL_TYPE
  readonly awaitingJoin = 0
  readonly groupId: string
  /** Bumped by every change that needs a new target assignment. 0 if there is no group record. */
  epoch = 0
  /** A hash of the subscribed topics for which the target assignment was computed. */
  metadataHash = 0
  /** The group epoch for which the target assignment was computed. */
  targetEpoch = 0
  /** When the assignor last ran, or 0 if it has not run yet. */
  targetTimestampMs = 0
  classicMemberCount = 0
  /** The `ConsumerSteps.topicsVersion` at which `metadataHash` was last checked. Volatile. */
  checkedTopicsVersion = -1
  readonly #defaultAssignors: readonly string[]
  #tables = NO_TABLES

  /** `assignors` are the names of the enabled assignors, with the default first. */
  constructor(groupId: string, assignors: readonly string[]) {
    this.groupId = groupId
    this.#defaultAssignors = assignors
  }

  get members(): ReadonlyMap<string, MemberMetadata> {
    return this.#tables.members
  }

  get resolved(): ReadonlyMap<string, ReadonlySet<string>> {
    return this.#tables.resolved
  }

  get regexes(): ReadonlyMap<string, number> {
    return this.#tables.regexes
  }

  get classicProtocols(): ReadonlyMap<string, number> {
    return this.#tables.classicProtocols
  }

  /** The group and its members have about twice as many tables as those of a classic group. */
  get sizeBytes(): number {
    const { members, topicBytes, isEmpty } = this.#tables
    const liveBytes = 2 * (LIVE_GROUP_BYTES + members.size * MEMBER_BYTES) + topicBytes
    return EMPTY_GROUP_BYTES + this.groupId.length + (isEmpty ? 0 : liveBytes)
  }

  get state(): ConsumerState {
    if (this.members.size === 0) return 'Empty'
    if (this.epoch > this.targetEpoch) return 'Assigning'
    const isStable = this.#tables.stableByEpoch.get(this.targetEpoch) === this.members.size
    return isStable ? 'Stable' : 'Reconciling'
  }

  /** True if no member has been assigned a partition by the current target. */
  get isUnassigned(): boolean {
    return this.#tables.targets.size === 0
  }

  get emptySinceMs(): number | undefined {
    return this.members.size === 0 ? this.targetTimestampMs : undefined
  }

  get canExpire(): boolean {
    return this.members.size === 0
  }

  /** True once every record of the group has been deleted. */
  get isDeleted(): boolean {
    return this.epoch === 0 && this.targetEpoch === 0 && this.#tables === NO_TABLES
  }

  /** The enabled assignor that most members ask for. */
  get assignor(): string {
    const votes = (name: string) => this.#tables.assignorVotes.get(name) ?? 0
    return this.#defaultAssignors.reduce((best, name) => (votes(name) > votes(best) ? name : best))
  }

  assignmentOf(memberId: string): CurrentAssignment {
    return this.#tables.assignments.get(memberId) ?? UNASSIGNED
  }

  /** Returns the partitions that a member may be consuming, including those that it must revoke. */
  ownedBy(memberId: string): Partitions {
    const { assigned, revoking } = this.assignmentOf(memberId)
    return revoking.size === 0 ? assigned : PartitionSet.of([assigned, revoking].flatMap(listOf))
  }

  targetOf(memberId: string): Partitions {
    return this.#tables.targets.get(memberId) ?? NO_PARTITIONS
  }

  instanceMember(instanceId: string): string | undefined {
    return this.#tables.instances.get(instanceId)
  }

  hasOwner(topicId: string, partition: number): boolean {
    return this.#tables.owners.get(topicId)?.has(partition) === true
  }

  isSubscribedTo(topic: string): boolean {
    if (this.#tables.topicNames.has(topic)) return true
    for (const regex of this.regexes.keys()) if (this.resolved.get(regex)?.has(topic)) return true
    return false
  }

  /** Returns the names of the topics that a member subscribes to, or that any member does. */
  subscribedTopics(member?: MemberMetadata): Set<string> {
    const names = new Set(member?.subscribedTopicNames ?? this.#tables.topicNames.keys())
    const regexes = member === undefined ? this.regexes.keys() : [member.subscribedTopicRegex ?? '']
    for (const regex of regexes) for (const name of this.resolved.get(regex) ?? []) names.add(name)
    return names
  }

  /**
   * Retention runs from the commit, for the topics that no member subscribes to, but not from
   * before the group became empty. Kafka counts only from the commit, so that a group can lose the
   * offsets of a quiet partition if all of its members restart.
   */
  expiryBasis(): ExpiryBasis {
    const { emptySinceMs = 0 } = this
    return (committed) => Math.max(committed.commitTimestampMs, emptySinceMs)
  }

  details(cluster: ClusterView): GroupDetails {
    return {
      protocol: this.assignor,
      generation: this.epoch,
      leaderId: null,
      members: Array.from(this.members, ([memberId, { instanceId, clientId, clientHost }]) => {
        const assignment = named(this.ownedBy(memberId), cluster)
        return { memberId, instanceId, clientId, clientHost, assignment }
      }),
    }
  }

  memberTombstones(memberId: string): ConsumerRecord[] {
    const key = { group: this.groupId, memberId, value: null }
    return [
      { type: 'consumer-assignment', ...key },
      { type: 'consumer-target', ...key },
      { type: 'consumer-member', ...key },
    ]
  }

  /** Returns the records that delete the group and its members. */
  tombstones(): ConsumerRecord[] {
    const key = { group: this.groupId, value: null }
    const ids = [
      ...this.members.keys(),
      ...this.#tables.targets.keys(),
      ...this.#tables.assignments.keys(),
    ]
    const records = [...new Set(ids)].flatMap((memberId) => this.memberTombstones(memberId))
    for (const regex of this.resolved.keys())
      records.push({ type: 'consumer-regex', regex, ...key })
    records.push({ type: 'consumer-target-epoch', ...key }, { type: 'consumer-group', ...key })
    return records
  }

  replay(record: ConsumerRecord): void {
    if (this.#tables === NO_TABLES) this.#tables = new Tables()
    switch (record.type) {
      case 'consumer-group':
        this.epoch = record.value?.epoch ?? 0
        this.metadataHash = record.value?.metadataHash ?? 0
        break
      case 'consumer-target-epoch':
        this.targetEpoch = record.value?.assignmentEpoch ?? 0
        this.targetTimestampMs = record.value?.assignmentTimestamp ?? 0
        break
      case 'consumer-regex':
        store(this.#tables.resolved, record.regex, record.value && new Set(record.value.topics))
        break
      case 'consumer-target': {
        const target = record.value && PartitionSet.of(record.value.topicPartitions)
        store(this.#tables.targets, record.memberId, target)
        break
      }
      case 'consumer-member':
        this.#countMember(record.memberId, -1)
        store(this.#tables.members, record.memberId, record.value)
        this.#countMember(record.memberId, 1)
        break
      case 'consumer-assignment':
        this.#countAssignment(record.memberId, -1)
        store(
          this.#tables.assignments,
          record.memberId,
          record.value && assignmentFromValue(record.value),
        )
        this.#countAssignment(record.memberId, 1)
    }
    if (this.#tables.isEmpty) this.#tables = NO_TABLES
  }

  #countMember(memberId: string, by: 1 | -1): void {
    const member = this.members.get(memberId)
    if (member === undefined) return
    const { instanceId, subscribedTopicRegex, serverAssignor, classicMemberMetadata } = member
    for (const name of member.subscribedTopicNames) this.#tables.topicNames.add(name, by)
    this.#tables.topicBytes += by * member.subscribedTopicNames.length * ELEMENT_BYTES
    if (subscribedTopicRegex) this.#tables.regexes.add(subscribedTopicRegex, by)
    if (serverAssignor !== null) this.#tables.assignorVotes.add(serverAssignor, by)
    if (classicMemberMetadata !== null) {
      this.classicMemberCount += by
      const names = new Set(classicMemberMetadata.supportedProtocols.map(({ name }) => name))
      for (const name of names) this.#tables.classicProtocols.add(name, by)
    }
    if (instanceId === null) return
    if (by === 1) this.#tables.instances.set(instanceId, memberId)
    else if (this.#tables.instances.get(instanceId) === memberId)
      this.#tables.instances.delete(instanceId)
  }

  #countAssignment(memberId: string, by: 1 | -1): void {
    const current = this.#tables.assignments.get(memberId)
    if (current === undefined) return
    if (current.state === STABLE) this.#tables.stableByEpoch.add(current.epoch, by)
    for (const [topicId, partitions] of [...current.assigned, ...current.revoking]) {
      const owners = this.#tables.owners.get(topicId) ?? new Counts<number>()
      for (const partition of partitions.keys()) owners.add(partition, by)
      this.#tables.topicBytes += by * (TOPIC_BYTES + partitions.size * ELEMENT_BYTES)
      store(this.#tables.owners, topicId, owners.size === 0 ? null : owners)
    }
  }
}

function store<V>(table: Map<string, V>, key: string, value: V | null): void {
  if (value === null) table.delete(key)
  else table.set(key, value)
}

/** Adds the topic names, and omits the topics that have been deleted. */
export function withNames(set: Partitions, cluster: ClusterView) {
  return listOf(set).flatMap(({ topicId, partitions }) => {
    const topicName = cluster.topicById(topicId)?.name
    return topicName === undefined ? [] : [{ topicId, topicName, partitions }]
  })
}

/** Like `withNames`, in the form that the classic protocol uses. */
export function named(set: Partitions, cluster: ClusterView): AssignedTopic[] {
  return withNames(set, cluster).map(({ topicName: topic, partitions }) => ({ topic, partitions }))
}
