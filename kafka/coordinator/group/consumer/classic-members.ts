/**
 * Serves JoinGroup, SyncGroup and Heartbeat for the classic members of a consumer group. The member
 * epoch acts as the generation, and no member is the leader. A member is told to join again
 * whenever it has a step to take towards its target assignment, and that JoinGroup reconciles it.
 */

import {
  CONSUMER_PROTOCOL_TYPE,
  encodeAssignedTopics,
} from '../../../../base/wire/consumer-protocol.ts'
import {
  GROUP_MAX_SIZE_REACHED,
  ILLEGAL_GENERATION,
  INCONSISTENT_GROUP_PROTOCOL,
  MEMBER_ID_REQUIRED,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../../../base/wire/errors.ts'
import type {
  JoinGroupRequest,
  JoinGroupResponse,
} from '../../../../base/wire/messages/11-join-group.ts'
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../../base/wire/messages/14-sync-group.ts'
import { confirm, type Decision, response } from '../../decision.ts'
import type { MemberClaim } from '../group.ts'
import { ID_REQUIRED_SINCE, joinOptions, newMemberId } from '../join.ts'
import type { Client, GroupDeps } from '../options.ts'
import { joinError, syncError } from '../rebalance.ts'
import { type ConsumerGroup, named } from './consumer-group.ts'
import { adoptClassicMember, byTopicId } from './conversion.ts'
import { type ConsumerMembership, checkMember } from './membership.ts'
import { contains, some } from './partitions.ts'
import { UNRELEASED_PARTITIONS, UNREVOKED_PARTITIONS } from './reconcile.ts'

export class ClassicMembers {
  readonly #deps: GroupDeps
  readonly #membership: ConsumerMembership

  constructor(deps: GroupDeps, membership: ConsumerMembership) {
    this.#deps = deps
    this.#membership = membership
  }

  join(
    group: ConsumerGroup,
    request: JoinGroupRequest,
    client: Client,
  ): Decision<JoinGroupResponse, never> {
    const { cluster, random, options } = this.#deps
    const { steps, sessions } = this.#membership
    const reject = (error: number) => response(joinError(request.memberId, error))
    const instanceId = request.groupInstanceId
    const clientId = client.clientId ?? ''
    const joining = { instanceId, clientId, clientHost: client.clientHost, ...joinOptions(request) }
    const adopted = adoptClassicMember(joining)
    if (adopted === undefined || !supports(group, request)) {
      return reject(INCONSISTENT_GROUP_PROTOCOL)
    }
    const isNew = request.memberId === ''
    const memberId = isNew ? newMemberId(random, instanceId ?? clientId) : request.memberId
    if (isNew && instanceId === null && client.apiVersion >= ID_REQUIRED_SINCE) {
      return response(joinError(memberId, MEMBER_ID_REQUIRED))
    }
    const replaces = isNew && instanceId !== null ? group.instanceMember(instanceId) : undefined
    // An unknown ID comes from MEMBER_ID_REQUIRED, unless the member still claims partitions.
    const isKnown = instanceId !== null || group.members.has(memberId) || adopted.owned.length > 0
    if (!isNew && isKnown) {
      const error = checkClassicMember(group, request)
      if (error !== NONE) return reject(error)
    } else if (replaces === undefined && group.members.size >= options.consumer.sizeMax) {
      return reject(GROUP_MAX_SIZE_REACHED)
    }
    const update = { memberId, replaces, metadata: adopted.metadata, clientReason: request.reason }
    const error =
      steps.updateMember(group, update) ||
      this.#membership.assign(group) ||
      steps.reconcile(group, memberId, byTopicId(adopted.owned, cluster))
    if (error !== NONE) return reject(error)
    sessions.renew(group, memberId)
    sessions.cancelRebalanceTimeout(group, memberId)
    sessions.expect(group, memberId)
    return confirm({
      ...joinError(memberId, NONE),
      generationId: group.assignmentOf(memberId).epoch,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocolName: joining.protocols[0]!.name,
    })
  }

  sync(group: ConsumerGroup, request: SyncGroupRequest): Decision<SyncGroupResponse, never> {
    const { memberId } = request
    const error = checkClaim(group, request)
    if (error !== NONE) return response(syncError(error))
    const { supportedProtocols } = group.members.get(memberId)!.classicMemberMetadata!
    const protocolType = CONSUMER_PROTOCOL_TYPE
    const protocolName = supportedProtocols[0]?.name ?? null
    if (
      (request.protocolType ?? protocolType) !== protocolType ||
      (request.protocolName ?? protocolName) !== protocolName
    ) {
      return response(syncError(INCONSISTENT_GROUP_PROTOCOL))
    }
    this.#membership.sessions.renew(group, memberId)
    const { epoch, state, assigned } = group.assignmentOf(memberId)
    // A member with partitions to revoke needs this response to learn which ones they are.
    if (epoch < group.targetEpoch && state !== UNREVOKED_PARTITIONS) {
      return response(syncError(REBALANCE_IN_PROGRESS))
    }
    this.#membership.sessions.cancelRebalanceTimeout(group, memberId)
    const assignment = encodeAssignedTopics(named(assigned, this.#deps.cluster))
    return confirm({ errorCode: NONE, protocolType, protocolName, assignment })
  }

  /** Returns the response's error code. */
  heartbeat(group: ConsumerGroup, claim: MemberClaim): number {
    const { memberId } = claim
    const { sessions } = this.#membership
    const claimError = checkClaim(group, claim)
    if (claimError !== NONE) return claimError
    sessions.renew(group, memberId)
    const error = this.#membership.downgrade(group) || this.#membership.assign(group)
    if (error !== NONE) return error
    if (group.isDeleted) return REBALANCE_IN_PROGRESS
    if (!mustRejoin(group, memberId)) return NONE
    sessions.expect(group, memberId)
    return REBALANCE_IN_PROGRESS
  }
}

function mustRejoin(group: ConsumerGroup, memberId: string): boolean {
  const { epoch, state, assigned } = group.assignmentOf(memberId)
  if (epoch < group.targetEpoch || state === UNREVOKED_PARTITIONS) return true
  if (state !== UNRELEASED_PARTITIONS) return false
  // Joining pauses an eager consumer, so it waits until all of its new partitions are free.
  const isAwaited = (topicId: string, partition: number) =>
    !contains(assigned, topicId, partition) && group.hasOwner(topicId, partition)
  return !some(group.targetOf(memberId), isAwaited)
}

/** The classic members need a common protocol, so that the group can be converted back. */
function supports(group: ConsumerGroup, { protocolType, protocols }: JoinGroupRequest): boolean {
  const isCommon = (name: string) =>
    (group.classicProtocols.get(name) ?? 0) === group.classicMemberCount
  return protocolType === CONSUMER_PROTOCOL_TYPE && protocols.some(({ name }) => isCommon(name))
}

function checkClassicMember(
  group: ConsumerGroup,
  claim: Omit<MemberClaim, 'generationId'>,
): number {
  const error = checkMember(group, claim.memberId, claim.groupInstanceId)
  if (error !== NONE) return error
  return group.members.get(claim.memberId)!.classicMemberMetadata ? NONE : UNKNOWN_MEMBER_ID
}

function checkClaim(group: ConsumerGroup, claim: MemberClaim): number {
  const error = checkClassicMember(group, claim)
  if (error !== NONE) return error
  return claim.generationId === group.assignmentOf(claim.memberId).epoch ? NONE : ILLEGAL_GENERATION
}
