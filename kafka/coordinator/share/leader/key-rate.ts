/**
 * The sliding window of one key under `share.key.rate.limit.records`. A permit is asked for,
 * stored, taken for a record, and used when that record is delivered.
 *
 * Invariant: only a stored permit is taken, and the next leader counts each stored permit as used,
 * so no interval contains more deliveries than the limit.
 */
import type { StoredKey } from '../key-positions.ts'
import type { Step } from '../past-starts.ts'

/** Used permits expire in this many steps per interval, which limits the size of the window. */
const STEPS = 50
/** One write reserves at most this part of the limit, which a failover can then waste. */
const RESERVED_SHARE = 0.1

/** Returns the time at which a delivery leaves the window. */
export function windowEndOf(nowMs: number, intervalMs: number): number {
  const stepMs = Math.ceil(intervalMs / STEPS)
  return Math.ceil((nowMs + intervalMs) / stepMs) * stepMs
}

export class KeyRate {
  readonly #steps: Step[] = []
  /** The earlier deliveries, which are stored among the past starts and not with the key. */
  readonly #past: Step[]
  #used = 0
  #usedInPast = 0
  #asked = 0
  #writing = 0
  #reserved = 0
  #taken = 0

  constructor(past: Step[]) {
    this.#past = past
    for (const { count } of past) this.#usedInPast += count
  }

  /** Continues the window of an earlier leader. */
  restore({ used, usedUntilMs, reserved }: StoredKey, nowMs: number, intervalMs: number): void {
    this.#add(used, Math.min(usedUntilMs, nowMs + intervalMs))
    this.#add(reserved, nowMs + intervalMs)
  }

  /** The deliveries that are stored with the key. */
  get steps(): readonly Step[] {
    return this.#steps
  }

  get hasPermit(): boolean {
    return this.#reserved > 0
  }

  /** When the oldest delivery leaves the window, or Infinity if there is none. */
  get expiryMs(): number {
    return Math.min(firstEndOf(this.#steps), firstEndOf(this.#past))
  }

  expire(nowMs: number): void {
    while (firstEndOf(this.#steps) <= nowMs) this.#used -= this.#steps.shift()!.count
    while (firstEndOf(this.#past) <= nowMs) this.#usedInPast -= this.#past.shift()!.count
  }

  /** Applies an interval that may have been shortened. */
  limit(untilMs: number): void {
    for (const step of [...this.#steps, ...this.#past])
      step.untilMs = Math.min(step.untilMs, untilMs)
  }

  take(max: number): 'taken' | 'needs-write' | 'full' {
    const free = max - this.#used - this.#usedInPast - this.#taken
    if (free <= 0) return 'full'
    if (this.#reserved === 0) {
      if (this.#writing === 0) this.#asked = Math.min(free, Math.ceil(max * RESERVED_SHARE))
      return 'needs-write'
    }
    this.#reserved--
    this.#taken++
    return 'taken'
  }

  use(nowMs: number, intervalMs: number): void {
    this.#taken--
    this.#add(1, windowEndOf(nowMs, intervalMs))
  }

  /** Returns a taken permit whose record has not been delivered. */
  refund(): void {
    this.#taken--
    this.#reserved++
  }

  /** Gives up the permits that are stored and not taken. Returns false if there are none. */
  unreserve(): boolean {
    const hadAny = this.#reserved > 0
    this.#reserved = 0
    return hadAny
  }

  /** Returns the fields for a write that begins. */
  onWriting(): Pick<StoredKey, 'used' | 'usedUntilMs' | 'reserved'> {
    this.#writing += this.#asked
    this.#asked = 0
    const reserved = this.#writing + this.#reserved + this.#taken
    return { used: this.#used, usedUntilMs: this.#steps.at(-1)?.untilMs ?? 0, reserved }
  }

  onStored(): void {
    this.#reserved += this.#writing
    this.#writing = 0
  }

  #add(count: number, untilMs: number): void {
    if (count === 0) return
    const last = this.#steps.at(-1)
    if (last !== undefined && last.untilMs >= untilMs) last.count += count
    else this.#steps.push({ untilMs, count })
    this.#used += count
  }
}

const firstEndOf = (steps: readonly Step[]) => steps[0]?.untilMs ?? Number.POSITIVE_INFINITY
