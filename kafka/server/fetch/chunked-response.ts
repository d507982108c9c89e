/**
 * Streams a large Fetch response in parts. Each part is read once the socket has accepted the
 * previous one, so it is verified and sent while in the CPU cache, and the next reuses its memory.
 * Kafka's wire format puts each length before its data, so all lengths must be known before any
 * record is read. They come from each partition's index, in whole batches.
 *
 * Invariants: every batch is verified before any of it is sent, and if one cannot be served, the
 * connection is closed. Memory for the unread remainder is counted as used.
 */
import { assert } from '../../../base/assert.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { writeInt32 } from '../../../base/wire/batch/batch-layout.ts'
import type { PartitionPort } from '../../broker.ts'
import type { ConnectionBufferPool } from '../memory.ts'
import { Chunk } from '../response-writer.ts'
import type { ResponseChunk, Ticket, TicketOwner } from '../ticket.ts'
import type { ColdRead, ColdReads, RecordRange } from './cold-reads.ts'
import { countRecords, reportUnreadable } from './fetch-response.ts'
import { readStartOf, type SharedReads } from './shared-reads.ts'

/** Smaller responses are built in one piece. */
export const PARTED_FROM_BYTES = 256 * 1024
/** Each part costs one write and one event loop iteration. */
const PART_BYTES_MAX = 512 * 1024
const PART_BYTES_MIN = 128 * 1024
/** A part that the network threads take costs several wake-ups, so it is larger. */
const THREAD_PART_BYTES_MAX = 1024 * 1024
/** Several parts let the client receive one while the next is read. */
const PARTS_MIN = 3
/** Concurrent disk reads per response, which keep the disk busy while earlier parts are sent. */
const COLD_PARTS_AHEAD = 3
/** After this wait for a slow client, read the rest before retention or compaction removes it. */
const WAIT_LIMIT_MS = 1000

/** One partition's records and their position in the response. */
export interface PartedRecords extends RecordRange {
  /** The client's size limit, used to size the read-ahead for its next fetch. */
  readonly wantedBytes: number
  /** A read-ahead that started before the request arrived. */
  readonly ahead: ColdRead | undefined
  /** Offset in the response as encoded without records. */
  readonly at: number
}

export interface PartedOptions {
  readonly clock: Clock
  readonly pool: ConnectionBufferPool
  readonly coldReads: ColdReads
  readonly sharedReads: SharedReads
  readonly owner: TicketOwner
  /** Holds the response as encoded without records. */
  readonly ticket: Ticket
  readonly records: readonly PartedRecords[]
  onUnreadable(partition: PartitionPort): void
  /** The final callback. `isWhole` is false if the response was not completed. */
  onEnd(isWhole: boolean): void
}

/** Whole batches of one partition within a part. */
interface Slice {
  readonly records: PartedRecords
  readonly sizeBytes: number
  readonly at: number
}

interface Part {
  readonly pieces: readonly ResponseChunk[]
  /** A read on the thread pool, whose records follow `pieces`. */
  readonly cold: { readonly read: ColdRead; readonly records: PartedRecords } | undefined
}

export class ChunkedResponse {
  readonly sizeBytes: number
  readonly #options: PartedOptions
  readonly #partBytes: number
  /** The response as encoded without records. */
  readonly #fields: Buffer
  /** Parts not yet passed to the ticket. */
  readonly #parts: Part[] = []
  /**
   * These three fields locate the start of the next part: the index in `records`, the byte position
   * within that entry, and the byte position in `#fields`.
   */
  #index = 0
  #doneBytes = 0
  #fieldsAt = 0
  /** Bytes not yet assigned to a part. */
  #leftBytes: number
  /** Disk reads that have been sent. The client is likely to fetch the records after them next. */
  readonly #continued: NonNullable<Part['cold']>[] = []
  #waitTimer: Timer | undefined
  #waitsForClient = true
  #isScheduled = false
  #hasFailed = false
  #isOver = false

  constructor(options: PartedOptions) {
    const { ticket, records, pool } = options
    this.#options = options
    this.#fields = ticket.chunk!.buffer.subarray(ticket.start, ticket.end)
    this.sizeBytes = records.reduce((sum, one) => sum + one.sizeBytes, this.#fields.length)
    const share = Math.max(PART_BYTES_MIN, Math.ceil(this.sizeBytes / PARTS_MIN))
    this.#partBytes = Math.min(share, PART_BYTES_MAX)
    this.#leftBytes = this.sizeBytes
    writeInt32(this.#fields, 0, this.sizeBytes - 4)
    pool.memory.take(this.sizeBytes)
  }

  /** Starts reading the first part. Returns false, and releases everything, if that fails. */
  prepare(): boolean {
    this.#parts.push(this.#nextPart())
    this.#readOn()
    if (this.#hasFailed) this.#release()
    return !this.#hasFailed
  }

  /** Sends the parts that are ready. Called after each read and when the client disconnects. */
  proceed(): void {
    if (this.#isOver) return
    const { ticket, clock } = this.#options
    if (!ticket.isAbandoned) this.#handOn()
    if (this.#hasFailed || ticket.isAbandoned) this.#end(false)
    else if (this.#leftBytes === 0 && this.#parts.length === 0) this.#end(true)
    else if (this.#mayRead) this.#schedule()
    else if (this.#parts.length === 0) {
      this.#waitTimer ??= clock.after(WAIT_LIMIT_MS, () => {
        this.#waitsForClient = false
        this.proceed()
      })
    }
  }

  #handOn(): void {
    const { ticket, owner, sharedReads } = this.#options
    const before = ticket.parts.length
    while (this.#parts.length > 0 && !this.#hasFailed) {
      const { cold } = this.#parts[0]!
      if (cold?.read.state === 'failed') this.#fail(cold.records.partition)
      if (cold !== undefined && cold.read.state !== 'read') break
      ticket.parts.push(...this.#parts.shift()!.pieces)
      if (cold === undefined) continue
      const { partition, plan } = cold.records
      const { chunk, place, range } = cold.read
      const piece = { chunk, start: 0, end: range.sizeBytes }
      ticket.parts.push(piece)
      count(partition, piece)
      sharedReads.note(partition, place, piece, owner.client)
      if (plan.isCold) this.#continued.push(cold)
    }
    if (ticket.parts.length > before) owner.send()
  }

  /** Called when the socket is no longer congested. */
  onWritable(): void {
    if (this.#mayRead) this.#schedule()
  }

  get #mayRead(): boolean {
    const { ticket, owner } = this.#options
    if (this.#isOver || this.#hasFailed || this.#leftBytes === 0 || ticket.isAbandoned) return false
    // Cached records are read only when they can be sent immediately.
    const { records: all, coldReads } = this.#options
    const isCold = this.#isAtCold || this.#index === all.length
    // The position of a further slice is known only once the previous one has been read.
    const isAhead =
      isCold || (this.#doneBytes === 0 && coldReads.isShared(all[this.#index]!.sizeBytes))
    if (this.#parts.length >= (isAhead ? COLD_PARTS_AHEAD : 1)) return false
    return !this.#waitsForClient || (ticket.parts.length === 0 && !owner.isCongested)
  }

  get #isAtCold(): boolean {
    const records = this.#options.records[this.#index]
    return records !== undefined && (records.plan.isCold || records.ahead !== undefined)
  }

  /** Yields to the event loop between parts. */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#options.clock.soon(() => {
      this.#isScheduled = false
      this.#readOn()
      this.proceed()
    })
  }

  #readOn(): void {
    while (this.#mayRead) this.#parts.push(this.#nextPart())
  }

  #nextPart(): Part {
    return this.#sharedPart() ?? this.#asyncPart() ?? this.#warmPart()
  }

  /** Builds a part from records just read for another client, or returns undefined. */
  #sharedPart(): Part | undefined {
    const { records: all, sharedReads } = this.#options
    const pieces: ResponseChunk[] = []
    const untilBytes = this.#leftBytes - PART_BYTES_MAX
    while (this.#index < all.length && this.#leftBytes > untilBytes) {
      const records = all[this.#index]!
      if (records.ahead !== undefined) break
      const { partition, plan, sizeBytes } = records
      const piece = sharedReads.take(partition, plan, sizeBytes - this.#doneBytes)
      if (piece === undefined) break
      pieces.push(...this.#fieldsUpTo(records.at), piece)
      count(partition, piece)
      this.#spend(piece.end - piece.start)
      this.#moveOn(records, piece.end - piece.start)
    }
    if (this.#index === all.length) pieces.push(...this.#fieldsUpTo(this.#fields.length))
    return pieces.length === 0 ? undefined : { pieces, cold: undefined }
  }

  /**
   * Reads records of one partition on the thread pool, or returns undefined if the event loop
   * should read them. Cold records are read as one part, because the batch boundary at which a
   * shorter read would end is not known in advance.
   */
  #asyncPart(): Part | undefined {
    const { records: all, coldReads } = this.#options
    const records = all[this.#index]
    if (records === undefined) return undefined
    let sizeBytes = records.sizeBytes - this.#doneBytes
    if (!this.#isAtCold) {
      // A stalled client would keep the few shared blocks from the others.
      if (!this.#waitsForClient) return undefined
      if (!coldReads.isShared(Math.min(sizeBytes, THREAD_PART_BYTES_MAX))) return undefined
      sizeBytes = this.#sliceBytes(records, THREAD_PART_BYTES_MAX, true)
      if (!coldReads.isShared(sizeBytes)) return undefined
    }
    const pieces = this.#fieldsUpTo(records.at)
    this.#spend(sizeBytes)
    this.#moveOn(records, sizeBytes)
    const read = records.ahead ?? coldReads.read({ ...records, sizeBytes })
    read.onDone = () => this.proceed()
    return { pieces, cold: { read, records } }
  }

  /** Returns the unsent non-record bytes before `at`, as zero or one pieces. */
  #fieldsUpTo(at: number): ResponseChunk[] {
    if (at === this.#fieldsAt) return []
    const { chunk, start } = this.#options.ticket
    const piece = { chunk: chunk!, start: start + this.#fieldsAt, end: start + at }
    piece.chunk.uses++
    this.#spend(at - this.#fieldsAt)
    this.#fieldsAt = at
    return [piece]
  }

  #moveOn(records: PartedRecords, bytes: number): void {
    this.#doneBytes += bytes
    if (this.#doneBytes < records.sizeBytes) return
    this.#doneBytes = 0
    this.#index++
  }

  /** Builds a part from as many cached records as fit, with the other fields between them. */
  #warmPart(): Part {
    const { records: all, pool } = this.#options
    const fields = this.#fields
    const slices: Slice[] = []
    const firstFieldsAt = this.#fieldsAt
    let sizeBytes = 0
    while (this.#index < all.length && !this.#isAtCold) {
      const records = all[this.#index]!
      const at = sizeBytes + records.at - this.#fieldsAt
      const bytes = this.#sliceBytes(records, this.#partBytes - at, slices.length === 0)
      if (bytes === 0) break
      slices.push({ records, sizeBytes: bytes, at })
      sizeBytes = at + bytes
      this.#fieldsAt = records.at
      this.#moveOn(records, bytes)
      if (this.#doneBytes > 0) break
    }
    const lastBytes = this.#index === all.length ? fields.length - this.#fieldsAt : 0
    sizeBytes += lastBytes
    this.#spend(sizeBytes)
    const chunk = new Chunk(pool.lend(sizeBytes), pool)
    let from = firstFieldsAt
    for (const { records, at } of slices) {
      fields.copy(chunk.buffer, at - (records.at - from), from, records.at)
      from = records.at
    }
    fields.copy(chunk.buffer, sizeBytes - lastBytes, from, from + lastBytes)
    for (const slice of slices) if (!this.#hasFailed) this.#read(slice, chunk)
    return { pieces: [{ chunk, start: 0, end: sizeBytes }], cold: undefined }
  }

  #spend(sizeBytes: number): void {
    assert(
      sizeBytes > 0 && sizeBytes <= this.#leftBytes,
      'the size of a part is within the announced size',
    )
    this.#leftBytes -= sizeBytes
    this.#options.pool.memory.release(sizeBytes)
  }

  /** The first slice of a part is never empty, even if its batch exceeds the part size. */
  #sliceBytes(records: PartedRecords, roomBytes: number, isFirst: boolean): number {
    const { partition, plan, limitOffset, sizeBytes } = records
    const leftBytes = sizeBytes - this.#doneBytes
    if (leftBytes <= roomBytes) return leftBytes
    if (!isFirst && roomBytes < PART_BYTES_MIN) return 0
    for (let limit = Math.max(roomBytes, PART_BYTES_MIN); limit < leftBytes; limit *= 2) {
      const bytes = partition.reads.wholeBytes(plan, limitOffset, limit)
      if (bytes > 0) return bytes
      if (!isFirst) return 0
    }
    return leftBytes
  }

  #read({ records, sizeBytes, at }: Slice, chunk: Chunk): void {
    const { partition, plan, limitOffset } = records
    const { buffer } = chunk
    const place = readStartOf(plan)
    let done = 0
    try {
      // `copy` returns the bytes before any corrupt data, and throws on the following call.
      while (done < sizeBytes) {
        const copied = partition.reads.copy(plan, limitOffset, buffer, at + done, sizeBytes - done)
        if (copied === 0) break
        done += copied
      }
    } catch (error) {
      reportUnreadable(partition, error)
    }
    if (done < sizeBytes) {
      this.#fail(partition)
      return
    }
    const piece = { chunk, start: at, end: at + sizeBytes }
    count(partition, piece)
    this.#options.sharedReads.note(partition, place, piece, this.#options.owner.client)
  }

  #fail(partition: PartitionPort): void {
    this.#hasFailed = true
    this.#options.onUnreadable(partition)
  }

  #end(isWhole: boolean): void {
    const { coldReads, sharedReads } = this.#options
    this.#release()
    this.#options.onEnd(isWhole)
    if (!isWhole) return
    for (const { read, records } of this.#continued) {
      // Skip read-ahead on shared partitions, where each consumer would duplicate it.
      if (!sharedReads.isShared(records.partition)) coldReads.readAhead(read, records.wantedBytes)
    }
  }

  #release(): void {
    const { pool, records } = this.#options
    this.#isOver = true
    this.#waitTimer?.cancel()
    pool.memory.release(this.#leftBytes)
    for (const { pieces, cold } of this.#parts.splice(0)) {
      for (const { chunk } of pieces) chunk.release()
      cold?.read.giveUp()
    }
    for (const { ahead } of records.slice(this.#index)) ahead?.giveUp()
  }
}

function count(partition: PartitionPort, { chunk, start, end }: ResponseChunk): void {
  partition.traffic.recordsOut += countRecords(chunk.buffer, start, end)
  partition.traffic.bytesOut += end - start
}
