/** Reads a partition's log for share groups, and classifies the batches that it finds. */

import { CorruptionError, StorageError } from '../../../../base/errors.ts'
import { countWhile } from '../../../../base/sorted.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  isTransactionalAt,
  lastOffsetAt,
  maxTimestampAt,
  producerIdAt,
  recordCountAt,
} from '../../../../base/wire/batch/batch-layout.ts'
import { RecordCursor } from '../../../../base/wire/batch/record-cursor.ts'
import {
  DECODED_BYTES_MAX,
  decodeBatch,
  type LogRecord,
  recordBytes,
} from '../../../../base/wire/batch/records.ts'
import { KAFKA_STORAGE_ERROR, NONE, OFFSET_OUT_OF_RANGE } from '../../../../base/wire/errors.ts'
import { keyIdOf } from '../../../../base/wire/queue/key-id.ts'
import { EMPTY_BYTES } from '../../../../base/wire/reader.ts'
import { type PartitionLog, ReadPlan } from '../../../../storage/log/partition-log.ts'
import type { Isolation, PartitionPort } from '../../../broker.ts'
import { BatchExcerpts, DECOMPRESSED_BYTES_MAX } from './batch-excerpts.ts'
import type { CachedChunk, ChunkCache } from './chunk-cache.ts'
import type { BatchKeys, BatchSource, LogBatch, OffsetRange } from './delivery.ts'

/** The replica from which a share-partition is served. */
export interface ShareReplica extends PartitionPort {
  readonly lease: { readonly isHeld: boolean }
  /** `check` returns true while a former leader may still serve requests. */
  readonly watermarkDelay: { readonly isOn: boolean }
  readonly log: Pick<PartitionLog, 'compactions'> & Partial<Pick<PartitionLog, 'config'>>
  readonly areAllInSync?: boolean
  /** A share group has no position in a mirrored partition before the promotion. */
  readonly tier?: { readonly isMirroring: boolean }
}

const READ_BYTES = 128 * 1024
/** Limits the time for which one request blocks the event loop while it reads or skips batches. */
const BYTES_PER_FETCH_MAX = 4 * 1024 * 1024
const USES = {
  delivery: { readBytes: READ_BYTES, chunksMax: 1 },
  /** Keys that take turns are read from many places, of which little more than a batch is used. */
  turns: { readBytes: 16 * 1024, chunksMax: Number.POSITIVE_INFINITY },
  /**
   * Keys are read by three scans. A read from disk takes at least one turn of the event loop, so
   * with small reads a busy node would need seconds to reach the end of a large backlog.
   */
  keys: { readBytes: 1024 * 1024, chunksMax: 3 },
  /** A scan that is at a limit advances only as fast as records finish. */
  'limited-keys': { readBytes: 16 * 1024, chunksMax: 3 },
}
export type LogUse = keyof typeof USES
/** Small batches take several times their size, so a read is at most this part of the cache. */
const READ_SHARE = 1 / 32
/** Approximates the memory of a decoded record's objects. */
const RECORD_OVERHEAD_BYTES = 100
const BATCH_OVERHEAD_BYTES = 300

/**
 * Accounts for decoded batches, which can be thousands of times larger than the bytes read. One
 * batch may exceed the limits, so that every batch can be read.
 */
class Decodings {
  /** If set, it accounts for what is kept, and limits that. */
  onKept: ((batch: StoredBatch, bytes: number) => void) | undefined
  #spentBytes = 0
  #keptBytes = 0
  readonly #kept = new Map<LogBatch, number>()

  /** True if the current acquisition has decoded enough. */
  get isSpent(): boolean {
    return this.#spentBytes >= DECOMPRESSED_BYTES_MAX
  }

  begin(): void {
    this.#spentBytes = 0
  }

  add(batch: StoredBatch, bytes: number): void {
    if (bytes === 0) return
    this.#spentBytes += bytes
    this.onKept?.(batch, bytes)
    if (this.onKept !== undefined) return
    if (this.#keptBytes + bytes > DECOMPRESSED_BYTES_MAX) {
      for (const other of this.#kept.keys()) if (other !== batch) this.drop(other)
    }
    this.#kept.set(batch, (this.#kept.get(batch) ?? 0) + bytes)
    this.#keptBytes += bytes
  }

  drop(batch: LogBatch): void {
    this.#keptBytes -= this.#kept.get(batch) ?? 0
    if (this.#kept.delete(batch)) (batch as StoredBatch).dropDecoded()
  }
}

function decodedBytesOf(records: readonly LogRecord[]): number {
  let bytes = 0
  for (const { key, value, headers } of records) {
    bytes += RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
    for (const header of headers) bytes += header.key.length + (header.value?.length ?? 0)
  }
  return bytes
}

class StoredBatch implements LogBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly bytes: Buffer
  readonly maxTimestampMs: number
  readonly hasHoles: boolean
  readonly #decodings: Decodings
  #records: readonly LogRecord[] | undefined
  #keys: BatchKeys | undefined
  #excerpts: BatchExcerpts | undefined

  constructor(
    bytes: Buffer,
    decodings: Decodings,
    part?: Pick<LogBatch, 'lastOffset' | 'hasHoles'>,
  ) {
    this.#decodings = decodings
    this.bytes = bytes
    this.firstOffset = baseOffsetAt(bytes, 0)
    this.lastOffset = part?.lastOffset ?? lastOffsetAt(bytes, 0)
    this.maxTimestampMs = maxTimestampAt(bytes, 0)
    this.hasHoles = part?.hasHoles ?? recordCountAt(bytes, 0) <= this.lastOffset - this.firstOffset
  }

  records(): readonly LogRecord[] | undefined {
    if (this.#records !== undefined) return this.#records
    try {
      this.#records = decodeBatch(this.bytes)
      this.#decodings.add(this, decodedBytesOf(this.#records))
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
    }
    return this.#records
  }

  keys(): BatchKeys {
    if (this.#keys !== undefined) return this.#keys
    const offsets: number[] = []
    const ids: number[] = []
    let decodedBytes = DECOMPRESSED_BYTES_MAX
    try {
      const records = recordBytes(this.bytes, 0, DECODED_BYTES_MAX)
      const cursor = new RecordCursor()
      cursor.reset(records, 0, records.length)
      while (!cursor.isAtEnd() && cursor.next()) {
        const { offsetDelta, keyStart, keyLength } = cursor
        offsets.push(this.firstOffset + offsetDelta)
        ids.push(keyIdOf(keyLength < 0 ? null : records, keyStart, keyStart + keyLength))
      }
      const keyBytes = BATCH_OVERHEAD_BYTES + 16 * ids.length
      decodedBytes = Math.max(0, records.length - this.bytes.length) + keyBytes
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
    }
    // A consumer must get the offsets that cannot be read here, or they would be lost silently.
    const isWhole = ids.length === recordCountAt(this.bytes, 0)
    const from = (offsets.at(-1) ?? this.firstOffset - 1) + 1
    for (let offset = from; !isWhole && offset <= this.lastOffset; offset++) {
      offsets.push(offset)
      ids.push(keyIdOf(null))
    }
    this.#keys = { offsets, ids }
    this.#decodings.add(this, decodedBytes)
    return this.#keys
  }

  excerpt(ranges: readonly OffsetRange[]): Buffer {
    this.#excerpts ??= new BatchExcerpts(this.bytes)
    const { decodedBytes } = this.#excerpts
    if (decodedBytes === 0 && this.#decodings.isSpent) return this.bytes
    const excerpt = this.#excerpts.of(ranges)
    this.#decodings.add(this, this.#excerpts.decodedBytes - decodedBytes)
    return excerpt
  }

  /**
   * Returns a batch with the same first offset, which is valid only from `offset` on and ends
   * after about `bytesMax`. A batch that has only been delivered whole is not worth that.
   */
  narrow(offset: number, bytesMax: number): StoredBatch | undefined {
    if (this.#keys === undefined && !this.#excerpts?.decodedBytes) return undefined
    const part = (this.#excerpts ?? new BatchExcerpts(this.bytes)).from(offset, bytesMax)
    const { hasHoles } = this
    return part && new StoredBatch(part.bytes, this.#decodings, { ...part, hasHoles })
  }

  dropDecoded(): void {
    this.#records = undefined
    this.#keys = undefined
    this.#excerpts = undefined
  }
}

/** Wraps the bytes of one batch. */
export function batchOf(bytes: Buffer): LogBatch {
  return new StoredBatch(bytes, new Decodings())
}

function gap(firstOffset: number, lastOffset: number): LogBatch {
  const empty = { bytes: undefined, maxTimestampMs: -1, hasHoles: true, records: () => [] }
  return { firstOffset, lastOffset, ...empty, keys: () => ({ offsets: [], ids: [] }) }
}

/** Contiguous batches, or a Kafka error code. The list is empty if the read must be repeated. */
export type ReadResult = readonly LogBatch[] | number

/** Reads from `offset`. Returns a promise only if the data is not in the page cache. */
export function readBatches(
  replica: ShareReplica,
  offset: number,
  isolation: Isolation,
  decodings = new Decodings(),
  wantedBytes = READ_BYTES,
): ReadResult | Promise<ReadResult> {
  const upTo = replica.reads.readLimit(isolation)
  const { compactions } = replica.log
  const parse = (bytes: ReadBytes): ReadResult => {
    if (typeof bytes === 'number') return bytes
    if (bytes === 'gap') return [gap(offset, upTo - 1)]
    // Compaction forgets aborted transactions, so records read before it would look committed.
    if (replica.log.compactions !== compactions || replica.reads.checkReader(-1) !== NONE) return []
    try {
      return classify(replica, bytes, offset, isolation, decodings)
    } catch (error) {
      return reportFailure(replica, error)
    }
  }
  const read = readBytes(replica, offset, upTo, wantedBytes)
  return read instanceof Promise ? read.then(parse) : parse(read)
}

/** Whole batches, which are none if the read must be repeated, or a Kafka error code. */
type ReadBytes = Buffer | number | 'gap'

/** Reads at least one batch. The result is `gap` if the log has none in [offset, upTo). */
export function readBytes(
  replica: ShareReplica,
  offset: number,
  upTo: number,
  wantedBytes: number,
): ReadBytes | Promise<ReadBytes> {
  if (offset >= upTo) return EMPTY_BYTES
  const plan = new ReadPlan()
  replica.reads.locate(offset, upTo, plan)
  if (plan.error !== NONE)
    return plan.error === OFFSET_OUT_OF_RANGE ? EMPTY_BYTES : KAFKA_STORAGE_ERROR
  if (plan.loading !== undefined) {
    return plan.loading.then(() =>
      replica.reads.checkReader(-1) === NONE
        ? readBytes(replica, offset, upTo, wantedBytes)
        : EMPTY_BYTES,
    )
  }
  // Compaction can remove even the last records of a log.
  if (plan.firstBatchBytes === 0) return 'gap'
  const sizeBytes = Math.max(plan.firstBatchBytes, Math.min(wantedBytes, plan.availableBytes))
  const target = Buffer.allocUnsafe(sizeBytes)
  plan.limitTo(sizeBytes)
  if (plan.isCold) {
    return replica.reads.copyAsync(plan, upTo, target, 0, sizeBytes).then(
      (copied) => target.subarray(0, copied),
      (error: unknown) => reportFailure(replica, error),
    )
  }
  try {
    return target.subarray(0, replica.reads.copy(plan, upTo, target, 0, sizeBytes))
  } catch (error) {
    return reportFailure(replica, error)
  }
}

function reportFailure(replica: ShareReplica, error: unknown): number {
  if (!(error instanceof CorruptionError || error instanceof StorageError)) throw error
  replica.reads.onCorruption(error)
  return KAFKA_STORAGE_ERROR
}

function classify(
  replica: ShareReplica,
  bytes: Buffer,
  offset: number,
  isolation: Isolation,
  decodings: Decodings,
) {
  const stored: StoredBatch[] = []
  for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
    stored.push(new StoredBatch(bytes.subarray(at, at + batchSizeAt(bytes, at)), decodings))
  }
  const aborted =
    isolation === 'committed' && stored.length > 0
      ? replica.reads.abortedTransactions(offset, stored.at(-1)!.lastOffset + 1)
      : []
  const isAborted = ({ bytes: batch, firstOffset }: StoredBatch) =>
    isTransactionalAt(batch, 0) &&
    aborted.some(
      (one) =>
        one.producerId === producerIdAt(batch, 0) &&
        one.firstOffset <= firstOffset &&
        firstOffset <= one.lastOffset,
    )
  const batches: LogBatch[] = []
  let next = offset
  for (const batch of stored) {
    const { firstOffset, lastOffset } = batch
    if (firstOffset > next) batches.push(gap(next, firstOffset - 1))
    const isSkipped = isControlAt(batch.bytes, 0) || isAborted(batch)
    batches.push(isSkipped ? gap(firstOffset, lastOffset) : batch)
    next = lastOffset + 1
  }
  return batches
}

/** The contiguous batches of one read. */
interface Chunk extends OffsetRange, CachedChunk {
  readonly batches: readonly LogBatch[]
  /** The offset that was last asked for. */
  usedOffset: number
}

/** Serves the state machine from the last chunks read, which all members of the group share. */
export class LogReader implements BatchSource {
  /** The error of the last read, if it failed since `begin`. */
  errorCode = NONE
  /** True if a batch could not be returned yet, and `onReadable` will be called. */
  isPending = false
  readonly #replica: ShareReplica
  readonly #onReadable: () => void
  readonly #decodings = new Decodings()
  #isolation: Isolation = 'uncommitted'
  #use = USES.delivery
  /** In offset order. They do not overlap. */
  readonly #chunks: Chunk[] = []
  /** The last offset of each chunk, so that a search touches little memory. */
  readonly #lastOffsets: number[] = []
  /** If set, it limits the chunks in addition to `#use`. */
  #cache: ChunkCache | undefined
  #readBytes = 0
  #isReading = false
  #isClosed = false
  #lateError = NONE

  constructor(replica: ShareReplica, onReadable: () => void) {
    this.#replica = replica
    this.#onReadable = onReadable
  }

  get startOffset(): number {
    return this.#replica.earliestOffset
  }

  /** Must be called before each acquisition, with a cache unless the use is `delivery`. */
  begin(isolation: Isolation, use: LogUse = 'delivery', cache?: ChunkCache): void {
    if (isolation !== this.#isolation || cache !== this.#cache) this.forget()
    this.#isolation = isolation
    this.#use = USES[use]
    this.#cache = cache
    this.#decodings.onKept = cache && this.#onDecoded
    cache?.trim()
    this.#readBytes = 0
    this.#decodings.begin()
    this.isPending = false
    this.errorCode = NONE
  }

  readonly #onDecoded = ({ lastOffset }: LogBatch, bytes: number): void => {
    const chunk = this.#chunkAt(lastOffset)
    if (chunk !== undefined) this.#cache!.grow(chunk, bytes)
  }

  /** Frees the chunks that end below an offset, or all of them. */
  forget(belowOffset = Number.POSITIVE_INFINITY): void {
    while (this.#chunks.length > 0 && this.#chunks[0]!.lastOffset < belowOffset) {
      this.#chunks[0]!.evict()
    }
  }

  close(): void {
    this.#isClosed = true
    this.forget()
  }

  batchAt(offset: number): LogBatch | undefined {
    if (this.#decodings.isSpent) {
      this.defer()
      return undefined
    }
    const found = this.#find(offset)
    if (found !== undefined || offset >= this.#replica.reads.readLimit(this.#isolation))
      return found
    if (this.#lateError !== NONE) {
      this.errorCode = this.#lateError
      this.#lateError = NONE
    } else if (this.#isReading) this.isPending = true
    else if (this.#readBytes >= BYTES_PER_FETCH_MAX) this.defer()
    else this.#read(offset)
    return this.#find(offset)
  }

  defer(): void {
    this.isPending = true
    this.#onReadable()
  }

  /** Estimates the bytes from `offset` on, for a request's `minBytes`. */
  bytesFrom(offset: number): number {
    const upTo = this.#replica.reads.readLimit(this.#isolation)
    const from = Math.max(offset, this.startOffset)
    if (from >= upTo) return 0
    const plan = new ReadPlan()
    this.#replica.reads.locate(from, upTo, plan)
    return plan.availableBytes
  }

  /** Returns the index of the first chunk that ends at or after `offset`. */
  #indexOf(offset: number): number {
    return countWhile(this.#chunks.length, (at) => this.#lastOffsets[at]! < offset)
  }

  #chunkAt(offset: number): Chunk | undefined {
    const chunk = this.#chunks[this.#indexOf(offset)]
    return chunk !== undefined && offset >= chunk.firstOffset ? chunk : undefined
  }

  #find(offset: number): LogBatch | undefined {
    const chunk = this.#chunkAt(offset)
    if (chunk === undefined) return undefined
    chunk.usedOffset = offset
    if (this.#cache !== undefined) chunk.usedAt = ++this.#cache.uses
    const { batches } = chunk
    return batches[countWhile(batches.length - 1, (at) => batches[at]!.lastOffset < offset)]
  }

  #read(offset: number): void {
    const isolation = this.#isolation
    const bytesMax = Math.ceil(READ_SHARE * (this.#cache?.bytesMax ?? Number.POSITIVE_INFINITY))
    const wantedBytes = Math.min(this.#use.readBytes, bytesMax)
    const result = readBatches(this.#replica, offset, isolation, this.#decodings, wantedBytes)
    this.#readBytes += wantedBytes
    if (!(result instanceof Promise)) {
      this.errorCode = this.#keep(result)
      return
    }
    this.#isReading = true
    this.isPending = true
    void result.then((late) => {
      this.#isReading = false
      if (this.#isClosed) return
      if (isolation === this.#isolation) this.#lateError = this.#keep(late)
      this.#onReadable()
    })
  }

  #keep(batches: ReadResult): number {
    if (typeof batches === 'number') return batches
    if (batches.length === 0) return NONE
    const chunks = this.#chunks
    const chunk = this.#chunkOf(batches, batches[0]!.firstOffset, false)
    const overlapping = () => {
      const next = chunks[this.#indexOf(chunk.firstOffset)]
      return next !== undefined && next.firstOffset <= chunk.lastOffset ? next : undefined
    }
    for (let other = overlapping(); other !== undefined; other = overlapping()) other.evict()
    // The read has most likely continued the chunk before it.
    while (chunks.length >= this.#use.chunksMax) {
      chunks[Math.max(0, this.#indexOf(chunk.firstOffset) - 1)]!.evict()
    }
    this.#insert(chunk)
    this.#cache?.add(chunk)
    this.#readBytes += Math.max(0, chunk.sizeBytes - Math.max(READ_BYTES, this.#use.readBytes))
    return NONE
  }

  #insert(chunk: Chunk): Chunk {
    const index = this.#indexOf(chunk.firstOffset)
    this.#chunks.splice(index, 0, chunk)
    this.#lastOffsets.splice(index, 0, chunk.lastOffset)
    return chunk
  }

  #chunkOf(batches: readonly LogBatch[], firstOffset: number, isNarrowed: boolean): Chunk {
    const chunk: Chunk = {
      firstOffset,
      lastOffset: batches.at(-1)!.lastOffset,
      batches,
      sizeBytes: batches.reduce(
        (sum, one) => sum + BATCH_OVERHEAD_BYTES + (one.bytes?.length ?? 0),
        0,
      ),
      isNarrowed,
      usedOffset: firstOffset,
      usedAt: this.#cache?.uses ?? 0,
      evict: () => {
        const index = this.#indexOf(firstOffset)
        this.#chunks.splice(index, 1)
        this.#lastOffsets.splice(index, 1)
        for (const batch of batches) this.#decodings.drop(batch)
        this.#cache?.delete(chunk)
      },
      narrow: (sizeBytes) => {
        const { usedOffset, usedAt } = chunk
        const [batch, other] = batches
        const isOne = batch instanceof StoredBatch && other === undefined
        const part = isOne ? batch.narrow(usedOffset, sizeBytes) : undefined
        chunk.evict()
        return (
          part && this.#insert(Object.assign(this.#chunkOf([part], usedOffset, true), { usedAt }))
        )
      },
    }
    return chunk
  }
}
