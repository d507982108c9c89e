/**
 * A leader's view of one follower: its position, and when it was last caught up.
 *
 * Invariant: `position` is -1 until the follower's log has been checked for divergence in this
 * epoch.
 */
import { assert } from '../../base/assert.ts'

/** The subscription through which the follower receives this partition. */
export interface Feed {
  /** Called after records may have been written to the leader's log, so that they are sent. */
  onWritten(): void
  onWatermark(): void
  /** Ends the subscription, because the leader changed or the follower subscribed again. */
  end(error: number): void
}

export class RemoteReplica {
  readonly nodeId: number
  /** The broker epoch with which the follower subscribed, or -1 if it is unknown. */
  brokerEpoch = -1
  feed: Feed | undefined = undefined
  /** The follower has reported that it cannot replicate this partition for now. */
  isFailed = false
  /** Consumers may fetch from the follower (KIP-392). */
  hasConsumers = false
  #position = -1
  #logStartOffset = -1
  /** The follower is subscribed and has reached the log end offset. */
  #isAtEnd = false
  /** When the follower was last fully caught up. */
  #caughtUpMs = 0
  /** The follower has caught up at least once in its present subscription. */
  #hasCaughtUp = false
  /** When the follower disconnected in this epoch. Undefined if it is connected or never was. */
  #detachedMs: number | undefined
  /** Reaching this offset proves that the follower was caught up as of `#targetMs`. */
  #targetOffset = Number.POSITIVE_INFINITY
  #targetMs = 0

  constructor(nodeId: number, nowMs: number) {
    this.nodeId = nodeId
    this.#caughtUpMs = nowMs
  }

  get position(): number {
    return this.#position
  }

  get logStartOffset(): number {
    return this.#logStartOffset
  }

  get caughtUpMs(): number {
    return this.#caughtUpMs
  }

  get isAtEnd(): boolean {
    return this.#isAtEnd
  }

  attach(feed: Feed, brokerEpoch: number): void {
    assert(this.feed === undefined, 'the previous subscription has ended')
    this.feed = feed
    this.brokerEpoch = brokerEpoch
    this.isFailed = false
    this.#detachedMs = undefined
    this.#hasCaughtUp = false
  }

  /** Records that the follower has disconnected and may miss later appends. */
  detach(nowMs: number): void {
    this.feed = undefined
    this.#detachedMs = nowMs
    if (this.#isAtEnd) this.#caughtUpMs = nowMs
    this.#isAtEnd = false
    this.#targetOffset = Number.POSITIVE_INFINITY
  }

  onPosition(position: number, logStartOffset: number, endOffset: number, nowMs: number): void {
    assert(this.feed !== undefined, 'the follower is subscribed')
    assert(position <= endOffset, 'a replica is not ahead of its leader')
    assert(position >= 0 && logStartOffset >= 0, 'offsets are not negative')
    this.#position = position
    this.#logStartOffset = logStartOffset
    this.#hasCaughtUp ||= position >= Math.min(endOffset, this.#targetOffset)
    if (position === endOffset) {
      this.#isAtEnd = true
      this.#caughtUpMs = nowMs
    } else {
      this.#isAtEnd = false
      if (position >= this.#targetOffset) this.#caughtUpMs = this.#targetMs
      if (position >= this.#targetOffset || this.#targetOffset === Number.POSITIVE_INFINITY) {
        this.#targetOffset = endOffset
        this.#targetMs = nowMs
      }
    }
  }

  /** Called when the log grows past a follower that was caught up. */
  fallBehind(endOffset: number, nowMs: number): void {
    assert(this.#isAtEnd, 'the follower was caught up')
    this.#isAtEnd = false
    this.#caughtUpMs = nowMs
    this.#targetOffset = endOffset
    this.#targetMs = nowMs
  }

  /** Whether the follower has proved that it has everything that is older than `lagMaxMs`. */
  keepsUp(nowMs: number, lagMaxMs: number): boolean {
    return this.#hasCaughtUp && !this.isOutOfSync(nowMs, lagMaxMs)
  }

  isOutOfSync(nowMs: number, lagMaxMs: number): boolean {
    if (this.isFailed) return true
    return !this.#isAtEnd && nowMs - this.#caughtUpMs > lagMaxMs
  }

  /** Whether the follower has been disconnected for longer than `disconnectedMaxMs`. */
  isDisconnected(nowMs: number, disconnectedMaxMs: number): boolean {
    return this.#detachedMs !== undefined && nowMs - this.#detachedMs > disconnectedMaxMs
  }
}
