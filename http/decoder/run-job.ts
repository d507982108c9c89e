/** Decompresses, decodes and filters the batches of one job. */
import { CorruptionError } from '../../base/errors.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  lastOffsetAt,
  RECORDS_AT,
} from '../../base/wire/batch/batch-layout.ts'
import { decodeBatch, type LogRecord } from '../../base/wire/batch/records.ts'
import { AbortedBatches } from '../../libraries/client/aborted-batches.ts'
import { jsonOf } from '../../libraries/client/record-json.ts'
import type { Decoder, Excerpt, TopicRecord } from '../api/records.ts'
import { Content, LISTED_CHARACTERS_MAX } from './content.ts'
import { type Candidate, type Predicate, predicateOf } from './filter.ts'
import { FilterError, parseFilter } from './filter-syntax.ts'
import type { Job, JobReply, JobResult, Match } from './jobs.ts'
import type { Schemas } from './schemas.ts'

/** A job stops after this long, so that other requests get a turn and cancelling is quick. */
const SLICE_MS = 100
/** The node's event loop handles each result in one piece. It is also the size of a slice. */
const RESULT_BYTES_MAX = 1024 * 1024
const RAW_BYTES_MAX = 16 * 1024 * 1024
const BATCH_BYTES_MAX = 128 * 1024 * 1024
const LISTED_HEADERS_MAX = 100
/** Roughly what the framing of a record, or of one of its headers, adds to its size. */
const OVERHEAD_BYTES = 8

class TooLarge extends Error {}

/** The JSON of the record that is being read in slices. */
let sliced: { readonly key: string; readonly json: Buffer } | undefined

/** Throws only if there is a bug. */
export async function runJob(job: Job, schemas: Schemas): Promise<JobReply> {
  try {
    if (job.slice !== undefined) return { result: await slice(job, job.slice, schemas) }
    const filter = parseFilter(job.filter, job.isText)
    return { result: await scan(job, schemas, filter && (await predicateOf(filter))) }
  } catch (error) {
    if (error instanceof FilterError) {
      return { failure: { code: 'INVALID_FILTER', message: error.message, column: error.column } }
    }
    if (error instanceof TooLarge) {
      return { failure: { code: 'RECORD_TOO_LARGE', message: error.message } }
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
    for (let at = 0; at + RECORDS_AT <= bytes.length;) {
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

function contentReader(job: Job, schemas: Schemas, part: 'key' | 'value', decoder: Decoder) {
  const usesSchema = decoder !== 'text' && decoder !== 'hex'
  const find = usesSchema ? schemas.finderOf(job, part) : undefined
  return (record: LogRecord): Content | null | Promise<Content> => {
    const bytes = record[part]
    if (bytes === null) return null
    const schema = find?.(bytes, record.headers)
    if (!(schema instanceof Promise)) return new Content(bytes, decoder, schema, job.times)
    return schema.then((loaded) => new Content(bytes, decoder, loaded, job.times))
  }
}

async function slice(job: Job, { key, fromBytes }: NonNullable<Job['slice']>, schemas: Schemas) {
  const { matches, ...rest } = await scan(job, schemas)
  const json = matches[0]?.json
  if (json !== undefined) sliced = { key, json: Buffer.from(json) }
  if (sliced?.key !== key) return { ...rest, matches: [] }
  const totalBytes = sliced.json.length
  const bytes = sliced.json.subarray(fromBytes, fromBytes + RESULT_BYTES_MAX)
  if (fromBytes + bytes.length >= totalBytes) sliced = undefined
  return { ...rest, matches: [], slice: { bytes, totalBytes } }
}

async function scan(job: Job, schemas: Schemas, judge?: Predicate): Promise<JobResult> {
  const readKey = contentReader(job, schemas, 'key', job.keyDecoder)
  const readValue = contentReader(job, schemas, 'value', job.valueDecoder)
  const matches: Match[] = []
  const unexaminedOffsets: number[] = []
  let unexaminedReason: string | undefined
  let reachedOffset = job.isBackward ? job.fromOffset : job.toOffset
  let reachedTimestampMs: number | undefined
  let [scannedRecords, scannedBytes, resultBytes] = [0, 0, 0]
  let stopAtMs: number | undefined
  for (const record of recordsOf(job)) {
    // The slice starts after the first batch is decoded, so that a huge batch still makes progress.
    stopAtMs ??= performance.now() + SLICE_MS
    let key = readKey(record)
    if (key instanceof Promise) key = await key
    let value = readValue(record)
    if (value instanceof Promise) value = await value
    const candidate = { partition: job.partition, record, key, value }
    reachedTimestampMs = record.timestampMs
    const verdict = judge?.(candidate) ?? { kind: 'match' }
    if (verdict.kind === 'match') {
      matches.push({
        ...matchOf(candidate, job, verdict.excerpt),
        scannedBefore: { scannedRecords, scannedBytes },
      })
      resultBytes += matches.at(-1)!.sizeBytes
    } else if (verdict.kind === 'unknown') {
      unexaminedOffsets.push(record.offset)
      unexaminedReason ??= verdict.reason
    }
    scannedRecords++
    scannedBytes += sizeOf(record)
    const isFull = matches.length >= job.matchesMax || resultBytes > RESULT_BYTES_MAX
    if (isFull || performance.now() > stopAtMs) {
      reachedOffset = job.isBackward ? record.offset : record.offset + 1
      break
    }
  }
  const counts = { scannedRecords, scannedBytes, unexaminedOffsets, unexaminedReason }
  return { matches, reachedOffset, reachedTimestampMs, ...counts }
}

function sizeOf({ key, value, headers }: LogRecord): number {
  let sizeBytes = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const one of headers) sizeBytes += OVERHEAD_BYTES + one.key.length + (one.value?.length ?? 0)
  return sizeBytes
}

function matchOf(
  candidate: Candidate,
  job: Job,
  excerptOf?: () => Excerpt,
): Omit<Match, 'scannedBefore'> {
  const { partition, record } = candidate
  const { form, topic, payloadBytesMax = Number.POSITIVE_INFINITY } = job
  const position = { partition, offset: record.offset, timestampMs: record.timestampMs }
  if (form === 'raw') {
    const sizeBytes = sizeOf(record)
    if (sizeBytes > RAW_BYTES_MAX) throw new TooLarge(`The record exceeds ${RAW_BYTES_MAX} bytes`)
    return { ...position, sizeBytes, raw: record }
  }
  if (form === 'list') {
    const shown = { ...shownOf(candidate, -1), excerpt: excerptOf?.() }
    return { ...position, sizeBytes: JSON.stringify(shown).length, shown }
  }
  const json =
    form === 'full'
      ? JSON.stringify(shownOf(candidate, payloadBytesMax))
      : `${JSON.stringify(jsonOf({ topic, partition, ...record }, false))}\n`
  const sizeBytes = Buffer.byteLength(json)
  const isIncluded = form !== 'line-size' && (sizeBytes <= RESULT_BYTES_MAX || job.slice)
  return { ...position, sizeBytes, ...(isIncluded && { json }) }
}

function shownOf({ partition, record, key, value }: Candidate, fullBytesMax: number): TopicRecord {
  const isList = fullBytesMax < 0
  const headers = isList ? record.headers.slice(0, LISTED_HEADERS_MAX) : record.headers
  const isCut = (name: string) => isList && name.length > LISTED_CHARACTERS_MAX
  return {
    partition,
    offset: String(record.offset),
    timestampMs: String(record.timestampMs),
    key: key?.payload(fullBytesMax) ?? null,
    value: value?.payload(fullBytesMax) ?? null,
    headers: headers.map(({ key: name, value: bytes }) => ({
      name: isCut(name) ? `${name.slice(0, LISTED_CHARACTERS_MAX)}…` : name,
      value: bytes === null ? null : new Content(bytes, 'auto').payload(fullBytesMax),
    })),
    omittedHeaders: record.headers.length - headers.length || undefined,
  }
}
