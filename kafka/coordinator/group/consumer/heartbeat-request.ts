/** Validates a ConsumerGroupHeartbeat request, and merges it into the metadata of its member. */

import { INVALID_REQUEST, UNSUPPORTED_ASSIGNOR } from '../../../../base/wire/errors.ts'
import type { ConsumerGroupHeartbeatRequest } from '../../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import type { Failure } from '../../../api/define.ts'
import { fitsInRecord } from '../../record-strings.ts'
import type { Client } from '../options.ts'
import { JOIN_EPOCH, STATIC_LEAVE_EPOCH } from './reconcile.ts'
import type { MemberMetadata } from './records.ts'

type Request = ConsumerGroupHeartbeatRequest

/** From version 1, a member generates its own ID (KIP-1082). */
const OWN_ID_SINCE = 1
/** The value of `rebalanceTimeoutMs` in a request that does not change it. */
const UNCHANGED_TIMEOUT = -1

export function validate(
  request: Request,
  apiVersion: number,
  assignors: readonly string[],
): Failure | undefined {
  const message = problemOf(request, apiVersion)
  if (message !== undefined) return { errorCode: INVALID_REQUEST, message }
  const { serverAssignor } = request
  if (serverAssignor === null || assignors.includes(serverAssignor)) return undefined
  return {
    errorCode: UNSUPPORTED_ASSIGNOR,
    message: `Assignor ${serverAssignor} is not supported. Use one of: ${assignors.join(', ')}.`,
  }
}

function problemOf(request: Request, apiVersion: number): string | undefined {
  const { groupId, memberId, memberEpoch, instanceId, rackId, rebalanceTimeoutMs } = request
  const isJoining = memberEpoch === JOIN_EPOCH
  const isIdAssigned = isJoining && apiVersion < OWN_ID_SINCE && memberId === ''
  const names = {
    MemberId: isIdAssigned ? null : memberId,
    GroupId: groupId,
    InstanceId: instanceId,
  }
  for (const [name, value] of Object.entries({ ...names, RackId: rackId })) {
    if (value === null) continue
    if (value.trim() === '') return `${name} must not be empty.`
    if (!fitsInRecord(value)) return `${name} is too long.`
  }
  if (memberEpoch < STATIC_LEAVE_EPOCH) return `MemberEpoch ${memberEpoch} is invalid.`
  if (memberEpoch === STATIC_LEAVE_EPOCH && instanceId === null) {
    return 'InstanceId must be set when a static member leaves.'
  }
  if (rebalanceTimeoutMs < UNCHANGED_TIMEOUT) return 'RebalanceTimeoutMs must not be negative.'
  if (!isJoining) return undefined
  if (rebalanceTimeoutMs === UNCHANGED_TIMEOUT)
    return 'RebalanceTimeoutMs must be set when joining.'
  if (request.topicPartitions?.length !== 0) return 'TopicPartitions must be empty when joining.'
  if (request.subscribedTopicNames === null && request.subscribedTopicRegex === null) {
    return 'SubscribedTopicNames or SubscribedTopicRegex must be set when joining.'
  }
  return undefined
}

/** A client sends all fields when it joins, and after an error or a lost response. */
export function isFullRequest(request: Request): boolean {
  const hasSubscription =
    request.subscribedTopicNames !== null || request.subscribedTopicRegex !== null
  const hasTimeout = request.rebalanceTimeoutMs !== UNCHANGED_TIMEOUT
  return hasTimeout && hasSubscription && request.topicPartitions !== null
}

/**
 * Returns the member's new metadata, which is `known` itself if nothing has changed. A field that
 * is absent keeps its value, except when the member joins.
 */
export function mergeMetadata(
  known: MemberMetadata | undefined,
  request: Request,
  client: Client,
): MemberMetadata {
  const old = request.memberEpoch === JOIN_EPOCH ? undefined : known
  const { subscribedTopicNames: names, rebalanceTimeoutMs } = request
  const next: MemberMetadata = {
    instanceId: request.instanceId ?? old?.instanceId ?? null,
    rackId: request.rackId ?? old?.rackId ?? null,
    clientId: client.clientId ?? '',
    clientHost: client.clientHost,
    subscribedTopicNames: names ? [...new Set(names)].sort() : (old?.subscribedTopicNames ?? []),
    // An empty expression removes the previous one.
    subscribedTopicRegex: (request.subscribedTopicRegex ?? old?.subscribedTopicRegex) || null,
    rebalanceTimeoutMs:
      rebalanceTimeoutMs === UNCHANGED_TIMEOUT ? old!.rebalanceTimeoutMs : rebalanceTimeoutMs,
    serverAssignor: request.serverAssignor ?? old?.serverAssignor ?? null,
    classicMemberMetadata: null,
  }
  return known !== undefined && isSameMetadata(known, next) ? known : next
}

function isSameMetadata(one: MemberMetadata, other: MemberMetadata): boolean {
  for (const field of Object.keys(other) as (keyof MemberMetadata)[]) {
    if (field !== 'subscribedTopicNames' && one[field] !== other[field]) return false
  }
  const [names, others] = [one.subscribedTopicNames, other.subscribedTopicNames]
  if (names === others) return true
  return names.length === others.length && names.every((name, i) => name === others[i])
}
