/**
 * One Raft member as a pure state machine. Messages and clock ticks go in, `ready` returns what to
 * persist and send, and the caller reports back when that is done. The core uses no promises and no
 * clock.
 *
 * Invariants: there is at most one leader per term (election safety); the term and the commit
 * position never decrease; anything that other members rely on is durable here first.
 */
import { assert } from '../base/assert.ts'
import { Election, type Founding } from './election.ts'
import { Follower } from './follower.ts'
import { Leader, type ProposalFault } from './leader.ts'
import {
  type Entry,
  type Member,
  type Message,
  NO_MEMBER_ID,
  type VoteResponseMessage,
} from './messages.ts'
import type { RaftOptions } from './options.ts'
import { ElectionEndings } from './probe.ts'
import { voterIds } from './quorum.ts'
import type { Ready } from './ready.ts'
import { isSameSnapshot } from './sender.ts'
import { type MessageBody, RaftState } from './state.ts'
import type { Snapshot, Vote } from './storage.ts'
import { Voting } from './voting.ts'

type LeaderMessage = Extract<Message, { type: 'append' | 'heartbeat' | 'snapshot' }>

export class RaftCore {
  readonly state: RaftState
  #follower: Follower
  #election: Election | undefined = undefined
  /**
   * This member's real election in the current term. Its votes still count during later pre-votes,
   * because a slow disk can delay every vote beyond the timeout.
   */
  #candidacy: Election | undefined = undefined
  #leader: Leader | undefined = undefined
  #deadlineMs: number
  /** The last known leader of this term. */
  #lastLeaderId = NO_MEMBER_ID
  readonly #voting: Voting
  readonly #endings: ElectionEndings
  #savingVote: Vote | undefined = undefined
  #install: Snapshot | undefined = undefined
  /** Result of the last pre-vote round. */
  #lastFounding: Founding | undefined = undefined

  constructor(options: RaftOptions, nowMs: number) {
    this.state = new RaftState(options, nowMs)
    this.#endings = options.endings ?? new ElectionEndings()
    this.#follower = new Follower(this.state)
    this.#voting = this.#newVoting()
    this.#deadlineMs = nowMs + this.#startTimeoutMs()
  }

  get role(): 'leader' | 'candidate' | 'follower' {
    if (this.#leader !== undefined) return 'leader'
    return this.#election === undefined ? 'follower' : 'candidate'
  }

  get leader(): Leader | undefined {
    return this.#leader
  }

  get isPreCandidate(): boolean {
    return this.#election?.isPreVote ?? false
  }

  /**
   * The voters that blocked this member's last pre-vote round. Defined only while this member is a
   * voter with an empty log and no leader.
   */
  get founding(): Founding | undefined {
    const { isVoter, leaderId, log } = this.state
    const isNew = isVoter && log.endOffset === 0 && leaderId === NO_MEMBER_ID
    return isNew ? this.#lastFounding : undefined
  }

  /** The time at which `tick` next has work to do. */
  get deadlineMs(): number {
    return this.#leader?.deadlineMs ?? this.#deadlineMs
  }

  /** Advances the clock and handles expired timeouts. Called before each step. */
  tick(nowMs: number): void {
    const { state } = this
    assert(nowMs >= state.nowMs, 'the clock is monotonic')
    const lateMs = nowMs - this.deadlineMs
    state.nowMs = nowMs
    if (lateMs < 0) return
    if (this.#leader !== undefined) {
      // If the event loop stalled for this long, another leader may have been elected.
      const { electionTimeoutMinMs, heartbeatMs } = state.timing
      const isStalled = lateMs >= electionTimeoutMinMs - heartbeatMs && !state.isSoleVoter
      if (isStalled || !this.#leader.tick()) this.#follow(state.term, NO_MEMBER_ID)
      return
    }
    if (lateMs > state.timing.heartbeatMs && !state.isSoleVoter) {
      // This member stalled, not the leader, whose heartbeats may still be waiting to be read.
      this.#deadlineMs = nowMs + state.timing.heartbeatMs
      return
    }
    if (state.isVoter) this.#campaign(false)
    else this.#askToFollow()
  }

  #startTimeoutMs(): number {
    const { isSoleVoter, isVoter, timing, random } = this.state
    if (isSoleVoter || !isVoter) return 0
    const { startTimeoutMs, electionTimeoutMinMs, electionTimeoutMaxMs } = timing
    const spreadMs = Math.min(2 * startTimeoutMs, electionTimeoutMaxMs - electionTimeoutMinMs)
    return startTimeoutMs + random.below(spreadMs + 1)
  }

  /**
   * Returns how long this member waits for a silent leader: the election timeout if it is a voter,
   * or three heartbeat intervals if it is a learner.
   */
  #electionTimeoutMs(): number {
    const { state } = this
    return state.isVoter ? state.electionTimeoutMs() : 3 * state.timing.heartbeatMs
  }

  #askToFollow(): void {
    const { state } = this
    if (!state.isInLease) this.#setLeader(NO_MEMBER_ID)
    const { nodeId } = state.self
    for (const id of state.possibleLeaderIds()) state.send(id, { type: 'follow', nodeId })
    this.#deadlineMs = state.nowMs + 3 * state.timing.heartbeatMs
  }

  // Roles

  #follow(term: number, leaderId: number): void {
    const { state } = this
    this.#leader?.end()
    this.#leader = undefined
    if (this.#election?.isPreVote === false) this.#endings.lost++
    this.#election = undefined
    this.#candidacy = undefined
    const isNewTerm = term > state.term
    if (isNewTerm) {
      state.enterTerm(term)
      this.#lastLeaderId = NO_MEMBER_ID
    }
    assert(term === state.term, 'terms never decrease')
    if (isNewTerm || leaderId !== state.leaderId) this.#follower = new Follower(state)
    this.#setLeader(leaderId)
    this.#deadlineMs = state.nowMs + this.#electionTimeoutMs()
  }

  #setLeader(leaderId: number): void {
    this.state.leaderId = leaderId
    if (leaderId !== NO_MEMBER_ID) this.#lastLeaderId = leaderId
  }

  #campaign(isTransfer: boolean): void {
    const { state } = this
    assert(this.#leader === undefined, 'a leader does not campaign')
    if (this.#election !== undefined) this.#endings.timeout++
    this.#noteFounding()
    this.#setLeader(NO_MEMBER_ID)
    this.#elect(!isTransfer && !state.isSoleVoter, isTransfer)
  }

  #noteFounding(): void {
    if (this.#election?.isPreVote === true) this.#lastFounding = this.#election.founding
  }

  #elect(isPreVote: boolean, isTransfer: boolean): void {
    const { state } = this
    this.#election = new Election(state, { isPreVote, isTransfer })
    this.#follower = new Follower(state)
    if (!isPreVote) {
      this.#candidacy = this.#election
      this.#lastLeaderId = NO_MEMBER_ID
    }
    // A real vote waits for an fsync, which may be slow. Timing out early would waste it.
    const delayMs = Math.ceil(state.timing.electionTimeoutMinMs / 3)
    const waitMs = isPreVote ? this.#retryMs() : delayMs + state.random.below(delayMs)
    this.#deadlineMs = state.nowMs + waitMs
    this.#decide()
  }

  #retryMs(): number {
    const { random, timing, isLeaderDead } = this.state
    if (isLeaderDead) return timing.deadLeaderRetryMs / 3 + random.below(timing.deadLeaderRetryMs)
    return timing.heartbeatMs + random.below(Math.ceil(timing.electionTimeoutMinMs / 2))
  }

  #decide(): void {
    const election = this.#candidacy?.outcome === 'won' ? this.#candidacy : this.#election
    if (election === undefined) return
    const { outcome } = election
    if (outcome === 'won') {
      if (election.isPreVote) this.#elect(false, false)
      else this.#lead(election)
    } else if (outcome === 'lost') {
      if (election.isPreVote) this.#endings.preVoteDenied++
      else this.#endings.lost++
      this.#noteFounding()
      // Wait for a heartbeat from the next leader, and campaign again if none arrives.
      this.#election = undefined
    }
  }

  #lead({ overlapsLease }: Election): void {
    const { state } = this
    assert(state.isVoteDurable && state.isVoter, 'a leader has its own vote')
    assert(state.voted?.nodeId === state.self.nodeId, 'a leader has voted for itself')
    assert(state.log.truncation === undefined, 'a leader never truncates its log')
    this.#election = undefined
    this.#candidacy = undefined
    this.#setLeader(state.self.nodeId)
    this.#leader = new Leader(state, overlapsLease)
    this.#leader.tick()
  }

  // Messages

  step(message: Message): void {
    const { state } = this
    assert(message.to === state.self.nodeId, 'the message is addressed to this member')
    if (message.from === state.self.nodeId) return
    if (message.type === 'vote') this.#voting.asked(message)
    else if (message.type === 'vote-response') this.#voteResponse(message)
    else if (message.type === 'follow' || message.type === 'read') this.#request(message)
    else if (message.type === 'read-response') {
      // The read index is valid in any term, because it was confirmed after the read was requested.
      state.reads.push({ context: message.context, offset: message.offset })
    } else if (message.term < state.term) this.#respondToOldTerm(message)
    else {
      const isOfLeader = isLeaderMessage(message)
      if (isOfLeader && this.#isFromDeadLeader(message)) return
      if (message.term > state.term) this.#follow(message.term, NO_MEMBER_ID)
      if (isOfLeader) this.#fromLeader(message)
      else this.#toRole(message)
    }
    if (this.#leader?.mustResign) this.#follow(state.term, NO_MEMBER_ID)
  }

  /** Replies to a stale leader with the current term, which makes it step down. */
  #respondToOldTerm(message: Message): void {
    if (!isLeaderMessage(message)) return
    const { log, storage } = this.state
    const body: MessageBody = {
      type: 'heartbeat-response',
      round: 0,
      endOffset: log.endOffset,
      hasDiskSpace: storage.hasDiskSpace,
    }
    this.state.send(message.from, body)
  }

  /** Whether this is a delayed message from a leader whose process is known to have exited. */
  #isFromDeadLeader({ from, term }: LeaderMessage): boolean {
    const { state } = this
    return state.isLeaderDead && from === state.deadLeaderId && term <= state.deadTerm
  }

  #fromLeader(message: LeaderMessage): void {
    const { state } = this
    const { from } = message
    assert(this.#leader === undefined, 'a term has at most one leader')
    assert(
      state.leaderId === NO_MEMBER_ID || state.leaderId === from,
      'a term has at most one leader',
    )
    if (this.#election !== undefined || state.leaderId !== from) this.#follow(state.term, from)
    state.leaderHeardMs = state.nowMs
    state.deadLeaderId = NO_MEMBER_ID
    this.#deadlineMs = state.nowMs + this.#electionTimeoutMs()
    if (message.type === 'append') this.#follower.append(message)
    else if (message.type === 'heartbeat') this.#follower.heartbeat(message)
    else this.#follower.snapshot(message)
  }

  #toRole(message: Message): void {
    const { state } = this
    if (message.type === 'timeout-now') {
      if (this.#leader === undefined && state.isVoter) this.#campaign(true)
    } else this.#leader?.step(message)
  }

  /** Handles requests that skip the term check, because their sender may not know the term. */
  #request(message: Extract<Message, { type: 'follow' | 'read' }>): void {
    const { state } = this
    if (this.#leader !== undefined) this.#leader.step(message)
    else if (message.type === 'read') {
      const { context } = message
      state.send(message.from, { type: 'read-response', context, offset: -1 })
    } else if (message.nodeId === message.from && state.leaderId !== NO_MEMBER_ID) {
      // Forward the request, because the learner may not know the leader.
      const { nodeId } = message
      if (nodeId !== state.leaderId) state.send(state.leaderId, { type: 'follow', nodeId })
    }
  }

  #newVoting(): Voting {
    return new Voting(this.state, {
      isLeading: () => this.#leader?.hasQuorum ?? false,
      enterTerm: (term) => {
        const deadlineMs = this.#deadlineMs
        this.#follow(term, NO_MEMBER_ID)
        // A candidate that cannot win must not postpone this member's own campaign.
        this.#deadlineMs = Math.min(this.#deadlineMs, deadlineMs)
      },
      standBack: (isPreVote) => {
        const { isLeaderDead, nowMs } = this.state
        const untilMs = nowMs + (isLeaderDead ? this.#retryMs() : this.#electionTimeoutMs())
        if (!isPreVote) this.#deadlineMs = untilMs
        else if (isLeaderDead) this.#deadlineMs = Math.max(this.#deadlineMs, untilMs)
      },
    })
  }

  #voteResponse(message: VoteResponseMessage): void {
    const { state } = this
    // A delayed response must not make this member leave a leader that it has found since.
    if (message.isPreVote && (this.#leader?.hasQuorum ?? state.isInLease)) return
    const election = message.isPreVote ? this.#election : this.#candidacy
    const isGrantedInAdvance = message.isPreVote && message.isGranted
    if (message.term > state.term && !isGrantedInAdvance) {
      this.#follow(message.term, NO_MEMBER_ID)
      this.#deadlineMs = state.nowMs + this.#retryMs()
      if (message.refusal === 'stranger') this.#askToFollow()
      return
    }
    const isAlone = this.#leader === undefined && state.leaderId === NO_MEMBER_ID
    if (message.refusal === 'stranger' && isAlone) this.#askToFollow()
    if (election === undefined || election.isPreVote !== message.isPreVote) return
    if (message.term !== (isGrantedInAdvance ? state.term + 1 : state.term)) return
    election.onResponse(message)
    if (message.refusal === 'voted' && election === this.#election) {
      // The vote is split, so retry soon instead of waiting for the remaining responses.
      this.#deadlineMs = Math.min(this.#deadlineMs, state.nowMs + this.#retryMs())
    }
    this.#decide()
  }

  /**
   * Called when a connection to another member is established. The first election needs every voter
   * and has no leader to disrupt, so it can start as soon as the last voter connects.
   */
  peerIsUp(nodeId = NO_MEMBER_ID): void {
    if (nodeId !== NO_MEMBER_ID) this.state.meet(nodeId)
    const { isVoter, term, log, nowMs } = this.state
    if (!isVoter || term > 0 || log.endOffset > 0) return
    this.#deadlineMs = Math.min(this.#deadlineMs, nowMs + this.#turnMs(NO_MEMBER_ID))
  }

  /** Staggers campaigns by node ID to avoid split votes. */
  #turnMs(absentId: number): number {
    const { log, self, timing } = this.state
    const before = voterIds(log.membership).filter((id) => id < self.nodeId && id !== absentId)
    return before.length * timing.deadLeaderStaggerMs
  }

  /** Called with proof that the process of the given leader or follower has exited. */
  peerIsDead(nodeId: number): void {
    const { state } = this
    const { timing, random, nowMs } = state
    if (this.#leader !== undefined) {
      const progress = this.#leader.sender.get(nodeId)
      if (progress?.state === 'replicate') progress.probeAt(progress.match)
      return
    }
    if (nodeId !== this.#lastLeaderId) return
    const isKnown = state.isLeaderDead && state.deadLeaderId === nodeId
    state.deadLeaderId = nodeId
    state.deadTerm = state.term
    state.deadUntilMs = nowMs + timing.electionTimeoutMinMs
    this.#setLeader(NO_MEMBER_ID)
    if (!isKnown && state.isVoter) {
      const waitMs = this.#turnMs(nodeId) + random.below(10)
      this.#deadlineMs = Math.min(this.#deadlineMs, nowMs + waitMs)
    }
    this.#voting.leaderIsDead()
  }

  // Client requests

  /** Appends a state machine entry to the log. Only the leader accepts proposals. */
  propose(count: number, data: Buffer): ProposalFault | 'not-leader' | undefined {
    return this.#leader === undefined ? 'not-leader' : this.#leader.propose(count, data)
  }

  /**
   * Starts a ReadIndex request, whose result arrives in a `Ready`. With `isPatient`, the leader
   * waits for its next regular heartbeat instead of sending an extra one.
   */
  readIndex(context: number, isPatient = false): void {
    const { state } = this
    if (this.#leader !== undefined) this.#leader.read(state.self.nodeId, context, isPatient)
    else if (state.leaderId === NO_MEMBER_ID) state.reads.push({ context, offset: -1 })
    else state.send(state.leaderId, { type: 'read', context })
  }

  /**
   * Starts a leadership transfer, to the most up-to-date voter if `nodeId` is -1. Returns the
   * reason if the transfer is rejected.
   */
  transfer(nodeId: number): string | undefined {
    return this.#leader === undefined
      ? 'this member is not the leader'
      : this.#leader.transfer(nodeId)
  }

  changeVoters(voters: readonly Member[]): string | undefined {
    if (this.#leader === undefined) return 'this member is not the leader'
    return this.#leader.changeVoters(voters)
  }

  // Effects

  /** Returns the pending effects. Each effect is returned only once. */
  ready(): Ready {
    const { state } = this
    const { log } = state
    this.#leader?.flush()
    if (this.#leader === undefined) this.#follower.flush()
    let vote: Vote | undefined
    if (!state.isVoteDurable && this.#savingVote === undefined) {
      vote = { term: state.term, voted: state.voted }
      this.#savingVote = vote
    }
    const { incoming } = this.#follower
    this.#follower.incoming = undefined
    const { reads, suspects, losses } = state
    state.reads = []
    state.suspects = []
    state.losses = []
    // Appends may have delivered the snapshot's entries since its last chunk arrived.
    const isOvertaken = this.#install !== undefined && log.covers(this.#install)
    const install = isOvertaken ? undefined : this.#install
    this.#install = undefined
    return {
      vote,
      truncateTo: log.truncation,
      entries: log.truncation === undefined ? log.unwritten() : [],
      messages: this.#takeMessages(),
      incoming,
      install,
      reads,
      suspects,
      losses,
    }
  }

  /** Holds messages back until the term and vote that they imply are durable. */
  #takeMessages(): Message[] {
    const { state } = this
    // Mutation test: send-before-vote-durable
    if (!state.isVoteDurable) return []
    const { messages } = state
    state.messages = []
    return messages
  }

  voteSaved(vote: Vote): void {
    assert(this.#savingVote === vote, 'one vote is saved at a time')
    assert(vote.term >= this.state.saved.term, 'terms never decrease')
    this.#savingVote = undefined
    this.state.saved = vote
    this.#decide()
  }

  truncated(endOffset: number): void {
    const { log } = this.state
    assert(log.truncation === endOffset, 'the log was truncated at the requested offset')
    log.truncation = undefined
  }

  /** Reports that the storage has written the entries of a `Ready`. */
  written(entries: readonly Entry[]): void {
    const { log } = this.state
    const last = entries.at(-1)
    assert(last !== undefined && entries[0]!.baseOffset === log.writtenEnd, 'in order')
    log.writtenEnd = last.baseOffset + last.count
    assert(log.writtenEnd <= log.endOffset, 'the written offset is within the log')
  }

  /** Reports that the storage is full and did not write the entries after `writtenEnd`. */
  refused(writtenEnd: number): void {
    const { log, term } = this.state
    log.refuse(writtenEnd)
    if (this.#leader === undefined) this.#follower.refused()
    else if (!this.#leader.refused()) {
      this.#follow(term, NO_MEMBER_ID)
      // Delay the next campaign, so that a voter with free disk space can win.
      if (!this.state.isSoleVoter) {
        this.#deadlineMs += this.state.timing.electionTimeoutMaxMs
      }
    }
  }

  /** Reports that everything below `endOffset` is durable. */
  synced(endOffset: number): void {
    this.state.log.durableTo(endOffset)
    this.#leader?.advance()
    if (this.#leader?.mustResign) this.#follow(this.state.term, NO_MEMBER_ID)
  }

  /** Returns the next committed entries, in order. Call `applied` after applying them. */
  toApply(limitBytes: number): Entry[] {
    return this.state.log.toApply(limitBytes)
  }

  applied(endOffset: number): void {
    this.state.log.appliedTo(endOffset)
  }

  /** Reports that the storage holds the first `position` bytes of the incoming snapshot. */
  received(message: Extract<Message, { type: 'snapshot' }>, position: number): void {
    const { state } = this
    const { snapshot, membership } = message
    assert(position <= snapshot.sizeBytes, 'the position does not exceed the available data')
    state.send(message.from, { type: 'snapshot-response', snapshot, position })
    if (position === snapshot.sizeBytes) this.#install = { ...snapshot, membership }
  }

  /**
   * Reports the result of an install. If `isWhole` is false, the snapshot was corrupt and
   * discarded.
   */
  installed(snapshot: Snapshot, isWhole: boolean): void {
    const { log, leaderId } = this.state
    if (!isWhole) {
      const { membership: _, ...id } = snapshot
      if (leaderId !== NO_MEMBER_ID && this.#leader === undefined) {
        this.state.send(leaderId, { type: 'snapshot-response', snapshot: id, position: 0 })
      }
      return
    }
    assert(
      isSameSnapshot(this.state.storage.snapshot, snapshot),
      'the installed snapshot is the newest one',
    )
    log.reset(snapshot)
    this.#follower.installed()
  }

  /** Advances the log start offset. A snapshot must cover everything below it. */
  dropBefore(startOffset: number): void {
    const { snapshot } = this.state.storage
    assert(snapshot !== undefined && startOffset <= snapshot.endOffset, 'no entry is lost')
    this.state.log.dropBefore(startOffset)
  }
}

function isLeaderMessage(message: Message): message is LeaderMessage {
  return message.type === 'append' || message.type === 'heartbeat' || message.type === 'snapshot'
}
