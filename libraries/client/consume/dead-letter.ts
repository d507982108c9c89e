/** The dead letters of consumers and stream processing applications. */
import { isError, messageOf } from '../../../base/errors.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import { type ProducerRecord, sizeOf } from '../producer-record.ts'

export interface FailedRecord {
  /** The handler, the operator or the consumer group that failed. */
  readonly operator: string
  /** The input record that the failed one is, or comes from. */
  readonly position?: Pick<ConsumedRecord, 'topic' | 'partition' | 'offset'>
  readonly record: Pick<ConsumedRecord, 'key' | 'value' | 'timestampMs' | 'headers'>
}

const HEADER_CHARACTERS_MAX = 4000

/**
 * Returns the failed record with the error headers that Kafka Streams adds (KIP-1034). If that
 * would exceed `maxBytes`, only the headers that describe the error are kept.
 */
export function deadLetterOf(
  failed: FailedRecord,
  thrown: unknown,
  maxBytes: number,
): ProducerRecord {
  const cause = isError(thrown) ? thrown : new Error(messageOf(thrown))
  const { position, record, operator } = failed
  const about = {
    exception: cause.name,
    message: cause.message,
    stacktrace: cause.stack ?? '',
    ...(position !== undefined && {
      topic: position.topic,
      partition: String(position.partition),
      offset: String(position.offset),
    }),
  }
  const headers = Object.entries(about).map(([name, text]) => {
    const value = Buffer.from(messageOf(text).slice(0, HEADER_CHARACTERS_MAX))
    return { key: `__streams.errors.${name}`, value }
  })
  headers.push({ key: 'odradek.operator', value: Buffer.from(operator) })
  const { key, value, timestampMs } = record
  const whole = { key, value, timestampMs, headers: [...record.headers, ...headers] }
  if (sizeOf(whole) <= maxBytes) return whole
  headers.push({ key: 'odradek.omitted.bytes', value: Buffer.from(String(sizeOf(record))) })
  const short = { key, value: null, timestampMs, headers }
  return sizeOf(short) <= maxBytes ? short : { ...short, key: null }
}
