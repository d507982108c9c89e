/** The public types of `odradek/queue`. `docs/build/queue.md` describes them. */

import type { ReplayOptions, ReplayResult } from '../client/admin/types.ts'
import type { LibraryOptions } from '../client/options/connection-options.ts'
import type { Duration } from '../client/options/duration.ts'
import { wholeMs } from '../client/options/values.ts'
import type { Codec } from '../client/topics/codec.ts'
import type { Client } from '../client/types.ts'

export interface QueueOptions extends LibraryOptions {
  /** The partition count with which a missing topic is created. Default: the broker's. */
  readonly partitions?: number | undefined
}

/** The options of a queue that uses a client's producer and connections, and closes with it. */
export interface ClientQueueOptions extends Pick<QueueOptions, 'partitions'> {
  readonly client: Client
}

/** The options of a queue whose jobs have outcomes. Odradek only. */
export interface ResultOptions<R> {
  /** The codec for what the handler returns. */
  readonly result: Codec<R>
  /** How long an outcome is kept after its job has ended, from 10 s to 7 days. Default: 1 hour. */
  readonly keepOutcomes?: Duration | undefined
}

export interface Queue<T> {
  readonly name: string
  /** Adds a job, and resolves when it is replicated. Concurrent calls are sent in batches. */
  add(job: T, options?: AddOptions): Promise<AddedJob>
  /** Cancels the unfinished job with this ID. Odradek only. */
  cancel(id: string): Promise<Cancellation>
  /** Cancels the unfinished jobs with this key. Later jobs of the key run as usual. */
  cancel(jobs: { readonly key: string }): Promise<CancelledJobs>
  /** Creates or replaces a schedule, which adds `job` at each tick. Odradek only. */
  schedule(name: string, options: ScheduleOptions, job: T): Promise<void>
  /** Resolves with false if there is no such schedule. */
  unschedule(name: string): Promise<boolean>
  schedules(): Promise<Schedule[]>
  /** Starts a worker. Resolves when it has joined its share group. */
  work(options: WorkOptions<T>, handler: Handler<T>): Promise<Worker>
  /** Stops all workers of the group from taking jobs. Running ones continue. Odradek only. */
  pause(options?: GroupOptions): Promise<void>
  resume(options?: GroupOptions): Promise<void>
  isPaused(options?: GroupOptions): Promise<boolean>
  counts(options?: DeadLetterOptions & KeyFilter): Promise<JobCounts>
  /** Resolves when no job is waiting, delayed or running, and rejects after the timeout. */
  drained(options?: DrainOptions): Promise<void>
  /** Returns the failed jobs that have been neither replayed nor discarded, oldest first. */
  deadLetters(options?: DeadLetterOptions & KeyFilter & Limit): Promise<FailedJob<T>[]>
  /** Adds the failed jobs to the queue again, or passes them to `handler`. */
  replay(options?: ReplayOptions<Handler<T>>): Promise<ReplayResult>
  /** Removes failed jobs from the list without running them, and resolves with their number. */
  discard(options?: DeadLetterOptions & KeyFilter & Limit): Promise<number>
  /** Closes the queue's workers, waits for the jobs that are being added, and disconnects. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** A queue that has a codec for results. */
export interface ResultQueue<T, R> extends Queue<T> {
  add(job: T, options?: AddOptions): Promise<AddedJob & { readonly id: string }>
  /** Starts a worker, whose handler returns the result of each job. */
  work(options: WorkOptions<T>, handler: Handler<T, R | PromiseLike<R>>): Promise<Worker>
  /** Waits for a job to end. Rejects with the code `missing` if the ID is unknown or expired. */
  outcome(id: string, options?: OutcomeOptions): Promise<Outcome<R>>
}

export interface OutcomeOptions {
  /** Ends the wait with the signal's reason. The job continues. */
  readonly signal?: AbortSignal | undefined
}

export type Outcome<R> =
  | { readonly status: 'completed'; readonly result: R }
  | { readonly status: 'failed'; readonly error: string }
  | { readonly status: 'cancelled' }

/** The job was `removed` while it waited, or `aborted` while it ran. False if there was none. */
export type Cancellation = 'removed' | 'aborted' | false

export interface CancelledJobs {
  /** The jobs that were delayed, waiting or between two attempts. */
  readonly removed: number
  /** The jobs that were running. */
  readonly aborted: number
}

export interface AddOptions {
  /** Jobs with the same key go to the same partition. See `WorkOptions.ordering`. */
  readonly key?: string | undefined
  readonly headers?: Readonly<Record<string, string | Uint8Array>> | undefined
  /** The job is ignored while another with this ID is unfinished. Odradek only. */
  readonly id?: string | undefined
  /** How long the job waits before it joins the queue, up to a year. Odradek only. */
  readonly delay?: Duration | undefined
  /** The same as a time, which can also be in milliseconds since 1970. */
  readonly runAt?: Date | number | undefined
  /** Replaces the `timeout` of the workers for this job. */
  readonly timeout?: Duration | undefined
}

export interface ScheduleOptions extends Pick<AddOptions, 'key' | 'headers' | 'timeout'> {
  /** The ID of each tick's job. A tick is skipped while a job with this ID is unfinished. */
  readonly id?: string | undefined
  /** A cron expression with five fields, or six if it starts with the second. */
  readonly cron?: string | undefined
  /** The IANA time zone of `cron`. Default: 'UTC'. */
  readonly timeZone?: string | undefined
  /** An interval, instead of `cron`. The schedule ticks at each multiple of it since 1970. */
  readonly every?: Duration | undefined
}

export interface Schedule {
  readonly name: string
  readonly cron?: string
  readonly timeZone?: string
  /** In milliseconds. */
  readonly every?: number
  /** The next tick, or null if the expression matches no further time. */
  readonly next: Date | null
}

/** The position of a delayed job is that of the record that holds it until it is due. */
export interface AddedJob extends JobId {
  /** Set for a job with an ID, a delay or an outcome. */
  readonly id?: string
  /** True if the job was ignored. The position is then that of the unfinished job. */
  readonly isDuplicate?: boolean
}

export interface GroupOptions {
  /** The share group of the workers. Default: the name of the queue. */
  readonly group?: string | undefined
}

export interface DeadLetterOptions extends GroupOptions {
  /** The dead-letter topic. Default: the group's, or `QUEUE.dlq`. */
  readonly deadLetter?: string | undefined
}

export interface KeyFilter {
  /** Selects only the jobs with this key. */
  readonly key?: string | undefined
}

export interface Limit {
  /** Default: 100 for `deadLetters`, and all for `discard`. */
  readonly limit?: number | undefined
}

export interface DrainOptions extends GroupOptions {
  /** Default: 30 s. */
  readonly timeout?: Duration | undefined
}

export interface JobCounts {
  readonly waiting: number
  /** The jobs that are not due yet, or wait for their next attempt. */
  readonly delayed: number
  /** Null on Apache Kafka, where these jobs and those in a backoff count as waiting. */
  readonly running: number | null
  readonly failed: number
}

export interface FailedJob<T> extends JobId, Pick<JobContext, 'id' | 'key' | 'headers'> {
  /** Undefined if the dead letter has no copy of the job, or it cannot be decoded. */
  readonly job: T | undefined
  readonly error: string
  readonly attempts: number
  readonly failedAt: Date
}

/** The position of a job in its topic, which stays the same across attempts. */
export interface JobId {
  readonly partition: number
  readonly offset: number
}

export interface JobContext extends JobId {
  /** The number of this attempt, from 1. An attempt that was interrupted by a crash counts too. */
  readonly attempt: number
  /** The ID that the job was added with or was given, by default `NAME@TIME` for a tick. */
  readonly id: string | null
  /** Aborted if the job is cancelled or its lock is lost, or after `timeout` or `closeTimeout`. */
  readonly signal: AbortSignal
  readonly key: string | null
  readonly headers: Readonly<Record<string, Buffer | null>>
  /** When the job was added. */
  readonly timestampMs: number
}

/** Returning completes the job. Throwing `Reject` fails it, and any other error retries it. */
export type Handler<T, R = unknown> = (job: T, context: JobContext) => R

export interface RateLimit {
  readonly max: number
  readonly per: Duration
  /** Whether the limit applies to each key, instead of to the whole queue. Default: false. */
  readonly perKey?: boolean | undefined
}

/** The broker enforces some of these options. If one of those is omitted, it keeps its value. */
export interface WorkOptions<T = unknown> {
  /** How many jobs the worker runs at the same time. Default: 1. */
  readonly concurrency?: number | undefined
  /** The most jobs of one key that run or await a retry, or false for any. Odradek only. */
  readonly concurrencyPerKey?: number | false | undefined
  /** How often a job is attempted, from 1 to 25. A crash can repeat even the last. Default: 5. */
  readonly attempts?: number | undefined
  /** The wait before the second attempt, which doubles with each further one. Default: 1 s. */
  readonly backoff?: Duration | undefined
  /** The limit up to which `backoff` doubles. Default: 5 minutes. */
  readonly maxBackoff?: Duration | undefined
  /** The largest fraction, from 0 to 1, by which a backoff is shortened at random. Default: 0. */
  readonly jitter?: number | undefined
  /** How long an attempt may take before it is aborted and fails. Default: no limit. */
  readonly timeout?: Duration | undefined
  /** The most attempts that all workers start in any interval, or false for none. Odradek only. */
  readonly rateLimit?: RateLimit | false | undefined
  /**
   * The topic for jobs that fail for good. Default: `QUEUE.dlq`, or `dlq.QUEUE` if that exists.
   * With false, they are logged and dropped, until a worker that omits this option starts.
   */
  readonly deadLetter?: string | false | undefined
  /**
   * The share group. Each group receives every job, and a job's ID is free once all running
   * groups, and at least one, have finished it. Default: the name of the queue.
   */
  readonly group?: string | undefined
  /** With 'key', a job waits until the earlier jobs with its key are finished. Odradek only. */
  readonly ordering?: 'none' | 'key' | undefined
  /** How long after it was added a job is first attempted. Odradek only. Default: 0. */
  readonly delay?: Duration | undefined
  /**
   * How long a job stays locked after its worker stops responding. By default, the broker uses
   * 30 s, and allows 15 to 60 s.
   */
  readonly lockDuration?: Duration | undefined
  /** How long `close` waits for jobs, and a handler may outlast its `timeout`. Default: 30 s. */
  readonly closeTimeout?: Duration | undefined
  /**
   * Called when the broker has confirmed a job's completion, after which the job is not delivered
   * again. It is not called if the confirmation is lost. If it throws or rejects, the worker stops.
   */
  readonly onCompleted?: ((job: T, context: JobContext) => void) | undefined
}

export interface Worker {
  /** Resolves when the worker is closed, and rejects if it stops because of an error. */
  readonly finished: Promise<void>
  /** Stops taking jobs, waits for the running ones and leaves the group. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

/** A handler throws this error to fail a job without further attempts. */
export class Reject extends Error {
  override readonly name = 'Reject'
}

/** A handler throws this error to rerun its job up to 24 days later, without using an attempt. */
export class RetryAfter extends Error {
  override readonly name = 'RetryAfter'
  readonly delayMs: number

  constructor(delay: Duration) {
    const delayMs = wholeMs('the delay of RetryAfter', delay)
    super(`retry after ${delayMs} ms`)
    this.delayMs = delayMs
  }
}
