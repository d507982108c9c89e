/** Validates and encodes the records of `send`. */

import type { Clock } from '../../../base/clock.ts'
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { type NewValue, sizedText } from '../../../base/wire/batch/new-value.ts'
import { ofAttempt } from '../consume/attempt.ts'
import { withHandledDigits } from '../consume/handled-value.ts'
import type { Tracer } from '../observe/tracing.ts'
import { between } from '../options/values.ts'
import type { Delivered, OutgoingRecord as Encoded } from '../producer.ts'
import { bytesOfView, type Codec, textToEncode } from '../topics/codec.ts'
import { expectTopic, type Topic } from '../topics/topic.ts'
import type { ProducerRecord, Sender } from '../types.ts'

type AnyRecord = ProducerRecord<unknown, unknown>

const FIELDS: OptionNames<AnyRecord> = {
  key: true,
  value: true,
  headers: true,
  partition: true,
  timestampMs: true,
}
const NO_HEADERS: NonNullable<Encoded['headers']> = []

/** Records are encoded during the call, so that the caller may change its objects afterwards. */
export function senderOf(
  clock: Clock,
  tracer: Tracer | undefined,
  send: (topic: string, records: readonly Encoded[]) => Promise<Delivered[]>,
): Sender['send'] {
  return ((
    topic: Topic<unknown, unknown>,
    given: AnyRecord | readonly AnyRecord[],
    extra?: unknown,
  ) => {
    try {
      if (extra !== undefined)
        throw new UserError(
          'send() takes no options; it always uses acks=all, and connect() has the other settings',
        )
      expectTopic('send()', topic)
      const nowMs = clock.nowMs()
      const isMany = Array.isArray(given)
      const records = isMany
        ? given.map((one) => encode(topic, one, nowMs))
        : [encode(topic, given as AnyRecord, nowMs)]
      const sent =
        tracer === undefined
          ? send(topic.name, records)
          : tracer.send(topic.name, records, (traced) => send(topic.name, traced))
      const timed = ofAttempt(clock, sent)
      return isMany ? timed : timed.then(first)
    } catch (error) {
      return Promise.reject(error)
    }
  }) as Sender['send']
}

const first = (delivered: readonly Delivered[]) => delivered[0]!

function encode(topic: Topic<unknown, unknown>, record: AnyRecord, nowMs: number): Encoded {
  checkOptionNames('a record', record, FIELDS)
  const { key = null, value, headers, partition, timestampMs = nowMs } = record
  if (value === undefined)
    throw new UserError(`a record for ${topic.name} has no value; null is a tombstone`)
  if (key !== null && topic.key === undefined) {
    throw new UserError(
      `a record has a key, but topic ${topic.name} was declared without a key codec`,
    )
  }
  return {
    key: key === null ? null : encoded(topic.key!, key),
    value: value === null ? null : encodedValue(topic.value, withHandledDigits(value)),
    headers: headers === undefined ? NO_HEADERS : headersOf(headers),
    partition: partition === undefined ? undefined : between('partition', partition, 0),
    timestampMs: between('timestampMs', timestampMs, 0, Number.MAX_SAFE_INTEGER),
  }
}

function encodedValue(codec: Codec<unknown>, value: unknown): NewValue {
  const text = textToEncode(codec, value)
  return text === undefined ? encoded(codec, value) : sizedText(text)
}

function encoded(codec: Codec<unknown>, value: unknown): Uint8Array {
  const bytes = codec.encode(value)
  if (!ArrayBuffer.isView(bytes))
    throw new TypeError(`the codec ${codec.name} did not return bytes`)
  return ArrayBuffer.isView(value) ? Buffer.from(bytesOfView(bytes)) : bytesOfView(bytes)
}

function headersOf(headers: NonNullable<AnyRecord['headers']>): NonNullable<Encoded['headers']> {
  if (typeof headers !== 'object' || headers === null || Symbol.iterator in headers) {
    throw new UserError("headers must be an object such as { name: 'value' }")
  }
  return Object.entries(headers).map(([key, value]) => {
    if (value === null) return { key, value }
    if (typeof value === 'string') return { key, value: Buffer.from(value) }
    if (ArrayBuffer.isView(value)) return { key, value: Buffer.from(bytesOfView(value)) }
    throw new UserError(`header ${key} must be a string, bytes or null, not ${String(value)}`)
  })
}
