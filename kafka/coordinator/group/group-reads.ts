/** Read-only views of groups for DescribeGroups, ListGroups, administration and metrics. */

import { EncodedArray } from '../../../base/wire/encoded-array.ts'
import { GROUP_ID_NOT_FOUND, NONE } from '../../../base/wire/errors.ts'
import type { DescribeGroupsResponse } from '../../../base/wire/messages/15-describe-groups.ts'
import { type ListGroupsResponse, listGroups } from '../../../base/wire/messages/16-list-groups.ts'
import { EMPTY_BYTES } from '../../../base/wire/reader.ts'
import type { GroupPositions } from './added-partitions.ts'
import type { Group, GroupDetails } from './group.ts'
import type { Groups } from './groups.ts'
import type { RebalanceEntry } from './rebalance-history.ts'

export type { RebalanceEntry }

export type DescribedGroup = DescribeGroupsResponse['groups'][number]
export type ListedGroup = ListGroupsResponse['groups'][number]

export function describeError(groupId: string, errorCode: number): DescribedGroup {
  return {
    errorCode,
    errorMessage: null,
    groupId,
    groupState: '',
    protocolType: '',
    protocolData: '',
    members: [],
  }
}

/** An unknown group is an error (KIP-1043). Handlers clear the error for older versions. */
export function describe(groups: Groups, groupId: string): DescribedGroup {
  const group = groups.classic.get(groupId)
  if (group === undefined) {
    const problem = groups.get(groupId) === undefined ? 'not found' : 'is not a classic group'
    return {
      ...describeError(groupId, GROUP_ID_NOT_FOUND),
      errorMessage: `Group ${groupId} ${problem}.`,
      groupState: 'Dead',
    }
  }
  const protocol = group.state === 'Stable' ? group.protocol : undefined
  return {
    errorCode: NONE,
    errorMessage: null,
    groupId,
    groupState: group.state,
    protocolType: group.protocolType ?? '',
    protocolData: protocol ?? '',
    members: [...group.members.values()].map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      memberMetadata: protocol === undefined ? EMPTY_BYTES : member.metadata(protocol),
      memberAssignment: member.assignment,
    })),
  }
}

/** The ListGroups filters. They are case-insensitive, and an empty filter matches everything. */
export class GroupFilter {
  readonly #states: ReadonlySet<string>
  readonly #kinds: ReadonlySet<string>

  constructor(states: readonly string[], kinds: readonly string[]) {
    this.#states = new Set(states.map((state) => state.trim().toLowerCase()))
    this.#kinds = new Set(kinds.map((kind) => kind.trim().toLowerCase()))
  }

  passes(group: Group): boolean {
    const hasState = this.#states.size === 0 || this.#states.has(group.state.toLowerCase())
    return hasState && (this.#kinds.size === 0 || this.#kinds.has(group.kind))
  }
}

export const groupListing = (apiVersion: number): EncodedArray<ListedGroup> =>
  new EncodedArray(listGroups, apiVersion, 'groups')

export function list(group: Group): ListedGroup {
  return {
    groupId: group.groupId,
    protocolType: group.protocolType ?? '',
    groupState: group.state,
    groupType: group.kind,
  }
}

export interface OffsetSnapshot {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
  readonly committedAtMs: number
}

export interface GroupSnapshot extends GroupDetails {
  readonly groupId: string
  readonly kind: string
  readonly state: string
  readonly protocolType: string
  /** The group's partition of `__consumer_offsets`. */
  readonly coordinatorPartition: number
  readonly offsets: readonly OffsetSnapshot[]
  /** The causes of the most recent rebalances under this coordinator, oldest first. */
  readonly rebalances: readonly RebalanceEntry[]
}

/** A group's values for metrics. The offsets are referenced, not copied. */
export interface GroupStats {
  readonly groupId: string
  readonly kind: string
  readonly state: string
  readonly memberCount: number
  /** Number of members with a pending JoinGroup request. */
  readonly waitingJoins: number
  /** How long the group has been rebalancing, or undefined if it is not. */
  readonly rebalancingMs: number | undefined
  readonly offsets: GroupPositions
  /** An unused group has no metrics and no findings; see unused-groups.ts. */
  readonly isUnused: boolean
  /** Counts the partitions that are assigned to members. */
  countAssigned(): number
}

export function stats(groups: Groups, group: Group): GroupStats {
  return {
    groupId: group.groupId,
    kind: group.kind,
    state: group.state,
    memberCount: group.members.size,
    waitingJoins: group.awaitingJoin,
    rebalancingMs: groups.history.runningMs(group.groupId),
    offsets: groups.committed(group.groupId),
    isUnused: groups.unusedSinceMs(group) !== undefined,
    countAssigned: () =>
      group
        .details(groups.cluster)
        .members.flatMap(({ assignment }) => assignment ?? [])
        .reduce((sum, { partitions }) => sum + partitions.length, 0),
  }
}

export function snapshot(groups: Groups, group: Group, partition: number): GroupSnapshot {
  const offsets: OffsetSnapshot[] = []
  for (const [topic, partitions] of groups.committed(group.groupId)) {
    for (const [index, committed] of partitions) {
      offsets.push({
        topic,
        partition: index,
        offset: committed.offset,
        leaderEpoch: committed.leaderEpoch,
        metadata: committed.metadata,
        committedAtMs: committed.commitTimestampMs,
      })
    }
  }
  return {
    groupId: group.groupId,
    kind: group.kind,
    state: group.state,
    protocolType: group.protocolType ?? '',
    ...group.details(groups.cluster),
    coordinatorPartition: partition,
    offsets,
    rebalances: groups.history.of(group.groupId),
  }
}

/** Omits the topics that the group has abandoned. Returns undefined if the group is unused. */
export function monitoredSnapshot(
  groups: Groups,
  group: Group,
  partition: number,
): GroupSnapshot | undefined {
  if (groups.unusedSinceMs(group) !== undefined) return undefined
  const whole = snapshot(groups, group, partition)
  const topics = [...groups.offsets.of(group.groupId).keys()]
  const abandoned = new Set(topics.filter((topic) => groups.hasAbandoned(group, topic)))
  return { ...whole, offsets: whole.offsets.filter(({ topic }) => !abandoned.has(topic)) }
}
