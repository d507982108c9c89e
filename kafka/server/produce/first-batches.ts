/**
 * Keeps the batches of a producer in order in a log that does not know its next sequence, because
 * the producer is new, has expired or was forgotten. Such a log accepts any sequence, so a batch
 * could overtake an earlier one that is yet to be retried.
 *
 * A batch is turned away only where an earlier one can be missing (decision 47): this node has
 * rejected one, or one may have been lost with a former leader or with a connection. The error is
 * temporary, since most clients do not recover from OUT_OF_ORDER_SEQUENCE_NUMBER. A client retries
 * in order, so the lowest sequence that was rejected is accepted when it comes again.
 */

/** How long a batch that was rejected or lost is expected to come again. */
export const GIVEN_UP_MS = 60_000
/** The number of entries in each table, at about 200 bytes each. */
export const WAITING_MAX = 50_000
/**
 * The clients that send an older Produce request, such as KafkaJS, wait for the outcome of a batch
 * before they use another connection. KafkaJS also loses records after a needless error.
 */
export const OVERTAKES_SINCE = 8

export interface FirstBatch {
  /** Identifies the partition. */
  readonly log: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
}

interface Dated {
  readonly atMs: number
}

interface Rejected extends Dated {
  readonly epoch: number
  readonly sequence: number
}

const isRecent = (entry: Dated | undefined, nowMs: number): boolean =>
  entry !== undefined && nowMs - entry.atMs < GIVEN_UP_MS

const keyOf = ({ producerId, log }: FirstBatch): string => `${producerId} ${log}`

/** A recent entry is never evicted, or a crowd of producers could evict each other forever. */
function put<Key, Entry extends Dated>(table: Map<Key, Entry>, key: Key, entry: Entry): void {
  table.delete(key)
  for (const [oldKey, old] of table) {
    if (isRecent(old, entry.atMs)) break
    table.delete(oldKey)
  }
  if (table.size < WAITING_MAX) table.set(key, entry)
}

/** One instance serves all logs of a node. Times are monotonic. */
export class FirstBatches {
  /** The lowest batch that was rejected, by producer and log, oldest first. */
  readonly #rejected = new Map<string, Rejected>()
  /** The producers that may have lost a batch, oldest first. */
  readonly #interrupted = new Map<number, Dated>()

  /** Called when a batch gets a retriable error, also after `mustRetry`. */
  onRejected(batch: FirstBatch, nowMs: number): void {
    if (this.#followsRejected(batch, nowMs)) return
    const { producerEpoch: epoch, baseSequence: sequence } = batch
    put(this.#rejected, keyOf(batch), { epoch, sequence, atMs: nowMs })
  }

  /** Called when a producer's connection closes, or one of its batches fails after the append. */
  onInterrupted(producerId: number, nowMs: number): void {
    put(this.#interrupted, producerId, { atMs: nowMs })
  }

  /** `leadingMs` is how long this node has been the partition's leader. */
  mustRetry(batch: FirstBatch, apiVersion: number, leadingMs: number, nowMs: number): boolean {
    if (this.#followsRejected(batch, nowMs)) return true
    const isRetry = this.#lowest(batch)?.sequence === batch.baseSequence
    this.#rejected.delete(keyOf(batch))
    if (isRetry || batch.baseSequence <= 0 || apiVersion < OVERTAKES_SINCE) return false
    return leadingMs < GIVEN_UP_MS || isRecent(this.#interrupted.get(batch.producerId), nowMs)
  }

  #lowest(batch: FirstBatch): Rejected | undefined {
    const found = this.#rejected.get(keyOf(batch))
    return found?.epoch === batch.producerEpoch ? found : undefined
  }

  #followsRejected(batch: FirstBatch, nowMs: number): boolean {
    const lowest = this.#lowest(batch)
    return isRecent(lowest, nowMs) && batch.baseSequence > lowest!.sequence
  }
}
