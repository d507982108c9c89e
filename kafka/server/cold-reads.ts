/**
 * Reads of records that may have to come from the device, on the thread pool. A client with a backlog
 * asks next for what follows its last answer, so that is read and checked while it deals with that one.
 *
 * Invariants: few reads are under way at once, so that syncs find a thread; what was read ahead is
 * served only where a new look-up has found the very place at which it was read.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import { Slots } from '../../log/background.ts'
import type { ReadPlan } from '../../log/partition-log.ts'
import type { PartitionPort } from '../broker.ts'
import { Chunk } from './answer-writer.ts'
import { reportUnreadable } from './fetch-answer.ts'
import type { BufferPool } from './memory.ts'
import { type Place, placeOf } from './shared-reads.ts'

/** Of the thread pool's 16. */
const READS_AT_ONCE = 4
/** What nobody has asked for is given up after one to two of these. */
const KEPT_MS = 1000

/** Whole batches of one partition, from where `plan` stands. */
export interface RecordRange {
  readonly partition: PartitionPort
  readonly plan: ReadPlan
  readonly limitOffset: number
  readonly sizeBytes: number
}

export class ColdRead {
  readonly range: RecordRange
  readonly place: Place
  /** Has the records in front, once they are read. */
  readonly chunk: Chunk
  state: 'reading' | 'read' | 'failed' = 'reading'
  /** Nobody has asked for it since the last sweep. */
  isOld = false
  onDone: (() => void) | undefined
  #isWanted = true

  constructor(range: RecordRange, pool: BufferPool, slots: Slots) {
    this.range = range
    this.place = placeOf(range.plan)
    this.chunk = new Chunk(pool.lend(range.sizeBytes), pool)
    this.chunk.uses++ // until nothing is written to it any more
    // What it throws is a fault of ours: the unhandled rejection ends the process.
    void slots.run(() => this.#run())
  }

  beginsAt({ segment, cuts, position }: ReadPlan): boolean {
    const from = this.place
    return from.segment === segment && from.cuts === cuts && from.position === position
  }

  giveUp(): void {
    this.#isWanted = false
    this.onDone = undefined
    this.chunk.release()
  }

  async #run(): Promise<void> {
    const { partition, plan, limitOffset, sizeBytes } = this.range
    const { buffer } = this.chunk
    let done = 0
    try {
      // A copy ends before damage; the next one throws.
      while (done < sizeBytes && this.#isWanted) {
        const copied = await partition.copyAsync(plan, limitOffset, buffer, done, sizeBytes - done)
        if (copied === 0) break
        done += copied
      }
    } catch (error) {
      reportUnreadable(partition, error)
    }
    this.state = done === sizeBytes ? 'read' : 'failed'
    this.chunk.release()
    this.onDone?.()
  }
}

export class ColdReads {
  readonly #clock: Clock
  readonly #pool: BufferPool
  readonly #slots = new Slots(READS_AT_ONCE)
  readonly #ahead = new Map<PartitionPort, ColdRead[]>()
  #sweep: Timer | undefined

  constructor(clock: Clock, pool: BufferPool) {
    this.#clock = clock
    this.#pool = pool
  }

  read(range: RecordRange): ColdRead {
    return new ColdRead(range, this.#pool, this.#slots)
  }

  /** Up to `wantedBytes` behind what `done` has read, while there is memory to spare. */
  readAhead(done: ColdRead, wantedBytes: number): void {
    const { partition, plan, limitOffset } = done.range
    if (!this.#pool.memory.hasRoomToSpare(wantedBytes)) return
    const sizeBytes = partition.wholeBytes(plan, limitOffset, wantedBytes)
    if (sizeBytes <= 0) return
    const reads = this.#ahead.get(partition) ?? []
    reads.push(this.read({ partition, plan, limitOffset, sizeBytes }))
    this.#ahead.set(partition, reads)
    this.#sweepLater()
  }

  /** What was read ahead of `range`, or of its beginning. It is the caller's from now on. */
  take({ partition, plan, sizeBytes }: RecordRange): ColdRead | undefined {
    const reads = this.#ahead.get(partition)
    const at = reads?.findIndex((read) => read.beginsAt(plan)) ?? -1
    if (at === -1) return undefined
    const [read] = reads!.splice(at, 1) as [ColdRead]
    if (read.state !== 'failed' && read.range.sizeBytes <= sizeBytes) return read
    read.giveUp()
    return undefined
  }

  #sweepLater(): void {
    this.#sweep ??= this.#clock.after(KEPT_MS, () => {
      this.#sweep = undefined
      for (const [partition, reads] of this.#ahead) {
        while (reads[0]?.isOld === true) reads.shift()!.giveUp()
        for (const read of reads) read.isOld = true
        if (reads.length === 0) this.#ahead.delete(partition)
      }
      if (this.#ahead.size > 0) this.#sweepLater()
    })
  }

  /** Gives up all that was read ahead. */
  empty(): void {
    this.#sweep?.cancel()
    this.#sweep = undefined
    for (const read of [...this.#ahead.values()].flat()) read.giveUp()
    this.#ahead.clear()
  }
}
