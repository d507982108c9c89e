/**
 * Appends the batches of producers and coordinators to a leader's log, and keeps their requests
 * until they can be acknowledged (Kafka's purgatory).
 *
 * Invariants: an acks=all response is sent after the high watermark has passed its records, and an
 * acks=1 response after they are in the page cache and on any announced successor. A replica whose
 * storage has failed accepts no more writes.
 */

import { StorageError } from '../base/errors.ts'
import {
  baseSequenceAt,
  isTransactionalAt,
  lastOffsetDeltaAt,
  maxTimestampAt,
  producerEpochAt,
  producerIdAt,
  RECORDS_AT,
} from '../base/wire/batch/batch-layout.ts'
import type { SummaryRules } from '../base/wire/batch/batch-validation.ts'
import {
  DUPLICATE_SEQUENCE_NUMBER,
  KAFKA_STORAGE_ERROR,
  NOT_ENOUGH_REPLICAS,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  NOT_LEADER_OR_FOLLOWER,
  POLICY_VIOLATION,
  REQUEST_TIMED_OUT,
} from '../base/wire/errors.ts'
import type { AppendMark } from '../storage/log/state/append-times.ts'
import {
  type AppendContext,
  type AppendOutcome,
  rejectAppend,
} from '../storage/log/write/append-outcome.ts'
import { NO_HISTORY } from '../storage/log/write/appender.ts'
import type { FollowerRole } from './follower/follower-role.ts'
import { type AckWaiter, AckWaiters } from './leader/delayed-produce.ts'
import type { Handover } from './leader/handover.ts'
import type { Leader } from './leader/leader.ts'
import type { ProduceOptions, ReplicaDeps } from './role.ts'
import type { ServingReplica } from './serving-replica.ts'
import type { StorageWarnings } from './storage-warnings.ts'
import type { Traffic } from './traffic.ts'

interface OtherParts {
  readonly following: FollowerRole
  readonly handover: Handover
  readonly warnings: StorageWarnings
  readonly traffic: Traffic
}

/** Appends are synchronous and never nest, so all replicas reuse this object. */
const context: AppendContext = {
  leaderEpoch: -1,
  nowMs: 0,
  origin: 'client',
  allowsZstd: true,
  isAwaited: false,
  summary: undefined,
}

export class ReplicaWrites {
  /** While this is set, new batches of clients get POLICY_VIOLATION with it as the message. */
  whyFull: string | undefined = undefined
  readonly #replica: ServingReplica
  readonly #deps: ReplicaDeps
  readonly #parts: OtherParts
  /** The requests that wait for their records to be committed, and to be written. */
  readonly #replicated = new AckWaiters()
  readonly #written = new AckWaiters()
  /** The leader epoch in which a full disk was reported to the controller. */
  #fullInEpoch = -1

  constructor(replica: ServingReplica, deps: ReplicaDeps, parts: OtherParts) {
    this.#replica = replica
    this.#deps = deps
    this.#parts = parts
  }

  /** The error code with which a client's append would be rejected now, or 0. */
  appendError(acks: number): number {
    if (!this.#replica.lease.isLongExpired) return this.#replicaError(acks)
    // Another node may be the leader by now. An acks=all write is still safe, because a follower
    // stops acknowledging records from this leader as soon as it learns of a newer epoch.
    return acks !== -1 || this.#isStranded ? NOT_LEADER_OR_FOLLOWER : this.#replicaError(acks)
  }

  /** Whether this replica is not the leader, or has probably been replaced without knowing. */
  get isReplaced(): boolean {
    return this.appendError(-1) === NOT_LEADER_OR_FOLLOWER
  }

  #replicaError(acks: number): number {
    return this.#replica.tier.rejectsClients ? NOT_LEADER_OR_FOLLOWER : this.#leaderError(acks)
  }

  #leaderError(acks: number): number {
    if (this.#replica.leader === undefined) return NOT_LEADER_OR_FOLLOWER
    if (this.#replica.state === 'failed' || this.#replica.log.integrity.rejectsWrites)
      return KAFKA_STORAGE_ERROR
    if (this.#parts.handover.isPending()) return NOT_ENOUGH_REPLICAS
    if (acks === -1 && this.#replica.leader.isr.committed.length < this.#replica.minIsr) {
      return NOT_ENOUGH_REPLICAS
    }
    return 0
  }

  /**
   * Without a controller to shrink the ISR, a write cannot commit while a member is disconnected.
   */
  get #isStranded(): boolean {
    return this.#replica.leader?.isFollowed === false
  }

  get leadingSinceMs(): number | undefined {
    return this.#replica.leader?.sinceMs
  }

  get rules(): SummaryRules {
    return this.#replica.log.config
  }

  get waiting(): number {
    return this.#replicated.size + this.#written.size
  }

  append(
    source: Buffer,
    start: number,
    end: number,
    options: ProduceOptions,
    outcome: AppendOutcome,
  ): void {
    const error = this.appendError(options.acks) || this.#policyError(source, start, end)
    if (error !== 0) {
      rejectAppend(outcome, error)
      if (error === POLICY_VIOLATION) outcome.message = this.whyFull
      this.#parts.traffic.countRejection(error, source, start, end)
      return
    }
    context.nowMs = options.nowMs
    context.allowsZstd = options.allowsZstd
    context.origin = 'client'
    context.summary = options.summary
    this.#append(source, start, end, outcome)
    context.summary = undefined
  }

  /** The retry of a stored batch must succeed, or its producer would send the records again. */
  #policyError(source: Buffer, start: number, end: number): number {
    if (this.whyFull === undefined) return 0
    if (end - start < RECORDS_AT) return POLICY_VIOLATION
    const stored = this.#replica.log.producers.findDuplicate({
      producerId: producerIdAt(source, start),
      producerEpoch: producerEpochAt(source, start),
      baseSequence: baseSequenceAt(source, start),
      lastOffsetDelta: lastOffsetDeltaAt(source, start),
      maxTimestampMs: maxTimestampAt(source, start),
      isTransactional: isTransactionalAt(source, start),
    })
    return stored === undefined ? POLICY_VIOLATION : 0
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
    context.nowMs = this.#deps.clock.nowMs()
    context.allowsZstd = true
    context.origin = 'coordinator'
    this.#append(batch, 0, batch.length, outcome)
  }

  /**
   * Appends the batches of a backup with their offsets, under the conditions of an acks=all append.
   * Returns an error code. Throws CorruptionError for invalid batches.
   */
  appendRestored(batches: Buffer, appendTimes: readonly AppendMark[]): number {
    const { log, tier } = this.#replica
    const rejection = tier.restoring ? this.#leaderError(-1) : NOT_LEADER_OR_FOLLOWER
    if (rejection !== 0) return rejection
    try {
      log.appendAsFollower(batches, 0, batches.length, { ...NO_HISTORY, appendTimes })
      return 0
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (log.isFailed) this.#replica.onStorageFailed(error)
      return KAFKA_STORAGE_ERROR
    } finally {
      this.#replica.wake()
    }
  }

  #append(source: Buffer, start: number, end: number, outcome: AppendOutcome): void {
    context.leaderEpoch = this.#replica.leaderEpoch
    context.isAwaited = this.#replica.replicas.length > 1 || this.#replica.reads.waitingReaders > 0
    this.#replica.log.append(source, start, end, context, outcome)
    outcome.logStartOffset = this.#replica.tier.earliestOffset
    if (outcome.error !== 0) {
      this.#parts.traffic.countRejection(outcome.error, source, start, end)
      if (this.#replica.log.isFailed) {
        this.#replica.onStorageFailed(
          new StorageError('EIO', this.#replica.log.directory, { text: 'append to' }),
        )
      } else if (outcome.error === KAFKA_STORAGE_ERROR) {
        this.#onFull()
        this.#replica.wake()
      }
      return
    }
    if (outcome.isDuplicate) {
      this.#parts.traffic.countRejection(DUPLICATE_SEQUENCE_NUMBER, source, start, end)
      return
    }
    this.#parts.traffic.countAppend(source, start, outcome.recordCount, outcome.sizeBytes)
    this.#replica.wake()
  }

  awaitReplication(lastOffset: number, deadlineMs: number, waiter: AckWaiter, slot: number): void {
    this.#replicated.add(lastOffset, deadlineMs, waiter, slot)
    this.#replica.onWaiting()
    this.#replica.wake()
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
   * the page cache. During a planned handover, the request also waits for the successor.
   */
  awaitWrite(lastOffset: number, waiter: AckWaiter, slot: number): void {
    this.#written.add(lastOffset, Number.POSITIVE_INFINITY, waiter, slot)
    this.#replica.wake()
  }

  isReplicated(lastOffset: number): boolean {
    // Mutation test: ack-without-followers
    return lastOffset < this.#replica.highWatermark
  }

  /** Writes the batches of this turn, and completes the acks=1 requests. */
  write(): void {
    try {
      // Every other acknowledgement waits for an fsync, if the topic's flush policy allows holding.
      // Mutation test: hold-acks-one
      this.#replica.log.write(this.#written.size === 0)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (this.#replica.log.isFailed) {
        this.#replica.onStorageFailed(error)
        return
      }
      // The disk is full, and the batches gathered in this turn were removed from the log.
      this.#onFull()
      this.#written.failFrom(this.#replica.log.logEndOffset, KAFKA_STORAGE_ERROR)
      this.#replicated.failFrom(this.#replica.log.logEndOffset, KAFKA_STORAGE_ERROR)
      this.#parts.following.link?.onSetBack()
    }
    this.#releaseWritten()
  }

  #releaseWritten(): void {
    if (this.#written.size === 0) return
    const { log, leader, successors } = this.#replica
    this.#written.release(successors.limit(log.acceptedOffset, leader, this.#replica))
    if (this.#written.size > 0) this.#replica.onWaiting()
  }

  /** Asks the controller, once per epoch, to move leadership to a replica that may have space. */
  #onFull(): void {
    this.#parts.warnings.logShortage(this.#replica.log.work.shortage)
    if (this.#replica.leader === undefined || this.#replica.isr.length < 2) return
    if (this.#fullInEpoch === this.#replica.leaderEpoch) return
    this.#fullInEpoch = this.#replica.leaderEpoch
    void this.#deps.onImpairment(this.#replica, 'full')
  }

  isInTransaction(producerId: number, producerEpoch: number): boolean {
    return this.#replica.log.producers.inTransaction(producerId)?.epoch === producerEpoch
  }

  knowsSequence(producerId: number): boolean {
    return this.#replica.log.producers.knowsSequence(producerId)
  }

  lastMarkerOffset(producerId: number): number {
    return this.#replica.log.producers.get(producerId)?.lastMarkerOffset ?? -1
  }

  /** Completes the requests whose outcome is known. */
  release(leader: Leader): void {
    const { highWatermark, minIsr } = this.#replica
    if (this.#replicated.size > 0) this.#replicated.release(highWatermark)
    this.#releaseWritten()
    const isUnderMin = leader.isr.committed.length < minIsr
    // The records may still be replicated later, but that cannot be guaranteed.
    if (isUnderMin && !leader.isUnderMin) this.#replicated.failAll(NOT_ENOUGH_REPLICAS_AFTER_APPEND)
    leader.isUnderMin = isUnderMin
  }

  /** Times out delayed requests. Returns true if some still wait. */
  expire(monotonicMs: number): boolean {
    // The announcement of a successor may have lapsed.
    if (this.#written.size > 0) this.#replica.wake()
    const before = this.#replicated.size
    this.#replicated.expire(monotonicMs, REQUEST_TIMED_OUT)
    this.#deps.probe.producesExpired += before - this.#replicated.size
    // NOT_LEADER_OR_FOLLOWER makes clients refresh their metadata, whereas after REQUEST_TIMED_OUT
    // they would retry on this node.
    if (this.#replica.lease.isLongExpired && this.#isStranded) {
      this.#replicated.failTimed(NOT_LEADER_OR_FOLLOWER)
    }
    return this.#replicated.size > 0
  }

  failAll(error: number): void {
    this.#written.failAll(error)
    this.#replicated.failAll(error)
  }
}
