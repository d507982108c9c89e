/**
 * The broker's lease: the time until which it cannot have been fenced. The controller fences a
 * broker after a session timeout of silence, so an acknowledged heartbeat protects the broker for
 * that long from when it was sent. Partition leaders and coordinators must not act after the lease
 * expires, because others may have taken over and acknowledged newer requests.
 *
 * A controller change does not break this. A controller responds only after a majority has
 * confirmed its leadership, so its successor is elected later, and gives every broker a new
 * session. The exception is the previous controller's own broker, whose lease lasts only an
 * election timeout. The successor may fence it immediately, provided that none of its voters had
 * followed a leader for that long (`Leader.overlapsLease`).
 *
 * If the settings differ, the shorter of the controller's and the broker's session timeout applies.
 *
 * A broker whose process is known to be dead is fenced without waiting.
 *
 * Leadership can also move away from an unfenced broker. A heartbeat therefore extends the lease
 * only once this node has applied what the controller's log held at the time. A leader that cannot
 * follow the metadata loses its lease one session timeout after the change that it missed, and its
 * successor waits that long (see replication/leader/former-leaders.ts).
 *
 * The monotonic clock may stop while a machine is suspended, so the lease also expires by the wall
 * clock. A forward jump of that clock suspends the lease until the next heartbeat response.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { LEASE_MS_MAX } from '../../kafka/metadata/fitness/lease-lengths.ts'

/** Shortens the lease by 5% to allow for clock drift between machines. */
const CLOCK_RATE = 0.95
/**
 * The most heartbeat responses that can wait for this node's image to catch up. A node that is
 * further behind may lose its lease.
 */
const PENDING_MAX = 64

interface Term {
  readonly untilMs: number
  readonly untilWallMs: number
}

interface Pending extends Term {
  readonly metadataOffset: number
}

const NONE: Term = { untilMs: Number.NEGATIVE_INFINITY, untilWallMs: Number.NEGATIVE_INFINITY }

export class Lease {
  /** True if this node is the only voter, so that no other controller can exist. */
  isEndless = false
  #term = NONE
  readonly #clock: Pick<Clock, 'nowMs' | 'monotonicMs'>
  readonly #lengthMs: number
  /** Send times (monotonic and wall clock) of unacknowledged heartbeats, by sequence number. */
  readonly #sent = new Map<number, { readonly atMs: number; readonly atWallMs: number }>()
  readonly #appliedOffset: () => number
  #pending: Pending[] = []

  /** `appliedOffset` returns the last metadata offset in this node's image. */
  constructor(
    clock: Pick<Clock, 'nowMs' | 'monotonicMs'>,
    sessionTimeoutMs: number,
    appliedOffset: () => number,
  ) {
    assert(sessionTimeoutMs > 0, 'the session timeout must be positive')
    this.#clock = clock
    this.#lengthMs = Math.min(sessionTimeoutMs, LEASE_MS_MAX) * CLOCK_RATE
    this.#appliedOffset = appliedOffset
  }

  /** The expiry time on the monotonic clock. */
  get untilMs(): number {
    if (this.isEndless) return Number.POSITIVE_INFINITY
    if (this.#pending.length > 0) this.#settle()
    const { untilMs, untilWallMs } = this.#term
    if (this.#clock.nowMs() > untilWallMs) {
      const endedMs = Math.min(untilMs, this.#clock.monotonicMs())
      this.#term = { untilMs: endedMs, untilWallMs: Number.POSITIVE_INFINITY }
    }
    return this.#term.untilMs
  }

  sent(sequence: number, nowMs: number): void {
    this.#sent.set(sequence, { atMs: nowMs, atWallMs: this.#clock.nowMs() })
    // Drop heartbeats that are too old to extend the lease.
    for (const [earlier, { atMs }] of this.#sent) {
      if (nowMs - atMs < this.#lengthMs) break
      this.#sent.delete(earlier)
    }
  }

  /**
   * Records that the controller acknowledged the heartbeat of an unfenced broker. It takes effect
   * once this node's image reaches `metadataOffset`. `atMostMs` caps the lease, measured from when
   * the heartbeat was sent.
   */
  acknowledged(
    sequence: number,
    {
      metadataOffset,
      atMostMs = Number.POSITIVE_INFINITY,
    }: { readonly metadataOffset: number; readonly atMostMs?: number },
  ): void {
    const sent = this.#sent.get(sequence)
    if (sent === undefined) return
    this.#sent.delete(sequence)
    const lengthMs = Math.min(this.#lengthMs, atMostMs * CLOCK_RATE)
    const untilWallMs = sent.atWallMs + lengthMs
    this.#pending.push({ metadataOffset, untilMs: sent.atMs + lengthMs, untilWallMs })
    this.#settle()
  }

  #settle(): void {
    const appliedOffset = this.#appliedOffset()
    const waiting: Pending[] = []
    for (const one of this.#pending) {
      if (one.metadataOffset > appliedOffset) waiting.push(one)
      else if (one.untilMs > this.#term.untilMs) this.#term = one
    }
    this.#pending = waiting.slice(-PENDING_MAX)
  }

  /** Lets the lease expire now. The next heartbeat response renews it. */
  expire(): void {
    const untilMs = Math.min(this.#term.untilMs, this.#clock.monotonicMs())
    this.#pending = []
    this.#term = { ...this.#term, untilMs }
  }

  /** Ends the lease, because the broker was fenced or is registering again. */
  end(): void {
    this.#sent.clear()
    this.#pending = []
    this.isEndless = false
    this.#term = NONE
  }
}
