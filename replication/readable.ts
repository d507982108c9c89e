/**
 * The read side of a replica, in any role: reads, delayed fetches and traffic counters. Readers
 * that keep up are served from the in-memory tail, whose batches were validated on append. All
 * others read from the file, where batches are validated again.
 */

import type { PartitionLog, ReadPlan } from '../log/partition-log.ts'
import { RECORDS_AT, recordCountAt } from '../wire/batch/batch-layout.ts'
import { LogTail, type TailMemory } from './leader/tail.ts'
import type { Replica } from './role.ts'

export interface DataWaiter {
  onData(): void
}

export type Isolation = 'uncommitted' | 'committed'

type ReplicaIdentity = Pick<Replica, 'topic' | 'topicId' | 'index' | 'log'>

export class ReadableReplica {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly log: PartitionLog
  /** A cache of the latest batches appended as the leader, for followers and delayed fetches. */
  readonly tail: LogTail
  recordsIn = 0
  bytesIn = 0
  recordsOut = 0
  bytesOut = 0
  /** Batch counts, indexed by the codec ID in the batch attributes. */
  readonly batchesIn: number[] = [0, 0, 0, 0, 0]
  /** Rejected records by error code. DUPLICATE_SEQUENCE_NUMBER counts harmless duplicates. */
  rejections: Map<number, number> | undefined = undefined
  readonly #readers = new Set<DataWaiter>()
  /** The log's count of segment replacements when the cache was last checked. */
  #compactions = 0

  constructor({ topic, topicId, index, log }: ReplicaIdentity, tails: TailMemory) {
    this.tail = new LogTail(tails)
    this.topic = topic
    this.topicId = topicId
    this.index = index
    this.log = log
  }

  get logStartOffset(): number {
    return this.log.logStartOffset
  }

  get logEndOffset(): number {
    return this.log.logEndOffset
  }

  get waitingReaders(): number {
    return this.#readers.size
  }

  locate(fromOffset: number, upTo: number, plan: ReadPlan): void {
    if (!this.#locateInTail(fromOffset, upTo, plan)) this.log.reader.locate(fromOffset, upTo, plan)
  }

  #locateInTail(fromOffset: number, upTo: number, plan: ReadPlan): boolean {
    const { log } = this
    const tail = this.#currentTail()
    const limit = Math.min(upTo, log.writtenOffset)
    if (fromOffset < log.logStartOffset || fromOffset >= limit) return false
    const firstBatchBytes = tail.bytesFrom(fromOffset, limit, 0)
    if (firstBatchBytes === 0) return false
    plan.error = 0
    plan.segment = undefined
    plan.isCold = false
    plan.isInTail = true
    plan.firstBatchBytes = firstBatchBytes
    plan.availableBytes = tail.bytesFrom(fromOffset, limit, Number.MAX_SAFE_INTEGER)
    plan.nextOffset = fromOffset
    return true
  }

  /**
   * Returns the tail cache, after clearing it if the log has been compacted. Compaction removes
   * aborted records from the transaction index, so a cached copy of them would look committed.
   */
  #currentTail(): LogTail {
    const { compactions } = this.log
    if (compactions !== this.#compactions) this.tail.clear()
    this.#compactions = compactions
    return this.tail
  }

  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    const { log } = this
    if (plan.isInTail) {
      const tail = this.#currentTail()
      const bytes = tail.bytesFrom(plan.nextOffset, Math.min(upTo, log.writtenOffset), limitBytes)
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
    return plan.isInTail ? 0 : this.log.reader.wholeBytes(plan, upTo, limitBytes)
  }

  copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
  ): Promise<number> {
    return this.log.reader.copyAsync(plan, upTo, target, at, limitBytes)
  }

  isInTransaction(producerId: number, producerEpoch: number): boolean {
    return this.log.producers.inTransaction(producerId)?.epoch === producerEpoch
  }

  hasProducer(producerId: number): boolean {
    return this.log.producers.has(producerId)
  }

  lastMarkerOffset(producerId: number): number {
    return this.log.producers.get(producerId)?.lastMarkerOffset ?? -1
  }

  abortedTransactions(fromOffset: number, toOffset: number) {
    return this.log.abortedRanges(fromOffset, toOffset)
  }

  addDataWaiter(waiter: DataWaiter): void {
    this.#readers.add(waiter)
  }

  removeDataWaiter(waiter: DataWaiter): void {
    this.#readers.delete(waiter)
  }

  epochForOffset(offset: number): number {
    return this.log.epochForOffset(offset)
  }

  /** Wakes delayed fetches, because there is more to read or the replica's role has changed. */
  protected wakeReaders(): void {
    if (this.#readers.size === 0) return
    // Iterate over a copy, because a callback may remove or re-add its reader.
    for (const reader of [...this.#readers]) reader.onData()
  }

  /**
   * Counts the records of a rejected batch. The count comes from the batch header; if that is
   * implausible, the batch counts as one record.
   */
  protected countRejection(error: number, source: Buffer, start: number, end: number): void {
    const said = end - start >= RECORDS_AT ? recordCountAt(source, start) : 1
    const count = said > 0 && said <= end - start ? said : 1
    this.rejections ??= new Map()
    this.rejections.set(error, (this.rejections.get(error) ?? 0) + count)
  }
}
