/**
 * Bounds the bulk data that all connections read and process in one turn of the event loop. Node
 * would read megabytes from each socket, while small requests and heartbeats wait. Work is counted
 * in bytes, because a clock would also count the time that other processes take.
 */
import type { Clock } from '../../base/clock.ts'

/** A smaller read has emptied its socket. This is the size of a full TLS record. */
export const BULK_BYTES = 16 * 1024
/** Shorter turns cost more CPU per byte, because each ends with its own writes. */
const TURN_BYTES = 2 * 1024 * 1024
/** The cost of a new request is unknown, so it waits only after this much work in a burst. */
const BURST_BYTES = 4 * TURN_BYTES
const LIGHT_RATIO = 4

export interface TurnTaker {
  /** Called when the connection may be read again. */
  onTurn(): void
}

export class ReadTurns {
  readonly #clock: Clock
  /** In the order in which they were paused, with the cost of their last step in bytes. */
  readonly #waiting = new Map<TurnTaker, number>()
  #readBytes = 0
  /** The work since the waiting connections had their turns. */
  #workBytes = 0
  #isScheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Counts a read. Returns true if the connection must not be read until `onTurn`. */
  onRead(taker: TurnTaker, sizeBytes: number): boolean {
    if (sizeBytes < BULK_BYTES) return false
    this.#schedule()
    this.#readBytes += sizeBytes
    if (this.#readBytes < TURN_BYTES) return false
    this.#waiting.set(taker, sizeBytes + (this.#waiting.get(taker) ?? 0))
    return true
  }

  /** Like `onRead`, for the work that requests have caused beyond their size. */
  onWork(taker: TurnTaker, workBytes: number): boolean {
    this.#workBytes += workBytes
    return this.onRead(taker, workBytes)
  }

  /** Returns true if the connection must keep what it has just read until `onTurn`. */
  defers(taker: TurnTaker): boolean {
    return this.#workBytes >= BURST_BYTES && this.onRead(taker, BULK_BYTES)
  }

  isWaiting(taker: TurnTaker): boolean {
    return this.#waiting.has(taker)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.soon(() => this.#startTurn())
  }

  /** The first in line always gets its turn, and much lighter connections pass it. */
  #startTurn(): void {
    this.#isScheduled = false
    this.#readBytes = 0
    const [firstBytes = 0] = this.#waiting.values()
    this.#release(firstBytes / LIGHT_RATIO)
    this.#release(Infinity)
    this.#workBytes = 0
    if (this.#waiting.size > 0) this.#schedule()
  }

  #release(belowBytes: number): void {
    let leftBytes = TURN_BYTES
    for (const [taker, sizeBytes] of this.#waiting) {
      if (sizeBytes >= belowBytes) continue
      leftBytes -= sizeBytes
      this.#waiting.delete(taker)
      taker.onTurn()
      if (leftBytes <= 0 || this.#readBytes >= TURN_BYTES) return
    }
  }
}
