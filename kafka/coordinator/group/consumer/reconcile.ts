/**
 * Moves one member towards its target assignment (KIP-848). The member first revokes what it must
 * give up, and keeps its epoch until it has acknowledged that. It then moves to the target's epoch,
 * and receives each new partition as soon as the previous owner has released it.
 *
 * Invariant: a partition is assigned to, or pending revocation at, no more than one member.
 */
import {
  contains,
  isSame,
  NO_PARTITIONS,
  type PartitionEpochs,
  PartitionNumbers,
  type Partitions,
  some,
} from './partitions.ts'
import type { AssignmentValue } from './records.ts'

/** Kafka's member states, with the values that they have in records. */
export const STABLE = 0
export const UNREVOKED_PARTITIONS = 1
export const UNRELEASED_PARTITIONS = 2

/** The member epochs with which a member joins, leaves, and leaves in order to return. */
export const JOIN_EPOCH = 0
export const LEAVE_EPOCH = -1
export const STATIC_LEAVE_EPOCH = -2

export interface CurrentAssignment {
  readonly epoch: number
  readonly previousEpoch: number
  readonly state: number
  readonly assigned: PartitionEpochs
  /** The partitions that the member has been told to revoke, and may still be consuming. */
  readonly revoking: PartitionEpochs
}

export const UNASSIGNED: CurrentAssignment = {
  epoch: JOIN_EPOCH,
  previousEpoch: LEAVE_EPOCH,
  state: STABLE,
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
}

export interface Goal {
  readonly epoch: number
  readonly target: Partitions
  /** The partitions that the member reports to own, or undefined if it has not reported them. */
  readonly owned: Partitions | undefined
  /** Returns true if any member has the partition, assigned or pending revocation. */
  hasOwner(topicId: string, partition: number): boolean
}

/** Returns the member's next assignment, which is `current` itself if nothing changes. */
export function reconcile(current: CurrentAssignment, goal: Goal): CurrentAssignment {
  const { target, owned } = goal
  const mayOwn = (set: Partitions) =>
    some(set, (topicId, partition) => owned === undefined || contains(owned, topicId, partition))
  const assigned = new PartitionNumbers()
  const revoking = new PartitionNumbers()
  for (const [topicId, partitions] of current.assigned) {
    for (const [partition, epoch] of partitions) {
      const next = contains(target, topicId, partition) ? assigned : revoking
      next.put(topicId, partition, epoch)
    }
  }
  if (mayOwn(current.revoking)) {
    if (revoking.size === 0) return current
    for (const [topicId, partitions] of current.revoking) {
      for (const [partition, epoch] of partitions) revoking.put(topicId, partition, epoch)
    }
  }
  // Mutation test: reassign-before-revocation
  if (mayOwn(revoking)) return { ...current, state: UNREVOKED_PARTITIONS, assigned, revoking }
  let state = STABLE
  for (const [topicId, partitions] of target) {
    for (const partition of partitions.keys()) {
      if (contains(assigned, topicId, partition)) continue
      const isOwn = contains(current.revoking, topicId, partition)
      if (!isOwn && goal.hasOwner(topicId, partition)) state = UNRELEASED_PARTITIONS
      else assigned.put(topicId, partition, goal.epoch)
    }
  }
  const isSameEpoch = goal.epoch === current.epoch
  if (isSameEpoch && state === current.state && isSame(assigned, current.assigned)) return current
  const previousEpoch = isSameEpoch ? current.previousEpoch : current.epoch
  return { epoch: goal.epoch, previousEpoch, state, assigned, revoking: NO_PARTITIONS }
}

export function assignmentToValue(current: CurrentAssignment): AssignmentValue {
  const list = (set: PartitionEpochs) =>
    Array.from(set, ([topicId, partitions]) => ({
      topicId,
      partitions: [...partitions.keys()],
      assignmentEpochs: [...partitions.values()],
    }))
  return {
    memberEpoch: current.epoch,
    previousMemberEpoch: current.previousEpoch,
    state: current.state,
    assignedPartitions: list(current.assigned),
    partitionsPendingRevocation: list(current.revoking),
  }
}

export function assignmentFromValue(value: AssignmentValue): CurrentAssignment {
  const epochs = (topics: AssignmentValue['assignedPartitions']) => {
    if (topics.length === 0) return NO_PARTITIONS
    const set = new PartitionNumbers()
    for (const { topicId, partitions, assignmentEpochs } of topics) {
      partitions.forEach((partition, i) => {
        set.put(topicId, partition, assignmentEpochs?.[i] ?? Math.max(value.memberEpoch, 0))
      })
    }
    return set
  }
  return {
    epoch: value.memberEpoch,
    previousEpoch: value.previousMemberEpoch,
    state: value.state,
    assigned: epochs(value.assignedPartitions),
    revoking: epochs(value.partitionsPendingRevocation),
  }
}
