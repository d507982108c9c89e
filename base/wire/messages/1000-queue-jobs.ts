// QueueJobs, v0
// Odradek's own API, for the delayed jobs, job IDs and schedules of `odradek/queue`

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
  type Written,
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

/** The offset in the result of a FIND whose ID is that of the ticks of one of its schedules. */
export const OF_SCHEDULE = -2
/** Replaces OF_SCHEDULE if a schedule asks, and another one has the ID. */
export const OF_OTHER_SCHEDULE = -3

/** The headers that the broker adds to a job. The receipt is not part of the job's contents. */
export const ID_HEADER = 'odradek.id'
export const RECEIPT_HEADER = 'odradek.receipt'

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
  }),
  /** The share group whose jobs the response counts. */
  countedGroup: nullableString({ default: null }),
  listsSchedules: bool({ default: false }),
  /** With `countedGroup`, asks for `keys`: this one, or this many with the most unfinished jobs. */
  countedKey: nullableBytes({ tag: 0, default: null }),
  longestKeys: int32({ tag: 1, default: 0 }),
  /** The request fails with POLICY_VIOLATION unless the topic is a queue of only this group. */
  replayGroup: nullableString({ tag: 2, default: null }),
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
})

export type QueueJobsRequest = Infer<typeof request>
export type QueueJobsResponse = Written<typeof response>
export type JobOperation = QueueJobsRequest['operations'][number]
export type JobResult = QueueJobsResponse['results'][number]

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
