/**
 * A large answer whose first records leave while the others are read: the client receives them
 * meanwhile. All sizes are in front of what they are of, so they are known before anything is read:
 * each partition gives what its index says are whole batches.
 *
 * Invariant: every batch is checked before a byte of it leaves. When one can't be served, the
 * connection ends, and the partition is not read in this way again.
 */
import { CorruptionError, StorageError } from '../../base/errors.ts'
import type { ReadPlan } from '../../log/partition-log.ts'
import type { PartitionPort } from '../broker.ts'
import { countRecords } from './fetch-answer.ts'
import type { FetchEntry } from './fetch-entries.ts'

/** What leaves at a time: each part costs a write, and a turn of the loop. */
const PART_BYTES = 512 * 1024
/** Fewer bytes wait for those of the next partition. */
export const PART_BYTES_MIN = PART_BYTES / 2
/** Of one answer, under way at once: the device works while earlier records are checked and sent. */
const READS_AHEAD = 3
/** Smaller answers are made at once. */
export const PARTED_FROM_BYTES = 768 * 1024

/** Records of one partition, and where they go. */
export interface PartedRecords {
  readonly partition: PartitionPort
  readonly plan: ReadPlan
  readonly limitOffset: number
  readonly sizeBytes: number
  /** In the buffer of the answer. */
  readonly at: number
}

export class PartedReads {
  /** Had records that could not be served. */
  readonly #torn = new WeakSet<PartitionPort>()

  /** Bytes of whole batches that can be promised; 0: not known before they are read. */
  promise({ partition, plan, limitOffset, wantedBytes }: FetchEntry): number {
    if (partition === undefined || plan === undefined || this.#torn.has(partition)) return 0
    return Math.max(0, partition.wholeBytes(plan, limitOffset, wantedBytes))
  }

  /** Puts the next part into its place, from `done` bytes on. Returns its bytes; 0: it can't be had. */
  read(records: PartedRecords, done: number, buffer: Buffer): number {
    const { partition, plan, limitOffset, sizeBytes } = records
    const at = records.at + done
    const left = sizeBytes - done
    try {
      const few = Math.min(left, PART_BYTES)
      let copied = partition.copy(plan, limitOffset, buffer, at, few)
      // The next batch is larger than a part.
      if (copied === 0 && few < left) copied = partition.copy(plan, limitOffset, buffer, at, left)
      if (copied > 0) return counted(partition, buffer, at, copied)
    } catch (error) {
      reportUnreadable(partition, error)
    }
    this.#torn.add(partition)
    return 0
  }

  /**
   * Reads on the thread pool, a few partitions ahead. `onRead` is called for each in order, and gives
   * whether to go on. Resolves when nothing is written to `buffer` any more; true: all are there.
   */
  async readCold(
    parts: readonly PartedRecords[],
    buffer: Buffer,
    onRead: (records: PartedRecords) => boolean,
  ): Promise<boolean> {
    const reads = parts.slice(0, READS_AHEAD).map((records) => this.#readWhole(records, buffer))
    for (const [i, records] of parts.entries()) {
      if ((await reads[i]) === 0 || !onRead(records)) {
        await Promise.all(reads)
        return false
      }
      const next = parts[i + READS_AHEAD]
      if (next !== undefined) reads.push(this.#readWhole(next, buffer))
    }
    return true
  }

  async #readWhole(records: PartedRecords, buffer: Buffer): Promise<number> {
    const { partition, plan, limitOffset, sizeBytes, at } = records
    try {
      const copied = await partition.copyAsync(plan, limitOffset, buffer, at, sizeBytes)
      if (copied === sizeBytes) return counted(partition, buffer, at, copied)
    } catch (error) {
      reportUnreadable(partition, error)
    }
    this.#torn.add(partition)
    return 0
  }
}

function counted(partition: PartitionPort, buffer: Buffer, at: number, bytes: number): number {
  partition.recordsOut += countRecords(buffer, at, at + bytes)
  partition.bytesOut += bytes
  return bytes
}

function reportUnreadable(partition: PartitionPort, error: unknown): void {
  if (!(error instanceof CorruptionError) && !(error instanceof StorageError)) throw error
  partition.onCorruption(error)
}
