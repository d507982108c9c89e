/**
 * The follower's side of the replication stream to one leader. Subscribes to the partitions that
 * this node follows there, appends the records it receives, and reports each replica's position.
 *
 * Invariants: records are appended only under a subscription in the partition's current epoch, to a
 * log that the leader has checked for divergence. A position is reported only once it is as durable
 * as the topic requires. Messages for an earlier subscription are dropped.
 */
import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { CorruptionError, StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { RpcError, RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import type { Flushable, Turn } from '../../base/turn.ts'
import { OFFSET_OUT_OF_RANGE } from '../../base/wire/errors.ts'
import type { Partition } from '../partition.ts'
import type { ReplicationProbe } from '../probe.ts'
import { type LeaderSink, MessageWriter, readLeaderMessage } from '../stream/messages.ts'
import { Followed } from './follower.ts'

/**
 * Backpressure: a credit tells the leader how many bytes this follower has processed, so that the
 * leader may send more. After this many bytes, a credit is sent even if there is nothing else to
 * send.
 */
const CREDIT_BYTES = 256 * 1024
const RECONNECT_MS = 20
const RECONNECT_MAX_MS = 500
/** Delay before retrying a subscription if no metadata update resolves its error first. */
const RETRY_MS = 500

/** Limits the work per message, because the leader handles each message synchronously. */
const SUBSCRIPTIONS_PER_MESSAGE = 250

export interface FetcherDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly probe: ReplicationProbe
  /** See `World.sizeDivisor`. */
  readonly sizeDivisor?: number | undefined
  /** This node's broker epoch, or -1 while it is not registered. */
  brokerEpoch(): number
  /**
   * Opens the one stream to a leader. Its messages arrive in order and exactly once, or it closes,
   * as it also does if the leader is down. The next stream may reach another process.
   */
  openStream(leaderId: number, handler: RpcStreamHandler): RpcStream
}

/** Each stream has its own handler, so that messages from an earlier stream can be ignored. */
class FetchStream implements RpcStreamHandler {
  readonly #fetcher: Fetcher
  stream: RpcStream | undefined

  constructor(fetcher: Fetcher) {
    this.#fetcher = fetcher
  }

  onMessage(message: Buffer): void {
    this.#fetcher.onStreamMessage(this, message)
  }

  /** A follower sends few, small messages, so it never waits for the stream to drain. */
  onDrain(): void {}

  onClose(error: RpcError | undefined): void {
    this.#fetcher.onStreamClose(this, error)
  }
}

export class Fetcher implements LeaderSink, Flushable {
  queued = false
  readonly leaderId: number
  readonly #deps: FetcherDeps
  readonly #followed = new Map<Partition, Followed>()
  readonly #byHandle = new Map<number, Followed>()
  readonly #writer = new MessageWriter()
  /** The partitions with something to send at the end of the turn. */
  #listed: Followed[] = []
  #stream: FetchStream | undefined
  #streamCount = 0
  #nextHandle = 1
  #processedBytes = 0
  #creditedBytes = 0
  #sentBrokerEpoch = -1
  readonly #backoff = new Backoff(RECONNECT_MS, RECONNECT_MAX_MS)
  #timer: Timer | undefined
  readonly #retries = new Set<Followed>()
  #retryTimer: Timer | undefined
  #isClosed = false

  constructor(leaderId: number, deps: FetcherDeps) {
    assert(leaderId >= 0 && leaderId !== deps.nodeId, 'the leader is another node')
    this.leaderId = leaderId
    this.#deps = deps
  }

  /** Starts following this leader for the partition's current epoch. */
  add(partition: Partition): void {
    assert(partition.leaderId === this.leaderId, 'a partition follows its leader')
    const before = this.#followed.get(partition)
    if (before?.epoch === partition.leaderEpoch) return
    if (before !== undefined) this.remove(partition)
    const followed = new Followed(partition, this)
    this.#followed.set(partition, followed)
    partition.following.begin(followed)
    this.list(followed)
    if (this.#stream === undefined) this.#connect()
  }

  remove(partition: Partition): void {
    const followed = this.#followed.get(partition)
    if (followed === undefined) return
    this.#followed.delete(partition)
    followed.isOver = true
    this.#retries.delete(followed)
    partition.following.end(followed)
    // Reopening a log can take long, and the leader's writes must not wait for it.
    const isLeaving = partition.state === 'failed' || partition.log.repair.needsReopen
    this.unsubscribe(followed, isLeaving)
    if (this.#followed.size > 0) return
    if (isLeaving && !this.#writer.isEmpty) this.#stream?.stream?.send(this.#writer.take())
    this.#disconnect()
  }

  unsubscribe(followed: Followed, isFailed: boolean): void {
    if (followed.handle === 0) return
    this.#byHandle.delete(followed.handle)
    if (this.#stream !== undefined) {
      this.#writer.unsubscribe(followed.handle, isFailed)
      this.#wake()
    }
    followed.handle = 0
    followed.isLeaving = false
  }

  /** Queues the partition to send a message at the end of the turn. */
  list(followed: Followed): void {
    if (followed.isListed) return
    followed.isListed = true
    this.#listed.push(followed)
    this.#wake()
  }

  /** Resubscribes after a delay, following a transient error. */
  retryLater(followed: Followed): void {
    this.#retries.add(followed)
    if (this.#retryTimer !== undefined || this.#isClosed) return
    this.#retryTimer = this.#deps.clock.after(RETRY_MS, () => {
      this.#retryTimer = undefined
      const due = [...this.#retries]
      this.#retries.clear()
      for (const one of due) if (!one.isOver && one.handle === 0) this.list(one)
    })
  }

  /** Skips the reconnect backoff, because the leader is known to be available. */
  reconnectNow(): void {
    this.#backoff.reset()
    if (this.#timer === undefined || this.#stream !== undefined) return
    this.#timer.cancel()
    this.#timer = undefined
    this.#connect()
  }

  /** Sends the new broker epoch, without which the controller keeps this node out of the ISR. */
  onRegistered(): void {
    if (this.#stream === undefined) this.reconnectNow()
    else this.#wake()
  }

  #wake(): void {
    if (!this.queued && !this.#isClosed) this.#deps.turn.connections(this)
  }

  #connect(): void {
    if (this.#isClosed || this.#timer !== undefined || this.#stream !== undefined) return
    if (this.#followed.size === 0) return
    this.#processedBytes = 0
    this.#creditedBytes = 0
    // Connect only with a broker epoch. The leader needs it to tell this process from an earlier
    // process of the same node.
    if (this.#deps.brokerEpoch() < 0) {
      this.#connectLater()
      return
    }
    const handler = new FetchStream(this)
    handler.stream = this.#deps.openStream(this.leaderId, handler)
    assert(this.#byHandle.size === 0, 'no handle is left from the previous stream')
    this.#stream = handler
    this.#streamCount++
    this.#sendHello()
    for (const followed of this.#followed.values()) this.list(followed)
    this.#wake()
  }

  #sendHello(): void {
    const brokerEpoch = this.#deps.brokerEpoch()
    this.#sentBrokerEpoch = brokerEpoch
    this.#writer.hello(this.#deps.nodeId, brokerEpoch, this.#streamCount)
    this.#writer.revision()
  }

  #connectLater(): void {
    if (this.#isClosed || this.#timer !== undefined) return
    this.#timer = this.#deps.clock.after(this.#backoff.next(), () => {
      this.#timer = undefined
      this.#connect()
    })
  }

  #disconnect(): void {
    const before = this.#stream
    this.#stream = undefined
    this.#forgetHandles()
    this.#writer.clear()
    this.#timer?.cancel()
    this.#timer = undefined
    before?.stream?.end()
  }

  #forgetHandles(): void {
    for (const followed of this.#byHandle.values()) {
      followed.handle = 0
      followed.isLeaving = false
    }
    this.#byHandle.clear()
  }

  onStreamClose(stream: FetchStream, error: RpcError | undefined): void {
    if (this.#stream !== stream) return // This node closed the stream itself.
    this.#stream = undefined
    this.#deps.logger.debug('Replication stream to the leader closed', {
      event: 'replica.stream_closed',
      leader: this.leaderId,
      error: error?.message,
    })
    this.#forgetHandles()
    this.#writer.clear()
    this.#connectLater()
  }

  onStreamMessage(stream: FetchStream, message: Buffer): void {
    if (this.#stream !== stream) return
    const { probe, logger } = this.#deps
    probe.received(this.leaderId, message.length)
    this.#backoff.reset()
    try {
      readLeaderMessage(message, this)
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      logger.warn('Received a malformed replication message from the leader', {
        event: 'replica.invalid_leader_message',
        leader: this.leaderId,
        error: error.message,
      })
      stream.stream?.cancel()
      return
    }
    this.#processedBytes += message.length
    if (this.#isCreditDue) this.#wake()
  }

  get #isCreditDue(): boolean {
    return (
      this.#processedBytes - this.#creditedBytes >= CREDIT_BYTES / (this.#deps.sizeDivisor ?? 1)
    )
  }

  onData(
    handle: number,
    highWatermark: number,
    logStartOffset: number,
    source: Buffer,
    start: number,
    end: number,
  ): void {
    const followed = this.#byHandle.get(handle)
    if (followed === undefined) return
    const { partition } = followed
    assert(start <= end && end <= source.length, 'the records are within the message')
    assert(partition.leaderEpoch === followed.epoch, 'a subscription ends with its epoch')
    try {
      if (partition.log.integrity.needsRefetch) {
        // The leader found no divergence, so the replica can now leave the ISR and refetch.
        followed.heardHandle = handle
        this.unsubscribe(followed, true)
        this.list(followed)
        return
      }
      if (end > start) {
        if (followed.mustBeginBefore(source, start, end)) return
        partition.following.appendFetched(source, start, end, followed)
      }
      partition.following.onLeaderState(highWatermark, logStartOffset)
      followed.heardHandle = handle
    } catch (error) {
      this.#onAppendError(followed, error)
    }
  }

  #onAppendError(followed: Followed, error: unknown): void {
    if (!(error instanceof CorruptionError) && !(error instanceof StorageError)) throw error
    const { topic, index, state } = followed.partition
    this.#deps.probe.fetchErrors++
    if (state === 'failed') return // The replica has reported its failure and left this fetcher.
    this.#deps.logger.warn('Failed to append fetched records; fetching them again', {
      event: 'replica.append_failed',
      topic,
      partition: index,
      leader: this.leaderId,
      error: error.message,
    })
    this.unsubscribe(followed, true)
    this.retryLater(followed)
  }

  onEnded(handle: number, error: number, logStartOffset: number, logEndOffset: number): void {
    const followed = this.#taken(handle)
    if (followed === undefined) return
    if (followed.isLeaving) {
      followed.onLeft(error)
      return
    }
    if (error === OFFSET_OUT_OF_RANGE) {
      followed.onOutOfRange(logStartOffset, logEndOffset)
      return
    }
    this.#deps.probe.fetchErrors++
    this.retryLater(followed)
  }

  onDiverged(handle: number, epoch: number, endOffset: number): void {
    this.#taken(handle)?.onDiverged(epoch, endOffset)
  }

  onTombstones(handle: number, from: number): void {
    this.#byHandle.get(handle)?.onTombstones(from)
  }

  onProducers(handle: number, liveFrom: number): void {
    const followed = this.#byHandle.get(handle)
    if (followed !== undefined) followed.liveFrom = liveFrom
  }

  onAppendTime(handle: number, endOffset: number, timeMs: number): void {
    this.#byHandle.get(handle)?.onAppendTime({ endOffset, timeMs })
  }

  onEpoch(handle: number, epoch: number, startOffset: number): void {
    const followed = this.#byHandle.get(handle)
    if (followed === undefined || followed.onEpoch({ epoch, startOffset })) return
    const { topic, index: partition } = followed.partition
    const message =
      'Replica has records of an older epoch than the leader; reassign it to copy the log again'
    const fields = { topic, partition, leader: this.leaderId, epoch, offset: startOffset }
    this.#deps.logger.warn(message, { event: 'replica.history_differs', ...fields })
  }

  /** Removes and returns a subscription that the leader has ended. */
  #taken(handle: number): Followed | undefined {
    const followed = this.#byHandle.get(handle)
    if (followed === undefined) return undefined
    this.#byHandle.delete(handle)
    followed.handle = 0
    return followed
  }

  /** Sends this turn's updates in one message. Excess subscriptions wait for a later turn. */
  flush(): void {
    const listed = this.#listed
    this.#listed = []
    for (const followed of listed) followed.isListed = false
    const stream = this.#stream?.stream
    if (stream === undefined || this.#isClosed) return
    // The broker epoch is -1 while a broker that was unregistered is registering again.
    const brokerEpoch = this.#deps.brokerEpoch()
    if (brokerEpoch >= 0 && brokerEpoch !== this.#sentBrokerEpoch) this.#sendHello()
    let subscriptionsLeft = SUBSCRIPTIONS_PER_MESSAGE
    for (const followed of listed) {
      const { partition } = followed
      if (followed.isOver || partition.state !== 'following') continue
      if (followed.handle === 0 && --subscriptionsLeft < 0) {
        followed.isListed = true
        this.#listed.push(followed)
        continue
      }
      const { needsRefetch } = partition.log.integrity
      // Mutation test: repair-before-comparing
      if (needsRefetch && followed.isCompared) this.#leave(followed)
      else if (followed.handle === 0) this.#subscribe(followed)
      else if (!needsRefetch) {
        const { position, log } = partition
        this.#deps.probe.acknowledgements++
        this.#writer.position(followed.handle, position, log.savedLogStart)
      }
    }
    // Send the rest later, so that the event loops of both nodes get a turn in between.
    if (this.#listed.length > 0) this.#deps.clock.soon(() => this.#wake())
    if (this.#writer.isEmpty && !this.#isCreditDue) return
    assert(this.#processedBytes >= this.#creditedBytes, 'credit covers only processed bytes')
    if (this.#processedBytes > this.#creditedBytes) {
      this.#creditedBytes = this.#processedBytes
      this.#writer.credit(this.#creditedBytes)
    }
    stream.send(this.#writer.take())
  }

  #subscribe(followed: Followed): void {
    this.#writer.subscribe(followed.subscription(this.#handleFor(followed)))
  }

  /** Asks to leave the ISR, which a replica must do before it drops records. */
  #leave(followed: Followed): void {
    if (followed.handle !== 0) return
    const { topicId, index } = followed.partition
    followed.isLeaving = true
    this.#writer.leave(this.#handleFor(followed), topicId, index, followed.epoch)
  }

  #handleFor(followed: Followed): number {
    assert(followed.handle === 0 && !followed.isOver, 'one handle at a time')
    const handle = this.#nextHandle++
    followed.handle = handle
    this.#byHandle.set(handle, followed)
    return handle
  }

  close(): void {
    this.#isClosed = true
    this.#retryTimer?.cancel()
    this.#disconnect()
    for (const partition of [...this.#followed.keys()]) this.remove(partition)
  }
}
