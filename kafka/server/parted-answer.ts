/**
 * A large answer that leaves in parts: each is read when the socket has taken the one before, so it
 * is checked and sent while it is in the processor's cache, and the next uses the same memory. All
 * sizes are in front of what they are of, so they are known before anything is read: each partition
 * gives what its index says are whole batches.
 *
 * Invariants: every batch is checked before a byte of it leaves; when one can't be served, the
 * connection ends. Memory for all that is not read yet is counted as used.
 */
import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { writeInt32 } from '../../log/format.ts'
import type { PartitionPort } from '../broker.ts'
import { Chunk } from './answer-writer.ts'
import type { ColdRead, ColdReads, RecordRange } from './cold-reads.ts'
import { countRecords, reportUnreadable } from './fetch-answer.ts'
import type { BufferPool } from './memory.ts'
import { placeOf, type SharedReads } from './shared-reads.ts'
import type { AnswerPart, Ticket } from './ticket.ts'

/** Smaller answers are made at once. */
export const PARTED_FROM_BYTES = 256 * 1024
/** Each part costs a write, and a turn of the loop. */
const PART_BYTES_MAX = 512 * 1024
const PART_BYTES_MIN = 128 * 1024
/** The client receives one while the next is read. */
const PARTS_MIN = 3
/** Of one answer, under way at once: the device works while earlier records are checked and sent. */
const COLD_PARTS_AHEAD = 3
/** Then the rest is read without waiting for the client: retention or compaction may take it. */
const PATIENCE_MS = 1000

/** Records of one partition, and where they go. */
export interface PartedRecords extends RecordRange {
  /** What the client would have taken, and is likely to ask for again. */
  readonly wantedBytes: number
  /** Begun before the request came. */
  readonly ahead: ColdRead | undefined
  /** In the answer without records. */
  readonly at: number
}

export interface PartedOwner {
  /** The client has not taken what it was sent; `ticket.onRoom` is called when it has. */
  readonly isCongested: boolean
  /** There is another one in `ticket.parts`. */
  onPart(): void
}

export interface PartedOptions {
  readonly clock: Clock
  readonly pool: BufferPool
  readonly coldReads: ColdReads
  readonly sharedReads: SharedReads
  readonly owner: PartedOwner
  /** Has the answer without its records. */
  readonly ticket: Ticket
  readonly records: readonly PartedRecords[]
  onUnreadable(partition: PartitionPort): void
  /** The last call. */
  onEnd(isWhole: boolean): void
}

/** Whole batches of one partition in a part. */
interface Slice {
  readonly records: PartedRecords
  readonly sizeBytes: number
  readonly at: number
}

interface Part {
  readonly pieces: readonly AnswerPart[]
  /** Records that follow the pieces, once they are read. */
  readonly cold: { readonly read: ColdRead; readonly records: PartedRecords } | undefined
}

export class PartedAnswer {
  readonly sizeBytes: number
  readonly #options: PartedOptions
  readonly #partBytes: number
  /** The answer without its records. */
  readonly #fields: Buffer
  /** Not handed to the ticket yet. */
  readonly #parts: Part[] = []
  /** Where the next part begins: in which records, how far in them, and among the other fields. */
  #index = 0
  #doneBytes = 0
  #fieldsAt = 0
  /** In no part yet. */
  #leftBytes: number
  /** Have left, and the client is likely to ask for what follows. */
  readonly #continued: NonNullable<Part['cold']>[] = []
  #patience: Timer | undefined
  #waitsForClient = true
  #isScheduled = false
  #isTorn = false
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

  /** Reads the first part, or begins to. False: it can't be had, and this answer is over. */
  prepare(): boolean {
    this.#parts.push(this.#nextPart())
    this.#readOn()
    if (this.#isTorn) this.#release()
    return !this.#isTorn
  }

  /** Hands on what is read. Again whenever more is, and when the client has gone. */
  proceed(): void {
    if (this.#isOver) return
    const { ticket, clock } = this.#options
    if (!ticket.isAbandoned) this.#handOn()
    if (this.#isTorn || ticket.isAbandoned) this.#end(false)
    else if (this.#leftBytes === 0 && this.#parts.length === 0) this.#end(true)
    else if (this.#mayRead) this.#schedule()
    else if (this.#parts.length === 0) {
      this.#patience ??= clock.after(PATIENCE_MS, () => {
        this.#waitsForClient = false
        this.proceed()
      })
    }
  }

  #handOn(): void {
    const { ticket, owner, sharedReads } = this.#options
    const before = ticket.parts.length
    while (this.#parts.length > 0 && !this.#isTorn) {
      const { cold } = this.#parts[0]!
      if (cold?.read.state === 'failed') this.#tear(cold.records.partition)
      if (cold !== undefined && cold.read.state !== 'read') break
      ticket.parts.push(...this.#parts.shift()!.pieces)
      if (cold === undefined) continue
      const { partition, plan } = cold.records
      const { chunk, place, range } = cold.read
      const piece = { chunk, start: 0, end: range.sizeBytes }
      ticket.parts.push(piece)
      count(partition, piece)
      sharedReads.note(partition, place, piece, owner)
      if (plan.isCold) this.#continued.push(cold)
    }
    if (ticket.parts.length > before) owner.onPart()
  }

  /** The client has taken what it was sent. */
  onRoom(): void {
    if (this.#mayRead) this.#schedule()
  }

  get #mayRead(): boolean {
    const { ticket, owner } = this.#options
    if (this.#isOver || this.#isTorn || this.#leftBytes === 0 || ticket.isAbandoned) return false
    // What is not cold is read when it can leave at once.
    const isCold = this.#isAtCold || this.#index === this.#options.records.length
    if (this.#parts.length >= (isCold ? COLD_PARTS_AHEAD : 1)) return false
    return !this.#waitsForClient || (ticket.parts.length === 0 && !owner.isCongested)
  }

  get #isAtCold(): boolean {
    const records = this.#options.records[this.#index]
    return records !== undefined && (records.plan.isCold || records.ahead !== undefined)
  }

  /** Others have a turn of the loop between two parts. */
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
    return this.#sharedPart() ?? (this.#isAtCold ? this.#coldPart() : this.#warmPart())
  }

  /** What was just read for another client; undefined when the next records were not. */
  #sharedPart(): Part | undefined {
    const { records: all, sharedReads } = this.#options
    const pieces: AnswerPart[] = []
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

  /** The rest of one partition's records: where a read ends is not known before it has. */
  #coldPart(): Part {
    const { records: all, coldReads } = this.#options
    const records = all[this.#index]!
    const pieces = this.#fieldsUpTo(records.at)
    const sizeBytes = records.sizeBytes - this.#doneBytes
    this.#spend(sizeBytes)
    this.#moveOn(records, sizeBytes)
    const read = records.ahead ?? coldReads.read({ ...records, sizeBytes })
    read.onDone = () => this.proceed()
    return { pieces, cold: { read, records } }
  }

  /** None or one. */
  #fieldsUpTo(at: number): AnswerPart[] {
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

  /** As many records as fit, with the other fields between them. */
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
    for (const slice of slices) if (!this.#isTorn) this.#read(slice, chunk)
    return { pieces: [{ chunk, start: 0, end: sizeBytes }], cold: undefined }
  }

  #spend(sizeBytes: number): void {
    assert(sizeBytes > 0 && sizeBytes <= this.#leftBytes, 'parts are what was promised')
    this.#leftBytes -= sizeBytes
    this.#options.pool.memory.release(sizeBytes)
  }

  /** The first slice of a part is never empty, however large its batch is. */
  #sliceBytes(records: PartedRecords, roomBytes: number, isFirst: boolean): number {
    const { partition, plan, limitOffset, sizeBytes } = records
    const leftBytes = sizeBytes - this.#doneBytes
    if (leftBytes <= roomBytes) return leftBytes
    if (!isFirst && roomBytes < PART_BYTES_MIN) return 0
    for (let limit = Math.max(roomBytes, PART_BYTES_MIN); limit < leftBytes; limit *= 2) {
      const bytes = partition.wholeBytes(plan, limitOffset, limit)
      if (bytes > 0) return bytes
      if (!isFirst) return 0
    }
    return leftBytes
  }

  #read({ records, sizeBytes, at }: Slice, chunk: Chunk): void {
    const { partition, plan, limitOffset } = records
    const { buffer } = chunk
    const place = placeOf(plan)
    let done = 0
    try {
      // A copy ends before damage; the next one throws.
      while (done < sizeBytes) {
        const copied = partition.copy(plan, limitOffset, buffer, at + done, sizeBytes - done)
        if (copied === 0) break
        done += copied
      }
    } catch (error) {
      reportUnreadable(partition, error)
    }
    if (done < sizeBytes) {
      this.#tear(partition)
      return
    }
    const piece = { chunk, start: at, end: at + sizeBytes }
    count(partition, piece)
    this.#options.sharedReads.note(partition, place, piece, this.#options.owner)
  }

  #tear(partition: PartitionPort): void {
    this.#isTorn = true
    this.#options.onUnreadable(partition)
  }

  #end(isWhole: boolean): void {
    const { coldReads, sharedReads } = this.#options
    this.#release()
    this.#options.onEnd(isWhole)
    if (!isWhole) return
    for (const { read, records } of this.#continued) {
      // Each of several readers would read it ahead for itself.
      if (!sharedReads.isShared(records.partition)) coldReads.readAhead(read, records.wantedBytes)
    }
  }

  #release(): void {
    const { pool, records } = this.#options
    this.#isOver = true
    this.#patience?.cancel()
    pool.memory.release(this.#leftBytes)
    for (const { pieces, cold } of this.#parts.splice(0)) {
      for (const { chunk } of pieces) chunk.release()
      cold?.read.giveUp()
    }
    for (const { ahead } of records.slice(this.#index)) ahead?.giveUp()
  }
}

function count(partition: PartitionPort, { chunk, start, end }: AnswerPart): void {
  partition.recordsOut += countRecords(chunk.buffer, start, end)
  partition.bytesOut += end - start
}
