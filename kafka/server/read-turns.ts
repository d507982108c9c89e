/**
 * Bounds the bulk data that all connections read in one turn of the event loop. Node would read
 * megabytes from each socket, while small requests and heartbeats wait.
 */
import type { Clock } from '../../base/clock.ts'

/** A smaller read has emptied its socket. This is the size of a full TLS record. */
const BULK_BYTES = 16 * 1024
const TURN_BYTES = 512 * 1024

export interface TurnTaker {
  /** Called when the connection may be read again. */
  onTurn(): void
}

export class ReadTurns {
  readonly #clock: Clock
  /** In the order in which they were paused, with the size of their last read. */
  readonly #waiting = new Map<TurnTaker, number>()
  #readBytes = 0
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
    this.#waiting.set(taker, sizeBytes)
    return true
  }

  isWaiting(taker: TurnTaker): boolean {
    return this.#waiting.has(taker)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.soon(() => {
      this.#isScheduled = false
      this.#readBytes = 0
      let leftBytes = TURN_BYTES
      for (const [taker, sizeBytes] of this.#waiting) {
        if (leftBytes <= 0) return this.#schedule()
        leftBytes -= sizeBytes
        this.#waiting.delete(taker)
        taker.onTurn()
      }
    })
  }
}
