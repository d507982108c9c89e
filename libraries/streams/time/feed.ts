/**
 * The time of an input partition, or of one upstream task that writes to a topic. Windows close and
 * timers fire when all the feeds of a task have reached their time.
 *
 * A feed without records would stop time forever. So once it has confirmed for `quiet` that it has
 * none, it takes on the time that the other feeds had reached before that wait. A task that has
 * crashed confirms nothing, and therefore holds time back until it has a new owner.
 *
 * Invariant: the time of a feed never decreases, and only a quiet feed has waits.
 */
import { assert } from '../../../base/assert.ts'
import type { ProgressMs, WallMs } from './stamp.ts'

/** A time that an input has reached, or is going to reach. */
export interface Highest {
  readonly ms: ProgressMs
  /** When a record with this time was known to exist, if that was before now. */
  readonly sinceMs?: WallMs
}

export const NO_TIME: Highest = { ms: -1 }

export function higher(a: Highest, b: Highest): Highest {
  return b.ms > a.ms || (b.ms === a.ms && (b.sinceMs ?? Infinity) < (a.sinceMs ?? Infinity)) ? b : a
}

export class Feed {
  /** The time that the feed has reached by itself. */
  ownMs: ProgressMs
  /** While the feed has no records, how long it waits before it follows the others. */
  quietMs: number | undefined
  /** The time that the feed has taken on from the others, or -1. */
  #followedMs: ProgressMs = -1
  /** When the feed first confirmed that it had no records. It applies while `quietMs` is set. */
  #quietSinceMs: WallMs = 0
  /** The highest time among all feeds at each confirmation of the current wait, oldest first. */
  readonly #waits: { readonly atMs: WallMs; readonly highestMs: ProgressMs }[] = []

  constructor(ownMs: ProgressMs) {
    this.ownMs = ownMs
  }

  get timeMs(): ProgressMs {
    return Math.max(this.ownMs, this.#followedMs)
  }

  /** Ends a quiet period. `timeMs` is the time that the feed has reached, or -1 to keep it. */
  onActive(timeMs: ProgressMs): void {
    if (timeMs > this.ownMs) this.ownMs = timeMs
    if (this.quietMs === undefined) return
    this.quietMs = undefined
    this.#waits.length = 0
  }

  /** Called when the feed confirms that it had no records at `atMs`. */
  onQuiet(atMs: WallMs, quietMs: number, { ms: highestMs, sinceMs = atMs }: Highest): void {
    const waits = this.#waits
    assert(this.quietMs !== undefined || waits.length === 0, 'only a quiet feed has waits')
    if (this.quietMs === undefined) this.#quietSinceMs = atMs
    this.quietMs = quietMs
    const fromMs = Math.max(this.#quietSinceMs, Math.min(sinceMs, atMs))
    const isSuperseded = (last = waits.at(-1)) =>
      last !== undefined && last.atMs >= fromMs && last.highestMs <= highestMs
    while (isSuperseded()) waits.pop()
    if (highestMs > (waits.at(-1)?.highestMs ?? this.#followedMs))
      waits.push({ atMs: fromMs, highestMs })
    while (waits.length > 0 && atMs - waits[0]!.atMs >= quietMs) {
      assert(waits[0]!.highestMs > this.#followedMs, 'a quiet feed only follows later times')
      this.#followedMs = waits.shift()!.highestMs
    }
  }
}
