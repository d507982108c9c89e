// QueueJobs, v0
// Odradek's own API, for the delayed jobs, job IDs, outcomes and schedules of `odradek/queue`

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  nullableBytes,
  nullableString,
  string,
  struct,
  uuid,
  type Written,
  ZERO_UUID,
} from '../schema.ts'

/** Adds a job, unless an unfinished one has its ID. */
export const ADD = 0
/** Looks for a job that holds the ID. `key` names the schedule that asks, if one does. */
export const FIND = 1
/** Removes a job that is not due yet. */
export const CANCEL = 2
/** Creates or replaces the schedule whose name is `id`. */
export const SCHEDULE = 3
export const UNSCHEDULE = 4
export const FIND_SCHEDULE = 5
/**
 * Announces, in the partition that the ID hashes to, that a job is about to be added to `home`.
 * The result has `existed` if another job with the ID is being added to a different partition.
 */
export const CLAIM = 6
export const UNCLAIM = 7
/** Like ADD, for a dead letter. Its token is remembered until a CONFIRM, or for a day. */
export const REPLAY = 8
export const CONFIRM = 9
/** Fails unless the topic has `queue.enable=true`, or lacks a value and the client may set it. */
export const DECLARE = 10
// The number 11 has another meaning to older clients and nodes.
/** Cancels the unfinished job with the ID, or counts it if `isPreview` is set. */
export const CANCEL_JOB = 12
/** The same for the jobs of `key` below `offset`, or below the end of the log if that is -1. */
export const CANCEL_KEY = 13
/** Gives the job at `offset` its outcome. The result has `existed` if it was cancelled first. */
export const FINISH = 14
/** Asks for an outcome. If the job is unfinished, the request's `watcher` gets it from AWAIT. */
export const OUTCOME = 15
/** Waits up to `delayMs` for outcomes of the `watcher`, from any partition of this node. */
export const AWAIT = 16
/** The level of `odradek.version` that the operations from CANCEL_JOB on need. */
export const OUTCOMES_LEVEL = 7

/** The `status` of a job. UNKNOWN includes an outcome that has expired. */
export const UNKNOWN = 0
export const UNFINISHED = 1
/** The `value` is the result, or the error message. */
export const COMPLETED = 2
export const FAILED = 3
/** The job was cancelled while it waited, or while it ran. */
export const REMOVED = 4
export const ABORTED = 5

/** The offset in the result of a FIND whose ID is that of the ticks of one of its schedules. */
export const OF_SCHEDULE = -2
/** Replaces OF_SCHEDULE if a schedule asks, and another one has the ID. */
export const OF_OTHER_SCHEDULE = -3

/** The headers that the broker adds to a job. The receipt is not part of the job's contents. */
export const ID_HEADER = 'odradek.id'
export const RECEIPT_HEADER = 'odradek.receipt'

/** The header of a job that gets an outcome. It says for how many milliseconds that is kept. */
export const KEEP_HEADER = 'odradek.outcome.ms'

export const KEEP_MS_MAX = 7 * 86_400_000
export const ID_LENGTH_MAX = 250
export const DELAY_MS_MAX = 366 * 86_400_000
export const OPERATIONS_MAX = 2000

/** A schedule ticks by `cron`, or else at each multiple of `everyMs`. */
export const timing = {
  cron: string({ default: '' }),
  timeZone: string({ default: '' }),
  everyMs: int64({ default: 0 }),
}

const request = struct({
  topic: string(),
  partition: int32(),
  operations: array({
    kind: int8(),
    id: string(),
    /** A random number, by which the broker recognizes the retry of an ADD. */
    token: int32({ default: 0 }),
    home: int32({ default: -1 }),
    /** The job is due after the delay, and not before the time. */
    delayMs: int64({ default: 0 }),
    runAtMs: int64({ default: 0 }),
    ...timing,
    key: nullableBytes({ default: null }),
    value: nullableBytes({ default: null }),
    headers: array({ key: string(), value: nullableBytes() }),
    offset: int64({ tag: 0, default: -1 }),
    status: int8({ tag: 1, default: UNKNOWN }),
    isPreview: bool({ tag: 2, default: false }),
  }),
  /** The share group whose jobs the response counts. */
  countedGroup: nullableString({ default: null }),
  listsSchedules: bool({ default: false }),
  /** With `countedGroup`, asks for `keys`: this one, or this many with the most unfinished jobs. */
  countedKey: nullableBytes({ tag: 0, default: null }),
  longestKeys: int32({ tag: 1, default: 0 }),
  /** The request fails with POLICY_VIOLATION unless the topic is a queue of only this group. */
  replayGroup: nullableString({ tag: 2, default: null }),
  /** The share group of the worker that sends FINISH. */
  workerGroup: nullableString({ tag: 3, default: null }),
  /** A random name that connects OUTCOME with AWAIT. */
  watcher: string({ tag: 4, default: '' }),
  /** The topic of the jobs in FINISH, because a successor with its name has the same offsets. */
  topicId: uuid({ tag: 5, default: ZERO_UUID }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  results: array({
    errorCode: int16(),
    errorMessage: nullableString({ default: null }),
    /** Whether the partition already had the job or the schedule. */
    existed: bool(),
    offset: int64(),
    /** True if that job has the operation's token, and so is not another job with its ID. */
    isSameJob: bool({ tag: 0, default: false }),
    /** The numbers of waiting and of running jobs that were cancelled. */
    removed: int64({ tag: 1, default: 0 }),
    aborted: int64({ tag: 2, default: 0 }),
  }),
  /** `queued` is an upper bound, and includes the jobs that are running or wait for a retry. */
  queued: int64({ default: 0 }),
  running: int64({ default: 0 }),
  retrying: int64({ default: 0 }),
  delayed: int64({ default: 0 }),
  /** True if the topic is a queue of other groups only, and the counted one has never read it. */
  hasOtherGroup: bool({ default: false }),
  schedules: array({ name: string(), ...timing, nextMs: int64() }),
  /** Only the topic's readers get the longest keys. With `countedKey`, `delayed` is the key's. */
  keys: array(
    { key: nullableBytes(), waiting: int64(), running: int64(), retrying: int64() },
    { tag: 0 },
  ),
  /** True if the numbers in `keys` cover the whole log. */
  areKeysCounted: bool({ tag: 1, default: false }),
  /** One for each OUTCOME, which has no entry in `results`, or any number for AWAIT. */
  outcomes: array(
    {
      id: string(),
      partition: int32(),
      offset: int64(),
      status: int8(),
      endedMs: int64(),
      value: nullableBytes(),
    },
    { tag: 2 },
  ),
})

export type QueueJobsRequest = Infer<typeof request>
export type QueueJobsResponse = Written<typeof response>
export type JobOperation = QueueJobsRequest['operations'][number]
export type JobResult = QueueJobsResponse['results'][number]
export type JobStatus = Infer<typeof response>['outcomes'][number]

/** Returns how long the outcome of a job is kept, or 0 if it gets none. */
export function keepMsOf({ headers }: { headers: readonly JobOperation['headers'][number][] }) {
  const keepMs = Number(headers.find(({ key }) => key === KEEP_HEADER)?.value?.toString())
  return keepMs >= 1 ? Math.min(Math.floor(keepMs), KEEP_MS_MAX) : 0
}

/** Returns the ID that the ticks of a schedule have in common, which is its last header. */
export function tickIdOf({ headers }: Pick<JobOperation, 'headers'>): string | undefined {
  const last = headers.at(-1)
  return last?.key === ID_HEADER ? last.value?.toString() : undefined
}

export function sizeOf({
  id,
  key,
  value,
  headers,
}: Pick<JobOperation, 'id' | 'key' | 'value' | 'headers'>): number {
  const headerBytes = headers.reduce(
    (sum, one) => sum + one.key.length + (one.value?.length ?? 0),
    0,
  )
  return id.length + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
}

export const queueJobs = defineApiSchema({
  // The key is far above Kafka's, but low enough for the tables by key to remain plain arrays.
  key: 1000,
  name: 'QueueJobs',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
