/**
 * Leader election: requesting votes (with pre-vote) and deciding whether to grant them.
 *
 * Invariants: a member casts one vote per term, and only for a candidate whose log is at least as
 * up to date as its own (Raft 5.4.1). A leader that is still in contact with a quorum is never
 * deposed (thesis 9.6, 6.4).
 */
import { assert } from '../base/assert.ts'
import type { Member, VoteMessage, VoteRefusal, VoteResponseMessage } from './messages.ts'
import {
  countVotes,
  isSameMember,
  isVoter,
  listedDirectoryId,
  type VoteOutcome,
  voterIds,
} from './quorum.ts'
import type { RaftState } from './state.ts'

/** Reasons for rejecting a vote that imply that the voter, or its leader, already has records. */
const KNOWS_RECORDS: ReadonlySet<VoteRefusal> = new Set(['log', 'stranger', 'lease'])

/** The state of the other voters, as a member with an empty log learns it from a pre-vote round. */
export interface Founding {
  readonly silentIds: readonly number[]
  /** Voters that have records, which means that a cluster already exists. */
  readonly informedIds: readonly number[]
}

interface VoteResponse {
  readonly member: Member
  readonly isGranted: boolean
  readonly refusal: VoteRefusal
}

export class Election {
  readonly isPreVote: boolean
  /** Whether any voter has reported that an earlier leader's lease may still be running. */
  overlapsLease: boolean
  readonly #state: RaftState
  readonly #responses = new Map<number, VoteResponse>()

  /** Sends the vote requests. Starts a new term unless this is a pre-vote. */
  constructor(state: RaftState, options: { isPreVote: boolean; isTransfer: boolean }) {
    assert(state.isVoter, 'only a voter asks for votes')
    this.#state = state
    this.isPreVote = options.isPreVote
    this.overlapsLease = state.backsLease
    if (!this.isPreVote) {
      state.enterTerm(state.term + 1)
      state.voteFor(state.self)
    }
    const term = this.isPreVote ? state.term + 1 : state.term
    const { log } = state
    assert(log.lastTerm < term, 'the election term is above the last log term')
    for (const nodeId of voterIds(log.membership)) {
      if (nodeId === state.self.nodeId) continue
      const body = {
        type: 'vote',
        isPreVote: this.isPreVote,
        endOffset: log.endOffset,
        lastTerm: log.lastTerm,
        isTransfer: options.isTransfer,
        deadLeaderId: state.isLeaderDead ? state.deadLeaderId : -1,
        voterDirectoryId: listedDirectoryId(log.membership, nodeId),
      } as const
      state.send(nodeId, body, term)
    }
  }

  onResponse(response: VoteResponseMessage): void {
    assert(response.isPreVote === this.isPreVote, 'the response matches the election phase')
    const { from, directoryId, isGranted, refusal } = response
    assert(from !== this.#state.self.nodeId, 'the response is from another member')
    assert(isGranted === (refusal === ''), 'a rejected vote has a reason')
    this.overlapsLease ||= response.backsLease
    if (this.#responses.get(from)?.isGranted === true) return
    this.#responses.set(from, { member: { nodeId: from, directoryId }, isGranted, refusal })
  }

  get outcome(): VoteOutcome {
    return this.isPreVote && this.#state.log.endOffset === 0 ? this.#firstOutcome : this.#outcome
  }

  /** The voters that prevent a member with an empty log from becoming the first leader. */
  get founding(): Founding {
    const responses = this.#responses
    const { log, self } = this.#state
    const others = voterIds(log.membership).filter((id) => id !== self.nodeId)
    return {
      silentIds: others.filter((id) => !responses.has(id)),
      informedIds: others.filter((id) => KNOWS_RECORDS.has(responses.get(id)?.refusal ?? '')),
    }
  }

  /**
   * An empty log means either that the cluster is starting for the first time or that this node
   * lost its disk. A majority of nodes with lost disks must not bootstrap a second cluster, so
   * every voter has to respond, and any voter that knows of records vetoes the election.
   * A format step would not help, because container images format an empty directory by themselves.
   */
  get #firstOutcome(): VoteOutcome {
    const { silentIds, informedIds } = this.founding
    if (informedIds.length > 0) return 'lost'
    const outcome = this.#outcome
    return outcome === 'won' && silentIds.length > 0 ? 'open' : outcome
  }

  get #outcome(): VoteOutcome {
    const { log, self, isVoteDurable } = this.#state
    return countVotes(log.membership, (voter) => {
      if (voter.nodeId === self.nodeId) {
        if (!isSameMember(voter, self)) return undefined
        // Mutation test: count-volatile-vote
        return this.isPreVote || isVoteDurable ? true : undefined
      }
      const response = this.#responses.get(voter.nodeId)
      if (response === undefined || !isSameMember(voter, response.member)) return undefined
      return response.isGranted
    })
  }
}

/** Returns the reason to reject a vote request, or '' to grant it. Has no side effects. */
export function judgeVote(state: RaftState, message: VoteMessage, isLeading: boolean): VoteRefusal {
  if (message.term < state.term || (message.isPreVote && message.term === state.term)) return 'term'
  // Mutation test: ignore-leader-lease
  if (!message.isTransfer && (isLeading || state.isInLease)) return 'lease'
  // The quorum had records before this member lost its log, so a candidate with an empty log would
  // bootstrap a second cluster.
  // Mutation test: wiped-voter-bootstraps
  if (state.hadRecords && message.endOffset === 0) return 'log'
  // A member whose log was replaced must not cast the vote of its old directory. However, a
  // candidate that lists the new directory ID shows that this member has been added as a voter
  // again, and the election may need its vote before it can replicate that change.
  // Mutation test: mute-added-voter
  if (state.isAwaitingVoterListing && message.voterDirectoryId !== state.self.directoryId)
    return 'mute'
  const { log, voted } = state
  const candidate: Member = { nodeId: message.from, directoryId: message.directoryId }
  // Mutation test: vote-for-shorter-log
  if (!isAtLeastAsLong(message, log.lastTerm, log.endOffset)) return 'log'
  const hasVoted = message.term === state.term && voted !== undefined
  if (!message.isPreVote && hasVoted) {
    const isSame = voted.nodeId === candidate.nodeId && voted.directoryId === candidate.directoryId
    // Mutation test: vote-twice
    if (!isSame) return 'voted'
  }
  return ''
}

/**
 * Returns true if this member does not know the candidate as a voter. That alone is no reason to
 * reject the vote, because this member's voter set may be stale. If the vote is rejected for
 * another reason, the candidate is told to join as a learner.
 */
export function isUnknownVoter(state: RaftState, message: VoteMessage): boolean {
  const { log } = state
  const candidate: Member = { nodeId: message.from, directoryId: message.directoryId }
  return !isVoter(log.membership, candidate)
}

/** The "at least as up to date" comparison of Raft 5.4.1. */
export function isAtLeastAsLong(
  log: { readonly lastTerm: number; readonly endOffset: number },
  lastTerm: number,
  endOffset: number,
): boolean {
  return log.lastTerm > lastTerm || (log.lastTerm === lastTerm && log.endOffset >= endOffset)
}
