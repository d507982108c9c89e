/**
 * Counts the bytes of the unfinished jobs in the expired segments that a hold keeps. One old job
 * keeps all later segments, so their size says little once it matters.
 *
 * Invariant: unless offsets are reset, a count that is outdated or has failed is only too high.
 */
import type { Clock } from '../../../../base/clock.ts'
import { nextTurn } from '../../../../base/slices.ts'
import { recordCountAt } from '../../../../base/wire/batch/batch-layout.ts'
import { NONE } from '../../../../base/wire/errors.ts'
import type { HeldSegment } from '../../../../storage/log/retention.ts'
import type { LogBatch } from '../leader/delivery.ts'
import { readBatches, type ShareReplica } from '../leader/log-reader.ts'

/** Tells the unfinished jobs from the other records. A job in doubt is unfinished. */
export interface JobFilter {
  /** Whether all or none of [fromOffset, toOffset) are finished, if that needs no read. */
  stateOf?(fromOffset: number, toOffset: number): 'finished' | 'unfinished' | undefined
  /** Returns offsets. */
  unfinishedIn(batch: LogBatch): readonly number[] | Promise<readonly number[]>
}

/** What a leader tells its replicas, so that each can remove the finished jobs. */
export interface HeldCensus {
  /** The finished jobs below this offset have expired. */
  readonly endOffset: number
  readonly unfinishedBytes: number
  /** The share groups whose progress counts. */
  readonly groupIds: readonly string[]
}

export interface HeldBytesDeps {
  readonly clock: Clock
  readonly replica: ShareReplica
  /** `queue.retention.hold.bytes` */
  bytesMax(): number
  /** Returns undefined if the progress is unknown. */
  filter(): Promise<JobFilter | undefined>
}

interface Count extends HeldSegment {
  readonly unfinishedBytes: number
  /** The number of the measurement that took the count, or 0 if it is the segment's size. */
  readonly round: number
}

/** Finished jobs are looked for, and removed, once they could take this part of the limit. */
export const FINISHED_SHARE = 1 / 4
/** A measurement takes the oldest counts again, until their segments have this size. */
const RECOUNT_BYTES = 256 * 1024 * 1024

export function sizeOfSegments(segments: readonly HeldSegment[]): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

export class HeldBytes {
  readonly #deps: HeldBytesDeps
  #counts: readonly Count[] = []
  #round = 0
  #isMeasuring = false

  constructor(deps: HeldBytesDeps) {
    this.#deps = deps
  }

  /** The end of the segments that have been counted. */
  get endOffset(): number {
    return this.#counts.at(-1)?.nextOffset ?? 0
  }

  /** Returns the unfinished bytes in the segments that have offsets from `offset` on. */
  from(offset: number): number {
    const counts = this.#counts.filter(({ nextOffset }) => nextOffset > offset)
    return counts.reduce((sum, { unfinishedBytes }) => sum + unfinishedBytes, 0)
  }

  /**
   * No finished job is removed while a replica is out of sync. The held segments may then take
   * twice the limit, and this is how much of the second half they have taken.
   */
  get unremovedBytes(): number {
    const { replica, bytesMax } = this.#deps
    if (replica.areAllInSync !== false || replica.log.config?.tier !== undefined) return 0
    return Math.max(0, sizeOfSegments(this.#counts) - bytesMax())
  }

  /** Returns the error message for new records if `unremovedBytes` is over the limit. */
  whyUnremoved(): string | undefined {
    const { replica, bytesMax } = this.#deps
    if (this.unremovedBytes <= bytesMax()) return undefined
    return (
      `The expired jobs in partition ${replica.index} of ${replica.topic} take more than twice ` +
      'queue.retention.hold.bytes, and cannot be removed while a replica is out of sync. Start ' +
      'or replace its node, or raise that limit.'
    )
  }

  /** The earlier counts apply until this resolves. No job below `startOffset` is unfinished. */
  async measure(segments: readonly HeldSegment[], startOffset: number): Promise<void> {
    if (this.#isMeasuring) return
    const known = new Map(this.#counts.map((one) => [one.nextOffset, one]))
    const counts = segments.map((segment): Count => {
      const count = known.get(segment.nextOffset)
      if (count?.sizeBytes === segment.sizeBytes) return count
      return { ...segment, unfinishedBytes: segment.sizeBytes, round: 0 }
    })
    if (sizeOfSegments(segments) > FINISHED_SHARE * this.#deps.bytesMax()) {
      this.#isMeasuring = true
      const filter = await this.#deps.filter()
      if (filter !== undefined) await this.#recount(counts, startOffset, filter)
      this.#isMeasuring = false
      if (filter === undefined) return
    }
    this.#counts = counts
  }

  async #recount(counts: Count[], startOffset: number, filter: JobFilter): Promise<void> {
    const round = ++this.#round
    let leftBytes = RECOUNT_BYTES
    for (const at of [...counts.keys()].sort((a, b) => counts[a]!.round - counts[b]!.round)) {
      const count = counts[at]!
      if (count.unfinishedBytes === 0) continue
      if (count.round > 0 && leftBytes <= 0) return
      if (count.round > 0) leftBytes -= count.sizeBytes
      const fromOffset = Math.max(startOffset, counts[at - 1]?.nextOffset ?? 0)
      const unfinishedBytes = await this.#count(fromOffset, count, filter)
      if (unfinishedBytes !== undefined) counts[at] = { ...count, unfinishedBytes, round }
    }
  }

  /** Returns undefined if the segment cannot be read. */
  async #count(fromOffset: number, segment: HeldSegment, filter: JobFilter) {
    const { clock, replica } = this.#deps
    const { nextOffset, sizeBytes } = segment
    const state = fromOffset < nextOffset ? filter.stateOf?.(fromOffset, nextOffset) : 'finished'
    if (state !== undefined) return state === 'finished' ? 0 : sizeBytes
    let bytes = 0
    for (let offset = fromOffset; offset < nextOffset; await nextTurn(clock)) {
      if (replica.reads.checkReader(-1) !== NONE) return undefined
      offset = Math.max(offset, replica.earliestOffset)
      const batches = await readBatches(replica, offset, 'committed')
      if (typeof batches === 'number' || batches.length === 0) return undefined
      for (const batch of batches) {
        offset = batch.lastOffset + 1
        if (batch.bytes === undefined || batch.firstOffset >= nextOffset) continue
        const { length } = await filter.unfinishedIn(batch)
        if (length > 0) bytes += (batch.bytes.length * length) / recordCountAt(batch.bytes, 0)
      }
    }
    return Math.min(sizeBytes, Math.ceil(bytes))
  }
}
