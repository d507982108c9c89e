/** Records that can't be processed: what is said of them, and how they are set aside. */
import { UserError } from '../base/errors.ts'
import type { ConsumedRecord } from '../kafka/client/consumer.ts'
import type { Output } from './partition.ts'
import type { Step } from './step.ts'

/** Another try would read the same bytes. */
export class Unreadable extends Error {
  override readonly name = 'Unreadable'
}

/** It has none, or one that would end all windows. */
export class BadTime extends Unreadable {}

/** State can't be read: that is no fault of the record at hand, which is not set aside. */
export class UnreadableState extends UserError {}

/** Who reads: a function, or an application. */
type Reader = Pick<Step, 'name' | 'from'>

export class RecordError extends Error {
  override readonly name = 'RecordError'
  readonly step: Reader

  constructor(step: Reader, record: ConsumedRecord, tries: number, cause: unknown) {
    const place = `${record.topic}-${record.partition} offset ${record.offset}`
    const reason = cause instanceof Error ? cause.message : String(cause)
    const often = tries === 1 ? '' : ` ${tries} times`
    const what =
      cause instanceof Unreadable
        ? `can't read ${place}: ${reason}`
        : `failed${often} at ${place}: ${reason}`
    super(`${step.name} ${what}`, { cause })
    this.step = step
  }
}

/** For a step without a topic for such records. */
export function whatToDo({ step, cause }: RecordError): string {
  const aside = `or let such records go to a topic of their own: { dead: '${step.from.name}-dead' }`
  if (cause instanceof BadTime) {
    return `Nothing was kept of it. Check the clocks of its producer and of this machine, ${aside}`
  }
  return cause instanceof Unreadable
    ? `Nothing was kept of it. Read the topic with the codec that it was written with, ${aside}`
    : 'Nothing was kept of it, and the application goes on there when it starts again. ' +
        `Mend the function, ${aside}`
}

/** The record as it was, with headers as Kafka Streams writes them (KIP-1034). */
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
