/**
 * Serves the consumers of a replica, in any role, and keeps their delayed fetches. Readers that
 * keep up are served from the in-memory tail, whose batches were validated on append. All others
 * read from the file, where batches are validated again, or from the tier.
 */
import { CorruptionError, StorageError } from '../base/errors.ts'
import {
  FENCED_LEADER_EPOCH,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_LEADER_EPOCH,
} from '../base/wire/errors.ts'
import type { ReadPlan } from '../storage/log/partition-log.ts'
import type { VerifyCrcs } from '../storage/log/read/reader.ts'
import type { Aborted } from '../storage/tier/format.ts'
import type { FollowerRole } from './follower/follower-role.ts'
import { endOfEpoch } from './leader/admission.ts'
import type { Handover } from './leader/handover.ts'
import { type ListedOffset, offsetForListing } from './list-offsets.ts'
import type { ReplicaDeps } from './role.ts'
import type { ServingReplica } from './serving-replica.ts'
import type { StorageWarnings } from './storage-warnings.ts'
import type { ReplicaWrites } from './writes.ts'

export interface DataWaiter {
  onData(): void
}

export type Isolation = 'uncommitted' | 'committed'

interface OtherParts {
  readonly following: FollowerRole
  readonly handover: Handover
  readonly warnings: StorageWarnings
  readonly writes: ReplicaWrites
}

/** Maximum time that ListOffsets waits for the leader's own fsync. */
const OWN_SYNC_LIMIT_MS = 1_000

export class ReplicaReads {
  readonly #replica: ServingReplica
  readonly #deps: ReplicaDeps
  readonly #parts: OtherParts
  /** Undefined while no fetch waits. */
  #readers: Set<DataWaiter> | undefined = undefined

  constructor(replica: ServingReplica, deps: ReplicaDeps, parts: OtherParts) {
    this.#replica = replica
    this.#deps = deps
    this.#parts = parts
  }

  checkReader(currentLeaderEpoch: number, mayFollow = false): number {
    if (this.#replica.state === 'closed') return NOT_LEADER_OR_FOLLOWER
    if (this.#replica.tier.rejectsConsumers) return NOT_LEADER_OR_FOLLOWER
    if (currentLeaderEpoch >= 0) {
      if (currentLeaderEpoch < this.#replica.leaderEpoch) return FENCED_LEADER_EPOCH
      if (currentLeaderEpoch > this.#replica.leaderEpoch) return UNKNOWN_LEADER_EPOCH
    }
    if (this.#replica.leader !== undefined) {
      // A new leader may already have acknowledged the deletion of records that are still here.
      return this.#replica.lease.isLongExpired && !this.#replica.leader.isr.isSole
        ? NOT_LEADER_OR_FOLLOWER
        : 0
    }
    // A follower that is refetching lacks some records that consumers have already seen.
    const { isWhole, shown } = this.#replica.watermark
    const isHealthy =
      this.#replica.state === 'following' && isWhole && shown <= this.#replica.log.acceptedOffset
    // A follower also needs a current subscription and lease. Otherwise it could serve records that
    // the leader deleted while this node was disconnected.
    const hasLeaderContact =
      this.#parts.following.link?.hasLeaderContact === true && this.#replica.lease.isHeld
    // Retention may have raised the start of an idle log, and the leader redirects consumers by it.
    if (mayFollow) this.#parts.following.report()
    return mayFollow && isHealthy && hasLeaderContact ? 0 : NOT_LEADER_OR_FOLLOWER
  }

  /**
   * A new leader's high watermark is reliable once it reaches its epoch's start offset (KIP-207).
   */
  get isWatermarkKnown(): boolean {
    return (
      this.#replica.leader === undefined ||
      this.#replica.highWatermark >= this.#replica.leader.startOffset
    )
  }

  /** Whether it is certain that no record past this log's end was ever committed. */
  get isSureOfEnd(): boolean {
    if (!this.#replica.lease.isHeld) return false
    return this.#replica.replicas.length === 1 || this.#parts.handover.isOver()
  }

  readLimit(isolation: Isolation): number {
    const { log, highWatermark } = this.#replica
    // Mutation test: read-uncommitted-tail
    return isolation === 'committed' ? log.lastStableOffset(highWatermark) : highWatermark
  }

  prefetch(offset: number, isolation: Isolation): Promise<void> | undefined {
    return this.#replica.log.reader.prefetch(offset, isolation === 'committed')
  }

  locate(fromOffset: number, upTo: number, plan: ReadPlan): void {
    const { log, tier } = this.#replica
    if (tier.serves(fromOffset)) tier.locate(fromOffset, plan)
    else if (!this.#locateInTail(fromOffset, upTo, plan)) log.reader.locate(fromOffset, upTo, plan)
  }

  #locateInTail(fromOffset: number, upTo: number, plan: ReadPlan): boolean {
    const { log } = this.#replica
    const tail = log.recent
    const limit = this.#tailLimit(fromOffset, upTo)
    if (fromOffset < log.logStartOffset || fromOffset >= limit) return false
    const firstBatchBytes = tail.bytesFrom(fromOffset, limit, 0)
    if (firstBatchBytes === 0) return false
    plan.reset(fromOffset)
    plan.isInTail = true
    plan.firstBatchBytes = firstBatchBytes
    plan.availableBytes = tail.bytesFrom(fromOffset, limit, Number.MAX_SAFE_INTEGER)
    return true
  }

  #tailLimit(fromOffset: number, upTo: number): number {
    const { acceptedOffset, integrity } = this.#replica.log
    return Math.min(upTo, acceptedOffset, integrity.readLimit(fromOffset))
  }

  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    const { log, tier } = this.#replica
    if (plan.isInTier) return tier.reader?.copy(plan, upTo, target, at, limitBytes) ?? 0
    if (plan.isInTail) {
      const tail = log.recent
      const bytes = tail.bytesFrom(
        plan.nextOffset,
        this.#tailLimit(plan.nextOffset, upTo),
        limitBytes,
      )
      if (bytes > 0 && bytes <= limitBytes) {
        plan.nextOffset = tail.copy(plan.nextOffset, bytes, target, at)
        return bytes
      }
      // The batch has been evicted from the tail since it was located.
      if (log.isClosed) return 0
      log.reader.locate(plan.nextOffset, upTo, plan)
      if (plan.error !== 0 || plan.firstBatchBytes > limitBytes) return 0
    }
    return log.reader.copy(plan, upTo, target, at, limitBytes)
  }

  wholeBytes(plan: ReadPlan, upTo: number, limitBytes: number): number {
    if (plan.isInTail || plan.isInTier) return 0
    return this.#replica.log.reader.wholeBytes(plan, upTo, limitBytes)
  }

  copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
    verify?: VerifyCrcs,
  ): Promise<number> {
    return this.#replica.log.reader.copyAsync(plan, upTo, target, at, limitBytes, verify)
  }

  abortedTransactions(fromOffset: number, toOffset: number, countMax?: number): readonly Aborted[] {
    const { log, tier } = this.#replica
    const reader = tier.serves(fromOffset) ? tier.reader : undefined
    return (
      reader?.abortedTransactions(fromOffset, toOffset) ??
      log.abortedRanges(fromOffset, toOffset, countMax)
    )
  }

  addDataWaiter(waiter: DataWaiter): void {
    this.#readers ??= new Set()
    this.#readers.add(waiter)
  }

  removeDataWaiter(waiter: DataWaiter): void {
    if (this.waitingReaders > 1) this.#readers!.delete(waiter)
    else if (this.#readers?.has(waiter)) this.#readers = undefined
  }

  get waitingReaders(): number {
    return this.#readers?.size ?? 0
  }

  endOffsetForEpoch(epoch: number) {
    const isOfLeader = this.#replica.leader !== undefined && epoch <= this.#replica.leaderEpoch
    return isOfLeader && epoch >= 0
      ? endOfEpoch(this.#replica.log, this.#replica.leaderEpoch, epoch)
      : this.#replica.log.endOffsetForEpoch(epoch)
  }

  /**
   * Chooses the preferred read replica (KIP-392): the most advanced in-sync replica in the
   * consumer's rack that has the offset. Returns -1 if the consumer should keep reading here.
   */
  preferredReplica(rack: string, fetchOffset: number): number {
    const { rackOf } = this.#deps
    const leader = this.#replica.leader
    if (leader === undefined || rack === '') return -1
    // Only the leader reads the tier.
    if (this.#replica.tier.serves(fetchOffset)) return -1
    const isNear = (nodeId: number) => rackOf(nodeId) === rack
    return isNear(this.#deps.nodeId) ? -1 : leader.furthestOf(isNear, fetchOffset)
  }

  /**
   * Called after a read has failed with KAFKA_STORAGE_ERROR, to log the cause. If the cause was
   * corruption, the log has already started the repair.
   */
  onCorruption(error: unknown): void {
    const known = error instanceof CorruptionError || error instanceof StorageError
    if (!known) throw error
    this.#parts.warnings.logReadError(error)
  }

  listOffset(timestampMs: number, isolation: Isolation, isLogEnd = false): Promise<ListedOffset> {
    const source = { replica: this.#replica, reads: this, ownCommit: () => this.#ownCommit() }
    return offsetForListing(source, timestampMs, isolation, isLogEnd)
  }

  /**
   * A leader that is the only in-sync replica acknowledges acks=1 before the fsync that commits the
   * records. Returns a promise for that commit, if there are such records.
   */
  #ownCommit(): Promise<void> | undefined {
    const { leader, minIsr, watermarkDelay, log, highWatermark } = this.#replica
    const isAlone = leader?.isr.committed.length === 1 && minIsr === 1
    if (!isAlone || watermarkDelay.isOn || log.logEndOffset <= highWatermark) return undefined
    return this.#parts.writes.committed(log.logEndOffset, OWN_SYNC_LIMIT_MS)
  }

  /** Wakes delayed fetches, because there is more to read or the replica's role has changed. */
  wake(): void {
    if (this.#readers === undefined) return
    // Iterate over a copy, because a callback may remove or re-add its reader.
    for (const reader of [...this.#readers]) reader.onData()
  }
}
