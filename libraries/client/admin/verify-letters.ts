/** Compares dead letters with the records that they name, and says what a replay writes. */

import type { LogRecord } from '../../../base/wire/batch/records.ts'
import { RECEIPT_HEADER } from '../../../base/wire/messages/1000-queue-jobs.ts'
import { isOmitted, type Origin, withoutOrigin, writerOf } from '../dead-letters.ts'
import { partitionForKey } from '../partitioner.ts'
import { LOOP_HEADER, ORDER_HEADER } from './stream-topics.ts'

/** Several queues and groups can have the same dead-letter topic. */
export function isLetterOf(
  origin: Origin | undefined,
  { queue, group }: { readonly queue: string; readonly group: string },
): origin is Origin {
  return origin?.topic === queue && origin.group === group
}

/** The record at a job's offset. It is `uncommitted` if its transaction is aborted or open. */
export type Original = LogRecord | 'uncommitted' | undefined

/**
 * `job` is missing if the letter cannot be replayed. A `doubt` completes "The dead letter ...". A
 * letter with both may be genuine, but the queue holds no evidence of that.
 */
export interface Verdict {
  readonly job?: LogRecord
  readonly doubt?: string
  /** Whether neither the letter nor the queue has the job. */
  readonly isGone?: boolean
  /** Whether the queue has the job, and the letter has nothing to compare with it. */
  readonly isBare?: boolean
}

const isSame = (a: Buffer | null, b: Buffer | null) => (a && b ? a.equals(b) : a === b)

/** A stamp is the place of one record in its application's order, so no copy has it. */
const withoutStamps = (headers: LogRecord['headers']) =>
  headers.filter(({ key }) => key !== ORDER_HEADER && key !== LOOP_HEADER)

function isCopy(letter: LogRecord, original: LogRecord): boolean {
  const own = withoutStamps(withoutOrigin(letter).headers)
  const other = withoutStamps(withoutOrigin(original).headers)
  return (
    isSame(letter.key, original.key) &&
    isSame(letter.value, original.value) &&
    own.length === other.length &&
    own.every(({ key, value }, at) => key === other[at]!.key && isSame(value, other[at]!.value))
  )
}

/**
 * Compares a letter with the job that it names. Anybody who may write to the dead-letter topic can
 * forge one, so it is verified only if it repeats the job's contents or exact timestamp.
 */
export function verify(letter: LogRecord, origin: Origin, original: Original): Verdict {
  if (original === 'uncommitted') return { doubt: 'names a record that is not committed' }
  if (original !== undefined && isCopy(letter, original)) return { job: original }
  const hasCopy = !isOmitted(letter)
  if (hasCopy && writerOf(letter, origin) === 'operator')
    return { doubt: 'may be a computed value' }
  const { timestampMs } = origin
  // If the topic has been recreated, the offset holds a later job.
  const isThere =
    original !== undefined &&
    (timestampMs === undefined
      ? original.timestampMs <= letter.timestampMs
      : original.timestampMs === timestampMs)
  if (!isThere) {
    return hasCopy
      ? {
          job: { ...letter, ...withoutOrigin(letter) },
          doubt: 'names a job that the queue does not have',
        }
      : { isGone: true, doubt: 'has no copy, and the queue no longer has the job' }
  }
  if (hasCopy) return { doubt: 'differs from the job that it names' }
  if (timestampMs !== undefined) return { job: original }
  return { job: original, isBare: true, doubt: 'has no copy, so it could name any job' }
}

/** Returns the record that replays a job into a queue of `partitionCount` partitions. */
export function replayOf(job: LogRecord, origin: Origin, partitionCount: number) {
  // The job's own partition is right whichever partitioner its producer uses.
  const fallback = job.key === null ? 0 : partitionForKey(job.key, partitionCount)
  const { key, value, headers } = job
  return {
    key,
    value,
    headers: withoutStamps(headers).filter((header) => header.key !== RECEIPT_HEADER),
    partition: origin.partition < partitionCount ? origin.partition : fallback,
  }
}
