/**
 * Detects transactional requests that were delayed on a connection which their producer has since
 * abandoned. Before transaction version 2 (KIP-890) a producer keeps its epoch from one transaction
 * to the next, so such a request would be applied to the wrong transaction (KAFKA-17754).
 *
 * A request may be late in two cases: this node has seen the producer on a newer connection, or the
 * connection is older than this node's current turn as coordinator, in which case the producer may
 * have continued on another node. Neither case proves that the request is late, so the connection
 * is closed after the error response. A producer that was still using it reconnects and retries.
 */
import type { Clock } from '../base/clock.ts'
import type { RequestContext } from '../kafka/api/define.ts'

export type RequestOrigin = Pick<RequestContext, 'connectionId' | 'connection'>

/** The least recently seen producers are evicted beyond this limit. */
const PRODUCERS_MAX = 100_000

export class LateRequestGuard {
  /** Number of rejected requests. */
  rejected = 0
  readonly #clock: Clock
  readonly #producersMax: number
  /** By partition: the last leader epoch on this node, and when leadership last returned to it. */
  readonly #terms = new Map<number, { readonly epoch: number; readonly returnedMs: number }>()
  /** The newest connection ID of each producer, least recently seen first. */
  readonly #newest = new Map<string, number>()
  /** The highest evicted connection ID, which stands in for every producer without an entry. */
  #evictedId = -1

  constructor(clock: Clock, producersMax = PRODUCERS_MAX) {
    this.#clock = clock
    this.#producersMax = producersMax
  }

  /**
   * A request can only be overtaken elsewhere if this node was the coordinator, then another node,
   * then this one again. That skips at least one leader epoch and cannot happen before epoch 2.
   */
  onLeadership(partition: number, epoch: number): void {
    const last = this.#terms.get(partition) ?? { epoch: 0, returnedMs: Number.NEGATIVE_INFINITY }
    const returnedMs = epoch > last.epoch + 1 ? this.#clock.monotonicMs() : last.returnedMs
    this.#terms.set(partition, { epoch, returnedMs })
  }

  /** Returns true, and closes the connection after the response, if the request may be late. */
  rejects(partition: number, producer: string, origin: RequestOrigin): boolean {
    const { connectionId, connection } = origin
    const returnedMs = this.#terms.get(partition)?.returnedMs ?? Number.NEGATIVE_INFINITY
    const isFromEarlierTerm = connection !== undefined && connection.openedMs <= returnedMs
    if (isFromEarlierTerm || connectionId < (this.#newest.get(producer) ?? this.#evictedId)) {
      this.rejected++
      connection?.closeAfterLateRequest()
      return true
    }
    this.#newest.delete(producer)
    this.#newest.set(producer, connectionId)
    if (this.#newest.size > this.#producersMax) {
      const [oldest, itsConnectionId] = this.#newest.entries().next().value!
      this.#newest.delete(oldest)
      this.#evictedId = Math.max(this.#evictedId, itsConnectionId)
    }
    return false
  }
}
