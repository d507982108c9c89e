/**
 * One replica of a partition on this node: its log, its state (`ReplicaState` in role.ts), its high
 * watermark, and the delayed requests that wait for it (Kafka's purgatory). Apart from truncation
 * and fsync, state changes are synchronous.
 *
 * Invariants: the high watermark never passes the position of an in-sync replica, and decreases
 * only when an unclean election has shortened the log. An acks=all response is sent after the high
 * watermark has passed its records, and an acks=1 response after they are in the page cache. A
 * replica whose storage has failed accepts no more writes.
 */

import { assert } from '../base/assert.ts'
import { CorruptionError, messageOf, StorageError } from '../base/errors.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import type { RangeCopy, RangeRequest } from '../log/repair/range-messages.ts'
import {
  type AppendContext,
  type AppendOutcome,
  rejectAppend,
} from '../log/write/append-outcome.ts'
import { attributesAt, CODEC_MASK } from '../wire/batch/batch-layout.ts'
import {
  DUPLICATE_SEQUENCE_NUMBER,
  FENCED_LEADER_EPOCH,
  KAFKA_STORAGE_ERROR,
  NOT_ENOUGH_REPLICAS,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  NOT_LEADER_OR_FOLLOWER,
  REQUEST_TIMED_OUT,
  UNKNOWN_LEADER_EPOCH,
} from '../wire/errors.ts'
import { Deletions } from './deletions.ts'
import { FollowerRole } from './follower/follower-role.ts'
import { LogEnd } from './follower/truncation.ts'
import { type Admission, admit, checkEpochs, endOfEpoch } from './leader/admission.ts'
import { type AckWaiter, AckWaiters } from './leader/delayed-produce.ts'
import { Hold, LEASE_GRACE_MS } from './leader/former-leaders.ts'
import { Yielding } from './leader/handover.ts'
import { Leader, type Led } from './leader/leader.ts'
import { offsetForListing } from './list-offsets.ts'
import type { Isolation } from './readable.ts'
import { ReadableReplica } from './readable.ts'
import { copyRange, noCopy } from './repair/range-copy.ts'
import { Remedies } from './repair/remedies.ts'
import type { ReplicaDeps } from './role.ts'
import {
  type FollowLink,
  type Leadership,
  NOBODY,
  type ProduceOptions,
  type Replica,
  type ReplicaState,
} from './role.ts'
import { StorageWarnings } from './storage-warnings.ts'
import type { Subscribe } from './stream/messages.ts'
import { SyncLoop, type SyncOwner } from './sync-loop.ts'
import { Watermark } from './watermark.ts'

/** Bytes per fsync while a follower catches up. A larger fsync would delay other partitions. */
const CATCH_UP_SYNC_BYTES = 200_000

/** The dependencies of a replica, plus the callbacks through which it notifies its node. */
export interface PartitionDeps extends ReplicaDeps {
  /** The replica went offline. The node reports its directory and gives up the leadership. */
  onFailure(partition: Partition, error: unknown): void
  /** A request is delayed, so the owner must call `expire` periodically. */
  onWaiting(partition: Partition): void
  /** The ISR may need to change, so the owner must call `watch` periodically. */
  onWatch(partition: Partition): void
  /**
   * Called when the leader, epoch or replicas change. `ledEpoch` is the epoch in which this replica
   * was the leader before the change, or -1 if it was not the leader.
   */
  onRole(partition: Partition, ledEpoch: number): void
}

export class Partition extends ReadableReplica implements Replica, SyncOwner, Led {
  minInsyncReplicas: number
  /** The replica is in the queue for `flush` at the end of this turn. */
  queued = false
  readonly #syncs: SyncLoop
  readonly #deps: PartitionDeps
  readonly #deletions: Deletions
  readonly #warnings: StorageWarnings
  /** The requests that wait for their records to be committed, and to be written. */
  readonly #replicated = new AckWaiters()
  readonly #written = new AckWaiters()
  readonly #context: AppendContext = {
    leaderEpoch: -1,
    nowMs: 0,
    origin: 'client',
    allowsZstd: true,
  }
  /** Handles truncation. A role change from the metadata image waits until it has finished. */
  readonly end: LogEnd
  readonly watermark: Watermark
  #leadership: Leadership = NOBODY
  /** The leader state, while this replica leads. */
  #leader: Leader | undefined
  readonly #following = new FollowerRole()
  /** Holds back the high watermark while a former leader may still be serving consumers. */
  readonly hold: Hold
  readonly #yielding: Yielding
  readonly remedies: Remedies
  /** The leader epoch in which a full disk was reported to the controller. */
  #fullInEpoch = -1
  #failure: unknown
  #isClosed = false

  constructor(options: {
    topic: string
    topicId: string
    index: number
    log: PartitionLog
    /** The checkpointed high watermark, or 0 if there is none. */
    highWatermark: number
    minInsyncReplicas: number
    /** The hold of the replica that this one continues, after a move to another log directory. */
    hold?: Hold | undefined
    deps: PartitionDeps
  }) {
    super(options, options.deps.tails)
    assert(options.minInsyncReplicas >= 1, 'min.insync.replicas is at least 1')
    this.minInsyncReplicas = options.minInsyncReplicas
    this.#deps = options.deps
    const { logStartOffset, logEndOffset } = options.log
    this.watermark = new Watermark(
      Math.min(Math.max(options.highWatermark, logStartOffset), logEndOffset),
    )
    const { deps } = options
    this.#yielding = new Yielding(this, deps, () => deps.onRole(this, this.leaderEpoch))
    this.#warnings = new StorageWarnings(this, deps)
    this.end = new LogEnd(this, deps)
    this.hold = options.hold ?? new Hold(deps.nodeId, deps)
    this.#syncs = new SyncLoop(this, deps.turn)
    this.#deletions = new Deletions(options.log, () => this.wake())
    this.remedies = new Remedies(this, deps, {
      end: this.end,
      leaveIsr: () => this.#following.link?.onRefetch(),
      onRepaired: () => {
        this.wake()
        this.wakeReaders()
      },
    })
  }

  get state(): ReplicaState {
    if (this.#isClosed) return 'closed'
    if (this.#failure !== undefined) return 'failed'
    if (this.end.isChanging) return 'truncating'
    return this.#leader === undefined ? 'following' : 'leading'
  }

  /** Whether other nodes may read the log and ask where it ends. */
  get isLogReadable(): boolean {
    const { state } = this
    if (state === 'truncating') return this.remedies.isRestoringTail
    return state === 'leading' || state === 'following'
  }

  /** Whether this replica is the leader, even if its storage has since failed. */
  get isLeader(): boolean {
    return this.#leader !== undefined
  }

  /** The storage error that took this replica offline, if any. */
  get failure(): unknown {
    return this.#failure
  }

  get leaderId(): number {
    return this.#leadership.leaderId
  }

  get leaderEpoch(): number {
    return this.#leadership.leaderEpoch
  }

  /** The partition epoch in the last metadata image that listed this replica. */
  get partitionEpoch(): number {
    return this.#leadership.partitionEpoch
  }

  get replicas(): readonly number[] {
    return this.#leadership.replicas
  }

  /** The committed ISR. A leader learns of changes before they reach the metadata image. */
  get isr(): readonly number[] {
    return this.#leader?.isr.committed ?? this.#leadership.isr
  }

  get leader(): Leader | undefined {
    return this.#leader
  }

  get highWatermark(): number {
    return this.watermark.shown
  }

  /**
   * The last stable offset (LSO): the high watermark or the first offset of the earliest undecided
   * transaction, whichever is lower.
   */
  get lastStableOffset(): number {
    return this.log.lastStableOffset(this.highWatermark)
  }

  /** Applies the leader, replicas and ISR from the metadata image, ignoring stale epochs. */
  lead(next: Leadership): void {
    const known = this.#leadership
    if (this.state === 'closed' || next.leaderEpoch < known.leaderEpoch) return
    const isNewEpoch = next.leaderEpoch > known.leaderEpoch
    if (!isNewEpoch && next.partitionEpoch <= known.partitionEpoch) return
    this.#leadership = next
    if (known === NOBODY) this.hold.begin(next)
    else if (isNewEpoch) this.hold.note(known.leaderId, known.leaderEpoch, next.leaderEpoch)
    if (isNewEpoch) this.#following.forgetWatermark()
    const isIn = (isr: readonly number[]) => isr.includes(this.#deps.nodeId)
    if (isIn(next.isr) && !isIn(known.isr)) this.watermark.join(this.log.writtenOffset)
    if (isNewEpoch) this.log.integrity.onNewEpoch()
    if (known === NOBODY) this.remedies.begin()
    if (isNewEpoch) this.#changeRole()
    else if (this.#leader !== undefined) {
      const { replicas, isr, partitionEpoch } = next
      this.#leader.update(replicas, isr, partitionEpoch, NOT_LEADER_OR_FOLLOWER)
      this.#deps.onRole(this, this.leaderEpoch)
    } else this.#deps.onRole(this, -1)
    this.remedies.applyAll()
  }

  #changeRole(): void {
    const before = this.#leader
    this.#leader = undefined
    this.tail.clear()
    before?.end(NOT_LEADER_OR_FOLLOWER)
    // During a truncation the log end offset is unknown, so leadership starts afterwards.
    if (this.#leadership.leaderId === this.#deps.nodeId && !this.end.isChanging)
      this.#startLeading()
    if (before !== undefined && this.leaderId !== this.#deps.nodeId) {
      this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    }
    this.#deps.onRole(this, before?.epoch ?? -1)
    this.wakeReaders()
  }

  #startLeading(): void {
    const { leaderEpoch, replicas, isr, partitionEpoch } = this.#leadership
    assert(this.#leader === undefined, 'the previous term has ended')
    assert(!this.end.isChanging, 'no truncation is in progress')
    // Committed records missing here were lost to an unclean election or to corruption.
    // Mutation test: new-leader-exposes-tail
    this.watermark.lead(this.log.logEndOffset)
    const startOffset = this.log.logEndOffset
    const term = {
      nodeId: this.#deps.nodeId,
      epoch: leaderEpoch,
      startOffset,
      replicas,
      isr,
      partitionEpoch,
    }
    this.#leader = new Leader(term, this, this.#deps)
    this.remedies.onLeading()
    if (this.#deps.hasCrashed === true) {
      this.#yielding.onLeadingAfterCrash(this.#leadership, this.minIsr)
    }
    this.wake()
    if (this.hold.check()) this.#deps.onWatch(this)
    // The controller has elected a replica whose storage has failed, so report the failure again.
    if (this.#failure !== undefined) this.#deps.onFailure(this, this.#failure)
  }

  /** Whether every replica is in the ISR. */
  get areAllInSync(): boolean {
    const { isr } = this
    return this.#leadership.replicas.every((nodeId) => isr.includes(nodeId))
  }

  /**
   * A new leader's high watermark is reliable once it reaches its epoch's start offset (KIP-207).
   */
  get isWatermarkKnown(): boolean {
    return this.#leader === undefined || this.highWatermark >= this.#leader.startOffset
  }

  isInSync(nodeId: number): boolean {
    return this.#leader?.isr.counts(nodeId) === true
  }

  /**
   * True while this node's lease is valid, which guarantees that no other node has been elected
   * without this node knowing.
   */
  get holdsLease(): boolean {
    const { leaseUntilMs, clock } = this.#deps
    if (leaseUntilMs === undefined || this.#leadership.replicas.length === 1) return true
    // Mutation test: lease-never-expires
    return clock.monotonicMs() < leaseUntilMs()
  }

  /** Whether it is certain that no record past this log's end was ever committed. */
  get isSureOfEnd(): boolean {
    if (!this.holdsLease) return false
    return this.#leadership.replicas.length === 1 || this.#yielding.isOver()
  }

  /** Decides whether a follower may resume fetching from the end of its log. */
  admit(followerId: number, subscribe: Subscribe): Admission {
    const { log, leader, leaderEpoch } = this
    const canServe = this.state === 'leading' && !log.integrity.rejectsWrites
    if (subscribe.leaderEpoch === this.leaderEpoch) {
      this.#yielding.onEndReported(followerId)
      if (this.hold.forget(followerId)) this.wake()
    }
    const isLeading = this.leaderId === this.#deps.nodeId
    const admission = admit(
      { log, leader, leaderEpoch, isLeading, canServe },
      followerId,
      subscribe,
    )
    const hasParted = admission.kind === 'diverged' || admission.kind === 'refused'
    const isFollower = hasParted && canServe && this.#leader?.remote(followerId) !== undefined
    if (!isFollower || subscribe.leaderEpoch !== this.leaderEpoch) return admission
    // Mutation test: never-hand-over
    return this.#yielding.mustWait(followerId, subscribe) ? { kind: 'deferred' } : admission
  }

  onWatch(): void {
    this.#deps.onWatch(this)
  }

  /** Periodic check that shrinks or expands the ISR. Returns true while more checks are needed. */
  watch(nowMs: number): boolean {
    const leader = this.#leader
    if (leader === undefined) return false
    const wasHeldBack = this.hold.isOn
    const isHeldBack = this.hold.check()
    if (wasHeldBack && !isHeldBack) this.wake()
    return leader.watch(nowMs) || isHeldBack
  }

  /** The error code with which a client's append would be rejected now, or 0. */
  appendError(acks: number): number {
    const error = this.#replicaError(acks)
    if (error !== 0 || !this.#isLeaseLongExpired) return error
    // Another node may be the leader by now. An acks=all write is still safe while an in-sync
    // follower is connected, because a follower stops acknowledging records from this leader as
    // soon as it learns of a newer epoch.
    return acks !== -1 || this.#hasNoConnectedFollower ? NOT_LEADER_OR_FOLLOWER : 0
  }

  #replicaError(acks: number): number {
    if (this.#leader === undefined) return NOT_LEADER_OR_FOLLOWER
    if (this.state === 'failed' || this.log.integrity.rejectsWrites) return KAFKA_STORAGE_ERROR
    if (this.#yielding.holdsWrites()) return NOT_ENOUGH_REPLICAS
    if (acks === -1 && this.#leader.isr.committed.length < this.minIsr) {
      this.#deps.probe.rejectedNotEnoughReplicas++
      return NOT_ENOUGH_REPLICAS
    }
    return 0
  }

  /**
   * True if this node's lease expired more than LEASE_GRACE_MS ago, for example during a process
   * pause or a network partition. Another node may be the leader by now.
   */
  get #isLeaseLongExpired(): boolean {
    const { leaseUntilMs, clock } = this.#deps
    if (leaseUntilMs === undefined || this.#leadership.replicas.length === 1) return false
    return clock.monotonicMs() > leaseUntilMs() + LEASE_GRACE_MS
  }

  /**
   * True if the ISR has followers but none of them is connected. False for a leader that is alone
   * in its ISR, because the controller then elects no other replica.
   */
  get #hasNoConnectedFollower(): boolean {
    return this.#leader !== undefined && this.isr.length > 1 && !this.#leader.isFollowed
  }

  /** The effective min.insync.replicas, capped at the number of replicas (KIP-966). */
  get minIsr(): number {
    const { replicas, replicationFactor = replicas.length } = this.#leadership
    return Math.min(this.minInsyncReplicas, replicationFactor)
  }

  /** Schedules `flush` for the end of this turn. */
  wake(): void {
    if (!this.queued) this.#deps.turn.stores(this)
  }

  get waitingProduces(): number {
    return this.#replicated.size + this.#written.size
  }

  append(
    source: Buffer,
    start: number,
    end: number,
    options: ProduceOptions,
    outcome: AppendOutcome,
  ): void {
    const error = this.appendError(options.acks)
    if (error !== 0) {
      rejectAppend(outcome, error)
      this.countRejection(error, source, start, end)
      return
    }
    const context = this.#context
    context.nowMs = options.nowMs
    context.allowsZstd = options.allowsZstd
    context.origin = 'client'
    this.#append(source, start, end, outcome)
  }

  /** Appends for one of this node's coordinators, which may write markers and internal records. */
  appendAsCoordinator(batch: Buffer, outcome: AppendOutcome): void {
    // Skip the lease check. NOT_LEADER_OR_FOLLOWER would make the coordinator resign, although this
    // replica may still be the leader.
    const error = this.#replicaError(-1)
    if (error !== 0) {
      rejectAppend(outcome, error)
      return
    }
    const context = this.#context
    context.nowMs = this.#deps.clock.nowMs()
    context.allowsZstd = true
    context.origin = 'coordinator'
    this.#append(batch, 0, batch.length, outcome)
  }

  #append(source: Buffer, start: number, end: number, outcome: AppendOutcome): void {
    this.#context.leaderEpoch = this.leaderEpoch
    this.log.append(source, start, end, this.#context, outcome)
    if (outcome.error !== 0) {
      this.countRejection(outcome.error, source, start, end)
      if (this.log.isFailed) {
        this.onStorageFailed(new StorageError('EIO', this.log.directory, 'append to'))
      } else if (outcome.error === KAFKA_STORAGE_ERROR) {
        this.#onFull()
        this.wake()
      }
      return
    }
    if (outcome.isDuplicate) {
      this.countRejection(DUPLICATE_SEQUENCE_NUMBER, source, start, end)
      return
    }
    this.batchesIn[attributesAt(source, start) & CODEC_MASK]!++
    this.#keepTail(source, start, end, outcome)
    this.recordsIn += outcome.recordCount
    this.bytesIn += outcome.sizeBytes
    this.wake()
  }

  /** Caches the batch for followers and delayed fetches, which read it at the end of this turn. */
  #keepTail(source: Buffer, start: number, end: number, outcome: AppendOutcome): void {
    const isAwaited = this.replicas.length > 1 || this.waitingReaders > 0
    if (!isAwaited || outcome.isRewritten) return
    assert(end - start === outcome.sizeBytes, 'the batch was appended unchanged')
    const { firstOffset, lastOffset } = outcome
    const { leaderEpoch } = this
    const isFirstOfTurn = firstOffset <= this.log.writtenOffset
    this.tail.append(source, start, end, { firstOffset, lastOffset, leaderEpoch, isFirstOfTurn })
  }

  awaitReplication(lastOffset: number, deadlineMs: number, waiter: AckWaiter, slot: number): void {
    this.#replicated.add(lastOffset, deadlineMs, waiter, slot)
    this.#deps.onWaiting(this)
    this.wake()
  }

  /** Resolves when all records below `offset` are committed, or on an error or timeout. */
  committed(offset: number, timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const deadlineMs = this.#deps.clock.monotonicMs() + timeoutMs
      this.awaitReplication(offset - 1, deadlineMs, { onAck: () => resolve() }, 0)
    })
  }

  /**
   * Completes an acks=1 request at the end of this event loop iteration, once its records are in
   * the page cache.
   */
  awaitWrite(lastOffset: number, waiter: AckWaiter, slot: number): void {
    this.#written.add(lastOffset, Number.POSITIVE_INFINITY, waiter, slot)
    this.wake()
  }

  isReplicated(lastOffset: number): boolean {
    // Mutation test: ack-without-followers
    return lastOffset < this.highWatermark
  }

  /**
   * Runs at the end of an event loop turn: writes the appended batches, starts a group commit,
   * advances the high watermark and completes delayed requests.
   */
  flush(): void {
    const { state } = this
    if (state === 'closed') this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    if (state === 'failed') this.#failWaiters(KAFKA_STORAGE_ERROR)
    if (state === 'closed' || state === 'failed') return
    this.#write()
    if (this.state === 'failed') return
    if (this.#written.size > 0) this.#written.release(this.log.writtenOffset)
    const isBehind = this.#following.isBehind(this.log.writtenOffset)
    if (!isBehind || this.log.unsyncedBytes >= CATCH_UP_SYNC_BYTES) this.#syncs.start()
    if (this.#leader !== undefined) this.#advance(this.#leader)
    else this.#follow()
    this.log.producers.forgetDecided(this.highWatermark)
  }

  #write(): void {
    try {
      this.log.write()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (this.log.isFailed) {
        this.onStorageFailed(error)
        return
      }
      // The disk is full, and the batches gathered in this turn were removed from the log.
      this.tail.clear()
      this.#onFull()
      this.#written.failFrom(this.log.logEndOffset, KAFKA_STORAGE_ERROR)
      this.#replicated.failFrom(this.log.logEndOffset, KAFKA_STORAGE_ERROR)
      this.#following.link?.onSetBack()
    }
  }

  /** Asks the controller, once per epoch, to move leadership to a replica that may have space. */
  #onFull(): void {
    this.#warnings.logShortage(this.log.upkeep.shortage)
    if (this.#leader === undefined || this.isr.length < 2) return
    if (this.#fullInEpoch === this.leaderEpoch) return
    this.#fullInEpoch = this.leaderEpoch
    void this.#deps.onImpairment(this, 'full')
  }

  /** The offset this replica can acknowledge: fsynced with `flush=group`, otherwise written. */
  get position(): number {
    // Mutation test: ack-before-fsync
    return this.log.config.flush === 'group' ? this.log.syncedOffset : this.log.writtenOffset
  }

  #advance(leader: Leader): void {
    leader.onWritten()
    const minIsr = this.minIsr
    const next = this.hold.check()
      ? this.highWatermark
      : leader.watermark(this.position, minIsr, this.highWatermark)
    if (next > this.highWatermark) {
      assert(next <= this.log.logEndOffset, 'the watermark stays within the log')
      assert(next <= this.position, 'the watermark does not pass the local position')
      this.watermark.raise(next)
      this.tail.onCommitted(next)
      leader.onWatermark()
      this.wakeReaders()
    }
    const isUnderMin = leader.isr.committed.length < minIsr
    if (isUnderMin !== leader.isUnderMin) {
      leader.isUnderMin = isUnderMin
      this.#replicated.release(this.highWatermark)
      // The records may still be replicated later, but that cannot be guaranteed.
      if (isUnderMin) this.#replicated.failAll(NOT_ENOUGH_REPLICAS_AFTER_APPEND)
    }
    if (this.#replicated.size > 0) this.#replicated.release(this.highWatermark)
    this.#releaseDeletions()
  }

  #releaseDeletions(): void {
    if (this.#deletions.waiting === 0 || !this.#isDeletionFinal) return
    this.#deletions.release(this.lowWatermark)
  }

  /**
   * True if deleted records can neither be read from a former leader nor reappear under a new
   * leader.
   */
  get #isDeletionFinal(): boolean {
    const isEnough = this.#leader === undefined || this.#leader.isr.committed.length >= this.minIsr
    return isEnough && !this.hold.mayBeRead
  }

  /** Advances a follower's high watermark and reports its position to the leader. */
  #follow(): void {
    // Do not advance during a truncation, which is about to remove records.
    const isCut = this.state === 'truncating'
    const next = isCut ? 0 : this.#following.watermark(this.log.writtenOffset)
    if (this.watermark.raise(next)) this.wakeReaders()
    this.#following.tell(this.position, this.log.savedLogStart)
  }

  /** Attaches the fetcher subscription that delivers the leader's records. */
  follow(link: FollowLink): void {
    assert(this.#leader === undefined, 'a leader does not follow')
    this.#following.begin(link, this.position, this.log.savedLogStart)
  }

  unfollow(link: FollowLink): void {
    this.#following.end(link)
    this.wake() // An fsync may have been deferred while catching up.
  }

  /** Appends the leader's batches in source[start, end). Throws CorruptionError or StorageError. */
  appendFetched(source: Buffer, start: number, end: number): void {
    assert(this.state === 'following', 'only a follower appends fetched batches')
    const before = this.log.logEndOffset
    checkEpochs(source, start, end, this.leaderEpoch, this.log.directory)
    try {
      this.log.appendAsFollower(source, start, end)
    } finally {
      if (this.log.isFailed) this.onStorageFailed(this.log.upkeep.failure)
      if (this.log.logEndOffset > before) this.wake()
    }
  }

  onLeaderState(highWatermark: number, logStartOffset: number): void {
    assert(this.#following.link !== undefined, 'only a follower has a leader')
    this.#yielding.onFollowed()
    this.#deletions.onLeaderStart(logStartOffset)
    this.#following.onLeaderWatermark(highWatermark)
    this.wake()
  }

  onEndChanged(): void {
    this.watermark.raise(this.log.logStartOffset)
    if (this.#leader === undefined && this.leaderId === this.#deps.nodeId) {
      this.#startLeading()
      this.#deps.onRole(this, -1)
      this.remedies.applyAll()
    } else this.#following.link?.onTruncated()
  }

  /** Times out delayed produce and DeleteRecords requests. Returns true if some still wait. */
  expire(monotonicMs: number): boolean {
    const before = this.#replicated.size
    this.#replicated.expire(monotonicMs, REQUEST_TIMED_OUT)
    this.#deps.probe.producesExpired += before - this.#replicated.size
    // NOT_LEADER_OR_FOLLOWER makes clients refresh their metadata, whereas after REQUEST_TIMED_OUT
    // they would retry on this node.
    if (this.#isLeaseLongExpired && this.#hasNoConnectedFollower)
      this.#replicated.failTimed(NOT_LEADER_OR_FOLLOWER)
    if (this.#leader !== undefined) this.#releaseDeletions()
    this.#deletions.expire(monotonicMs, REQUEST_TIMED_OUT)
    return this.#replicated.size > 0 || this.#deletions.waiting > 0
  }

  checkReader(currentLeaderEpoch: number, mayFollow = false): number {
    if (this.state === 'closed') return NOT_LEADER_OR_FOLLOWER
    if (currentLeaderEpoch >= 0) {
      if (currentLeaderEpoch < this.leaderEpoch) return FENCED_LEADER_EPOCH
      if (currentLeaderEpoch > this.leaderEpoch) return UNKNOWN_LEADER_EPOCH
    }
    if (this.#leader !== undefined) {
      // A new leader may already have acknowledged the deletion of records that are still here.
      return this.#isLeaseLongExpired && !this.#leader.isr.isSole ? NOT_LEADER_OR_FOLLOWER : 0
    }
    // A follower that is refetching lacks some records that consumers have already seen.
    const { isWhole, shown } = this.watermark
    const isHealthy = this.state === 'following' && isWhole && shown <= this.log.writtenOffset
    // A follower also needs a current subscription and lease. Otherwise it could serve records that
    // the leader deleted while this node was disconnected.
    const hasLeaderContact = this.#following.link?.hasLeaderContact === true && this.holdsLease
    return mayFollow && isHealthy && hasLeaderContact ? 0 : NOT_LEADER_OR_FOLLOWER
  }

  readLimit(isolation: Isolation): number {
    // Mutation test: read-uncommitted-tail
    return isolation === 'committed' ? this.lastStableOffset : this.highWatermark
  }

  endOffsetForEpoch(epoch: number) {
    const isOfLeader = this.#leader !== undefined && epoch <= this.leaderEpoch
    return isOfLeader && epoch >= 0
      ? endOfEpoch(this.log, this.leaderEpoch, epoch)
      : this.log.endOffsetForEpoch(epoch)
  }

  get certainEnd(): number {
    const isAlone = this.#leader?.isr.committed.length === 1 && this.minIsr === 1
    return isAlone && !this.hold.check() ? this.log.logEndOffset : this.highWatermark
  }

  listOffset(timestampMs: number, isolation: Isolation) {
    return offsetForListing(this, timestampMs, isolation)
  }

  /**
   * Chooses the preferred read replica (KIP-392): the most advanced in-sync replica in the
   * consumer's rack that has the offset. Returns -1 if the consumer should keep reading here.
   */
  preferredReplica(rack: string, fetchOffset: number): number {
    const { rackOf } = this.#deps
    const leader = this.#leader
    if (leader === undefined || rackOf === undefined || rack === '') return -1
    const isNear = (nodeId: number) => rackOf(nodeId) === rack
    return isNear(this.#deps.nodeId) ? -1 : leader.furthestOf(isNear, fetchOffset)
  }

  /** The lowest log start offset in the ISR (KIP-107). A follower returns its own. */
  get lowWatermark(): number {
    return this.#leader?.lowWatermark(this.log.savedLogStart) ?? this.logStartOffset
  }

  /** DeleteRecords (KIP-107). The caller ensures that `offset` is at most the high watermark. */
  deleteRecordsBefore(offset: number): void {
    assert(offset <= this.highWatermark, 'only committed records are deleted')
    this.log.advanceLogStart(offset)
    this.#leader?.onWatermark()
  }

  /**
   * Called after `deleteRecordsBefore`. Resolves with 0 once every in-sync replica has durably
   * deleted the records and no former leader can serve them, so that neither a crash nor a leader
   * change brings them back. Otherwise resolves with an error code.
   */
  deleted(offset: number, timeoutMs: number): Promise<number> {
    // Offset 0 need not wait for followers, whose start offsets are unknown until they subscribe.
    const isDeleted = this.lowWatermark >= offset && this.#isDeletionFinal
    if (offset === 0 || isDeleted) return Promise.resolve(0)
    this.#deletions.save()
    const deleted = this.#deletions.wait(offset, this.#deps.clock.monotonicMs() + timeoutMs)
    this.#deps.onWaiting(this)
    return deleted
  }

  /**
   * Called after a read has failed with KAFKA_STORAGE_ERROR, to log the cause. If the cause was
   * corruption, the log has already started the repair.
   */
  onCorruption(error: unknown): void {
    const known = error instanceof CorruptionError || error instanceof StorageError
    if (!known) throw error
    this.#warnings.logReadError(error)
  }

  /** Reads a range of records for another replica that is repairing its log. */
  async copyRange({ fromOffset, toOffset, isVerifyOnly }: RangeRequest): Promise<RangeCopy> {
    if (!this.isLogReadable) return noCopy('UNAVAILABLE')
    const copy = await copyRange(this.log, fromOffset, toOffset, isVerifyOnly)
    return isVerifyOnly ? noCopy(copy.state, copy.nextOffset) : copy
  }

  /** Fails all delayed requests and rejects new ones. The owner closes the log. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.remedies.close()
    this.#syncs.close()
    this.tail.clear()
    const leader = this.#leader
    this.#leader = undefined
    leader?.end(NOT_LEADER_OR_FOLLOWER)
    this.#following.end(this.#following.link)
    this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    this.wakeReaders()
  }

  /** Takes the replica offline, because the state of its written data is unknown. */
  onStorageFailed(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    if (!this.#isClosed) this.log.integrity.report({ kind: 'storage-failed', error })
    this.tail.clear()
    this.#deps.probe.failedReplicas++
    this.#deps.logger.error('Replica is offline after a storage failure', {
      event: 'replica.offline',
      topic: this.topic,
      partition: this.index,
      error: messageOf(error),
    })
    this.#failWaiters(KAFKA_STORAGE_ERROR)
    this.wakeReaders()
    this.#following.link?.onFailed()
    this.#deps.onFailure(this, error)
  }

  #failWaiters(error: number): void {
    this.#written.failAll(error)
    this.#replicated.failAll(error)
    this.#deletions.failAll(error)
  }
}
