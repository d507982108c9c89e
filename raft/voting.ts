/**
 * Handles vote requests. If a candidate reports that the leader is dead, the response is deferred
 * until this member has verified that itself.
 */
import { assert } from '../base/assert.ts'
import { isUnknownVoter, judgeVote } from './election.ts'
import type { VoteMessage, VoteRefusal } from './messages.ts'
import type { RaftState } from './state.ts'

/** How long a vote request is deferred while this member verifies that the leader is dead. */
const DEFERRED_MS = 300
const DEFERRED_MAX = 8

/** The callbacks through which a vote request affects the role of this member. */
export interface Voter {
  /** Returns true if this member is the leader and is in contact with a quorum. */
  isLeading(): boolean
  /** Moves to a later term without postponing this member's own campaign. */
  enterTerm(term: number): void
  /** Postpones this member's campaign to give the candidate time to win. */
  standBack(isPreVote: boolean): void
}

interface DeferredVote {
  readonly message: VoteMessage
  readonly untilMs: number
}

export class Voting {
  readonly #state: RaftState
  readonly #voter: Voter
  #deferred: DeferredVote[] = []

  constructor(state: RaftState, voter: Voter) {
    this.#state = state
    this.#voter = voter
  }

  asked(message: VoteMessage): void {
    const state = this.#state
    // Responses wait until the vote is durable. Rival candidates would then receive their grants
    // together, which defeats the random timeout.
    if (message.isPreVote && !state.isVoteDurable) return
    const isLeading = this.#voter.isLeading()
    const refusal = judgeVote(state, message, isLeading)
    if (refusal === 'lease') {
      if (!isLeading && message.deadLeaderId === state.leaderId) this.#defer(message)
      else if (message.isPreVote) this.#respond(message, refusal)
      return
    }
    if (!message.isPreVote && message.term > state.term) this.#voter.enterTerm(message.term)
    if (refusal === '') {
      assert(message.isPreVote || message.term === state.term, 'a vote is given in its own term')
      if (!message.isPreVote) {
        state.voteFor({ nodeId: message.from, directoryId: message.directoryId })
      }
      this.#voter.standBack(message.isPreVote)
    }
    this.#respond(message, refusal)
  }

  #respond(message: VoteMessage, reason: VoteRefusal): void {
    const { isPreVote, from } = message
    const isGranted = reason === ''
    const refusal = !isGranted && isUnknownVoter(this.#state, message) ? 'stranger' : reason
    const term = isGranted ? message.term : this.#state.term
    const votedId = this.#state.voted?.nodeId
    assert(!isGranted || isPreVote || votedId === from, 'a granted vote was recorded')
    const body = { isPreVote, isGranted, refusal, backsLease: this.#state.backsLease }
    this.#state.send(from, { type: 'vote-response', ...body }, term)
  }

  /**
   * Holds a request until this member has verified the candidate's claim that the leader is dead.
   */
  #defer(message: VoteMessage): void {
    const { suspects, nowMs } = this.#state
    suspects.push(message.deadLeaderId)
    this.#deferred = this.#deferred.filter((other) => {
      return other.untilMs > nowMs && other.message.from !== message.from
    })
    if (this.#deferred.length >= DEFERRED_MAX) return
    this.#deferred.push({ message, untilMs: nowMs + DEFERRED_MS })
  }

  /** Handles the deferred requests, now that this member has confirmed that the leader is dead. */
  leaderIsDead(): void {
    const due = this.#deferred.filter(({ untilMs }) => untilMs > this.#state.nowMs)
    this.#deferred = []
    for (const { message } of due) this.asked(message)
  }
}
