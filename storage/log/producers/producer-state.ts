/**
 * Producer state of one log, for idempotence and transactions: each producer's last five batches
 * (KIP-98, KIP-360), epoch and open transaction. The state is derived only from the batches, so
 * replaying the log reproduces it, and a snapshot file only saves time.
 *
 * Invariants: a retried batch is recognised as a duplicate while it is among its producer's last
 * five. The sequence numbers of one producer and epoch have no gaps. A producer is in exactly
 * one of three places: open, recent or packed.
 */
import { assert } from '../../../base/assert.ts'
import type { Steps } from '../../../base/slices.ts'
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
import { PackedProducers } from './packed-producers.ts'
import { CACHED_BATCHES, type CachedBatch, Producer } from './producer.ts'
import { type AbortedEntry, type Marker, readMarker } from './transaction-index.ts'

const SEQUENCE_MAX = 2_147_483_647
/** The range of the number of producers that a log keeps unpacked. */
const RECENT_MIN = 1
const RECENT_MAX = 4096
/** The heap size of an unpacked producer with five batches. */
const UNPACKED_BYTES = 700
/** A snapshot is built in memory, and takes about this much for each producer. */
const SNAPSHOT_BYTES = 46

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

function described(producer: Producer): ActiveProducer {
  return {
    producerId: producer.producerId,
    producerEpoch: producer.epoch,
    lastSequence: producer.lastSequence,
    lastTimestampMs: producer.lastTimestampMs,
    coordinatorEpoch: producer.coordinatorEpoch,
    currentTransactionStartOffset: producer.transactionStart,
  }
}

function copyOf(producers: ReadonlyMap<number, Producer>): Map<number, Producer> {
  const copies = new Map<number, Producer>()
  for (const [producerId, producer] of producers) {
    const batches = producer.batches.map((batch) => ({ ...batch }))
    copies.set(producerId, Object.assign(new Producer(producerId, 0), producer, { batches }))
  }
  return copies
}

export class Producers {
  /** Producers with an open transaction, in the order of their first offsets. */
  #open = new Map<number, Producer>()
  /** The latest other producers, oldest first. */
  #recent = new Map<number, Producer>()
  /** Grows whenever a packed producer returns, so that steady producers stay unpacked. */
  #recentMax = RECENT_MIN
  #packed = new PackedProducers()
  /** The last lookup and its result. Each append looks its producer up several times. */
  #foundId = -1
  #found: Producer | undefined = undefined
  /** The highest offset of an expired producer. All earlier batches are at least as old. */
  #expiredToOffset = 0
  /** Ended transactions whose markers may be above the high watermark, in marker order. */
  #undecided: { readonly firstOffset: number; readonly lastOffset: number }[] = []

  get size(): number {
    return this.#open.size + this.#recent.size + this.#packed.size
  }

  /** The memory of the state, of its snapshot, and of the copy that a truncation rebuilds. */
  get sizeBytes(): number {
    const unpackedBytes = (this.#open.size + this.#recent.size) * UNPACKED_BYTES
    return unpackedBytes + 2 * this.#packed.sizeBytes + this.#packed.size * SNAPSHOT_BYTES
  }

  /** No producer that could expire has been idle since before this time. */
  get idleSinceMs(): number {
    let sinceMs = this.#packed.lowerBound('idleSinceMs')
    for (const { idleSinceMs } of this.#recent.values()) sinceMs = Math.min(sinceMs, idleSinceMs)
    return sinceMs
  }

  /** The caller must not change the result, or keep it across an append. */
  get(producerId: number): Producer | undefined {
    if (this.#foundId !== producerId) {
      this.#foundId = producerId
      this.#found =
        this.#recent.get(producerId) ?? this.#open.get(producerId) ?? this.#packed.get(producerId)
    }
    return this.#found
  }

  /** The state must not change during the iteration; use `copy` if it may. */
  *values(): Generator<Producer> {
    yield* this.#packed.values()
    yield* this.#recent.values()
    yield* this.#open.values()
  }

  /** Returns the producers as they are now. The packed ones are shared, and not copied. */
  copy(): Pick<Producers, 'size' | 'get' | 'values'> {
    const copy = new Producers()
    copy.#open = copyOf(this.#open)
    copy.#recent = copyOf(this.#recent)
    copy.#packed = this.#packed.copy()
    return copy
  }

  has(producerId: number): boolean {
    return this.get(producerId) !== undefined
  }

  /** If false, `check` lets the producer continue with any sequence number. */
  knowsSequence(producerId: number): boolean {
    return this.get(producerId)?.isSequenceUnknown === false
  }

  /** Returns the producer if it has an open transaction. */
  inTransaction(producerId: number): Producer | undefined {
    return this.#open.get(producerId)
  }

  /** The producers that have an open transaction, oldest first. */
  allInTransaction(): Producer[] {
    return [...this.#open.values()]
  }

  describe(): ActiveProducer[] {
    return Array.from(this.values(), described)
  }

  /** Like `describe`, for the producers that have an open transaction. */
  describeOpen(): ActiveProducer[] {
    return Array.from(this.#open.values(), described)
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
    this.#recent = rebuilt.#recent
    this.#packed = rebuilt.#packed
    this.#expiredToOffset = Math.min(this.#expiredToOffset, endOffset)
    this.#forgetLookup()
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
      } else if (!producer.isSequenceUnknown) {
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
      producer.isSequenceUnknown = false
    }
    producer.lastTimestampMs = batch.maxTimestampMs
    if (batch.isTransactional && producer.transactionStart < 0) {
      producer.transactionStart = firstOffset
      this.#recent.delete(batch.producerId)
      this.#open.set(batch.producerId, producer)
    }
  }

  /** Applies a marker. If it aborts a transaction, returns the entry for the transaction index. */
  replayMarker(marker: Marker, offset: number, nowMs: number): AbortedEntry | undefined {
    const { producerId } = marker
    const isNew = !this.has(producerId)
    const producer = this.#enter(producerId, marker.producerEpoch, nowMs)
    if (isNew) producer.isSequenceUnknown = true
    producer.coordinatorEpoch = marker.coordinatorEpoch
    producer.lastMarkerOffset = offset
    producer.lastTimestampMs = marker.timestampMs
    const firstOffset = producer.transactionStart
    producer.transactionStart = -1
    producer.dateByMarker()
    if (firstOffset < 0) return undefined
    this.#open.delete(producerId)
    this.#addRecent(producer)
    this.#undecided.push({ firstOffset, lastOffset: offset })
    assert(firstOffset < offset, 'a transaction begins before its marker')
    if (!marker.isAbort) return undefined
    const lastStableOffset = this.firstOpenOffset ?? offset + 1
    return { producerId, firstOffset, lastOffset: offset, lastStableOffset }
  }

  /** Packs the recent producers. Each is unpacked again by its next batch. */
  pack(): void {
    this.#recentMax = RECENT_MIN
    this.#packExcess()
  }

  /**
   * Applies `expireOne` to all producers, and returns how many were removed. It also packs the
   * recent ones, some of which are no longer steady.
   */
  *expire(expiredToMs: number): Steps<number> {
    let count = 0
    const onRemoved = ({ last }: Producer) => {
      this.#expiredToOffset = Math.max(this.#expiredToOffset, last?.lastOffset ?? 0)
      this.#forgetLookup()
      count++
    }
    this.pack()
    for (const producer of this.#recent.values()) {
      if (producer.idleSinceMs > expiredToMs) continue
      this.#recent.delete(producer.producerId)
      onRemoved(producer)
    }
    yield* this.#packed.expire(expiredToMs, onRemoved)
    return count
  }

  /** Removes a producer that has been idle since `expiredToMs` and has no open transaction. */
  expireOne(producerId: number, expiredToMs: number): void {
    const producer = this.get(producerId)
    if (producer === undefined || producer.transactionStart >= 0) return
    if (producer.idleSinceMs > expiredToMs) return
    if (!this.#recent.delete(producerId)) this.#packed.delete(producerId)
    this.#forgetLookup()
  }

  /**
   * The first offset of a batch whose producer is kept for longer than its timestamps explain. A
   * replica that copies earlier batches can expire their producers by the timestamps alone.
   */
  liveFrom(logEndOffset: number): number {
    let offset = this.#packed.lowerBound('liveFrom')
    for (const { liveFrom } of this.#recent.values()) offset = Math.min(offset, liveFrom)
    for (const { liveFrom } of this.#open.values()) offset = Math.min(offset, liveFrom)
    return Math.min(logEndOffset, Math.max(offset, this.#expiredToOffset))
  }

  clear(): void {
    this.#open.clear()
    this.#recent.clear()
    this.#packed = new PackedProducers()
    this.#expiredToOffset = 0
    this.#undecided = []
    this.#forgetLookup()
  }

  /** Adds a producer from a snapshot. Call `orderTransactions` after the last one. */
  restore(producer: Producer): void {
    assert(!this.has(producer.producerId), 'a snapshot names a producer once')
    this.#forgetLookup()
    if (producer.transactionStart >= 0) this.#open.set(producer.producerId, producer)
    else this.#addRecent(producer)
  }

  /** Orders the open transactions after all producers have been restored. */
  orderTransactions(): void {
    const open = this.allInTransaction().sort((a, b) => a.transactionStart - b.transactionStart)
    this.#open.clear()
    for (const producer of open) this.#open.set(producer.producerId, producer)
  }

  #forgetLookup(): void {
    this.#foundId = -1
    this.#found = undefined
  }

  #addRecent(producer: Producer): void {
    this.#recent.set(producer.producerId, producer)
    this.#packExcess()
  }

  #packExcess(): void {
    if (this.#recent.size <= this.#recentMax) return
    for (const producer of this.#recent.values()) {
      if (this.#recent.size <= this.#recentMax) return
      this.#recent.delete(producer.producerId)
      this.#packed.add(producer)
    }
  }

  /** Returns the unpacked producer, which the caller may change. */
  #enter(producerId: number, epoch: number, nowMs: number): Producer {
    let producer = this.get(producerId)
    if (producer === undefined) {
      producer = new Producer(producerId, nowMs)
      this.#found = producer
      this.#addRecent(producer)
    } else if (producer.transactionStart < 0 && !this.#recent.has(producerId)) {
      this.#packed.delete(producerId)
      this.#recentMax = Math.min(this.#recentMax + 1, RECENT_MAX)
      this.#addRecent(producer)
    }
    if (producer.epoch !== epoch) {
      producer.epoch = epoch
      producer.batches.length = 0
      producer.isSequenceUnknown = false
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
