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
import type { Ticket } from './ticket.ts'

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
  readonly chunk: Chunk
  readonly sizeBytes: number
  /** Records that follow `chunk` in one of their own. */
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
    const { ticket, owner } = this.#options
    const before = ticket.parts.length
    while (this.#parts.length > 0 && !this.#isTorn) {
      const { cold } = this.#parts[0]!
      if (cold?.read.state === 'failed') this.#tear(cold.records.partition)
      if (cold !== undefined && cold.read.state !== 'read') break
      ticket.parts.push(this.#parts.shift()!)
      if (cold === undefined) continue
      const { partition, sizeBytes, plan } = cold.records
      ticket.parts.push({ chunk: cold.read.chunk, sizeBytes })
      count(partition, cold.read.chunk.buffer, 0, sizeBytes)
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
    return this.#isAtCold ? this.#coldPart() : this.#warmPart()
  }

  /** All records of one partition: where a read ends is not known before it has. */
  #coldPart(): Part {
    const { records: all, coldReads } = this.#options
    const records = all[this.#index++]!
    const sizeBytes = records.at - this.#fieldsAt
    const chunk = this.#lend(sizeBytes)
    this.#fields.copy(chunk.buffer, 0, this.#fieldsAt, records.at)
    this.#fieldsAt = records.at
    this.#spend(records.sizeBytes)
    const read = records.ahead ?? coldReads.read(records)
    read.onDone = () => this.proceed()
    return { chunk, sizeBytes, cold: { read, records } }
  }

  /** As many records as fit, with the other fields between them. */
  #warmPart(): Part {
    const { records: all } = this.#options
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
      this.#doneBytes += bytes
      if (this.#doneBytes < records.sizeBytes) break
      this.#doneBytes = 0
      this.#index++
    }
    const lastBytes = this.#index === all.length ? fields.length - this.#fieldsAt : 0
    sizeBytes += lastBytes
    const chunk = this.#lend(sizeBytes)
    let from = firstFieldsAt
    for (const { records, at } of slices) {
      fields.copy(chunk.buffer, at - (records.at - from), from, records.at)
      from = records.at
    }
    fields.copy(chunk.buffer, sizeBytes - lastBytes, from, from + lastBytes)
    for (const slice of slices) if (!this.#isTorn) this.#read(slice, chunk.buffer)
    return { chunk, sizeBytes, cold: undefined }
  }

  #lend(sizeBytes: number): Chunk {
    const { pool } = this.#options
    this.#spend(sizeBytes)
    return new Chunk(pool.lend(sizeBytes), pool)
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

  #read({ records, sizeBytes, at }: Slice, buffer: Buffer): void {
    const { partition, plan, limitOffset } = records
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
    if (done === sizeBytes) count(partition, buffer, at, sizeBytes)
    else this.#tear(partition)
  }

  #tear(partition: PartitionPort): void {
    this.#isTorn = true
    this.#options.onUnreadable(partition)
  }

  #end(isWhole: boolean): void {
    const { coldReads } = this.#options
    this.#release()
    this.#options.onEnd(isWhole)
    if (!isWhole) return
    for (const { read, records } of this.#continued) coldReads.readAhead(read, records.wantedBytes)
  }

  #release(): void {
    const { pool, records } = this.#options
    this.#isOver = true
    this.#patience?.cancel()
    pool.memory.release(this.#leftBytes)
    for (const { chunk, cold } of this.#parts.splice(0)) {
      chunk.release()
      cold?.read.giveUp()
    }
    for (const { ahead } of records.slice(this.#index)) ahead?.giveUp()
  }
}

function count(partition: PartitionPort, buffer: Buffer, at: number, sizeBytes: number): void {
  partition.recordsOut += countRecords(buffer, at, at + sizeBytes)
  partition.bytesOut += sizeBytes
}
