/** The context and outcome of an append. Callers reuse both objects to avoid allocations. */
import type { BatchSummary } from '../../../base/wire/batch/batch-summary.ts'
import type { RecordError } from '../../../base/wire/batch/batch-validation.ts'

/** The result of an append. `append` sets every field. */
export class AppendOutcome {
  /** Kafka error code, 0 when appended (or a duplicate). */
  error = 0
  message: string | undefined = undefined
  recordErrors: readonly RecordError[] = []
  firstOffset = -1
  lastOffset = -1
  /** The append time, or -1 unless the topic uses LogAppendTime. */
  logAppendTimeMs = -1
  logStartOffset = -1
  isDuplicate = false
  recordCount = 0
  sizeBytes = 0
  /** See `BatchVerdict.workBytes`. */
  workBytes = 0
}

export interface AppendContext {
  leaderEpoch: number
  nowMs: number
  origin: 'client' | 'coordinator' | 'raft'
  allowsZstd: boolean
  summary?: BatchSummary | undefined
  /** Followers or consumers are waiting, so even a large batch is worth keeping in memory. */
  isAwaited?: boolean
}

/** Fills in the outcome of a rejected append. `logStartOffset` is -1 if no log was involved. */
export function rejectAppend(outcome: AppendOutcome, error: number, logStartOffset = -1): void {
  outcome.error = error
  outcome.message = undefined
  outcome.recordErrors = []
  outcome.firstOffset = -1
  outcome.lastOffset = -1
  outcome.logAppendTimeMs = -1
  outcome.logStartOffset = logStartOffset
  outcome.isDuplicate = false
  outcome.recordCount = 0
  outcome.sizeBytes = 0
  outcome.workBytes = 0
}
