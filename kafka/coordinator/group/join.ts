/**
 * Handles JoinGroup in the classic protocol: assigning member IDs (KIP-394), rejoining, and
 * replacing static members (KIP-345) without a rebalance (KIP-814).
 */
import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import {
  FENCED_INSTANCE_ID,
  GROUP_MAX_SIZE_REACHED,
  INCONSISTENT_GROUP_PROTOCOL,
  MEMBER_ID_REQUIRED,
  NONE,
} from '../../../base/wire/errors.ts'
import type {
  JoinGroupRequest,
  JoinGroupResponse,
} from '../../../base/wire/messages/11-join-group.ts'
import { type Change, UNCHANGED } from '../decision.ts'
import type { ClassicGroup, ClassicMember, MemberOptions } from './classic-group.ts'
import type { Client, GroupDeps } from './options.ts'
import { type Initiator, joinError, joined, type Rebalance, syncError } from './rebalance.ts'
import type { GroupRecord } from './records.ts'

type GroupChange = Change<GroupRecord>

export type JoinReply = (response: JoinGroupResponse) => void

/** A JoinGroup request with its client and response callback. */
interface Attempt {
  readonly request: JoinGroupRequest
  readonly client: Client
  readonly reply: JoinReply
}

export const ID_REQUIRED_SINCE = 4
const SKIPS_ASSIGNMENT_SINCE = 9
/** Keeps a member ID within the length of a string in a record. */
const ID_PREFIX_MAX = 1024

export class Join {
  readonly #deps: GroupDeps
  readonly #rebalance: Rebalance

  constructor(deps: GroupDeps, rebalance: Rebalance) {
    this.#deps = deps
    this.#rebalance = rebalance
  }

  /** `reply` is called immediately or when the join phase ends. */
  join(
    group: ClassicGroup,
    request: JoinGroupRequest,
    client: Client,
    reply: JoinReply,
  ): GroupChange {
    const { memberId } = request
    if (!this.#hasCapacity(group, memberId)) {
      const member = group.members.get(memberId)
      if (member !== undefined) this.#rebalance.removeMember(group, member)
      else this.#rebalance.remove(group, memberId)
      return reject(reply, '', GROUP_MAX_SIZE_REACHED)
    }
    if (!group.supports(request.protocolType, request.protocols)) {
      return reject(reply, memberId, INCONSISTENT_GROUP_PROTOCOL)
    }
    const attempt = { request, client, reply }
    return memberId === '' ? this.#joinAsNew(group, attempt) : this.#joinAgain(group, attempt)
  }

  /**
   * Returns true if `group.max.size` allows the member to join. During a rebalance only members
   * that have rejoined are counted, so that a lowered limit takes effect.
   */
  #hasCapacity(group: ClassicGroup, memberId: string): boolean {
    const { sizeMax } = this.#deps.options
    const member = group.members.get(memberId)
    switch (group.state) {
      case 'Empty':
        return true
      case 'PreparingRebalance':
        return member?.awaitsJoin === true || group.awaitingJoin < sizeMax
      default:
        return member !== undefined || group.members.size < sizeMax
    }
  }

  #joinAsNew(group: ClassicGroup, attempt: Attempt): GroupChange {
    const { request, client, reply } = attempt
    const instanceId = request.groupInstanceId
    const memberId = newMemberId(this.#deps.random, instanceId ?? client.clientId ?? '')
    if (instanceId !== null) {
      const holder = group.instanceMember(instanceId)
      if (holder !== undefined) return this.#replace(group, holder, memberId, attempt)
      return this.#add(group, memberId, attempt)
    }
    if (client.apiVersion < ID_REQUIRED_SINCE) return this.#add(group, memberId, attempt)
    // Assign the ID first. Otherwise each retry after a lost response would leave a stale member.
    this.#rebalance.expectMember(group, memberId, request.sessionTimeoutMs)
    return reject(reply, memberId, MEMBER_ID_REQUIRED)
  }

  #joinAgain(group: ClassicGroup, attempt: Attempt): GroupChange {
    const { request, reply } = attempt
    const { memberId } = request
    // Only dynamic members have pending IDs.
    if (group.pendingJoin.has(memberId) && request.groupInstanceId === null) {
      return this.#add(group, memberId, attempt)
    }
    const error = group.checkMember(memberId, request.groupInstanceId)
    if (error !== NONE) return reject(reply, memberId, error)
    const member = group.members.get(memberId)!
    if (this.#mustRebalance(group, member, request)) {
      group.update(member, joinOptions(request), reply)
      return this.#rebalance.prepareOrComplete(group, 'member-rejoined', initiator(member, request))
    }
    // The member may have missed its JoinGroup response, so repeat it for the same generation.
    reply(joined(group, member))
    return UNCHANGED
  }

  #mustRebalance(group: ClassicGroup, member: ClassicMember, request: JoinGroupRequest): boolean {
    assert(group.state !== 'Empty', 'an empty group must have no members')
    switch (group.state) {
      case 'PreparingRebalance':
        return true
      case 'CompletingRebalance':
        return !member.matches(request.protocols)
      case 'Stable':
        // The leader rejoins when it sees a change that requires a new assignment.
        return group.isLeader(member.memberId) || !member.matches(request.protocols)
    }
  }

  #add(group: ClassicGroup, memberId: string, attempt: Attempt): GroupChange {
    const { request, client, reply } = attempt
    if (group.state === 'PreparingRebalance' && group.previousState === 'Empty') {
      group.hasNewMember = true
    }
    if (group.pendingJoin.has(memberId)) this.#rebalance.remove(group, memberId)
    assert(!group.members.has(memberId), 'the member must not be in the group yet')
    const member = this.#makeMember(group, memberId, request, client)
    member.isNew = true
    member.joinReply = reply
    if (group.members.size === 0) group.protocolType = request.protocolType
    assert(
      group.protocolType === request.protocolType,
      'the protocol type must match that of the group',
    )
    group.add(member)
    this.#rebalance.resetSession(member, this.#deps.options.newMemberTimeoutMs)
    return this.#rebalance.prepareOrComplete(group, 'member-joined', initiator(member, request))
  }

  /** Replaces a static member that has rejoined without its member ID. */
  #replace(group: ClassicGroup, oldId: string, memberId: string, attempt: Attempt): GroupChange {
    const { request, client, reply } = attempt
    const oldLeader = group.leaderId
    const old = group.members.get(oldId)!
    assert(old.instanceId === request.groupInstanceId, 'instance IDs must match')
    group.respondToJoin(old, joinError(oldId, FENCED_INSTANCE_ID))
    old.respondToSync(syncError(FENCED_INSTANCE_ID))
    const member = this.#makeMember(group, memberId, request, client)
    this.#replaceStaticMember(group, old, member)
    group.update(member, joinOptions(request), reply)
    switch (group.state) {
      case 'Stable':
        if (group.selectProtocol() !== group.protocol) {
          return this.#rebalance.prepare(
            group,
            'static-member-replaced',
            initiator(member, request),
          )
        }
        return this.#persistReplacement(group, old, member, {
          oldLeader,
          apiVersion: client.apiVersion,
        })
      case 'CompletingRebalance':
        // The leader may be computing an assignment for the old member ID.
        return this.#rebalance.prepare(group, 'static-member-replaced', initiator(member, request))
      default:
        return this.#rebalance.completeJoinPhase(group)
    }
  }

  #replaceStaticMember(group: ClassicGroup, old: ClassicMember, member: ClassicMember): void {
    this.#rebalance.stopSession(old)
    group.replace(old, member)
    this.#rebalance.resetSession(member)
  }

  /** Persists the new member ID and then responds, keeping the current generation. */
  #persistReplacement(
    group: ClassicGroup,
    old: ClassicMember,
    member: ClassicMember,
    { oldLeader, apiVersion }: { oldLeader: string | undefined; apiVersion: number },
  ): GroupChange {
    return {
      records: [{ type: 'group-metadata', group: group.groupId, value: group.toRecord() }],
      response: undefined,
      isReplayed: false,
      settled: (error) => {
        if (group.isDropped || group.members.get(member.memberId) !== member) return undefined
        if (error !== NONE) {
          group.respondToJoin(member, joinError('', error))
          this.#replaceStaticMember(group, member, old)
          return undefined
        }
        if (!member.awaitsJoin || group.state !== 'Stable') return undefined
        const isLeader = group.isLeader(member.memberId)
        const response = joined(group, member, isLeader)
        group.respondToJoin(
          member,
          apiVersion >= SKIPS_ASSIGNMENT_SINCE
            ? response
            : // Report the old leader ID, so that this client does not compute an assignment.
              {
                ...response,
                members: [],
                skipAssignment: false,
                leader: oldLeader ?? response.leader,
              },
        )
        return undefined
      },
    }
  }

  #makeMember(
    group: ClassicGroup,
    memberId: string,
    request: JoinGroupRequest,
    client: Client,
  ): ClassicMember {
    return this.#rebalance.makeMember(group, {
      memberId,
      instanceId: request.groupInstanceId,
      clientId: client.clientId ?? '',
      clientHost: client.clientHost,
      ...joinOptions(request),
    })
  }
}

/** Generates a member ID in Kafka's format: the instance or client ID, then a random UUID. */
export function newMemberId(random: Random, prefix: string): string {
  const bytes = random.bytes(16)
  assert(bytes.length === 16, 'a UUID must have 16 bytes')
  bytes[6] = (bytes[6]! & 0x0f) | 0x40
  bytes[8] = (bytes[8]! & 0x3f) | 0x80
  const hex = bytes.toString('hex')
  const parts = [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20)]
  return `${prefix.slice(0, ID_PREFIX_MAX)}-${parts.join('-')}-${hex.slice(20)}`
}

function initiator({ memberId, clientId }: ClassicMember, { reason }: JoinGroupRequest): Initiator {
  return { memberId, clientId, clientReason: reason }
}

function reject(reply: JoinReply, memberId: string, error: number): GroupChange {
  reply(joinError(memberId, error))
  return UNCHANGED
}

/** Copies the fields that outlive the request buffer. Version 0 has no rebalance timeout. */
export function joinOptions(
  request: JoinGroupRequest,
): Pick<MemberOptions, 'protocols' | 'rebalanceTimeoutMs' | 'sessionTimeoutMs'> {
  const { rebalanceTimeoutMs, sessionTimeoutMs } = request
  return {
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
    sessionTimeoutMs,
    protocols: request.protocols.map(({ name, metadata }) => ({
      name,
      metadata: Buffer.from(metadata),
    })),
  }
}
