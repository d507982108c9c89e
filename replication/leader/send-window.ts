/**
 * Flow control for one replication stream. Live and catch-up records have separate windows, and
 * each is exceeded by at most one message (backpressure).
 */
import { BoundedQueue } from '../../base/queue.ts'

export const MESSAGE_BYTES = 1024 * 1024
/** Maximum bytes in flight for the partitions in which the follower is in sync. */
const LIVE_WINDOW_BYTES = 2 * 1024 * 1024
/** The same for those that are catching up. It is small, because live records queue behind them. */
const BEHIND_WINDOW_BYTES = 1024 * 1024
/** The larger window for a follower that is catching up while no producer waits for it. */
const CATCH_UP_WINDOW_BYTES = 6 * 1024 * 1024

export class SendWindow {
  sentBytes = 0
  #processedBytes = 0
  readonly #sizeDivisor: number
  /** The messages in flight that have catch-up records, and the size of those records in all. */
  readonly #sentBehind = new BoundedQueue<{ end: number; bytes: number }>(Number.MAX_SAFE_INTEGER)
  #behindBytes = 0
  #unsentBehindBytes = 0

  constructor(sizeDivisor: number) {
    this.#sizeDivisor = sizeDivisor
  }

  /** The space for live records in the next message. */
  get liveSpaceBytes(): number {
    const liveBytes = this.sentBytes - this.#processedBytes - this.#behindBytes
    return Math.min(MESSAGE_BYTES, LIVE_WINDOW_BYTES / this.#sizeDivisor - liveBytes)
  }

  catchUpSpaceBytes(isQuiet: boolean): number {
    const windowBytes = isQuiet ? CATCH_UP_WINDOW_BYTES : BEHIND_WINDOW_BYTES
    return windowBytes / this.#sizeDivisor - this.#behindBytes
  }

  /** Counts catch-up records of the message that is sent next. */
  addCatchUp(recordBytes: number): void {
    this.#unsentBehindBytes += recordBytes
  }

  onSent(messageBytes: number): void {
    this.sentBytes += messageBytes
    if (this.#unsentBehindBytes === 0) return
    this.#sentBehind.push({ end: this.sentBytes, bytes: this.#unsentBehindBytes })
    this.#behindBytes += this.#unsentBehindBytes
    this.#unsentBehindBytes = 0
  }

  /** Frees the bytes that the follower has processed. Throws RangeError for an invalid count. */
  onCredit(receivedBytes: number): void {
    if (receivedBytes < this.#processedBytes || receivedBytes > this.sentBytes) {
      throw new RangeError(`credit for ${receivedBytes} bytes, but ${this.sentBytes} were sent`)
    }
    this.#processedBytes = receivedBytes
    while (this.#sentBehind.length > 0 && this.#sentBehind.peek()!.end <= receivedBytes) {
      this.#behindBytes -= this.#sentBehind.shift()!.bytes
    }
  }
}
