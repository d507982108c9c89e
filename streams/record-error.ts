/** Errors for records that cannot be processed, and the dead-letter records made from them. */

import { UserError } from '../base/errors.ts'
import type { ConsumedRecord } from '../kafka/client/consumer.ts'
import type { Log } from './log.ts'
import type { Output } from './partition.ts'

/** A deserialization error. It is not retried, because a retry would read the same bytes. */
export class Unreadable extends Error {
  override readonly name = 'Unreadable'
}

/** The record has no timestamp, or one so far in the future that it would close every window. */
export class BadTime extends Unreadable {}

/** Stored state cannot be decoded. The current record is not at fault and is not dead-lettered. */
export class UnreadableState extends UserError {}

/** The handler or application that read the record. */
interface Reader {
  readonly name: string
  readonly from: { readonly name: string }
}

export class RecordError extends Error {
  override readonly name = 'RecordError'
  readonly step: Reader

  constructor(step: Reader, record: ConsumedRecord, tries: number, cause: unknown) {
    const place = `${record.topic}-${record.partition} offset ${record.offset}`
    const reason = cause instanceof Error ? cause.message : String(cause)
    const often = tries === 1 ? '' : ` ${tries} times`
    const what =
      cause instanceof Unreadable
        ? `cannot read ${place}: ${reason}`
        : `failed${often} at ${place}: ${reason}`
    super(`${step.name} ${what}`, { cause })
    this.step = step
  }
}

/** Returns advice for the user when a record fails and no dead-letter topic is configured. */
export function whatToDo({ step, cause }: RecordError): string {
  const orElse = `or set a dead-letter topic: { dead: '${step.from.name}-dead' }`
  const status = 'The record had no effect and will be retried after a restart.'
  if (cause instanceof BadTime) {
    return `${status} Check the clocks of its producer and of this machine, ${orElse}`
  }
  return cause instanceof Unreadable
    ? `${status} Read the topic with the codec that it was written with, ${orElse}`
    : `${status} Fix the function that failed, ${orElse}`
}

/** Returns the original record with the error headers that Kafka Streams adds (KIP-1034). */
export function deadLetter(topic: string, record: ConsumedRecord, error: RecordError): Output {
  const cause = error.cause instanceof Error ? error.cause : new Error(String(error.cause))
  const about = {
    exception: cause.name,
    message: cause.message,
    stacktrace: cause.stack ?? '',
    topic: record.topic,
    partition: String(record.partition),
    offset: String(record.offset),
  }
  const headers = Object.entries(about).map(([name, text]) => {
    return { key: `__streams.errors.${name}`, value: Buffer.from(text) }
  })
  const { key, value, timestampMs } = record
  return { topic, record: { key, value, timestampMs, headers: [...record.headers, ...headers] } }
}

/** Logs that a record is being sent to the dead-letter topic. */
export function logDeadLetter(
  log: Log,
  deadLetterTopic: string,
  record: ConsumedRecord,
  error: RecordError,
): void {
  const { topic, partition, offset } = record
  log(`${error.message}; sending it to the dead-letter topic ${deadLetterTopic}`, {
    event: 'streams.dead_lettered',
    handler: error.step.name,
    topic,
    partition,
    offset,
    deadLetterTopic,
  })
}
