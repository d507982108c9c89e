/**
 * Limits the rate of wrong passwords. Behind a proxy all users may share one address, so failures
 * are counted for each user name, and a client that has logged in before keeps an allowance that
 * others cannot use up.
 *
 * The count is for each pair of client and user, because a limit for the user alone would let
 * anybody lock an administrator out.
 */
import type { Clock } from '../../base/clock.ts'
import { Allowance } from '../../base/security/allowance.ts'

const REFILL_MS = 6000
/** The failures that one client may have for one user before it must wait for the refill. */
export const FAILURES_MAX = 10
/** The same for one user from all new clients, and for one client over all users. */
const TOTAL_FAILURES_MAX = 100
const ENTRIES_MAX = 20_000

export interface Attempt {
  readonly user: string
  /** The client's address, together with the one that a proxy reports. */
  readonly address: string
  /** The ID that a browser received when it last logged in. */
  readonly device?: string | undefined
}

/** Returns the entry of a key, and drops the least recently used one if there are too many. */
function touched<V>(map: Map<string, V>, key: string, create: () => V): V {
  const value = map.get(key) ?? create()
  map.delete(key)
  map.set(key, value)
  if (map.size > ENTRIES_MAX) map.delete(map.keys().next().value!)
  return value
}

export class LoginLimits {
  readonly #clock: Clock
  readonly #allowances = new Map<string, Allowance>()
  /** The pairs of an address or device and a user that have logged in. */
  readonly #known = new Map<string, true>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Identifies the attempts that share an allowance. They must be checked one at a time. */
  keyOf({ user, address, device }: Attempt): string {
    const byDevice = JSON.stringify(['device', device, user])
    return this.#known.has(byDevice) ? byDevice : JSON.stringify(['address', address, user])
  }

  isKnown(attempt: Attempt): boolean {
    return this.#known.has(this.keyOf(attempt))
  }

  /** Returns how long the client must wait before its password is checked. */
  waitMs(attempt: Attempt): number {
    const key = this.keyOf(attempt)
    const shared = this.#known.has(key) ? 0 : this.#waitMs(`user ${attempt.user}`)
    return Math.max(this.#waitMs(key), shared)
  }

  /** Whether the client has used up its failures over all users. */
  isSpraying({ address }: Attempt): boolean {
    return this.#waitMs(`client ${address}`) > 0
  }

  failed(attempt: Attempt): void {
    const isSpraying = this.#use(`client ${attempt.address}`, TOTAL_FAILURES_MAX, 1)
    this.#use(`user ${attempt.user}`, TOTAL_FAILURES_MAX, 1)
    // A client that tries many names gets a single attempt for each.
    this.#use(this.keyOf(attempt), FAILURES_MAX, isSpraying ? FAILURES_MAX : 1)
  }

  succeeded({ user, address, device }: Attempt): void {
    touched(this.#known, JSON.stringify(['address', address, user]), () => true)
    if (device !== undefined) {
      touched(this.#known, JSON.stringify(['device', device, user]), () => true)
    }
  }

  #waitMs(key: string): number {
    return this.#allowances.get(key)?.waitMs(this.#clock.monotonicMs()) ?? 0
  }

  /** Returns true if the allowance is used up. Its debt never exceeds one refill. */
  #use(key: string, failuresMax: number, count: number): boolean {
    const create = () => new Allowance(1000 / REFILL_MS, (failuresMax - 1) * REFILL_MS)
    const allowance = touched(this.#allowances, key, create)
    const nowMs = this.#clock.monotonicMs()
    for (let left = count; left > 0 && allowance.waitMs(nowMs) === 0; left--)
      allowance.use(1, nowMs)
    return allowance.waitMs(nowMs) > 0
  }
}
