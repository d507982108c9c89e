/** Decompresses, decodes and filters the batches of one job. */
import { CorruptionError } from '../../base/errors.ts'
import { AbortedBatches } from '../../client/aborted-batches.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  lastOffsetAt,
  RECORDS_AT,
} from '../../wire/batch/batch-layout.ts'
import { decodeBatch, type LogRecord } from '../../wire/batch/records.ts'
import type { Decoder } from '../api/records.ts'
import { Content } from './content.ts'
import { type Candidate, type Predicate, predicateOf } from './filter.ts'
import { FilterError, parseFilter } from './filter-syntax.ts'
import type { Job, JobReply, JobResult, Match } from './jobs.ts'
import type { Schemas } from './schemas.ts'

/** A job stops after this long, so that other requests get a turn and cancelling is quick. */
const SLICE_MS = 100
const RESULT_BYTES_MAX = 8 * 1024 * 1024
const BATCH_BYTES_MAX = 128 * 1024 * 1024
const LISTED_HEADERS_MAX = 100
/** Roughly what the framing of a record, or of one of its headers, adds to its size. */
const OVERHEAD_BYTES = 8

/** Throws only if there is a bug. */
export async function runJob(job: Job, schemas: Schemas): Promise<JobReply> {
  try {
    const filter = parseFilter(job.filter)
    return { result: await scan(job, schemas, filter && (await predicateOf(filter))) }
  } catch (error) {
    if (error instanceof FilterError) {
      return { failure: { code: 'INVALID_FILTER', message: error.message, column: error.column } }
    }
    if (!(error instanceof CorruptionError)) throw error
    return { failure: { code: 'CORRUPT_MESSAGE', message: error.message } }
  }
}

/** Returns the data batches that overlap the job's range, in the order of the scan. */
function batchesOf({ fetched, fromOffset, toOffset, isBackward }: Job): Buffer[] {
  const batches: Buffer[] = []
  for (const { bytes, aborted } of fetched) {
    const abortedBatches = new AbortedBatches(aborted)
    for (let at = 0; at + RECORDS_AT <= bytes.length; ) {
      const end = at + Math.max(batchSizeAt(bytes, at), RECORDS_AT)
      if (end > bytes.length) break
      const isData = !abortedBatches.has(bytes, at) && !isControlAt(bytes, at)
      const overlaps = lastOffsetAt(bytes, at) >= fromOffset && baseOffsetAt(bytes, at) < toOffset
      if (isData && overlaps) batches.push(bytes.subarray(at, end))
      at = end
    }
  }
  return isBackward ? batches.reverse() : batches
}

function* recordsOf(job: Job): Generator<LogRecord> {
  for (const batch of batchesOf(job)) {
    const records = decodeBatch(batch, 0, batch.length, BATCH_BYTES_MAX)
    for (const record of job.isBackward ? records.reverse() : records) {
      if (record.offset >= job.fromOffset && record.offset < job.toOffset) yield record
    }
  }
}

async function contentReader(job: Job, schemas: Schemas, part: 'key' | 'value', decoder: Decoder) {
  const usesSchema = decoder !== 'text' && decoder !== 'hex'
  const find = usesSchema ? await schemas.finderOf(job.sources, `${job.topic}-${part}`) : undefined
  return (bytes: Buffer | null): Content | null | Promise<Content> => {
    if (bytes === null) return null
    const schema = find?.(bytes)
    if (!(schema instanceof Promise)) return new Content(bytes, decoder, schema)
    return schema.then((loaded) => new Content(bytes, decoder, loaded))
  }
}

async function scan(job: Job, schemas: Schemas, isMatch?: Predicate): Promise<JobResult> {
  const readKey = await contentReader(job, schemas, 'key', job.keyDecoder)
  const readValue = await contentReader(job, schemas, 'value', job.valueDecoder)
  const matches: Match[] = []
  let reachedOffset = job.isBackward ? job.fromOffset : job.toOffset
  let reachedTimestampMs: number | undefined
  let [scannedRecords, scannedBytes, resultBytes] = [0, 0, 0]
  let stopAtMs: number | undefined
  for (const record of recordsOf(job)) {
    // The slice starts after the first batch is decoded, so that a huge batch still makes progress.
    stopAtMs ??= performance.now() + SLICE_MS
    let key = readKey(record.key)
    if (key instanceof Promise) key = await key
    let value = readValue(record.value)
    if (value instanceof Promise) value = await value
    const candidate = { partition: job.partition, record, key, value }
    scannedRecords++
    scannedBytes += sizeOf(record)
    reachedTimestampMs = record.timestampMs
    if (isMatch?.(candidate) ?? true) {
      matches.push(matchOf(candidate, job.form))
      resultBytes += matches.at(-1)!.sizeBytes
    }
    const isFull = matches.length >= job.matchesMax || resultBytes > RESULT_BYTES_MAX
    if (isFull || performance.now() > stopAtMs) {
      reachedOffset = job.isBackward ? record.offset : record.offset + 1
      break
    }
  }
  return { matches, reachedOffset, reachedTimestampMs, scannedRecords, scannedBytes }
}

function sizeOf({ key, value, headers }: LogRecord): number {
  let sizeBytes = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const one of headers) sizeBytes += OVERHEAD_BYTES + one.key.length + (one.value?.length ?? 0)
  return sizeBytes
}

function matchOf({ partition, record, key, value }: Candidate, form: Job['form']): Match {
  const { offset, timestampMs } = record
  const position = { partition, offset, timestampMs }
  if (form === 'raw') return { ...position, sizeBytes: sizeOf(record), raw: record }
  const isFull = form === 'full'
  const headers = isFull ? record.headers : record.headers.slice(0, LISTED_HEADERS_MAX)
  const shown = {
    partition,
    offset: String(offset),
    timestampMs: String(timestampMs),
    key: key?.payload(isFull) ?? null,
    value: value?.payload(isFull) ?? null,
    headers: headers.map(({ key: name, value: bytes }) => ({
      name,
      value: bytes === null ? null : new Content(bytes, 'auto').payload(isFull),
    })),
  }
  return { ...position, sizeBytes: JSON.stringify(shown).length, shown }
}
