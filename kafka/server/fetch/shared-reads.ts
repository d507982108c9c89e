/**
 * Caches records that were just read and verified for one consumer, so that others get the same
 * bytes without another read or copy. Records are kept only for partitions whose consumers are
 * close together. Otherwise it is faster to reuse the buffer, which is still in the CPU cache.
 *
 * Invariant: a cache hit was read from the same position of the same segment, and the segment has
 * not been truncated since.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetDeltaAt,
} from '../../../base/wire/batch/batch-layout.ts'
import type { ReadPlan } from '../../../storage/log/partition-log.ts'
import type { PartitionPort } from '../../broker.ts'
import type { ResponseChunk } from '../ticket.ts'

const KEPT_BYTES_MAX = 16 * 1024 * 1024
/** Maximum number of remembered reads, with or without their bytes. */
const READS_MAX = 512
/** Smaller reads are cheaper to repeat than to keep a buffer for. */
const SMALLEST_BYTES = 32 * 1024
/**
 * The cache is cleared at this interval, since it only serves consumers that are close together.
 */
const FORGET_MS = 1000

/** The log position at which a read starts. */
export type ReadStart = Pick<ReadPlan, 'segment' | 'cuts' | 'position'>

export function readStartOf({ segment, cuts, position }: ReadStart): ReadStart {
  return { segment, cuts, position }
}

interface Read {
  readonly of: Reads
  readonly place: ReadStart
  readonly sizeBytes: number
  readonly reader: object
  readonly kept: ResponseChunk | undefined
}

/** The recent reads of one partition, oldest first. */
interface Reads {
  readonly list: Read[]
  /** True once two clients have read the same range. */
  isShared: boolean
}

export class SharedReads {
  readonly #clock: Clock
  readonly #keptBytesMax: number
  readonly #byPartition = new Map<PartitionPort, Reads>()
  /** Oldest first. */
  readonly #reads: Read[] = []
  #keptBytes = 0
  #timer: Timer | undefined

  /** `budgetBytes` is the memory budget of all connections. */
  constructor(clock: Clock, budgetBytes: number) {
    this.#clock = clock
    this.#keptBytesMax = Math.min(KEPT_BYTES_MAX, budgetBytes / 16)
  }

  isShared(partition: PartitionPort): boolean {
    return this.#byPartition.get(partition)?.isShared === true
  }

  /** Records a read. `records` must be whole, verified batches starting at `place`. */
  note(partition: PartitionPort, place: ReadStart, records: ResponseChunk, reader: object): void {
    const sizeBytes = records.end - records.start
    if (sizeBytes < SMALLEST_BYTES || sizeBytes > this.#keptBytesMax) return
    const of = this.#byPartition.get(partition) ?? { list: [], isShared: false }
    this.#byPartition.set(partition, of)
    of.isShared ||= of.list.some((read) => read.reader !== reader && holds(read, place))
    const read = { of, place, sizeBytes, reader, kept: of.isShared ? records : undefined }
    if (of.isShared) {
      records.chunk.uses++
      this.#keptBytes += sizeBytes
    }
    of.list.push(read)
    this.#reads.push(read)
    while (this.#reads.length > READS_MAX || this.#keptBytes > this.#keptBytesMax)
      this.#dropOldest()
    this.#timer ??= this.#clock.after(FORGET_MS, () => this.empty())
  }

  /**
   * Returns cached batches at the position of `plan`, and advances `plan` past them. `mostBytes`
   * must end on a batch boundary. The caller must release the chunk.
   */
  take(partition: PartitionPort, plan: ReadPlan, mostBytes: number): ResponseChunk | undefined {
    const of = this.#byPartition.get(partition)
    if (of?.isShared !== true) return undefined
    const read = of.list.findLast((one) => one.kept !== undefined && holds(one, plan))
    if (read?.kept === undefined) return undefined
    const { chunk } = read.kept
    const start = read.kept.start + plan.position - read.place.position
    const end = Math.min(read.kept.end, start + mostBytes)
    const nextOffset = offsetAfter(read.kept, start, end)
    if (nextOffset === undefined) return undefined
    plan.position += end - start
    plan.nextOffset = nextOffset
    chunk.uses++
    return { chunk, start, end }
  }

  empty(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    while (this.#reads.length > 0) this.#dropOldest()
    this.#byPartition.clear()
  }

  #dropOldest(): void {
    const { of, kept, sizeBytes } = this.#reads.shift()!
    of.list.shift()
    if (kept === undefined) return
    this.#keptBytes -= sizeBytes
    kept.chunk.release()
  }
}

function holds({ place, sizeBytes }: Read, { segment, cuts, position }: ReadStart): boolean {
  const isWithin = position >= place.position && position < place.position + sizeBytes
  return isWithin && segment === place.segment && cuts === place.cuts
}

/** Returns the next offset, or undefined if a bad index put `start` or `end` inside a batch. */
function offsetAfter(records: ResponseChunk, start: number, end: number): number | undefined {
  const { buffer } = records.chunk
  let at = records.start
  while (at < start) at += batchSizeAt(buffer, at)
  if (at !== start) return undefined
  let last = at
  for (; at < end; at += batchSizeAt(buffer, at)) last = at
  return at === end ? baseOffsetAt(buffer, last) + lastOffsetDeltaAt(buffer, last) + 1 : undefined
}
