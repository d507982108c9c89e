/**
 * Membership changes by joint consensus. A change consists of two entries: the joint configuration
 * with both voter sets, then the new set alone. Each takes effect as soon as it is in the log,
 * committed or not (Raft 6), and is appended only after the previous one commits.
 */
import { assert } from '../base/assert.ts'
import type { Member, Membership } from './messages.ts'
import { isJoint, isSameMember } from './quorum.ts'

/** Returns the reason why a voter set is invalid, or undefined if it is valid. */
export function faultOfVoters(voters: readonly Member[]): string | undefined {
  if (voters.length === 0) return 'the quorum needs at least one voter'
  const ids = new Set(voters.map(({ nodeId }) => nodeId))
  if (ids.size < voters.length) return 'a node is listed more than once as a voter'
  if (voters.some(({ directoryId }) => directoryId === ''))
    return 'a new voter needs a directory ID'
  return undefined
}

/** Returns the joint configuration that starts a change, or undefined if nothing changes. */
export function enterJoint(
  membership: Membership,
  voters: readonly Member[],
): Membership | undefined {
  assert(!isJoint(membership), 'one membership change at a time')
  const before = membership.voters
  const isSame = (one: Member, other: Member) =>
    one.nodeId === other.nodeId && one.directoryId === other.directoryId
  const isKept = (voter: Member) => before.some((other) => isSame(voter, other))
  if (voters.length === before.length && voters.every(isKept)) return undefined
  return { voters, outgoing: before }
}

/** Returns the final configuration that completes a change. */
export function leaveJoint(membership: Membership): Membership {
  assert(isJoint(membership), 'a membership change is in progress')
  return { voters: membership.voters, outgoing: [] }
}

/**
 * Fills in the directory IDs that the configured voters have reported. The set of nodes does not
 * change, so no joint configuration is needed. Returns undefined if no new ID is known.
 */
export function withKnownDirectories(
  membership: Membership,
  directoryOf: (nodeId: number) => string,
): Membership | undefined {
  if (isJoint(membership)) return undefined
  const voters = membership.voters.map((voter) => {
    if (voter.directoryId !== '') return voter
    return { nodeId: voter.nodeId, directoryId: directoryOf(voter.nodeId) }
  })
  const isNew = voters.some(({ directoryId }, i) => {
    return directoryId !== membership.voters[i]!.directoryId
  })
  return isNew ? { voters, outgoing: [] } : undefined
}

/**
 * Replaces each voter whose node has returned with a new directory and has caught up. Returns
 * undefined if there is no such voter.
 */
export function withReplacements(
  membership: Membership,
  isFit: (nodeId: number) => Member | undefined,
): readonly Member[] | undefined {
  if (isJoint(membership)) return undefined
  let isNew = false
  const voters = membership.voters.map((voter) => {
    const found = isFit(voter.nodeId)
    if (found === undefined || isSameMember(voter, found)) return voter
    isNew = true
    return found
  })
  return isNew ? voters : undefined
}
