/**
 * One replica of a partition on this node: its log, its state (`ReplicaState` in role.ts), how far
 * it is committed, and the requests that wait for that. All calls are synchronous, apart from those
 * that cut the log; the disk's sync is the only other thing that takes time.
 *
 * Invariants: the high watermark never passes the position of an in-sync replica, and goes back
 * only when an unclean election has made the log shorter; an answer to acks=all leaves after the
 * watermark has passed its records, an answer to acks=1 after they are in the page cache; a replica
 * whose storage failed takes no write again.
 */
import { assert } from '../base/assert.ts'
import { CorruptionError, StorageError } from '../base/errors.ts'
import type { DamagedRange, PartitionLog } from '../log/partition-log.ts'
import { copyRange, noCopy, type RangeCopy } from '../log/repair/range-copy.ts'
import {
  FENCED_LEADER_EPOCH,
  KAFKA_STORAGE_ERROR,
  NOT_ENOUGH_REPLICAS,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  NOT_LEADER_OR_FOLLOWER,
  REQUEST_TIMED_OUT,
  UNKNOWN_LEADER_EPOCH,
} from '../wire/errors.ts'
import { type Admission, type Admitting, admit, checkEpochs, endOfEpoch } from './admission.ts'
import { Deletions } from './deletions.ts'
import { FollowerRole } from './follower.ts'
import { FORGOTTEN_AFTER_MS, Hold } from './former-leaders.ts'
import { Impairment } from './impairment.ts'
import { Leader, type Led } from './leader.ts'
import { offsetForListing } from './list-offsets.ts'
import { type EndOwner, LogEnd } from './log-end.ts'
import type { Subscribe } from './messages.ts'
import type { Isolation } from './readable.ts'
import type { Feed, RemoteReplica } from './remote-replica.ts'
import { type RangeRequest, Repair, type RepairOwner } from './repair.ts'
import {
  type FollowLink,
  type Leadership,
  NOBODY,
  type PartitionParts,
  type ReplicaState,
} from './role.ts'
import { SyncLoop, type SyncOwner } from './sync-loop.ts'
import { LogTail } from './tail.ts'
import { Watermark } from './watermark.ts'
import { WritableReplica } from './writable.ts'
import { type Yielder, Yielding } from './yielding.ts'

/** Out of sync no writer waits for this replica, but those of others wait behind a large sync. */
const CATCH_UP_SYNC_BYTES = 200_000

export class Partition
  extends WritableReplica
  implements SyncOwner, EndOwner, Led, Yielder, RepairOwner
{
  minInsyncReplicas: number
  override readonly tail: LogTail
  readonly #syncs: SyncLoop
  readonly #nodeId: number
  readonly #parts: PartitionParts
  readonly #deletions: Deletions
  readonly #impairment: Impairment
  /** While it is being cut, a role that the image gives waits. */
  readonly end: LogEnd
  readonly watermark: Watermark
  #leadership: Leadership = NOBODY
  /** The term in which this replica leads. */
  #leader: Leader | undefined
  readonly #following = new FollowerRole()
  /** The watermark waits for former leaders that may still answer readers. */
  readonly hold: Hold
  readonly #yielding: Yielding
  readonly #repair: Repair
  skippable: readonly DamagedRange[] = []
  #failure: unknown
  #isClosed = false

  constructor(options: {
    topic: string
    topicId: string
    index: number
    log: PartitionLog
    nodeId: number
    /** From the checkpoint of the last run; 0 when there is none. */
    highWatermark: number
    minInsyncReplicas: number
    parts: PartitionParts
  }) {
    super(options, options.parts)
    assert(options.minInsyncReplicas >= 1, 'the leader counts itself')
    this.minInsyncReplicas = options.minInsyncReplicas
    this.#nodeId = options.nodeId
    this.#parts = options.parts
    const { logStartOffset, logEndOffset } = options.log
    this.watermark = new Watermark(
      Math.min(Math.max(options.highWatermark, logStartOffset), logEndOffset),
    )
    this.#yielding = new Yielding(this)
    this.#impairment = new Impairment(options, options.parts)
    this.end = new LogEnd(this, this.#impairment, options.parts)
    this.hold = new Hold(options.nodeId, options.parts)
    this.#syncs = new SyncLoop(this, options.parts.turn)
    this.#deletions = new Deletions(options.log, () => {
      this.wake()
    })
    this.tail = new LogTail(options.parts.tails)
    this.#repair = new Repair(this, options.nodeId, options.parts)
    options.log.onCorruption(() => this.#repair.start())
    this.#impairment.isEndUncertain = options.log.cutBytes > 0
    this.#impairment.isFrontLost = options.log.isFrontLost
  }

  get state(): ReplicaState {
    if (this.#isClosed) return 'closed'
    if (this.#failure !== undefined) return 'failed'
    if (this.end.isChanging) return 'truncating'
    return this.#leader === undefined ? 'following' : 'leading'
  }

  /** It has the lead, though it may have failed since. */
  get isLeader(): boolean {
    return this.#leader !== undefined
  }

  /** Why its storage takes nothing more; undefined while it does. */
  get failure(): unknown {
    return this.#failure
  }

  /** Some of its records can't be read. */
  get isDamaged(): boolean {
    return this.#impairment.damagedFrom !== undefined || this.log.needsRepair
  }

  /** As a follower it has to have records from its leader again. */
  get isToBeMended(): boolean {
    return !this.#impairment.isNone
  }

  /** As a follower it waits for room: see objection.ts. */
  get isWithoutRoom(): boolean {
    return this.end.isWithoutRoom
  }

  get leaderId(): number {
    return this.#leadership.leaderId
  }

  get leaderEpoch(): number {
    return this.#leadership.leaderEpoch
  }

  /** As of the last image that named this replica. */
  get partitionEpoch(): number {
    return this.#leadership.partitionEpoch
  }

  get replicas(): readonly number[] {
    return this.#leadership.replicas
  }

  /** A leader learns of changes before the image has them. */
  get isr(): readonly number[] {
    return this.#leader?.isr.committed ?? this.#leadership.isr
  }

  get leader(): Leader | undefined {
    return this.#leader
  }

  get highWatermark(): number {
    return this.watermark.shown
  }

  /** Below the watermark, and below what is not decided of open transactions. */
  get lastStableOffset(): number {
    return this.log.lastStableOffset(this.highWatermark)
  }

  /** The metadata image names a leader or replicas. Older than what is known is ignored. */
  lead(next: Leadership): void {
    const known = this.#leadership
    if (this.state === 'closed' || next.leaderEpoch < known.leaderEpoch) return
    const isNewEpoch = next.leaderEpoch > known.leaderEpoch
    if (!isNewEpoch && next.partitionEpoch <= known.partitionEpoch) return
    this.#leadership = next
    if (known === NOBODY) this.hold.begin(next)
    else if (isNewEpoch) this.hold.note(known.leaderId, known.leaderEpoch, next.leaderEpoch)
    if (isNewEpoch) this.#following.forgetWatermark()
    const isIn = (isr: readonly number[]) => isr.includes(this.#nodeId)
    if (isIn(next.isr) && !isIn(known.isr)) this.watermark.join(this.log.writtenOffset)
    if (isNewEpoch) this.#changeRole()
    else if (this.#leader !== undefined) {
      const { replicas, isr, partitionEpoch } = next
      this.#leader.update(replicas, isr, partitionEpoch, NOT_LEADER_OR_FOLLOWER)
      this.#parts.onRole(this, this.leaderEpoch)
    } else this.#parts.onRole(this, -1)
    if (this.#impairment.damagedFrom !== undefined) this.#onDamage()
    this.#repair.start()
  }

  #changeRole(): void {
    const before = this.#leader
    this.#leader = undefined
    this.tail.clear()
    before?.end(NOT_LEADER_OR_FOLLOWER)
    // While the log is being cut its end is not certain: the role begins after that.
    if (this.#leadership.leaderId === this.#nodeId && !this.end.isChanging) this.#startLeading()
    if (before !== undefined && this.leaderId !== this.#nodeId) {
      this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    }
    this.#parts.onRole(this, before?.epoch ?? -1)
    this.wakeReaders()
  }

  #startLeading(): void {
    const { leaderEpoch, replicas, isr, partitionEpoch } = this.#leadership
    this.end.trust()
    assert(this.#leader === undefined, 'a term begins after the one before')
    assert(!this.end.isChanging, 'a leader knows where its log ends')
    // What is committed and not here any more was lost on purpose, or with damage.
    this.watermark.lead(this.log.logEndOffset)
    const isUnfit = this.log.latestEpoch > leaderEpoch
    if (isUnfit) this.#impairment.note(this.log.endOffsetForEpoch(leaderEpoch).endOffset)
    const term = {
      nodeId: this.#nodeId,
      epoch: leaderEpoch,
      startOffset: this.log.logEndOffset,
      replicas,
      isr,
      partitionEpoch,
      isUnfit,
    }
    this.#leader = new Leader(term, this, this.#parts)
    if (this.#parts.hasCrashed === true) {
      this.#yielding.onLeadingAfterCrash(this.#leadership, this.minIsr, this.#parts.clock)
    }
    this.wake()
    if (this.hold.check()) this.#parts.onWatch(this)
    // The controller may not know, since it has elected this replica.
    if (this.#failure !== undefined) this.#parts.onFailure(this, this.#failure)
  }

  /** Every replica has what is committed. */
  get areAllInSync(): boolean {
    const { isr } = this
    return this.#leadership.replicas.every((nodeId) => isr.includes(nodeId))
  }

  /**
   * A new leader has the watermark of its predecessor once it has passed its epoch's start
   * (KIP-207).
   */
  get isWatermarkKnown(): boolean {
    return this.#leader === undefined || this.highWatermark >= this.#leader.startOffset
  }

  isInSync(nodeId: number): boolean {
    return this.#leader?.isr.counts(nodeId) === true
  }

  /** No other node can have taken over without this node's knowledge. */
  get holdsLease(): boolean {
    const { leaseUntilMs, clock } = this.#parts
    if (leaseUntilMs === undefined || this.#leadership.replicas.length === 1) return true
    return clock.monotonicMs() < leaseUntilMs()
  }

  /** Whatever lies behind the end of this log was never committed. */
  get isSureOfEnd(): boolean {
    if (!this.holdsLease) return false
    return this.#leadership.replicas.length === 1 || this.#yielding.isOver(this.#parts.clock)
  }

  /** May this follower go on from the end of its log? */
  admit(followerId: number, subscribe: Subscribe): Admission {
    // Others must not cut their logs for one with damaged epochs.
    const canServe = this.state !== 'failed' && this.#leader?.isUnfit === false
    if (subscribe.leaderEpoch === this.leaderEpoch) {
      this.#yielding.onShown(followerId)
      if (this.hold.forget(followerId)) this.wake()
    }
    const admission = admit({ ...this.#roleAs(), canServe }, followerId, subscribe)
    const hasParted = admission.kind === 'diverged' || admission.kind === 'refused'
    const isFollower = hasParted && canServe && this.#leader?.remote(followerId) !== undefined
    if (!isFollower || subscribe.leaderEpoch !== this.leaderEpoch) return admission
    return this.#yielding.mustWait(followerId, subscribe) ? { kind: 'later' } : admission
  }

  yieldTo(nodeId: number): Promise<boolean> {
    return this.#parts.onYield(this, nodeId)
  }

  onYieldRefused(): void {
    this.#parts.onRole(this, this.leaderEpoch)
  }

  #roleAs(): Pick<Admitting, 'log' | 'leader' | 'leaderEpoch' | 'isLeading'> {
    const isLeading = this.leaderId === this.#nodeId
    return { log: this.log, leader: this.#leader, leaderEpoch: this.leaderEpoch, isLeading }
  }

  attach(remote: RemoteReplica, feed: Feed, subscribe: Subscribe, brokerEpoch: number): void {
    assert(this.#leader !== undefined, 'only a leader has followers')
    assert(this.#leader.remote(remote.nodeId) === remote, 'a follower is a replica')
    this.#leader.attach(remote, feed, subscribe, brokerEpoch)
  }

  detach(remote: RemoteReplica, feed: Feed, isFailed: boolean): void {
    this.#leader?.detach(remote, feed, isFailed)
  }

  onReplicaPosition(remote: RemoteReplica, position: number, logStartOffset: number): void {
    this.#leader?.onPosition(remote, position, logStartOffset)
  }

  onIsrOrPosition(): void {
    this.wake()
  }

  onWatch(): void {
    this.#parts.onWatch(this)
  }

  /** Members that lag leave the ISR, others join it. True while that may still happen. */
  watch(nowMs: number): boolean {
    const leader = this.#leader
    if (leader === undefined) return false
    const wasHeldBack = this.hold.isOn
    const isHeldBack = this.hold.check()
    if (wasHeldBack && !isHeldBack) this.wake()
    return leader.watch(nowMs) || isHeldBack
  }

  /** 0, or the error with which an append of a client would end now. */
  override refusal(acks: number): number {
    const refusal = this.#refusal(acks)
    if (refusal !== 0 || !this.#isForgotten) return refusal
    // With acks=all followers have to agree, which would know of a later epoch; if there are any.
    return acks !== -1 || this.#isDeserted ? NOT_LEADER_OR_FOLLOWER : 0
  }

  protected override refusalOfCoordinator(): number {
    // Not `refusal`: a coordinator that gets NOT_LEADER_OR_FOLLOWER ends, and this one may go on.
    return this.#refusal(-1)
  }

  #refusal(acks: number): number {
    if (this.#leader === undefined) return NOT_LEADER_OR_FOLLOWER
    if (this.state === 'failed' || this.#leader.isUnfit) return KAFKA_STORAGE_ERROR
    if (this.#yielding.holdsWrites(this.#parts.clock)) return NOT_ENOUGH_REPLICAS
    if (acks === -1 && this.#leader.isr.committed.length < this.minIsr) {
      this.#parts.probe.rejectedNotEnoughReplicas++
      return NOT_ENOUGH_REPLICAS
    }
    return 0
  }

  /** This node was away for so long (stopped, or cut off) that others lead by now. */
  get #isForgotten(): boolean {
    const { leaseUntilMs, clock } = this.#parts
    if (leaseUntilMs === undefined || this.#leadership.replicas.length === 1) return false
    return clock.monotonicMs() > leaseUntilMs() + FORGOTTEN_AFTER_MS
  }

  /**
   * None of the followers for which it would wait has a stream. Alone in its ISR it goes on, since
   * no other replica is elected then.
   */
  get #isDeserted(): boolean {
    return this.#leader !== undefined && this.isr.length > 1 && !this.#leader.isFollowed
  }

  /** A partition with fewer replicas than the setting asks for has what it can (KIP-966). */
  get minIsr(): number {
    return Math.min(this.minInsyncReplicas, this.#leadership.replicas.length)
  }

  isReplicated(lastOffset: number): boolean {
    return lastOffset < this.highWatermark
  }

  /** The end of the turn: one write, one sync under way, the watermark, the answers. */
  flush(): void {
    const { state } = this
    if (state === 'closed') this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    if (state === 'failed') this.#failWaiters(KAFKA_STORAGE_ERROR)
    if (state === 'closed' || state === 'failed') return
    this.#write()
    if (this.state === 'failed') return
    if (this.written.size > 0) this.written.release(this.log.writtenOffset)
    const isBehind = this.#following.isBehind(this.log.writtenOffset)
    if (!isBehind || this.log.unsyncedBytes >= CATCH_UP_SYNC_BYTES) this.#syncs.start()
    if (this.#leader !== undefined) this.#advance(this.#leader)
    else this.#follow()
    this.log.forgetDecidedTransactions(this.highWatermark)
  }

  #write(): void {
    try {
      this.log.write()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (this.log.isFailed) {
        this.#fail(error)
        return
      }
      // The disk is full: what was gathered in this turn is gone from the log again.
      this.tail.clear()
      this.onFull()
      this.written.failFrom(this.log.logEndOffset, KAFKA_STORAGE_ERROR)
      this.replicated.failFrom(this.log.logEndOffset, KAFKA_STORAGE_ERROR)
      this.#following.link?.onSetBack()
    }
  }

  /** Others may have room: once an epoch the controller is asked to let them lead. */
  protected override onFull(): void {
    this.#impairment.sayFull(this.log.shortage)
    if (this.#leader === undefined || this.isr.length < 2) return
    if (!this.#impairment.isFullNews(this.leaderEpoch)) return
    void this.#parts.onImpairment(this, 'full')
  }

  onStorageFailed(error: unknown): void {
    this.#fail(error)
  }

  protected override onWaiting(): void {
    this.#parts.onWaiting(this)
  }

  /** Where this replica stands, as far as its topic's durability asks. */
  get position(): number {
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
      assert(next <= this.position, 'what is committed is safe here too')
      this.watermark.raise(next)
      leader.onWatermark()
      this.wakeReaders()
    }
    const isUnderMin = leader.isr.committed.length < minIsr
    if (isUnderMin !== leader.isUnderMin) {
      leader.isUnderMin = isUnderMin
      this.replicated.release(this.highWatermark)
      // They may well be replicated later, but that is not certain.
      if (isUnderMin) this.replicated.failAll(NOT_ENOUGH_REPLICAS_AFTER_APPEND)
    }
    if (this.replicated.size > 0) this.replicated.release(this.highWatermark)
    this.#releaseDeletions()
  }

  #releaseDeletions(): void {
    if (this.#deletions.waiting === 0 || !this.#isDeletionSure) return
    this.#deletions.release(this.lowWatermark)
  }

  /** Deleted records can't be read at a former leader, nor come back with another one. */
  get #isDeletionSure(): boolean {
    const isEnough = this.#leader === undefined || this.#leader.isr.committed.length >= this.minIsr
    return isEnough && !this.hold.mayBeRead
  }

  /** As a follower. */
  #follow(): void {
    // While the log is cut, what goes counts no more.
    const isCut = this.state === 'truncating'
    const next = isCut ? 0 : this.#following.watermark(this.log.writtenOffset)
    if (this.watermark.raise(next)) this.wakeReaders()
    this.#following.tell(this.position, this.log.savedLogStart)
  }

  /** The fetcher that brings this replica what its leader has. */
  follow(link: FollowLink): void {
    assert(this.#leader === undefined, 'a leader follows nobody')
    this.#following.begin(link, this.position, this.log.savedLogStart)
  }

  unfollow(link: FollowLink): void {
    this.#following.end(link)
    this.wake() // it may have left a sync for later
  }

  /** The leader's batches in source[start, end). Throws CorruptionError, StorageError. */
  appendFetched(source: Buffer, start: number, end: number): void {
    assert(this.state === 'following', 'only a follower takes batches as they are')
    const before = this.log.logEndOffset
    checkEpochs(source, start, end, this.leaderEpoch, this.log.directory)
    try {
      this.log.appendAsFollower(source, start, end)
    } finally {
      if (this.log.isFailed) this.#fail(this.log.failure)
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

  reportDropping(): Promise<boolean> {
    return this.#parts.onImpairment(this, 'dropping')
  }

  objectToLeader(): Promise<boolean> {
    return this.#parts.onLeaderLacks(this)
  }

  onEndChanged(): void {
    this.watermark.raise(this.log.logStartOffset)
    if (this.#leader === undefined && this.leaderId === this.#nodeId) {
      this.#startLeading()
      this.#parts.onRole(this, -1)
    } else this.#following.link?.onCut()
  }

  /** Answers produces whose time is up. True while some still wait. */
  expire(monotonicMs: number): boolean {
    const before = this.replicated.size
    this.replicated.expire(monotonicMs, REQUEST_TIMED_OUT)
    this.#parts.probe.producesExpired += before - this.replicated.size
    // Clients look for the leader anew; they would ask the same node again when their time is up.
    if (this.#isForgotten && this.#isDeserted) this.replicated.failTimed(NOT_LEADER_OR_FOLLOWER)
    if (this.#leader !== undefined) this.#releaseDeletions()
    this.#deletions.expire(monotonicMs, REQUEST_TIMED_OUT)
    return this.replicated.size > 0 || this.#deletions.waiting > 0
  }

  checkReader(currentLeaderEpoch: number, mayFollow = false): number {
    if (this.state === 'closed') return NOT_LEADER_OR_FOLLOWER
    if (currentLeaderEpoch >= 0) {
      if (currentLeaderEpoch < this.leaderEpoch) return FENCED_LEADER_EPOCH
      if (currentLeaderEpoch > this.leaderEpoch) return UNKNOWN_LEADER_EPOCH
    }
    if (this.#leader !== undefined) {
      // A successor may have deleted what is still here, and its answer has waited until now.
      return this.#isForgotten && !this.#leader.isr.isSole ? NOT_LEADER_OR_FOLLOWER : 0
    }
    // While it fetches records again, not all that readers have seen is here.
    const { isWhole, shown } = this.watermark
    const isWell = this.state === 'following' && isWhole && shown <= this.log.writtenOffset
    // Nor may it serve what its leader has deleted while this node was away.
    const isHeard = this.#following.link?.isHeard === true && this.holdsLease
    return mayFollow && isWell && isHeard ? 0 : NOT_LEADER_OR_FOLLOWER
  }

  readLimit(isolation: Isolation): number {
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
   * KIP-392: the replica in the reader's rack that is in sync, has the offset, and is furthest of
   * those; -1 when the reader should stay here.
   */
  preferredReplica(rack: string, fetchOffset: number): number {
    const { rackOf } = this.#parts
    const leader = this.#leader
    if (leader === undefined || rackOf === undefined || rack === '') return -1
    const isNear = (nodeId: number) => rackOf(nodeId) === rack
    return isNear(this.#nodeId) ? -1 : leader.furthestOf(isNear, fetchOffset)
  }

  /** Every replica that counts has deleted what is below (KIP-107); a follower knows its own. */
  get lowWatermark(): number {
    return this.#leader?.lowWatermark(this.log.savedLogStart) ?? this.logStartOffset
  }

  /** KIP-107. Below the watermark only; the caller has checked. */
  deleteRecordsBefore(offset: number): void {
    assert(offset <= this.highWatermark, 'only committed records are deleted')
    this.log.advanceLogStart(offset)
    this.#leader?.onWatermark()
  }

  /**
   * After `deleteRecordsBefore`: resolves with 0 when no in-sync replica has the records any more,
   * durably, so that neither a crash nor a change of leaders brings them back, and no leader of
   * before gives them to readers; or with why that is not known.
   */
  deleted(offset: number, timeoutMs: number): Promise<number> {
    // The start of a follower's log is not known before it has subscribed; offset 0 needs none.
    const isDeleted = this.lowWatermark >= offset && this.#isDeletionSure
    if (offset === 0 || isDeleted) return Promise.resolve(0)
    this.#deletions.save()
    const deleted = this.#deletions.wait(offset, this.#parts.clock.monotonicMs() + timeoutMs)
    this.onWaiting()
    return deleted
  }

  /**
   * A reader could not be served and got KAFKA_STORAGE_ERROR. If the cause was corruption, the log
   * has already started the repair.
   */
  onCorruption(error: unknown): void {
    const known = error instanceof CorruptionError || error instanceof StorageError
    if (!known) throw error
    this.#impairment.sayDamaged(error)
  }

  /** For another replica that repairs its log. */
  async copyRange({ fromOffset, toOffset, isVerifyOnly }: RangeRequest): Promise<RangeCopy> {
    if (this.state !== 'leading' && this.state !== 'following') return noCopy('UNAVAILABLE')
    const copy = await copyRange(this.log, fromOffset, toOffset)
    return isVerifyOnly ? noCopy(copy.state, copy.nextOffset) : copy
  }

  /** Sets the ranges that may be dropped if no replica has an intact copy. */
  allowSkipping(ranges: readonly DamagedRange[]): void {
    this.skippable = ranges
    if (ranges.length > 0) this.#repair.start()
  }

  handOver(): void {
    void this.#parts.onImpairment(this, 'damaged')
  }

  refetchFrom(offset: number): void {
    const isNews = this.#impairment.damagedFrom === undefined
    this.#impairment.note(offset)
    if (isNews) this.#onDamage()
  }

  onRepaired(): void {
    this.wake()
    this.wakeReaders()
  }

  checkLeader(fromOffset: number) {
    return this.#repair.checkLeader(fromOffset)
  }

  /** A leader asks for a successor; a follower leaves the ISR, and fetches the records again. */
  #onDamage(): void {
    if (this.state === 'closed' || this.state === 'failed') return
    if (this.#leader === undefined) this.#following.link?.onDamage()
    else if (this.isr.length > 1) this.handOver()
  }

  /** Ends all requests that wait, and takes none. The owner closes the log. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#repair.stop()
    this.log.onCorruption(undefined)
    this.#syncs.close()
    this.tail.clear()
    const leader = this.#leader
    this.#leader = undefined
    leader?.end(NOT_LEADER_OR_FOLLOWER)
    this.#following.end(this.#following.link)
    this.#failWaiters(NOT_LEADER_OR_FOLLOWER)
    this.wakeReaders()
  }

  #fail(error: unknown): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.tail.clear()
    this.#parts.probe.failedReplicas++
    this.#parts.logger.error('A replica is out of service: its storage failed.', {
      topic: this.topic,
      partition: this.index,
      error: error instanceof Error ? error.message : String(error),
    })
    this.#failWaiters(KAFKA_STORAGE_ERROR)
    this.wakeReaders()
    this.#following.link?.onFailed()
    this.#parts.onFailure(this, error)
  }

  #failWaiters(error: number): void {
    this.written.failAll(error)
    this.replicated.failAll(error)
    this.#deletions.failAll(error)
  }
}
