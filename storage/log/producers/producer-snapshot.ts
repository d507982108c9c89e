/**
 * Producer snapshots in Kafka's `NNN.snapshot` format: the state of all producers at offset NNN.
 * Kafka stores only each producer's last batch. The earlier cached batches follow in a trailer that
 * the same CRC covers and that Kafka's reader ignores.
 *
 * Invariant: a snapshot that fails its CRC or violates an invariant of Producers is not used.
 */
import { crc32c } from '../../../base/crc32c.ts'
import type { Steps } from '../../../base/slices.ts'
import {
  readInt16,
  readInt32,
  readInt64,
  safeTimestamp,
  writeInt16,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { CACHED_BATCHES, Producer } from './producer.ts'
import type { Producers } from './producer-state.ts'

const VERSION = 1
const CRC_AT = 2
const COUNT_AT = 6
const ENTRIES_AT = 10
const ENTRY_BYTES = 46
/** 'odra' in ASCII, which marks the start of the trailer. */
const TRAILER_MARK = 0x6f647261
const TRAILER_HEADER_BYTES = 8
const TRAILER_ENTRY_BYTES = 12
const CACHED_BYTES = 24
const PRODUCERS_PER_STEP = 1000
/** Other readers ignore the sequence of an entry that has no last offset. */
const UNKNOWN_SEQUENCE = -2

/** Encodes the state as it is at the first step. */
export function* encodeSnapshot(source: Producers): Steps<Buffer> {
  const producers = source.size < PRODUCERS_PER_STEP ? source : source.copy()
  let visited = 0
  let olderCount = 0
  let olderBytes = 0
  for (const { batches } of producers.values()) {
    if (++visited % PRODUCERS_PER_STEP === 0) yield
    if (batches.length <= 1) continue
    olderCount++
    olderBytes += TRAILER_ENTRY_BYTES + (batches.length - 1) * CACHED_BYTES
  }
  const trailerAt = ENTRIES_AT + producers.size * ENTRY_BYTES
  let olderAt = trailerAt + TRAILER_HEADER_BYTES
  const bytes = Buffer.alloc(olderCount === 0 ? trailerAt : olderAt + olderBytes)
  writeInt16(bytes, 0, VERSION)
  writeInt32(bytes, COUNT_AT, producers.size)
  if (olderCount > 0) {
    writeInt32(bytes, trailerAt, TRAILER_MARK)
    writeInt32(bytes, trailerAt + 4, olderCount)
  }
  let at = ENTRIES_AT
  visited = 0
  for (const producer of producers.values()) {
    if (++visited % PRODUCERS_PER_STEP === 0) yield
    at = writeEntry(bytes, at, producer)
    if (producer.batches.length > 1) olderAt = writeOlder(bytes, olderAt, producer)
  }
  writeInt32(bytes, CRC_AT, crc32c(bytes.subarray(COUNT_AT)))
  return bytes
}

function writeEntry(bytes: Buffer, at: number, producer: Producer): number {
  const { last } = producer
  writeInt64(bytes, at, producer.producerId)
  writeInt16(bytes, at + 8, producer.epoch)
  writeInt32(bytes, at + 10, producer.isSequenceUnknown ? UNKNOWN_SEQUENCE : producer.lastSequence)
  writeInt64(bytes, at + 14, last?.lastOffset ?? -1)
  writeInt32(bytes, at + 22, last?.offsetDelta ?? 0)
  writeInt64(bytes, at + 26, producer.lastTimestampMs)
  writeInt32(bytes, at + 34, producer.coordinatorEpoch)
  writeInt64(bytes, at + 38, producer.transactionStart)
  return at + ENTRY_BYTES
}

function writeOlder(bytes: Buffer, at: number, producer: Producer): number {
  const older = producer.batches.slice(0, -1)
  writeInt64(bytes, at, producer.producerId)
  writeInt32(bytes, at + 8, older.length)
  let position = at + TRAILER_ENTRY_BYTES
  for (const batch of older) {
    writeInt32(bytes, position, batch.lastSequence)
    writeInt64(bytes, position + 4, batch.lastOffset)
    writeInt32(bytes, position + 12, batch.offsetDelta)
    writeInt64(bytes, position + 16, batch.timestampMs)
    position += CACHED_BYTES
  }
  return position
}

/** Fills the empty `producers`. If the bytes are invalid, returns false and leaves it empty. */
export function* decodeSnapshot(
  bytes: Buffer,
  producers: Producers,
  nowMs: number,
): Steps<boolean> {
  const isValid = yield* readEntries(bytes, producers, nowMs)
  if (isValid) producers.orderTransactions()
  else producers.clear()
  return isValid
}

function* readEntries(bytes: Buffer, producers: Producers, nowMs: number): Steps<boolean> {
  if (bytes.length < ENTRIES_AT || readInt16(bytes, 0) !== VERSION) return false
  if (crc32c(bytes.subarray(COUNT_AT)) !== readInt32(bytes, CRC_AT) >>> 0) return false
  const count = readInt32(bytes, COUNT_AT)
  if (count < 0 || count > (bytes.length - ENTRIES_AT) / ENTRY_BYTES) return false
  let olderAt = ENTRIES_AT + count * ENTRY_BYTES
  let olderLeft = 0
  if (olderAt < bytes.length) {
    if (bytes.length - olderAt < TRAILER_HEADER_BYTES) return false
    if (readInt32(bytes, olderAt) !== TRAILER_MARK) return false
    olderLeft = readInt32(bytes, olderAt + 4)
    olderAt += TRAILER_HEADER_BYTES
  }
  for (let i = 0; i < count; i++) {
    if ((i + 1) % PRODUCERS_PER_STEP === 0) yield
    const producer = readEntry(bytes, ENTRIES_AT + i * ENTRY_BYTES, nowMs)
    if (producer === undefined || producers.has(producer.producerId)) return false
    // The trailer lists its producers in the order of the entries.
    const hasMore = bytes.length - olderAt >= TRAILER_ENTRY_BYTES
    if (hasMore && readInt64(bytes, olderAt) === producer.producerId) {
      const end = readOlder(bytes, olderAt, producer)
      if (end === undefined) return false
      olderAt = end
      olderLeft--
    }
    producers.restore(producer)
  }
  return olderLeft === 0 && olderAt === bytes.length
}

function readEntry(bytes: Buffer, at: number, nowMs: number): Producer | undefined {
  const producerId = readInt64(bytes, at)
  const lastOffset = readInt64(bytes, at + 14)
  const timestampMs = safeTimestamp(readInt64(bytes, at + 26))
  const transactionStart = readInt64(bytes, at + 38)
  const largest = Math.max(producerId, Math.abs(lastOffset), Math.abs(transactionStart))
  if (!Number.isSafeInteger(largest) || producerId < 0) return undefined
  const producer = new Producer(producerId, nowMs)
  producer.epoch = readInt16(bytes, at + 8)
  producer.coordinatorEpoch = readInt32(bytes, at + 34)
  producer.lastTimestampMs = timestampMs
  producer.transactionStart = Math.max(-1, transactionStart)
  producer.dateByMarker()
  const lastSequence = readInt32(bytes, at + 10)
  producer.isSequenceUnknown = lastSequence === UNKNOWN_SEQUENCE
  const offsetDelta = readInt32(bytes, at + 22)
  if (lastOffset >= 0 && lastSequence >= 0 && offsetDelta >= 0) {
    producer.batches.push({ lastSequence, lastOffset, offsetDelta, timestampMs })
  }
  return producer
}

/** Returns the position after the producer's earlier batches, or undefined if they are invalid. */
function readOlder(bytes: Buffer, start: number, producer: Producer): number | undefined {
  const count = readInt32(bytes, start + 8)
  let at = start + TRAILER_ENTRY_BYTES
  if (count < 1 || count >= CACHED_BATCHES) return undefined
  if (bytes.length - at < count * CACHED_BYTES) return undefined
  for (let i = 0; i < count; i++, at += CACHED_BYTES) {
    producer.batches.splice(i, 0, {
      lastSequence: readInt32(bytes, at),
      lastOffset: readInt64(bytes, at + 4),
      offsetDelta: readInt32(bytes, at + 12),
      timestampMs: safeTimestamp(readInt64(bytes, at + 16)),
    })
  }
  return at
}
