/**
 * Keeps a producer's later batch from overtaking its first in a new log. That happens if the first
 * arrived a moment before the partition was ready. Sequences start at 0, but a producer may also be
 * older than the log, as after its topic was recreated, and most clients do not recover from
 * OUT_OF_ORDER_SEQUENCE_NUMBER. So a later batch is turned away once with a temporary error. The
 * client then retries in order, and a batch that comes again without a predecessor has none.
 */

/** A log is new for this long after it was last seen empty. */
const NEW_MS = 60_000
const PRODUCERS_MAX = 1000
/** The protocol allows an idempotent producer five requests at a time. */
const IN_FLIGHT_MAX = 5

export class FirstBatches {
  /** The sequences that were turned away, by producer ID. */
  #rejected: Map<number, Set<number>> | undefined = undefined
  #newUntilMs = Number.NEGATIVE_INFINITY

  /** Called for each batch of a producer that the log does not know. */
  mustRetry(
    { producerId, baseSequence }: { readonly producerId: number; readonly baseSequence: number },
    isLogEmpty: boolean,
    nowMs: number,
  ): boolean {
    if (isLogEmpty) this.#newUntilMs = nowMs + NEW_MS
    if (nowMs >= this.#newUntilMs) this.#rejected = undefined
    if (nowMs >= this.#newUntilMs || baseSequence <= 0) return false
    this.#rejected ??= new Map()
    const sequences = this.#rejected.get(producerId) ?? new Set()
    if (sequences.has(baseSequence) || sequences.size >= IN_FLIGHT_MAX) return false
    if (this.#rejected.size >= PRODUCERS_MAX) return false
    this.#rejected.set(producerId, sequences.add(baseSequence))
    return true
  }
}
