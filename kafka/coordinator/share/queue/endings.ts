/**
 * Decides how the jobs of a partition end: with the outcome that a worker reports, or with a
 * cancellation. It is synchronous and does no I/O.
 *
 * Outcomes are in the queue's own log. A topic of results would need its own ACLs, and could not
 * order a result and a cancellation without a transaction.
 *
 * Invariant: a job ends once, with the first step in the log that names it.
 */
import { INVALID_REQUEST, NONE, POLICY_VIOLATION } from '../../../../base/wire/errors.ts'
import {
  ABORTED,
  COMPLETED,
  FAILED,
  type JobOperation,
  REMOVED,
  UNKNOWN,
} from '../../../../base/wire/messages/1000-queue-jobs.ts'
import { Cancellations } from '../cancellations.ts'
import { type Decided, done, type Moment, RETRY_MS, rejected, type Situation } from './decisions.ts'
import type { IndexedJob, JobIndex } from './job-index.ts'
import type { Progress } from './progress.ts'
import { ENDED, KEY_CANCELLED, type Step, stepOf } from './records.ts'

const UNREPORTED = Buffer.from(
  'no worker has reported an outcome: the job has crashed its workers, was skipped, or was run ' +
    'by a worker whose queue has no result codec',
)

export class Endings {
  readonly cancellations = new Cancellations()
  readonly #index: JobIndex
  /** The recent cancellations by token and ID, so that a retry gets the same result. */
  readonly #recent = new Map<string, { readonly status: number; readonly untilMs: number }>()

  constructor(index: JobIndex) {
    this.#index = index
  }

  replay(step: Step, offset: number, timestampMs: number): void {
    const { kind, id, token, jobOffset, status, keyId } = step
    const { jobs, keys } = this.cancellations
    if (kind === KEY_CANCELLED) {
      this.#index.endKey(keyId, jobOffset, offset, timestampMs)
      keys.set(keyId, Math.max(jobOffset, keys.get(keyId) ?? 0))
    }
    if (kind !== ENDED) return
    this.#index.end(jobOffset, offset, timestampMs)
    if (keyId >= 0) jobs.set(jobOffset, keyId)
    if (token !== 0) this.#recent.set(`${token} ${id}`, { status, untilMs: timestampMs + RETRY_MS })
  }

  /** Whether a job is cancelled or has its outcome, whatever the groups say. */
  hasEnded(offset: number, keyId: number): boolean {
    return (
      this.cancellations.covers(offset, keyId) || (this.#index.at(offset)?.endOffset ?? -1) >= 0
    )
  }

  finish({ id, offset, status, value }: JobOperation): Decided {
    if (status !== COMPLETED && status !== FAILED) {
      return rejected(INVALID_REQUEST, `A job cannot finish with the status ${status}.`)
    }
    const job = this.#index.at(offset)
    if (job === undefined || job.keepMs === 0 || job.isDelayed) return done(false)
    if (job.endOffset >= 0) return done(this.cancellations.covers(offset, job.keyId))
    return done(false, stepOf(ENDED, id, { jobOffset: offset, status, value }))
  }

  cancel({ id, token, isPreview }: JobOperation, situation: Situation): Decided {
    const earlier = this.#recent.get(`${token} ${id}`)
    if (earlier !== undefined) return cancelled(earlier.status)
    const job = this.#index.get(id)
    if (job === undefined || job.endOffset >= 0 || job.offset < situation.earliestOffset) {
      return done(false)
    }
    const { offset: jobOffset, isDelayed } = job
    if (!isDelayed && situation.progress?.isFinished(jobOffset, job.keyId)) return done(false)
    const state = isDelayed ? 'waiting' : situation.stateOf(job)
    // A job that has just finished is cancelled too, because a failover could undo its end.
    const isOver = state === 'finished' && job.keepMs === 0
    const status = isOver ? UNKNOWN : state === 'waiting' ? REMOVED : ABORTED
    if (isPreview) return cancelled(status)
    if (!isDelayed && situation.cancellationRoom <= 0) return TOO_MANY
    const keyId = isDelayed ? -1 : job.keyId
    return cancelled(status, stepOf(ENDED, id, { token, jobOffset, status, keyId }))
  }

  /** Whether a job can be forgotten. One that is waiting for its outcome cannot. */
  isSpent(job: IndexedJob, progress: Progress, nowMs: number): boolean {
    const { offset, keyId, isDelayed, timeMs, keepMs, endOffset } = job
    if (endOffset >= 0) return nowMs > timeMs + Math.max(keepMs, RETRY_MS)
    return !isDelayed && keepMs === 0 && nowMs > timeMs && progress.isIdFree(offset, keyId)
  }

  /** Returns the step that fails a job which the groups have finished without an outcome. */
  unreported(job: IndexedJob, progress: Progress): Step | undefined {
    const { offset: jobOffset, keyId, isDelayed, keepMs, endOffset } = job
    if (keepMs === 0 || isDelayed || endOffset >= 0 || !progress.isFinished(jobOffset, keyId)) {
      return undefined
    }
    return stepOf(ENDED, '', { jobOffset, status: FAILED, value: UNREPORTED })
  }

  /** Forgets the cancellations that no group needs any more. */
  forget(
    { progress, earliestOffset, nowMs }: Moment,
    isClear: (groupId: string, keyId: number, belowOffset: number) => boolean,
  ): void {
    const { jobs, keys } = this.cancellations
    for (const [offset, keyId] of jobs) {
      if (offset < earliestOffset || progress?.isFinished(offset, keyId)) jobs.delete(offset)
    }
    for (const [keyId, offset] of keys) {
      const isPassed = progress?.hasPassed(keyId, offset, (group) => isClear(group, keyId, offset))
      if (offset <= earliestOffset || isPassed) keys.delete(keyId)
    }
    for (const [name, { untilMs }] of this.#recent) if (nowMs > untilMs) this.#recent.delete(name)
  }
}

export const TOO_MANY: Decided = rejected(
  POLICY_VIOLATION,
  'The partition has reached queue.max.indexed.jobs cancellations that its workers have yet to ' +
    'pass. Start the workers, or raise that limit.',
)

function cancelled(status: number, step?: Step): Decided {
  const [removed, aborted] = [Number(status === REMOVED), Number(status === ABORTED)]
  const result = { errorCode: NONE, existed: status !== UNKNOWN, offset: -1, removed, aborted }
  return { result, ...(step && { step }) }
}
