/**
 * Records that were just read and checked for one client, for others who ask for the same: they are
 * sent the very bytes, without a read or a copy. Only partitions with readers close behind each other
 * are kept so: else the next read had better use the same memory again, which is in the cache.
 *
 * Invariant: what is found was read at this place of this segment, which was not cut since.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import { baseOffsetAt, batchSizeAt, lastOffsetDeltaAt } from '../../log/format.ts'
import type { ReadPlan } from '../../log/partition-log.ts'
import type { PartitionPort } from '../broker.ts'
import type { AnswerPart } from './ticket.ts'

const KEPT_BYTES_MAX = 16 * 1024 * 1024
/** Reads that are remembered, with their bytes or without. */
const READS_MAX = 512
/** A smaller one costs less than its share of a buffer. */
const SMALLEST_BYTES = 32 * 1024
/** All is forgotten so often: it is for readers that are close together. */
const FORGET_MS = 1000

/** Where a read begins. */
export type Place = Pick<ReadPlan, 'segment' | 'cuts' | 'position'>

export function placeOf({ segment, cuts, position }: Place): Place {
  return { segment, cuts, position }
}

interface Read {
  readonly of: Reads
  readonly place: Place
  readonly sizeBytes: number
  readonly reader: object
  readonly kept: AnswerPart | undefined
}

/** Of one partition, the oldest first. */
interface Reads {
  readonly list: Read[]
  /** Two clients have read the same. */
  isShared: boolean
}

export class SharedReads {
  readonly #clock: Clock
  readonly #keptBytesMax: number
  readonly #byPartition = new Map<PartitionPort, Reads>()
  /** The oldest first. */
  readonly #reads: Read[] = []
  #keptBytes = 0
  #timer: Timer | undefined

  /** `budgetBytes`: of all connections. */
  constructor(clock: Clock, budgetBytes: number) {
    this.#clock = clock
    this.#keptBytesMax = Math.min(KEPT_BYTES_MAX, budgetBytes / 16)
  }

  isShared(partition: PartitionPort): boolean {
    return this.#byPartition.get(partition)?.isShared === true
  }

  /** `records` are whole batches from `place` on, and were checked. */
  note(partition: PartitionPort, place: Place, records: AnswerPart, reader: object): void {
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
   * Up to `mostBytes`, which end with a batch, from where `plan` stands; it is moved behind them.
   * The caller releases the chunk.
   */
  take(partition: PartitionPort, plan: ReadPlan, mostBytes: number): AnswerPart | undefined {
    const of = this.#byPartition.get(partition)
    if (of?.isShared !== true) return undefined
    const read = of.list.findLast((one) => one.kept !== undefined && holds(one, plan))
    if (read?.kept === undefined) return undefined
    const { chunk } = read.kept
    const start = read.kept.start + plan.position - read.place.position
    const end = Math.min(read.kept.end, start + mostBytes)
    const nextOffset = offsetBehind(read.kept, start, end)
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

function holds({ place, sizeBytes }: Read, { segment, cuts, position }: Place): boolean {
  const isWithin = position >= place.position && position < place.position + sizeBytes
  return isWithin && segment === place.segment && cuts === place.cuts
}

/** Undefined unless batches of `records` begin at `start` and end at `end`: an index may be wrong. */
function offsetBehind(records: AnswerPart, start: number, end: number): number | undefined {
  const { buffer } = records.chunk
  let at = records.start
  while (at < start) at += batchSizeAt(buffer, at)
  if (at !== start) return undefined
  let last = at
  for (; at < end; at += batchSizeAt(buffer, at)) last = at
  return at === end ? baseOffsetAt(buffer, last) + lastOffsetDeltaAt(buffer, last) + 1 : undefined
}
