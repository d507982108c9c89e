/**
 * Validates a batch before a leader appends it, in Kafka's order and with Kafka's error codes. A
 * produce request has one batch per partition; an incomplete batch after it is ignored.
 *
 * Invariant: every client can read a valid batch, because its frame, CRC, counts, lengths, offsets
 * and timestamps match its records, compressed or not. Validation is stricter than Kafka's only
 * where Kafka would store a batch that cannot be read correctly (see `batch-validation.test.ts`).
 */

import { assert } from '../../assert.ts'
import { crc32c } from '../../crc32c.ts'
import {
  CORRUPT_MESSAGE,
  INVALID_RECORD,
  INVALID_TIMESTAMP,
  MESSAGE_TOO_LARGE,
  NONE,
  UNKNOWN_SERVER_ERROR,
  UNSUPPORTED_COMPRESSION_TYPE,
} from '../errors.ts'
import {
  ATTRIBUTES_AT,
  attributesAt,
  BATCH_LENGTH_AT,
  baseOffsetAt,
  baseSequenceAt,
  baseTimestampAt,
  batchSizeAt,
  CODEC_MASK,
  CONTROL_BIT,
  crcAt,
  HEADER_TO_MAGIC_BYTES,
  isLogAppendTimeAt,
  isTransactionalAt,
  KNOWN_ATTRIBUTES,
  LOG_APPEND_TIME_BIT,
  LOG_OVERHEAD_BYTES,
  lastOffsetDeltaAt,
  MAGIC,
  MAX_TIMESTAMP_AT,
  magicAt,
  maxTimestampAt,
  NO_PRODUCER_ID,
  NO_TIMESTAMP,
  producerEpochAt,
  producerIdAt,
  RECORDS_AT,
  recordCountAt,
  sealBatch,
  TRANSACTIONAL_BIT,
  writeInt16,
  writeInt32,
  writeInt64,
} from './batch-layout.ts'
import type { BatchSummary, BatchTask } from './batch-summary.ts'
import {
  CODECS,
  type Codec,
  compress,
  DecompressionError,
  decompressNew,
  isReadableByAll,
} from './compression.ts'
import { isKeptZstdOutput } from './libzstd.ts'
import { RecordCursor } from './record-cursor.ts'
import { renumberRecords } from './records.ts'

export const BATCH_HEADER_BYTES = RECORDS_AT
/** Size of Kafka's smallest v0 record. A smaller batch length means corruption. */
const BATCH_LENGTH_MIN = 14
/** A larger batch length overflows in Kafka, which then returns UNKNOWN_SERVER_ERROR. */
const BATCH_LENGTH_MAX = 0x7fffffff - LOG_OVERHEAD_BYTES
const ZSTD_ID = 4
/** About 140,000 years, so that the difference between two timestamps is a safe integer. */
const TIMESTAMP_MAX = 2 ** 52
/** Limits the response size for a batch with many invalid records. */
const RECORD_ERRORS_MAX = 100
/** Every topic accepts a batch that decompresses to this size. */
const INFLATED_SLACK_BYTES = 32 * 1024 * 1024
const INFLATED_BYTES_MAX = 1024 * 1024 * 1024
/** Compressing with gzip takes about this many times as long as decompressing. */
const GZIP_COST = 8
/** The fixed cost of calling a codec is about that of decompressing this many bytes. */
const CODEC_CALL_BYTES = 12 * 1024

export interface RecordRejection {
  readonly error: number
  readonly message: string
}

/** A further check of the records that clients produce to a topic. */
export interface RecordFilter {
  /** Called before the first record of each batch. */
  begin(): void
  /** `cursor` is on a record in `records`. The filter may read all of its headers, or none. */
  check(records: Buffer, cursor: RecordCursor): RecordRejection | undefined
}

export interface AppendRules {
  readonly recordFilter?: RecordFilter | undefined
  readonly maxMessageBytes: number
  readonly timestampType: 'CreateTime' | 'LogAppendTime'
  /** How far a record timestamp may be before and after the leader's clock. */
  readonly timestampBeforeMaxMs: number
  readonly timestampAfterMaxMs: number
  /** Records must have a key, because the topic is compacted. */
  readonly requiresKey: boolean
  readonly compressionType: 'producer' | 'uncompressed' | 'gzip' | 'snappy' | 'lz4' | 'zstd'
  /** True for Produce v7 and later, and for the node's own writes. */
  readonly allowsZstd: boolean
  /** Rejects what only the node may write: control batches and preassigned offsets. */
  readonly isClient: boolean
}

export interface RecordError {
  /** The zero-based index of the record in its batch. */
  readonly batchIndex: number
  readonly message: string
}

/** The result of `checkBatch`. The object is reused, and its numbers are valid only on success. */
export class BatchVerdict {
  /** Kafka error code, 0 when the batch may be appended. */
  error = NONE
  message: string | undefined = undefined
  /** The errors of the first individually rejected records. */
  recordErrors: RecordError[] = []
  /** Size of the batch to append, which is `rewritten` if that is set, and otherwise the source. */
  sizeBytes = 0
  recordCount = 0
  lastOffsetDelta = 0
  /** The max timestamp to store, which is the append time if the topic uses LogAppendTime. */
  maxTimestampMs = NO_TIMESTAMP
  producerId = NO_PRODUCER_ID
  producerEpoch = -1
  baseSequence = -1
  isTransactional = false
  isControl = false
  /** The recompressed or renumbered batch, if it had to be rewritten. */
  rewritten: Buffer | undefined = undefined
  /** The number of bytes that were decompressed only for validation and can now be collected. */
  inflatedBytes = 0
  /** The work of the codecs as a number of decompressed bytes. Also set for a rejected batch. */
  workBytes = 0
}

/**
 * Validates the batch in source[start, end) without allocating per record. Invalid input never
 * throws. Like Kafka, corrects the header's timestamp type, max timestamp and CRC in place, but
 * changes nothing if the batch is rejected. A `summary` saves work, and never changes the verdict.
 */
export function checkBatch(
  source: Buffer,
  start: number,
  end: number,
  rules: AppendRules,
  nowMs: number,
  verdict: BatchVerdict,
  summary?: BatchSummary,
): void {
  if (!checkFrame(source, start, end, rules.allowsZstd, verdict)) return
  checker.check(source, start, rules, nowMs, verdict, summary)
}

/**
 * Checks that the input is exactly one complete v2 batch, as Kafka does before it looks up the
 * partition. `checkBatch` includes this check. Call it separately when its errors must take
 * precedence over partition errors. Sets `error`, `message` and `sizeBytes`, and returns true on
 * success.
 */
export function checkFrame(
  source: Buffer,
  start: number,
  end: number,
  allowsZstd: boolean,
  verdict: BatchVerdict,
): boolean {
  assert(start >= 0 && start <= end && end <= source.length, 'the range is within the source')
  reset(verdict)
  const size = nextBatchBytes(source, start, end)
  if (size < 0) return reject(verdict, -size === 1 ? UNKNOWN_SERVER_ERROR : CORRUPT_MESSAGE, FRAME)
  if (size === 0)
    return reject(
      verdict,
      INVALID_RECORD,
      'Produce requests must have at least one complete record batch per partition',
    )
  if (magicAt(source, start) !== MAGIC) {
    return reject(
      verdict,
      INVALID_RECORD,
      'Produce requests are only allowed to contain record batches with magic version 2',
    )
  }
  if (!allowsZstd && (attributesAt(source, start) & CODEC_MASK) === ZSTD_ID) {
    return reject(
      verdict,
      UNSUPPORTED_COMPRESSION_TYPE,
      'Produce requests below version 7 are not allowed to use ZStandard compression',
    )
  }
  const second = nextBatchBytes(source, start + size, end)
  if (second < 0) return reject(verdict, CORRUPT_MESSAGE, FRAME)
  if (second > 0)
    return reject(
      verdict,
      INVALID_RECORD,
      'Produce requests are only allowed to contain exactly one record batch per partition',
    )
  verdict.sizeBytes = size
  return true
}

/** Whether the first batch in source[start, end) is complete and transactional. */
export function isTransactionalBatch(source: Buffer, start: number, end: number): boolean {
  const size = nextBatchBytes(source, start, end)
  return size >= BATCH_HEADER_BYTES && isTransactionalAt(source, start)
}

const FRAME = 'The record batch has an invalid length or magic byte'
const OVERFLOW = -1
const CORRUPT = -2

/** Returns the size of the batch at `at`, 0 if it is incomplete, or OVERFLOW or CORRUPT. */
function nextBatchBytes(source: Buffer, at: number, end: number): number {
  if (end - at < LOG_OVERHEAD_BYTES) return 0
  const length = batchSizeAt(source, at) - LOG_OVERHEAD_BYTES
  if (length < BATCH_LENGTH_MIN) return CORRUPT
  if (end - at < HEADER_TO_MAGIC_BYTES) return 0
  const magic = magicAt(source, at)
  if (magic < 0 || magic > MAGIC) return CORRUPT
  if (length > BATCH_LENGTH_MAX) return OVERFLOW
  return end - at < length + LOG_OVERHEAD_BYTES ? 0 : length + LOG_OVERHEAD_BYTES
}

function reset(verdict: BatchVerdict): void {
  verdict.error = NONE
  verdict.message = undefined
  if (verdict.recordErrors.length > 0) verdict.recordErrors = []
  verdict.sizeBytes = 0
  verdict.recordCount = 0
  verdict.lastOffsetDelta = 0
  verdict.maxTimestampMs = NO_TIMESTAMP
  verdict.producerId = NO_PRODUCER_ID
  verdict.producerEpoch = -1
  verdict.baseSequence = -1
  verdict.isTransactional = false
  verdict.isControl = false
  verdict.rewritten = undefined
  verdict.inflatedBytes = 0
  verdict.workBytes = 0
}

function reject(verdict: BatchVerdict, error: number, message: string): false {
  verdict.error = error
  verdict.message = message
  return false
}

function rejectSize(verdict: BatchVerdict, sizeBytes: number, rules: AppendRules): false {
  const limit = rules.maxMessageBytes
  const message = `The record batch of ${sizeBytes} bytes exceeds max.message.bytes (${limit})`
  return reject(verdict, MESSAGE_TOO_LARGE, message)
}

export type SummaryRules = Pick<AppendRules, 'recordFilter' | 'compressionType' | 'maxMessageBytes'>

/** Returns the task for a worker thread, if a summary of source[start, end) would save work. */
export function taskOf(
  source: Buffer,
  start: number,
  end: number,
  rules: SummaryRules,
): BatchTask | undefined {
  const isInRange = end - start >= BATCH_HEADER_BYTES && end - start <= rules.maxMessageBytes
  const sent = isInRange ? CODECS[attributesAt(source, start) & CODEC_MASK] : undefined
  if (sent === undefined || rules.recordFilter !== undefined) return undefined
  const codec = codecOf(rules, sent)
  if (sent === 'none' && codec === 'none') return undefined
  return { start, end, codec, limitBytes: inflatedBytesMax(rules) }
}

function inflatedBytesMax({ maxMessageBytes }: SummaryRules): number {
  return Math.min(2 * maxMessageBytes + INFLATED_SLACK_BYTES, INFLATED_BYTES_MAX)
}

/** With this error code, a Java producer splits the batch and sends the parts. */
function rejectInflatedSize(verdict: BatchVerdict, rules: SummaryRules): false {
  const message =
    `The record batch decompresses to more than ${inflatedBytesMax(rules)} bytes, the limit of ` +
    "32 MiB plus twice max.message.bytes. Lower the producer's batch size, or raise that setting"
  return reject(verdict, MESSAGE_TOO_LARGE, message)
}

function codecOf(rules: SummaryRules, sent: Codec): Codec {
  if (rules.compressionType === 'producer') return sent
  return rules.compressionType === 'uncompressed' ? 'none' : rules.compressionType
}

const NOTHING = Buffer.alloc(0)
const ANY_RULES: AppendRules = {
  maxMessageBytes: 0,
  timestampType: 'CreateTime',
  timestampBeforeMaxMs: 0,
  timestampAfterMaxMs: 0,
  requiresKey: false,
  compressionType: 'producer',
  allowsZstd: true,
  isClient: true,
}

/** Keeps the current batch in fields, so that the steps need not pass six arguments around. */
class BatchChecker {
  readonly #cursor = new RecordCursor()
  #source: Buffer = NOTHING
  #start = 0
  #rules = ANY_RULES
  #nowMs = 0
  #verdict = new BatchVerdict()
  /** Set by `#walk`: each record's offset delta equals its index. */
  #isInOrder = true

  check(
    source: Buffer,
    start: number,
    rules: AppendRules,
    nowMs: number,
    verdict: BatchVerdict,
    summary: BatchSummary | undefined,
  ): void {
    this.#source = source
    this.#start = start
    this.#rules = rules
    this.#nowMs = nowMs
    this.#verdict = verdict
    if (this.#checkFields() && !(summary && this.#takeSummary(summary))) this.#checkRecords()
    // Drop the references, so that an idle checker does not keep a receive buffer alive.
    this.#source = NOTHING
    this.#cursor.release()
  }

  /** Validates the header in Kafka's order, and copies its fields into the verdict. */
  #checkFields(): boolean {
    const source = this.#source
    const start = this.#start
    const rules = this.#rules
    const verdict = this.#verdict
    const size = verdict.sizeBytes
    if (rules.isClient && baseOffsetAt(source, start) !== 0) {
      return reject(verdict, INVALID_RECORD, 'The base offset of a produced record batch must be 0')
    }
    if (size > rules.maxMessageBytes) return rejectSize(verdict, size, rules)
    if (size < BATCH_HEADER_BYTES) {
      return reject(verdict, CORRUPT_MESSAGE, 'The record batch is shorter than its header')
    }
    if (crc32c(source, start + ATTRIBUTES_AT, start + size) !== crcAt(source, start)) {
      return reject(verdict, CORRUPT_MESSAGE, 'The record batch is corrupt: its CRC does not match')
    }
    const attributes = attributesAt(source, start)
    if (CODECS[attributes & CODEC_MASK] === undefined) {
      return reject(
        verdict,
        UNKNOWN_SERVER_ERROR,
        'The record batch has an unknown compression type',
      )
    }
    verdict.recordCount = recordCountAt(source, start)
    verdict.lastOffsetDelta = lastOffsetDeltaAt(source, start)
    verdict.producerId = producerIdAt(source, start)
    verdict.producerEpoch = producerEpochAt(source, start)
    verdict.baseSequence = baseSequenceAt(source, start)
    verdict.isTransactional = (attributes & TRANSACTIONAL_BIT) !== 0
    verdict.isControl = (attributes & CONTROL_BIT) !== 0
    if (verdict.lastOffsetDelta < 0 || verdict.recordCount <= 0) {
      return reject(
        verdict,
        INVALID_RECORD,
        'The record batch has an invalid record count or offset range',
      )
    }
    if (verdict.lastOffsetDelta + 1 !== verdict.recordCount) {
      return reject(
        verdict,
        INVALID_RECORD,
        'The record count of the batch is inconsistent with its offset range',
      )
    }
    return this.#checkWriter()
  }

  /**
   * Checks that the writer may write this kind of batch, and that its producer fields are valid.
   */
  #checkWriter(): boolean {
    const verdict = this.#verdict
    const isClient = this.#rules.isClient
    if (isClient && verdict.isControl) {
      return reject(verdict, INVALID_RECORD, 'Clients are not allowed to write control records')
    }
    const hasProducer = verdict.producerId > NO_PRODUCER_ID
    if (isClient && hasProducer && verdict.baseSequence < 0) {
      return reject(
        verdict,
        INVALID_RECORD,
        'A record batch with a producer ID must have a sequence number',
      )
    }
    if (!Number.isSafeInteger(verdict.producerId)) {
      return reject(verdict, INVALID_RECORD, 'The producer ID of the record batch is out of range')
    }
    if (Math.abs(baseTimestampAt(this.#source, this.#start)) > TIMESTAMP_MAX) {
      const message = 'The base timestamp of the record batch is out of range'
      verdict.recordErrors.push({ batchIndex: 0, message })
      return reject(verdict, INVALID_TIMESTAMP, message)
    }
    return true
  }

  /** Returns false if the records themselves must be examined. */
  #takeSummary(summary: BatchSummary): boolean {
    const end = this.#start + this.#verdict.sizeBytes
    // The topic's settings may have changed since the summary was requested.
    const task = taskOf(this.#source, this.#start, end, this.#rules)
    if (task === undefined) return false
    if (summary.recordBytes > task.limitBytes) {
      rejectInflatedSize(this.#verdict, this.#rules)
      return true
    }
    if (summary.codec !== task.codec) return false
    const { codec, minDelta, maxDelta, hasKeyless, storedBytes, recompressed } = summary
    if (this.#isSuspect(hasKeyless, minDelta, maxDelta)) return false
    this.#setMaxTimestamp(maxDelta)
    if (storedBytes > this.#rules.maxMessageBytes)
      rejectSize(this.#verdict, storedBytes, this.#rules)
    else if (recompressed !== undefined) this.#replaceBody(recompressed, codec)
    else if (codec === CODECS[attributesAt(this.#source, this.#start) & CODEC_MASK])
      this.#correctTimestamps()
    else return false
    return true
  }

  #checkRecords(): void {
    const source = this.#source
    const verdict = this.#verdict
    const recordsAt = this.#start + RECORDS_AT
    const end = this.#start + verdict.sizeBytes
    const codec = CODECS[attributesAt(source, this.#start) & CODEC_MASK]!
    if (codec === 'none') {
      if (!this.#walk(source, recordsAt, end)) return
      if (!this.#isInOrder) {
        reject(
          verdict,
          INVALID_RECORD,
          'The offset deltas of the records must be consecutive, starting at 0',
        )
      } else if (codecOf(this.#rules, codec) === codec || verdict.isControl) {
        this.#correctTimestamps()
      } else {
        this.#rewrite(source.subarray(recordsAt, end), codecOf(this.#rules, codec))
      }
      return
    }
    const records = this.#inflate(codec, source.subarray(recordsAt, end))
    if (records === undefined || !this.#walk(records, 0, records.length)) return
    // Kafka renumbers the records of a compressed batch, for compatibility with old clients.
    if (!this.#isInOrder) {
      this.#rewrite(renumberRecords(records, verdict.recordCount), codecOf(this.#rules, codec))
    } else if (codecOf(this.#rules, codec) === codec) {
      this.#correctTimestamps()
    } else {
      this.#rewrite(records, codecOf(this.#rules, codec))
    }
  }

  #inflate(codec: Codec, bytes: Buffer): Buffer | undefined {
    const most = inflatedBytesMax(this.#rules)
    try {
      const records = decompressNew(codec, bytes, most)
      this.#verdict.inflatedBytes = isKeptZstdOutput(records) ? 0 : records.length
      this.#verdict.workBytes = CODEC_CALL_BYTES + records.length
      if (isReadableByAll(codec, bytes)) return records
      reject(
        this.#verdict,
        UNKNOWN_SERVER_ERROR,
        `${codec}: the records must be a single frame of independent blocks`,
      )
    } catch (error) {
      if (!(error instanceof DecompressionError)) throw error
      this.#verdict.workBytes = most
      // In Kafka a decompression failure is an IOException, which has no specific error code.
      if (error.fault === 'corrupt') reject(this.#verdict, UNKNOWN_SERVER_ERROR, error.message)
      else rejectInflatedSize(this.#verdict, this.#rules)
    }
    return undefined
  }

  /**
   * Validates the records in records[from, to). Sets either the verdict's error, or its max
   * timestamp and the offset delta of that timestamp.
   */
  #walk(records: Buffer, from: number, to: number): boolean {
    const cursor = this.#cursor
    const verdict = this.#verdict
    const count = verdict.recordCount
    let minDelta = Number.POSITIVE_INFINITY
    let maxDelta = Number.NEGATIVE_INFINITY
    let keyless = 0
    let misplaced = 0
    const filter = this.#rules.isClient ? this.#rules.recordFilter : undefined
    filter?.begin()
    cursor.reset(records, from, to)
    for (let index = 0; index < count; index++) {
      if (!cursor.next()) return this.#rejectRecord()
      const rejection = filter?.check(records, cursor)
      if (rejection !== undefined) {
        const { error, message } = rejection
        if (error === INVALID_RECORD) this.#addError(index, error, message)
        return reject(verdict, error, `Record ${index}: ${message}`)
      }
      if (cursor.offsetDelta !== index) misplaced++
      if (cursor.keyLength < 0) keyless++
      const delta = cursor.timestampDelta
      if (delta < minDelta) minDelta = delta
      if (delta > maxDelta) maxDelta = delta
    }
    if (!cursor.isAtEnd()) {
      return reject(
        verdict,
        INVALID_RECORD,
        'The batch contains more records than its header declares',
      )
    }
    if (this.#isSuspect(keyless > 0, minDelta, maxDelta) && !this.#judge(records, from, to)) {
      return false
    }
    this.#isInOrder = misplaced === 0
    this.#setMaxTimestamp(maxDelta)
    return true
  }

  #isSuspect(hasKeyless: boolean, minDelta: number, maxDelta: number): boolean {
    const isCreateTime = this.#rules.timestampType === 'CreateTime'
    return (
      (hasKeyless && this.#rules.requiresKey) ||
      isLogAppendTimeAt(this.#source, this.#start) ||
      (isCreateTime && this.#isOutside(this.#timestampOf(minDelta))) ||
      (isCreateTime && this.#isOutside(this.#timestampOf(maxDelta)))
    )
  }

  #setMaxTimestamp(maxDelta: number): void {
    const isCreateTime = this.#rules.timestampType === 'CreateTime'
    const maxTimestamp = Math.max(NO_TIMESTAMP, this.#timestampOf(maxDelta))
    this.#verdict.maxTimestampMs = isCreateTime ? maxTimestamp : this.#nowMs
  }

  #timestampOf(delta: number): number {
    return isLogAppendTimeAt(this.#source, this.#start)
      ? maxTimestampAt(this.#source, this.#start)
      : baseTimestampAt(this.#source, this.#start) + delta
  }

  #rejectsTimestamp(timestamp: number): boolean {
    if (this.#rules.timestampType === 'LogAppendTime' || timestamp === NO_TIMESTAMP) {
      return isLogAppendTimeAt(this.#source, this.#start)
    }
    return this.#isOutside(timestamp)
  }

  #isOutside(timestamp: number): boolean {
    // Unlike Kafka, reject a timestamp that is not a safe integer, however wide the limits are.
    if (Math.abs(timestamp) > TIMESTAMP_MAX) return true
    const aheadMs = timestamp - this.#nowMs
    return -aheadMs > this.#rules.timestampBeforeMaxMs || aheadMs > this.#rules.timestampAfterMaxMs
  }

  /** A second pass over a suspect batch, which identifies the records to reject. */
  #judge(records: Buffer, from: number, to: number): boolean {
    const cursor = this.#cursor
    const verdict = this.#verdict
    cursor.reset(records, from, to)
    for (let index = 0; cursor.next(); index++) {
      const timestamp = this.#timestampOf(cursor.timestampDelta)
      if (cursor.keyLength < 0 && this.#rules.requiresKey) {
        this.#addError(index, INVALID_RECORD, 'Compacted topic cannot accept message without key')
      } else if (this.#rejectsTimestamp(timestamp)) {
        const hasAppendTime = isLogAppendTimeAt(this.#source, this.#start)
        const what = hasAppendTime
          ? 'is marked as LogAppendTime, which only the broker may set'
          : 'is out of range'
        this.#addError(index, INVALID_TIMESTAMP, `Timestamp ${timestamp} ${what}`)
      }
    }
    if (verdict.error === NONE) return true
    const shown = verdict.recordErrors[0]!
    return reject(verdict, verdict.error, `Record ${shown.batchIndex}: ${shown.message}`)
  }

  #rejectRecord(): false {
    const cursor = this.#cursor
    const error = cursor.isLengthUnending ? UNKNOWN_SERVER_ERROR : INVALID_RECORD
    return reject(this.#verdict, error, cursor.fault ?? 'a record is corrupt')
  }

  #addError(batchIndex: number, error: number, message: string): void {
    const verdict = this.#verdict
    // As in Kafka, INVALID_TIMESTAMP takes precedence over errors for missing keys.
    if (verdict.error !== INVALID_TIMESTAMP) verdict.error = error
    if (verdict.recordErrors.length >= RECORD_ERRORS_MAX) return
    verdict.recordErrors.push({ batchIndex, message })
  }

  /** The attributes to store. Undefined bits are cleared, as Kafka does when it writes them. */
  #attributes(codec: Codec): number {
    const sent = attributesAt(this.#source, this.#start) & KNOWN_ATTRIBUTES
    const kept = sent & ~CODEC_MASK & ~LOG_APPEND_TIME_BIT
    const time = this.#rules.timestampType === 'LogAppendTime' ? LOG_APPEND_TIME_BIT : 0
    return kept | time | CODECS.indexOf(codec)
  }

  #correctTimestamps(): void {
    const source = this.#source
    const start = this.#start
    const hasAppendTime = isLogAppendTimeAt(source, start)
    const wantsAppendTime = this.#rules.timestampType === 'LogAppendTime'
    const maxTimestamp = this.#verdict.maxTimestampMs
    if (hasAppendTime === wantsAppendTime && maxTimestampAt(source, start) === maxTimestamp) return
    const codec = CODECS[attributesAt(source, start) & CODEC_MASK]!
    writeInt16(source, start + ATTRIBUTES_AT, this.#attributes(codec))
    writeInt64(source, start + MAX_TIMESTAMP_AT, maxTimestamp)
    sealBatch(source, start, start + this.#verdict.sizeBytes)
  }

  /** Rebuilds the batch from `records`, compressed with `codec`. */
  #rewrite(records: Buffer, codec: Codec): void {
    this.#verdict.workBytes +=
      CODEC_CALL_BYTES + records.length * (codec === 'gzip' ? GZIP_COST : 1)
    const body = compress(codec, records)
    const sizeBytes = BATCH_HEADER_BYTES + body.length
    if (sizeBytes > this.#rules.maxMessageBytes) rejectSize(this.#verdict, sizeBytes, this.#rules)
    else this.#replaceBody(body, codec)
  }

  #replaceBody(body: Uint8Array, codec: Codec): void {
    const verdict = this.#verdict
    const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES + body.length)
    this.#source.copy(batch, 0, this.#start, this.#start + BATCH_HEADER_BYTES)
    batch.set(body, BATCH_HEADER_BYTES)
    writeInt32(batch, BATCH_LENGTH_AT, batch.length - LOG_OVERHEAD_BYTES)
    writeInt16(batch, ATTRIBUTES_AT, this.#attributes(codec))
    writeInt64(batch, MAX_TIMESTAMP_AT, verdict.maxTimestampMs)
    sealBatch(batch, 0, batch.length)
    verdict.sizeBytes = batch.length
    verdict.rewritten = batch
  }
}

const checker = new BatchChecker()
