/**
 * The leader role, for one term.
 *
 * Invariants: a leader only appends to its log and never truncates it. A position is committed when
 * it is durable on a quorum and its entry belongs to the current term (Raft 5.4.2, figure 8). A
 * leader that does not hear from a quorum within an election timeout steps down (CheckQuorum).
 */
import { assert } from '../base/assert.ts'
import {
  enterJoint,
  faultOfVoters,
  leaveJoint,
  withKnownDirectories,
  withReplacements,
} from './membership.ts'
import {
  type Entry,
  type EntryKind,
  type Member,
  type Membership,
  type Message,
  NO_MEMBER_ID,
} from './messages.ts'
import type { Progress } from './progress.ts'
import { isJoint, isSameMember, isVoter, reachedByQuorum, voterIds } from './quorum.ts'
import { Reads } from './reads.ts'
import { Sender } from './sender.ts'
import type { RaftState } from './state.ts'

/**
 * The number of election timeouts that a leader with a full disk waits between attempts to transfer
 * leadership.
 */
const OFFER_AGAIN_TIMEOUTS = 5

export type ProposalFault = 'too-large' | 'too-many' | 'transfer' | 'not-established'

interface Uncommitted {
  readonly endOffset: number
  readonly bytes: number
}

export class Leader {
  readonly sender: Sender
  /** The voters at the time this leader was elected. */
  readonly electorate: Membership
  /**
   * False if every earlier leader's lease had ended by the election. The majority behind such a
   * lease shares a voter with the one that elected this leader.
   */
  readonly overlapsLease: boolean
  /** The target of the leadership transfer in progress, or -1 if there is none. */
  transferTo = NO_MEMBER_ID
  readonly #state: RaftState
  readonly #sinceMs: number
  /** End offset of the first entry of this term. */
  readonly #termEnd: number
  readonly #reads: Reads
  readonly #uncommitted: Uncommitted[] = []
  #uncommittedBytes = 0
  #transferDeadlineMs = -1
  #nextHeartbeatMs: number
  #round = 0
  /** Set once this leader has been removed from the voters and has to step down. */
  #mustResign = false

  constructor(state: RaftState, overlapsLease: boolean) {
    this.overlapsLease = overlapsLease
    this.#state = state
    const { log, nowMs, self } = state
    assert(log.lastTerm < state.term, 'a member becomes leader at most once per term')
    this.#sinceMs = nowMs
    this.sender = new Sender(state)
    this.#reads = new Reads((from, context, offset) => this.#respondToRead(from, context, offset))
    for (const id of voterIds(log.membership)) if (id !== self.nodeId) this.sender.add(id)
    this.#nextHeartbeatMs = nowMs
    this.electorate = log.membership
    const data = state.codec.encodeLeader(log.endOffset, state.term, self.nodeId, log.membership)
    this.#append('leader', 1, data)
    this.#termEnd = log.endOffset
  }

  /** True once the first entry of this term, and therefore every earlier entry, is committed. */
  get isTermCommitted(): boolean {
    return this.#state.log.commit >= this.#termEnd
  }

  /** True once the first entry of this term is applied, so the state machine is up to date. */
  get isEstablished(): boolean {
    return this.#state.log.applied >= this.#termEnd
  }

  get deadlineMs(): number {
    return this.#nextHeartbeatMs
  }

  /** The last time that this leader heard from a quorum. */
  get lastQuorumContactMs(): number {
    return this.#heardMs(this.#state.log.membership)
  }

  #heardMs(membership: Membership): number {
    const { self, nowMs } = this.#state
    return reachedByQuorum(membership, (voter) => {
      if (voter.nodeId === self.nodeId) return nowMs
      const progress = this.sender.get(voter.nodeId)
      if (progress === undefined) return Number.NEGATIVE_INFINITY
      const isOther = progress.directoryId !== '' && !isSameMember(voter, progress.member)
      return isOther ? Number.NEGATIVE_INFINITY : progress.lastHeardMs
    })
  }

  get hasQuorum(): boolean {
    const { nowMs, timing } = this.#state
    return nowMs - this.lastQuorumContactMs < timing.electionTimeoutMinMs
  }

  /** Sends heartbeats and runs CheckQuorum. Returns false if the leader must step down. */
  tick(): boolean {
    const { nowMs, timing } = this.#state
    if (this.#mustResign) return false
    if (this.transferTo !== NO_MEMBER_ID && nowMs >= this.#transferDeadlineMs) {
      this.transferTo = NO_MEMBER_ID
    }
    if (nowMs < this.#nextHeartbeatMs) return true
    if (!this.hasQuorum) return false
    this.#nextHeartbeatMs = nowMs + timing.heartbeatMs
    this.#forgetSilentLearners()
    this.#sendRound()
    this.maintain()
    return !this.#mustResign
  }

  #forgetSilentLearners(): void {
    const { log, nowMs, timing } = this.#state
    const ids = voterIds(log.membership)
    for (const progress of this.sender.values()) {
      const isSilent = nowMs - progress.lastHeardMs > timing.learnerTimeoutMs
      if (isSilent && !ids.includes(progress.nodeId)) this.sender.remove(progress.nodeId)
    }
  }

  #sendRound(): void {
    this.#round++
    this.#reads.begin(this.#round)
    this.sender.heartbeats(this.#round)
    this.#reads.confirm(this.#quorumRound)
  }

  /** Appends a state machine entry. `data` must be encoded for the log end offset and this term. */
  propose(count: number, data: Buffer): ProposalFault | undefined {
    const { timing } = this.#state
    if (!this.isEstablished) return 'not-established'
    if (this.transferTo !== NO_MEMBER_ID) return 'transfer'
    if (data.length > timing.entryBytesMax) return 'too-large'
    const isFull =
      this.#uncommitted.length >= timing.uncommittedMax ||
      (this.#uncommitted.length > 0 &&
        this.#uncommittedBytes + data.length > timing.uncommittedBytesMax)
    if (isFull) return 'too-many'
    this.#append('normal', count, data)
    return undefined
  }

  #append(kind: EntryKind, count: number, data: Buffer): void {
    const { log, term } = this.#state
    assert(log.truncation === undefined, 'a leader never truncates its log')
    assert(data.length > 0, 'an entry is not empty')
    const entry: Entry = { baseOffset: log.endOffset, count, term, kind, data }
    log.append(entry)
    this.#uncommitted.push({ endOffset: log.endOffset, bytes: data.length })
    this.#uncommittedBytes += data.length
  }

  /**
   * Called after entries were dropped from the log because the disk is full. Returns false if the
   * leader must step down.
   */
  refused(): boolean {
    const { log } = this.#state
    while ((this.#uncommitted.at(-1)?.endOffset ?? -1) > log.endOffset) {
      this.#uncommittedBytes -= this.#uncommitted.pop()!.bytes
    }
    if (log.endOffset < this.#termEnd) return false
    this.#offer()
    return true
  }

  /**
   * Transfers leadership to a voter with free disk space, because this leader cannot commit
   * anything. A voter without space would step down on its first entry, so if all disks are full,
   * this member remains the leader in order to serve reads and leases.
   */
  #offer(): void {
    const { nowMs, timing } = this.#state
    if (this.transferTo !== NO_MEMBER_ID || nowMs < this.#state.offerAgainMs) return
    const best = this.#bestVoter((progress) => progress.hasDiskSpace)
    if (best === undefined) return
    this.#state.offerAgainMs = nowMs + OFFER_AGAIN_TIMEOUTS * timing.electionTimeoutMaxMs
    const fault = this.transfer(best.nodeId)
    assert(fault === undefined, 'the transfer target is a voter')
  }

  step(message: Message): void {
    switch (message.type) {
      case 'append-response': {
        const progress = this.sender.heard(message)
        if (this.sender.appended(progress, message)) this.advance()
        this.#continueTransfer()
        break
      }
      case 'heartbeat-response':
        if (!this.sender.heartbeatReturned(this.sender.heard(message), message)) {
          this.#state.losses.push(message.from)
        }
        this.#reads.confirm(this.#quorumRound)
        break
      case 'snapshot-response':
        this.sender.snapshotReceived(this.sender.heard(message), message)
        break
      case 'follow':
        if (message.nodeId === message.from) this.sender.heard(message).isPaused = false
        else if (message.nodeId !== this.#state.self.nodeId) this.sender.add(message.nodeId)
        break
      case 'read':
        this.read(message.from, message.context)
        break
      default:
        break
    }
  }

  /** Advances the commit position to what is durable on a quorum. */
  advance(): void {
    const { log, self, term } = this.#state
    const reached = reachedByQuorum(log.membership, (voter) => {
      if (voter.nodeId === self.nodeId) return log.durableEnd
      const progress = this.sender.get(voter.nodeId)
      const counts = progress !== undefined && progress.directoryId !== ''
      return counts && isSameMember(voter, progress.member) ? progress.match : 0
    })
    assert(reached <= log.endOffset, 'no follower is ahead of the leader')
    if (reached <= log.commit || log.termAt(reached) !== term) return
    log.commitTo(reached)
    assert(log.commit >= this.#termEnd, 'the commit position includes the first entry of the term')
    while (this.#uncommitted.length > 0 && this.#uncommitted[0]!.endOffset <= reached) {
      this.#uncommittedBytes -= this.#uncommitted.shift()!.bytes
    }
    assert(this.#uncommittedBytes >= 0, 'the byte count is not negative')
    this.maintain()
  }

  // Membership

  /** Takes the next step of a membership change, once the previous step is committed. */
  maintain(): void {
    const { log, self, nowMs, timing } = this.#state
    if (!this.isTermCommitted || log.membershipEnd > log.commit) return
    const { membership } = log
    if (isJoint(membership)) {
      this.#setMembership(leaveJoint(membership))
      return
    }
    if (!isVoter(membership, self)) {
      this.#leave()
      return
    }
    const known = withKnownDirectories(membership, (id) => this.#directoryOf(id))
    const isWaitOver = nowMs - this.#sinceMs >= timing.electionTimeoutMinMs
    const isWhole = known?.voters.every(({ directoryId }) => directoryId !== '') ?? false
    if (known !== undefined && (isWhole || isWaitOver)) {
      this.#setMembership(known)
      return
    }
    const replaced = withReplacements(membership, (id) => this.#fitMember(id))
    const next = replaced === undefined ? undefined : enterJoint(membership, replaced)
    if (next !== undefined) this.#setMembership(next)
  }

  #directoryOf(nodeId: number): string {
    const { self } = this.#state
    return nodeId === self.nodeId ? self.directoryId : (this.sender.get(nodeId)?.directoryId ?? '')
  }

  /** Returns the member with this node ID if it is reachable and caught up enough to vote. */
  #fitMember(nodeId: number): Member | undefined {
    const { self, nowMs, timing } = this.#state
    if (nodeId === self.nodeId) return self
    const progress = this.sender.get(nodeId)
    if (progress === undefined || progress.directoryId === '') return undefined
    const isHeard = nowMs - progress.lastHeardMs < timing.electionTimeoutMinMs
    return isHeard && this.#isClose(progress) ? progress.member : undefined
  }

  #isClose(progress: Progress): boolean {
    const { log, timing } = this.#state
    if (progress.state !== 'replicate') return false
    return log.endOffset - progress.match <= timing.promotionLagMax
  }

  /** Starts a membership change, unless nothing changes. Returns the reason if it is rejected. */
  changeVoters(voters: readonly Member[]): string | undefined {
    const { log, nowMs, timing } = this.#state
    if (!this.isTermCommitted || this.transferTo !== NO_MEMBER_ID)
      return 'the quorum leader was just elected or is transferring leadership; try again'
    if (log.membershipEnd > log.commit || isJoint(log.membership)) {
      return 'another voter change is in progress'
    }
    const fault = faultOfVoters(voters)
    if (fault !== undefined) return fault
    for (const voter of voters) {
      if (isVoter(log.membership, voter)) continue
      const fit = this.#fitMember(voter.nodeId)
      if (fit === undefined || !isSameMember(voter, fit)) {
        return `node ${voter.nodeId} is not an observer with this directory ID, or lags too far`
      }
    }
    const next = enterJoint(log.membership, voters)
    if (next === undefined) return undefined
    // The new voter set takes effect immediately, and reverting it would need a majority of the new
    // voters. That majority therefore has to be reachable now.
    if (nowMs - this.#heardMs(next) > 2 * timing.heartbeatMs) {
      return 'too few of the new voters are reachable'
    }
    this.#setMembership(next)
    return undefined
  }

  #setMembership(membership: Membership): void {
    const { log, codec, term, self } = this.#state
    assert(this.isTermCommitted, 'the leader has committed in its term')
    assert(log.membershipEnd <= log.commit, 'one membership change at a time')
    assert(
      !isJoint(membership) || !isJoint(log.membership),
      'a membership change passes through joint consensus',
    )
    assert(membership.voters.length > 0, 'there is at least one voter')
    this.#append('membership', 1, codec.encodeMembership(log.endOffset, term, membership))
    for (const id of voterIds(membership)) if (id !== self.nodeId) this.sender.add(id)
  }

  /** Hands over to the most up-to-date voter after this leader was removed from the voters. */
  #leave(): void {
    const best = this.#bestVoter()
    if (best !== undefined) this.#state.send(best.nodeId, { type: 'timeout-now' })
    this.#mustResign = true
  }

  get mustResign(): boolean {
    return this.#mustResign
  }

  #bestVoter(isFit: (progress: Progress) => boolean = () => true): Progress | undefined {
    const { membership } = this.#state.log
    let best: Progress | undefined
    for (const progress of this.sender.values()) {
      if (!isVoter(membership, progress.member) || progress.directoryId === '') continue
      if (!isFit(progress)) continue
      if (best === undefined || progress.match > best.match) best = progress
    }
    return best
  }

  // Leadership transfer (thesis 3.10)

  /**
   * Starts a transfer, to the most up-to-date voter if `nodeId` is -1. Returns the reason if the
   * transfer is rejected.
   */
  transfer(nodeId: number): string | undefined {
    const { log, nowMs, timing } = this.#state
    const progress = nodeId === NO_MEMBER_ID ? this.#bestVoter() : this.sender.get(nodeId)
    if (progress === undefined || !isVoter(log.membership, progress.member)) {
      return nodeId === NO_MEMBER_ID
        ? 'no other voter is available'
        : `node ${nodeId} is not a voter`
    }
    assert(progress.nodeId !== this.#state.self.nodeId, 'the transfer target is another member')
    this.transferTo = progress.nodeId
    this.#transferDeadlineMs = nowMs + timing.electionTimeoutMinMs
    this.#continueTransfer()
    return undefined
  }

  #continueTransfer(): void {
    if (this.transferTo === NO_MEMBER_ID) return
    const match = this.sender.get(this.transferTo)?.match ?? -1
    if (match === this.#state.log.endOffset)
      this.#state.send(this.transferTo, { type: 'timeout-now' })
  }

  // ReadIndex (thesis 6.4)

  read(from: number, context: number, isPatient = false): void {
    const { log } = this.#state
    // Until this term's first entry is committed, an earlier leader may have committed more.
    const offset = Math.max(log.commit, this.#termEnd)
    assert(offset <= log.endOffset, 'the commit position is within the log')
    this.#reads.add(from, context, offset, isPatient)
  }

  get #quorumRound(): number {
    const { log, self } = this.#state
    return reachedByQuorum(log.membership, (voter) => {
      if (voter.nodeId === self.nodeId) return this.#round
      const progress = this.sender.get(voter.nodeId)
      return progress !== undefined && isSameMember(voter, progress.member) ? progress.round : 0
    })
  }

  #respondToRead(from: number, context: number, offset: number): void {
    const { self, reads } = this.#state
    if (from === self.nodeId) reads.push({ context, offset })
    else this.#state.send(from, { type: 'read-response', context, offset })
  }

  /** Sends all pending heartbeats, entries and snapshot chunks. */
  flush(): void {
    if (this.#reads.needsRound) this.#sendRound()
    this.sender.flush()
  }

  /** Called on stepping down, after a new term has begun or the quorum was lost. */
  end(): void {
    this.#reads.refuse()
    this.#state.leaderHeardMs = this.#state.nowMs
  }
}
