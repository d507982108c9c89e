/**
 * The write side of a leader replica. Appends batches to the log and to the in-memory tail that
 * feeds followers, and completes requests once their records are written or replicated.
 */
import { assert } from '../../base/assert.ts'
import { StorageError } from '../../base/errors.ts'
import type { Flushable } from '../../base/turn.ts'
import {
  type AppendContext,
  type AppendOutcome,
  rejectAppend,
} from '../../log/write/append-outcome.ts'
import { attributesAt, CODEC_MASK } from '../../wire/batch/batch-layout.ts'
import { DUPLICATE_SEQUENCE_NUMBER, KAFKA_STORAGE_ERROR } from '../../wire/errors.ts'
import { ReadableReplica, type ReplicaIdentity } from '../readable.ts'
import type { ProduceOptions, ReplicaDeps } from '../role.ts'
import { type AckWaiter, AckWaiters } from './delayed-produce.ts'

export abstract class WritableReplica extends ReadableReplica implements Flushable {
  queued = false
  abstract readonly leaderEpoch: number
  abstract readonly replicas: readonly number[]
  protected readonly replicated = new AckWaiters()
  protected readonly written = new AckWaiters()
  readonly #deps: Pick<ReplicaDeps, 'clock' | 'turn'>
  readonly #context: AppendContext

  constructor(identity: ReplicaIdentity, deps: Pick<ReplicaDeps, 'clock' | 'turn'>) {
    super(identity)
    this.#deps = deps
    this.#context = { leaderEpoch: -1, nowMs: 0, origin: 'client', allowsZstd: true }
  }

  /** The error code with which a client's append would be rejected now, or 0. */
  abstract appendError(acks: number): number

  /** Like `appendError`, for an append by one of this node's coordinators. */
  protected abstract coordinatorAppendError(): number

  abstract flush(): void

  /** Called when a write fails on a full disk. The log remains usable. */
  protected abstract onFull(): void

  /** Called when the disk fails, which leaves the state of the written data unknown. */
  abstract onStorageFailed(error: unknown): void

  /** Called when a request with a deadline starts waiting for replication. */
  protected abstract onWaiting(): void

  /** Schedules `flush` for the end of this turn. */
  protected wake(): void {
    if (!this.queued) this.#deps.turn.stores(this)
  }

  get waitingProduces(): number {
    return this.replicated.size + this.written.size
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
    const error = this.coordinatorAppendError()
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
        this.onFull()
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
    this.replicated.add(lastOffset, deadlineMs, waiter, slot)
    this.onWaiting()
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
    this.written.add(lastOffset, Number.POSITIVE_INFINITY, waiter, slot)
    this.wake()
  }
}
