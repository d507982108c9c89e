/**
 * Handles Produce, v3 to v13, directly from request bytes to response bytes. The first pass
 * validates the request, so that a truncated one appends nothing. The second appends each batch
 * from where it is and writes its part of the response. The only per-request object is a pooled
 * ticket.
 *
 * Invariant: a response completes when the records are in the page cache (acks=1) or replicated
 * (acks=-1). Until then it is delayed, as in Kafka's produce purgatory, and each appended partition
 * has a slot in it. All fields are written up front; a late failure changes only the error code in
 * its slot, as in Kafka.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import {
  baseSequenceAt,
  producerEpochAt,
  producerIdAt,
  RECORDS_AT,
  writeInt16,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import {
  type BatchSummaries,
  type BatchTask,
  costOfBatch,
} from '../../../base/wire/batch/batch-summary.ts'
import { isTransactionalBatch, taskOf } from '../../../base/wire/batch/batch-validation.ts'
import {
  INVALID_RECORD,
  INVALID_REQUIRED_ACKS,
  INVALID_TOPIC_EXCEPTION,
  isRetriableCode,
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { REQUEST_ELEMENTS_MAX, type Reader, WireError } from '../../../base/wire/reader.ts'
import { TOPIC_LENGTH_MAX } from '../../../base/wire/topic-names.ts'
import { AppendOutcome } from '../../../storage/log/partition-log.ts'
import { rejectAppend } from '../../../storage/log/write/append-outcome.ts'
import type { AckWaiter, DataPort, PartitionPort, ProduceOptions, TopicPort } from '../../broker.ts'
import type { ClientPermissions } from '../../client-permissions.ts'
import type { TransactionsPort } from '../../control.ts'
import { IdTable, TextTable } from '../interned.ts'
import { LeaderHints } from '../leader-hints.ts'
import type { ServerProbe } from '../probe.ts'
import { ResponseTooLarge, type ResponseWriter } from '../response-writer.ts'
import { Ticket, type TicketOwner } from '../ticket.ts'
import { type FirstBatch, FirstBatches } from './first-batches.ts'
import { TransactionalAppends } from './transactional-appends.ts'

const FLEXIBLE_SINCE = 9
const TOPIC_IDS_SINCE = 13
const LEADER_HINTS_SINCE = 10
const RECORD_ERRORS_SINCE = 8
const ZSTD_SINCE = 7
/** From this version, Produce implicitly adds partitions to the transaction (KIP-890). */
const ADDS_PARTITIONS_SINCE = 12
const KNOWS_ABORTABLE_SINCE = 11
const LOG_START_SINCE = 5
const UUID_BYTES = 16
/** The fixed cost of a batch is about that of this many bytes. */
const BATCH_WORK_BYTES = 4 * 1024
const ERROR_MESSAGE_CHARACTERS_MAX = 1000

/** The header fields and context of a Produce or Fetch request. */
export interface HotRequest {
  apiVersion: number
  correlationId: number
  receivedMs: number
  requestBytes: number
  /** The throttle time for the response. */
  throttleMs: number
  /** What worker threads have found in the batches. */
  summaries: BatchSummaries | undefined
}

class ProduceTicket extends Ticket implements AckWaiter {
  pending = 0
  readonly #handler: ProduceHandler
  readonly #free: ProduceTicket[]

  constructor(handler: ProduceHandler, free: ProduceTicket[]) {
    super()
    this.#handler = handler
    this.#free = free
  }

  onAck(slot: number, error: number): void {
    assert(this.pending > 0, 'each slot is acknowledged once')
    if (error !== 0) {
      if (this.chunk !== undefined) writeInt16(this.chunk.buffer, this.start + slot, error)
      this.noteError(error)
      // A full disk removes appended batches from the log.
      if (error === KAFKA_STORAGE_ERROR) this.#handler.onInterrupted(this.owner?.producerId ?? -1)
    }
    if (--this.pending === 0) this.done()
  }

  /** Fills in the offsets of an unverified transactional batch once it has been appended. */
  onAppended(slot: number, outcome: AppendOutcome): void {
    assert(this.pending > 0, 'the slot is pending')
    if (this.chunk === undefined) return
    const { buffer } = this.chunk
    const at = this.start + slot + 2
    writeInt64(buffer, at, outcome.firstOffset)
    writeInt64(buffer, at + 8, outcome.logAppendTimeMs)
    if (this.apiVersion >= LOG_START_SINCE) writeInt64(buffer, at + 16, outcome.logStartOffset)
  }

  override onRecycled(): void {
    if (this.#free.length < FREE_TICKETS_MAX) this.#free.push(this)
  }
}

const FREE_TICKETS_MAX = 4096
/** Placeholder outcome for a batch that has not been appended yet. */
const NOWHERE = new AppendOutcome()

export class ProduceHandler {
  readonly #data: DataPort
  readonly #clock: Clock
  readonly #writer: ResponseWriter
  readonly #probe: ServerProbe
  readonly #hints: LeaderHints
  readonly #transactional: TransactionalAppends
  readonly #firstBatches = new FirstBatches()
  readonly #names = new TextTable()
  readonly #ids = new IdTable()
  readonly #free: ProduceTicket[] = []
  readonly #outcome = new AppendOutcome()
  readonly #options: ProduceOptions = { acks: -1, allowsZstd: true, nowMs: 0, summary: undefined }
  // State of the current request
  #version = 0
  #isFlexible = false
  #deadlineMs = 0
  /** An error code to return for every partition, or 0. */
  #requestError = 0
  /** The authorization error for the whole request or the current topic, or 0. */
  #denial = 0
  #topicName: string | undefined
  #hasTransactional = false
  /** Position of the transactional ID in the request. `#idStart` is -1 if there is none. */
  #idStart = -1
  #idEnd = -1
  #ticket: ProduceTicket | undefined
  #summaries: BatchSummaries | undefined
  #workBytes = 0

  constructor(deps: {
    data: DataPort
    transactions: Pick<TransactionsPort, 'admit'>
    clock: Clock
    writer: ResponseWriter
    probe: ServerProbe
  }) {
    this.#data = deps.data
    this.#clock = deps.clock
    this.#writer = deps.writer
    this.#probe = deps.probe
    this.#hints = new LeaderHints(deps.data)
    this.#transactional = new TransactionalAppends(deps.transactions)
  }

  /**
   * Returns the work in bytes beyond that of one uncompressed batch. `reader` must be positioned
   * after the header. Throws WireError before appending anything.
   */
  accept(owner: TicketOwner, request: HotRequest, reader: Reader): number {
    this.#useVersion(request.apiVersion)
    this.#check(reader)
    reader.allowElements(REQUEST_ELEMENTS_MAX)

    const ticket = this.#free.pop() ?? new ProduceTicket(this, this.#free)
    ticket.open(owner, 0, request.apiVersion, request.correlationId)
    ticket.receivedMs = request.receivedMs
    ticket.requestBytes = request.requestBytes
    ticket.pending = 0
    this.#ticket = ticket
    this.#summaries = request.summaries
    this.#workBytes = 0
    const writer = this.#writer
    writer.begin(request.correlationId, this.#isFlexible)
    this.#hints.clear()
    try {
      this.#respond(owner, reader, request)
    } catch (error) {
      if (!(error instanceof ResponseTooLarge)) throw error
      writer.abandon()
      ticket.isAbandoned = true
      if (ticket.pending === 0) ticket.done()
      throw new WireError('the response would be too large')
    }
    const needsAnswer = this.#options.acks !== 0
    if (needsAnswer) writer.finish(ticket)
    else writer.abandon()
    owner.accept(ticket)
    const error = ticket.error
    if (this.#probe.timesPhases()) ticket.localMs = this.#clock.monotonicMs()
    if (ticket.pending === 0) ticket.done()
    // Closing the connection is the only way to report an error with acks=0.
    if (!needsAnswer && error !== 0)
      owner.reject('produce_error', 'a Produce request with acks=0 failed')
    return Math.max(0, this.#workBytes - BATCH_WORK_BYTES)
  }

  /** Notes that a batch of this producer may have been lost. Does nothing for -1. */
  onInterrupted(producerId: number): void {
    if (producerId >= 0) this.#firstBatches.onInterrupted(producerId, this.#clock.monotonicMs())
  }

  /**
   * Lists the batches that a worker thread could summarize, with their positions from `frameStart`,
   * if they cost at least `worthBytes`. `reader` must be positioned after the header. Throws
   * WireError.
   */
  tasksOf(
    permissions: ClientPermissions,
    version: number,
    reader: Reader,
    frameStart: number,
    worthBytes: number,
  ): BatchTask[] | undefined {
    this.#useVersion(version)
    return this.#check(reader) < worthBytes
      ? undefined
      : this.#listTasks(permissions, reader, frameStart, worthBytes)
  }

  #listTasks(
    permissions: ClientPermissions,
    reader: Reader,
    frameStart: number,
    worthBytes: number,
  ): BatchTask[] | undefined {
    const tasks: BatchTask[] = []
    let costBytes = 0
    this.#check(reader, (topic, index, start, end) => {
      const rules = topic.partitions[index]?.writes.rules
      const task = rules && taskOf(reader.buffer, start, end, rules)
      if (task === undefined || !permissions.allows('write', 'topic', topic.name)) return
      tasks.push({ ...task, start: start - frameStart, end: end - frameStart })
      costBytes += costOfBatch(reader.buffer, start, end)
    })
    return costBytes < worthBytes ? undefined : tasks
  }

  #useVersion(version: number): void {
    this.#version = version
    this.#isFlexible = version >= FLEXIBLE_SINCE
  }

  /** Validates every length in the request, without moving `reader`. Returns its batches' cost. */
  #check(
    reader: Reader,
    onBatch?: (topic: TopicPort, index: number, start: number, end: number) => void,
  ): number {
    const isFlexible = this.#isFlexible
    const bodyStart = reader.position
    reader.allowElements(REQUEST_ELEMENTS_MAX)
    const hasId = skipNullableText(reader, isFlexible) !== -1
    this.#hasTransactional = false
    let costBytes = 0
    reader.take(6) // acks and timeout
    const topics = readCount(reader, isFlexible, 3)
    for (let t = 0; t < topics; t++) {
      let keyBytes = UUID_BYTES
      if (this.#version >= TOPIC_IDS_SINCE) reader.take(UUID_BYTES)
      else {
        keyBytes = isFlexible ? reader.compactLength() : reader.stringLength()
        reader.skipText(keyBytes)
      }
      const topic =
        onBatch && this.#topicAt(reader.buffer, reader.position - keyBytes, reader.position)
      const partitions = readCount(reader, isFlexible, 5)
      for (let p = 0; p < partitions; p++) {
        const index = reader.int32()
        const length = isFlexible ? reader.compactLength() : reader.bytesLength()
        if (length < -1) throw new WireError(`invalid records length ${length}`)
        if (length > 0) {
          const at = reader.take(length)
          costBytes += costOfBatch(reader.buffer, at, at + length)
          if (topic !== undefined) onBatch!(topic, index, at, at + length)
          if (hasId && isTransactionalBatch(reader.buffer, at, at + length)) {
            this.#hasTransactional = true
          }
        }
        if (isFlexible) reader.skipTags()
      }
      if (isFlexible) reader.skipTags()
    }
    if (isFlexible) reader.skipTags()
    // Kafka ignores trailing bytes, but they may be records that a wrong count left out.
    if (reader.position !== reader.end) {
      throw new WireError(`${reader.end - reader.position} unexpected bytes after the request`)
    }
    reader.position = bodyStart
    return costBytes
  }

  #topicAt(buffer: Buffer, start: number, end: number): TopicPort | undefined {
    return this.#version >= TOPIC_IDS_SINCE
      ? this.#data.topicById(this.#ids.get(buffer, start, end))
      : this.#data.topic(this.#names.get(buffer, start, end))
  }

  #respond(
    owner: TicketOwner,
    reader: Reader,
    { receivedMs, throttleMs }: Readonly<HotRequest>,
  ): void {
    const isFlexible = this.#isFlexible
    const writer = this.#writer
    const idLength = skipNullableText(reader, isFlexible)
    this.#idEnd = reader.position
    this.#idStart = idLength < 0 ? -1 : reader.position - idLength
    const acks = reader.int16()
    const timeoutMs = reader.int32()
    const options = this.#options
    options.acks = acks === 0 || acks === 1 ? acks : -1
    options.allowsZstd = this.#version >= ZSTD_SINCE
    options.nowMs = this.#clock.nowMs()
    this.#deadlineMs = receivedMs + Math.max(0, timeoutMs)
    this.#requestError = 0
    if (acks < -1 || acks > 1) this.#requestError = INVALID_REQUIRED_ACKS
    const denial = this.#hasTransactional
      ? this.#denialOfId(owner.client.permissions, reader.buffer)
      : 0

    const topics = isFlexible ? reader.compactLength() : reader.int32()
    writer.length(topics, isFlexible)
    for (let t = 0; t < topics; t++) {
      this.#denial = denial
      this.#topic(owner.client.permissions, reader)
    }
    writer.int32(throttleMs)
    if (this.#version >= LEADER_HINTS_SINCE)
      this.#hints.writeEndpoints(writer, owner.client.listener)
    else if (isFlexible) writer.int8(0)
  }

  #denialOfId(permissions: ClientPermissions, buffer: Buffer): number {
    const id = buffer.toString('utf8', this.#idStart, this.#idEnd)
    const isAllowed = permissions.check('write', 'transactionalId', id)
    return isAllowed ? 0 : TRANSACTIONAL_ID_AUTHORIZATION_FAILED
  }

  #topic(permissions: ClientPermissions, reader: Reader): void {
    const isFlexible = this.#isFlexible
    const writer = this.#writer
    const { buffer } = reader
    const before = reader.position
    let topic: TopicPort | undefined
    let name: string | undefined
    if (this.#version >= TOPIC_IDS_SINCE) {
      const at = reader.take(UUID_BYTES)
      topic = this.#data.topicById(this.#ids.get(buffer, at, at + UUID_BYTES))
      name = topic?.name
    } else {
      const length = isFlexible ? reader.compactLength() : reader.stringLength()
      const at = reader.take(length)
      name = this.#names.get(buffer, at, at + length)
      topic = this.#data.topic(name)
    }
    this.#topicName = name
    if (this.#denial === 0 && name !== undefined && !permissions.check('write', 'topic', name)) {
      this.#denial = TOPIC_AUTHORIZATION_FAILED
    }
    writer.bytes(buffer, before, reader.position)
    const partitions = isFlexible ? reader.compactLength() : reader.int32()
    writer.length(partitions, isFlexible)
    for (let p = 0; p < partitions; p++) {
      const index = reader.int32()
      const length = isFlexible ? reader.compactLength() : reader.bytesLength()
      const start = length > 0 ? reader.take(length) : reader.position
      this.#partition(topic, index, buffer, length < 0 ? -1 : start, start + length)
      if (isFlexible) reader.skipTags()
    }
    if (isFlexible) {
      reader.skipTags()
      writer.int8(0)
    }
  }

  /** `start` is -1 if the records field is null. */
  #partition(
    topic: TopicPort | undefined,
    index: number,
    source: Buffer,
    start: number,
    end: number,
  ): void {
    this.#workBytes += BATCH_WORK_BYTES
    const producerId = producerOf(source, start, end)
    this.#ticket!.owner!.producerId = producerId
    const refusal = this.#errorOf(topic, index)
    if (refusal !== 0) {
      const name = this.#topicName
      if (producerId >= 0 && name !== undefined && name.length <= TOPIC_LENGTH_MAX) {
        this.#onRejected(firstBatchAt(name, index, source, start), refusal)
      }
      this.#writeError(topic, index, refusal, null)
      return
    }
    assert(topic !== undefined)
    if (start === -1) {
      this.#writeError(
        topic,
        index,
        INVALID_RECORD,
        'The request contains no records for this partition.',
      )
      return
    }
    const partition = topic.partitions[index]!
    this.#options.summary = this.#summaries?.get(start)
    if (isTransactionalBatch(source, start, end) && !this.#isOpen(partition, source, start)) {
      if (this.#idStart === -1) {
        const message = 'Transactional records require a transactional ID.'
        this.#writeError(topic, index, TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message)
      } else this.#verify(partition, index, source, start, end)
      return
    }
    const outcome = this.#outcome
    this.#append(partition, source, start, end, this.#options, this.#version)
    this.#workBytes += outcome.workBytes
    if (outcome.error !== 0) this.#writeError(topic, index, outcome.error, outcome)
    else this.#writeAppended(partition, index)
  }

  /** Appends a batch unless it may have overtaken an earlier one, and fills in `#outcome`. */
  #append(
    { topic, index, writes }: PartitionPort,
    source: Buffer,
    start: number,
    end: number,
    options: ProduceOptions,
    apiVersion: number,
  ): void {
    const outcome = this.#outcome
    const producerId = producerOf(source, start, end)
    if (producerId < 0 || writes.knowsSequence(producerId)) {
      writes.append(source, start, end, options, outcome)
      return
    }
    const batch = firstBatchAt(topic, index, source, start)
    const nowMs = this.#clock.monotonicMs()
    const leadingMs = nowMs - (writes.leadingSinceMs ?? Number.NEGATIVE_INFINITY)
    if (this.#firstBatches.mustRetry(batch, apiVersion, leadingMs, nowMs)) {
      rejectAppend(outcome, NOT_LEADER_OR_FOLLOWER)
    } else writes.append(source, start, end, options, outcome)
    this.#onRejected(batch, outcome.error)
  }

  #onRejected(batch: FirstBatch, error: number): void {
    if (isRetriableCode(error)) this.#firstBatches.onRejected(batch, this.#clock.monotonicMs())
  }

  /** Returns true if the partition is already known to be in the producer's transaction. */
  #isOpen(partition: PartitionPort, source: Buffer, start: number): boolean {
    const producerEpoch = producerEpochAt(source, start)
    return (
      this.#idStart !== -1 &&
      this.#transactional.isOpen(partition, producerIdAt(source, start), producerEpoch)
    )
  }

  /** Queues a batch, with its response slot, until the transaction coordinator has verified it. */
  #verify(
    partition: PartitionPort,
    index: number,
    source: Buffer,
    start: number,
    end: number,
  ): void {
    const ticket = this.#ticket!
    const slot = this.#writeSlot(index, NOWHERE)
    const options = { ...this.#options }
    const deadlineMs = this.#deadlineMs
    const records = Buffer.from(source.subarray(start, end))
    ticket.pending++
    this.#transactional.enqueue(partition, {
      claim: {
        transactionalId: source.toString('utf8', this.#idStart, this.#idEnd),
        producerId: producerIdAt(source, start),
        producerEpoch: producerEpochAt(source, start),
        topic: partition.topic,
        partition: partition.index,
        adds: this.#version >= ADDS_PARTITIONS_SINCE,
        knowsAbortable: this.#version >= KNOWS_ABORTABLE_SINCE,
      },
      baseSequence: baseSequenceAt(source, start),
      proceed: (refusal) => {
        if (refusal !== 0) {
          ticket.noteError(refusal, partition.topic)
          ticket.onAck(slot, refusal)
          return refusal
        }
        const outcome = this.#outcome
        options.nowMs = this.#clock.nowMs()
        this.#append(partition, records, 0, records.length, options, ticket.apiVersion)
        if (outcome.error !== 0) {
          ticket.noteError(outcome.error, partition.topic)
          ticket.onAck(slot, outcome.error)
          return outcome.error
        }
        ticket.onAppended(slot, outcome)
        const { lastOffset } = outcome
        if (options.acks === 1) partition.writes.awaitWrite(lastOffset, ticket, slot)
        else if (options.acks === -1 && !partition.writes.isReplicated(lastOffset)) {
          partition.writes.awaitReplication(lastOffset, deadlineMs, ticket, slot)
        } else ticket.onAck(slot, 0)
        return 0
      },
    })
  }

  /** Returns the error that rejects the partition before its records are examined, or 0. */
  #errorOf(topic: TopicPort | undefined, index: number): number {
    if (this.#denial !== 0) return this.#denial
    if (topic === undefined) {
      return this.#version >= TOPIC_IDS_SINCE ? UNKNOWN_TOPIC_ID : UNKNOWN_TOPIC_OR_PARTITION
    }
    if (index < 0 || index >= topic.partitionCount) return UNKNOWN_TOPIC_OR_PARTITION
    if (this.#requestError !== 0) return this.#requestError
    // Only coordinators may write to internal topics.
    if (topic.isInternal) return INVALID_TOPIC_EXCEPTION
    return topic.partitions[index] === undefined ? NOT_LEADER_OR_FOLLOWER : 0
  }

  #writeAppended(partition: PartitionPort, index: number): void {
    const outcome = this.#outcome
    const ticket = this.#ticket!
    const slot = this.#writeSlot(index, outcome)
    const { acks } = this.#options
    if (acks === 1) {
      ticket.pending++
      partition.writes.awaitWrite(outcome.lastOffset, ticket, slot)
    } else if (acks === -1 && !partition.writes.isReplicated(outcome.lastOffset)) {
      ticket.pending++
      partition.writes.awaitReplication(outcome.lastOffset, this.#deadlineMs, ticket, slot)
    }
  }

  /** Writes a successful result. Returns the offset of its error code, for later patching. */
  #writeSlot(index: number, outcome: AppendOutcome): number {
    const writer = this.#writer
    writer.int32(index)
    const slot = writer.offset
    writer.int16(0)
    writer.int64(outcome.firstOffset)
    writer.int64(outcome.logAppendTimeMs)
    if (this.#version >= LOG_START_SINCE) writer.int64(outcome.logStartOffset)
    if (this.#version >= FLEXIBLE_SINCE) {
      writer.int8(1) // no record errors
      writer.int8(0) // no message
      writer.int8(0) // no tagged fields
    } else if (this.#version >= RECORD_ERRORS_SINCE) {
      writer.int32(0)
      writer.int16(-1)
    }
    return slot
  }

  #writeError(
    topic: TopicPort | undefined,
    index: number,
    error: number,
    reason: AppendOutcome | string | null,
  ): void {
    this.#ticket!.noteError(error, this.#topicName)
    const version = this.#version
    const isFlexible = this.#isFlexible
    const writer = this.#writer
    const outcome = reason instanceof AppendOutcome ? reason : undefined
    writer.int32(index)
    writer.int16(error)
    writer.int64(-1)
    writer.int64(-1)
    if (version >= LOG_START_SINCE) writer.int64(outcome?.logStartOffset ?? -1)
    if (version >= RECORD_ERRORS_SINCE) {
      const count = outcome?.recordErrors.length ?? 0
      writer.length(count, isFlexible)
      for (let i = 0; i < count; i++) {
        const { batchIndex, message } = outcome!.recordErrors[i]!
        writer.int32(batchIndex)
        writer.nullableString(shorten(message), isFlexible)
        if (isFlexible) writer.int8(0)
      }
      const message = typeof reason === 'string' ? reason : outcome?.message
      writer.nullableString(shorten(message), isFlexible)
    }
    if (!isFlexible) return
    const isHinted =
      version >= LEADER_HINTS_SINCE &&
      error === NOT_LEADER_OR_FOLLOWER &&
      topic !== undefined &&
      this.#hints.add(topic, index)
    writer.int8(isHinted ? 1 : 0)
    if (isHinted) this.#hints.writeLeader(writer, 0)
  }
}

/** Returns the producer ID of a batch that has not been validated yet, or -1. */
function producerOf(source: Buffer, start: number, end: number): number {
  return start >= 0 && end - start >= RECORDS_AT ? producerIdAt(source, start) : -1
}

function firstBatchAt(topic: string, index: number, source: Buffer, start: number): FirstBatch {
  return {
    log: `${topic}-${index}`,
    producerId: producerIdAt(source, start),
    producerEpoch: producerEpochAt(source, start),
    baseSequence: baseSequenceAt(source, start),
  }
}

function shorten(message: string | null | undefined): string | null | undefined {
  return message?.slice(0, ERROR_MESSAGE_CHARACTERS_MAX)
}

/** Returns the string's length, or -1 if it is null. */
function skipNullableText(reader: Reader, isFlexible: boolean): number {
  const length = isFlexible ? reader.compactLength() : reader.stringLength()
  if (length !== -1) reader.skipText(length)
  return length
}

function readCount(reader: Reader, isFlexible: boolean, elementBytesMin: number): number {
  const declared = isFlexible ? reader.compactLength() : reader.int32()
  return reader.count(declared, elementBytesMin)
}
