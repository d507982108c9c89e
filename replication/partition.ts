/**
 * One replica of a partition on this node: its log, its state (`ReplicaState` in role.ts) and its
 * high watermark. Consumers use `reads`, producers use `writes`, and the fetcher uses `following`.
 * Apart from truncation and fsync, state changes are synchronous.
 *
 * Invariant: the high watermark never passes the position of an in-sync replica, and decreases only
 * when an unclean election has shortened the log.
 */

import { assert } from '../base/assert.ts'
import { messageOf } from '../base/errors.ts'
import { KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER } from '../base/wire/errors.ts'
import type { PartitionLog } from '../storage/log/partition-log.ts'
import type { RangeCopy, RangeRequest } from '../storage/log/repair/range-messages.ts'
import { Deletions } from './deletions.ts'
import { FollowerRole } from './follower/follower-role.ts'
import { LogEnd } from './follower/truncation.ts'
import { type Admission, admit } from './leader/admission.ts'
import { WatermarkDelay } from './leader/former-leaders.ts'
import { Handover } from './leader/handover.ts'
import { Leader, type Led } from './leader/leader.ts'
import { Lease } from './leader/lease.ts'
import { Successors } from './leader/successors.ts'
import { ReplicaReads } from './reads.ts'
import { copyRange, noCopy } from './repair/range-copy.ts'
import { Remedies } from './repair/remedies.ts'
import { type Leadership, NOBODY, type ReplicaDeps, type ReplicaState } from './role.ts'
import type { ServingReplica } from './serving-replica.ts'
import { StorageWarnings } from './storage-warnings.ts'
import type { Subscribe } from './stream/messages.ts'
import { SyncLoop, type SyncOwner } from './sync-loop.ts'
import { ReplicaTier } from './tier.ts'
import { Traffic } from './traffic.ts'
import { Watermark } from './watermark.ts'
import { ReplicaWrites } from './writes.ts'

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

export class Partition implements ServingReplica, SyncOwner, Led {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly log: PartitionLog
  readonly reads: ReplicaReads
  readonly writes: ReplicaWrites
  readonly following: FollowerRole
  readonly deletions: Deletions
  readonly remedies: Remedies
  readonly tier: ReplicaTier
  readonly traffic = new Traffic()
  /** Handles truncation. A role change from the metadata image waits until it has finished. */
  readonly end: LogEnd
  readonly watermark: Watermark
  readonly lease: Lease
  /** Delays the high watermark while a former leader may still be serving consumers. */
  readonly watermarkDelay: WatermarkDelay
  readonly successors: Successors
  minInsyncReplicas: number
  /** The replica is in the queue for `flush` at the end of this turn. */
  queued = false
  readonly #deps: PartitionDeps
  readonly #syncs: SyncLoop
  readonly #handover: Handover
  #leadership: Leadership = NOBODY
  /** The leader state, while this replica leads. */
  #leader: Leader | undefined
  #failure: unknown
  #isClosed = false
  /** The next `flush` may have batches to write or send. */
  #isWriteDue = false
  /** The owner calls `expire` periodically. */
  #isExpiring = false

  constructor(options: {
    topic: string
    topicId: string
    index: number
    log: PartitionLog
    /** The checkpointed high watermark, or 0 if there is none. */
    highWatermark: number
    minInsyncReplicas: number
    /** The state of the replica that this one continues, after a move to another directory. */
    watermarkDelay?: WatermarkDelay | undefined
    successors?: Successors | undefined
    deps: PartitionDeps
  }) {
    this.topic = options.topic
    this.topicId = options.topicId
    this.index = options.index
    this.log = options.log
    assert(options.minInsyncReplicas >= 1, 'min.insync.replicas is at least 1')
    this.minInsyncReplicas = options.minInsyncReplicas
    this.#deps = options.deps
    const { logStartOffset, logEndOffset } = options.log
    this.watermark = new Watermark(
      Math.min(Math.max(options.highWatermark, logStartOffset), logEndOffset),
    )
    this.log.recent.onCommitted(this.highWatermark)
    this.log.writer.watch(() => this.wake())
    const { deps } = options
    const handover = new Handover(this, deps)
    this.#handover = handover
    this.#syncs = new SyncLoop(this)
    this.tier = new ReplicaTier(this, deps)
    this.lease = new Lease(this, deps)
    this.end = new LogEnd(this, deps)
    this.watermarkDelay = options.watermarkDelay ?? new WatermarkDelay(deps.nodeId, deps)
    this.successors = options.successors ?? new Successors(deps)
    this.deletions = new Deletions(this, deps.clock)
    this.following = new FollowerRole(this, handover, this.deletions)
    const { following, traffic } = this
    const warnings = new StorageWarnings(this, deps)
    // A spread in these objects would give each replica hidden classes of its own.
    this.writes = new ReplicaWrites(this, deps, { following, handover, warnings, traffic })
    this.reads = new ReplicaReads(this, deps, {
      following,
      handover,
      warnings,
      writes: this.writes,
    })
    this.remedies = new Remedies(this, deps)
  }

  get state(): ReplicaState {
    if (this.#isClosed) return 'closed'
    if (this.#failure !== undefined) return 'failed'
    if (this.end.isChanging) return 'truncating'
    return this.#leader === undefined ? 'following' : 'leading'
  }

  /** See `Handover.hasGivenUpEnd`. */
  get hasGivenUpEnd(): boolean {
    return !this.isLeader && this.#handover.hasGivenUpEnd
  }

  /** Whether this replica is eligible although a crash may have lost records that others have. */
  get isUnconfirmed(): boolean {
    const { replicas, isr, eligible = [] } = this.#leadership
    if (!this.#handover.isUnconfirmed || replicas.length === 1) return false
    if (this.#leadership === NOBODY) return true
    return isr.includes(this.#deps.nodeId) || eligible.includes(this.#deps.nodeId)
  }

  isHandoverPending(): boolean {
    return this.#handover.isPending()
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

  /** The start of the local log, which replication uses. */
  get logStartOffset(): number {
    return this.log.logStartOffset
  }

  /** The log start offset as clients see it. It is lower if older records are in the tier. */
  get earliestOffset(): number {
    return this.tier.earliestOffset
  }

  get logEndOffset(): number {
    return this.log.logEndOffset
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
    if (known === NOBODY) this.watermarkDelay.begin(next)
    else if (isNewEpoch)
      this.watermarkDelay.note(known.leaderId, known.leaderEpoch, next.leaderEpoch)
    if (isNewEpoch) this.following.forgetWatermark()
    const isIn = (isr: readonly number[]) => isr.includes(this.#deps.nodeId)
    if (isIn(next.isr) && !isIn(known.isr)) {
      this.watermark.join(this.log.acceptedOffset)
      const isFollower = next.leaderId >= 0 && next.leaderId !== this.#deps.nodeId
      if (isFollower && known !== NOBODY) this.#handover.onJoined()
    }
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
    this.log.recent.forget()
    before?.end(NOT_LEADER_OR_FOLLOWER)
    // During a truncation the log end offset is unknown, so leadership starts afterwards.
    if (this.#leadership.leaderId === this.#deps.nodeId && !this.end.isChanging)
      this.#startLeading()
    if (before !== undefined && this.leaderId !== this.#deps.nodeId) {
      this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    }
    this.#deps.onRole(this, before?.epoch ?? -1)
    this.reads.wake()
  }

  #startLeading(): void {
    const { leaderEpoch, replicas, isr, partitionEpoch } = this.#leadership
    assert(this.#leader === undefined, 'the previous term has ended')
    assert(!this.end.isChanging, 'no truncation is in progress')
    if (this.tier.restartOffset !== undefined) {
      if (this.#failure === undefined) this.end.repair(() => this.tier.restart())
      else this.#deps.onFailure(this, this.#failure)
      return
    }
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
    this.#handover.onLeading(this.#leadership, this.minIsr)
    this.wake()
    const isPending = this.#handover.isPending()
    if (this.watermarkDelay.check() || isPending) this.#deps.onWatch(this)
    // The controller has elected a replica whose storage has failed, so report the failure again.
    if (this.#failure !== undefined) this.#deps.onFailure(this, this.#failure)
  }

  /** Whether every replica is in the ISR. */
  get areAllInSync(): boolean {
    const { isr } = this
    return this.#leadership.replicas.every((nodeId) => isr.includes(nodeId))
  }

  isInSync(nodeId: number): boolean {
    return this.#leader?.isr.counts(nodeId) === true
  }

  /** Decides whether a follower may resume fetching from the end of its log. */
  admit(followerId: number, subscribe: Subscribe): Admission {
    const { log, leader, leaderEpoch } = this
    const canServe = this.state === 'leading' && !log.integrity.rejectsWrites
    if (subscribe.leaderEpoch === this.leaderEpoch) {
      this.#handover.onEndReported(followerId, subscribe)
      if (this.watermarkDelay.forget(followerId)) this.wake()
    }
    const isLeading = this.leaderId === this.#deps.nodeId
    const admission = admit(
      { log, leader, leaderEpoch, isLeading, canServe },
      followerId,
      subscribe,
    )
    if (admission.kind === 'admitted') this.#handover.onAdmitted(followerId, subscribe.fetchOffset)
    const hasParted = admission.kind === 'diverged' || admission.kind === 'refused'
    const isFollower = hasParted && canServe && this.#leader?.remote(followerId) !== undefined
    if (!isFollower || subscribe.leaderEpoch !== this.leaderEpoch) return admission
    // Mutation test: never-hand-over
    return this.#handover.mustWait(followerId, subscribe) ? { kind: 'deferred' } : admission
  }

  onHandoverRejected(): void {
    this.#deps.onRole(this, this.leaderEpoch)
  }

  onWaiting(): void {
    if (!this.#isExpiring) this.#deps.onWaiting(this)
    this.#isExpiring = true
  }

  onWatch(): void {
    this.#deps.onWatch(this)
  }

  /** Periodic check that shrinks or expands the ISR. Returns true while more checks are needed. */
  watch(nowMs: number): boolean {
    const leader = this.#leader
    if (leader === undefined) return false
    const wasDelayed = this.watermarkDelay.isOn
    const isDelayed = this.watermarkDelay.check()
    if (wasDelayed && !isDelayed) this.wake()
    const isPending = this.#handover.isPending()
    return leader.watch(nowMs) || isDelayed || isPending
  }

  /** The effective min.insync.replicas, capped at the number of replicas (KIP-966). */
  get minIsr(): number {
    const { replicas, replicationFactor = replicas.length } = this.#leadership
    return Math.min(this.minInsyncReplicas, replicationFactor)
  }

  /** Schedules `flush` for the end of this turn. */
  wake(): void {
    this.#isWriteDue = true
    this.onProgress()
  }

  /** Like `wake`, if only a replica's position or the leader's high watermark has advanced. */
  onProgress(): void {
    if (!this.queued) this.#deps.turn.stores(this)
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
    if (this.#isWriteDue) this.#write()
    if (this.#failure !== undefined) return
    const { isBehind } = this.following
    if (!isBehind || this.log.unsyncedBytes >= CATCH_UP_SYNC_BYTES) this.#syncs.start()
    if (this.#leader !== undefined) this.#advance(this.#leader)
    else {
      if (this.following.advance()) this.#onCommitted()
      this.following.report()
    }
  }

  #write(): void {
    this.#isWriteDue = false
    this.writes.write()
    if (this.#failure === undefined) this.#leader?.onWritten()
  }

  #onCommitted(): void {
    this.log.recent.onCommitted(this.highWatermark)
    this.log.producers.forgetDecided(this.highWatermark)
    this.reads.wake()
  }

  /** The offset this replica can acknowledge: fsynced with `flush=group`, otherwise written. */
  get position(): number {
    // Mutation test: ack-before-fsync
    return this.log.config.flush === 'group' ? this.log.syncedOffset : this.log.acceptedOffset
  }

  #advance(leader: Leader): void {
    const minIsr = this.minIsr
    const next = this.watermarkDelay.check()
      ? this.highWatermark
      : leader.watermark(this.position, minIsr, this.highWatermark)
    if (next > this.highWatermark) {
      assert(next <= this.log.logEndOffset, 'the watermark stays within the log')
      assert(next <= this.position, 'the watermark does not pass the local position')
      this.watermark.raise(next)
      leader.onWatermark()
      this.#onCommitted()
    }
    this.writes.release(leader)
    this.deletions.release()
  }

  onEndChanged(): void {
    this.watermark.raise(this.log.logStartOffset)
    if (this.#leader === undefined && this.leaderId === this.#deps.nodeId) {
      this.#startLeading()
      this.#deps.onRole(this, -1)
      this.remedies.applyAll()
    } else this.following.link?.onTruncated()
  }

  /** Times out delayed produce and DeleteRecords requests. Returns true if some still wait. */
  expire(monotonicMs: number): boolean {
    const hasWrites = this.writes.expire(monotonicMs)
    const hasDeletions = this.deletions.expire(monotonicMs)
    this.#isExpiring = hasWrites || hasDeletions || this.writes.waiting > 0
    return this.#isExpiring
  }

  /** Reads a range of records for another replica that is repairing its log. */
  async copyRange({ fromOffset, toOffset, isVerifyOnly }: RangeRequest): Promise<RangeCopy> {
    if (!this.isLogReadable) return noCopy('UNAVAILABLE')
    // The follower would truncate records that may prove its copy of this log's hole right.
    const keepsCopies = this.log.integrity.remedies('leader').has('keep-copies')
    if (isVerifyOnly && keepsCopies) return noCopy('CORRUPT', toOffset)
    const copy = await copyRange(this.log, fromOffset, toOffset, isVerifyOnly)
    return isVerifyOnly ? noCopy(copy.state, copy.nextOffset) : copy
  }

  /** Fails all delayed requests and rejects new ones. The owner closes the log. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#handover.close()
    this.remedies.close()
    this.tier.close()
    this.#syncs.close()
    this.log.recent.forget()
    const leader = this.#leader
    this.#leader = undefined
    leader?.end(NOT_LEADER_OR_FOLLOWER)
    this.following.end(this.following.link)
    this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    this.reads.wake()
  }

  /** Takes the replica offline, because the state of its written data is unknown. */
  onStorageFailed(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    if (!this.#isClosed) this.log.integrity.report({ kind: 'storage-failed', error })
    this.log.recent.forget()
    this.#deps.probe.failedReplicas++
    this.#deps.logger.error('Replica is offline after a storage failure', {
      event: 'replica.offline',
      topic: this.topic,
      partition: this.index,
      error: messageOf(error),
    })
    this.#failWaiters(KAFKA_STORAGE_ERROR)
    this.reads.wake()
    this.following.link?.onFailed()
    this.#deps.onFailure(this, error)
  }

  #failWaiters(error: number): void {
    this.writes.failAll(error)
    this.deletions.failAll(error)
  }
}
