/** The interface between a task and the operators that call user functions asynchronously. */
import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { Output } from '../partition.ts'
import type { Failed } from '../record-error.ts'
import type { Moment } from '../time/stamp.ts'

/** How the calls of one operator are run. All tasks of a process share its concurrency. */
export interface CallPolicy {
  readonly name: string
  readonly attempts: number
  readonly concurrency: number
  readonly timeoutMs: number | undefined
  readonly deadLetter: string | undefined
  /** How many records a task may start ahead of its results, if it must drain before a commit. */
  readonly aheadMax: number
}

/** One or more calls that run one after the other. */
export interface Job {
  /** Jobs of a task with the same lane run in order. Undefined if the job is independent. */
  readonly lane: string | undefined
  /** Overrides the policy's number of attempts. */
  readonly attempts?: number | undefined
  /** Makes one attempt. `signal` returns a signal that is aborted if the attempt is abandoned. */
  run(signal: () => AbortSignal): unknown
  /** Called when an attempt is over, before its outcome is reported. */
  end?(): void
  /** These two return true if the job has another call to make. */
  onSuccess(result: unknown): boolean
  onFailure(cause: unknown, attempts: number): boolean
}

/** Keeps the record that caused some asynchronous work from being committed until `done`. */
export interface Ticket {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly headers: readonly RecordHeader[]
  /** The stamp of the call. */
  readonly moment: Moment
  call(job: Job): void
  /** Forwards results downstream, as effects of the ticket's record. */
  resume(forward: () => void, result?: Pick<Ticket, 'headers' | 'moment'>): void
  send(output: Output): void
  /** Runs `apply` when this record and all earlier ones have finished. */
  onFinished(apply: () => void): void
  /** Dead-letters what failed. Returns false if the application stops instead. */
  fail(failed: Failed, cause: unknown, attempts: number): boolean
  done(): void
}

export interface CallContext {
  /** Calls `start` once the current record has passed the synchronous operators without failing. */
  defer(start: (ticket: Ticket) => void): void
  /** Like `defer`, for work that no record has caused. */
  begin(start: (ticket: Ticket) => void): void
  /** Registers a function that starts the calls which the operator is holding back for a batch. */
  onFlush(flush: () => void): void
  /** Throws if the broker would reject the record because of its size. */
  checkSize(output: Output): void
}
