/**
 * The state of a group that uses the classic rebalance protocol: its members, its state and the
 * protocols that its members support. The protocol logic is in rebalance.ts, join.ts and
 * membership.ts.
 *
 * Invariants: `awaitingJoin` counts the members with a pending JoinGroup request, and `supported`
 * counts the members that support each protocol. A group instance ID maps to one member. The leader
 * is a member.
 */
import { assert } from '../../../base/assert.ts'
import {
  assignedTopics,
  CONSUMER_PROTOCOL_TYPE,
  subscribedTopics,
} from '../../../base/wire/consumer-protocol.ts'
import { FENCED_INSTANCE_ID, NONE, UNKNOWN_MEMBER_ID } from '../../../base/wire/errors.ts'
import type { JoinGroupResponse } from '../../../base/wire/messages/11-join-group.ts'
import type { SyncGroupResponse } from '../../../base/wire/messages/14-sync-group.ts'
import { EMPTY_BYTES } from '../../../base/wire/reader.ts'
import type { ScheduledTask } from '../timers.ts'
import type { ExpiryBasis, Group, GroupDetails } from './group.ts'
import { EMPTY_GROUP_BYTES, LIVE_GROUP_BYTES, MEMBER_BYTES } from './group-sizes.ts'
import type { GroupMetadataValue } from './records.ts'

/** Kafka's state names, which are visible to clients. */
export type ClassicState = 'Empty' | 'PreparingRebalance' | 'CompletingRebalance' | 'Stable'

const PREVIOUS_STATES: Record<ClassicState, readonly ClassicState[]> = {
  Empty: ['PreparingRebalance'],
  PreparingRebalance: ['Stable', 'CompletingRebalance', 'Empty'],
  CompletingRebalance: ['PreparingRebalance'],
  Stable: ['CompletingRebalance'],
}

export interface MemberProtocol {
  readonly name: string
  readonly metadata: Buffer
}

/** The details that a member provides when it joins. */
export interface MemberOptions {
  memberId: string
  instanceId: string | null
  clientId: string
  clientHost: string
  rebalanceTimeoutMs: number
  sessionTimeoutMs: number
  protocols: readonly MemberProtocol[]
}

export class ClassicMember {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  rebalanceTimeoutMs: number
  sessionTimeoutMs: number
  /** In the member's order of preference. */
  protocols: readonly MemberProtocol[]
  assignment: Buffer = EMPTY_BYTES
  /** True until the member's first JoinGroup response, before which it cannot send heartbeats. */
  isNew = false
  /** Callbacks that respond to the pending JoinGroup and SyncGroup requests. */
  joinReply: ((response: JoinGroupResponse) => void) | undefined
  syncReply: ((response: SyncGroupResponse) => void) | undefined
  /** The session timeout, after which the member is removed. */
  readonly session: ScheduledTask

  constructor(options: MemberOptions, session: ScheduledTask) {
    this.memberId = options.memberId
    this.instanceId = options.instanceId
    this.clientId = options.clientId
    this.clientHost = options.clientHost
    this.rebalanceTimeoutMs = options.rebalanceTimeoutMs
    this.sessionTimeoutMs = options.sessionTimeoutMs
    this.protocols = options.protocols
    this.session = session
  }

  get isStatic(): boolean {
    return this.instanceId !== null
  }

  get awaitsJoin(): boolean {
    return this.joinReply !== undefined
  }

  get awaitsSync(): boolean {
    return this.syncReply !== undefined
  }

  metadata(protocol: string): Buffer {
    const found = this.protocols.find(({ name }) => name === protocol)
    assert(found !== undefined, 'the member must support the selected protocol')
    return found.metadata
  }

  /** Returns true if the protocols and their metadata are the same as in the last join. */
  matches(protocols: readonly MemberProtocol[]): boolean {
    return (
      protocols.length === this.protocols.length &&
      this.protocols.every(({ name, metadata }, i) => {
        const other = protocols[i]!
        return other.name === name && metadata.equals(other.metadata)
      })
    )
  }

  respondToJoin(response: JoinGroupResponse): void {
    const reply = this.joinReply
    this.joinReply = undefined
    reply?.(response)
  }

  respondToSync(response: SyncGroupResponse): boolean {
    const reply = this.syncReply
    this.syncReply = undefined
    reply?.(response)
    return reply !== undefined
  }
}

/** The tables that a group needs only while it has members or pending member IDs. */
class Roster {
  readonly members = new Map<string, ClassicMember>()
  /** Member IDs that were assigned but have not been used to join yet, with their deadlines. */
  readonly pendingJoin = new Map<string, ScheduledTask>()
  readonly pendingSync = new Set<string>()
  readonly instances = new Map<string, string>()
  readonly supported = new Map<string, number>()
}

/** Shared by all empty groups. Nothing is ever added to it. */
const NO_ROSTER = new Roster()
const NO_TOPICS: ReadonlySet<string> = new Set()

/** The sum to which a group adds its estimated heap size. */
interface Total {
  sizeBytes: number
}

export class ClassicGroup implements Group {
  readonly kind = 'classic'
  readonly groupId: string
  state: ClassicState = 'Empty'
  previousState: ClassicState = 'Empty'
  /** Wall-clock time of the last state change, or -1 if loaded from a record that lacks it. */
  stateTimestampMs: number
  generation = 0
  protocolType: string | undefined
  protocol: string | undefined
  leaderId: string | undefined
  /** True if a member has joined during the current initial rebalance delay. */
  hasNewMember = false
  /** Undefined if the subscriptions cannot be parsed. */
  subscribedTopics: ReadonlySet<string> | undefined
  /** Monotonic time at which the current rebalance started. */
  rebalanceStartedMs = 0
  /** The timeout of the join phase. `syncDeadline` is the timeout of the sync phase. */
  joinDeadline: ScheduledTask | undefined
  /** True if the join phase must last until its deadline even when all members have joined. */
  isPaused = false
  syncDeadline: ScheduledTask | undefined
  /** True if the group was converted from a consumer group, and no leader has assigned it since. */
  isConverted = false
  /** True once the group has been deleted or converted. A write may still be in flight then. */
  isDropped = false
  #awaitingJoin = 0
  #roster = NO_ROSTER
  #sizeBytes = 0
  readonly #total: Total

  constructor(groupId: string, nowMs: number, total: Total) {
    this.groupId = groupId
    this.stateTimestampMs = nowMs
    this.#total = total
    this.#grow(EMPTY_GROUP_BYTES + groupId.length)
  }

  /** Restores a Stable or Empty group from a record. `makeMember` adds each session deadline. */
  static fromRecord(
    groupId: string,
    value: GroupMetadataValue,
    total: Total,
    makeMember: (group: ClassicGroup, options: MemberOptions) => ClassicMember,
  ): ClassicGroup {
    const group = new ClassicGroup(groupId, value.currentStateTimestamp, total)
    group.generation = value.generation
    group.protocolType = value.protocolType === '' ? undefined : value.protocolType
    group.protocol = value.protocol ?? undefined
    group.leaderId = value.leader ?? undefined
    for (const loaded of value.members) {
      const member = makeMember(group, {
        memberId: loaded.memberId,
        instanceId: loaded.groupInstanceId,
        clientId: loaded.clientId,
        clientHost: loaded.clientHost,
        rebalanceTimeoutMs:
          loaded.rebalanceTimeout === -1 ? loaded.sessionTimeout : loaded.rebalanceTimeout,
        sessionTimeoutMs: loaded.sessionTimeout,
        protocols: [{ name: value.protocol ?? '', metadata: Buffer.from(loaded.subscription) }],
      })
      member.assignment = Buffer.from(loaded.assignment)
      group.add(member)
    }
    if (!group.members.has(group.leaderId ?? '')) {
      group.leaderId = group.members.keys().next().value
    }
    group.isConverted = value.leader === null && group.members.size > 0
    if (group.members.size > 0) group.state = 'Stable'
    group.#learnTopics()
    return group
  }

  /** Returns the group's persistent state. `assignments` are the leader's new assignments. */
  toRecord(assignments?: ReadonlyMap<string, Buffer>): GroupMetadataValue {
    const { protocol } = this
    assert(
      protocol !== undefined || this.members.size === 0,
      'a group with members must have a protocol',
    )
    return {
      protocolType: this.protocolType ?? '',
      generation: this.generation,
      protocol: protocol ?? null,
      leader: this.leaderId ?? null,
      currentStateTimestamp: this.stateTimestampMs,
      members: [...this.members.values()].map((member) => ({
        memberId: member.memberId,
        groupInstanceId: member.instanceId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        rebalanceTimeout: member.rebalanceTimeoutMs,
        sessionTimeout: member.sessionTimeoutMs,
        subscription: member.metadata(protocol!),
        assignment:
          assignments === undefined
            ? member.assignment
            : (assignments.get(member.memberId) ?? EMPTY_BYTES),
      })),
    }
  }

  get members(): ReadonlyMap<string, ClassicMember> {
    return this.#roster.members
  }

  get pendingJoin(): ReadonlyMap<string, ScheduledTask> {
    return this.#roster.pendingJoin
  }

  /** The members that have yet to send SyncGroup. */
  get pendingSync(): Set<string> {
    return this.#roster.pendingSync
  }

  get awaitingJoin(): number {
    return this.#awaitingJoin
  }

  get hasAllJoined(): boolean {
    return this.members.size === this.#awaitingJoin && this.pendingJoin.size === 0
  }

  get usesConsumerProtocol(): boolean {
    return this.protocolType === CONSUMER_PROTOCOL_TYPE
  }

  /** The longest rebalance timeout of any member. */
  get rebalanceTimeoutMs(): number {
    let longest = 0
    for (const member of this.members.values()) {
      longest = Math.max(longest, member.rebalanceTimeoutMs)
    }
    return longest
  }

  isLeader(memberId: string): boolean {
    return this.leaderId === memberId
  }

  instanceMember(instanceId: string): string | undefined {
    return this.#roster.instances.get(instanceId)
  }

  /** Returns NONE for a member, or else the error. A replaced static member is fenced (KIP-345). */
  checkMember(memberId: string, instanceId: string | null): number {
    if (instanceId !== null) {
      const holder = this.#roster.instances.get(instanceId)
      if (holder === undefined) return UNKNOWN_MEMBER_ID
      if (holder !== memberId) return FENCED_INSTANCE_ID
    }
    return this.members.has(memberId) ? NONE : UNKNOWN_MEMBER_ID
  }

  add(member: ClassicMember): void {
    assert(!this.members.has(member.memberId), 'the member must not be in the group yet')
    this.#openRoster()
    if (member.instanceId !== null) {
      assert(!this.#roster.instances.has(member.instanceId), 'the instance ID must not be in use')
      this.#roster.instances.set(member.instanceId, member.memberId)
    }
    this.leaderId ??= member.memberId
    this.#roster.members.set(member.memberId, member)
    this.#count(member, 1)
    if (member.awaitsJoin) this.#awaitingJoin++
    this.dropPendingJoin(member.memberId)
  }

  remove(memberId: string): void {
    assert(!(this.members.has(memberId) && this.pendingJoin.has(memberId)), 'ID is also pending')
    const member = this.members.get(memberId)
    if (member !== undefined) {
      this.#roster.members.delete(memberId)
      this.#count(member, -1)
      if (member.awaitsJoin) this.#awaitingJoin--
      if (member.instanceId !== null) this.#roster.instances.delete(member.instanceId)
    }
    if (this.isLeader(memberId)) this.leaderId = this.members.keys().next().value
    this.dropPendingJoin(memberId)
    this.pendingSync.delete(memberId)
    assert(
      this.leaderId === undefined ? this.members.size === 0 : this.members.has(this.leaderId),
      'the leader must be a member',
    )
  }

  addPendingJoin(memberId: string, deadline: ScheduledTask): void {
    this.#openRoster()
    this.#roster.pendingJoin.set(memberId, deadline)
    this.#grow(MEMBER_BYTES)
  }

  dropPendingJoin(memberId: string): void {
    if (this.#roster.pendingJoin.delete(memberId)) this.#grow(-MEMBER_BYTES)
    if (this.#roster === NO_ROSTER || this.members.size + this.pendingJoin.size > 0) return
    this.#roster = NO_ROSTER
    this.#grow(-LIVE_GROUP_BYTES)
  }

  assign(member: ClassicMember, assignment: Buffer): void {
    this.#grow(assignment.length - member.assignment.length)
    member.assignment = assignment
  }

  markDropped(): void {
    this.#grow(-this.#sizeBytes)
    this.isDropped = true
  }

  #openRoster(): void {
    if (this.#roster !== NO_ROSTER) return
    this.#roster = new Roster()
    this.#grow(LIVE_GROUP_BYTES)
  }

  #grow(bytes: number): void {
    if (this.isDropped) return
    this.#sizeBytes += bytes
    this.#total.sizeBytes += bytes
  }

  /** Gives a returning static member's assignment and leadership to its new member ID. */
  replace(old: ClassicMember, member: ClassicMember): void {
    assert(
      old.instanceId !== null && old.instanceId === member.instanceId,
      'instance IDs must match',
    )
    assert(
      !old.awaitsJoin && !member.awaitsJoin,
      'a replaced member must have no pending JoinGroup',
    )
    this.#roster.members.delete(old.memberId)
    this.pendingSync.delete(old.memberId)
    this.#count(old, -1)
    member.assignment = old.assignment
    this.#roster.members.set(member.memberId, member)
    this.#count(member, 1)
    this.#roster.instances.set(old.instanceId, member.memberId)
    if (this.isLeader(old.memberId)) this.leaderId = member.memberId
  }

  /** Updates a member from a new JoinGroup request and stores its response callback. */
  update(
    member: ClassicMember,
    news: Pick<MemberOptions, 'protocols' | 'rebalanceTimeoutMs' | 'sessionTimeoutMs'>,
    joinReply: ((response: JoinGroupResponse) => void) | undefined,
  ): void {
    this.#count(member, -1)
    member.protocols = news.protocols
    this.#count(member, 1)
    member.rebalanceTimeoutMs = news.rebalanceTimeoutMs
    member.sessionTimeoutMs = news.sessionTimeoutMs
    if (joinReply !== undefined && !member.awaitsJoin) this.#awaitingJoin++
    if (joinReply === undefined && member.awaitsJoin) this.#awaitingJoin--
    member.joinReply = joinReply
    assert(this.#awaitingJoin <= this.members.size, 'only members can have a pending JoinGroup')
  }

  respondToJoin(member: ClassicMember, response: JoinGroupResponse): void {
    if (!member.awaitsJoin) return
    this.#awaitingJoin--
    assert(this.#awaitingJoin >= 0)
    member.respondToJoin(response)
  }

  /** Ensures that the leader is a member that has rejoined. Returns false if none has. */
  electLeader(): boolean {
    if (this.leaderId === undefined) return false
    if (this.members.get(this.leaderId)!.awaitsJoin) return true
    for (const member of this.members.values()) {
      if (!member.awaitsJoin) continue
      this.leaderId = member.memberId
      return true
    }
    return false
  }

  /** Returns true if one of the protocols is supported by all current members. */
  supports(protocolType: string, protocols: readonly MemberProtocol[]): boolean {
    if (this.state === 'Empty') return protocolType !== '' && protocols.length > 0
    if (this.protocolType !== protocolType) return false
    return protocols.some(
      ({ name }) => (this.#roster.supported.get(name) ?? 0) === this.members.size,
    )
  }

  /** Each member votes for its first protocol that all members support. The most votes win. */
  selectProtocol(): string {
    assert(this.members.size > 0, 'selecting a protocol requires a member')
    const votes = new Map<string, number>()
    for (const member of this.members.values()) {
      const vote = member.protocols.find(
        ({ name }) => this.#roster.supported.get(name) === this.members.size,
      )
      assert(vote !== undefined, 'members must have a protocol in common')
      votes.set(vote.name, (votes.get(vote.name) ?? 0) + 1)
    }
    let winner = ''
    for (const [name, count] of votes) if (count > (votes.get(winner) ?? 0)) winner = name
    return winner
  }

  nextGeneration(nowMs: number): void {
    // Mutation test: reuse-generation
    this.generation++
    this.pendingSync.clear()
    if (this.members.size > 0) {
      this.protocol = this.selectProtocol()
      this.transition('CompletingRebalance', nowMs)
    } else {
      this.protocol = undefined
      this.transition('Empty', nowMs)
    }
    this.#learnTopics()
  }

  transition(state: ClassicState, nowMs: number): void {
    assert(
      PREVIOUS_STATES[state].includes(this.state),
      `invalid transition from ${this.state} to ${state}`,
    )
    this.previousState = this.state
    this.state = state
    this.stateTimestampMs = nowMs
  }

  isSubscribedTo(topic: string): boolean {
    return this.subscribedTopics?.has(topic) ?? this.usesConsumerProtocol
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get emptySinceMs(): number | undefined {
    if (!this.canExpire) return undefined
    return this.protocolType === undefined ? 0 : Math.max(0, this.stateTimestampMs)
  }

  get canExpire(): boolean {
    return this.state === 'Empty' && this.pendingJoin.size === 0
  }

  /**
   * As in Kafka, retention runs from when the group became empty. It runs from the commit for
   * standalone consumers, and for the unsubscribed topics of a stable group.
   */
  expiryBasis(): ExpiryBasis | undefined {
    const sinceCommit: ExpiryBasis = (committed) => committed.commitTimestampMs
    if (this.protocolType === undefined) return sinceCommit
    if (this.state === 'Empty') {
      const { stateTimestampMs } = this
      return stateTimestampMs === -1 ? sinceCommit : () => stateTimestampMs
    }
    const knowsTopics = this.usesConsumerProtocol && this.subscribedTopics !== undefined
    return knowsTopics && this.state === 'Stable' ? sinceCommit : undefined
  }

  details(): GroupDetails {
    return {
      protocol: this.protocol ?? '',
      generation: this.generation,
      leaderId: this.leaderId ?? null,
      members: [...this.members.values()].map((member) => ({
        memberId: member.memberId,
        instanceId: member.instanceId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        assignment: this.usesConsumerProtocol ? (assignedTopics(member.assignment) ?? null) : null,
      })),
    }
  }

  #learnTopics(): void {
    this.subscribedTopics = undefined
    if (!this.usesConsumerProtocol) return
    const topics = new Set<string>()
    for (const member of this.members.values()) {
      const found =
        this.protocol === undefined ? [] : subscribedTopics(member.metadata(this.protocol))
      if (found === undefined) return
      for (const topic of found) topics.add(topic)
    }
    this.subscribedTopics = topics.size === 0 ? NO_TOPICS : topics
  }

  #count(member: ClassicMember, by: number): void {
    const metadataBytes = member.protocols.reduce((sum, one) => sum + one.metadata.length, 0)
    this.#grow(by * (MEMBER_BYTES + metadataBytes + member.assignment.length))
    // A client may list a protocol twice.
    for (const name of new Set(member.protocols.map((protocol) => protocol.name))) {
      const count = (this.#roster.supported.get(name) ?? 0) + by
      assert(count >= 0, 'the support count of a protocol must not be negative')
      if (count === 0) this.#roster.supported.delete(name)
      else this.#roster.supported.set(name, count)
    }
  }
}
