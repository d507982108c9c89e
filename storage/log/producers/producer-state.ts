/**
 * Producer state of one log, for idempotence and transactions: each producer's last five batches
 * (KIP-98, KIP-360), epoch and open transaction. The state is derived only from the batches, so
 * replaying the log reproduces it, and a snapshot file only saves time.
 *
 * Invariants: a retried batch is recognised as a duplicate while it is among its producer's last
 * five. The sequence numbers of one producer and epoch have no gaps.
 */
import { assert } from '../../../base/assert.ts'
import {
  baseSequenceAt,
  isControlAt,
  isTransactionalAt,
  lastOffsetDeltaAt,
  maxTimestampAt,
  producerEpochAt,
  producerIdAt,
} from '../../../base/wire/batch/batch-layout.ts'
import {
  INVALID_PRODUCER_EPOCH,
  INVALID_TXN_STATE,
  NONE,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  TRANSACTION_COORDINATOR_FENCED,
} from '../../../base/wire/errors.ts'
import { type AbortedEntry, type Marker, readMarker } from './transaction-index.ts'

export const CACHED_BATCHES = 5
const SEQUENCE_MAX = 2_147_483_647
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
}

/** The header fields of a data batch that validation and replay need. The log reuses the object. */
export interface ProducerBatch {
  producerId: number
  producerEpoch: number
  baseSequence: number
  lastOffsetDelta: number
  maxTimestampMs: number
  isTransactional: boolean
}

function advanceSequence(sequence: number, by: number): number {
  return sequence > SEQUENCE_MAX - by ? by - (SEQUENCE_MAX - sequence) - 1 : sequence + by
}

function retreatSequence(sequence: number, by: number): number {
  return sequence < by ? SEQUENCE_MAX - (by - sequence) + 1 : sequence - by
}

export interface ActiveProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly lastSequence: number
  readonly lastTimestampMs: number
  readonly coordinatorEpoch: number
  /** -1 when no transaction is open. */
  readonly currentTransactionStartOffset: number
}

export class Producers {
  #byId = new Map<number, Producer>()
  /** The result of the last lookup. Each append looks its producer up several times. */
  #found: Producer | undefined = undefined
  /** Open transactions in the order of their first offsets. */
  #open = new Map<number, Producer>()
  /** Ended transactions whose markers may be above the high watermark, in marker order. */
  #undecided: { readonly firstOffset: number; readonly lastOffset: number }[] = []

  get size(): number {
    return this.#byId.size
  }

  get(producerId: number): Producer | undefined {
    if (this.#found?.producerId !== producerId) this.#found = this.#byId.get(producerId)
    return this.#found
  }

  values(): Iterable<Producer> {
    return this.#byId.values()
  }

  has(producerId: number): boolean {
    return this.get(producerId) !== undefined
  }

  /** Returns the producer if it has an open transaction. */
  inTransaction(producerId: number): Producer | undefined {
    return this.#open.get(producerId)
  }

  describe(): ActiveProducer[] {
    return Array.from(this.#byId.values(), (producer) => ({
      producerId: producer.producerId,
      producerEpoch: producer.epoch,
      lastSequence: producer.lastSequence,
      lastTimestampMs: producer.lastTimestampMs,
      coordinatorEpoch: producer.coordinatorEpoch,
      currentTransactionStartOffset: producer.transactionStart,
    }))
  }

  /** First offset of the oldest open transaction. */
  get firstOpenOffset(): number | undefined {
    for (const producer of this.#open.values()) return producer.transactionStart
    return undefined
  }

  /** First offset of the oldest transaction that is open or whose marker is not yet committed. */
  firstUndecidedOffset(highWatermark: number): number | undefined {
    this.forgetDecided(highWatermark)
    let first = this.firstOpenOffset
    for (const { firstOffset } of this.#undecided) {
      if (first === undefined || firstOffset < first) first = firstOffset
    }
    return first
  }

  /** Drops the ended transactions whose markers are below the high watermark. */
  forgetDecided(highWatermark: number): void {
    let decided = 0
    while (
      decided < this.#undecided.length &&
      this.#undecided[decided]!.lastOffset < highWatermark
    ) {
      decided++
    }
    if (decided > 0) this.#undecided = this.#undecided.slice(decided)
  }

  /**
   * Atomically replaces the state with one that was rebuilt from the log in [startOffset,
   * endOffset). Transactions that have ended but whose markers are not committed yet are carried
   * over from the old state, because a snapshot does not record them.
   */
  replaceWith(rebuilt: Producers, startOffset: number, endOffset: number): void {
    const replayedFrom = rebuilt.#undecided[0]?.lastOffset ?? endOffset
    const kept = this.#undecided.filter(({ lastOffset }) => {
      return lastOffset >= startOffset && lastOffset < replayedFrom
    })
    this.#byId = rebuilt.#byId
    this.#found = undefined
    this.#open = rebuilt.#open
    this.#undecided = kept.concat(rebuilt.#undecided)
  }

  /** Returns the cached batch with the same sequence numbers if `batch` is a duplicate. */
  findDuplicate(batch: ProducerBatch): CachedBatch | undefined {
    const producer = this.get(batch.producerId)
    if (producer === undefined || producer.epoch !== batch.producerEpoch) return undefined
    const lastSequence = advanceSequence(batch.baseSequence, batch.lastOffsetDelta)
    for (const cached of producer.batches) {
      if (cached.lastSequence !== lastSequence) continue
      const firstSequence = retreatSequence(cached.lastSequence, cached.offsetDelta)
      if (firstSequence === batch.baseSequence) return cached
    }
    return undefined
  }

  /** Validates a batch and returns a Kafka error code. Sequences are checked only for clients. */
  check(batch: ProducerBatch, isClient: boolean): number {
    const producer = this.get(batch.producerId)
    if (producer === undefined) return NONE // Retention may have removed its state.
    if (batch.producerEpoch < producer.epoch) return INVALID_PRODUCER_EPOCH
    if (isClient && producer.epoch !== -1) {
      if (batch.producerEpoch !== producer.epoch) {
        if (batch.baseSequence !== 0) return OUT_OF_ORDER_SEQUENCE_NUMBER
      } else {
        const expected = advanceSequence(producer.lastSequence, 1)
        // Mutation test: accept-sequence-gap
        if (batch.baseSequence !== expected) return OUT_OF_ORDER_SEQUENCE_NUMBER
      }
    }
    // As in Kafka, transactional batches of a new epoch are accepted: the coordinator has already
    // made them wait for the previous epoch's marker.
    if (producer.transactionStart >= 0 && !batch.isTransactional) return INVALID_TXN_STATE
    return NONE
  }

  checkMarker(producerId: number, producerEpoch: number, coordinatorEpoch: number): number {
    const producer = this.get(producerId)
    if (producer === undefined) return NONE
    if (producerEpoch < producer.epoch) return INVALID_PRODUCER_EPOCH
    if (coordinatorEpoch < producer.coordinatorEpoch) return TRANSACTION_COORDINATOR_FENCED
    return NONE
  }

  /** Applies a data batch that is already in the log, and therefore does not validate it. */
  replay(batch: ProducerBatch, firstOffset: number, lastOffset: number, nowMs: number): void {
    assert(batch.producerId >= 0 && lastOffset >= firstOffset)
    const producer = this.#enter(batch.producerId, batch.producerEpoch, nowMs)
    if (batch.baseSequence >= 0) {
      const { batches } = producer
      const entry: CachedBatch =
        batches.length === CACHED_BATCHES
          ? batches.shift()!
          : { lastSequence: 0, lastOffset: 0, offsetDelta: 0, timestampMs: 0 }
      entry.lastSequence = advanceSequence(batch.baseSequence, batch.lastOffsetDelta)
      entry.lastOffset = lastOffset
      entry.offsetDelta = lastOffset - firstOffset
      entry.timestampMs = batch.maxTimestampMs
      batches.push(entry)
    }
    producer.lastTimestampMs = batch.maxTimestampMs
    if (batch.isTransactional && producer.transactionStart < 0) {
      producer.transactionStart = firstOffset
      this.#open.set(batch.producerId, producer)
    }
  }

  /** Applies a marker. If it aborts a transaction, returns the entry for the transaction index. */
  replayMarker(marker: Marker, offset: number, nowMs: number): AbortedEntry | undefined {
    const { producerId } = marker
    const producer = this.#enter(producerId, marker.producerEpoch, nowMs)
    producer.coordinatorEpoch = marker.coordinatorEpoch
    producer.lastMarkerOffset = offset
    producer.lastTimestampMs = marker.timestampMs
    if (producer.transactionStart < 0) return undefined
    const firstOffset = producer.transactionStart
    producer.transactionStart = -1
    this.#open.delete(producerId)
    this.#undecided.push({ firstOffset, lastOffset: offset })
    assert(firstOffset < offset, 'a transaction begins before its marker')
    if (!marker.isAbort) return undefined
    const lastStableOffset = this.firstOpenOffset ?? offset + 1
    return { producerId, firstOffset, lastOffset: offset, lastStableOffset }
  }

  /** Applies `expireOne` to all producers, and returns how many were removed. */
  expire(expiredToMs: number): number {
    const { size } = this
    for (const producerId of this.#byId.keys()) this.expireOne(producerId, expiredToMs)
    return size - this.size
  }

  /** Removes a producer that has been idle since `expiredToMs` and has no open transaction. */
  expireOne(producerId: number, expiredToMs: number): void {
    const producer = this.get(producerId)
    if (producer === undefined || producer.transactionStart >= 0) return
    if (Math.max(producer.seenMs, producer.lastTimestampMs) > expiredToMs) return
    this.#byId.delete(producerId)
    this.#found = undefined
  }

  /**
   * The first offset of a batch whose producer is kept for longer than its timestamps explain. A
   * replica that copies earlier batches can expire their producers by the timestamps alone.
   */
  liveFrom(logEndOffset: number): number {
    let offset = logEndOffset
    for (const { batches, seenMs } of this.#byId.values()) {
      const [first] = batches
      if (first === undefined || batches.every(({ timestampMs }) => timestampMs > seenMs)) continue
      offset = Math.min(offset, first.lastOffset - first.offsetDelta)
    }
    return offset
  }

  clear(): void {
    this.#byId.clear()
    this.#found = undefined
    this.#open.clear()
    this.#undecided = []
  }

  /** Adds a producer from a snapshot. Call `orderTransactions` after the last one. */
  restore(producer: Producer): void {
    assert(!this.#byId.has(producer.producerId), 'a snapshot names a producer once')
    this.#byId.set(producer.producerId, producer)
    this.#found = undefined
  }

  /** Rebuilds the ordered map of open transactions after all producers have been restored. */
  orderTransactions(): void {
    const open = [...this.#byId.values()].filter((producer) => producer.transactionStart >= 0)
    open.sort((a, b) => a.transactionStart - b.transactionStart)
    this.#open.clear()
    for (const producer of open) this.#open.set(producer.producerId, producer)
  }

  #enter(producerId: number, epoch: number, nowMs: number): Producer {
    let producer = this.get(producerId)
    if (producer === undefined) {
      producer = new Producer(producerId, nowMs)
      this.#byId.set(producerId, producer)
    }
    if (producer.epoch !== epoch) {
      producer.epoch = epoch
      producer.batches.length = 0
    }
    producer.seenMs = nowMs
    return producer
  }
}

/**
 * Applies a stored batch to the producer state. Used by followers, recovery and repair. For an
 * abort marker, returns the entry for the aborted transaction index.
 */
export function replayBatch(
  producers: Producers,
  source: Buffer,
  at: number,
  end: number,
  firstOffset: number,
  nowMs: number,
): AbortedEntry | undefined {
  const producerId = producerIdAt(source, at)
  if (producerId < 0) return undefined
  if (isControlAt(source, at)) {
    const marker = readMarker(source, at, end)
    return marker && producers.replayMarker(marker, firstOffset, nowMs)
  }
  const lastOffsetDelta = lastOffsetDeltaAt(source, at)
  assert(lastOffsetDelta >= 0)
  const batch: ProducerBatch = {
    producerId,
    producerEpoch: producerEpochAt(source, at),
    baseSequence: baseSequenceAt(source, at),
    lastOffsetDelta,
    maxTimestampMs: maxTimestampAt(source, at),
    isTransactional: isTransactionalAt(source, at),
  }
  producers.replay(batch, firstOffset, firstOffset + lastOffsetDelta, nowMs)
  return undefined
}
