/**
 * What all kinds of group have in common. Each kind has a `GroupStore`, which replays the records
 * of that kind and handles its membership requests. groups.ts holds one store per kind, together
 * with the committed offsets.
 *
 * Invariant: once a shard is active, a group ID belongs to at most one store. During a load it may
 * be in several, because records can arrive in any order.
 */

import type { AssignedTopic } from '../../../base/wire/consumer-protocol.ts'
import type { OffsetCommitRequest } from '../../../base/wire/messages/08-offset-commit.ts'
import type { ClusterChange, ClusterView } from './cluster-view.ts'
import type { CommittedOffset } from './offsets.ts'
import type { GroupRecord } from './records.ts'

/** Kafka's group types, as ListGroups reports them. */
export type GroupKind = 'classic' | 'consumer' | 'share'

export interface MemberSnapshot {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  /** Null if the members are not consumers, so that their assignments cannot be parsed. */
  readonly assignment: readonly AssignedTopic[] | null
}

/** The part of a group's snapshot that depends on its kind. */
export interface GroupDetails {
  /** The selected classic protocol or the server-side assignor. Empty if there is none. */
  readonly protocol: string
  /** The generation of a classic group, or else the group epoch. */
  readonly generation: number
  readonly leaderId: string | null
  readonly members: readonly MemberSnapshot[]
}

/** Returns the time from which the retention of an offset runs. */
export type ExpiryBasis = (committed: CommittedOffset) => number

export interface Group {
  readonly kind: GroupKind
  readonly groupId: string
  /** Kafka's name for the state. A group without members is 'Empty', whatever its kind. */
  readonly state: string
  readonly protocolType: string | undefined
  readonly members: { readonly size: number }
  /** Number of members with a pending JoinGroup request. */
  readonly awaitingJoin: number
  /** True if the group is deleted automatically once it has no committed offsets. */
  readonly canExpire: boolean
  /** The estimated heap size, without committed offsets and the state of share-partitions. */
  readonly sizeBytes: number
  /** When the last member left: 0 if there was none, and undefined if the group is in use. */
  readonly emptySinceMs: number | undefined
  /** The offsets of a subscribed topic are neither deleted nor expired. */
  isSubscribedTo(topic: string): boolean
  /** Returns undefined if the group's offsets cannot expire at present. */
  expiryBasis(): ExpiryBasis | undefined
  details(cluster: ClusterView): GroupDetails
}

/** The fields with which a request identifies a group member. */
export interface MemberClaim {
  readonly memberId: string
  readonly groupInstanceId: string | null
  /** The generation of a classic group, or else the member epoch. */
  readonly generationId: number
}

export type CommitTopic = OffsetCommitRequest['topics'][number]

export interface CommitAttempt {
  readonly claim: MemberClaim
  readonly topics: readonly CommitTopic[]
  /** The version of OffsetCommit, or undefined for TxnOffsetCommit. */
  readonly apiVersion: number | undefined
}

/** The groups of one kind in one shard. The `check` methods return an error code. */
export interface GroupStore<G extends Group = Group> {
  readonly kind: GroupKind
  /** The estimated heap size of the groups, without their committed offsets. */
  readonly sizeBytes: number
  get(groupId: string): G | undefined
  all(): Iterable<G>
  /** Called only with records of this kind. During a load, it must only store values by key. */
  replay(record: GroupRecord): void
  /** Called once loading is complete, to derive state and start the timers. */
  activate(): void
  /** Called when the term ends. Pending requests must fail with `error`. */
  deactivate?(error: number): void
  /** Called only while the shard is active, so `activate` must also look for changes. */
  onClusterChanged?(change: ClusterChange): void
  checkCommit(group: G, attempt: CommitAttempt): number
  checkOffsetFetch(group: G, memberId: string | null, memberEpoch: number): number
  checkOffsetDelete(group: G): number
  /** Returns the records that delete an empty group, apart from its committed offsets. */
  tombstones(group: G): GroupRecord[]
}

/** Lets a store see the groups of the other kinds, before it creates a group. */
export interface GroupDirectory {
  get(groupId: string): Group | undefined
  /** Returns the records that delete an empty group, apart from its committed offsets. */
  tombstones(group: Group): GroupRecord[]
}
