/**
 * The steps by which a consumer group changes. Each step is one atomic decision that leaves the
 * group valid, and the shard replays it before the next step is decided. A request may take several
 * steps, and must then respond through `confirm`, which waits until all of them are replicated.
 *
 * Each step returns 0, or the error for the client if the log has rejected its records.
 */

import { RepeatedLine } from '../../../../base/repeated-line.ts'
import { NONE, NOT_COORDINATOR } from '../../../../base/wire/errors.ts'
import type { Excess } from '../../decision.ts'
import type { ShardPort } from '../../shard.ts'
import type { GroupDeps } from '../options.ts'
import type { RebalanceCause } from '../rebalance-history.ts'
import { type GroupRecord, OFFSETS_TOPIC } from '../records.ts'
import type { ConsumerGroup } from './consumer-group.ts'
import { listOf, NO_PARTITIONS, type Partitions, withEpoch } from './partitions.ts'
import {
  assignmentToValue,
  type CurrentAssignment,
  JOIN_EPOCH,
  reconcile,
  STABLE,
  STATIC_LEAVE_EPOCH,
  UNASSIGNED,
} from './reconcile.ts'
import type { ConsumerRecord, MemberMetadata } from './records.ts'
import { metadataHashOf, subscriptionKey, targetRecords } from './target.ts'

export interface MemberUpdate {
  readonly memberId: string
  readonly metadata: MemberMetadata
  /** The ID of the static member whose assignment this member takes over. */
  readonly replaces?: string | undefined
  readonly clientReason?: string | null
}

export class ConsumerSteps {
  /** Incremented when topics change, so that each group checks its own at its next heartbeat. */
  topicsVersion = 0
  /** False once the shard has dropped this state, which a failed append can do within a step. */
  isActive = false
  readonly #deps: GroupDeps
  readonly #port: ShardPort<GroupRecord>
  readonly #excessLine = new RepeatedLine()

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>) {
    this.#deps = deps
    this.#port = port
  }

  write(records: readonly GroupRecord[]): number {
    let rejection: number = NONE
    const settled = (error: number, excess?: Excess) => {
      rejection = error
      if (excess !== undefined) this.#logExcess(records[0]!.group, excess)
      return undefined
    }
    if (this.isActive) this.#port.apply({ records, response: undefined, isAtomic: true, settled })
    return this.isActive ? rejection : NOT_COORDINATOR
  }

  /** Clients see only UNKNOWN_SERVER_ERROR, and each of their heartbeats repeats the write. */
  #logExcess(group: string, excess: Excess): void {
    const { clock, logger } = this.#deps
    this.#excessLine.write(clock, (leftOut) => {
      logger.warn('Group metadata is too large to persist; raise max.message.bytes', {
        event: 'group.metadata_too_large',
        group,
        ...excess,
        setting: `max.message.bytes of ${OFFSETS_TOPIC.name}`,
        leftOut,
      })
    })
  }

  /** Writes `records` together with a new group epoch, which calls for a new target assignment. */
  bumpEpoch(group: ConsumerGroup, cause: RebalanceCause, records: ConsumerRecord[]): number {
    const value = { epoch: group.epoch + 1, metadataHash: group.metadataHash }
    const error = this.write([...records, { type: 'consumer-group', group: group.groupId, value }])
    if (error === NONE) this.noteRebalance(group, cause)
    return error
  }

  noteRebalance({ groupId, epoch, members }: ConsumerGroup, cause: RebalanceCause): void {
    const { history, probe, logger } = this.#deps
    const isNew = history.runningMs(groupId) === undefined
    history.start(groupId, cause)
    if (!isNew) return
    probe.rebalances[cause.reason]++
    logger.info('Rebalancing consumer group', {
      event: 'group.rebalance_started',
      group: groupId,
      generation: epoch,
      members: members.size,
      reason: cause.reason,
    })
  }

  /** Adds a member, replaces a static member, or stores the changed metadata of a member. */
  updateMember(group: ConsumerGroup, update: MemberUpdate): number {
    const { memberId, metadata, replaces, clientReason = null } = update
    const old = group.members.get(replaces ?? memberId)
    if (old === metadata) return NONE
    const key = { group: group.groupId, memberId }
    const records = replaces === undefined ? [] : group.memberTombstones(replaces)
    records.push({ type: 'consumer-member', ...key, value: metadata })
    if (replaces !== undefined) {
      const topicPartitions = listOf(group.targetOf(replaces))
      const inherited = parked(group.assignmentOf(replaces), JOIN_EPOCH)
      records.push({ type: 'consumer-target', ...key, value: { topicPartitions } })
      records.push(assignmentRecord(group, memberId, inherited))
    }
    const cause = { memberId, clientId: metadata.clientId, clientReason }
    if (old === undefined) {
      records.push(assignmentRecord(group, memberId, UNASSIGNED))
      return this.bumpEpoch(group, { ...cause, reason: 'member-joined' }, records)
    }
    const isSame =
      subscriptionKey(old) === subscriptionKey(metadata) &&
      old.serverAssignor === metadata.serverAssignor
    if (isSame) return this.write(records)
    return this.bumpEpoch(group, { ...cause, reason: 'subscription-changed' }, records)
  }

  /** Keeps a static member's partitions for its replacement, until its session times out. */
  parkMember(group: ConsumerGroup, memberId: string): number {
    const current = parked(group.assignmentOf(memberId), STATIC_LEAVE_EPOCH)
    return this.write([assignmentRecord(group, memberId, current)])
  }

  removeMember(group: ConsumerGroup, cause: RebalanceCause & { memberId: string }): number {
    const { memberId } = cause
    const clientId = group.members.get(memberId)?.clientId ?? null
    const error = this.bumpEpoch(group, { ...cause, clientId }, group.memberTombstones(memberId))
    // No heartbeat will compute the target assignment of an empty group.
    return error === NONE && group.members.size === 0 ? this.assign(group) : error
  }

  /** Computes a new target assignment if one is needed and the assignment interval has passed. */
  assign(group: ConsumerGroup): number {
    const { cluster, clock } = this.#deps
    if (group.epoch === group.targetEpoch) {
      if (group.checkedTopicsVersion === this.topicsVersion) return NONE
      if (metadataHashOf(group, cluster) === group.metadataHash) {
        group.checkedTopicsVersion = this.topicsVersion
        return NONE
      }
      const error = this.bumpEpoch(group, { reason: 'topics-changed' }, [])
      if (error !== NONE) return error
    }
    const nowMs = clock.nowMs()
    const sinceMs = nowMs - group.targetTimestampMs
    const intervalMs = cluster.groupSetting(group.groupId, 'consumer.assignment.interval.ms')
    // The elapsed time is negative if the clock has been set back.
    const isTooEarly = group.targetTimestampMs > 0 && sinceMs >= 0 && sinceMs < Number(intervalMs)
    // The first member of a group does not have to wait.
    if (isTooEarly && group.members.size > (group.isUnassigned ? 1 : 0)) return NONE
    const error = this.write(targetRecords(group, cluster, nowMs))
    this.#noteProgress(group)
    return error
  }

  /** `owned` is undefined if the member has not reported its partitions. */
  reconcile(group: ConsumerGroup, memberId: string, owned: Partitions | undefined): number {
    const current = group.assignmentOf(memberId)
    const isOutdated = group.epoch > group.targetEpoch
    const isSettled = current.state === STABLE && current.epoch === group.targetEpoch
    if (isSettled && !isOutdated) return NONE
    const next = reconcile(current, {
      epoch: group.targetEpoch,
      target: isOutdated ? this.#subscribedTarget(group, memberId) : group.targetOf(memberId),
      owned,
      hasOwner: (topicId, partition) => group.hasOwner(topicId, partition),
    })
    if (next === current) return NONE
    const error = this.write([assignmentRecord(group, memberId, next)])
    this.#noteProgress(group)
    return error
  }

  /** An outdated target may contain topics that the member no longer subscribes to. */
  #subscribedTarget(group: ConsumerGroup, memberId: string): Partitions {
    const target = group.targetOf(memberId)
    if (target.size === 0) return target
    const names = group.subscribedTopics(group.members.get(memberId))
    const isSubscribed = (topicId: string) => {
      const topic = this.#deps.cluster.topicById(topicId)
      return topic !== undefined && names.has(topic.name)
    }
    return new Map([...target].filter(([topicId]) => isSubscribed(topicId)))
  }

  #noteProgress({ groupId, state }: ConsumerGroup): void {
    if (state !== 'Stable' && state !== 'Empty') return
    const tookMs = this.#deps.history.finish({ groupId, state })
    if (tookMs !== undefined) this.#deps.probe.rebalanceSeconds.observe(tookMs / 1000)
  }
}

/**
 * Returns the assignment of a static member whose process has stopped. The assignment epochs are
 * reset, because the replacement starts again from epoch 0.
 */
function parked(current: CurrentAssignment, epoch: number): CurrentAssignment {
  const assigned = withEpoch(current.assigned, 0)
  return { epoch, previousEpoch: JOIN_EPOCH, state: STABLE, assigned, revoking: NO_PARTITIONS }
}

export function assignmentRecord(
  { groupId: group }: { readonly groupId: string },
  memberId: string,
  current: CurrentAssignment,
): ConsumerRecord {
  return { type: 'consumer-assignment', group, memberId, value: assignmentToValue(current) }
}
