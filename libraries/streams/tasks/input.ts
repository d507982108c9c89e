/**
 * A cursor over the fetched records of one input partition of a task. It gives each record its
 * stamp, and tells the task which stamps are still to come.
 *
 * Invariant: the current record is the first one that has not been processed, by offset or, if the
 * application writes the topic itself, by stamp.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { durationText } from '../../../base/units.ts'
import type { BatchReader, FetchedBatches } from '../../client/fetched-batches.ts'
import type { Log } from '../../client/observe/log.ts'
import { QUIET_MS } from '../flow/source-options.ts'
import type { Node } from '../graph/graph.ts'
import type { Position, TopicPartition } from '../partition.ts'
import { Feed, type Highest } from '../time/feed.ts'
import { FetchProgress, NEVER } from '../time/fetch-progress.ts'
import {
  CONFIRMATIONS,
  GAP_MS_MAX,
  JUMP_MS,
  JUMP_WAIT_MS,
  judge,
  PartitionClock,
  TimestampLag,
  WITNESSES_MAX,
  type Witness,
  type WitnessAt,
} from '../time/partition-clock.ts'
import type { Reports } from '../time/reports.ts'
import type { Spill } from '../time/spill.ts'
import {
  END,
  type EventMs,
  earlier,
  Moment,
  type ProgressMs,
  recordTie,
  START,
  type Stamp,
  type WallMs,
} from '../time/stamp.ts'
import { loopStampOf, stampOf } from '../time/stamp-headers.ts'
import type { WallClock } from '../time/wall-clock.ts'
import { InputRecord } from './input-record.ts'
import type { InputPlan } from './plan.ts'
import { RecordQueue } from './record-queue.ts'
import { RowsAhead } from './rows-ahead.ts'
import { SortBuffer } from './sort-buffer.ts'
import { TableGap } from './table-gap.ts'

/** A fetch that is older than this no longer shows that a partition has no records. */
const FRESH_MS = 2000
/** A partition with only future records waits at least this long for punctual ones. */
const FUTURE_WAIT_MS_MIN = 30_000
/** A record that was written longer than this after its time is a replay, and not just delayed. */
const DELAY_MS_MAX = 3_600_000

/**
 * - 'empty': no record can be processed, because none is fetched or the sort buffer holds them.
 * - 'undecided': the time of the current record has jumped, and its witnesses are being fetched.
 * - 'ready': the current record has its stamp, and waits for its turn.
 * - 'awaiting row': the current record lets other inputs go first, because they may bring its row.
 */
type State = 'empty' | 'undecided' | 'ready' | 'awaiting row'

export interface InputDeps {
  readonly app: string
  readonly clock: Clock
  readonly wallClock: WallClock
  readonly spill: Spill
  /** Replaces the default for sources that do not set `quiet`. */
  readonly quietMs?: number
  /** Set in the test driver. Returns true while `clock` tells nothing about a timestamp. */
  readonly isClockStopped?: () => boolean
  readonly logOnce: Log
  /** See `StartOptions.accept`. */
  readonly accepted: readonly string[]
}

export class Input implements TopicPartition {
  readonly topic: string
  readonly partition: number
  readonly plan: InputPlan
  readonly isOwn: boolean
  /** The index of this input's reader in `Activity`. */
  readonly reader: number
  /** The current record. */
  readonly record: InputRecord
  readonly fetches = new FetchProgress()
  readonly timestamps: TimestampLag
  /** Set if the application writes the topic, whose records are then sorted by their stamps. */
  readonly buffer: SortBuffer | undefined
  /** Set for a table on which lookups depend. */
  readonly gap: TableGap | undefined
  /** When the current or last record arrived, or the input was opened. */
  arrivedMs: WallMs
  /** The position to commit, as of the last `take`. */
  committed: Position
  /** The number of records processed since the last `take`. */
  doneCount = 0
  /** The stamp of the current record. */
  moment: Moment | undefined
  /** How far past its stamp the current record lets other inputs go, to wait for a row. */
  waitMs = 0
  /** The part of that wait which continues when another input has had a record. */
  minWaitMs = 0
  /** The result of the last `lookAhead`. */
  ahead: Highest | undefined
  /** The current record at the last `lookAhead`, and `readTo` when `ahead` was last computed. */
  #lookedAt: Moment | undefined
  #aheadOffset = -1
  readonly #deps: InputDeps
  /** The time of the records that other programs write. Undefined until there is one. */
  #feed: Feed | undefined
  readonly #clock: PartitionClock
  /** The time of the current record, or -1 if it is going to fail or is a table's tombstone. */
  #validMs: EventMs = -1
  /** The moment by which the current record's time is in the future or not. */
  #presentMs: WallMs = NEVER
  /** The records after the current one that have been examined for a jump. */
  readonly #witnesses: Witness[] = []
  #state: State = 'empty'
  /** Reads the records that follow the current one. */
  readonly #later: InputRecord
  readonly #queue: RecordQueue
  readonly #rowsAhead = new Map<Node, RowsAhead>()
  /** Reports that did not come through the topic, each with the time at which it was learned. */
  readonly #reports: { readonly reports: Reports; readonly atMs: WallMs }[] = []
  /** The last reading of the clock, which suffices for timestamps that are not ahead of it. */
  #nowMs = NEVER

  constructor(plan: InputPlan, position: Position, reader: number, deps: InputDeps) {
    this.plan = plan
    this.reader = reader
    this.#deps = deps
    this.isOwn = plan.nodes[0]!.source!.isOwn
    this.record = new InputRecord(plan, position.delayMs)
    this.#later = new InputRecord(plan)
    this.topic = position.topic
    this.partition = position.partition
    const loop = { app: deps.app, topic: this.topic }
    this.#queue = new RecordQueue(
      position,
      this.isOwn ? stampOf : (one, arrivedMs) => loopStampOf(one, loop, arrivedMs),
    )
    this.buffer = plan.isSorted ? new SortBuffer(position, this.#queue, deps.spill) : undefined
    if (plan.lookups.length > 0) this.gap = new TableGap(plan, position, deps.accepted)
    this.committed = position
    this.timestamps = new TimestampLag(position.hasOldTimestamps)
    const { timeMs = -1, reachedMs = -1 } = position
    this.arrivedMs = deps.wallClock.nowMs()
    const clockMs = reachedMs !== -1 || plan.isSorted ? reachedMs : timeMs
    this.#clock = new PartitionClock(clockMs, deps.clock.nowMs(), this.arrivedMs, plan.jumpMs)
    if (!plan.isSorted) this.#feed = new Feed(timeMs)
    else if (!this.isOwn && reachedMs !== -1) this.#feed = new Feed(Math.max(timeMs, reachedMs))
  }

  /** The source nodes that read the topic: its stream or table, and one for each handler. */
  get nodes(): readonly Node[] {
    return this.plan.nodes
  }

  /** All records before this offset have been fetched. */
  get readTo(): number {
    return this.#queue.readTo
  }

  /** Whether to fetch more. Records that others wait for are fetched beyond the given size. */
  hasRoom(maxBytes: number): boolean {
    if (this.#queue.sizeBytes < maxBytes || this.isUndecided) return true
    return this.#rowsAhead.values().some(({ needsMore }) => needsMore)
  }

  /** Returns the next rows of this input's table, or of a `filter` or `map` of it. */
  rowsAheadOf(table: Node): RowsAhead {
    return this.#rowsAhead.getOrInsertComputed(table, () => new RowsAhead(table, this.#queue))
  }

  /** Whether every record that the partition had at the last fetch has been processed. */
  get isCaughtUp(): boolean {
    if (this.#state !== 'empty' || (this.buffer?.size ?? 0) > 0) return false
    return this.fetches.isAtEnd(this.readTo)
  }

  /** The time that the partition has reached, or the lowest among the tasks that write to it. */
  get timeMs(): ProgressMs {
    const writersMs = this.buffer?.upstream.timeMs ?? Number.POSITIVE_INFINITY
    return this.#feed === undefined ? writersMs : Math.min(writersMs, this.#feed.timeMs)
  }

  /** The highest time that the partition or one of its writers has reached by itself. */
  get highestMs(): ProgressMs {
    return Math.max(this.#feed?.ownMs ?? -1, this.buffer?.upstream.highestMs ?? -1)
  }

  /** While the input has no records, how long it waits before it follows the others. */
  get quietMs(): number | undefined {
    const ownMs = this.#feed === undefined ? 0 : this.#feed.quietMs
    if (this.buffer === undefined || ownMs === undefined) return ownMs
    const writersMs = this.buffer.size > 0 ? undefined : this.buffer.upstream.quietMs
    return writersMs === undefined ? undefined : Math.max(ownMs, writersMs)
  }

  /** The latest `seenMs` for which `bound` has its highest value. */
  get asOfMs(): WallMs {
    if (this.moment !== undefined) return Number.POSITIVE_INFINITY
    const writersMs = this.buffer?.upstream.asOfMs ?? Number.POSITIVE_INFINITY
    const completeMs = this.#completeMs
    return completeMs === NEVER ? writersMs : Math.min(writersMs, completeMs)
  }

  /** Returns the earliest stamp that the input which existed at `seenMs` can still cause here. */
  bound(seenMs: WallMs): Stamp {
    if (this.moment !== undefined) return this.moment
    const sorted = this.buffer?.bound(seenMs) ?? END
    if (this.#completeMs >= seenMs) return sorted
    if (this.#feed === undefined) return this.isOwn ? START : sorted
    const offset = this.isUndecided ? this.record.offset : this.readTo
    return earlier(sorted, { ms: this.#clock.reachedMs, tie: this.#tieAt(offset) })
  }

  /** The records that other programs wrote before this time have all been fetched. */
  get #completeMs(): WallMs {
    if (this.isOwn && this.buffer !== undefined) return Number.POSITIVE_INFINITY
    if (!this.fetches.isAtEnd(this.readTo) || this.isUndecided) return NEVER
    const { isTable, isStrict } = this.plan
    if (isStrict && this.#silentMs < this.#quietMsMax) return NEVER
    // One producer's open transaction must not stop every stream that looks up the table.
    return isTable || this.isOwn ? this.fetches.fetchedMs : this.fetches.stableMs
  }

  get #silentMs(): number {
    return Math.min(this.fetches.stableMs, this.#deps.wallClock.nowMs()) - this.arrivedMs
  }

  get #quietMsMax(): number {
    const { idleMs, quietMs = this.#deps.quietMs ?? QUIET_MS } = this.plan
    return idleMs ?? quietMs
  }

  #pacedMsAt(atMs: WallMs, isIdle = false): ProgressMs {
    return this.#clock.pacedMsAt(atMs, Math.max(FUTURE_WAIT_MS_MIN, this.#quietMsMax), isIdle)
  }

  /** Called periodically, to account for a partition that has no records. */
  tick(highest: Highest): void {
    const feed = this.#feed
    if (feed === undefined) return
    const nowMs = this.#deps.wallClock.nowMs()
    const fetchedMs = Math.min(nowMs, this.fetches.fetchedMs)
    const isRead = this.#queue.reader === undefined && this.fetches.isAtEnd(this.readTo)
    if (!isRead || nowMs - fetchedMs > FRESH_MS || this.fetches.stableMs === NEVER) {
      feed.onActive(-1)
      return
    }
    const atMs = Math.floor(this.#deps.clock.nowMs() - (nowMs - fetchedMs))
    // An open transaction hides the newest records, which prolongs the wait by its age.
    const hiddenMs = Math.ceil(Math.max(0, fetchedMs - this.fetches.stableMs))
    const { idleMs } = this.plan
    feed.ownMs = Math.max(feed.ownMs, this.#pacedMsAt(fetchedMs - hiddenMs, true))
    if (idleMs === undefined) feed.onQuiet(atMs, this.#quietMsMax + hiddenMs, highest)
    else if (this.#silentMs >= idleMs) feed.onActive(atMs - hiddenMs - idleMs)
  }

  /**
   * Finds the time that the fetched records reach, for quiet partitions to follow. The current
   * record may be waiting for such a partition, and each later one would otherwise wait again.
   */
  lookAhead(): void {
    const isStalled = this.moment !== undefined && this.moment === this.#lookedAt
    this.#lookedAt = this.moment
    if (!isStalled || this.buffer !== undefined || this.#aheadOffset === this.readTo) return
    this.#aheadOffset = this.readTo
    const tail = Array.from(this.#queue.tail(WITNESSES_MAX), ({ reader, arrivedMs }) => {
      return this.#witnessOf(reader, arrivedMs)
    })
    let last: Witness | undefined
    for (const [at, one] of tail.entries()) {
      const clockMs = Number(last?.timeMs ?? this.moment!.ms)
      if (one.timeMs < clockMs || this.#wasFuture(one.timeMs, one.presentMs)) continue
      const timeMs = this.#judge(clockMs, one, true, (index) => tail[at + 1 + index])
      if (timeMs === undefined) this.#aheadOffset = -1
      if (timeMs === one.timeMs) last = one
    }
    if (last === undefined || Number(last.timeMs) === this.ahead?.ms) return
    const { clock, wallClock } = this.#deps
    const { toOffset, atMs } = this.fetches.known
    const seenMs = last.offset < toOffset ? Math.min(atMs, last.arrivedMs) : last.arrivedMs
    const sinceMs = Math.ceil(clock.nowMs() - (wallClock.nowMs() - seenMs))
    this.ahead = { ms: Number(last.timeMs), sinceMs }
  }

  /** The number of fetched records whose results have not yet been taken for a commit. */
  get size(): number {
    return this.doneCount + this.#queue.size + (this.buffer?.size ?? 0)
  }

  /** The offset of the oldest unprocessed record. */
  get nextOffset(): number {
    return (this.buffer ?? this.#queue).offset
  }

  /** Returns the position from which another instance would continue with the current record. */
  position(): Position {
    const { offset, processed } = this.buffer ?? this.#queue
    const { topic, partition, buffer } = this
    const reachedMs = this.#clock.reachedMs
    const timeMs =
      buffer === undefined
        ? this.#feed!.ownMs
        : this.plan.eventMsAt(Math.min(this.timeMs, buffer.held.ms))
    const position = { topic, partition, offset, timeMs, reachedMs }
    // This runs for every record of a handler, and even an empty spread is slow.
    if (this.record.delayMs === -1 && processed === undefined) return position
    return {
      ...position,
      ...(this.record.delayMs !== -1 && { delayMs: this.record.delayMs }),
      ...(processed !== undefined && { processed }),
    }
  }

  /** Queues fetched batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches): number {
    const nowMs = this.#deps.wallClock.nowMs()
    this.gap?.add(batches, Math.floor(this.#deps.clock.nowMs()))
    const count = this.#queue.add(batches, nowMs, Math.min(this.fetches.atEndMs, nowMs))
    // The end offset is still that of the previous fetch.
    if (this.moment === undefined) this.#next(false)
    return count
  }

  /**
   * Records the outcome of a fetch, which may have skipped offsets that have no record. It was sent
   * at the monotonic time `sentAtMs`.
   */
  onFetched(offset: number, endOffset: number, sentAtMs: number, highWatermark = endOffset): void {
    const sentMs = this.#deps.wallClock.at(sentAtMs)
    this.fetches.onFetched(offset, endOffset, highWatermark, sentMs)
    this.gap?.onFetched(endOffset)
    this.#queue.readTo = Math.max(this.readTo, offset)
    this.#placeReports()
  }

  /** Accepts reports that did not come through the topic. They cover what it has by now. */
  addReports(reports: Reports): void {
    this.#reports.push({ reports, atMs: this.#deps.wallClock.nowMs() })
    this.#placeReports()
  }

  #placeReports(): void {
    while (this.#reports.length > 0 && this.#reports[0]!.atMs <= this.fetches.stableMs) {
      const toOffset = Math.max(this.readTo, this.fetches.endOffset!)
      this.buffer!.addReports(this.#reports.shift()!.reports, toOffset)
    }
    this.refresh()
  }

  /** Whether the current record needs later ones, which must be fetched whatever their size. */
  get isUndecided(): boolean {
    return this.#state === 'undecided'
  }

  /**
   * If the current record is an outlier, how far its time is ahead of its own timestamp, and
   * otherwise 0. A timestamp that is far behind the partition, or decades old, proves nothing.
   */
  outlierAheadMs(maxAheadMs: number): number {
    const placeMs = this.moment!.ms
    if (!this.plan.hasOutliers || this.#validMs <= placeMs) return 0
    const { writtenMs } = this.record
    const earliestMs = Math.max(placeMs - maxAheadMs, this.#validMs - GAP_MS_MAX)
    return writtenMs < earliestMs ? 0 : this.#validMs - writtenMs
  }

  /** Whether the current record has begun to wait for a row. */
  get isWaiting(): boolean {
    return this.#state === 'awaiting row'
  }

  /** Lets the other inputs go this far past the current record, because they may bring its row. */
  awaitRow(waitMs: number): void {
    assert(this.moment !== undefined, 'only a record with a stamp waits for a row')
    this.#state = 'awaiting row'
    this.waitMs = waitMs
  }

  /** Looks for a record again, if there is no current one. */
  refresh(): void {
    if (this.moment === undefined) this.#next()
  }

  /** Reads past the current record, for the reports behind it. Returns false if it cannot. */
  readOn(): boolean {
    if (this.moment === undefined || this.buffer?.readOn() !== true) return false
    this.#next()
    return true
  }

  /** After `readOn` has failed, whether a record that cannot be sorted precedes the reports. */
  get hidesReports(): boolean {
    return (
      this.moment !== undefined && this.buffer !== undefined && this.#queue.reader !== undefined
    )
  }

  rewind(offset: number): void {
    this.buffer?.clear()
    this.#queue.rewind(offset)
    this.#witnesses.length = 0
    this.#rowsAhead.clear()
    this.fetches.rewind()
    this.#aheadOffset = -1
    this.#next()
  }

  /** Marks the current record as processed and moves to the next. Throws CorruptionError. */
  shift(hasFailed = false): void {
    assert(this.moment !== undefined, 'only a record with a stamp is processed')
    this.doneCount++
    if (this.buffer?.moment === undefined) {
      const { ms } = this.moment
      const validMs = this.plan.isUnordered ? Math.max(this.#validMs, ms) : this.#validMs
      const isDelayed =
        validMs < ms - JUMP_MS && this.#witnessedMs(this.record, validMs) >= ms - JUMP_MS
      // A record that fails has raised the place like any other, unless it is an outlier.
      const isIgnored = isDelayed || (hasFailed && validMs > ms)
      const timeMs = this.plan.hasOutliers && !isIgnored ? validMs : -1
      const isFuture = timeMs > ms && this.#wasFuture(timeMs, this.#presentMs)
      if (timeMs === ms) this.timestamps.pass(timeMs, this.record.writtenMs)
      const aheadMs = isFuture ? this.aheadMs(timeMs, this.plan.jumpMs) : 0
      if (aheadMs > 0) this.#warnOfFuture(aheadMs)
      this.#clock.pass(timeMs, ms, this.arrivedMs, isFuture ? this.#presentMs : undefined)
      this.#feed!.onActive(ms)
    }
    ;(this.buffer ?? this.#queue).shift()
    this.#next()
  }

  /** Logs a record that is further ahead of the wall clock than any `grace` explains. */
  #warnOfFuture(aheadMs: number): void {
    const [{ topic, partition }, { offset }] = [this, this.record]
    this.#deps.logOnce(
      `the time of ${topic}-${partition} offset ${offset} is ${durationText(aheadMs)} ahead of ` +
        "this machine's clock, so it closes no window and fires no timer; check the clocks of " +
        'its producer and of this machine',
      { event: 'streams.time_outlier', topic, partition, offset, aheadMs },
    )
  }

  /** Returns how far a timestamp is ahead of the clock if that exceeds a limit, and otherwise 0. */
  aheadMs(timestampMs: EventMs, limitMs: number): number {
    if (timestampMs - limitMs <= this.#nowMs) return 0
    this.#nowMs = this.#deps.clock.nowMs()
    return timestampMs - limitMs > this.#nowMs ? timestampMs - this.#nowMs : 0
  }

  #next(isEndKnown = true): void {
    const { buffer, record } = this
    const reader = buffer === undefined ? this.#queue.reader : buffer.next()
    this.waitMs = this.minWaitMs = 0
    this.#validMs = -1
    record.read(reader)
    this.moment = reader && buffer?.moment
    this.#state = reader === undefined ? 'empty' : 'ready'
    if (reader === undefined) return
    this.arrivedMs = this.moment?.seenMs ?? this.#queue.arrivedMs
    if (this.moment !== undefined) {
      if (!this.isOwn) record.findTime(this.#clock.reachedMs)
      return
    }
    this.#validMs = this.#validMsOf(record)
    this.#presentMs = this.#presentMsOf(record, this.arrivedMs)
    this.#feed ??= new Feed(-1)
    const clockMs = Math.max(0, this.#clock.reachedMs)
    const isFuture = this.#validMs > clockMs && this.#wasFuture(this.#validMs, this.#presentMs)
    let timeMs: number | undefined = this.#validMs
    if (isFuture) timeMs = this.#placeOfFuture(isEndKnown)
    else if (this.plan.hasOutliers && timeMs > clockMs + this.plan.jumpMs)
      timeMs = this.#judge(clockMs, this.#current, isEndKnown, this.#witnessAt)
    if (timeMs === undefined) {
      this.#state = 'undecided'
      return
    }
    const ms = Math.max(clockMs, timeMs)
    this.moment = new Moment(ms, this.#tieAt(reader.offset), this.#seenMs(reader.offset))
    this.#feed.onActive(ms)
    if (isFuture && ms === 0) this.#awaitExistingRows()
  }

  /**
   * Returns the time to which the wall clock has moved the partition by a future record, or -1, or
   * undefined until it has witnesses. In a long run of such records, lookups need the present rows,
   * however far the partition was behind. Without a clock, they need those of the next record.
   */
  #placeOfFuture(isEndKnown: boolean): ProgressMs | undefined {
    const pacedMs = this.#pacedMsAt(this.#presentMs)
    if (pacedMs === -1 && !this.plan.isLookingUp) return -1
    const { count, isFinal, endAt } = this.#clock.futureRun(this.#witnessAt)
    if (!isFinal && !(isEndKnown && this.fetches.isAtEnd(this.readTo))) return undefined
    if (endAt === undefined) {
      const isLong = this.plan.isLookingUp && count >= CONFIRMATIONS
      return isLong ? this.#clock.punctualMsAt(this.#presentMs) : pacedMs
    }
    if (this.#clock.reachedMs > 0 || !this.plan.isLookingUp) return -1
    const next = this.#witnessAt(endAt)!
    const witnessAt = (index: number) => this.#witnessAt(endAt + 1 + index)
    return this.#judge(0, { ...next, timeMs: next.eventMs }, isEndKnown, witnessAt)
  }

  /**
   * Without a clock, an outlier would precede every row that it looks up. So the tables go first,
   * unless a later record needs their earlier rows.
   */
  #awaitExistingRows(): void {
    if (!this.plan.isOnlyLookingUp || this.plan.isStrict) return
    if (this.#clock.futureRun(this.#witnessAt).endAt !== undefined) return
    this.minWaitMs = this.#clock.punctualMsAt(this.#presentMs)
    this.awaitRow(this.minWaitMs)
  }

  /** A record that is going to fail for its time or its encoding does not advance the clock. */
  #validMsOf(record: InputRecord): EventMs {
    const isValid = this.isOwn || record.findTime(this.#clock.reachedMs)
    const { timestampMs } = record
    return isValid && this.aheadMs(timestampMs, this.plan.maxAheadMs) === 0 ? timestampMs : -1
  }

  get #hasWallClock(): boolean {
    return this.#deps.isClockStopped?.() !== true
  }

  /** Whether a row would reach lookups before its time, or move the clock as an outlier. */
  isEarly(ms: number): boolean {
    const isLookedUp = this.plan.lookups.length > 0
    if (!isLookedUp && !(this.plan.hasOutliers && ms > this.highestMs)) return false
    return this.#hasWallClock && this.aheadMs(ms, isLookedUp ? 0 : JUMP_MS) > 0
  }

  /**
   * Returns when a record arrived, or when it was written if its `time` was in the future then, so
   * that a replay judges it like the live run. A timestamp proves nothing unless it has kept up
   * with the partition's clock, or if the live run would have rejected the record for `maxAhead`.
   */
  #presentMsOf({ timestampMs, writtenMs }: InputRecord, arrivedMs: WallMs): WallMs {
    const aheadMs = timestampMs - writtenMs
    if (aheadMs <= JUMP_MS || aheadMs > this.plan.maxAheadMs) return arrivedMs
    const clockMs = this.#clock.reachedMs
    if (clockMs <= 0 || writtenMs < clockMs - JUMP_MS) return arrivedMs
    if (!this.timestamps.trusts(writtenMs)) return arrivedMs
    return arrivedMs - Math.max(0, this.#clock.punctualMsAt(arrivedMs) - writtenMs)
  }

  /** A future time stays an outlier even if the wall clock passes it while its record waits. */
  #wasFuture(timeMs: number, presentMs: WallMs): boolean {
    return this.plan.hasOutliers && this.#clock.wasFuture(timeMs, presentMs) && this.#hasWallClock
  }

  /** Returns the time to which a past time moves the clock, or undefined until it has witnesses. */
  #judge(clockMs: ProgressMs, jump: Witness, isEndKnown: boolean, witnessAt: WitnessAt) {
    const { hasOutliers, isUnordered, jumpMs } = this.plan
    if (!hasOutliers || isUnordered || jump.timeMs <= clockMs + jumpMs) return jump.timeMs
    const isAtEnd = isEndKnown && this.fetches.isAtEnd(this.readTo)
    const { timeMs, isFinal } = judge(clockMs, jump.timeMs, jumpMs, witnessAt)
    if (isFinal) return timeMs
    const isSudden = this.#clock.isSudden(clockMs, timeMs, jump.arrivedMs)
    return !isAtEnd || (isSudden && this.#awaitsWitnesses(jump.arrivedMs)) ? undefined : timeMs
  }

  /** The wait ends with a fetch, so that an outage does not count as silence. */
  #awaitsWitnesses(arrivedMs: WallMs): boolean {
    const isTest = this.#deps.isClockStopped !== undefined
    const { isTimed, isFollowed, isStrict, isOnlyLookingUp } = this.plan
    if (isTest || isOnlyLookingUp || !(isTimed || isFollowed || isStrict)) return false
    const waitMs = Math.min(this.#quietMsMax, isStrict ? Infinity : JUMP_WAIT_MS)
    return Math.max(0, this.fetches.atEndMs - arrivedMs) < waitMs
  }

  get #current(): Witness {
    const { offset, sizeBytes, writtenMs } = this.record
    const [timeMs, arrivedMs, presentMs] = [this.#validMs, this.arrivedMs, this.#presentMs]
    return { offset, eventMs: timeMs, timeMs, arrivedMs, presentMs, writtenMs, sizeBytes }
  }

  /** Returns a fetched record after the current one. Callers must not skip an index. */
  readonly #witnessAt = (index: number): Witness | undefined => {
    const witnesses = this.#witnesses
    while ((witnesses[0]?.offset ?? Infinity) <= this.record.offset) witnesses.shift()
    const next =
      index < witnesses.length ? undefined : this.#queue.peek(this, this.#queue.offset + 1)
    if (next !== undefined) witnesses.push(this.#witnessOf(next.reader, next.arrivedMs))
    return witnesses[index]
  }

  #witnessOf(reader: BatchReader, arrivedMs: WallMs): Witness {
    this.#later.read(reader)
    const { offset, sizeBytes, timestampMs: writtenMs } = reader
    const eventMs = this.#validMsOf(this.#later)
    const timeMs = this.#witnessedMs(this.#later, eventMs)
    const presentMs = this.#presentMsOf(this.#later, arrivedMs)
    return { offset, eventMs, timeMs, arrivedMs, presentMs, writtenMs, sizeBytes }
  }

  /**
   * Returns the time that a record shows to have come. Without windows and timers, no `grace`
   * covers delayed events, so such an event counts with the time at which it was written.
   */
  #witnessedMs({ writtenMs }: InputRecord, timeMs: EventMs): EventMs {
    const { isTimed, isFollowed } = this.plan
    if (isTimed || isFollowed || timeMs < 0 || writtenMs - timeMs > DELAY_MS_MAX) return timeMs
    return Math.max(timeMs, writtenMs)
  }

  #tieAt(offset: number): string {
    return recordTie(this.plan.rank, this.partition, offset)
  }

  #seenMs(offset: number): WallMs {
    const { fetches } = this
    if (offset >= fetches.known.toOffset) fetches.know(this.readTo, this.#deps.wallClock.nowMs())
    return Math.min(fetches.known.atMs, this.arrivedMs)
  }
}
