/** What one log knows about one idempotent or transactional producer. */

export const CACHED_BATCHES = 5
const NO_SEQUENCE = -1

export interface CachedBatch {
  lastSequence: number
  lastOffset: number
  offsetDelta: number
  timestampMs: number
}

export class Producer {
  readonly producerId: number
  epoch = -1
  coordinatorEpoch = -1
  /** The largest timestamp in the producer's last batch, as in Kafka. */
  lastTimestampMs = -1
  /** The producer was last active at or before this time, whatever its record timestamps are. */
  seenMs: number
  /** Offset of the producer's last transaction marker seen by this process, or -1. */
  lastMarkerOffset = -1
  /** First offset of its open transaction; -1 when there is none. */
  transactionStart = -1
  /** True if a marker created this state. The producer may have written, and then expired. */
  isSequenceUnknown = false
  /** Oldest first, at most five. */
  readonly batches: CachedBatch[] = []

  constructor(producerId: number, seenMs: number) {
    this.producerId = producerId
    this.seenMs = seenMs
  }

  get last(): CachedBatch | undefined {
    return this.batches[this.batches.length - 1]
  }

  get lastSequence(): number {
    return this.last?.lastSequence ?? NO_SEQUENCE
  }

  /** The time from which the producer's expiration runs. */
  get idleSinceMs(): number {
    return Math.max(this.seenMs, this.lastTimestampMs)
  }

  /** See `Producers.liveFrom`. Infinite if the timestamps alone keep the producer long enough. */
  get liveFrom(): number {
    if (this.batches.every(({ timestampMs }) => timestampMs > this.seenMs)) {
      return Number.POSITIVE_INFINITY
    }
    return this.batches[0]!.lastOffset - this.batches[0]!.offsetDelta
  }

  /**
   * If the producer's last batch is a marker, a broker's clock has recorded when it was last
   * active. Reading the marker again, as after a restart, must not renew its lifetime.
   */
  dateByMarker(): void {
    if (this.coordinatorEpoch < 0 || this.transactionStart >= 0) return
    this.seenMs = Math.min(this.seenMs, this.lastTimestampMs)
  }
}
