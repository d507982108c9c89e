/**
 * The event loop around the Raft core: mailbox -> core -> storage -> transport -> state machine.
 * One pass handles all messages that arrived in a turn, while disk I/O runs in the background.
 *
 * Invariants: while the log is being truncated or replaced, messages are queued but not handled.
 * Proposals resolve in log order, after the state machine has applied them.
 */

import { assert } from '../base/assert.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { StorageError } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import type { Random } from '../base/random.ts'
import { RAFT_MAILBOX_BYTES_MAX } from '../base/size-limits.ts'
import { RaftCore } from './core.ts'
import { RaftDisk } from './disk.ts'
import type { Founding } from './election.ts'
import { NotLeaderError, ProposalRefusedError } from './errors.ts'
import { Handovers } from './handovers.ts'
import {
  type Entry,
  endOf,
  type Member,
  type Membership,
  type Message,
  NO_MEMBER_ID,
  sizeOf,
} from './messages.ts'
import { DEFAULT_TIMING, type EntryCodec, type RaftTiming } from './options.ts'
import { RaftProbe } from './probe.ts'
import { Proposals } from './proposals.ts'
import { isVoter } from './quorum.ts'
import { isEmpty, type Ready } from './ready.ts'
import { RoundTrips } from './round-trips.ts'
import type { RaftStorage, Snapshot } from './storage.ts'
import type { RaftTransport } from './transport.ts'
import { VoterSetLogger } from './voter-set-logger.ts'
import { Waits } from './waits.ts'

export interface StateMachine {
  /** Receives each committed entry once, in log order. Must not throw. */
  apply(entries: readonly Entry[]): void
  /** Replaces the whole state with the latest snapshot in the storage. */
  restore(snapshot: Snapshot): Promise<void>
}

export interface DriverOptions {
  readonly member: Member
  /** The configured voters, used until the log holds a voter set. Directory IDs may be ''. */
  readonly voters: readonly Member[]
  /** Set if the log was replaced by an empty one. See `RaftOptions.mustBeListed`. */
  readonly mustBeListed?: boolean
  /** Set if this member once belonged to a group with records, even if its log is now empty. */
  readonly hadRecords?: boolean
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly storage: RaftStorage
  readonly transport: RaftTransport
  readonly machine: StateMachine
  readonly codec: EntryCodec
  readonly timing?: Partial<RaftTiming>
  readonly probe?: RaftProbe
  /**
   * Called when this member gains or loses leadership. When `leads` is true, all entries of earlier
   * terms have been applied and proposals are accepted.
   */
  readonly onLeadership: (leads: boolean, term: number) => void
  /** Called when the known leader or term changes. `leaderId` is -1 if there is no leader. */
  readonly onLeader: (leaderId: number, term: number) => void
  /** Called when another member reports a node as dead. Verify that, then call `peerIsDead`. */
  readonly onSuspect: (nodeId: number) => void
  /** Called when the storage fails or an invariant is violated. The node must shut down. */
  readonly onFatal: (error: unknown) => void
}

export interface ReplicaState {
  readonly member: Member
  readonly isVoter: boolean
  /** The replica's durable log end offset, or -1 if unknown. */
  readonly logEndOffset: number
  /** Monotonic time in milliseconds, or -1 for never. */
  readonly lastHeardMs: number
  readonly lastCaughtUpMs: number
}

/** A precandidate is in the pre-vote phase, which does not disrupt an existing leader. */
export type RaftRole = 'leader' | 'candidate' | 'precandidate' | 'follower'

export interface DriverStatus {
  readonly leaderId: number
  readonly term: number
  readonly role: RaftRole
  /** True if this member is the leader and accepts proposals. */
  readonly isEstablished: boolean
  readonly startOffset: number
  readonly endOffset: number
  readonly commit: number
  readonly applied: number
  readonly membership: Membership
  /** The voters at the time this member was elected, or undefined if it is not the leader. */
  readonly electorate: Membership | undefined
  /** See `Leader.overlapsLease`. */
  readonly overlapsLease: boolean
  /**
   * The voters that prevent this member, whose log is empty, from bootstrapping a new cluster.
   * Undefined once the member has records or a leader.
   */
  readonly founding: Founding | undefined
}

/**
 * Limits on the batch size and on the time per turn for applying entries. A single entry can affect
 * thousands of partition logs.
 */
const APPLY_BYTES = 32 * 1024
const APPLY_MS = 10

export class RaftDriver {
  readonly #options: DriverOptions
  readonly #timing: RaftTiming
  readonly #core: RaftCore
  readonly #disk: RaftDisk
  readonly #proposals = new Proposals()
  readonly #waits: Waits
  #mailbox: Message[] = []
  #mailboxBytes = 0
  readonly probe: RaftProbe
  #isScheduled = false
  #isRunning = false
  #isStopped = false
  #timer: Timer | undefined = undefined
  #timerMs = 0
  #announced = { leads: false, term: -1, leaderId: NO_MEMBER_ID, leaderTerm: -1 }
  readonly #handovers = new Handovers()
  readonly #roundTrips: RoundTrips
  readonly #voterSetLogger: VoterSetLogger

  constructor(options: DriverOptions) {
    this.#options = options
    const { member, voters, random, codec, storage, clock } = options
    this.#timing = { ...DEFAULT_TIMING, ...options.timing }
    const { mustBeListed = false, hadRecords = false } = options
    const own = { mustBeListed, hadRecords }
    const core = { member, voters, ...own, random, codec, storage, timing: this.#timing }
    this.probe = options.probe ?? new RaftProbe()
    const { endings } = this.probe
    this.#core = new RaftCore({ ...core, endings }, clock.monotonicMs())
    this.#disk = this.#newDisk()
    this.#waits = new Waits(clock)
    this.#roundTrips = new RoundTrips(this.probe)
    this.#voterSetLogger = new VoterSetLogger(options, this.#core.state.log.membership)
    this.probe.snapshotSizeBytes = storage.snapshot?.sizeBytes ?? 0
  }

  #newDisk(): RaftDisk {
    const { storage, clock, logger, machine } = this.#options
    return new RaftDisk({
      core: this.#core,
      storage,
      clock,
      logger,
      probe: this.probe,
      restore: (snapshot) => machine.restore(snapshot),
      onDone: () => this.#run(),
      onLost: (endOffset, error) => this.#proposals.lost(endOffset, error),
      onRestored: (endOffset) => this.#waits.appliedTo(endOffset),
      onFailed: (error) => this.#fail(error),
    })
  }

  get status(): DriverStatus {
    const { state, role, isPreCandidate, leader } = this.#core
    const { log } = state
    return {
      leaderId: state.leaderId,
      term: state.term,
      role: isPreCandidate ? 'precandidate' : role,
      isEstablished: leader?.isEstablished ?? false,
      startOffset: log.startOffset,
      endOffset: log.endOffset,
      commit: log.commit,
      applied: log.applied,
      membership: log.membership,
      electorate: leader?.electorate,
      overlapsLease: leader?.overlapsLease ?? true,
      founding: this.#core.founding,
    }
  }

  /** Returns the voters as of a position that the log still covers. */
  membershipAt(position: number): Membership {
    return this.#core.state.log.membershipAt(position)
  }

  start(): void {
    this.#run()
  }

  /** Stops without notifying the peers, and resolves when the storage is idle. Idempotent. */
  async stop(): Promise<void> {
    this.#halt(new NotLeaderError('the node has stopped'))
    await this.#disk.settled()
  }

  receive(message: Message): void {
    if (this.#isStopped) return
    const bytes = sizeOf(message)
    // Raft tolerates message loss, so drop messages instead of letting the mailbox grow unbounded.
    if (this.#mailboxBytes + bytes > RAFT_MAILBOX_BYTES_MAX && this.#mailbox.length > 0) {
      this.probe.messagesDropped++
      return
    }
    this.#mailbox.push(message)
    this.#mailboxBytes += bytes
    this.#schedule()
  }

  /** Reports that a connection to another member is established. */
  peerIsUp(nodeId?: number): void {
    if (this.#isStopped) return
    this.#tick()
    this.#core.peerIsUp(nodeId)
    this.#schedule()
  }

  /** Reports proof that a peer's process has exited, so failover need not wait for a timeout. */
  peerIsDead(nodeId: number): void {
    if (this.#isStopped) return
    this.#tick()
    this.#core.peerIsDead(nodeId)
    this.#schedule()
  }

  /**
   * Proposes an entry on the leader. `encode` is called synchronously and returns the entry in its
   * on-disk format. Resolves with the entry's end offset once it is committed and applied locally.
   * Rejects with `NotLeaderError`, `ProposalRefusedError` or a storage error.
   */
  propose(count: number, encode: (baseOffset: number, term: number) => Buffer): Promise<number> {
    this.#tick()
    const { state, leader } = this.#core
    if (this.#isStopped || leader === undefined) {
      return Promise.reject(new NotLeaderError('this node is not the quorum leader'))
    }
    const { term, log } = state
    const fault = this.#core.propose(count, encode(log.endOffset, term))
    if (fault !== undefined) {
      this.probe.proposalsRefused++
      return Promise.reject(Proposals.refusal(fault))
    }
    this.probe.proposals++
    this.#schedule()
    return this.#proposals.add(log.endOffset, term, this.#options.clock.monotonicMs())
  }

  /**
   * ReadIndex: resolves with a position that covers everything committed before the call. With
   * `isPatient`, the leader confirms its leadership with the next regular heartbeat instead of
   * sending one immediately.
   */
  readIndex(timeoutMs: number, isPatient = false): Promise<number> {
    if (this.#isStopped) return Promise.reject(new NotLeaderError('the node has stopped'))
    this.#tick()
    const { context, promise } = this.#waits.read(timeoutMs)
    this.#core.readIndex(context, isPatient)
    if (!isPatient || this.#core.leader === undefined) this.#schedule()
    return promise
  }

  whenApplied(endOffset: number, timeoutMs: number): Promise<void> {
    if (this.#isStopped) return Promise.reject(new NotLeaderError('the node has stopped'))
    return this.#waits.applied(this.#core.state.log.applied, endOffset, timeoutMs)
  }

  /** Transfers leadership, to the most up-to-date voter if `nodeId` is -1. Rejects on timeout. */
  transferLeadership(nodeId: number): Promise<void> {
    const fault = this.#isStopped ? 'the node has stopped' : this.#core.transfer(nodeId)
    if (fault !== undefined) return Promise.reject(new ProposalRefusedError(fault))
    this.#schedule()
    return this.#handovers.transfer()
  }

  /** Resolves when the new voters are committed. */
  changeVoters(voters: readonly Member[]): Promise<void> {
    if (this.#isStopped || this.#core.leader === undefined) {
      return Promise.reject(new NotLeaderError('this node is not the quorum leader'))
    }
    const fault = this.#core.changeVoters(voters)
    if (fault !== undefined) return Promise.reject(new ProposalRefusedError(fault))
    this.#schedule()
    return this.#handovers.change(this.#core.state.term)
  }

  /**
   * Returns the leader's view of the other replicas, or nothing if this member is not the leader.
   */
  replicas(): ReplicaState[] {
    const { leader, state } = this.#core
    if (leader === undefined) return []
    return Array.from(leader.sender.values(), (progress) => {
      const { member, lastHeardMs, lastCaughtUpMs } = progress
      const isKnown = member.directoryId !== ''
      return {
        member,
        isVoter: isVoter(state.log.membership, member),
        logEndOffset: isKnown ? progress.match : -1,
        lastHeardMs: isKnown ? lastHeardMs : -1,
        lastCaughtUpMs,
      }
    })
  }

  /** Drops the log prefix below `startOffset`, which a new snapshot in the storage must cover. */
  dropBefore(startOffset: number): void {
    this.probe.snapshotsTaken++
    this.probe.snapshotSizeBytes = this.#options.storage.snapshot?.sizeBytes ?? 0
    const { log } = this.#core.state
    if (this.#isStopped || this.#disk.isBlocked || startOffset <= log.startOffset) return
    assert(startOffset <= log.applied, 'a snapshot covers the dropped entries')
    const least = Math.min(startOffset, log.durableEnd)
    const boundary = log.boundaryAt(least)
    if (boundary <= log.startOffset) return
    this.#core.dropBefore(boundary)
    this.#options.storage.dropBefore(boundary)
  }

  // Event loop

  #schedule(): void {
    if (this.#isScheduled || this.#isStopped || this.#disk.isBlocked) return
    this.#isScheduled = true
    this.#options.clock.soon(() => {
      this.#isScheduled = false
      this.#run()
    })
  }

  #tick(): void {
    if (this.#isRunning || this.#disk.isBlocked || this.#isStopped) return
    this.#core.tick(this.#options.clock.monotonicMs())
  }

  #run(): void {
    if (this.#isStopped || this.#disk.isBlocked || this.#isRunning) return
    this.#isRunning = true
    try {
      const core = this.#core
      core.tick(this.#options.clock.monotonicMs())
      const mailbox = this.#mailbox
      this.#mailbox = []
      this.#mailboxBytes = 0
      this.probe.messagesReceived += mailbox.length
      for (const message of mailbox) {
        this.#roundTrips.received(message, core.state.nowMs)
        core.step(message)
      }
      this.#work()
      this.#options.transport.flush()
    } catch (error) {
      this.#fail(error)
    } finally {
      this.#isRunning = false
    }
    if (!this.#isStopped) this.#arm()
  }

  #work(): void {
    const core = this.#core
    const { clock } = this.#options
    const untilMs = clock.monotonicMs() + APPLY_MS
    for (;;) {
      const ready = core.ready()
      const entries = clock.monotonicMs() < untilMs ? core.toApply(APPLY_BYTES) : []
      if (isEmpty(ready) && entries.length === 0) break
      this.#handle(ready)
      if (entries.length > 0) this.#apply(entries)
      this.#announce()
      if (this.#disk.isBlocked || this.#isStopped) break
    }
    this.#announce()
    this.#disk.sync()
    if (core.state.log.hasToApply) this.#schedule()
  }

  #handle(ready: Ready): void {
    const { transport, onSuspect, logger } = this.#options
    const { nodeId } = this.#options.member
    if (ready.vote?.voted?.nodeId === nodeId) this.probe.elections++
    this.probe.messagesSent += ready.messages.length
    for (const message of ready.messages) {
      transport.send(message.to, message)
      this.#roundTrips.sent(message, this.#core.state.nowMs)
    }
    for (const { context, offset } of ready.reads) this.#waits.resolveRead(context, offset)
    for (const nodeId of ready.suspects) onSuspect(nodeId)
    for (const nodeId of ready.losses) {
      logger.error('Follower lost acknowledged metadata records; replicating them again', {
        event: 'raft.follower_lost_records',
        peer: nodeId,
      })
    }
    this.#disk.handle(ready)
  }

  #apply(entries: readonly Entry[]): void {
    this.#options.machine.apply(entries)
    const applied = endOf(entries.at(-1)!)
    assert(applied <= this.#core.state.log.commit, 'only committed entries are applied')
    assert(entries[0]!.baseOffset === this.#core.state.log.applied, 'no entry is skipped')
    this.#core.applied(applied)
    // Proposals of an earlier term have an unknown outcome, and are rejected by `#announce`.
    if (this.#core.leader !== undefined) {
      const nowMs = this.#options.clock.monotonicMs()
      this.#proposals.applied(applied, this.#core.state.term, (sinceMs) =>
        this.probe.commitSeconds.observe((nowMs - sinceMs) / 1000),
      )
    }
    this.#waits.appliedTo(applied)
  }

  // Leadership

  #announce(): void {
    const { state, leader } = this.#core
    const { onLeadership, onLeader } = this.#options
    const before = this.#announced
    const leads = leader?.isEstablished ?? false
    const { term, leaderId } = state
    assert(term >= before.term && term >= before.leaderTerm, 'terms never decrease')
    this.#announced = { leads, term, leaderId, leaderTerm: term }
    if (before.leads && (!leads || before.term !== term)) onLeadership(false, before.term)
    if (leader === undefined)
      this.#proposals.failBefore(Infinity, 'this node is no longer the quorum leader')
    else this.#proposals.failBefore(term, 'the quorum leader changed during the request')
    if (before.leaderId !== leaderId || before.leaderTerm !== term) {
      this.probe.leaderChanges++
      onLeader(leaderId, term)
    }
    if (leads && (!before.leads || before.term !== term)) {
      this.probe.electionsWon++
      onLeadership(true, term)
    }
    this.#handovers.settle(this.#core)
    this.#voterSetLogger.update(state.log.membership)
  }

  #arm(): void {
    const { clock } = this.#options
    const atMs = this.#core.deadlineMs
    // Keep an existing timer that fires earlier, because an early wakeup is harmless.
    if (this.#timer !== undefined && this.#timerMs <= atMs) return
    this.#timer?.cancel()
    this.#timerMs = atMs
    this.#timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => {
      this.#timer = undefined
      this.#run()
    })
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return
    const { logger, onFatal } = this.#options
    const cause = error instanceof StorageError ? 'a storage failure' : 'an internal error'
    logger.error(`Stopping Raft on this node after ${cause}`, {
      event: 'raft.failed',
      error: String(error),
    })
    this.#halt(error)
    onFatal(error)
  }

  #halt(error: unknown): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#disk.stop()
    this.#timer?.cancel()
    this.#mailbox = []
    const { leads, term } = this.#announced
    this.#announced = { leads: false, term, leaderId: NO_MEMBER_ID, leaderTerm: term }
    if (leads) this.#options.onLeadership(false, term)
    this.#options.onLeader(NO_MEMBER_ID, term)
    this.#proposals.fail(error)
    this.#waits.fail(error)
    this.#handovers.fail(error)
  }
}
