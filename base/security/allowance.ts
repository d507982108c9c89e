/**
 * A token-bucket rate limiter for quotas on bytes, request time and connections. Up to `burstMs`
 * worth of the rate may be used immediately, and usage beyond that is throttled.
 *
 * The only state is the time at which all past usage will be paid off, as in the generic cell rate
 * algorithm. Because it is a time, it needs no conversion when the rate changes.
 */
import { assert } from '../assert.ts'

/** The number of allowances at which idle ones are first purged. */
const PURGE_THRESHOLD_MIN = 1000

const ROUNDING_MS = 0.001

export class Allowance {
  perSecond: number
  readonly #burstMs: number
  #paidAtMs = 0

  constructor(perSecond: number, burstMs: number) {
    assert(perSecond > 0, 'the rate is positive')
    this.perSecond = perSecond
    this.#burstMs = burstMs
  }

  /** The capacity of the bucket, which is the most that can be used without throttling. */
  get burst(): number {
    return (this.perSecond * this.#burstMs) / 1000
  }

  /** Records usage and returns the throttle time in milliseconds, or 0 if within the quota. */
  use(amount: number, nowMs: number): number {
    this.#paidAtMs = this.#after(amount, nowMs)
    return this.waitMs(nowMs)
  }

  /** Returns the throttle time for the usage so far. */
  waitMs(nowMs: number): number {
    return this.#until(this.#paidAtMs, nowMs)
  }

  /**
   * Records usage and returns 0 if it is within the quota. Otherwise records nothing and returns
   * the time to wait. An amount larger than the burst is admitted when the bucket is full, and
   * leaves a debt.
   */
  tryToUse(amount: number, nowMs: number): number {
    const waitMs = this.#until(this.#after(Math.min(amount, this.burst), nowMs), nowMs)
    if (waitMs > 0) return waitMs
    this.use(amount, nowMs)
    return 0
  }

  /** Returns true if the bucket is full, as if nothing had been used. */
  isWhole(nowMs: number): boolean {
    return this.#paidAtMs <= nowMs
  }

  /** Rounds up to whole milliseconds, so that a rounding error cannot cause a second wait. */
  #until(paidAtMs: number, nowMs: number): number {
    return Math.max(0, Math.ceil(paidAtMs - nowMs - this.#burstMs - ROUNDING_MS))
  }

  #after(amount: number, nowMs: number): number {
    return Math.max(this.#paidAtMs, nowMs) + (amount / this.perSecond) * 1000
  }
}

/** A set of allowances, one per key. */
export class Allowances {
  readonly #burstMs: number
  readonly #byKey = new Map<string, Allowance>()
  #purgeAt = PURGE_THRESHOLD_MIN

  constructor(burstMs: number) {
    this.#burstMs = burstMs
  }

  /** Returns the allowance for a key and updates its rate. Past usage still applies. */
  get(key: string, perSecond: number): Allowance {
    let allowance = this.#byKey.get(key)
    if (allowance === undefined) {
      allowance = new Allowance(perSecond, this.#burstMs)
      this.#byKey.set(key, allowance)
    }
    allowance.perSecond = perSecond
    return allowance
  }

  /**
   * Drops allowances with a full bucket once the map has grown large enough. Returns true if it
   * ran, in which case callers must look up any cached allowance again.
   */
  purge(nowMs: number): boolean {
    if (this.#byKey.size < this.#purgeAt) return false
    for (const [key, allowance] of this.#byKey) {
      if (allowance.isWhole(nowMs)) this.#byKey.delete(key)
    }
    this.#purgeAt = Math.max(PURGE_THRESHOLD_MIN, 2 * this.#byKey.size)
    return true
  }
}
