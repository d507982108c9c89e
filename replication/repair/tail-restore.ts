/**
 * Restores the end of a log that recovery truncated. Each missing range is fetched from the other
 * replicas, and the salvaged batches that follow it are appended again (see recovery/salvage.ts).
 *
 * Invariant: the log only regains records that it held before the crash. The first salvaged batch
 * after a missing range is called the anchor. Two logs that have a batch with the same offset and
 * leader epoch agree on all earlier batches, so the anchor shows whether a donor's records belong
 * in that range.
 */
import { StorageError } from '../../base/errors.ts'
import {
  baseOffsetAt,
  crcAt,
  lastOffsetAt,
  leaderEpochAt,
} from '../../base/wire/batch/batch-layout.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { type Donor, intactBatches } from '../../storage/log/repair/donors.ts'
import type { RangeCopy } from '../../storage/log/repair/range-messages.ts'
import type { SalvagedPiece } from '../../storage/log/segment/corrupt-ranges.ts'
import { copyRange, noCopy } from './range-copy.ts'

/** Bytes between fsyncs. Waiting for them also keeps a long restore from blocking the loop. */
const SYNC_BYTES = 4 * 1024 * 1024

/** `retry`: a replica that may have the missing records did not respond. */
export type TailOutcome = 'done' | 'retry'

export interface TailOptions {
  readonly donors: readonly Donor[]
  /** The partition's current leader epoch. No batch can have a higher one. */
  readonly leaderEpoch: number
  /** The log is about to be closed, or no longer belongs to the replica. */
  isCancelled(): boolean
}

/** How a donor's log relates to the local batches around a hole. */
interface Comparison {
  readonly donor: Donor
  /** The donor has the local batch before the hole. */
  hasLast: boolean
  hasAnchor: boolean
  /** The donor's log has a batch from a different leader epoch at one of the compared offsets. */
  hasDiverged: boolean
  /** Two different batches claim the same offset and epoch, so one is a misdirected write. */
  hasConflict: boolean
}

/** One attempt to restore the end of the log. The replica must not lead or follow meanwhile. */
export class TailRestore {
  readonly #log: PartitionLog
  readonly #donors: readonly Donor[]
  readonly #leaderEpoch: number
  readonly #isCancelled: () => boolean
  /**
   * Donors that did not respond. They are not asked again in this attempt, because each request
   * could wait for a timeout.
   */
  readonly #silent = new Set<Donor>()

  constructor(log: PartitionLog, { donors, leaderEpoch, isCancelled }: TailOptions) {
    this.#isCancelled = isCancelled
    this.#log = log
    this.#donors = donors
    this.#leaderEpoch = leaderEpoch
  }

  /**
   * Runs the attempt. With `isLastAttempt`, it proceeds without the replicas that do not respond.
   * Rejects with StorageError.
   */
  async run(isLastAttempt: boolean): Promise<TailOutcome> {
    const log = this.#log
    for (;;) {
      const anchor = log.repair.salvage.find(({ toOffset }) => toOffset > log.logEndOffset)
      const highestEpoch = Math.min(this.#leaderEpoch, anchor?.epoch ?? this.#leaderEpoch)
      if (!(await this.#correctLastEpoch(highestEpoch, isLastAttempt))) return 'retry'
      if (anchor === undefined) return 'done'
      if (!(await this.#restoreFrom(anchor))) return this.#silent.size > 0 ? 'retry' : 'done'
    }
  }

  /**
   * Corrects the leader epoch of the last batch if it is above `highestEpoch`. The CRC does not
   * cover the epoch, so recovery could not verify it. The batch is marked as corrupt, and the epoch
   * cache takes the epoch from another replica's copy of the batch, or else from the previous
   * batch. Returns false if the caller should wait for a replica that did not respond.
   */
  async #correctLastEpoch(highestEpoch: number, isLastAttempt: boolean): Promise<boolean> {
    const log = this.#log
    if (log.latestEpoch <= highestEpoch) return true
    const fromOffset = log.endOffsetForEpoch(log.latestEpoch - 1).endOffset
    if (fromOffset < 0 || fromOffset >= log.logEndOffset) return true
    const [batch] = intactBatches((await this.#readLocal(fromOffset, log.logEndOffset)).records)
    // If several batches have this epoch, it is not corrupt, and the metadata must be out of date.
    if (batch === undefined || lastOffsetAt(batch, 0) + 1 < log.logEndOffset) return true
    const previousEpoch = Math.max(0, log.epochForOffset(fromOffset - 1))
    if (previousEpoch > highestEpoch) return true
    let epoch: number | undefined
    for (const donor of this.#donors) {
      const [copy] = intactBatches((await this.#read(donor, fromOffset, log.logEndOffset)).records)
      if (copy === undefined || crcAt(copy, 0) !== crcAt(batch, 0)) continue
      const claimed = leaderEpochAt(copy, 0)
      if (claimed >= previousEpoch && claimed <= this.#leaderEpoch) epoch ??= claimed
    }
    if (epoch === undefined && this.#silent.size > 0 && !isLastAttempt) return false
    if (epoch !== log.latestEpoch)
      await log.repair.correctLastEpoch(fromOffset, epoch ?? previousEpoch)
    this.#checkOpen()
    return true
  }

  /** Fills the hole before `anchor`, and appends the salvaged batches up to the next hole. */
  async #restoreFrom(anchor: SalvagedPiece): Promise<boolean> {
    const log = this.#log
    if (anchor.epoch < log.latestEpoch) return false
    const isAdjacent = anchor.fromOffset <= log.logEndOffset
    if (!isAdjacent || anchor.epoch > log.latestEpoch) {
      const sources = await this.#compareAll(anchor)
      if (isAdjacent && !sources.some(({ hasAnchor }) => hasAnchor)) return false
      if (!(await this.#fill(anchor, sources))) return false
    }
    const startOffset = log.logEndOffset
    for (const piece of log.repair.salvage) {
      if (piece.toOffset <= log.logEndOffset) continue
      const { records } = await this.#readLocal(log.logEndOffset, piece.toOffset)
      if (!this.#append(records, () => true)) break
      if (log.unsyncedBytes >= SYNC_BYTES) await log.sync()
    }
    return log.logEndOffset > startOffset
  }

  /** Returns the donors whose logs match the local batches on both sides of the hole. */
  async #compareAll(anchor: SalvagedPiece): Promise<Comparison[]> {
    const log = this.#log
    const { logEndOffset } = log
    const windows = [
      { fromOffset: log.repair.trustedEnd(logEndOffset), toOffset: logEndOffset },
      { fromOffset: anchor.fromOffset, toOffset: anchor.toOffset },
    ]
    const batchesOf = async (read: Donor['read']) => {
      const batches: Buffer[] = []
      for (const { fromOffset, toOffset } of windows) {
        for (const batch of await readAll(read, fromOffset, toOffset)) batches.push(batch)
      }
      return batches
    }
    const local = await batchesOf((from, to) => this.#readLocal(from, to))
    const byOffset = new Map(local.map((batch) => [baseOffsetAt(batch, 0), batch]))
    const compare = async (donor: Donor): Promise<Comparison> => {
      const result = { hasLast: false, hasAnchor: false, hasDiverged: false, hasConflict: false }
      for (const batch of await batchesOf((from, to) => this.#read(donor, from, to))) {
        const own = byOffset.get(baseOffsetAt(batch, 0))
        if (own === undefined) continue
        if (own.equals(batch)) {
          result.hasLast ||= lastOffsetAt(batch, 0) + 1 === logEndOffset
          result.hasAnchor ||= baseOffsetAt(batch, 0) >= anchor.fromOffset
        } else if (crcAt(own, 0) === crcAt(batch, 0))
          continue // One epoch field is corrupt.
        else if (leaderEpochAt(own, 0) === leaderEpochAt(batch, 0)) result.hasConflict = true
        else result.hasDiverged = true
      }
      return { donor, ...result }
    }
    const comparisons = await Promise.all(this.#donors.map(compare))
    this.#checkOpen()
    if (comparisons.some(({ hasConflict }) => hasConflict)) return []
    return comparisons.filter(({ hasDiverged }) => !hasDiverged)
  }

  /** Appends the donors' batches up to the anchor. Returns false if some are unavailable. */
  async #fill(anchor: SalvagedPiece, sources: readonly Comparison[]): Promise<boolean> {
    const log = this.#log
    while (log.logEndOffset < anchor.fromOffset) {
      const fromOffset = log.logEndOffset
      for (const { donor, hasLast, hasAnchor } of sources) {
        const copy = await this.#read(donor, log.logEndOffset, anchor.fromOffset)
        // Skip a donor whose compaction may have removed tombstones from this range.
        if (copy.tombstonesFrom > Math.max(log.logEndOffset, log.tombstones.from)) continue
        this.#append(copy.records, (epoch) => {
          if (hasAnchor) return epoch <= Math.min(anchor.epoch, this.#leaderEpoch)
          const continuesLog = hasLast || log.latestEpoch < 0 || log.latestEpoch === epoch
          return epoch === anchor.epoch && continuesLog
        })
        if (log.logEndOffset > fromOffset) break
      }
      if (log.logEndOffset === fromOffset) return false
    }
    return true
  }

  /** Appends batches for as long as they continue the log. Returns false if the first does not. */
  #append(records: Buffer, isAccepted: (epoch: number) => boolean): boolean {
    const log = this.#log
    const startOffset = log.logEndOffset
    for (const batch of intactBatches(records)) {
      const epoch = leaderEpochAt(batch, 0)
      if (baseOffsetAt(batch, 0) !== log.logEndOffset || epoch < log.latestEpoch) break
      if (!isAccepted(epoch)) break
      log.appendAsFollower(batch, 0, batch.length)
    }
    log.write()
    return log.logEndOffset > startOffset
  }

  async #readLocal(fromOffset: number, toOffset: number): Promise<RangeCopy> {
    const copy = await copyRange(this.#log, fromOffset, toOffset)
    this.#checkOpen()
    if (copy.state === 'UNAVAILABLE') throw new StorageError('EIO', this.#log.directory, 'read')
    return copy
  }

  async #read(donor: Donor, fromOffset: number, toOffset: number): Promise<RangeCopy> {
    if (this.#silent.has(donor)) return noCopy('UNAVAILABLE')
    const copy = await donor.read(fromOffset, toOffset)
    this.#checkOpen()
    if (copy.state === 'UNAVAILABLE') this.#silent.add(donor)
    return copy
  }

  #checkOpen(): void {
    if (!this.#log.isClosed && !this.#isCancelled()) return
    throw new StorageError('ENOENT', this.#log.directory, { text: 'restore' })
  }
}

/** Reads the intact batches of a range, passing over holes. */
async function readAll(
  read: Donor['read'],
  fromOffset: number,
  toOffset: number,
): Promise<Buffer[]> {
  const batches: Buffer[] = []
  for (let offset = fromOffset; offset < toOffset;) {
    const { records, nextOffset } = await read(offset, toOffset)
    for (const batch of intactBatches(records)) batches.push(batch)
    if (nextOffset <= offset) break
    offset = nextOffset
  }
  return batches
}
