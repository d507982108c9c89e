/**
 * Connects the turns of keys (key-turns.ts) to the log and to the records in flight. The open
 * records are in flight: withheld until their turn, and then available. The waiting ones are not.
 *
 * A new leader first reads the keys of the open records, and then scans on from the frontier, so a
 * key without a backlog is served immediately. A second scan catches up with the first, and finds
 * the waiting records of the keys that have a stored position. It starts at the lowest position,
 * which may be far back, so it alternates with a third scan that serves the idle keys ahead of it.
 */

import type { Clock } from '../../../../base/clock.ts'
import { countWhile } from '../../../../base/sorted.ts'
import { NO_KEY } from '../../../../base/wire/queue/key-id.ts'
import { type KeyState, NO_POSITION } from '../key-positions.ts'
import { ACQUIRED, ARCHIVED, AVAILABLE, WITHHELD } from '../state-batches.ts'
import type { BatchSource, LogBatch, OffsetRange } from './delivery.ts'
import type { InFlight, Range } from './in-flight.ts'
import type { KeyCounts, LeftOut } from './key-counts.ts'
import { type IsCancelled, KeyTurns } from './key-turns.ts'
import { NOTHING, type ScanLimits, type ScanUsage } from './scan-budget.ts'
import type { DeliverySettings } from './settings.ts'

/** The scan stops at these limits, so that later records wait in the order of the log. */
export const WAITING_MAX = 2_000_000
export const KEYS_MAX = 50_000
/** Their 8 MB must fit into one record of the coordinator, beside the rest of the state. */
export const PAST_STARTS_MAX = 1_000_000
/** Resting keys may exceed the limit on keys by this share, so that many are retired together. */
const RESTING_SHARE = 0.1
/** Limits the time for which one scan blocks the event loop. */
const RECORDS_PER_SCAN = 10_000
/** The `dueMs` of a withheld record that is due, and not yet in line. */
export const DUE_NOW = 1

export class KeyedBacklog {
  /** True if the scan has stopped at a limit, and has not reached the end of the log since. */
  isFull = false
  readonly turns: KeyTurns
  readonly #clock: Pick<Clock, 'nowMs'>
  readonly #flight: InFlight
  #settings: DeliverySettings
  /** The keys of the records below this offset are known, apart from those that are behind. */
  #scannedTo: number
  #caughtUpTo: number
  /** Set while it is the turn of the third scan, which reads from `start` for one key. */
  #ahead: { readonly keyId: number; readonly start: number } | undefined
  /** No record from this offset on has opened. */
  #frontier: number
  /** The number of waiting records below `#countedTo`, including those that no scan has found. */
  #waitingCount: number
  #countedTo: number
  /**
   * Set until the scans have found all records of the stored count. If the log has lost records
   * meanwhile, `deleted` is the number of them that have been reported without this count.
   */
  #recount: { deleted: number | undefined } | undefined
  #limits: ScanLimits = { ...NOTHING, storedKeys: 0 }
  #dueMs = 0
  /** A record that finishes before its key is known holds up limited keys until it is stored. */
  #unsure: 'no' | 'unwritten' | 'writing' = 'no'

  constructor(
    clock: Pick<Clock, 'nowMs'>,
    flight: InFlight,
    settings: DeliverySettings,
    isCancelled: IsCancelled,
    stored?: KeyState & { readonly startOffset: number },
  ) {
    this.#clock = clock
    this.#flight = flight
    this.#settings = settings
    const keys = (stored?.keys ?? []).map((key) => {
      const isOld = key.position !== NO_POSITION && key.position < stored!.startOffset
      return isOld ? { ...key, position: stored!.startOffset } : key
    })
    const pastStarts = stored?.pastStarts ?? []
    this.turns = new KeyTurns(clock, settings, { keys, pastStarts }, isCancelled)
    this.#scannedTo = flight.startOffset
    this.#caughtUpTo = this.turns.firstWaiting
    this.#frontier = flight.endOffset
    this.#waitingCount = stored?.waitingCount ?? 0
    this.#countedTo = stored?.countedTo ?? 0
    if (this.#waitingCount > 0 || this.turns.isAnyBehind) this.#recount = { deleted: undefined }
    flight.update(0, flight.endOffset - 1, AVAILABLE, (range) => this.withhold(range))
  }

  /** The number of waiting records, as far as the log has been scanned by any leader. */
  get waitingCount(): number {
    return this.#waitingCount
  }

  get usage(): ScanUsage {
    const { waitingCount, keyCount, openCount, pastCount } = this.turns
    const open = Math.max(openCount, this.#flight.ranges.length)
    return { records: waitingCount, keys: keyCount, open, starts: pastCount }
  }

  /** True if no record is waiting, and the stored state has no positions. */
  get isEmpty(): boolean {
    return this.turns.firstWaiting === Number.POSITIVE_INFINITY && !this.turns.hasChangedKeys
  }

  /** The wall-clock time at which another record may be ready for a turn. */
  get wakeMs(): number {
    return Math.min(this.#dueMs, this.turns.wakeMs)
  }

  get mayHaveTurns(): boolean {
    return this.turns.mayHaveTurns || this.wakeMs <= this.#clock.nowMs()
  }

  configure(settings: DeliverySettings): void {
    this.#settings = settings
    this.turns.configure(settings)
    this.#dueMs = 0
  }

  /** Makes a record wait until its `dueMs`, and then for a turn. In line, its `dueMs` is 0. */
  withhold(range: Range): void {
    this.#dueMs = Math.min(this.#dueMs, range.dueMs)
    range.deliveryState = WITHHELD
    range.dueMs = range.dueMs || DUE_NOW
  }

  /**
   * Reads the keys of some more records. When that completes the count of an earlier leader, it
   * returns the number of its records that have turned out to be deleted.
   */
  scan(log: BatchSource, limits: ScanLimits): number | undefined {
    const { turns } = this
    const budget = { records: RECORDS_PER_SCAN }
    this.#limits = limits
    turns.limitOpen(limits)
    while (this.#scanBatch(log, budget));
    if (turns.isAnyBehind && this.#knowsOpen) this.#catchUp(log)
    const recount = this.#recount
    if (!recount || turns.isAnyBehind || this.#flight.endOffset < this.#countedTo) return undefined
    const missing = this.#waitingCount - turns.waitingCount
    this.#waitingCount = turns.waitingCount
    this.#recount = undefined
    return recount.deleted === undefined ? 0 : Math.max(0, missing - recount.deleted)
  }

  get #knowsOpen(): boolean {
    return this.#scannedTo >= this.#flight.endOffset
  }

  #batchAt(log: BatchSource, offset: number, budget: { records: number }): LogBatch | undefined {
    if (budget.records <= 0) return void log.defer()
    const batch = log.batchAt(offset)
    budget.records -= 1 + (batch?.keys().ids.length ?? 0)
    return batch
  }

  #scanBatch(log: BatchSource, budget: { records: number }): boolean {
    const flight = this.#flight
    const from = Math.max(this.#scannedTo, log.startOffset)
    const range = flight.ranges[flight.indexOf(from)]
    this.#scannedTo = Math.max(from, range?.firstOffset ?? flight.endOffset)
    if (range === undefined && !this.#settings.isKeyed) return false
    const batch = this.#batchAt(log, this.#scannedTo, budget)
    if (batch === undefined) {
      this.isFull &&= log.isPending
      return false
    }
    if (range === undefined) return this.#addWaiting(batch)
    const { keys, storedKeys } = this.#limits
    const room = Math.max(keys - this.turns.openCount, storedKeys - this.turns.keyCount)
    if (room < 1) {
      this.isFull = true
      return false
    }
    const endOffset = Math.min(flight.endOffset, this.#scannedTo + Math.floor(room))
    const lastOffset = Math.min(batch.lastOffset, endOffset - 1)
    this.#addOpen(batch, this.#scannedTo, lastOffset)
    this.#scannedTo = lastOffset + 1
    this.#dueMs = 0
    return true
  }

  /** An offset whose record is gone gets a turn too, in which it is archived. */
  #addOpen(batch: LogBatch, firstOffset: number, lastOffset: number): void {
    const { offsets, ids } = batch.keys()
    const { ranges } = this.#flight
    let at = 0
    for (let i = this.#flight.indexOf(firstOffset); i < ranges.length; i++) {
      const range = ranges[i]!
      if (range.firstOffset > lastOffset) break
      const last = Math.min(lastOffset, range.lastOffset)
      for (let offset = Math.max(firstOffset, range.firstOffset); offset <= last; offset++) {
        while (at < offsets.length && offsets[at]! < offset) at++
        this.turns.addOpen(offset, offsets[at] === offset ? ids[at]! : NO_KEY)
      }
    }
  }

  /** Returns false if a limit has stopped the scan. */
  #addWaiting(batch: LogBatch): boolean {
    const flight = this.#flight
    const { offsets, ids } = batch.keys()
    const from = countWhile(offsets.length, (at) => offsets[at]! < flight.endOffset)
    let at = from
    for (; at < offsets.length && this.#hasRoom(offsets[at]!, ids[at]!); at++) {
      const offset = offsets[at]!
      flight.extend(offset - 1, ARCHIVED)
      flight.skip(offset)
      this.turns.addWaiting(offset, ids[at]!)
      if (offset >= this.#countedTo) this.#waitingCount++
    }
    if (at === offsets.length) flight.extend(batch.lastOffset, ARCHIVED)
    else this.isFull = true
    this.#scannedTo = flight.endOffset
    return at === offsets.length
  }

  #hasRoom(offset: number, keyId: number): boolean {
    const { turns } = this
    const keysMax = Math.min(KEYS_MAX, this.#limits.keys)
    if (turns.keyCount >= keysMax && !turns.has(keyId)) {
      if (turns.keyCount - turns.restingCount >= keysMax) return false
      const allMax = keysMax * (1 + RESTING_SHARE)
      if (turns.keyCount >= allMax) turns.retire(Math.min(PAST_STARTS_MAX, this.#limits.starts))
      if (turns.keyCount >= allMax) return false
    }
    if (offset < this.#countedTo) return true
    return this.#waitingCount < Math.min(this.#limits.records, WAITING_MAX)
  }

  /** Advances the second or the third scan. The other one is next, unless nothing could be read. */
  #catchUp(log: BatchSource): void {
    const { turns } = this
    const { endOffset } = this.#flight
    const ahead = this.#ahead
    const from = Math.max(ahead?.start ?? this.#caughtUpTo, log.startOffset)
    const budget = { records: RECORDS_PER_SCAN }
    let offset = from
    while (offset < endOffset && !this.#hasFoundAll) {
      const batch = this.#batchAt(log, offset, budget)
      if (batch === undefined) break
      const { offsets, ids } = batch.keys()
      for (let at = 0; at < offsets.length && offsets[at]! < endOffset; at++) {
        if (offsets[at]! >= offset) turns.addMissed(offsets[at]!, ids[at]!, ahead?.start ?? 0)
      }
      offset = Math.min(batch.lastOffset + 1, endOffset)
    }
    if (this.#hasFoundAll || (ahead === undefined && offset >= endOffset)) {
      turns.onCaughtUp()
      return
    }
    if (offset === from && offset < endOffset) return
    if (ahead === undefined) this.#caughtUpTo = offset
    else turns.onFound(ahead.keyId, offset, offset >= endOffset)
    const key = ahead === undefined ? turns.nextStarved(offset) : undefined
    this.#ahead = key && { keyId: key.id, start: key.foundTo }
    if (!log.isPending) log.defer()
  }

  /** The stored count is never too low, so the rest of the log has nothing once it is reached. */
  get #hasFoundAll(): boolean {
    const isCounted = this.#flight.endOffset >= this.#countedTo
    return isCounted && this.turns.waitingCount >= this.#waitingCount
  }

  /** Makes up to `count` records available, in the order of their keys' turns. */
  giveTurns(count: number): void {
    const flight = this.#flight
    if (this.#dueMs <= this.#clock.nowMs()) this.#lineUpDue()
    if (this.#unsure !== 'no' && this.#settings.keyConcurrency > 0) return
    const { opened, retried } = this.turns.take(count)
    for (const { firstOffset, lastOffset } of rangesOf(opened)) flight.open(firstOffset, lastOffset)
    for (const { firstOffset, lastOffset } of rangesOf(retried)) {
      flight.update(firstOffset, lastOffset, WITHHELD, (range) => {
        range.deliveryState = AVAILABLE
      })
    }
    this.#frontier = Math.max(this.#frontier, (opened.at(-1) ?? -1) + 1)
    this.#waitingCount = Math.max(0, this.#waitingCount - opened.length)
    this.#countDropped()
  }

  /** Drops the cancelled records that are waiting, and returns the open ones. */
  takeCancelled(): number[] {
    const open = this.turns.takeCancelled()
    this.#countDropped()
    return open
  }

  #countDropped(): void {
    const { dropped } = this.turns
    this.#frontier = Math.max(this.#frontier, dropped.endOffset)
    this.#waitingCount = Math.max(0, this.#waitingCount - dropped.count)
    dropped.count = 0
  }

  /** True if the stored state has no record of the key below this offset that has opened. */
  isClearOf(keyId: number, belowOffset: number): boolean {
    return this.#knowsOpen && this.#unsure === 'no' && !this.turns.hasOpen(keyId, belowOffset)
  }

  #lineUpDue(): void {
    const nowMs = this.#clock.nowMs()
    const due: OffsetRange[] = []
    this.#dueMs = Number.POSITIVE_INFINITY
    for (const { firstOffset, lastOffset, deliveryState, dueMs } of this.#flight.ranges) {
      if (firstOffset >= this.#scannedTo) break
      if (deliveryState !== WITHHELD || dueMs === 0) continue
      if (dueMs > Math.max(DUE_NOW, nowMs)) this.#dueMs = Math.min(this.#dueMs, dueMs)
      else due.push({ firstOffset, lastOffset: Math.min(lastOffset, this.#scannedTo - 1) })
    }
    for (const { firstOffset, lastOffset } of due) {
      this.#flight.update(firstOffset, lastOffset, WITHHELD, (range) => {
        range.dueMs = 0
      })
      for (let offset = firstOffset; offset <= lastOffset; offset++) this.turns.onDue(offset)
    }
  }

  /** Drops the waiting records that are no longer in the log, and returns their number. */
  dropBelow(offset: number): number {
    const count = this.turns.dropBelow(offset)
    const unscanned = Math.max(0, Math.min(offset, this.#countedTo) - this.#flight.endOffset)
    if (this.#recount) this.#recount.deleted = (this.#recount.deleted ?? 0) + unscanned
    this.#waitingCount = Math.max(0, this.#waitingCount - count)
    return count
  }

  onFinished(firstOffset: number, lastOffset: number): void {
    if (lastOffset >= this.#scannedTo) this.awaitWrite()
    this.turns.onFinished(firstOffset, Math.min(lastOffset, this.#scannedTo - 1))
  }

  /** Gives no limited key a turn until all changes so far are stored. */
  awaitWrite(): void {
    this.#unsure = 'unwritten'
  }

  /** Returns the state of the keys for a write that begins. */
  onWriting(): Omit<KeyState, 'writeId' | 'previousId'> {
    const { endOffset } = this.#flight
    if (this.#unsure === 'unwritten') this.#unsure = 'writing'
    if (this.turns.firstWaiting === Number.POSITIVE_INFINITY) this.#frontier = endOffset
    const frontier = this.#frontier
    const countedTo = Math.max(this.#countedTo, endOffset)
    const keys = this.turns.onWriting(frontier)
    return { frontier, waitingCount: this.#waitingCount, countedTo, ...keys }
  }

  onStored(): void {
    if (this.#unsure === 'writing') this.#unsure = 'no'
    this.turns.onStored()
  }

  /** Adds the unfinished records that have been scanned. Returns false if some are missing. */
  count(counts: KeyCounts, { keyIds, isLeftOut }: LeftOut): boolean {
    if (!this.#knowsOpen || this.turns.isAnyBehind) return false
    const nowMs = this.#clock.nowMs()
    for (const { id, waiting, firstWaiting, open } of this.turns.records(counts.keyId)) {
      const leftOut = keyIds.has(id) ? this.turns.countWaiting(id, (one) => isLeftOut(one, id)) : 0
      if (waiting > leftOut) counts.add(id, firstWaiting, 'waiting', waiting - leftOut)
      for (const offset of open) {
        const range = this.#flight.at(offset)
        if (range === undefined || isLeftOut(offset, id)) continue
        const idle = range.dueMs > nowMs ? 'retrying' : 'waiting'
        counts.add(id, offset, range.deliveryState === ACQUIRED ? 'running' : idle)
      }
    }
    return true
  }
}

function rangesOf(sorted: Float64Array): OffsetRange[] {
  const ranges: { firstOffset: number; lastOffset: number }[] = []
  for (const offset of sorted) {
    const last = ranges.at(-1)
    if (last?.lastOffset === offset - 1) last.lastOffset = offset
    else ranges.push({ firstOffset: offset, lastOffset: offset })
  }
  return ranges
}
