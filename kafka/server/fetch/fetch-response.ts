/**
 * Encodes Fetch responses, v4 to v18. Records are read from the log directly into their place in
 * the response. A failed read affects only its own partition.
 *
 * On corruption, the partition is notified and the client gets KAFKA_STORAGE_ERROR, so it refreshes
 * its metadata and retries, possibly at a new leader. CORRUPT_MESSAGE would be fatal to most
 * consumers even though another replica may have the records.
 */

import { unsignedVarintBytes, writeUnsignedVarint } from '../../../base/bytes.ts'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import { batchSizeAt, RECORDS_AT, recordCountAt } from '../../../base/wire/batch/batch-layout.ts'
import {
  FENCED_LEADER_EPOCH,
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
} from '../../../base/wire/errors.ts'
import type { Isolation, PartitionPort } from '../../broker.ts'
import type { LeaderHints } from '../leader-hints.ts'
import type { ResponseWriter } from '../response-writer.ts'
import type { Ticket } from '../ticket.ts'
import type { FetchEntry, IncludedEntries } from './fetch-entries.ts'
import { FLEXIBLE_SINCE, TOPIC_IDS_SINCE } from './fetch-request.ts'

const SESSIONS_SINCE = 7
const LOG_START_SINCE = 5
const PREFERRED_REPLICA_SINCE = 11
const LEADER_HINTS_SINCE = 16
const DIVERGING_EPOCH_TAG = 0
const CURRENT_LEADER_TAG = 1
const DIVERGING_EPOCH_BYTES = 13

/** The response-level fields and the request's context. */
export interface ResponseFrame {
  readonly version: number
  readonly correlationId: number
  readonly listener: string
  readonly isolation: Isolation
  /** True if the consumer may fetch from a follower (KIP-392). */
  readonly mayFollow: boolean
  /** The top-level error code. */
  readonly error: number
  readonly sessionId: number
  readonly throttleMs: number
  /** Receives the errors of the partitions. */
  readonly ticket: Pick<Ticket, 'noteError'>
}

export class FetchEncoder {
  readonly writer: ResponseWriter
  readonly #hints: LeaderHints
  #version = 0
  #isFlexible = false

  constructor(writer: ResponseWriter, hints: LeaderHints) {
    this.writer = writer
    this.#hints = hints
  }

  /** Writes the fields that precede the topics. */
  begin(frame: ResponseFrame, topicCount: number): void {
    const { writer } = this
    this.#version = frame.version
    this.#isFlexible = frame.version >= FLEXIBLE_SINCE
    this.#hints.clear()
    writer.begin(frame.correlationId, this.#isFlexible)
    writer.int32(frame.throttleMs)
    if (frame.version >= SESSIONS_SINCE) {
      writer.int16(frame.error)
      writer.int32(frame.sessionId)
    }
    writer.length(topicCount, this.#isFlexible)
  }

  /** Call before each partition. Writes a topic header if a run of one topic starts there. */
  enterTopic(included: IncludedEntries, from: number): void {
    if (!included.startsTopic(from)) return
    if (from > 0) this.#endTopic()
    const { writer } = this
    const topicKey = included.entries.keyOf(included.rowAt(from))
    if (this.#version >= TOPIC_IDS_SINCE) {
      writer.reserve(16)
      writer.buffer.write(topicKey, writer.position, 16, 'base64url')
      writer.position += 16
    } else writer.string(topicKey, this.#isFlexible)
    let until = from + 1
    while (!included.startsTopic(until)) until++
    writer.length(until - from, this.#isFlexible)
  }

  #endTopic(): void {
    if (this.#isFlexible) this.writer.int8(0)
  }

  end(frame: ResponseFrame, topicCount: number): void {
    if (topicCount > 0) this.#endTopic()
    if (this.#version >= LEADER_HINTS_SINCE) this.#hints.writeEndpoints(this.writer, frame.listener)
    else if (this.#isFlexible) this.writer.int8(0)
  }

  /** Writes one partition and its records. Returns the number of record bytes. */
  partition(frame: ResponseFrame, entry: FetchEntry): number {
    const lengthAt = this.#openPartition(frame, entry)
    if (lengthAt === -1) return 0
    const { writer } = this
    const at = this.#recordsAt(lengthAt, entry.wantedBytes)
    let copied: number
    try {
      const { plan, limitOffset } = entry
      copied = entry.partition!.reads.copy(plan!, limitOffset, writer.buffer, at, entry.wantedBytes)
    } catch (error) {
      return this.#onUnreadable(frame, entry, error)
    }
    return this.#closePartition(frame, entry, lengthAt, copied)
  }

  /**
   * Like `partition`, but leaves out the `recordBytes` of records. Returns the offset in the
   * response at which they belong, or -1 if there are none.
   */
  withoutRecords(frame: ResponseFrame, entry: FetchEntry, recordBytes: number): number {
    if (this.#openPartition(frame, entry) === -1) return -1
    const { writer } = this
    writer.length(recordBytes, this.#isFlexible)
    const at = writer.offset
    if (this.#isFlexible) writer.int8(0)
    return at
  }

  /** Like `partition`, for records that may not be in the page cache. */
  async partitionCold(
    frame: ResponseFrame,
    entry: FetchEntry,
    stillWanted: () => boolean,
  ): Promise<number> {
    const lengthAt = this.#openPartition(frame, entry)
    if (lengthAt === -1) return 0
    const { writer } = this
    const { plan, limitOffset, partition } = entry
    const at = this.#recordsAt(lengthAt, entry.wantedBytes)
    let copied: number
    try {
      copied = plan!.isCold
        ? await partition!.reads.copyAsync(plan!, limitOffset, writer.buffer, at, entry.wantedBytes)
        : partition!.reads.copy(plan!, limitOffset, writer.buffer, at, entry.wantedBytes)
    } catch (error) {
      return stillWanted() ? this.#onUnreadable(frame, entry, error) : 0
    }
    if (!stillWanted()) return 0
    // Leadership may have moved, or the partition may have been deleted, during the read.
    const error = partition!.reads.checkReader(entry.leaderEpoch, frame.mayFollow)
    if (error !== 0) return this.#rewrite(frame, entry, error)
    return this.#closePartition(frame, entry, lengthAt, copied)
  }

  #partitionAt = 0

  /**
   * Writes the fields before the records. Returns the response offset of the records' length, or -1
   * if there is nothing to read and the partition is complete.
   */
  #openPartition(frame: ResponseFrame, entry: FetchEntry): number {
    const { writer } = this
    this.#partitionAt = writer.offset
    if (entry.error !== 0) {
      this.#writeError(frame, entry)
      return -1
    }
    const partition = entry.partition!
    entry.toldHighWatermark = partition.highWatermark
    entry.toldLogStartOffset = partition.earliestOffset
    writer.int32(entry.index)
    writer.int16(0)
    writer.int64(entry.toldHighWatermark)
    writer.int64(partition.lastStableOffset)
    if (this.#version >= LOG_START_SINCE) writer.int64(entry.toldLogStartOffset)
    this.#abortedAt = writer.offset
    // Aborted transactions depend on how far the read gets. Write an empty or null list for now.
    writer.length(frame.isolation === 'committed' ? 0 : -1, this.#isFlexible)
    if (this.#version >= PREFERRED_REPLICA_SINCE) writer.int32(entry.preferredReplica)
    if (entry.wantedBytes > 0) return writer.offset
    writer.length(0, this.#isFlexible)
    if (entry.divergingEpoch !== -1 && this.#isFlexible) this.#writeDivergingEpoch(entry)
    else if (this.#isFlexible) writer.int8(0)
    return -1
  }

  #abortedAt = 0

  #writeDivergingEpoch(entry: FetchEntry): void {
    const { writer } = this
    writer.int8(1)
    writer.int8(DIVERGING_EPOCH_TAG)
    writer.int8(DIVERGING_EPOCH_BYTES)
    writer.int32(entry.divergingEpoch)
    writer.int64(entry.divergingEndOffset)
    writer.int8(0)
  }

  #writeError(frame: ResponseFrame, entry: FetchEntry): void {
    const { writer } = this
    const topic = frame.version >= TOPIC_IDS_SINCE ? entry.topicName : entry.topicKey
    frame.ticket.noteError(entry.error, topic)
    // Make the session report the partition again once the error clears.
    entry.toldHighWatermark = -1
    entry.toldLogStartOffset = -1
    writer.int32(entry.index)
    writer.int16(entry.error)
    writer.int64(-1)
    writer.int64(-1)
    if (this.#version >= LOG_START_SINCE) writer.int64(-1)
    writer.length(-1, this.#isFlexible)
    if (this.#version >= PREFERRED_REPLICA_SINCE) writer.int32(-1)
    writer.length(0, this.#isFlexible)
    if (!this.#isFlexible) return
    const isHinted =
      this.#version >= LEADER_HINTS_SINCE &&
      (entry.error === NOT_LEADER_OR_FOLLOWER || entry.error === FENCED_LEADER_EPOCH) &&
      entry.topic !== undefined &&
      this.#hints.add(entry.topic, entry.index)
    writer.int8(isHinted ? 1 : 0)
    if (isHinted) this.#hints.writeLeader(writer, CURRENT_LEADER_TAG)
  }

  /** Replaces what was written for the partition with an error. */
  #rewrite(frame: ResponseFrame, entry: FetchEntry, error: number): number {
    const { writer } = this
    writer.position -= writer.offset - this.#partitionAt
    entry.error = error
    this.#writeError(frame, entry)
    return 0
  }

  #onUnreadable(frame: ResponseFrame, entry: FetchEntry, error: unknown): number {
    reportUnreadable(entry.partition!, error)
    return this.#rewrite(frame, entry, KAFKA_STORAGE_ERROR)
  }

  #lengthBytes(recordBytes: number): number {
    return this.#isFlexible ? unsignedVarintBytes(recordBytes + 1) : 4
  }

  /** Reserves space for a length and `wantedBytes` of records. Returns the records' position. */
  #recordsAt(lengthAt: number, wantedBytes: number): number {
    const { writer } = this
    const lengthBytes = this.#lengthBytes(wantedBytes)
    writer.reserve(lengthBytes + wantedBytes + 1)
    return writer.position - (writer.offset - lengthAt) + lengthBytes
  }

  /**
   * Writes the length before the records. Moves the records if the encoded length takes fewer bytes
   * than were reserved for it.
   */
  #closePartition(
    frame: ResponseFrame,
    entry: FetchEntry,
    lengthAt: number,
    copied: number,
  ): number {
    const { writer } = this
    const expected = this.#lengthBytes(entry.wantedBytes)
    const actual = this.#lengthBytes(copied)
    const start = writer.position - (writer.offset - lengthAt)
    const { buffer } = writer
    const readAt = start + expected
    if (actual !== expected) buffer.copyWithin(start + actual, readAt, readAt + copied)
    if (this.#isFlexible) writeUnsignedVarint(buffer, start, copied + 1)
    else buffer.writeInt32BE(copied, start)
    writer.position = start + actual + copied
    if (copied === 0) {
      if (this.#isFlexible) writer.int8(0)
      return 0
    }
    const records = countRecords(buffer, start + actual, start + actual + copied)
    try {
      if (frame.isolation === 'committed') this.#insertAborted(entry)
    } catch (error) {
      return this.#onUnreadable(frame, entry, error)
    }
    if (this.#isFlexible) writer.int8(0)
    const partition = entry.partition!
    partition.traffic.recordsOut += records
    partition.traffic.bytesOut += copied
    return copied
  }

  /** Inserts the aborted transactions that overlap the records that were read. */
  #insertAborted(entry: FetchEntry): void {
    const { nextOffset } = entry.plan!
    // Mutation test: hide-aborted-transactions
    const aborted = entry.partition!.reads.abortedTransactions(entry.fetchOffset, nextOffset)
    if (aborted.length === 0) return
    const { writer } = this
    const isFlexible = this.#isFlexible
    const before = isFlexible ? 1 : 4
    const after = isFlexible ? unsignedVarintBytes(aborted.length + 1) : 4
    const bytes = after - before + aborted.length * (isFlexible ? 17 : 16)
    writer.reserve(bytes)
    const end = writer.position
    const at = end - (writer.offset - this.#abortedAt)
    writer.buffer.copyWithin(at + before + bytes, at + before, end)
    writer.position = at
    writer.length(aborted.length, isFlexible)
    for (const { producerId, firstOffset } of aborted) {
      writer.int64(producerId)
      writer.int64(firstOffset)
      if (isFlexible) writer.int8(0)
    }
    writer.position = end + bytes
  }
}

/** Reports a corruption or storage error to the partition. Rethrows any other error. */
export function reportUnreadable(partition: PartitionPort, error: unknown): void {
  if (!(error instanceof CorruptionError) && !(error instanceof StorageError)) throw error
  partition.reads.onCorruption(error)
}

/** Counts the records in the batches in buffer[start, end). */
export function countRecords(buffer: Buffer, start: number, end: number): number {
  let records = 0
  let at = start
  while (end - at >= RECORDS_AT) {
    records += recordCountAt(buffer, at)
    at += batchSizeAt(buffer, at)
  }
  return records
}
