/**
 * Keeps the batches of a producer in order in a log that does not know it, because it is new, has
 * expired or was forgotten. Its earlier batch may have been lost with a connection, or rejected by
 * a partition that was not ready, while a later one was already in flight.
 *
 * Sequence 0 has no predecessor. Any other batch is turned away with a temporary error, since most
 * clients do not recover from OUT_OF_ORDER_SEQUENCE_NUMBER. A client retries in order, so the
 * lowest sequence that was turned away is accepted when it comes again.
 */
import type { ProducerBatch } from './producer-state.ts'

/** A batch that has not come again for this long no longer holds back later ones. */
export const GIVEN_UP_MS = 60_000
/** The number of producers and partitions for which a node waits, at about 200 bytes each. */
export const WAITING_MAX = 50_000

type Batch = Pick<ProducerBatch, 'producerId' | 'producerEpoch' | 'baseSequence'>

interface TurnedAway {
  readonly epoch: number
  readonly sequence: number
  readonly atMs: number
}

const isAwaited = ({ atMs }: TurnedAway, nowMs: number): boolean => nowMs - atMs < GIVEN_UP_MS

/** One instance serves all logs of a node. */
export class FirstBatches {
  /** The lowest batch that was turned away, by log and producer, oldest first. */
  readonly #lowest = new Map<string, TurnedAway>()

  /** Called for each batch of a producer whose next sequence the log does not know. */
  mustRetry(log: string, batch: Batch, nowMs: number): boolean {
    const { producerEpoch: epoch, baseSequence: sequence } = batch
    if (sequence <= 0 && this.#lowest.size === 0) return false
    const key = `${batch.producerId} ${log}`
    const found = this.#lowest.get(key)
    const lowest = found?.epoch === epoch ? found : undefined
    if (lowest !== undefined && sequence > lowest.sequence && isAwaited(lowest, nowMs)) return true
    this.#lowest.delete(key)
    if (sequence <= 0 || sequence === lowest?.sequence) return false
    if (this.#hasRoom(nowMs)) this.#lowest.set(key, { epoch, sequence, atMs: nowMs })
    return true
  }

  /** A recent entry is never evicted, or a crowd of producers could evict each other for ever. */
  #hasRoom(nowMs: number): boolean {
    if (this.#lowest.size < WAITING_MAX) return true
    const [key, oldest] = this.#lowest.entries().next().value!
    return !isAwaited(oldest, nowMs) && this.#lowest.delete(key)
  }
}
