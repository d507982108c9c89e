/**
 * Decides who may deliver the next records of a topic under `share.rate.limit.records`. Leaders
 * borrow permits, use them within `PERMIT_MS`, and report how many they used.
 *
 * Invariant: a permit occupies the window from its grant until a whole interval after its use, so
 * no interval contains more deliveries than the limit.
 */
import { type Infer, int32, int64, struct } from '../../../base/wire/schema.ts'

/** How long after it asked for them a leader may use permits. */
export const PERMIT_MS = 300

/** `loanId` is 0 for permits that have been used. */
export const permits = struct({ loanId: int64(), count: int32(), expiresMs: int64() })
export type Permits = Readonly<Infer<typeof permits>>

export interface PermitRequest {
  readonly partition: number
  readonly rateLimit: number
  readonly rateIntervalMs: number
  readonly wantedPermits: number
  /** The loan that the leader returns, or 0, and how many of its permits were used. */
  readonly loanId: number
  readonly usedPermits: number
}

export interface Grant {
  readonly window: Permits[]
  readonly permits: number
  /** When to ask again, if no permit was granted. */
  readonly waitMs: number
}

/** Used permits expire in this many steps per interval, which limits the size of the state. */
const STEPS = 50
const TURN_MS = 10
const WAIT_MS_MAX = 500
/** A partition that is this late in asking again loses its turn. */
const TURN_LOST_MS = 150

export class RateWindow {
  /** The partitions that were denied, longest first, and when each loses its turn. Not stored. */
  readonly #waiting = new Map<number, number>()

  decide(stored: readonly Permits[], request: PermitRequest, newId: number, nowMs: number): Grant {
    const { partition, rateLimit, rateIntervalMs, wantedPermits } = request
    const window = settled(stored, request, nowMs)
    for (const [one, untilMs] of this.#waiting) if (untilMs < nowMs) this.#waiting.delete(one)
    if (wantedPermits <= 0) return { window, permits: 0, waitMs: 0 }
    const free = rateLimit - window.reduce((sum, { count }) => sum + count, 0)
    const turn = [...this.#waiting.keys(), partition].indexOf(partition)
    if (free > turn) {
      this.#waiting.delete(partition)
      const permits = Math.min(wantedPermits, Math.ceil(free / (this.#waiting.size + 1)))
      window.push({ loanId: newId, count: permits, expiresMs: nowMs + PERMIT_MS + rateIntervalMs })
      return { window, permits, waitMs: 0 }
    }
    // A loan may be returned unused at any time.
    const freedMs = window.map((one) => (one.loanId === 0 ? one.expiresMs - nowMs : 5 * TURN_MS))
    const waitMs = free > 0 ? TURN_MS : Math.min(WAIT_MS_MAX, ...freedMs)
    this.#waiting.set(partition, nowMs + waitMs + TURN_LOST_MS)
    return { window, permits: 0, waitMs }
  }
}

/** Drops the expired permits, and turns the returned loan into used ones. */
function settled(stored: readonly Permits[], request: PermitRequest, nowMs: number): Permits[] {
  const { rateIntervalMs, loanId, usedPermits } = request
  const stepMs = Math.ceil(rateIntervalMs / STEPS)
  const usedUntilMs = Math.ceil((nowMs + rateIntervalMs) / stepMs) * stepMs
  const used = new Map<number, number>()
  const loans: Permits[] = []
  for (const one of stored) {
    if (one.expiresMs <= nowMs) continue
    const isReturned = loanId !== 0 && one.loanId === loanId
    // The interval may have been shortened.
    const expiresMs = Math.min(one.expiresMs, usedUntilMs + (one.loanId === 0 ? 0 : PERMIT_MS))
    if (one.loanId !== 0 && !isReturned) loans.push({ ...one, expiresMs })
    else {
      const untilMs = isReturned ? usedUntilMs : expiresMs
      used.set(untilMs, (used.get(untilMs) ?? 0) + (isReturned ? usedPermits : one.count))
    }
  }
  const steps = [...used].map(([expiresMs, count]) => ({ loanId: 0, count, expiresMs }))
  return [...steps.filter(({ count }) => count > 0), ...loans]
}
