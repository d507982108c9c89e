/**
 * The costly part of a batch's validation, which depends only on its bytes, so that a worker thread
 * can do it (decision 44). Only a flawless batch has a summary. `checkBatch` examines every other
 * one itself, so errors do not depend on the thread.
 */
import { freeBuffer } from '../../free-buffer.ts'
import type { Work } from '../../workers.ts'
import { attributesAt, batchSizeAt, CODEC_MASK, RECORDS_AT, recordCountAt } from './batch-layout.ts'
import {
  CODECS,
  type Codec,
  compress,
  DecompressionError,
  decompressNew,
  isReadableByAll,
} from './compression.ts'
import { RecordCursor } from './record-cursor.ts'

/** Every topic accepts a batch that decompresses to this size. */
export const INFLATED_SLACK_BYTES = 32 * 1024 * 1024

/** A batch in a request, and the codec with which its topic stores it. */
export interface BatchTask {
  readonly start: number
  readonly end: number
  readonly codec: Codec
}

export interface BatchSummary {
  readonly codec: Codec
  /** The lowest and highest timestamp deltas. */
  readonly minDelta: number
  readonly maxDelta: number
  readonly hasKeyless: boolean
  /** The size of the decompressed records. */
  readonly recordBytes: number
  /** The records in `codec`, unless the batch already has that one. */
  readonly recompressed: Uint8Array | undefined
}

/** Keyed by `BatchTask.start`. */
export type BatchSummaries = ReadonlyMap<number, BatchSummary>

export const SUMMARIZE: Work<readonly BatchTask[], BatchSummaries> = {
  name: 'summarize',
  run: summarize,
  isCheap: (source, tasks) =>
    source.length < CHEAP_BYTES &&
    tasks.every(({ start, codec }) => codecAt(source, start) === codec),
}

const CHEAP_BYTES = 128 * 1024
const codecAt = (source: Buffer, at: number) => CODECS[attributesAt(source, at) & CODEC_MASK]

/** Recompression can enlarge records, so a job ends once its results have this size. */
const RESULT_BYTES_MAX = 4 * 1024 * 1024

function summarize(source: Buffer, tasks: readonly BatchTask[]): BatchSummaries {
  const summaries = new Map<number, BatchSummary>()
  let resultBytes = 0
  for (const { start, end, codec } of tasks) {
    try {
      const summary = summaryOf(source.subarray(start, end), codec)
      resultBytes += summary?.recompressed?.length ?? 0
      if (resultBytes > RESULT_BYTES_MAX) break
      if (summary !== undefined) summaries.set(start, summary)
    } catch (error) {
      if (!(error instanceof DecompressionError)) throw error
    }
  }
  return summaries
}

function summaryOf(batch: Buffer, codec: Codec): BatchSummary | undefined {
  if (batch.length < RECORDS_AT || batchSizeAt(batch, 0) !== batch.length) return undefined
  const sent = codecAt(batch, 0)
  if (sent === undefined) return undefined
  const body = batch.subarray(RECORDS_AT)
  const records = decompressNew(sent, body, INFLATED_SLACK_BYTES)
  if (!isReadableByAll(sent, body)) return undefined
  const cursor = new RecordCursor()
  cursor.reset(records, 0, records.length)
  let [minDelta, maxDelta, hasKeyless] = [Infinity, -Infinity, false]
  for (let index = 0, count = recordCountAt(batch, 0); index < count; index++) {
    if (!cursor.next() || cursor.offsetDelta !== index) return undefined
    hasKeyless ||= cursor.keyLength < 0
    minDelta = Math.min(minDelta, cursor.timestampDelta)
    maxDelta = Math.max(maxDelta, cursor.timestampDelta)
  }
  if (!cursor.isAtEnd()) return undefined
  // The copy detaches the result from buffers that the codecs reuse.
  const recompressed = codec === sent ? undefined : new Uint8Array(compress(codec, records))
  const recordBytes = records.length
  // zlib's handle would keep its output until a full garbage collection.
  if (sent === 'gzip' && records.length > Buffer.poolSize) freeBuffer(Buffer.from(records.buffer))
  return { codec, minDelta, maxDelta, hasKeyless, recordBytes, recompressed }
}
