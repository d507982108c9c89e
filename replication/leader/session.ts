/**
 * The leader's side of one follower's replication stream. Records are sent at the end of the event
 * loop turn in which they were written, with many partitions per message. Partitions that do not
 * fit in the `SendWindow` wait in the `SendScheduler`.
 *
 * Invariant: the work depends on the number of partitions with new data, not of subscriptions.
 */

import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { CorruptionError, StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { RpcError, RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import type { Flushable, Turn } from '../../base/turn.ts'
import {
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_OUT_OF_RANGE,
} from '../../base/wire/errors.ts'
import type { Partition } from '../partition.ts'
import type { ReplicationProbe } from '../probe.ts'
import type { RecentReads } from '../stream/message-buffers.ts'
import { MessageBuffers } from '../stream/message-buffers.ts'
import {
  DATA_HEADER_BYTES,
  FORMAT,
  type FollowerSink,
  HEADER_BYTES,
  MessageWriter,
  readFollowerMessage,
  type Subscribe,
  writeDataHeader,
} from '../stream/messages.ts'
import { isBeforeAll } from './admission.ts'
import { CATCH_UP_LANES, isLiveLane, type Lane, SendScheduler } from './send-scheduler.ts'
import { MESSAGE_BYTES, SendWindow } from './send-window.ts'
import { type FeedStream, Subscription } from './subscription.ts'
import type { Pacer, RebalanceRates } from './throttle.ts'
import { WatermarkUpdates } from './watermark-updates.ts'

/** A stream counts as quiet once no in-sync partition has had records to send for this long. */
const QUIET_MS = 50
/** Maximum bytes for one partition before the next one gets its turn. */
const SHARE_BYTES = 256 * 1024
/** A partition with at most this much to send does not wait behind bulk records. */
const LIGHT_BYTES = 16 * 1024
/**
 * A catch-up read is this many times as large as the data sent to in-sync followers since the
 * previous read, so that the lagging follower gains on the producers.
 */
const CATCH_UP_TIMES = 4
/** The pause for each throttled partition before all are checked again, and its limit. */
const THROTTLED_MS = 0.025
const THROTTLED_MS_MAX = 50

export interface ReplicaServiceDeps {
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly probe: ReplicationProbe
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
  /** Returns this node's replica, or undefined if it has none yet. */
  find(topicId: string, index: number): Partition | undefined
  /** Bytes per second for catching up on throttled replicas. Undefined means unlimited. */
  throttleRate?(): number | undefined
  isThrottled?(partition: Partition): boolean
  /** The throttles that each follower's own settings define. */
  followerThrottles?: {
    isThrottled(topic: string, index: number, followerId: number): boolean
    rateOf(followerId: number): number
  }
  readonly rebalance?: RebalanceRates
}

/** A subscription that waits for this node's metadata to catch up with the follower's. */
export interface Parked {
  readonly session: FollowerSession
  /** Updated with the follower's latest reported position. */
  subscribe: Subscribe
}

/** The state that all sessions of a node share. Implemented by `ReplicaService`. */
export interface SessionHost {
  readonly deps: ReplicaServiceDeps
  readonly live: { bytes: number; atMs: number }
  readonly recent: RecentReads
  throttlesOf(partition: Partition, followerId: number): readonly Pacer[]
  park(session: FollowerSession, subscribe: Subscribe): Parked
  unpark(parked: Parked): void
  introduce(session: FollowerSession): void
  forget(session: FollowerSession): void
}

export class FollowerSession implements RpcStreamHandler, FollowerSink, FeedStream, Flushable {
  queued = false
  readonly #service: SessionHost
  readonly #deps: ReplicaServiceDeps
  readonly #stream: RpcStream
  readonly #provenId: number | undefined
  #followerId = -1
  #brokerEpoch = -1
  #sequence = 0
  #revision = 0
  readonly #subscriptions = new Map<number, Subscription>()
  readonly #parked = new Map<number, Parked>()
  readonly #window: SendWindow
  readonly #scheduler: SendScheduler<Subscription>
  readonly watermarks: WatermarkUpdates
  /** The subscriptions that wait for `#throttleTimer`, or for a write to their partition. */
  readonly #throttled = new Set<Subscription>()
  readonly #writer = new MessageWriter()
  readonly #buffers = new MessageBuffers()
  /** The subscriptions chosen for the message being built. */
  readonly #chosen: Subscription[] = []
  /** The last time that records were queued for a partition in which this follower is in sync. */
  #liveMs = Number.NEGATIVE_INFINITY
  /** The value of `service.live.bytes` when the last disk read began. */
  #liveBytesAtRead = 0
  /** Catch-up data has already been sent in this turn. */
  #hasSentBehind = false
  /**
   * The bytes that may pass the partitions in `live`, and exceed the window, until one of those
   * has sent again. This is 0 while none of them has to wait.
   */
  #lightSpaceBytes = 0
  #isBlocked = false
  #isClosed = false
  #throttleTimer: Timer | undefined

  constructor(service: SessionHost, stream: RpcStream, provenId: number | undefined) {
    this.#service = service
    this.#deps = service.deps
    this.#stream = stream
    this.#provenId = provenId
    const { clock, sizeDivisor = 1 } = service.deps
    this.#window = new SendWindow(sizeDivisor)
    this.#scheduler = new SendScheduler(sizeDivisor)
    this.watermarks = new WatermarkUpdates(clock, this.#writer, () => this.#wake())
  }

  onMessage(message: Buffer): void {
    if (this.#isClosed) return
    try {
      readFollowerMessage(message, this)
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      this.#deps.logger.warn('Received a malformed replication message from a follower', {
        event: 'replica.invalid_follower_message',
        follower: this.#followerId,
        remote: this.#stream.remote,
        error: error.message,
      })
      this.#stream.cancel()
    }
  }

  onDrain(): void {
    this.#isBlocked = false
    this.#wake()
  }

  onClose(_error: RpcError | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.watermarks.close()
    this.#throttleTimer?.cancel()
    for (const subscription of [...this.#subscriptions.values()]) this.#drop(subscription, false)
    for (const parked of this.#parked.values()) this.#service.unpark(parked)
    this.#parked.clear()
    this.#service.forget(this)
  }

  close(): void {
    this.#stream.cancel()
    this.onClose(undefined)
  }

  onHello(nodeId: number, brokerEpoch: number, sequence: number): void {
    if (this.#provenId !== undefined && nodeId !== this.#provenId) {
      throw new RangeError(`node ${this.#provenId} claims to be node ${nodeId}`)
    }
    if (this.#followerId >= 0 && nodeId !== this.#followerId) {
      throw new RangeError(`node ${this.#followerId} changed its ID to ${nodeId}`)
    }
    this.#followerId = nodeId
    this.#brokerEpoch = brokerEpoch
    this.#sequence = sequence
    for (const { remote } of this.#subscriptions.values()) remote.brokerEpoch = brokerEpoch
    this.#service.introduce(this)
  }

  /** Whether the follower opened this stream before `other`. */
  isBefore(other: FollowerSession): boolean {
    if (this.#brokerEpoch !== other.#brokerEpoch) return this.#brokerEpoch < other.#brokerEpoch
    return this.#sequence < other.#sequence
  }

  onRevision(revision: number): void {
    this.#revision = revision
  }

  onCredit(receivedBytes: number): void {
    this.#window.onCredit(receivedBytes)
    this.#service.recent.clear()
    this.#buffers.onProcessed(receivedBytes)
    this.#wake()
  }

  onSubscribe(subscribe: Subscribe): void {
    if (this.#isClosed) return // A later stream has superseded this one.
    if (this.#followerId < 0) throw new RangeError('a replication stream must start with HELLO')
    const isKnown = this.#subscriptions.has(subscribe.handle) || this.#parked.has(subscribe.handle)
    if (isKnown) throw new RangeError(`handle ${subscribe.handle} is used twice`)
    this.subscribe(subscribe)
  }

  /** Handles a new subscription, or retries a parked one. */
  subscribe(subscribe: Subscribe): void {
    this.#parked.delete(subscribe.handle)
    const partition = this.#deps.find(subscribe.topicId, subscribe.index)
    const admission = partition?.admit(this.#followerId, subscribe) ?? { kind: 'deferred' as const }
    switch (admission.kind) {
      case 'deferred':
        this.#parked.set(subscribe.handle, this.#service.park(this, subscribe))
        return
      case 'refused': {
        const { logStartOffset, logEndOffset } = partition!
        this.#writer.ended(subscribe.handle, admission.error, logStartOffset, logEndOffset)
        break
      }
      case 'diverged':
        this.#writer.diverged(subscribe.handle, admission.epoch, admission.endOffset)
        break
      case 'admitted': {
        const subscription = new Subscription({
          handle: subscribe.handle,
          partition: partition!,
          remote: admission.remote,
          nextOffset: subscribe.fetchOffset,
          stream: this,
        })
        this.#subscriptions.set(subscribe.handle, subscription)
        this.#sendTombstones(subscription)
        const { producers, acceptedOffset, mayHaveGaps } = partition!.log
        // The follower may have derived its earlier epochs from a compacted log.
        this.#sendEpochs(subscription, mayHaveGaps ? 0 : subscribe.fetchOffset)
        if (this.#revision >= 1 && subscribe.fetchOffset < acceptedOffset) {
          this.#writer.producers(subscribe.handle, producers.liveFrom(acceptedOffset))
        }
        partition!.leader!.attach(admission.remote, subscription, subscribe, this.#brokerEpoch)
        subscription.onWritten()
        subscription.onWatermark()
      }
    }
    this.#wake()
  }

  /**
   * Tells the follower the offset below which compaction has removed tombstones, because the
   * follower may still hold records that those tombstones deleted.
   */
  #sendTombstones(subscription: Subscription): void {
    const tombstonesFrom = subscription.partition.log.tombstones.from
    if (tombstonesFrom === subscription.sentTombstones) return
    subscription.sentTombstones = tombstonesFrom
    this.#writer.tombstones(subscription.handle, tombstonesFrom)
  }

  /** Tells the follower where epochs begin, because compaction removes the batches that show it. */
  #sendEpochs(subscription: Subscription, fromOffset: number): void {
    const { handle, partition, sentEpoch } = subscription
    if (this.#revision < 1 || sentEpoch >= partition.log.latestEpoch) return
    subscription.sentEpoch = partition.log.latestEpoch
    for (const { epoch, startOffset } of partition.log.epochStarts(fromOffset)) {
      if (epoch > sentEpoch) this.#writer.epoch(handle, epoch, startOffset)
      if (this.#writer.sizeBytes >= MESSAGE_BYTES) this.#send(this.#writer.take())
    }
  }

  /** Dates the records that follow. A follower that keeps up dates them itself. */
  #sendAppendTimes(subscription: Subscription): void {
    const { appendTimes } = subscription.partition.log
    const fromOffset = Math.max(subscription.nextOffset, subscription.sentTimesTo)
    if (appendTimes.endOffset <= fromOffset || this.#revision < 2) return
    subscription.sentTimesTo = appendTimes.endOffset
    for (const { endOffset, timeMs } of appendTimes.between(fromOffset)) {
      this.#writer.appendTime(subscription.handle, endOffset, timeMs)
      if (this.#writer.sizeBytes >= MESSAGE_BYTES) this.#send(this.#writer.take())
    }
  }

  onPosition(handle: number, position: number, logStartOffset: number): void {
    const parked = this.#parked.get(handle)
    if (parked !== undefined) {
      checkPosition(position, parked.subscribe.fetchOffset)
      // The follower does not repeat a position, so store it in the parked subscription.
      parked.subscribe = { ...parked.subscribe, position, logStartOffset }
      return
    }
    const subscription = this.#subscriptions.get(handle)
    if (subscription === undefined) return // The leader has already ended the subscription.
    checkPosition(position, subscription.nextOffset)
    subscription.partition.leader?.onPosition(subscription.remote, position, logStartOffset)
  }

  onUnsubscribe(handle: number, isFailed: boolean): void {
    const parked = this.#parked.get(handle)
    if (parked !== undefined) {
      this.#parked.delete(handle)
      this.#service.unpark(parked)
    }
    const subscription = this.#subscriptions.get(handle)
    if (subscription !== undefined) this.#drop(subscription, isFailed)
  }

  onLeave(handle: number, topicId: string, index: number, leaderEpoch: number): void {
    if (this.#followerId < 0) throw new RangeError('a replication stream must start with HELLO')
    const answer = (error: number) => {
      if (this.#isClosed) return
      this.#writer.ended(handle, error, 0, 0)
      this.#wake()
    }
    const partition = this.#deps.find(topicId, index)
    const leader = partition?.leaderEpoch === leaderEpoch ? partition.leader : undefined
    if (leader === undefined) answer(NOT_LEADER_OR_FOLLOWER)
    else leader.leave(this.#followerId, () => answer(0))
  }

  queue(subscription: Subscription): void {
    const lane = this.#scheduler.add(subscription, this.#takeLightSpace(subscription))
    if (lane === 'live' && (this.#scheduler.length(lane) === 1 || !this.queued)) {
      this.#liveMs = this.#deps.clock.monotonicMs()
    }
    if (lane !== undefined) this.#wake()
  }

  /** Returns true if the partition may pass those that wait. */
  #takeLightSpace(subscription: Subscription): boolean {
    if (this.#lightSpaceBytes <= 0 || subscription.lane !== undefined) return false
    if (!subscription.isLive) return false
    const sizeBytes = this.#tailBytes(subscription, SHARE_BYTES)
    if (sizeBytes === 0 || sizeBytes > LIGHT_BYTES) return false
    this.#lightSpaceBytes -= sizeBytes
    return true
  }

  /**
   * Called when the partition ends a subscription, for example after a leader change. An `error` of
   * 0 means that the follower requested it.
   */
  onEnded(subscription: Subscription, error: number): void {
    this.#drop(subscription, false)
    if (error === 0 || this.#isClosed) return
    this.#writer.ended(subscription.handle, error, 0, 0)
    this.#wake()
  }

  #drop(subscription: Subscription, isFailed: boolean): void {
    subscription.isOver = true
    this.#subscriptions.delete(subscription.handle)
    subscription.partition.leader?.detach(subscription.remote, subscription, isFailed)
  }

  #wake(): void {
    if (!this.queued && !this.#isClosed) this.#deps.turn.connections(this)
  }

  /** Sends the pending messages at the end of the turn. */
  flush(): void {
    if (this.#isClosed) return
    this.#hasSentBehind = false
    while (!this.#isBlocked && this.#buildMessage()) {}
    if (this.#scheduler.length('live') === 0) this.#lightSpaceBytes = 0
    // Yield to the event loop before the next catch-up message.
    if (this.#hasSentBehind && this.#scheduler.catchUpCount > 0)
      this.#deps.clock.soon(() => this.#wake())
  }

  #buildMessage(): boolean {
    let recordBytes = this.#choose('light', MESSAGE_BYTES, 0)
    if (recordBytes === 0) {
      recordBytes = this.#choose('live', this.#window.liveSpaceBytes, 0)
      if (recordBytes > 0) this.#lightSpaceBytes = SHARE_BYTES
    }
    if (!this.#hasSentBehind) recordBytes = this.#chooseBehind(recordBytes)
    if (this.#chosen.length > 0) {
      this.watermarks.onRecords()
      this.#sendRecords(recordBytes)
    } else if (this.#writer.isEmpty) return false
    else this.#send(this.#writer.take())
    return true
  }

  /** Like `#choose`, for the partitions that are catching up. Runs once per turn. */
  #chooseBehind(before: number): number {
    if (this.#scheduler.catchUpCount === 0) return before
    const isQuiet = this.#deps.clock.monotonicMs() - this.#liveMs > QUIET_MS
    const limitBytes = Math.min(MESSAGE_BYTES, before + this.#window.catchUpSpaceBytes(isQuiet))
    let recordBytes = before
    for (const lane of CATCH_UP_LANES) recordBytes = this.#choose(lane, limitBytes, recordBytes)
    this.#hasSentBehind = recordBytes > before
    return recordBytes
  }

  /** Chooses the queued subscriptions that fit. Returns the total record bytes chosen so far. */
  #choose(lane: Lane, limitBytes: number, before: number): number {
    const scheduler = this.#scheduler
    let recordBytes = before
    for (let left = scheduler.length(lane); left > 0 && recordBytes < limitBytes; left--) {
      if (scheduler.waitsForDisk(lane)) break
      const subscription = scheduler.take(lane)
      if (subscription === undefined) continue
      if (!isLiveLane(lane) && this.#isThrottled(subscription)) continue
      const shareBytes = Math.min(SHARE_BYTES, limitBytes - recordBytes)
      let wantedBytes = this.#tailBytes(subscription, shareBytes)
      const isInTail = wantedBytes > 0
      const { plan } = subscription
      if (isInTail) subscription.backlogBytes = 0
      else {
        if (!isLiveLane(lane) && this.#prefetch(subscription)) continue
        if (!this.#locate(subscription)) continue
        subscription.backlogBytes = plan.availableBytes
        if (scheduler.demoteIfFar(subscription, lane)) continue
        wantedBytes = Math.max(Math.min(plan.availableBytes, shareBytes), plan.firstBatchBytes)
      }
      if (recordBytes > 0 && recordBytes + wantedBytes > limitBytes) {
        scheduler.put(subscription, lane)
        break
      }
      this.#sendAppendTimes(subscription)
      if (!isInTail && plan.isCold) {
        if (scheduler.beginRead(subscription, lane)) this.#readCold(subscription)
        continue
      }
      subscription.isInTail = isInTail
      subscription.wantedBytes = wantedBytes
      this.#chosen.push(subscription)
      recordBytes += wantedBytes
    }
    return recordBytes
  }

  /** Makes the subscription wait, and returns true, if it is throttled. */
  #isThrottled(subscription: Subscription): boolean {
    const throttles = this.#service.throttlesOf(subscription.partition, this.#followerId)
    const closed = throttles.find((throttle) => !throttle.isOpen())
    if (closed === undefined) return false
    this.#throttled.add(subscription)
    const leastMs = Math.min(THROTTLED_MS_MAX, this.#scheduler.catchUpCount * THROTTLED_MS)
    this.#throttleTimer ??= this.#deps.clock.after(Math.max(leastMs, closed.waitMs()), () => {
      this.#throttleTimer = undefined
      for (const one of this.#throttled) if (!one.isOver) one.onWritten()
      this.#throttled.clear()
    })
    return true
  }

  /** Starts a lookup on the thread pool, and returns true, if `#locate` might block. */
  #prefetch(subscription: Subscription): boolean {
    const { partition, nextOffset, prefetchedOffset } = subscription
    const lookup =
      nextOffset === prefetchedOffset ? undefined : partition.log.reader.prefetch(nextOffset)
    if (lookup === undefined) return false
    subscription.prefetchedOffset = nextOffset
    subscription.isReading = true
    void lookup.then(() => {
      subscription.isReading = false
      if (!subscription.isOver) subscription.onWritten()
    })
    return true
  }

  /** The number of bytes that can be sent from the in-memory tail. */
  #tailBytes({ partition, nextOffset }: Subscription, limitBytes: number): number {
    const { log } = partition
    if (nextOffset < log.logStartOffset || nextOffset >= log.acceptedOffset) return 0
    return log.recent.bytesFrom(nextOffset, log.acceptedOffset, limitBytes)
  }

  /** Returns false if there is nothing to send, or the records cannot be read. */
  #locate(subscription: Subscription): boolean {
    const { partition, plan, nextOffset } = subscription
    const upTo = partition.log.acceptedOffset
    if (nextOffset >= upTo) return false
    const { log } = partition
    this.#sendTombstones(subscription)
    this.#sendEpochs(subscription, nextOffset)
    log.reader.locate(
      isBeforeAll(log, nextOffset) ? nextOffset : Math.max(nextOffset, log.logStartOffset),
      upTo,
      plan,
    )
    if (plan.error === 0) return plan.firstBatchBytes > 0
    if (plan.error === OFFSET_OUT_OF_RANGE) {
      this.#endWith(subscription, OFFSET_OUT_OF_RANGE)
    } else {
      this.#onUnreadable(
        subscription,
        new CorruptionError(partition.log.directory, `cannot read offset ${nextOffset}`),
      )
    }
    return false
  }

  #endWith(subscription: Subscription, error: number): void {
    const { logStartOffset, logEndOffset } = subscription.partition
    this.#drop(subscription, false)
    this.#writer.ended(subscription.handle, error, logStartOffset, logEndOffset)
  }

  #onUnreadable(subscription: Subscription, error: unknown): void {
    if (!(error instanceof CorruptionError) && !(error instanceof StorageError)) throw error
    this.#endWith(subscription, KAFKA_STORAGE_ERROR)
    subscription.partition.reads.onCorruption(error)
  }

  #sendRecords(recordBytes: number): void {
    const chosen = this.#chosen.length
    assert(recordBytes > 0, 'the message has records')
    const smallBytes = this.#writer.isEmpty ? 0 : this.#writer.sizeBytes - HEADER_BYTES
    const message = this.#buffers.take(
      HEADER_BYTES + smallBytes + recordBytes + chosen * DATA_HEADER_BYTES,
    )
    message[0] = FORMAT
    let at = HEADER_BYTES
    if (smallBytes > 0) at += this.#writer.takeInto(message, at)
    for (let i = 0; i < chosen; i++) {
      const subscription = this.#chosen[i]!
      at += this.#copy(subscription, message, at)
      subscription.onWritten() // Requeues it if there is more to send.
    }
    assert(at <= message.length, 'the chosen records fit in the message')
    this.#chosen.length = 0
    if (at > HEADER_BYTES) this.#sendBuffer(message, at)
  }

  #copy(subscription: Subscription, message: Buffer, at: number): number {
    const { partition, plan, wantedBytes } = subscription
    const { log } = partition
    const start = at + DATA_HEADER_BYTES
    let copied = this.#copyFromMemory(subscription, message, start)
    try {
      if (copied === 0)
        copied = log.reader.copy(plan, log.acceptedOffset, message, start, wantedBytes)
    } catch (error) {
      this.#onUnreadable(subscription, error)
      return 0
    }
    if (copied === 0) {
      // The records that were just located are gone, so the follower has to subscribe again.
      this.#endWith(subscription, NOT_LEADER_OR_FOLLOWER)
      return 0
    }
    assert(plan.nextOffset > subscription.nextOffset, 'sending records advances the offset')
    assert(copied <= wantedBytes, 'the copy stays within its byte limit')
    if (!subscription.isInTail && partition.replicas.length > 2) {
      const { nextOffset: offset } = subscription
      const { nextOffset } = plan
      const recent = { offset, nextOffset, buffer: message, start, end: start + copied }
      this.#service.recent.note(partition.log, recent)
    }
    subscription.nextOffset = plan.nextOffset
    this.#writeHeader(subscription, message, at, copied)
    return DATA_HEADER_BYTES + copied
  }

  #copyFromMemory(subscription: Subscription, message: Buffer, start: number): number {
    const { partition, plan, nextOffset, wantedBytes } = subscription
    if (subscription.isInTail) {
      plan.nextOffset = partition.log.recent.copy(nextOffset, wantedBytes, message, start)
      this.#deps.probe.sentTailBytes += wantedBytes
      return wantedBytes
    }
    // Records that were just sent to another follower need not be read and validated again.
    const recent = this.#service.recent.find(partition.log, nextOffset, wantedBytes)
    if (recent === undefined) return 0
    recent.buffer.copy(message, start, recent.start, recent.end)
    plan.nextOffset = recent.nextOffset
    return recent.end - recent.start
  }

  #writeHeader(subscription: Subscription, message: Buffer, at: number, recordBytes: number): void {
    const { handle, partition } = subscription
    const { highWatermark, logStartOffset } = partition
    subscription.sentWatermark = highWatermark
    subscription.sentLogStart = logStartOffset
    if (subscription.isLive) {
      this.#service.live.bytes += recordBytes
      this.#service.live.atMs = Math.max(this.#service.live.atMs, this.#liveMs)
    } else {
      const throttles = this.#service.throttlesOf(partition, this.#followerId)
      for (const throttle of throttles) throttle.spend(recordBytes)
      this.#window.addCatchUp(recordBytes)
    }
    writeDataHeader(message, at, { handle, highWatermark, logStartOffset, recordBytes })
  }

  /**
   * Reads records that are unlikely to be in the page cache. The read runs on the thread pool, and
   * each stream has at most one such read in flight.
   */
  #readCold(subscription: Subscription): void {
    assert(!subscription.isReading, 'one read per partition at a time')
    subscription.isReading = true
    const { partition, plan } = subscription
    const wantedBytes = Math.max(
      plan.firstBatchBytes,
      Math.min(plan.availableBytes, this.#nextColdBytes()),
    )
    const message = this.#buffers.take(HEADER_BYTES + DATA_HEADER_BYTES + wantedBytes)
    const start = HEADER_BYTES + DATA_HEADER_BYTES
    const upTo = partition.log.acceptedOffset
    partition.log.reader.copyAsync(plan, upTo, message, start, wantedBytes).then(
      (copied) => this.#onRead(subscription, message, copied),
      (error: unknown) => {
        this.#scheduler.endRead()
        subscription.isReading = false
        if (!subscription.isOver) this.#onUnreadable(subscription, error)
        this.#wake()
      },
    )
  }

  /**
   * Returns the size of the next catch-up read: small enough not to delay the fsyncs of other
   * partitions, but large enough to reduce the follower's lag.
   */
  #nextColdBytes(): number {
    const { bytes, atMs } = this.#service.live
    const gainingBytes = CATCH_UP_TIMES * (bytes - this.#liveBytesAtRead)
    this.#liveBytesAtRead = bytes
    if (this.#deps.clock.monotonicMs() - atMs > QUIET_MS) return MESSAGE_BYTES
    return Math.min(Math.max(SHARE_BYTES, gainingBytes), MESSAGE_BYTES)
  }

  #onRead(subscription: Subscription, message: Buffer, copied: number): void {
    assert(subscription.isReading, 'a read is in flight')
    this.#scheduler.endRead()
    subscription.isReading = false
    this.#wake()
    if (this.#isClosed || subscription.isOver) return
    if (copied > 0) {
      message[0] = FORMAT
      subscription.nextOffset = subscription.plan.nextOffset
      this.#writeHeader(subscription, message, HEADER_BYTES, copied)
      this.#sendBuffer(message, HEADER_BYTES + DATA_HEADER_BYTES + copied)
    }
    if (!this.#scheduler.keepsTurn(subscription, copied)) subscription.onWritten()
  }

  #sendBuffer(buffer: Buffer, lengthBytes: number): void {
    this.#send(buffer.length === lengthBytes ? buffer : buffer.subarray(0, lengthBytes))
    this.#buffers.sent(buffer, this.#window.sentBytes)
  }

  #send(message: Buffer): void {
    assert(this.#followerId >= 0, 'the follower has identified itself')
    assert(message.length > HEADER_BYTES, 'the message is not empty')
    this.#deps.probe.sent(this.#followerId, message.length)
    this.#window.onSent(message.length)
    if (!this.#stream.send(message)) this.#isBlocked = true
  }

  get followerId(): number {
    return this.#followerId
  }
}

/** Throws RangeError if a follower reports a position past the next offset to be sent to it. */
function checkPosition(position: number, nextOffset: number): void {
  if (position > nextOffset) {
    throw new RangeError(
      `follower position ${position} is past the next offset to send, ${nextOffset}`,
    )
  }
}
