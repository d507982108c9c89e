/**
 * Quorum arithmetic. During a membership change, a decision needs a majority of both the old and
 * the new voters (joint consensus, Raft 6), so any two quorums overlap, even across the change.
 */
import { assert } from '../base/assert.ts'
import type { Member, Membership } from './messages.ts'

export const majority = (count: number): number => Math.floor(count / 2) + 1

/** A voter whose directory ID is not known yet matches any directory of that node. */
export function isSameMember(voter: Member, member: Member): boolean {
  if (voter.nodeId !== member.nodeId) return false
  return voter.directoryId === '' || voter.directoryId === member.directoryId
}

export function isVoter(membership: Membership, member: Member): boolean {
  const same = (voter: Member) => isSameMember(voter, member)
  return membership.voters.some(same) || membership.outgoing.some(same)
}

/** Returns true if the member is a voter under exactly this directory ID. */
export function isListed(membership: Membership, { nodeId, directoryId }: Member): boolean {
  const same = (voter: Member) => voter.nodeId === nodeId && voter.directoryId === directoryId
  return membership.voters.some(same) || membership.outgoing.some(same)
}

/**
 * Returns the directory ID of a voter, or '' if the current or the outgoing voter set accepts any
 * directory of that node.
 */
export function listedDirectoryId({ voters, outgoing }: Membership, nodeId: number): string {
  const listed = [...voters, ...outgoing].filter((voter) => voter.nodeId === nodeId)
  return listed.some(({ directoryId }) => directoryId === '') ? '' : (listed[0]?.directoryId ?? '')
}

/** Returns the distinct node IDs of the new and the outgoing voters. */
export function voterIds(membership: Membership): number[] {
  const ids = new Set<number>()
  for (const { nodeId } of membership.voters) ids.add(nodeId)
  for (const { nodeId } of membership.outgoing) ids.add(nodeId)
  return [...ids]
}

export const isJoint = (membership: Membership): boolean => membership.outgoing.length > 0

/** Returns the highest value, such as a position or a time, that a quorum has reached. */
export function reachedByQuorum(
  membership: Membership,
  positionOf: (voter: Member) => number,
): number {
  const reached = reachedByMajority(membership.voters, positionOf)
  if (!isJoint(membership)) return reached
  return Math.min(reached, reachedByMajority(membership.outgoing, positionOf))
}

function reachedByMajority(
  voters: readonly Member[],
  positionOf: (voter: Member) => number,
): number {
  assert(voters.length > 0, 'a group has voters')
  const sorted = voters.map(positionOf).sort((one, other) => other - one)
  return sorted[majority(sorted.length) - 1]!
}

export type VoteOutcome = 'won' | 'lost' | 'open'

/** Tallies an election. `voteOf` returns undefined for a voter that has not responded. */
export function countVotes(
  membership: Membership,
  voteOf: (voter: Member) => boolean | undefined,
): VoteOutcome {
  const outcome = countMajority(membership.voters, voteOf)
  if (!isJoint(membership) || outcome === 'lost') return outcome
  const before = countMajority(membership.outgoing, voteOf)
  if (before === 'lost') return 'lost'
  return outcome === 'won' && before === 'won' ? 'won' : 'open'
}

function countMajority(
  voters: readonly Member[],
  voteOf: (voter: Member) => boolean | undefined,
): VoteOutcome {
  assert(voters.length > 0, 'a group has voters')
  let granted = 0
  let refused = 0
  for (const voter of voters) {
    const vote = voteOf(voter)
    if (vote === true) granted++
    else if (vote === false) refused++
  }
  const needed = majority(voters.length)
  // Mutation test: one-vote-wins
  if (granted >= needed) return 'won'
  return voters.length - refused < needed ? 'lost' : 'open'
}
