/**
 * The cancelled jobs of a queue's partition that some group has yet to pass. The partition's steps
 * fill it, and its share-partitions skip what it covers.
 *
 * They are not in the state of each group, because a group that has not started has none. One step
 * covers all jobs of a key, so clearing a million jobs writes one record. A running job keeps its
 * lock until its handler ends, or the next job of its key would start beside it.
 */
export class Cancellations {
  /** False while the log may have cancellations that are missing here. */
  isComplete = false
  /** Set until the latest cancellation is replicated. It resolves with false if that has failed. */
  unreplicated: Promise<boolean> | undefined
  /** The key ID of each single job, by its offset. */
  readonly jobs = new Map<number, number>()
  /** The offset below which the jobs of a key are cancelled, by its key ID. */
  readonly keys = new Map<number, number>()

  get size(): number {
    return this.jobs.size + this.keys.size
  }

  /** The steps that have filled this are at or after this offset. Infinity if it is empty. */
  get firstOffset(): number {
    let first = Number.POSITIVE_INFINITY
    for (const offset of this.jobs.keys()) first = Math.min(first, offset)
    for (const offset of this.keys.values()) first = Math.min(first, offset)
    return first
  }

  covers(offset: number, keyId: number): boolean {
    return this.size > 0 && (offset < (this.keys.get(keyId) ?? 0) || this.jobs.has(offset))
  }
}
