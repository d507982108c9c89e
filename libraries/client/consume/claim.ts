/**
 * A partition that a consumer reads: its fetched records, and the work in progress on them.
 *
 * Invariant: `position` never passes a record that has not been finished, except through `moveTo`.
 */
import { BatchReader, type FetchedBatches } from '../fetched-batches.ts'
import type { FinishedOffsets, OffsetRange } from './finished-offsets.ts'

/** Stands for records that have been read and are not finished. Tickets form a list by offset. */
export interface Ticket {
  offset: number
  readonly serial: number
  previous: Ticket | undefined
  next: Ticket | undefined
}

interface Chunk {
  readonly batches: FetchedBatches
  readonly reader: BatchReader
  /** A second reader for `recurs`. It only moves forward, so each record is examined once. */
  ahead?: BatchReader
  readonly sizeBytes: number
}

/**
 * A 'draining' claim reads no more records, but starts those that precede one that has started, so
 * that it leaves no gap. A 'halted' one starts none. A 'dropped' one commits nothing.
 */
type State = 'open' | 'draining' | 'halted' | 'dropped'

const CHUNK_OBJECT_BYTES = 512
/** Batches that would keep a response of this many times their size alive are copied out of it. */
const PINNED_MAX = 4
/** The number of records after a run of one key that `recurs` examines. */
const RECURRENCE_RECORDS = 8

export class Claim {
  readonly topic: string
  readonly partition: number
  state: State = 'open'
  isPaused = false
  /** False before the program knows of the partition, and while the member's lease has expired. */
  isActive = false
  /** Increases whenever the claim moves, which makes earlier fetches and tickets obsolete. */
  serial = 0
  /** The next offset to fetch, or undefined while the place to start is being looked up. */
  fetchOffset: number | undefined
  /** The leader epoch of the record before `fetchOffset`, or -1. */
  epoch = -1
  /** Records below this offset are skipped. It may lie beyond the end of the log. */
  fromOffset = 0
  /** Records from this offset on are not read. */
  untilOffset = Number.POSITIVE_INFINITY
  /** The log start offset, if that has passed `fetchOffset`. Nothing more is then fetched. */
  gapEnd: number | undefined
  /** The offset that stood for the start of the log or for a date, if the claim began there. */
  firstOffset: number | undefined
  committedOffset: number | undefined
  /** The metadata of that commit, if it lists finished records. */
  committedList: string | undefined
  /** A transaction may have committed this offset, so a lower one must not be committed. */
  floorOffset = 0
  /** The size of the fetched batches that have unfinished records. */
  sizeBytes = 0
  /** The number of tickets that have started and not ended. */
  running = 0
  /** Called when `sizeBytes` has shrunk. */
  readonly #onRoom: (claim: Claim, freedBytes: number) => void
  #unread: Chunk[] = []
  #read: Chunk[] = []
  #readTo = 0
  #first: Ticket | undefined
  #last: Ticket | undefined
  #lastStarted = -1
  /** The records that an earlier owner has finished, and the first range that is still ahead. */
  #inherited: readonly OffsetRange[] = []
  #inheritedAt = 0
  /** The highest leader epoch among the records that have been read or inherited. */
  #readEpoch = -1
  /** The part of `running` that began before the last move. */
  #obsolete = 0
  #onDrained: (() => void)[] = []

  constructor(
    topic: string,
    partition: number,
    onRoom: (claim: Claim, freedBytes: number) => void,
  ) {
    this.topic = topic
    this.partition = partition
    this.#onRoom = onRoom
  }

  /** The offset of the first unfinished record. */
  get position(): number | undefined {
    return this.#first?.offset ?? (this.#unread.length > 0 ? this.#readTo : this.fetchOffset)
  }

  /** The last offset that has started, if the first unfinished record precedes it. */
  get overtakenTo(): number | undefined {
    return (this.#first?.offset ?? Infinity) < this.#lastStarted ? this.#lastStarted : undefined
  }

  /** The finished records past `position`, if there are any. */
  get finished(): FinishedOffsets | undefined {
    const ranges: OffsetRange[] = []
    const add = (from: number, to: number) => from < to && ranges.push([from, to])
    const startedTo = this.#lastStarted + 1
    // Batches run in order, so a ticket that has been overtaken covers a single record.
    for (let one = this.#first; one !== undefined && one.offset < startedTo; one = one.next) {
      add(one.offset + 1, Math.min(one.next?.offset ?? startedTo, startedTo))
    }
    for (const [from, to] of this.#inherited) add(Math.max(from, startedTo, this.position!), to)
    return ranges.length === 0 ? undefined : { ranges, epoch: this.#readEpoch }
  }

  get isEmpty(): boolean {
    return this.#first === undefined && this.#unread.length === 0
  }

  get isAtEnd(): boolean {
    return (this.position ?? -1) >= this.untilOffset
  }

  get needsFetching(): boolean {
    const { state, isPaused, fetchOffset = Infinity } = this
    return state === 'open' && !isPaused && fetchOffset < this.untilOffset && !this.gapEnd
  }

  get canRead(): boolean {
    return this.#unread.length > 0 && this.state === 'open' && this.mayRun && this.#obsolete === 0
  }

  get mayRun(): boolean {
    return this.isActive && !this.isPaused
  }

  setActive(isActive: boolean): void {
    this.isActive = isActive
    this.#checkDrained()
  }

  /** Forgets all unfinished records. Without an offset, the claim waits for another move. */
  moveTo(offset: number | undefined, epoch = -1, finished?: FinishedOffsets): void {
    this.serial++
    this.fetchOffset = offset
    this.epoch = epoch
    this.gapEnd = this.firstOffset = undefined
    this.floorOffset = this.sizeBytes = 0
    this.#unread = []
    this.#read = []
    this.#first = this.#last = undefined
    this.#lastStarted = -1
    this.#obsolete = this.running
    this.#inherited = finished?.ranges ?? []
    this.#inheritedAt = 0
    this.#readEpoch = finished?.epoch ?? -1
    this.#checkDrained()
  }

  add(fetched: FetchedBatches): void {
    const { source, start, end } = fetched
    const isSliver = (end - start) * PINNED_MAX < source.buffer.byteLength
    const copy = isSliver && {
      source: Buffer.from(source.subarray(start, end)),
      start: 0,
      end: end - start,
    }
    const sizeBytes = end - start + CHUNK_OBJECT_BYTES
    if (this.#unread.length === 0) this.#readTo = fetched.fromOffset
    const batches = { ...fetched, ...copy }
    this.#unread.push({ batches, reader: new BatchReader(batches), sizeBytes })
    this.sizeBytes += sizeBytes
  }

  /** Frees the records that have not been read, so that they are fetched again later. */
  discardUnread(): void {
    if (this.#unread.length === 0) return
    for (const { sizeBytes } of this.#unread.splice(0)) this.sizeBytes -= sizeBytes
    this.fetchOffset = this.#readTo
    this.epoch = -1
  }

  /**
   * Advances to the next record, and returns the reader that is on it. The caller must cover the
   * record with a ticket before it yields to the event loop. Throws CorruptionError.
   */
  next(): BatchReader | undefined {
    for (let chunk = this.#unread[0]; chunk !== undefined; chunk = this.#unread[0]) {
      const { reader } = chunk
      let hasRecord = reader.next()
      while (hasRecord && this.#skips(reader)) hasRecord = reader.next()
      if (hasRecord && reader.offset < this.untilOffset) {
        this.#readTo = reader.offset + 1
        return reader
      }
      this.#read.push(this.#unread.shift()!)
      this.#free()
    }
    return undefined
  }

  #skips({ offset, leaderEpoch }: BatchReader): boolean {
    if (leaderEpoch > this.#readEpoch) {
      this.#readEpoch = leaderEpoch
      this.#inherited = this.#inherited.filter(([, to]) => to <= offset)
    }
    for (; this.#inheritedAt < this.#inherited.length; this.#inheritedAt++) {
      const [from, to] = this.#inherited[this.#inheritedAt]!
      if (offset < from) break
      if (offset < to) return true
    }
    return offset < this.fromOffset
  }

  /** Whether the current fetch has the key again soon after its run. Throws CorruptionError. */
  recurs(key: string): boolean {
    const chunk = this.#unread[0]
    if (chunk === undefined) return false
    chunk.ahead ??= new BatchReader(chunk.batches)
    for (let others = 0; others < RECURRENCE_RECORDS && chunk.ahead.next();) {
      const { offset, bytes, keyStart, keyLength } = chunk.ahead
      if (offset < this.#readTo) continue
      if (bytes.toString('latin1', keyStart, keyStart + keyLength) !== key) others++
      else if (others > 0) return true
    }
    return false
  }

  /** Covers the records from `offset` up to the next ticket. */
  ticket(offset: number): Ticket {
    const ticket: Ticket = { offset, serial: this.serial, previous: this.#last, next: undefined }
    if (this.#last === undefined) this.#first = ticket
    else this.#last.next = ticket
    this.#last = ticket
    return ticket
  }

  canStart({ offset }: Ticket): boolean {
    if (!this.mayRun) return false
    return this.state === 'open' || (this.state === 'draining' && offset <= this.#lastStarted)
  }

  start({ offset }: Ticket): void {
    this.running++
    if (offset > this.#lastStarted) this.#lastStarted = offset
  }

  /** If the records are not finished, the claim halts, because it cannot pass them. */
  end(ticket: Ticket, isFinished: boolean): void {
    this.running--
    if (ticket.serial !== this.serial) this.#obsolete--
    else if (isFinished) this.#remove(ticket)
    else this.halt()
    if (this.#onDrained.length > 0) this.#checkDrained()
  }

  halt(): void {
    if (this.state !== 'dropped') this.state = 'halted'
    this.#checkDrained()
  }

  /** Stops reading. Resolves when nothing is running or about to start. */
  drain(): Promise<void> {
    if (this.state === 'open') this.state = 'draining'
    return new Promise((resolve) => {
      this.#onDrained.push(resolve)
      this.#checkDrained()
    })
  }

  drop(): void {
    this.state = 'dropped'
    this.moveTo(undefined)
  }

  #checkDrained(): void {
    const isBusy = this.running > 0 || (this.#first !== undefined && this.canStart(this.#first))
    if (this.state === 'dropped' || !isBusy) for (const tell of this.#onDrained.splice(0)) tell()
  }

  #remove({ previous, next }: Ticket): void {
    if (previous === undefined) this.#first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
    if (this.#read.length > 0) this.#free()
  }

  #free(): void {
    const firstOffset = this.#first?.offset ?? Infinity
    let freedBytes = 0
    while (this.#read.length > 0 && this.#read[0]!.reader.toOffset <= firstOffset) {
      freedBytes += this.#read.shift()!.sizeBytes
    }
    this.sizeBytes -= freedBytes
    if (freedBytes > 0) this.#onRoom(this, freedBytes)
  }
}
