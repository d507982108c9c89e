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
import type { Excerpt, TopicRecord } from '../api/records.ts'
import { Content, LISTED_CHARACTERS_MAX } from './content.ts'
import { type Candidate, predicateOf, projectionOf } from './filter.ts'
import { type Filter, FilterError, parseFilter } from './filter-syntax.ts'
import { type Job, type JobReply, type JobResult, type Match, RESULT_BYTES_MAX } from './jobs.ts'
import { MatchPacker } from './packed-matches.ts'
import type { Schemas } from './schemas.ts'

/** A job stops after this long, so that other requests get a turn and cancelling is quick. */
const SLICE_MS = 100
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
    return { result: await scan(job, schemas, parseFilter(job.filter, job.isText)) }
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

function recordsOf({ fromOffset, toOffset, isBackward }: Job, batch: Buffer): LogRecord[] {
  const all = decodeBatch(batch, 0, batch.length, BATCH_BYTES_MAX)
  const records = all.filter(({ offset }) => offset >= fromOffset && offset < toOffset)
  return isBackward ? records.reverse() : records
}

function contentReader(job: Job, schemas: Schemas, part: 'key' | 'value', filter?: Filter) {
  const decoder = job[`${part}Decoder`]
  const projection = filter && projectionOf(filter, part)
  const usesSchema = decoder !== 'text' && decoder !== 'hex'
  const find = usesSchema ? schemas.finderOf(job, part) : undefined
  return (record: LogRecord): Content | null | Promise<Content> => {
    const bytes = record[part]
    if (bytes === null) return null
    const schema = find?.(bytes, record.headers)
    if (!(schema instanceof Promise))
      return new Content(bytes, decoder, schema, job.times, projection)
    return schema.then((loaded) => new Content(bytes, decoder, loaded, job.times, projection))
  }
}

async function slice(job: Job, { key, fromBytes }: NonNullable<Job['slice']>, schemas: Schemas) {
  const { matches, packed, ...rest } = await scan(job, schemas)
  const json = packed?.lines ?? Buffer.from(matches[0]?.json ?? '')
  if (json.length > 0) sliced = { key, json }
  if (sliced?.key !== key) return { ...rest, matches: [] }
  const totalBytes = sliced.json.length
  const bytes = sliced.json.subarray(fromBytes, fromBytes + RESULT_BYTES_MAX)
  if (fromBytes + bytes.length >= totalBytes) sliced = undefined
  return { ...rest, matches: [], slice: { bytes, totalBytes } }
}

async function scan(job: Job, schemas: Schemas, filter?: Filter): Promise<JobResult> {
  const judge = filter && (await predicateOf(filter))
  const readKey = contentReader(job, schemas, 'key', filter)
  const readValue = contentReader(job, schemas, 'value', filter)
  const packer = packerOf(job)
  const matches: Match[] = []
  const unexaminedOffsets: number[] = []
  let unexaminedReason: string | undefined
  let reachedOffset = job.isBackward ? job.fromOffset : job.toOffset
  let reachedTimestampMs: number | undefined
  let [scannedRecords, scannedBytes, matchCount, resultBytes] = [0, 0, 0, 0]
  let stopAtMs: number | undefined
  scanning: for (const batch of batchesOf(job)) {
    const records = recordsOf(job, batch)
    // The slice starts after the first batch is decoded, so that a huge batch still makes progress.
    stopAtMs ??= performance.now() + SLICE_MS
    for (let at = 0; at < records.length; at++) {
      const record = records[at]!
      // A line has the original bytes, so only a filter needs the contents.
      const isRead = packer === undefined || judge !== undefined
      let key = isRead ? readKey(record) : null
      if (key instanceof Promise) key = await key
      let value = isRead ? readValue(record) : null
      if (value instanceof Promise) value = await value
      const candidate = { partition: job.partition, record, key, value }
      reachedTimestampMs = record.timestampMs
      const verdict = judge?.(candidate) ?? { kind: 'match' }
      if (verdict.kind === 'match') {
        if (packer === undefined) {
          const scannedBefore = { scannedRecords, scannedBytes }
          matches.push({ ...matchOf(candidate, job, verdict.excerpt), scannedBefore })
        }
        resultBytes +=
          packer?.add(record, scannedRecords, scannedBytes) ?? matches.at(-1)!.sizeBytes
        matchCount++
      } else if (verdict.kind === 'unknown') {
        unexaminedOffsets.push(record.offset)
        unexaminedReason ??= verdict.reason
      }
      scannedRecords++
      scannedBytes += sizeOf(record)
      const isFull = matchCount >= job.matchesMax || resultBytes > RESULT_BYTES_MAX
      // Writing lines takes no longer than decoding their batch.
      const mayBeLate = isRead || at === records.length - 1
      if (isFull || (mayBeLate && performance.now() > stopAtMs)) {
        reachedOffset = job.isBackward ? record.offset : record.offset + 1
        break scanning
      }
    }
  }
  const counts = { scannedRecords, scannedBytes, unexaminedOffsets, unexaminedReason }
  return { matches, packed: packer?.take(), reachedOffset, reachedTimestampMs, ...counts }
}

function packerOf(job: Job): MatchPacker | undefined {
  if (job.form === 'line-size') return new MatchPacker(job, 0)
  if (job.form !== 'line') return undefined
  return new MatchPacker(job, job.slice ? Number.POSITIVE_INFINITY : RESULT_BYTES_MAX)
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
  const { form, payloadBytesMax = Number.POSITIVE_INFINITY } = job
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
  const json = JSON.stringify(shownOf(candidate, payloadBytesMax))
  const sizeBytes = Buffer.byteLength(json)
  const isIncluded = sizeBytes <= RESULT_BYTES_MAX || job.slice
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
