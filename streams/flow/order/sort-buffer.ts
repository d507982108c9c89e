/**
 * Delivers the records of one partition of a repartition topic by their order time. A record is
 * held until each upstream task has either passed that time or processed all its input.
 *
 * The topic is the durable copy: the committed offset stays at the oldest record that is held, and
 * its metadata says which later records have been processed.
 *
 * Invariant: a record before the queue's offset has been processed exactly if it does not rank
 * after `#last`. A record that ranks before `#last` when it arrives therefore stays in the queue
 * until it is processed, which happens next.
 */
import { Heap } from '../../../base/heap.ts'
import { BatchReader, copyAsBatch } from '../../../client/fetched-batches.ts'
import type { Place } from '../../partition.ts'
import type { RecordQueue } from '../record-queue.ts'
import { isWatermark, type Report, type Reports, reportsOf } from '../watermarks.ts'
import { isBefore, orderTimeOf, type Processed, type Rank } from './order-time.ts'
import type { Spill, Spilled } from './spill.ts'
import { UpstreamTasks } from './upstream-tasks.ts'

/** Consecutive records of one batch whose order time does not decrease. */
interface Run {
  /** The rank of the first record that has not been processed. */
  orderMs: number
  offset: number
  left: number
  readonly receivedMs: number
  /** The records, until the run is opened for reading. */
  stored: Spilled | undefined
  reader: BatchReader | undefined
  /** The result of `UpstreamTasks.limitFor`, and the version for which it was computed. */
  limitMs: number
  version: number
  /** The run with the next higher offsets. */
  next: Run | undefined
}

/** A report takes effect only after the records that its task wrote before it. */
interface HeldReport extends Rank {
  readonly atMs: number
  readonly report: Report
}

export class SortBuffer {
  readonly upstream = new UpstreamTasks()
  /** The watermarks that must be applied before the current record. The task empties the list. */
  readonly due: Reports[] = []
  /** The number of records that are held. */
  size = 0
  readonly #place: Place
  readonly #queue: RecordQueue
  readonly #spill: Spill
  readonly #runs = new Heap<Run>(isBefore)
  readonly #reports = new Heap<HeldReport>(isBefore)
  #oldest: Run | undefined
  #newest: Run | undefined
  /** The run of the current record, unless that is still in the queue. */
  #current: Run | undefined
  #last: Rank | undefined

  constructor(place: Place, queue: RecordQueue, spill: Spill) {
    this.#place = place
    this.#queue = queue
    this.#spill = spill
    this.#last = queue.processed?.last
  }

  /** The monotonic time at which the current record arrived. */
  get receivedMs(): number {
    return (this.#current ?? this.#queue).receivedMs
  }

  /** The offset of the oldest record that has not been processed. */
  get offset(): number {
    return (this.#oldest ?? this.#queue).offset
  }

  get processed(): Processed | undefined {
    const [{ processed, offset: toOffset }, last] = [this.#queue, this.#last]
    if (processed !== undefined) return processed
    return this.#oldest === undefined || last === undefined ? undefined : { toOffset, last }
  }

  /** The lowest order time among the records that are held. It is -1 until that is known. */
  get heldMs(): number {
    return this.#queue.processed === undefined ? (this.#runs.peek()?.orderMs ?? Infinity) : -1
  }

  /** Finds the next record that can be processed. Throws CorruptionError or StorageError. */
  next(): BatchReader | undefined {
    const queue = this.#queue
    this.#current = undefined
    for (;;) {
      // After a restart, first read back everything that was held.
      if (queue.processed === undefined) {
        const run = this.#runs.peek()
        if (run === undefined) this.#last = undefined
        this.#releaseReports(run)
        // Whatever ranks before the oldest record leaves with it, so that it does not starve.
        if (run !== undefined && (this.#isDue(run) || this.#isDue(this.#oldest!))) {
          return this.#open(run)
        }
      }
      const { reader } = queue
      if (reader === undefined || !this.upstream.isKnown) return undefined
      if (isWatermark(reader)) this.#holdReports(reader)
      else if (this.#isOvertaken(reader)) return reader
      else this.#holdRun(reader)
    }
  }

  /** Marks the current record as processed. */
  shift(): void {
    const run = this.#current
    if (run === undefined) {
      this.#queue.shift()
      return
    }
    this.#last = { orderMs: run.orderMs, offset: run.offset }
    this.#runs.pop()
    this.size--
    if (--run.left > 0) {
      run.reader!.next()
      run.orderMs = orderTimeOf(run.reader!)
      run.offset = run.reader!.offset
      this.#runs.push(run)
      return
    }
    run.reader = undefined
    while (this.#oldest?.left === 0) this.#oldest = this.#oldest.next
  }

  /** Discards the records that are held. */
  clear(): void {
    for (let run = this.#runs.pop(); run !== undefined; run = this.#runs.pop()) {
      if (run.stored !== undefined) this.#spill.release(run.stored)
    }
    while (this.#reports.pop() !== undefined);
    this.#oldest = this.#current = this.#last = undefined
    this.size = 0
  }

  #isDue(run: Run): boolean {
    const { upstream } = this
    if (run.version !== upstream.version) {
      run.version = upstream.version
      run.limitMs = upstream.limitFor(run.offset)
    }
    return run.orderMs <= run.limitMs
  }

  /** Whether a record with a later order time has already been processed. */
  #isOvertaken(reader: BatchReader): boolean {
    return this.#last !== undefined && orderTimeOf(reader) < this.#last.orderMs
  }

  #open(run: Run): BatchReader {
    this.#current = run
    if (run.reader !== undefined) return run.reader
    const { stored, offset: fromOffset } = run
    run.stored = undefined
    const source = this.#spill.take(stored!)
    const { topic, partition } = this.#place
    run.reader = new BatchReader({
      topic,
      partition,
      source,
      start: 0,
      end: source.length,
      fromOffset,
    })
    run.reader.next()
    return run.reader
  }

  /** Moves the next run from the queue into the buffer. */
  #holdRun(first: BatchReader): void {
    const queue = this.#queue
    const { offset } = first
    const { receivedMs } = queue
    const orderMs = orderTimeOf(first)
    const range = first.range()
    queue.shift()
    for (let lastMs = orderMs; queue.reader !== undefined; queue.shift()) {
      const nextMs = orderTimeOf(queue.reader)
      if (nextMs < lastMs || isWatermark(queue.reader) || !queue.reader.extend(range)) break
      lastMs = nextMs
    }
    const run: Run = {
      orderMs,
      offset,
      left: range.count,
      receivedMs,
      stored: this.#spill.put(copyAsBatch(range)),
      reader: undefined,
      limitMs: -1,
      version: -1,
      next: undefined,
    }
    if (this.#oldest === undefined) this.#oldest = run
    else this.#newest!.next = run
    this.#newest = run
    this.#runs.push(run)
    this.size += run.left
  }

  #holdReports(reader: BatchReader): void {
    const { offset, value } = reader.record()
    const { atMs, tasks } = reportsOf(value!)
    for (const report of tasks) {
      this.upstream.onReport(report, offset, this.#queue.writtenAfterMs)
      this.#reports.push({ orderMs: report[3] ?? Infinity, offset, atMs, report })
    }
    this.#queue.shift()
  }

  /** Releases the reports that rank before a run, regrouped by their watermark records. */
  #releaseReports(run: Run | undefined): void {
    const reports = this.#reports
    const isNext = () => reports.size > 0 && (run === undefined || isBefore(reports.peek()!, run))
    if (!isNext()) return
    const released: HeldReport[] = []
    while (isNext()) released.push(reports.pop()!)
    released.sort((a, b) => a.offset - b.offset)
    let tasks: Report[] = []
    for (const [at, { offset, atMs, report }] of released.entries()) {
      tasks.push(report)
      if (released[at + 1]?.offset === offset) continue
      this.due.push({ atMs, tasks })
      tasks = []
    }
  }
}
