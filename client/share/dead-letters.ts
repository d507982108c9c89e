/** A share group's dead-letter records (KIP-1191): their headers, and what a replay writes. */
import type { LogRecord } from '../../wire/batch/records.ts'
import { partitionForKey } from '../partitioner.ts'
import type { ProducerRecord } from '../producer.ts'

const PREFIX = '__dlq.errors.'

/** Where a dead letter comes from, and why it failed. */
export interface Origin {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly group: string
  readonly deliveryCount: number
  readonly message: string
  /** The job's timestamp, which identifies the job of a letter that has no copy of it. */
  readonly timestampMs?: number
}

/** Returns a copy of a record with the headers that a broker would add. */
export function deadLetterOf(record: LogRecord, origin: Origin): ProducerRecord {
  const { deliveryCount, timestampMs, ...named } = origin
  const stamp = timestampMs === undefined ? {} : { timestamp: timestampMs }
  const added = Object.entries({ ...named, 'delivery.count': deliveryCount, ...stamp }).map(
    ([name, text]) => {
      return { key: PREFIX + name, value: Buffer.from(String(text)) }
    },
  )
  const { key, value, headers } = withoutOrigin(record)
  return { key, value, headers: [...headers, ...added] }
}

/** Returns undefined if the record is not a dead letter. */
export function originOf({ headers }: LogRecord): Origin | undefined {
  const read = (name: string) =>
    headers.findLast(({ key }) => key === PREFIX + name)?.value?.toString()
  const topic = read('topic')
  const group = read('group')
  const timestamp = read('timestamp')
  const isPlaced = [read('partition'), read('offset')].every((text) =>
    /^\d{1,15}$/.test(text ?? ''),
  )
  if (topic === undefined || group === undefined || !isPlaced) return undefined
  return {
    topic,
    partition: Number(read('partition')),
    offset: Number(read('offset')),
    group,
    deliveryCount: Number(read('delivery.count')),
    message: read('message') ?? '',
    ...(timestamp !== undefined && { timestampMs: Number(timestamp) }),
  }
}

/**
 * Returns the record that replays a dead letter into the queue, which has `partitionCount`
 * partitions. A letter may lack a copy of its job. Then `readOriginal` is asked for the record at
 * the job's offset, and the result is undefined if the job is gone.
 */
export async function replayOf(
  letter: LogRecord,
  origin: Origin,
  partitionCount: number,
  readOriginal: () => Promise<LogRecord | undefined>,
) {
  const hasCopy = letter.key !== null || letter.value !== null
  const job = hasCopy
    ? letter
    : origin.partition < partitionCount
      ? await readOriginal()
      : undefined
  if (job === undefined) return undefined
  // If the topic has been recreated, the offset holds another job.
  const { timestampMs } = origin
  const isSame =
    timestampMs === undefined
      ? job.timestampMs <= letter.timestampMs
      : job.timestampMs === timestampMs
  if (!hasCopy && !isSame) return undefined
  // The job's own partition is right whichever partitioner its producer uses.
  const fallback = job.key === null ? 0 : partitionForKey(job.key, partitionCount)
  return {
    ...withoutOrigin(job),
    partition: origin.partition < partitionCount ? origin.partition : fallback,
  }
}

/** Returns the contents that a dead letter had before it failed. */
export function withoutOrigin({ key, value, headers }: LogRecord) {
  return { key, value, headers: headers.filter((header) => !header.key.startsWith(PREFIX)) }
}
