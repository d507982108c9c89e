/** Counts the records of one group that the log start offset has overtaken. */

import type { Skip } from '../../../kafka/coordinator/group/skipped-records.ts'
import type { RecentCount } from './recent-counts.ts'
import { RecentCounts } from './recent-counts.ts'

/** A committed offset in its partition. The lag is NaN if nothing is known of the partition. */
export interface Reading {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly lag: number
  readonly startOffset: number
  readonly endOffset: number
}

export interface Deletion extends RecentCount {
  /** The partitions whose committed offset is still before the log start offset. */
  readonly behind?: readonly number[]
}

interface Mark {
  readonly offset: number
  /** Only markers and aborted records are between the committed offset and this one. */
  readonly clearTo: number
  /** The deleted offsets before this one have been counted. */
  readonly countedTo: number
}

export class DeletedRecords {
  readonly #recent = new RecentCounts()
  #marks = new Map<string, Mark>()

  /** `skips` are the offsets that the group had before it continued at the log start offset. */
  update(
    group: string,
    present: readonly Reading[],
    atMs: number,
    skips: readonly Skip[] = [],
  ): Deletion[] {
    const readings = new Map(
      [...present, ...skips.map((one) => ({ ...one, lag: 1, endOffset: one.startOffset }))].map(
        (one) => [`${one.topic}/${one.partition}`, one],
      ),
    )
    const known = this.#marks
    this.#marks = new Map()
    const overtaken: { topic: string; partition: number }[] = []
    for (const [key, { topic, partition, offset, lag, startOffset, endOffset }] of readings) {
      const before = known.get(key)
      if (Number.isNaN(lag)) {
        if (before !== undefined) this.#marks.set(key, before)
        continue
      }
      // A single offset that was deleted before the first sample is usually a transaction marker.
      const assumed = startOffset === offset + 1 ? startOffset : offset
      const clearTo = before?.offset === offset ? before.clearTo : assumed
      const isOvertaken = startOffset > clearTo
      if (isOvertaken) {
        const countedTo = before !== undefined && before.offset <= offset ? before.countedTo : 0
        const count = Math.max(0, startOffset - Math.max(clearTo, countedTo))
        this.#recent.add({ group, topic }, count, atMs)
        overtaken.push({ topic, partition })
      }
      this.#marks.set(key, {
        offset,
        clearTo: lag === 0 && !isOvertaken ? Math.max(clearTo, endOffset) : clearTo,
        countedTo: Math.max(startOffset, before?.offset === offset ? before.countedTo : 0),
      })
    }
    return this.#recent.list(atMs).map((recent) => {
      const behind = overtaken.flatMap((one) => (one.topic === recent.topic ? one.partition : []))
      return { ...recent, behind }
    })
  }
}
