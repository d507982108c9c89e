/** Errors for records that cannot be processed, and the dead-letter records made from them. */

import { messageOf, UserError } from '../../base/errors.ts'
import type { RecordHeader } from '../../base/wire/batch/records.ts'
import { ProcessingError } from '../client/errors.ts'
import type { ConsumedRecord } from '../client/fetched-batches.ts'
import type { Log } from '../client/observe/log.ts'
import { type Codec, decodeAt } from '../client/topics/codec.ts'
import type { Position } from './partition.ts'

/** A deserialization error. It is not retried, because a retry would read the same bytes. */
export class Unreadable extends Error {
  override readonly name = 'Unreadable'
}

/** The record has no timestamp, or one so far in the future that it would close every window. */
export class BadTime extends Unreadable {}

/** Stored state cannot be decoded. The current record is not at fault and is not dead-lettered. */
export class UnreadableState extends UserError {}

/** A result or a state value exceeds the size limit of the topic that it would be written to. */
export class TooLarge extends Error {
  override readonly name = 'RecordTooLarge'

  constructor(topic: string, sizeBytes: number) {
    super(`a record of ${sizeBytes} bytes for ${topic} exceeds the topic's max.message.bytes`)
  }
}

/** A key contradicts the partitioner that the program has declared, or that was inferred. */
export class MisplacedKey extends Error {
  readonly remedy: string
  readonly isDeclared: boolean

  constructor(message: string, remedy: string, isDeclared: boolean) {
    super(message)
    this.remedy = remedy
    this.isDeclared = isDeclared
  }
}

/** Creates the error for a key or value that is missing or was written with another codec. */
export function unreadable(what: string, codec?: string, error?: unknown): Unreadable {
  if (codec === undefined) return new Unreadable(`the record has no ${what}`)
  return new Unreadable(`the ${what} is not valid ${codec} (${messageOf(error)})`, { cause: error })
}

/** Decodes a key or value. Throws Unreadable if it is missing or invalid. */
export function decodedPart(
  bytes: Buffer | null,
  codec: Codec<unknown>,
  what: string,
  headers: readonly RecordHeader[] = [],
): unknown {
  if (bytes === null) throw unreadable(what)
  try {
    if (codec.decodeWithHeaders !== undefined) return codec.decodeWithHeaders(bytes, headers)
    return decodeAt(codec, bytes, 0, bytes.length)
  } catch (error) {
    throw unreadable(what, codec.name, error)
  }
}

/** An input record, a result or a timer that could not be processed. */
export interface Failed {
  /** The handler or operator, or the application for an input record of its operators. */
  readonly operator: string
  /** Identifies the failed item in a message. */
  readonly what: string
  /** The input record that the item comes from, if it comes from a single one. */
  readonly position?: Position
  readonly record: Pick<ConsumedRecord, 'key' | 'value' | 'timestampMs' | 'headers'>
}

export function failedRecord(operator: string, record: ConsumedRecord): Failed {
  return { operator, what: nameOf(record), position: record, record }
}

const KEY_CHARACTERS_MAX = 200

/** Describes a value that an operator has computed. It is dead-lettered as JSON. */
export function failedResult(
  operator: string,
  row: { readonly key: unknown; readonly value: unknown; readonly timestampMs: number },
  headers: readonly RecordHeader[],
  position?: Position,
): Failed {
  const key = typeof row.key === 'string' ? Buffer.from(row.key) : jsonOf(row.key)
  const record = { key, value: jsonOf(row.value), timestampMs: row.timestampMs, headers }
  if (position !== undefined && position.offset >= 0) {
    return { operator, what: nameOf(position), position, record }
  }
  return { operator, what: `its result for key ${shownKey(row.key)}`, record }
}

/** Formats a decoded key for a message. */
function shownKey(key: unknown): string {
  const text = key instanceof Uint8Array ? `0x${key.toHex()}` : key
  return (typeof text === 'string' ? text : String(jsonOf(text))).slice(0, KEY_CHARACTERS_MAX)
}

function nameOf({ topic, partition, offset }: Position): string {
  return `${topic}-${partition} offset ${offset}`
}

function jsonOf(value: unknown): Buffer | null {
  if (value === null || value === undefined) return null
  try {
    const text = JSON.stringify(value, (_, one) => (typeof one === 'bigint' ? String(one) : one))
    return Buffer.from(text)
  } catch {
    // The value is cyclic or is a function.
    return Buffer.from(Object.prototype.toString.call(value))
  }
}

/** An item whose last attempt has failed. */
export interface Failure extends Failed {
  readonly attempts: number
  readonly cause: unknown
}

function textOf({ operator, what, attempts, cause }: Failure): string {
  const often = attempts === 1 ? '' : ` ${attempts} times`
  const verb = cause instanceof Unreadable ? 'cannot read' : `failed${often} at`
  return `${operator} ${verb} ${what}: ${messageOf(cause)}`
}

/** Returns the error that stops the application when there is no dead-letter topic. */
export function withAdvice(failed: Failure, input: string): Error {
  const { cause } = failed
  const name = failed.position?.topic.endsWith('-repartition') ? failed.operator : input
  let orElse = `, or set a dead-letter topic: { deadLetter: '${name}-dead' }`
  let advice = 'Fix the function that failed'
  if (cause instanceof TooLarge) advice = 'Write smaller values, raise max.message.bytes'
  if (cause instanceof Unreadable) advice = 'Read the topic with the codec that it was written with'
  if (cause instanceof BadTime) advice = 'Check the clocks of its producer and of this machine'
  if (cause instanceof MisplacedKey) {
    advice = cause.remedy
    orElse = `. To skip such records, declare the partitioner and { deadLetter: '${name}-dead' }`
  }
  const status = 'It had no effect and will be retried after a restart.'
  const code = cause instanceof Unreadable ? 'undecodable' : 'handler_failed'
  const at = failed.position ?? { topic: input, partition: -1, offset: -1 }
  return new ProcessingError(`${textOf(failed)}. ${status} ${advice}${orElse}`, at, cause, code)
}

/** Logs that a record is being sent to the dead-letter topic. */
export function logDeadLetter(log: Log, deadLetterTopic: string, failed: Failure): void {
  const { operator, position } = failed
  log(`${textOf(failed)}; sending it to the dead-letter topic ${deadLetterTopic}`, {
    event: 'streams.dead_lettered',
    handler: operator,
    ...(position !== undefined && {
      topic: position.topic,
      partition: position.partition,
      offset: position.offset,
    }),
    deadLetterTopic,
  })
}

/** Returns the result of a user function. Throws UserError if it is a promise. */
export function synchronous<T>(result: T, what: string): T {
  if (!(result instanceof Promise)) return result
  result.catch(() => {})
  throw new UserError(
    `the function passed to ${what} returned a promise, but it must be synchronous; ` +
      'use mapAsync for asynchronous work',
  )
}
