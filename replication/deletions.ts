/**
 * DeleteRecords (KIP-107) on one replica. The log start offset advances, is made durable and is
 * sent to the followers. The request completes when all in-sync replicas have reached it.
 *
 * Invariant: a log start offset is reported and counted only once it is durable, so neither a crash
 * nor a leader change brings back records whose deletion was acknowledged.
 */
import { assert } from '../base/assert.ts'
import { StorageError } from '../base/errors.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { KAFKA_STORAGE_ERROR } from '../wire/errors.ts'
import { AckWaiters } from './leader/delayed-produce.ts'

export class Deletions {
  readonly #log: PartitionLog
  readonly #onSaved: () => void
  readonly #waiters = new AckWaiters()
  #isSaving = false

  /** `onSaved` is called when a new log start offset is durable. */
  constructor(log: PartitionLog, onSaved: () => void) {
    this.#log = log
    this.#onSaved = onSaved
  }

  get waiting(): number {
    return this.#waiters.size
  }

  /** Applies the leader's log start offset on a follower. */
  onLeaderStart(offset: number): void {
    const log = this.#log
    if (offset > log.logStartOffset && offset <= log.logEndOffset) log.advanceLogStart(offset)
    if (log.savedLogStart < Math.min(offset, log.logStartOffset)) this.save()
  }

  /** Makes the log start offset durable. If that fails, the waiting requests fail too. */
  save(): void {
    if (this.#isSaving) return
    this.#isSaving = true
    this.#log.upkeep.saveLogStart().then(
      () => {
        this.#isSaving = false
        this.#onSaved()
      },
      (error: unknown) => {
        this.#isSaving = false
        if (!(error instanceof StorageError)) throw error
        // The disk is full. Clients can retry once there is space.
        this.#waiters.failAll(KAFKA_STORAGE_ERROR)
      },
    )
  }

  /** Resolves with 0 when the low watermark reaches `offset`, or with an error code. */
  wait(offset: number, deadlineMs: number): Promise<number> {
    assert(offset > 0, 'the offset is positive')
    return new Promise((resolve) => {
      this.#waiters.add(offset - 1, deadlineMs, { onAck: (_slot, error) => resolve(error) }, 0)
    })
  }

  /** Completes the requests whose records every in-sync replica has deleted. */
  release(lowWatermark: number): void {
    if (this.#waiters.size > 0) this.#waiters.release(lowWatermark)
  }

  expire(monotonicMs: number, error: number): void {
    this.#waiters.expire(monotonicMs, error)
  }

  failAll(error: number): void {
    this.#waiters.failAll(error)
  }
}
