/** Batches the changes of high watermarks and log start offsets on one replication stream. */
import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { BoundedQueue } from '../../base/queue.ts'
import type { MessageWriter } from '../stream/messages.ts'
import type { Subscription } from './subscription.ts'

/** High watermarks are sent on their own once the stream has carried no records for this long. */
const WATERMARK_MS = 10
/**
 * A partition's records carry its high watermark. On a busy stream, the other partitions' updates
 * are sent this often, unless a consumer or a DeleteRecords request may be waiting for them.
 */
const BUSY_WATERMARK_MS = 100

export class WatermarkUpdates {
  readonly #clock: Clock
  readonly #writer: MessageWriter
  readonly #wake: () => void
  readonly #queue = new BoundedQueue<Subscription>(Number.MAX_SAFE_INTEGER)
  /** From this time on, the queued updates go with the next records. */
  #dueMs = 0
  #hasSentRecords = false
  #timer: Timer | undefined

  constructor(clock: Clock, writer: MessageWriter, wake: () => void) {
    this.#clock = clock
    this.#writer = writer
    this.#wake = wake
  }

  add(subscription: Subscription): void {
    assert(!subscription.isWatermarkQueued, 'a watermark update is queued once')
    subscription.isWatermarkQueued = true
    this.#queue.push(subscription)
    if (subscription.isUpdateAwaited) this.#dueMs = 0
    if (this.#timer === undefined) this.#awaitPause()
  }

  #awaitPause(): void {
    this.#hasSentRecords = false
    this.#timer = this.#clock.after(WATERMARK_MS, () => {
      this.#timer = undefined
      if (this.#queue.length === 0) return
      if (this.#hasSentRecords && this.#dueMs > 0) this.#awaitPause()
      else this.#write()
      if (!this.#writer.isEmpty) this.#wake()
    })
  }

  /** Call before records are sent, so that updates that are due go in the same message. */
  onRecords(): void {
    this.#hasSentRecords = true
    if (this.#clock.monotonicMs() >= this.#dueMs) this.#write()
  }

  #write(): void {
    this.#dueMs = this.#clock.monotonicMs() + BUSY_WATERMARK_MS
    for (let left = this.#queue.length; left > 0; left--) {
      const subscription = this.#queue.shift()!
      subscription.isWatermarkQueued = false
      if (subscription.isOver || !subscription.hasUpdates) continue
      const { highWatermark, logStartOffset } = subscription.partition
      subscription.sentWatermark = highWatermark
      subscription.sentLogStart = logStartOffset
      this.#writer.watermark(subscription.handle, highWatermark, logStartOffset)
    }
  }

  close(): void {
    this.#timer?.cancel()
  }
}
