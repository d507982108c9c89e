/**
 * The dead letters of queues, consumers and stream applications. Each is a copy of its record, with
 * the headers that a broker adds for a share group (KIP-1191).
 */
import { isError, messageOf } from '../../base/errors.ts'
import type { LogRecord, RecordHeader } from '../../base/wire/batch/records.ts'
import { MESSAGE_TOO_LARGE } from '../../base/wire/errors.ts'
import { hasCode } from './errors.ts'
import { type ProducerRecord, sizeOf } from './producer-record.ts'

/** Where a dead letter comes from, and why it failed. */
export interface Origin {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly group: string
  readonly deliveryCount: number
  readonly message: string
  /** The record's timestamp, which identifies the record of a letter that has no copy of it. */
  readonly timestampMs?: number
}

export interface Failure extends Pick<Origin, 'group' | 'deliveryCount'> {
  readonly record: Pick<LogRecord, 'key' | 'value' | 'timestampMs' | 'headers'>
  /** The input record that the failed one is, or comes from. */
  readonly position?: Pick<Origin, 'topic' | 'partition' | 'offset'> | undefined
  readonly thrown: unknown
  /** The handler, operator or consumer group. With one, Kafka Streams' headers are added too. */
  readonly operator?: string
}

const PREFIX = '__dlq.errors.'
/** The prefix of Kafka Streams (KIP-1034). Consumers used to write only these headers. */
const STREAMS_PREFIX = '__streams.errors.'
const OPERATOR = 'odradek.operator'
const TIMESTAMP = 'odradek.timestamp'
const OMITTED = 'odradek.omitted.bytes'
const HEADER_CHARACTERS_MAX = 4000
const MESSAGE_CHARACTERS_MAX = 1000

/** Returns the letter, and then smaller ones that have less and less of the record. */
export function deadLettersOf(failure: Failure): ProducerRecord[] {
  const { record, position, group, deliveryCount, thrown, operator } = failure
  const { key, value, timestampMs } = record
  const error = isError(thrown) ? thrown : new Error(messageOf(thrown))
  const { topic, partition, offset } = position ?? {}
  const place = position && { topic, partition, offset }
  const message = messageOf(error).slice(0, MESSAGE_CHARACTERS_MAX)
  const about = headersOf(PREFIX, { ...place, group, message, 'delivery.count': deliveryCount })
  const stamp = headersOf(PREFIX, { timestamp: timestampMs })
  const details = { exception: error.name, message: error.message, stacktrace: error.stack ?? '' }
  const more =
    operator === undefined
      ? []
      : [
          ...headersOf(STREAMS_PREFIX, { ...details, ...place }),
          ...headersOf('', { [OPERATOR]: operator, [TIMESTAMP]: timestampMs }),
        ]
  const omitted = [...about, ...stamp, ...headersOf('', { [OMITTED]: sizeOf(record) })]
  // A chain of retry topics keeps its history, whereas a broker replaces the headers of a job.
  const { headers } = operator === undefined ? withoutOrigin(record) : record
  return [
    { key, value, headers: [...headers, ...about, ...more] },
    { key, value: null, headers: [...omitted, ...more] },
    { key: null, value: null, headers: [...omitted, ...more] },
    { key: null, value: null, headers: omitted },
  ]
}

/** Sends the largest letter that the topic takes. Resolves with false if it has no whole copy. */
export async function sendDeadLetter(
  failure: Failure,
  send: (letter: ProducerRecord) => Promise<unknown>,
): Promise<boolean> {
  const letters = deadLettersOf(failure)
  for (let at = 0; ; at++) {
    try {
      await send(letters[at]!)
      return at === 0
    } catch (error) {
      const isTooLarge = hasCode((error as Error).cause, [MESSAGE_TOO_LARGE])
      if (!isTooLarge || at === letters.length - 1) throw error
    }
  }
}

function headersOf(prefix: string, fields: Readonly<Record<string, unknown>>): RecordHeader[] {
  return Object.entries(fields).map(([name, text]) => {
    return {
      key: prefix + name,
      value: Buffer.from(messageOf(text).slice(0, HEADER_CHARACTERS_MAX)),
    }
  })
}

/**
 * Returns undefined if the record is not a dead letter. The letter of a timer or a result has no
 * position. With `topicOfResults`, it gets that topic, and the partition and offset -1.
 */
export function originOf(
  { headers }: Pick<LogRecord, 'headers'>,
  topicOfResults?: (group: string) => string,
): Origin | undefined {
  const lastAt = (name: string) => headers.findLastIndex(({ key }) => key === name)
  const textOf = (name: string) => headers[lastAt(name)]?.value?.toString()
  // A position before the end of an earlier failure's headers belongs to that failure.
  const operatorAt = lastAt(OPERATOR)
  const earlierAt = headers.findLastIndex(({ key }, at) => key === OPERATOR && at < operatorAt)
  const isOld = lastAt(`${PREFIX}group`) === -1
  const read = (name: string) => textOf((isOld ? STREAMS_PREFIX : PREFIX) + name)
  const topic = read('topic')
  const group = isOld ? textOf(OPERATOR) : read('group')
  const stampAt = Math.max(lastAt(`${PREFIX}timestamp`), lastAt(TIMESTAMP))
  // An earlier stamp is that of an earlier failure.
  const isOwnStamp = stampAt > lastAt(`${PREFIX}topic`)
  const timestamp = isOwnStamp ? headers[stampAt]!.value?.toString() : undefined
  const isPlaced = [read('partition'), read('offset')].every((text) =>
    /^\d{1,15}$/.test(text ?? ''),
  )
  if (group === undefined) return undefined
  const isUnplaced = !isOld && operatorAt !== -1 && lastAt(`${PREFIX}topic`) <= earlierAt
  if (isUnplaced ? topicOfResults === undefined : topic === undefined || !isPlaced) return undefined
  return {
    topic: isUnplaced ? topicOfResults!(group) : topic!,
    partition: isUnplaced ? -1 : Number(read('partition')),
    offset: isUnplaced ? -1 : Number(read('offset')),
    group,
    deliveryCount: isOld ? 1 : Number(read('delivery.count')),
    message: read('message') ?? '',
    ...(timestamp !== undefined && { timestampMs: Number(timestamp) }),
  }
}

/**
 * A `queue` letter is written by a broker or a worker. A `consumer` letter has an input record of a
 * consumer or a stream application, and that of an `operator` may have a computed value instead.
 */
export function writerOf({ headers }: LogRecord, { group }: Origin) {
  const lastAt = (name: string) => headers.findLastIndex(({ key }) => key === name)
  // A header before the group belongs to an earlier failure.
  if (lastAt(OPERATOR) <= lastAt(`${PREFIX}group`)) return 'queue'
  return headers[lastAt(OPERATOR)]!.value?.toString() === group ? 'consumer' : 'operator'
}

/** Whether the letter has neither the value nor the headers of its record. */
export function isOmitted({ key, value, headers }: LogRecord): boolean {
  return value === null && (key === null || headers.some((header) => header.key === OMITTED))
}

/** Returns the contents that a dead letter had before it failed. */
export function withoutOrigin({ key, value, headers }: Failure['record']) {
  const isOwn = (name: string) =>
    name.startsWith(PREFIX) ||
    name.startsWith(STREAMS_PREFIX) ||
    [OPERATOR, TIMESTAMP, OMITTED].includes(name)
  return { key, value, headers: headers.filter((header) => !isOwn(header.key)) }
}
