/** The headers of a share group's dead-letter records (KIP-1191). */
import type { LogRecord } from '../../wire/batch/records.ts'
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
  if (topic === undefined || group === undefined) return undefined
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

/** Returns the contents that a dead letter had before it failed. */
export function withoutOrigin({ key, value, headers }: LogRecord) {
  return { key, value, headers: headers.filter((header) => !header.key.startsWith(PREFIX)) }
}
