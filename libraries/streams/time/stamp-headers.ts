/**
 * The headers in which a record carries its stamp through a topic that its application reads again.
 *
 * In a repartition topic, the value of `odradek.order` is `# seenMs(8) ms(8) tie`.
 * In any other topic, `odradek.loop` has `APP,TOPIC,` in front of the same value.
 */

import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import { LOOP_HEADER as LOOP, ORDER_HEADER as ORDER } from '../../client/admin/stream-topics.ts'
import type { BatchReader } from '../../client/fetched-batches.ts'
import type { ProducerRecord } from '../../client/producer-record.ts'
import { unstampedMsOf } from '../migrations/old-records.ts'
import { Moment, type WallMs } from './stamp.ts'

const ORDER_BYTES = Buffer.from(ORDER)
const MARK = 0x23
const SEEN_AT = 1
const MS_AT = 9
const TIE_AT = 17

function encoded(prefix: string, { ms, tie, seenMs }: Moment): Buffer {
  const at = prefix.length
  const bytes = Buffer.allocUnsafe(at + TIE_AT + tie.length)
  if (at > 0) bytes.write(prefix, 'latin1')
  bytes[at] = MARK
  bytes.writeDoubleBE(seenMs, at + SEEN_AT)
  bytes.writeDoubleBE(ms, at + MS_AT)
  for (let i = 0; i < tie.length; i++) bytes[at + TIE_AT + i] = tie.charCodeAt(i)
  return bytes
}

/** The clock of another machine can be ahead, so a record is never seen later than it arrived. */
function decoded(bytes: Buffer, at: number, end: number, arrivedMs: WallMs): Moment | undefined {
  if (end < at + TIE_AT || bytes[at] !== MARK) return undefined
  const seenMs = Math.min(arrivedMs, bytes.readDoubleBE(at + SEEN_AT))
  return new Moment(
    bytes.readDoubleBE(at + MS_AT),
    bytes.toString('latin1', at + TIE_AT, end),
    seenMs,
  )
}

/** Stamps a record for a repartition topic. */
export function withStamp(record: ProducerRecord, moment: Moment): ProducerRecord {
  const stamp = { key: ORDER, value: encoded('', moment) }
  return { ...record, headers: [...(record.headers ?? []), stamp] }
}

/** Returns the stamp of a repartitioned record, which is in its last headers. */
export function stampOf(reader: BatchReader, arrivedMs: WallMs): Moment {
  const { bytes, cursor, timestampMs } = reader
  let stamp: Moment | undefined
  let decimalMs: number | undefined
  cursor.firstHeader()
  for (let left = cursor.headerCount; left > 0; left--) {
    cursor.nextHeader()
    const { headerValueStart: at, headerValueLength: length } = cursor
    decimalMs = undefined
    if (!isOrder(bytes, cursor.headerKeyStart, cursor.headerKeyLength)) stamp = undefined
    else if (length > 0 && bytes[at] === MARK) stamp = decoded(bytes, at, at + length, arrivedMs)
    else if (length > 0) decimalMs = Number(bytes.toString('latin1', at, at + length))
    if (Number.isNaN(decimalMs)) decimalMs = undefined
  }
  // A replayed dead letter has no stamp either.
  const unstampedMs = unstampedMsOf(stamp?.ms, decimalMs, timestampMs)
  return unstampedMs === undefined ? stamp! : new Moment(unstampedMs, '', arrivedMs)
}

function isOrder(bytes: Buffer, at: number, length: number): boolean {
  if (length !== ORDER_BYTES.length) return false
  for (let i = 0; i < length; i++) if (bytes[at + i] !== ORDER_BYTES[i]) return false
  return true
}

/** Identifies a topic that an application both writes and reads. */
export interface Loop {
  readonly app: string
  readonly topic: string
}

/** Stamps a record for such a topic. */
export function withLoopStamp(
  record: ProducerRecord,
  { app, topic }: Loop,
  moment: Moment,
): ProducerRecord {
  const header = { key: LOOP, value: encoded(`${app},${topic},`, moment) }
  return { ...record, headers: [...(record.headers ?? []), header] }
}

/** Returns undefined unless the application itself wrote the record to this topic. */
export function loopStampOf(
  reader: BatchReader,
  { app, topic }: Loop,
  arrivedMs: WallMs,
): Moment | undefined {
  const last = reader.headers().at(-1)
  if (last?.key !== LOOP || last.value === null) return undefined
  const at = last.value.indexOf(MARK)
  const isOwn = last.value.toString('latin1', 0, at).startsWith(`${app},${topic},`)
  return isOwn ? decoded(last.value, at, last.value.length, arrivedMs) : undefined
}

export function withoutStamp(headers: readonly RecordHeader[]): readonly RecordHeader[] {
  const length = headers.findLastIndex(({ key }) => key !== ORDER && key !== LOOP) + 1
  return length === headers.length ? headers : headers.slice(0, length)
}
