/**
 * The wire format of the replication stream between a follower and its leader. It is framed by hand
 * so that record bytes pass through unchanged. A message is a format byte followed by entries.
 *
 * A subscription is one partition on one stream. The follower assigns it a handle that is never
 * reused on that stream, so messages for an earlier subscription can be recognised.
 *
 * Invariant: every count and length is checked against the available bytes (RangeError).
 */
import { assert } from '../../base/assert.ts'
import { readInt64, readUuid, writeInt64, writeUuid } from '../../base/bytes.ts'

export const FORMAT = 1
export const HEADER_BYTES = 1
/**
 * Tells the leader which entries the follower can read: 1 adds PRODUCERS and EPOCH, and 2 adds
 * APPEND_TIME. It is sent as the position of handle 0.
 */
const REVISION = 2

const HELLO = 1
const CREDIT = 2
const SUBSCRIBE = 3
const POSITION = 4
const UNSUBSCRIBE = 5
const LEAVE = 6
const DATA = 16
const ENDED = 17
const DIVERGED = 18
const TOMBSTONES = 19
const PRODUCERS = 20
const EPOCH = 21
const APPEND_TIME = 22

const UUID_BYTES = 16
const HELLO_BYTES = 1 + 4 + 8 + 4
const CREDIT_BYTES = 1 + 8
const SUBSCRIBE_BYTES = 1 + 4 + UUID_BYTES + 4 + 4 + 8 + 4 + 8 + 8
const POSITION_BYTES = 1 + 4 + 8 + 8
const UNSUBSCRIBE_BYTES = 1 + 4 + 1
const LEAVE_BYTES = 1 + 4 + UUID_BYTES + 4 + 4
/** Size of the header that precedes the records of a data entry. */
export const DATA_HEADER_BYTES = 1 + 4 + 8 + 8 + 4
const ENDED_BYTES = 1 + 4 + 2 + 8 + 8
const EPOCH_BYTES = 1 + 4 + 4 + 8
const OFFSET_BYTES = 1 + 4 + 8
const APPEND_TIME_BYTES = 1 + 4 + 8 + 8

/** A follower's request to replicate a partition, with the state of its log. */
export interface Subscribe {
  readonly handle: number
  readonly topicId: string
  readonly index: number
  /** The current leader epoch as the follower knows it. */
  readonly leaderEpoch: number
  /** The follower's log end offset. */
  readonly fetchOffset: number
  /** The leader epoch of the follower's last record, or -1 if its log is empty. */
  readonly lastEpoch: number
  /** Records below this offset are as durable on the follower as the topic requires. */
  readonly position: number
  readonly logStartOffset: number
}

/** A follower's messages, entry by entry. */
export interface FollowerSink {
  /**
   * The first entry of a stream, repeated when the broker registers again. `sequence` numbers a
   * process's streams to this leader, so that a superseded stream can be discarded.
   */
  onHello(nodeId: number, brokerEpoch: number, sequence: number): void
  onRevision(revision: number): void
  /** Flow control: the total bytes that the follower has processed on this stream. */
  onCredit(receivedBytes: number): void
  onSubscribe(subscribe: Subscribe): void
  onPosition(handle: number, position: number, logStartOffset: number): void
  /** `isFailed` means that the follower cannot replicate this partition for now. */
  onUnsubscribe(handle: number, isFailed: boolean): void
  /**
   * The follower is about to drop records. The leader responds with `onEnded` and no error once the
   * follower is out of the ISR, which it cannot rejoin until it subscribes again.
   */
  onLeave(handle: number, topicId: string, index: number, leaderEpoch: number): void
}

/** A leader's messages, entry by entry. */
export interface LeaderSink {
  /** Whole batches in source[start, end). Empty if only the two offsets have changed. */
  onData(
    handle: number,
    highWatermark: number,
    logStartOffset: number,
    source: Buffer,
    start: number,
    end: number,
  ): void
  /**
   * The subscription has ended with a Kafka error code, or with 0 after a successful leave. The
   * offsets describe the leader's log for OFFSET_OUT_OF_RANGE.
   */
  onEnded(handle: number, error: number, logStartOffset: number, logEndOffset: number): void
  /** The subscription has ended because the logs diverge at or before `endOffset` (KIP-595). */
  onDiverged(handle: number, epoch: number, endOffset: number): void
  /**
   * The leader's log has all tombstones from this offset on. Sent before a subscription's records,
   * and again when compaction removes more.
   */
  onTombstones(handle: number, from: number): void
  /** The leader's `Producers.liveFrom`. Sent before the records of a follower that is behind. */
  onProducers(handle: number, liveFrom: number): void
  /** Where an epoch begins in the leader's log. Sent in order, and before any gap that it is in. */
  onEpoch(handle: number, epoch: number, startOffset: number): void
  /** One of the leader's `AppendMark`s. Sent in order, and before the records that it dates. */
  onAppendTime(handle: number, endOffset: number, timeMs: number): void
}

/** Builds a message from entries in a reusable buffer. `take` returns the message. */
export class MessageWriter {
  #buffer = Buffer.allocUnsafe(1024)
  #at = HEADER_BYTES

  get isEmpty(): boolean {
    return this.#at === HEADER_BYTES
  }

  get sizeBytes(): number {
    return this.#at
  }

  hello(nodeId: number, brokerEpoch: number, sequence: number): void {
    assert(nodeId >= 0 && sequence > 0, 'the node ID and stream sequence are valid')
    const at = this.#entry(HELLO, HELLO_BYTES)
    this.#buffer.writeInt32BE(nodeId, at)
    writeInt64(this.#buffer, brokerEpoch, at + 4)
    this.#buffer.writeUInt32BE(sequence, at + 12)
  }

  revision(): void {
    this.position(0, REVISION, 0)
  }

  credit(receivedBytes: number): void {
    assert(receivedBytes >= 0, 'the byte count is not negative')
    const at = this.#entry(CREDIT, CREDIT_BYTES)
    writeInt64(this.#buffer, receivedBytes, at)
  }

  subscribe(subscribe: Subscribe): void {
    assert(
      subscribe.handle > 0 && subscribe.leaderEpoch >= 0,
      'the handle and leader epoch are valid',
    )
    assert(subscribe.fetchOffset >= subscribe.position, 'the position is within the log')
    const at = this.#entry(SUBSCRIBE, SUBSCRIBE_BYTES)
    const buffer = this.#buffer
    buffer.writeUInt32BE(subscribe.handle, at)
    writeUuid(buffer, subscribe.topicId, at + 4)
    buffer.writeInt32BE(subscribe.index, at + 20)
    buffer.writeInt32BE(subscribe.leaderEpoch, at + 24)
    writeInt64(buffer, subscribe.fetchOffset, at + 28)
    buffer.writeInt32BE(subscribe.lastEpoch, at + 36)
    writeInt64(buffer, subscribe.position, at + 40)
    writeInt64(buffer, subscribe.logStartOffset, at + 48)
  }

  position(handle: number, position: number, logStartOffset: number): void {
    assert(handle >= 0 && position >= 0, 'the handle and position are valid')
    const at = this.#entry(POSITION, POSITION_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    writeInt64(this.#buffer, position, at + 4)
    writeInt64(this.#buffer, logStartOffset, at + 12)
  }

  unsubscribe(handle: number, isFailed: boolean): void {
    assert(handle > 0, 'the handle is valid')
    const at = this.#entry(UNSUBSCRIBE, UNSUBSCRIBE_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    this.#buffer[at + 4] = isFailed ? 1 : 0
  }

  leave(handle: number, topicId: string, index: number, leaderEpoch: number): void {
    const at = this.#entry(LEAVE, LEAVE_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    writeUuid(this.#buffer, topicId, at + 4)
    this.#buffer.writeInt32BE(index, at + 20)
    this.#buffer.writeInt32BE(leaderEpoch, at + 24)
  }

  ended(handle: number, error: number, logStartOffset: number, logEndOffset: number): void {
    const at = this.#entry(ENDED, ENDED_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    this.#buffer.writeInt16BE(error, at + 4)
    writeInt64(this.#buffer, logStartOffset, at + 6)
    writeInt64(this.#buffer, logEndOffset, at + 14)
  }

  diverged(handle: number, epoch: number, endOffset: number): void {
    this.#epoch(DIVERGED, handle, epoch, endOffset)
  }

  epoch(handle: number, epoch: number, startOffset: number): void {
    this.#epoch(EPOCH, handle, epoch, startOffset)
  }

  #epoch(type: number, handle: number, epoch: number, offset: number): void {
    assert(offset >= 0, 'the offset is not negative')
    const at = this.#entry(type, EPOCH_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    this.#buffer.writeInt32BE(epoch, at + 4)
    writeInt64(this.#buffer, offset, at + 8)
  }

  tombstones(handle: number, from: number): void {
    assert(from > 0, 'offset 0 is never sent')
    this.#offset(TOMBSTONES, handle, from)
  }

  producers(handle: number, liveFrom: number): void {
    this.#offset(PRODUCERS, handle, liveFrom)
  }

  appendTime(handle: number, endOffset: number, timeMs: number): void {
    const at = this.#entry(APPEND_TIME, APPEND_TIME_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    writeInt64(this.#buffer, endOffset, at + 4)
    writeInt64(this.#buffer, timeMs, at + 12)
  }

  #offset(type: number, handle: number, offset: number): void {
    const at = this.#entry(type, OFFSET_BYTES)
    this.#buffer.writeUInt32BE(handle, at)
    writeInt64(this.#buffer, offset, at + 4)
  }

  /** A data entry without records. */
  watermark(handle: number, highWatermark: number, logStartOffset: number): void {
    const at = this.#entry(DATA, DATA_HEADER_BYTES) - 1
    writeDataHeader(this.#buffer, at, { handle, highWatermark, logStartOffset, recordBytes: 0 })
  }

  /** Discards the entries written so far. */
  clear(): void {
    this.#at = HEADER_BYTES
  }

  /** Returns a copy of the message and resets the writer. */
  take(): Buffer {
    assert(!this.isEmpty, 'an empty message is not sent')
    const message = Buffer.allocUnsafe(this.#at)
    this.#buffer[0] = FORMAT
    this.#buffer.copy(message, 0, 0, this.#at)
    this.#at = HEADER_BYTES
    return message
  }

  /** Copies the entries, without the format byte, into `target` and resets the writer. */
  takeInto(target: Buffer, at: number): number {
    assert(at + this.#at - HEADER_BYTES <= target.length, 'the entries fit in the message')
    this.#buffer.copy(target, at, HEADER_BYTES, this.#at)
    const length = this.#at - HEADER_BYTES
    this.#at = HEADER_BYTES
    return length
  }

  #entry(type: number, sizeBytes: number): number {
    const at = this.#at
    if (at + sizeBytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(this.#buffer.length * 2)
      this.#buffer.copy(larger, 0, 0, at)
      this.#buffer = larger
    }
    this.#buffer[at] = type
    this.#at = at + sizeBytes
    return at + 1
  }
}

/** Writes the header for the records that start at `at + DATA_HEADER_BYTES`. */
export function writeDataHeader(
  target: Buffer,
  at: number,
  entry: {
    readonly handle: number
    readonly highWatermark: number
    readonly logStartOffset: number
    readonly recordBytes: number
  },
): void {
  assert(entry.highWatermark >= 0 && entry.logStartOffset >= 0, 'offsets are not negative')
  assert(
    at + DATA_HEADER_BYTES + entry.recordBytes <= target.length,
    'the records fit in the message',
  )
  target[at] = DATA
  target.writeUInt32BE(entry.handle, at + 1)
  writeInt64(target, entry.highWatermark, at + 5)
  writeInt64(target, entry.logStartOffset, at + 13)
  target.writeUInt32BE(entry.recordBytes, at + 21)
}

/** Decodes a follower's message. Throws RangeError if it is malformed. */
export function readFollowerMessage(message: Buffer, sink: FollowerSink): void {
  for (let at = checkFormat(message); at < message.length;) {
    const type = message[at]!
    const from = at + 1
    at += sizeOfFollowerEntry(type)
    if (at > message.length) throw new RangeError('truncated entry')
    switch (type) {
      case HELLO:
        sink.onHello(
          message.readInt32BE(from),
          readOffset(message, from + 4),
          message.readUInt32BE(from + 12),
        )
        break
      case CREDIT:
        sink.onCredit(readOffset(message, from))
        break
      case SUBSCRIBE:
        sink.onSubscribe(readSubscribe(message, from))
        break
      case POSITION: {
        const handle = message.readUInt32BE(from)
        const position = readOffset(message, from + 4)
        if (handle === 0) sink.onRevision(position)
        else sink.onPosition(handle, position, readOffset(message, from + 12))
        break
      }
      case UNSUBSCRIBE:
        sink.onUnsubscribe(message.readUInt32BE(from), message[from + 4] === 1)
        break
      case LEAVE:
        sink.onLeave(
          message.readUInt32BE(from),
          readUuid(message, from + 4),
          readIndex(message, from + 20),
          message.readInt32BE(from + 24),
        )
        break
    }
  }
}

/** Decodes a leader's message. Throws RangeError if it is malformed. */
export function readLeaderMessage(message: Buffer, sink: LeaderSink): void {
  for (let at = checkFormat(message); at < message.length;) {
    const type = message[at]!
    const from = at + 1
    at += sizeOfLeaderEntry(type)
    if (at > message.length) throw new RangeError('truncated entry')
    const handle = message.readUInt32BE(from)
    if (type === DATA) {
      const start = at
      at += message.readUInt32BE(from + 20)
      if (at > message.length) throw new RangeError('truncated records')
      const highWatermark = readOffset(message, from + 4)
      sink.onData(handle, highWatermark, readOffset(message, from + 12), message, start, at)
    } else if (type === ENDED) {
      const error = message.readInt16BE(from + 4)
      sink.onEnded(handle, error, readOffset(message, from + 6), readOffset(message, from + 14))
    } else if (type === PRODUCERS) {
      sink.onProducers(handle, readOffset(message, from + 4))
    } else if (type === EPOCH) {
      sink.onEpoch(handle, message.readInt32BE(from + 4), readOffset(message, from + 8))
    } else if (type === APPEND_TIME) {
      sink.onAppendTime(handle, readOffset(message, from + 4), readOffset(message, from + 12))
    } else if (type === TOMBSTONES) {
      sink.onTombstones(handle, readOffset(message, from + 4))
    } else {
      sink.onDiverged(handle, message.readInt32BE(from + 4), readOffset(message, from + 8))
    }
  }
}

function checkFormat(message: Buffer): number {
  if (message.length < HEADER_BYTES) throw new RangeError('empty message')
  if (message[0] !== FORMAT) throw new RangeError(`unknown message format ${message[0]}`)
  return HEADER_BYTES
}

function sizeOfFollowerEntry(type: number): number {
  switch (type) {
    case HELLO:
      return HELLO_BYTES
    case CREDIT:
      return CREDIT_BYTES
    case SUBSCRIBE:
      return SUBSCRIBE_BYTES
    case POSITION:
      return POSITION_BYTES
    case UNSUBSCRIBE:
      return UNSUBSCRIBE_BYTES
    case LEAVE:
      return LEAVE_BYTES
    default:
      throw new RangeError(`unknown entry type ${type} from a follower`)
  }
}

function sizeOfLeaderEntry(type: number): number {
  switch (type) {
    case DATA:
      return DATA_HEADER_BYTES
    case ENDED:
      return ENDED_BYTES
    case DIVERGED:
    case EPOCH:
      return EPOCH_BYTES
    case TOMBSTONES:
    case PRODUCERS:
      return OFFSET_BYTES
    case APPEND_TIME:
      return APPEND_TIME_BYTES
    default:
      throw new RangeError(`unknown entry type ${type} from a leader`)
  }
}

function readSubscribe(message: Buffer, at: number): Subscribe {
  const handle = message.readUInt32BE(at)
  if (handle === 0) throw new RangeError('handle 0')
  return {
    handle,
    topicId: readUuid(message, at + 4),
    index: readIndex(message, at + 20),
    leaderEpoch: message.readInt32BE(at + 24),
    fetchOffset: readOffset(message, at + 28),
    lastEpoch: message.readInt32BE(at + 36),
    position: readOffset(message, at + 40),
    logStartOffset: readOffset(message, at + 48),
  }
}

function readIndex(source: Buffer, at: number): number {
  const index = source.readInt32BE(at)
  if (index < 0) throw new RangeError(`invalid partition index ${index}`)
  return index
}

function readOffset(source: Buffer, at: number): number {
  const offset = readInt64(source, at)
  if (offset < 0) throw new RangeError(`invalid offset ${offset}`)
  return offset
}
