/**
 * Bounds the bulk data that all connections read and process in one turn of the event loop. Node
 * would read megabytes from each socket, while small requests and heartbeats wait.
 */
import type { Clock } from '../../base/clock.ts'

/** A smaller read has emptied its socket. This is the size of a full TLS record. */
const BULK_BYTES = 16 * 1024
/** Shorter turns cost more CPU per byte, because each ends with its own writes. */
const TURN_BYTES = 2 * 1024 * 1024
const TURN_MS = 8
const COSTLY_MS = 0.25
/** The cost of a new request is unknown, so it waits only if a burst has taken this long. */
const BURST_MS = 30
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
  /** The time of the costly requests since the waiting connections had their turns. */
  #workMs = 0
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

  /** Counts the time of a request, since a few compressed bytes can be much work. */
  onWork(taker: TurnTaker, elapsedMs: number): boolean {
    if (elapsedMs < COSTLY_MS) return false
    this.#workMs += elapsedMs
    return this.onRead(taker, (TURN_BYTES * elapsedMs) / TURN_MS)
  }

  /** Returns true if the connection must keep what it has just read until `onTurn`. */
  defers(taker: TurnTaker): boolean {
    return this.#workMs >= BURST_MS && this.onRead(taker, BULK_BYTES)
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
    this.#workMs = 0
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
