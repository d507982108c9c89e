/**
 * DeleteRecords (KIP-107) on one replica. The log start offset advances, is made durable and is
 * sent to the followers. The request completes when all in-sync replicas have reached it.
 *
 * Invariant: a log start offset is reported and counted only once it is durable, so neither a crash
 * nor a leader change brings back records whose deletion was acknowledged.
 */

import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import { StorageError } from '../base/errors.ts'
import { KAFKA_STORAGE_ERROR, REQUEST_TIMED_OUT } from '../base/wire/errors.ts'
import { AckWaiters } from './leader/delayed-produce.ts'
import type { ServingReplica } from './serving-replica.ts'

export class Deletions {
  readonly #replica: ServingReplica
  readonly #clock: Clock
  readonly #waiters = new AckWaiters()
  #isSaving = false

  constructor(replica: ServingReplica, clock: Clock) {
    this.#replica = replica
    this.#clock = clock
  }

  /** The lowest log start offset in the ISR (KIP-107). A follower returns its own. */
  get lowWatermark(): number {
    return (
      this.#replica.leader?.lowWatermark(this.#replica.log.savedLogStart) ??
      this.#replica.log.logStartOffset
    )
  }

  /** DeleteRecords (KIP-107). The caller ensures that `offset` is at most the high watermark. */
  deleteBefore(offset: number): void {
    assert(offset <= this.#replica.highWatermark, 'only committed records are deleted')
    this.#replica.log.advanceLogStart(offset)
    this.#replica.leader?.onWatermark()
    this.#replica.reads.wake()
  }

  /**
   * Called after `deleteBefore`. Resolves with 0 once every in-sync replica has durably
   * deleted the records and no former leader can serve them, so that neither a crash nor a leader
   * change brings them back. Otherwise resolves with an error code.
   */
  deleted(offset: number, timeoutMs: number): Promise<number> {
    // Offset 0 need not wait for followers, whose start offsets are unknown until they subscribe.
    const isDeleted = this.lowWatermark >= offset && this.#isFinal
    if (offset === 0 || isDeleted) return Promise.resolve(0)
    this.#save()
    this.#replica.onWaiting()
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs
    return new Promise((resolve) => {
      this.#waiters.add(offset - 1, deadlineMs, { onAck: (_slot, error) => resolve(error) }, 0)
    })
  }

  /**
   * True if deleted records can neither be read from a former leader nor reappear under a new
   * leader.
   */
  get #isFinal(): boolean {
    const isEnough =
      this.#replica.leader === undefined ||
      this.#replica.leader.isr.committed.length >= this.#replica.minIsr
    return isEnough && !this.#replica.watermarkDelay.mayBeRead
  }

  /** Applies the leader's log start offset on a follower. */
  onLeaderStart(offset: number): void {
    const { log } = this.#replica
    if (offset > log.logStartOffset && offset <= log.logEndOffset) log.advanceLogStart(offset)
    if (log.savedLogStart < Math.min(offset, log.logStartOffset)) this.#save()
  }

  /** Makes the log start offset durable. If that fails, the waiting requests fail too. */
  #save(): void {
    if (this.#isSaving) return
    this.#isSaving = true
    this.#replica.log.upkeep.saveLogStart().then(
      () => {
        this.#isSaving = false
        this.#replica.wake()
      },
      (error: unknown) => {
        this.#isSaving = false
        if (!(error instanceof StorageError)) throw error
        // The disk is full. Clients can retry once there is space.
        this.#waiters.failAll(KAFKA_STORAGE_ERROR)
      },
    )
  }

  /** Completes the requests whose records every in-sync replica has deleted. */
  release(): void {
    if (this.#waiters.size > 0 && this.#isFinal) this.#waiters.release(this.lowWatermark)
  }

  /** Times out delayed requests. Returns true if some still wait. */
  expire(monotonicMs: number): boolean {
    if (this.#replica.leader !== undefined) this.release()
    this.#waiters.expire(monotonicMs, REQUEST_TIMED_OUT)
    return this.#waiters.size > 0
  }

  failAll(error: number): void {
    this.#waiters.failAll(error)
  }
}
