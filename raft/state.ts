/**
 * State shared by all Raft roles: the term and vote, the log, the current time and the outgoing
 * messages.
 *
 * Invariants: the term never decreases; a member casts one vote per term; no message is sent before
 * the term and vote that it implies are durable.
 */
import { assert } from '../base/assert.ts'
import type { Random } from '../base/random.ts'
import { EntryLog } from './entries.ts'
import { type Member, type Membership, type Message, NO_MEMBER_ID } from './messages.ts'
import type { EntryCodec, RaftOptions, RaftTiming } from './options.ts'
import { isListed, isVoter, voterIds } from './quorum.ts'
import type { Vote } from './storage.ts'

type WithoutAddress<M> = M extends Message ? Omit<M, 'from' | 'directoryId' | 'to' | 'term'> : never
/** A message without the sender, recipient and term, which `send` fills in. */
export type MessageBody = WithoutAddress<Message>

export interface ReadResult {
  readonly context: number
  /** The read index, or -1 if it is unavailable. */
  readonly offset: number
}

export class RaftState {
  readonly self: Member
  readonly timing: RaftTiming
  readonly codec: EntryCodec
  readonly random: Random
  readonly storage: RaftOptions['storage']
  readonly log: EntryLog
  nowMs: number
  term: number
  voted: Member | undefined
  /** The term and vote that are known to be durable. */
  saved: Vote
  leaderId = NO_MEMBER_ID
  /** The last time at which this member may have followed a leader, or been one. */
  leaderHeardMs: number
  /**
   * The leader of `deadTerm`, if its process is known to have exited. Messages from it that are
   * still in flight are ignored until `deadUntilMs`.
   */
  deadLeaderId = NO_MEMBER_ID
  deadTerm = -1
  deadUntilMs = -1
  /** The earliest time at which a leader with a full disk may try another leadership transfer. */
  offerAgainMs = -1
  messages: Message[] = []
  reads: ReadResult[] = []
  /** Nodes that another member reports as dead. */
  suspects: number[] = []
  /** Members that have lost acknowledged entries. */
  losses: number[] = []
  readonly #bootstrapIds: readonly number[]
  /** True if the group once had records, even if this member's log is now empty. */
  readonly hadRecords: boolean
  readonly #mustBeListed: boolean
  readonly #metIds = new Set<number>()

  constructor(options: RaftOptions, nowMs: number) {
    this.nowMs = nowMs
    this.leaderHeardMs = nowMs // the previous process may have just acknowledged a heartbeat
    const { member, storage, voters } = options
    this.self = member
    this.timing = options.timing
    this.codec = options.codec
    this.random = options.random
    this.storage = storage
    this.log = new EntryLog({
      storage,
      state: storage.state,
      bootstrap: { voters, outgoing: [] },
      decodeMembership: (data) => options.codec.decodeMembership(data),
      cacheBytes: options.timing.cacheBytes,
    })
    this.hadRecords = options.hadRecords
    this.#mustBeListed = options.mustBeListed
    this.#bootstrapIds = voters.map(({ nodeId }) => nodeId)
    this.saved = storage.state.vote
    // If the log has a later term than the saved vote, this member did not vote in that term.
    const isLater = this.log.lastTerm > this.saved.term
    this.term = isLater ? this.log.lastTerm : this.saved.term
    this.voted = isLater ? undefined : this.saved.voted
    assert(this.term >= this.log.lastTerm, 'no entry has a future term')
    assert(this.log.commit <= this.log.durableEnd, 'the commit position is durable at startup')
  }

  /**
   * Whether this member is a voter according to its own log. A voter that is being removed remains
   * one until the removal commits, because it may be the only member that can commit it (thesis
   * 4.2.2).
   */
  get isVoter(): boolean {
    const { log } = this
    return this.#votesIn(log.membership) || this.#votesIn(log.membershipAt(log.commit))
  }

  #votesIn(membership: Membership): boolean {
    if (!isVoter(membership, this.self)) return false
    return !this.#mustBeListed || isListed(membership, this.self)
  }

  /** True if this member's log was replaced, and its new log does not list it as a voter yet. */
  get isAwaitingVoterListing(): boolean {
    return this.#mustBeListed && !isListed(this.log.membership, this.self)
  }

  get isSoleVoter(): boolean {
    const ids = voterIds(this.log.membership)
    return ids.length === 1 && ids[0] === this.self.nodeId && this.isVoter
  }

  /** Records that a connection to another node was established. */
  meet(nodeId: number): void {
    this.#metIds.add(nodeId)
  }

  /**
   * Returns the current and the configured voters, except this node. A member with an empty log
   * does not know the current voters, so it also includes every node that it has connected to.
   */
  possibleLeaderIds(): number[] {
    const { endOffset, membership } = this.log
    const met = endOffset > 0 ? [] : this.#metIds
    const ids = new Set([...voterIds(membership), ...this.#bootstrapIds, ...met])
    ids.delete(this.self.nodeId)
    return [...ids]
  }

  get isVoteDurable(): boolean {
    const { saved, term, voted } = this
    return (
      saved.term === term &&
      saved.voted?.nodeId === voted?.nodeId &&
      saved.voted?.directoryId === voted?.directoryId
    )
  }

  enterTerm(term: number): void {
    assert(Number.isSafeInteger(term), 'the term is an integer')
    assert(term > this.term, 'the new term is higher')
    this.term = term
    this.voted = undefined
  }

  voteFor(member: Member): void {
    const { voted } = this
    assert(voted === undefined || voted.nodeId === member.nodeId, 'one vote per term')
    assert(
      voted === undefined || voted.directoryId === member.directoryId,
      'one vote per term, for one directory ID',
    )
    this.voted = member
  }

  send(to: number, body: MessageBody, term = this.term): void {
    assert(to !== this.self.nodeId, 'a member sends no message to itself')
    assert(term >= this.term, 'no message carries a past term')
    const isVote = body.type === 'vote' || body.type === 'vote-response'
    assert(term === this.term || isVote, 'only vote messages carry a future term')
    const { nodeId, directoryId } = this.self
    // Keep the spread last. Properties after it cost 5 us per call, because V8 then creates a new
    // hidden class for each object.
    this.messages.push({ from: nodeId, directoryId, to, term, ...body } as Message)
  }

  /** True if the leader is known to be dead and no new leader has been heard from. */
  get isLeaderDead(): boolean {
    return this.deadLeaderId !== NO_MEMBER_ID && this.nowMs < this.deadUntilMs
  }

  /** True if this follower has heard from its leader within the minimum election timeout. */
  get isInLease(): boolean {
    return this.leaderId !== NO_MEMBER_ID && this.backsLease
  }

  /**
   * True if a leader may still count on this member for its lease. The member can vote all the
   * same, in a transfer, after a restart or in a later term, and then tells the candidate.
   */
  get backsLease(): boolean {
    return this.nowMs - this.leaderHeardMs < this.timing.electionTimeoutMinMs
  }

  electionTimeoutMs(): number {
    const { electionTimeoutMinMs, electionTimeoutMaxMs } = this.timing
    return electionTimeoutMinMs + this.random.below(electionTimeoutMaxMs - electionTimeoutMinMs + 1)
  }
}
