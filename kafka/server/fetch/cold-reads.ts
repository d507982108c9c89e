/**
 * Reads records that may not be in the page cache, using the thread pool. A consumer with a backlog
 * next fetches what follows its last response, so that range is read ahead and verified while the
 * consumer is busy.
 *
 * With network threads, large ranges of cached records are read in the same way. They go into a
 * shared block, which a thread verifies and sends, so the event loop reads only batch headers.
 *
 * Invariants: only a few reads run concurrently, so that an fsync always finds a free thread.
 * Read-ahead data is served only if a fresh lookup resolves to the position it was read from.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import type { SharedBlocks } from '../../../base/network.ts'
import { Slots } from '../../../storage/log/concurrency.ts'
import type { ReadPlan } from '../../../storage/log/partition-log.ts'
import type { PartitionPort } from '../../broker.ts'
import type { ConnectionBufferPool } from '../memory.ts'
import { Chunk } from '../response-writer.ts'
import { reportUnreadable } from './fetch-response.ts'
import { type ReadStart, readStartOf } from './shared-reads.ts'

/** The limit for cold reads, and that for cached ones. The thread pool has 16 threads. */
const CONCURRENT_READS_MAX = 4
/** The event loop reads and verifies less than this sooner than it can hand it to others. */
const SHARED_FROM_BYTES = 192 * 1024
/** Sweep interval. Unclaimed read-ahead data is dropped after one to two intervals. */
const KEPT_MS = 1000

/** Whole batches of one partition, starting at the position of `plan`. */
export interface RecordRange {
  readonly partition: PartitionPort
  readonly plan: ReadPlan
  readonly limitOffset: number
  readonly sizeBytes: number
}

export class ColdRead {
  readonly range: RecordRange
  readonly place: ReadStart
  /** Holds the records, from position 0, once the read completes. */
  readonly chunk: Chunk
  state: 'reading' | 'read' | 'failed' = 'reading'
  /** True if the read was already unclaimed at the last sweep. */
  isOld = false
  onDone: (() => void) | undefined
  readonly #verify: SharedBlocks['verify'] | undefined
  #isWanted = true

  constructor(range: RecordRange, chunk: Chunk, slots: Slots, verify?: SharedBlocks['verify']) {
    this.range = range
    this.place = readStartOf(range.plan)
    this.chunk = chunk
    this.#verify = verify
    this.chunk.uses++ // held until the read stops writing to it
    // A rejection here is a bug, and is left unhandled so that it terminates the process.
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
      // Each copy returns the bytes before any corrupt data. The following call then throws.
      while (done < sizeBytes && this.#isWanted) {
        const copied = await partition.reads.copyAsync(
          plan,
          limitOffset,
          buffer,
          done,
          sizeBytes - done,
          this.#verify,
        )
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
  readonly #pool: ConnectionBufferPool
  readonly #blocks: SharedBlocks | undefined
  readonly #slots = new Slots(CONCURRENT_READS_MAX)
  readonly #cachedSlots = new Slots(CONCURRENT_READS_MAX)
  readonly #ahead = new Map<PartitionPort, ColdRead[]>()
  #sweep: Timer | undefined

  constructor(clock: Clock, pool: ConnectionBufferPool, blocks?: SharedBlocks) {
    this.#clock = clock
    this.#blocks = blocks
    this.#pool = pool
  }

  /** Whether a read of this size would leave the bytes to the network threads. */
  isShared(sizeBytes: number): boolean {
    return sizeBytes >= SHARED_FROM_BYTES && sizeBytes <= (this.#blocks?.lendableBytes ?? 0)
  }

  read(range: RecordRange): ColdRead {
    const { sizeBytes, plan } = range
    const pool = this.#pool
    if (!this.isShared(sizeBytes))
      return new ColdRead(range, new Chunk(pool.lend(sizeBytes), pool), this.#slots)
    const blocks = this.#blocks!
    pool.memory.take(sizeBytes)
    const giveBack = (block: Buffer): void => {
      blocks.giveBack(block)
      pool.memory.release(sizeBytes)
    }
    const chunk = new Chunk(blocks.lend(), { giveBack })
    const slots = plan.isCold ? this.#slots : this.#cachedSlots
    return new ColdRead(range, chunk, slots, (bytes) => blocks.verify(bytes))
  }

  /** Reads up to `wantedBytes` past the end of `done`, if there is memory to spare. */
  readAhead(done: ColdRead, wantedBytes: number): void {
    const { partition, plan, limitOffset } = done.range
    if (!this.#pool.memory.canHoldReadAhead(wantedBytes)) return
    const sizeBytes = partition.reads.wholeBytes(plan, limitOffset, wantedBytes)
    if (sizeBytes <= 0) return
    const reads = this.#ahead.get(partition) ?? []
    reads.push(this.read({ partition, plan, limitOffset, sizeBytes }))
    this.#ahead.set(partition, reads)
    this.#sweepLater()
  }

  /** Returns a read-ahead that covers `range` or a prefix of it. The caller takes ownership. */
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

  /** Discards all read-ahead data. */
  empty(): void {
    this.#sweep?.cancel()
    this.#sweep = undefined
    for (const read of [...this.#ahead.values()].flat()) read.giveUp()
    this.#ahead.clear()
  }
}
