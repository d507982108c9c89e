/**
 * Handles ConsumerGroupHeartbeat (KIP-848), with which a member joins, changes its subscription,
 * acknowledges a revocation, receives its assignment and leaves.
 */

import {
  errorName,
  FENCED_INSTANCE_ID,
  FENCED_MEMBER_EPOCH,
  GROUP_ID_NOT_FOUND,
  GROUP_MAX_SIZE_REACHED,
  NONE,
  UNKNOWN_MEMBER_ID,
  UNRELEASED_INSTANCE_ID,
  UNSUPPORTED_VERSION,
} from '../../../../base/wire/errors.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import type { Failure } from '../../../api/define.ts'
import { confirm, type Decision, response } from '../../decision.ts'
import { ClassicGroup } from '../classic-group.ts'
import type { GroupDirectory } from '../group.ts'
import type { Client, GroupDeps } from '../options.ts'
import { ConsumerGroup } from './consumer-group.ts'
import { creationRecords, upgradeRecords } from './conversion.ts'
import { isFullRequest, mergeMetadata } from './heartbeat-request.ts'
import { type ConsumerMembership, checkMember } from './membership.ts'
import { isSame, isSubset, listOf, PartitionSet } from './partitions.ts'
import { JOIN_EPOCH, STABLE, STATIC_LEAVE_EPOCH } from './reconcile.ts'
import type { Viewer } from './regex-resolver.ts'

type Request = ConsumerGroupHeartbeatRequest
type Response = ConsumerGroupHeartbeatResponse
type Outcome = Decision<Response, never>

/** The heartbeat interval during a rebalance. It grows with the group, to limit the load. */
const HURRIED_INTERVAL_MS = 100
const HURRIED_HEARTBEATS_PER_SECOND_MAX = 2000
/** After this much of a rebalance, only members that are still waiting keep the short interval. */
const HURRIED_GROUP_MAX_MS = 10_000

export function heartbeatError(errorCode: number, errorMessage: string | null = null): Response {
  return { errorCode, errorMessage, memberEpoch: 0, heartbeatIntervalMs: 0 }
}

export class Heartbeats {
  readonly #deps: GroupDeps
  readonly #directory: GroupDirectory
  readonly #membership: ConsumerMembership

  constructor(deps: GroupDeps, directory: GroupDirectory, membership: ConsumerMembership) {
    this.#deps = deps
    this.#directory = directory
    this.#membership = membership
  }

  /** The request has been validated, and has a member ID. */
  handle(request: Request, client: Client, viewer: Viewer): Outcome {
    const failure = this.#checkEnabled() ?? this.#ensureGroup(request)
    if (failure !== undefined) return reject(failure)
    const group = this.#directory.get(request.groupId) as ConsumerGroup
    const { memberId, memberEpoch, instanceId, topicPartitions } = request
    const owned = topicPartitions === null ? undefined : PartitionSet.of(topicPartitions)
    const rejection =
      memberEpoch === JOIN_EPOCH ? this.#checkJoin(group, request) : check(group, request, owned)
    if (rejection !== undefined) return reject(rejection)
    if (memberEpoch < JOIN_EPOCH) return this.#leave(group, request)

    const { steps, resolver, sessions } = this.#membership
    const holder = instanceId === null ? undefined : group.instanceMember(instanceId)
    const replaces = holder === memberId ? undefined : holder
    const metadata = mergeMetadata(group.members.get(memberId), request, client)
    const before = group.assignmentOf(memberId)
    let error = steps.updateMember(group, { memberId, metadata, replaces })
    if (error === NONE && metadata.subscribedTopicRegex) {
      resolver.refresh(group, memberId, metadata.subscribedTopicRegex, viewer)
    }
    error ||= this.#membership.assign(group) || steps.reconcile(group, memberId, owned)
    // Writing nothing reveals whether the resolver's own write has ended the term.
    error ||= steps.write([])
    if (error !== NONE) return response(heartbeatError(error))

    const { epoch, assigned } = group.assignmentOf(memberId)
    const isChanged = !isSame(before.assigned, assigned)
    const session = sessions.of(group, memberId)
    if (owned !== undefined) session.isAcknowledged = isSame(owned, assigned)
    else if (isChanged) session.isAcknowledged = false
    // Unlike Kafka, repeat the assignment until it is acknowledged. A released partition arrives
    // without a new epoch, and librdkafka retries a failed heartbeat unchanged, so nothing else
    // would show that the response was lost.
    const mayHaveMissed =
      !session.isAcknowledged || isFullRequest(request) || memberEpoch !== before.epoch
    const isSent = mayHaveMissed || isChanged
    return confirm({
      errorCode: NONE,
      memberId,
      memberEpoch: epoch,
      heartbeatIntervalMs: this.#renew(group, memberId),
      assignment: isSent ? { topicPartitions: listOf(assigned) } : null,
    })
  }

  #checkEnabled(): Failure | undefined {
    const { options, cluster } = this.#deps
    const disabled = (reason: string) => ({
      errorCode: UNSUPPORTED_VERSION,
      message: `The consumer group protocol is disabled because ${reason}`,
    })
    if (!options.consumer.isEnabled) {
      return disabled('group.coordinator.rebalance.protocols does not include consumer.')
    }
    if (cluster.featureLevel('group.version') >= 1) return undefined
    return disabled(
      'the feature group.version is 0. Upgrade all nodes, then run `odradek cluster finalize`.',
    )
  }

  /** Creates the group, or converts a classic group, when a member joins. */
  #ensureGroup({ groupId, memberEpoch, instanceId }: Request): Failure | undefined {
    const { options, cluster, logger } = this.#deps
    const { steps } = this.#membership
    const found = this.#directory.get(groupId)
    if (found instanceof ConsumerGroup) return undefined
    const notFound = (message: string) => ({ errorCode: GROUP_ID_NOT_FOUND, message })
    if (found === undefined) {
      if (memberEpoch !== JOIN_EPOCH) return notFound(`Consumer group ${groupId} not found.`)
      return failureOf(steps.write(creationRecords(groupId)))
    }
    if (!(found instanceof ClassicGroup)) {
      return notFound(`Group ${groupId} is a ${found.kind} group, not a consumer group.`)
    }
    // The group may have been converted back when this member timed out. It can join again.
    if (memberEpoch !== JOIN_EPOCH) return failureOf(UNKNOWN_MEMBER_ID)
    const isLive = found.members.size > 0
    const isReplacing = instanceId !== null && found.instanceMember(instanceId) !== undefined
    if (found.members.size - Number(isReplacing) >= options.consumer.sizeMax) {
      return this.#tooLarge(groupId)
    }
    const records =
      isLive && !options.consumer.canUpgrade
        ? 'group.consumer.migration.policy does not allow it'
        : upgradeRecords(found, cluster)
    if (typeof records === 'string') {
      return notFound(
        `Classic group ${groupId} cannot become a consumer group, because ${records}.`,
      )
    }
    const error = steps.write(records)
    if (error === NONE && isLive) {
      logger.info('Converted a classic group to a consumer group', {
        event: 'group.converted',
        group: groupId,
        to: 'consumer',
      })
    }
    return failureOf(error)
  }

  #checkJoin(group: ConsumerGroup, { memberId, instanceId }: Request): Failure | undefined {
    const holder = instanceId === null ? undefined : group.instanceMember(instanceId)
    if (holder === undefined || holder === memberId) {
      const isFull = group.members.size >= this.#deps.options.consumer.sizeMax
      return isFull && !group.members.has(memberId) ? this.#tooLarge(group.groupId) : undefined
    }
    if (group.members.has(memberId)) return failureOf(FENCED_INSTANCE_ID)
    // A classic static member does not announce that it leaves.
    const isClassic = group.members.get(holder)!.classicMemberMetadata !== null
    if (isClassic || group.assignmentOf(holder).epoch === STATIC_LEAVE_EPOCH) return undefined
    return {
      errorCode: UNRELEASED_INSTANCE_ID,
      message: `Instance ID ${instanceId} is still used by member ${holder}, which has not left.`,
    }
  }

  #tooLarge(groupId: string): Failure {
    const { sizeMax } = this.#deps.options.consumer
    return {
      errorCode: GROUP_MAX_SIZE_REACHED,
      message: `Group ${groupId} has reached group.consumer.max.size (${sizeMax} members).`,
    }
  }

  #leave(group: ConsumerGroup, { memberId, memberEpoch }: Request): Outcome {
    const membership = this.#membership
    const isReturning = memberEpoch === STATIC_LEAVE_EPOCH
    const error = isReturning
      ? membership.steps.parkMember(group, memberId)
      : membership.remove(group, { reason: 'member-left', memberId })
    if (error !== NONE) return response(heartbeatError(error))
    if (isReturning) membership.sessions.renew(group, memberId)
    return confirm({ errorCode: NONE, memberId, memberEpoch, heartbeatIntervalMs: 0 })
  }

  /** Restarts the member's session, and returns the time until its next heartbeat. */
  #renew(group: ConsumerGroup, memberId: string): number {
    const { cluster, history, random } = this.#deps
    const { sessions, resolver } = this.#membership
    const sessionMs = sessions.renew(group, memberId)
    const settingMs = Number(cluster.groupSetting(group.groupId, 'consumer.heartbeat.interval.ms'))
    const normalMs = Math.min(settingMs, Math.ceil(sessionMs / 2))
    const fairMs = Math.ceil((group.members.size * 1000) / HURRIED_HEARTBEATS_PER_SECOND_MAX)
    const hurriedMs = Math.min(normalMs, Math.max(HURRIED_INTERVAL_MS, fairMs))
    const session = sessions.of(group, memberId)
    const wasHurried = session.isHurried
    session.isHurried =
      group.state === 'Assigning' ||
      group.assignmentOf(memberId).state !== STABLE ||
      resolver.isPending(group) ||
      (history.runningMs(group.groupId) ?? HURRIED_GROUP_MAX_MS) < HURRIED_GROUP_MAX_MS
    if (session.isHurried) return hurriedMs
    // All members leave a rebalance together. Spreading their heartbeats out again means that the
    // next member to join gets its first partitions after a fraction of the interval.
    return wasHurried ? hurriedMs + random.below(normalMs - hurriedMs + 1) : normalMs
  }
}

/** Checks the identity and the epoch of a member that is not joining. */
function check(
  group: ConsumerGroup,
  { memberId, instanceId, memberEpoch }: Request,
  owned: PartitionSet | undefined,
): Failure | undefined {
  const error = checkMember(group, memberId, instanceId)
  if (error === FENCED_INSTANCE_ID) {
    return { errorCode: error, message: `Another member has taken instance ID ${instanceId}.` }
  }
  if (error !== NONE || group.members.get(memberId)!.classicMemberMetadata !== null) {
    const message = `Member ${memberId} is not a member of group ${group.groupId}.`
    return { errorCode: UNKNOWN_MEMBER_ID, message }
  }
  const { epoch, previousEpoch, assigned } = group.assignmentOf(memberId)
  if (memberEpoch < JOIN_EPOCH || memberEpoch === epoch) return undefined
  // The response with the new epoch may have been lost.
  if (memberEpoch === previousEpoch && owned && isSubset(owned, assigned)) return undefined
  return {
    errorCode: FENCED_MEMBER_EPOCH,
    message:
      `Member epoch ${memberEpoch} is not the current epoch (${epoch}). ` +
      'The member must abandon its partitions and join again.',
  }
}

function failureOf(errorCode: number): Failure | undefined {
  return errorCode === NONE ? undefined : { errorCode, message: errorName(errorCode) }
}

function reject({ errorCode, message }: Failure): Outcome {
  return response(heartbeatError(errorCode, message))
}
