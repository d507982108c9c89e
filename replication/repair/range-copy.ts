/** Reads a range of offsets for another replica that is repairing its own copy. */

import { CorruptionError, StorageError } from '../../base/errors.ts'
import { lastOffsetAt } from '../../base/wire/batch/batch-layout.ts'
import { CORRUPT_MESSAGE } from '../../base/wire/errors.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { ReadPlan } from '../../storage/log/read/reader.ts'
import { intactBatches } from '../../storage/log/repair/donors.ts'
import type { RangeCopy, RangeState } from '../../storage/log/repair/range-messages.ts'

/** Size of one response, unless a single batch is larger. */
const COPY_BYTES = 1_048_576
const NO_RECORDS = Buffer.alloc(0)

export function noCopy(state: RangeState, nextOffset = -1): RangeCopy {
  return { state, records: NO_RECORDS, nextOffset, epoch: -1, tombstonesFrom: 0 }
}

/** The first verified batches of [fromOffset, toOffset). */
export async function copyRange(
  log: PartitionLog,
  fromOffset: number,
  toOffset: number,
  isFromDevice = false,
): Promise<RangeCopy> {
  if (log.isClosed || log.isEndChanging) return noCopy('UNAVAILABLE')
  if (fromOffset < log.logStartOffset) return noCopy('DELETED', log.logStartOffset)
  if (fromOffset >= log.logEndOffset) return salvagedCopy(log, fromOffset, toOffset)
  const upTo = Math.min(toOffset, log.acceptedOffset)
  if (fromOffset >= upTo) return noCopy('ABSENT')
  const plan = new ReadPlan()
  plan.isFromDevice = isFromDevice
  log.reader.locate(fromOffset, upTo, plan)
  if (plan.error === CORRUPT_MESSAGE) return corruptCopy(log, fromOffset)
  if (plan.error !== 0) return noCopy('UNAVAILABLE')
  if (plan.segment === undefined) return intactCopy(log, NO_RECORDS, upTo)
  const sizeBytes = Math.max(plan.firstBatchBytes, Math.min(COPY_BYTES, 2 * plan.availableBytes))
  const target = Buffer.allocUnsafe(sizeBytes)
  const { cuts } = log
  try {
    const length = await log.reader.copyAsync(plan, upTo, target, 0, target.length)
    if (log.cuts !== cuts || log.isClosed) return noCopy('UNAVAILABLE')
    // Compaction or retention has removed the segment meanwhile.
    if (plan.segment === undefined) return await copyRange(log, fromOffset, toOffset, isFromDevice)
    // Nothing was copied, because the first batch extends past `toOffset`.
    if (length === 0) return noCopy('ABSENT')
    return intactCopy(log, target.subarray(0, length), plan.nextOffset)
  } catch (error) {
    if (error instanceof CorruptionError) return corruptCopy(log, fromOffset)
    if (error instanceof StorageError) return noCopy('UNAVAILABLE')
    throw error
  }
}

/** Past the log end, only the batches that recovery found after a torn write are available. */
function salvagedCopy(log: PartitionLog, fromOffset: number, toOffset: number): RangeCopy {
  const piece = log.repair.salvage.find((one) => one.toOffset > fromOffset)
  if (piece === undefined) return noCopy('ABSENT')
  if (piece.fromOffset > fromOffset) return noCopy('ABSENT', piece.fromOffset)
  try {
    const batches = intactBatches(log.repair.readSalvage(piece)).filter((batch) => {
      return lastOffsetAt(batch, 0) >= fromOffset && lastOffsetAt(batch, 0) < toOffset
    })
    if (batches.length === 0) return noCopy('ABSENT')
    const nextOffset = lastOffsetAt(batches.at(-1)!, 0) + 1
    return { ...intactCopy(log, Buffer.concat(batches), nextOffset), epoch: piece.epoch }
  } catch (error) {
    if (error instanceof StorageError) return noCopy('UNAVAILABLE')
    throw error
  }
}

function intactCopy(log: PartitionLog, records: Buffer, nextOffset: number): RangeCopy {
  const epoch = log.epochForOffset(nextOffset - 1)
  return { state: 'INTACT', records, nextOffset, epoch, tombstonesFrom: log.tombstones.from }
}

/**
 * Returns the response for a corrupt offset. It is UNAVAILABLE until the segment has been verified,
 * because the extent of the corruption is unknown before then.
 */
function corruptCopy(log: PartitionLog, offset: number): RangeCopy {
  const hole = log.integrity.holes.find(({ toOffset }) => toOffset > offset)
  if (hole === undefined) return noCopy('UNAVAILABLE')
  return noCopy(log.repair.isPossibleGap(hole.fromOffset) ? 'UNPROVEN' : 'CORRUPT', hole.toOffset)
}
