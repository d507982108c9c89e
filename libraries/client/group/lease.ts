/**
 * A member's own view of its session. The coordinator gives a silent member's partitions to others
 * without being able to tell it, so the member must stop by its own clock.
 *
 * Invariant: the lease ends before the coordinator can end the session, because it is measured from
 * the time at which the last accepted heartbeat was sent.
 */
import type { Cluster } from '../cluster.ts'
import type { Keeper } from '../keep-alive/beats.ts'

export interface LeaseOptions {
  /** Sends heartbeats while the event loop is blocked. */
  readonly keeper?: Keeper | undefined
  readonly onLease?: ((isHeld: boolean) => void) | undefined
}

/** Aborted handlers get this part of the session to stop, but no more than a second. */
const MARGIN = 0.1
const MARGIN_MS_MAX = 1000
const CHECK_MS_MAX = 1000

export class Lease {
  /** A time at which the lease ends even if it is renewed. */
  limitMs = Number.POSITIVE_INFINITY
  readonly #cluster: Cluster
  readonly #options: LeaseOptions
  #renewedMs = Number.NEGATIVE_INFINITY
  #durationMs = 0
  #isHeld = false
  #isWatching = false

  constructor(cluster: Cluster, options: LeaseOptions) {
    this.#cluster = cluster
    this.#options = options
  }

  /** When the last heartbeat that the coordinator accepted was sent. */
  get renewedMs(): number {
    return Math.max(this.#renewedMs, this.#options.keeper?.acceptedMs ?? -Infinity)
  }

  /** Call this before starting work, because timers are late after a pause of the process. */
  isHeld(nowMs: number = this.#cluster.clock.monotonicMs()): boolean {
    if (this.#isHeld && nowMs >= this.#untilMs) this.end()
    return this.#isHeld
  }

  renew(sentMs: number, sessionMs: number): void {
    this.#renewedMs = Math.max(this.#renewedMs, sentMs)
    this.#durationMs = sessionMs - Math.min(sessionMs * MARGIN, MARGIN_MS_MAX)
    if (this.#isHeld || this.#cluster.clock.monotonicMs() >= this.#untilMs) return
    this.#isHeld = true
    if (this.#options.onLease === undefined) return
    this.#options.onLease(true)
    if (!this.#isWatching) void this.#watch()
  }

  end(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.#options.onLease?.(false)
  }

  get #untilMs(): number {
    const isEvicted = (this.#options.keeper?.evictedMs ?? -Infinity) > this.#renewedMs
    return isEvicted ? -Infinity : Math.min(this.renewedMs + this.#durationMs, this.limitMs)
  }

  async #watch(): Promise<void> {
    const cluster = this.#cluster
    this.#isWatching = true
    while (!cluster.isClosed && this.isHeld()) {
      const restMs = this.#untilMs - cluster.clock.monotonicMs()
      await cluster.pause(Math.max(1, Math.min(restMs, CHECK_MS_MAX)))
    }
    this.#isWatching = false
  }
}
