/** The public types of `odradek/queue`. `docs/build/queue.md` describes them. */

import type { LibraryOptions } from '../client/options/connection-options.ts'
import type { Duration } from '../client/options/duration.ts'
import type { Client } from '../client/types.ts'

export interface QueueOptions extends LibraryOptions {
  /** The partition count with which a missing topic is created. Default: the broker's. */
  readonly partitions?: number
}

/** The options of a queue that uses the settings of a client, and closes with it. */
export interface ClientQueueOptions extends Pick<QueueOptions, 'partitions'> {
  readonly client: Client
}

export interface Queue<T> {
  readonly name: string
  /** Adds a job, and resolves when it is replicated. Concurrent calls are sent in batches. */
  add(job: T, options?: AddOptions): Promise<JobId>
  /** Starts a worker. Resolves when it has joined its share group. */
  work(options: WorkOptions<T>, handler: Handler<T>): Promise<Worker>
  /** Closes the queue's workers, waits for the jobs that are being added, and disconnects. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface AddOptions {
  /** Jobs with the same key go to the same partition. See `WorkOptions.ordering`. */
  readonly key?: string
  readonly headers?: Readonly<Record<string, string | Uint8Array>>
}

/** The position of a job in its topic, which stays the same across attempts. */
export interface JobId {
  readonly partition: number
  readonly offset: number
}

export interface JobContext extends JobId {
  /** The number of this attempt, from 1. An attempt that was interrupted by a crash counts too. */
  readonly attempt: number
  /** Aborted when the worker loses the job's lock, or when `closeTimeout` has passed. */
  readonly signal: AbortSignal
  readonly key: string | null
  readonly headers: Readonly<Record<string, Buffer | null>>
  /** When the job was added. */
  readonly timestampMs: number
}

/** Returning completes the job. Throwing `Reject` fails it, and any other error retries it. */
export type Handler<T> = (job: T, context: JobContext) => unknown

export interface WorkOptions<T = unknown> {
  /** How many jobs the worker runs at the same time. Default: 1. */
  readonly concurrency?: number
  /** How often a job is attempted, from 2 to 10. Default: 5. */
  readonly attempts?: number
  /** The wait before the second attempt, which doubles with each further one. Default: 1 s. */
  readonly backoff?: Duration
  /** The limit up to which `backoff` doubles. Default: 5 minutes. */
  readonly maxBackoff?: Duration
  /** The topic for jobs that are rejected or run out of attempts. Its name starts with `dlq.`. */
  readonly deadLetter?: string
  /** The share group. Each group receives every job. Default: the name of the queue. */
  readonly group?: string
  /** With 'key', a job waits until the earlier jobs with its key are finished. Odradek only. */
  readonly ordering?: 'none' | 'key'
  /** How long after it was added a job is first attempted. Odradek only. Default: 0. */
  readonly delay?: Duration
  /** How long a job stays locked after its worker stops responding. Default: the broker's, 30 s. */
  readonly lockDuration?: Duration
  /** How long `close` waits for running jobs before it aborts them. Default: 30 s. */
  readonly closeTimeout?: Duration
  /** Called when the broker has confirmed a job's completion. It is not delivered again. */
  readonly onCompleted?: (job: T, context: JobContext) => void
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
