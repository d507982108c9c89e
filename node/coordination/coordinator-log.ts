/**
 * A partition of an internal topic, as its coordinator uses it during one leader epoch.
 *
 * Invariant: nothing is appended through this object in another epoch, even if this node leads
 * again, because its coordinator has not replayed the records written in between.
 */
import { assert } from '../../base/assert.ts'
import { StorageError } from '../../base/errors.ts'
import {
  errorName,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  NOT_LEADER_OR_FOLLOWER,
} from '../../base/wire/errors.ts'
import type { AppendResult, CoordinatorLog, LogTable } from '../../kafka/coordinator/log.ts'
import type { AckWaiter } from '../../replication/leader/delayed-produce.ts'
import type { Partition } from '../../replication/partition.ts'
import { AppendOutcome, type PartitionLog, ReadPlan } from '../../storage/log/partition-log.ts'

interface Waiting {
  readonly lastOffset: number
  readonly callback: (error: number) => void
}

export class PartitionCoordinatorLog implements CoordinatorLog, AckWaiter {
  readonly leaderEpoch: number
  readonly table?: LogTable
  readonly #partition: Partition
  readonly #outcome = new AppendOutcome()
  /** Appends that wait for replication, keyed by slot, in append order. */
  readonly #waiting = new Map<number, Waiting>()
  #nextSlot = 0

  constructor(partition: Partition, table?: LogTable) {
    assert(partition.isLeader, 'a coordinator must run on the leader of its partition')
    this.#partition = partition
    this.leaderEpoch = partition.leaderEpoch
    if (table !== undefined) this.table = table
  }

  get logStartOffset(): number {
    return this.#partition.logStartOffset
  }

  get logEndOffset(): number {
    return this.#partition.logEndOffset
  }

  get maxBatchBytes(): number {
    return this.#partition.log.config.maxMessageBytes
  }

  get holdsLease(): boolean {
    return this.#partition.leaderEpoch === this.leaderEpoch && this.#partition.lease.isHeld
  }

  appendError(): number {
    if (this.#partition.leaderEpoch !== this.leaderEpoch) return NOT_LEADER_OR_FOLLOWER
    return this.#partition.writes.appendError(-1)
  }

  append(batch: Buffer): AppendResult {
    if (this.#partition.leaderEpoch !== this.leaderEpoch) {
      return { error: NOT_LEADER_OR_FOLLOWER, lastOffset: -1 }
    }
    this.#partition.writes.appendAsCoordinator(batch, this.#outcome)
    const { error, lastOffset } = this.#outcome
    return { error, lastOffset: error === 0 ? lastOffset : -1 }
  }

  whenReplicated(lastOffset: number, callback: (error: number) => void): void {
    const slot = this.#nextSlot
    this.#nextSlot = (slot + 1) | 0
    this.#waiting.set(slot, { lastOffset, callback })
    this.#partition.writes.awaitReplication(lastOffset, Number.POSITIVE_INFINITY, this, slot)
  }

  onAck(slot: number, error: number): void {
    const waiting = this.#waiting.get(slot)
    assert(waiting !== undefined, 'an append must be acknowledged only once')
    if (error === NOT_ENOUGH_REPLICAS_AFTER_APPEND) {
      // The records are in the log and will be committed once there are enough replicas again. A
      // coordinator that discarded them now would contradict what it replays later.
      this.#partition.writes.awaitReplication(
        waiting.lastOffset,
        Number.POSITIVE_INFINITY,
        this,
        slot,
      )
      return
    }
    this.#waiting.delete(slot)
    waiting.callback(error)
  }

  read(offset: number, limitBytes: number): Promise<Buffer> {
    const { log } = this.#partition
    return readBatches(log, offset, limitBytes, log.acceptedOffset)
  }

  deleteBefore(offset: number): void {
    if (this.appendError() === 0) this.#partition.deletions.deleteBefore(offset)
  }

  lastMarkerOffset(producerId: number): number {
    return this.#partition.writes.lastMarkerOffset(producerId)
  }

  isEmptyFrom(offset: number): boolean {
    return isEmptyFrom(this.#partition.log, offset)
  }
}

/** See `CoordinatorLog.isEmptyFrom`. */
export function isEmptyFrom(log: PartitionLog, offset: number): boolean {
  if (log.acceptedOffset < log.logEndOffset) return false
  const plan = new ReadPlan()
  log.reader.locate(offset, log.acceptedOffset, plan)
  return plan.error === 0 && plan.segment === undefined
}

const NOTHING = Buffer.alloc(0)

/**
 * Reads whole batches that end below `upTo`, for `CoordinatorLog.read`. Rejects with
 * StorageError or CorruptionError.
 */
export async function readBatches(
  log: PartitionLog,
  offset: number,
  limitBytes: number,
  upTo: number,
): Promise<Buffer> {
  if (offset >= upTo) return NOTHING
  const plan = new ReadPlan()
  log.reader.locate(offset, upTo, plan)
  if (plan.error !== 0) {
    const reason = errorName(plan.error)
    throw new StorageError('EIO', log.directory, { text: `read offset ${offset} of` }, { reason })
  }
  const target = Buffer.allocUnsafe(Math.max(limitBytes, plan.firstBatchBytes))
  const sizeBytes = await log.reader.copyAsync(plan, upTo, target, 0, target.length)
  return target.subarray(0, sizeBytes)
}
