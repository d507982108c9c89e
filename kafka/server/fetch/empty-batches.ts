/**
 * Starts a response after the empty batches that compaction or `skip-corrupt` has left. KafkaJS
 * advances only on records, so it would repeat a fetch forever that has room for nothing else.
 */
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import { RECORDS_AT } from '../../../base/wire/batch/batch-layout.ts'
import type { ReadPlan } from '../../../storage/log/partition-log.ts'
import type { PartitionPort } from '../../broker.ts'

/** Limits the time for which one fetch reads headers. */
const SKIPPED_MAX = 1024
const scratch = Buffer.alloc(RECORDS_AT)

type Reads = Pick<PartitionPort['reads'], 'locate' | 'copy'>

/** Like `locate`. An empty batch comes first only if nothing can be read after it. */
export function locateRecords(reads: Reads, from: number, upTo: number, plan: ReadPlan): void {
  let offset = from
  reads.locate(offset, upTo, plan)
  for (let i = 0; i < SKIPPED_MAX && plan.firstBatchBytes === RECORDS_AT; i++) {
    const nextOffset = isValid(reads, upTo, plan) ? plan.nextOffset : undefined
    if (nextOffset !== undefined) reads.locate(nextOffset, upTo, plan)
    if (nextOffset === undefined || plan.error !== 0 || !(plan.firstBatchBytes > 0)) {
      reads.locate(offset, upTo, plan)
      return
    }
    offset = nextOffset
  }
}

/** Reads the empty batch, because a corrupt offset in it could skip records. */
function isValid(reads: Reads, upTo: number, plan: ReadPlan): boolean {
  try {
    return reads.copy(plan, upTo, scratch, 0, RECORDS_AT) > 0
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof StorageError) return false
    throw error
  }
}
