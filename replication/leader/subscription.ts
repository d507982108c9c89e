/**
 * The leader's state for one partition on one follower's stream: the next offset, and the last high
 * watermark and log start offset sent.
 */

import { assert } from '../../base/assert.ts'
import { ReadPlan } from '../../storage/log/partition-log.ts'
import type { Partition } from '../partition.ts'
import type { Feed, RemoteReplica } from './remote-replica.ts'
import type { Lane, Scheduled } from './send-scheduler.ts'

/** The stream that a subscription is on. */
export interface FeedStream {
  /** Queues a subscription that may have records to send. */
  queue(subscription: Subscription): void
  /** Queues a subscription whose high watermark or log start offset has changed. */
  readonly watermarks: { add(subscription: Subscription): void }
  onEnded(subscription: Subscription, error: number): void
}

export class Subscription implements Feed, Scheduled {
  readonly handle: number
  readonly partition: Partition
  readonly remote: RemoteReplica
  /** The next offset to send. */
  nextOffset: number
  sentWatermark = -1
  sentLogStart = -1
  /** The last value sent for `LeaderSink.onTombstones`. The initial 0 is never sent. */
  sentTombstones = 0
  /** The last epoch sent for `LeaderSink.onEpoch`. */
  sentEpoch = -1
  /** The last offset sent for `LeaderSink.onAppendTime`. */
  sentTimesTo = 0
  /** The last offset that was looked up on the thread pool. */
  prefetchedOffset = -1
  readonly plan = new ReadPlan()
  lane: Lane | undefined = undefined
  backlogBytes = 0
  isWatermarkQueued = false
  /** The size of the records chosen for the next message, and whether the tail cache has them. */
  wantedBytes = 0
  isInTail = false
  /** True while an asynchronous disk read of this partition's records is in flight. */
  isReading = false
  isOver = false
  readonly #stream: FeedStream

  constructor(options: {
    handle: number
    partition: Partition
    remote: RemoteReplica
    nextOffset: number
    stream: FeedStream
  }) {
    assert(options.handle > 0, 'handles start at 1')
    assert(options.nextOffset >= 0, 'the offset is not negative')
    this.handle = options.handle
    this.partition = options.partition
    this.remote = options.remote
    this.nextOffset = options.nextOffset
    this.#stream = options.stream
  }

  /** Whether the follower is in sync, which gives the subscription priority. */
  get isLive(): boolean {
    return this.partition.isInSync(this.remote.nodeId)
  }

  get hasUpdates(): boolean {
    return (
      this.sentWatermark !== this.partition.highWatermark ||
      this.sentLogStart !== this.partition.logStartOffset ||
      // The follower has not made the log start offset durable yet.
      this.remote.logStartOffset < this.partition.logStartOffset
    )
  }

  /** Consumers may read from the follower, or its log start offset has to move. */
  get isUpdateAwaited(): boolean {
    return this.remote.hasConsumers || this.sentLogStart !== this.partition.logStartOffset
  }

  onWritten(): void {
    if (this.isReading) return
    if (this.nextOffset < this.partition.log.acceptedOffset) this.#stream.queue(this)
  }

  onWatermark(): void {
    if (!this.isWatermarkQueued) this.#stream.watermarks.add(this)
  }

  end(error: number): void {
    if (this.isOver) return
    this.isOver = true
    this.#stream.onEnded(this, error)
  }
}
