/**
 * Delivers the records of one partition in the order of their stamps. A record is held until no
 * upstream task can write an earlier one.
 *
 * The topic is the durable copy: the committed offset stays at the oldest record that is held, and
 * its metadata says which later records have been processed.
 *
 * Invariant: a record before the queue's offset has been processed exactly if it does not rank
 * after `#last`. A record that ranks before `#last` when it arrives, or that has no stamp,
 * therefore stays in the queue until it is processed, which happens next.
 */
import { assert } from '../../../base/assert.ts'
import { Heap } from '../../../base/heap.ts'
import { BatchReader, copyAsBatch } from '../../client/fetched-batches.ts'
import type { Position, Processed, Rank } from '../partition.ts'
import { decodeReports, isWatermark, type Reports } from '../time/reports.ts'
import type { Spill, Spilled } from '../time/spill.ts'
import {
  END,
  earlier,
  isBefore,
  type Moment,
  START,
  type Stamp,
  type WallMs,
} from '../time/stamp.ts'
import { Upstream } from '../time/upstream.ts'
import type { RecordQueue } from './record-queue.ts'

/** Consecutive records of one batch whose stamps do not decrease. */
interface Run {
  /** The stamp and the offset of the first record that has not been processed. */
  moment: Moment
  offset: number
  left: number
  readonly arrivedMs: WallMs
  /** The records, until the run is opened for reading. */
  stored: Spilled | undefined
  reader: BatchReader | undefined
  /** The result of `Upstream.bound`, and the version and time for which it was computed. */
  bound: Stamp
  version: number
  seenMs: WallMs
  /** The run with the next higher offsets. */
  next: Run | undefined
}

const BEFORE_ALL: Rank = { ...START, offset: 0 }

function precedes(a: Run, b: Run): boolean {
  return isBefore(a.moment, b.moment) || (a.offset < b.offset && !isBefore(b.moment, a.moment))
}

export class SortBuffer {
  readonly upstream: Upstream
  /** The number of records that are held. */
  size = 0
  /** The stamp of the current record, if it has one. */
  moment: Moment | undefined
  readonly #position: Position
  readonly #queue: RecordQueue
  readonly #spill: Spill
  readonly #runs = new Heap<Run>(precedes)
  /** Reports that did not come through the topic, each with the offset that it covers. */
  readonly #reports: { readonly reports: Reports; readonly toOffset: number }[] = []
  #oldest: Run | undefined
  #newest: Run | undefined
  /** The run of the current record, unless that is still in the queue. */
  #current: Run | undefined
  #last: Rank | undefined
  /** Whether the first record of the queue ranks before `#last`. */
  #isOvertaken = false

  constructor(position: Position, queue: RecordQueue, spill: Spill) {
    this.upstream = new Upstream(position.timeMs ?? -1)
    this.#position = position
    this.#queue = queue
    this.#spill = spill
    this.#last = queue.processed?.last
  }

  /** The offset of the oldest record that has not been processed. */
  get offset(): number {
    return (this.#oldest ?? this.#queue).offset
  }

  get processed(): Processed | undefined {
    const [{ processed, offset: toOffset }, last] = [this.#queue, this.#last]
    if (processed !== undefined) return processed
    if (this.#oldest === undefined || last === undefined) return undefined
    return { toOffset, last }
  }

  /** The earliest stamp among the records that are held. */
  get held(): Stamp {
    return this.#queue.processed === undefined ? (this.#runs.peek()?.moment ?? END) : START
  }

  /** Returns the earliest stamp that the input which existed at `seenMs` can still cause. */
  bound(seenMs: WallMs): Stamp {
    return earlier(this.held, this.upstream.bound(seenMs))
  }

  /** Queues reports that take effect once the records before an offset have been read. */
  addReports(reports: Reports, toOffset: number): void {
    this.#reports.push({ reports, toOffset })
  }

  /** Finds the next record that can be processed. Throws CorruptionError or StorageError. */
  next(): BatchReader | undefined {
    if (!this.upstream.isKnown) return undefined
    const queue = this.#queue
    do {
      // After a restart, first read back everything that was held.
      if (queue.processed !== undefined || this.#isOvertaken) continue
      const run = this.#runs.peek()
      if (run === undefined) this.#last = undefined
      // Whatever ranks before the oldest record leaves with it, so that it does not starve.
      else if (this.#isDue(run) || this.#isDue(this.#oldest!)) return this.#open(run)
    } while (this.readOn())
    this.#current = undefined
    this.moment = queue.reader && queue.stampOf(queue.reader)
    return queue.reader
  }

  /** Takes in the next report or run, after which `next` may change. Returns false if it cannot. */
  readOn(): boolean {
    const queue = this.#queue
    const { reader } = queue
    if (this.#reports.length > 0 && this.#reports[0]!.toOffset <= queue.offset) {
      this.upstream.onReports(this.#reports.shift()!.reports, -1)
      return true
    }
    if (reader === undefined) return false
    if (isWatermark(reader)) {
      this.upstream.onReports(decodeReports(String(reader.record().value)), queue.writtenAfterMs)
      queue.shift()
      return true
    }
    const moment = queue.stampOf(reader)
    if (moment === undefined || this.#isOvertaken) return false
    // An overtaken record becomes the current one, or it would hide the reports behind it.
    if (isBefore(moment, this.#last ?? START)) this.#isOvertaken = true
    else this.#holdRun(reader, moment)
    return true
  }

  /** Marks the current record as processed. */
  shift(): void {
    const run = this.#current
    if (run === undefined) {
      this.#isOvertaken = false
      // The commit must tell that this record is processed, although it stays behind the held ones.
      if (this.#oldest !== undefined) this.#last ??= BEFORE_ALL
      this.#queue.shift()
      return
    }
    assert(this.#runs.pop() === run, 'the current record is the earliest one')
    this.#last = { ms: run.moment.ms, tie: run.moment.tie, offset: run.offset }
    this.size--
    if (--run.left > 0) {
      run.reader!.next()
      run.moment = this.#queue.stampOf(run.reader!, run.arrivedMs)!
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
    this.#reports.length = 0
    this.#isOvertaken = false
    this.#oldest = this.#current = this.#last = undefined
    this.size = 0
  }

  #isDue(run: Run): boolean {
    const { version } = this.upstream
    const { seenMs } = run.moment
    if (run.version !== version || run.seenMs !== seenMs) {
      run.version = version
      run.seenMs = seenMs
      run.bound = this.upstream.bound(seenMs)
    }
    // Mutation test: streams-skip-sort
    return !isBefore(run.bound, run.moment)
  }

  #open(run: Run): BatchReader {
    this.#current = run
    this.moment = run.moment
    if (run.reader !== undefined) return run.reader
    const { stored, offset: fromOffset } = run
    run.stored = undefined
    const source = this.#spill.take(stored!)
    const { topic, partition } = this.#position
    const end = source.length
    run.reader = new BatchReader({ topic, partition, source, start: 0, end, fromOffset })
    run.reader.next()
    return run.reader
  }

  /** Moves the next run from the queue into the buffer. */
  #holdRun(first: BatchReader, moment: Moment): void {
    const queue = this.#queue
    const { offset } = first
    const { arrivedMs } = queue
    const range = first.range()
    queue.shift()
    for (let last = moment; queue.reader !== undefined; queue.shift()) {
      const next = isWatermark(queue.reader) ? undefined : queue.stampOf(queue.reader)
      if (next === undefined || isBefore(next, last) || !queue.reader.extend(range)) break
      last = next
    }
    const run: Run = {
      moment,
      offset,
      left: range.count,
      arrivedMs,
      stored: this.#spill.put(copyAsBatch(range)),
      reader: undefined,
      bound: START,
      version: -1,
      seenMs: -1,
      next: undefined,
    }
    if (this.#oldest === undefined) this.#oldest = run
    else this.#newest!.next = run
    this.#newest = run
    this.#runs.push(run)
    this.size += run.left
  }
}
