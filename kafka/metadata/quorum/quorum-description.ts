/** Builds the DescribeQuorum view from the state of a Raft member. */
import type { Clock } from '../../../base/clock.ts'
import type { ReplicaState } from '../../../raft/driver.ts'
import type { Member } from '../../../raft/messages.ts'
import type { QuorumDescription, ReplicaDescription } from './quorum.ts'

export interface KnownGroup {
  readonly self: Member
  readonly endOffset: number
  readonly voters: readonly Member[]
  /** The leader's view of the other members. Empty on other nodes. */
  readonly replicas: readonly ReplicaState[]
}

export function describeGroup(
  clock: Clock,
  { self, endOffset, voters, replicas }: KnownGroup,
): Pick<QuorumDescription, 'voters' | 'observers'> {
  const nowMs = clock.nowMs()
  const own = { logEndOffset: endOffset, lastFetchMs: nowMs, lastCaughtUpMs: nowMs, ...self }
  return {
    voters: voters.map((voter) => {
      if (voter.nodeId === self.nodeId) return own
      const replica = replicas.find(({ member }) => member.nodeId === voter.nodeId)
      if (replica?.isVoter === true) return describeReplica(clock, replica)
      return { logEndOffset: -1, lastFetchMs: -1, lastCaughtUpMs: -1, ...voter }
    }),
    observers: replicas
      .filter(({ isVoter, member }) => !isVoter && member.directoryId !== '')
      .map((replica) => describeReplica(clock, replica)),
  }
}

function describeReplica(clock: Clock, replica: ReplicaState): ReplicaDescription {
  const { member, logEndOffset, lastHeardMs, lastCaughtUpMs } = replica
  const toWall = (monotonicMs: number) => {
    const agoMs = clock.monotonicMs() - monotonicMs
    return monotonicMs < 0 ? -1 : Math.floor(clock.nowMs() - agoMs)
  }
  return {
    logEndOffset,
    lastFetchMs: toWall(lastHeardMs),
    lastCaughtUpMs: toWall(lastCaughtUpMs),
    ...member,
  }
}
