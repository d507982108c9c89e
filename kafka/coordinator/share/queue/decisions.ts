/** What the decision about one operation of QueueJobs depends on, and what it returns. */
import { NONE } from '../../../../base/wire/errors.ts'
import type { JobResult } from '../../../../base/wire/messages/1000-queue-jobs.ts'
import type { IndexedJob } from './job-index.ts'
import type { Progress } from './progress.ts'
import type { Step } from './records.ts'

/** A finished job is remembered for longer than a client retries a request about it. */
export const RETRY_MS = 70_000

/** The offset of the result is the step's, if there is one. */
export interface Decided {
  readonly result: JobResult
  readonly step?: Step
}

export interface Moment {
  readonly nowMs: number
  readonly earliestOffset: number
  /** Undefined if it was not read, in which case no job counts as finished. */
  readonly progress: Progress | undefined
}

export interface Situation extends Moment {
  /** The numbers of jobs and of cancellations that the partition can still take. */
  readonly room: number
  readonly cancellationRoom: number
  /** Set while the backlog is too large for another job. */
  readonly whyFull?: string | undefined
  /** What the groups are doing with a queued job. It may be ahead of `progress`. */
  stateOf(job: IndexedJob): 'waiting' | 'running' | 'finished'
}

export function done(existed: boolean, step?: Step): Decided {
  return { result: { errorCode: NONE, existed, offset: -1 }, ...(step && { step }) }
}

export function rejected(errorCode: number, errorMessage: string): Decided {
  return { result: { errorCode, errorMessage, existed: false, offset: -1 } }
}
