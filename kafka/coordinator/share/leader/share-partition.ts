/**
 * The delivery state machine of one share-partition (KIP-932). It is synchronous and does no I/O.
 *
 *   available -> acquired -> acknowledged
 *       ^-----------|-> archiving -> archived
 *
 * A record is first scanned, which admits it to the in-flight window, and then acquired. The window
 * is limited by the number of unfinished records, not by the distance between their offsets, so a
 * record that takes long does not hold up the ones after it. Records that wait for a retry have
 * a separate, much higher limit. If keys take turns, keyed-backlog.ts admits the records instead.
 *
 * Invariants: a record has at most one holder, and a finished record stays finished.
 */

import type { Clock } from '../../../../base/clock.ts'
import { INVALID_RECORD_STATE } from '../../../../base/wire/errors.ts'
import { RECONNECT_MS } from '../../../../base/wire/queue/share-topics.ts'
import type { Failure } from '../../../api/spec.ts'
import type { KeyState } from '../key-positions.ts'
import {
  ABANDONED,
  ACKNOWLEDGED,
  ACQUIRED,
  ARCHIVED,
  ARCHIVING,
  AVAILABLE,
  DELIVERY_COUNT_MAX,
  POSTPONED,
  REJECTED,
  RELEASED,
  type StateBatch,
  sizeOf,
  WITHHELD,
} from '../state-batches.ts'
import type { Acknowledgement } from './acknowledgements.ts'
import {
  type BatchSource,
  Delivery,
  type FetchBudget,
  type LogBatch,
  type OffsetRange,
} from './delivery.ts'
import { InFlight, type Range } from './in-flight.ts'
import type { KeyCounts, LeftOut } from './key-counts.ts'
import type { IsCancelled } from './key-turns.ts'
import { DUE_NOW, KeyedBacklog } from './keyed-backlog.ts'
import type { ShareProbe } from './probe.ts'
import { NOTHING, type ScanBudget } from './scan-budget.ts'
import { backoffMs, type DeliverySettings } from './settings.ts'

export interface SharePartitionDeps {
  readonly clock: Pick<Clock, 'nowMs' | 'monotonicMs'>
  readonly probe: ShareProbe
  /** The owner must release this object from the budget. */
  readonly scanBudget: ScanBudget
  settings(): DeliverySettings
  /** A cancelled record is never delivered again. It applies only while keys take turns. */
  readonly isCancelled: IsCancelled
  /** Returns a positive number that no other write of this leader epoch has. */
  nextWriteId(): number
  /** Reports records that are archived without the knowledge of any consumer. */
  onDropped?(range: OffsetRange): void
}

export interface StoredState {
  readonly startOffset: number
  readonly batches: readonly StateBatch[]
  readonly keyStates: readonly KeyState[]
}

/** Limits memory, because each record that waits for a retry can add a range and a stored batch. */
const RETRYING_MAX = 50_000
const NO_KEYS = { waitingCount: 0, keys: [], pastStarts: [], windowFromMs: 0, windowToMs: 0 }

export class SharePartition {
  /** Records that failed without a dead-letter topic, and unfinished ones that were deleted. */
  readonly losses = { discarded: 0, deleted: 0 }
  readonly #deps: SharePartitionDeps
  readonly #flight: InFlight
  /** Undefined while records are delivered in offset order. */
  #keyed: KeyedBacklog | undefined
  /** The ID of the last write, or 0 if the stored state has no keys. */
  #writeId: number
  /** The offsets of spare deliveries that their holders process alone. */
  readonly #alone = new Set<number>()
  /** The cancelled records that are still held. */
  readonly #aborting = new Set<number>()
  /** The members whose locks are stored. */
  readonly #keepers = new Set<string>()
  #hasNewLocks = false
  /** Without `#keyed`, the unfinished records below this offset have been scanned. */
  #scannedTo: number
  #settings: DeliverySettings
  #deadlineMs = Number.POSITIVE_INFINITY
  #hasChanges = false
  /** The node's limit on the ranges of the records that wait for a retry, without `#keyed`. */
  #rangesMax = RETRYING_MAX

  constructor(deps: SharePartitionDeps, { startOffset, batches, keyStates: [keys] }: StoredState) {
    this.#deps = deps
    const owner = {
      firstWaiting: () => this.#keyed?.turns.firstWaiting ?? Number.POSITIVE_INFINITY,
      onFinished: (first: number, last: number) => this.#keyed?.onFinished(first, last),
    }
    this.#flight = new InFlight(owner, startOffset, batches, keys?.frontier)
    this.#writeId = keys?.writeId ?? 0
    this.#scannedTo = this.#flight.startOffset
    this.#settings = deps.settings()
    if (this.#settings.isKeyed || (keys?.keys.length ?? 0) > 0) {
      this.#keyed = new KeyedBacklog(
        deps.clock,
        this.#flight,
        this.#settings,
        deps.isCancelled,
        keys && { ...keys, startOffset },
      )
    }
    this.#limitBackoffs()
    this.#forgetDelays()
    for (const { holder } of batches) if (holder !== '') this.#keepers.add(holder)
    // The holders need time to find this leader.
    const lockedUntilMs = deps.clock.monotonicMs() + this.#settings.lockDurationMs
    this.#updateHeld((range) => this.#lockUntil(range, lockedUntilMs))
  }

  get inFlight(): Pick<InFlight, 'startOffset' | 'endOffset' | 'ranges' | 'count'> {
    return this.#flight
  }

  /** The monotonic time at which `expire` must be called. It may be earlier than necessary. */
  get deadlineMs(): number {
    return this.#deadlineMs
  }

  get hasChanges(): boolean {
    return this.#hasChanges || (this.#keyed?.turns.needsWrite ?? this.#flight.hasFinished)
  }

  /**
   * True if there are new locks to store, or offsets without a job that a queue has passed. That
   * can wait, because most often the end of a job needs a write first.
   */
  get hasMinorChanges(): boolean {
    return this.#hasNewLocks || (this.isKeyed && this.#flight.hasFinished)
  }

  get isKeyed(): boolean {
    return this.#keyed !== undefined
  }

  /** True if waiting records keep later ones from being delivered, or from taking turns. */
  get isWaitingFull(): boolean {
    const keyed = this.#keyed
    return keyed ? keyed.isFull || keyed.turns.isCrowded : this.#isRetryingFull
  }

  get #isRetryingFull(): boolean {
    const { retrying, ranges } = this.#flight
    return retrying >= RETRYING_MAX || Math.min(retrying, ranges.length) >= this.#rangesMax
  }

  /** True if the scan for keys has stopped at a limit. */
  get isScanFull(): boolean {
    return this.#keyed?.isFull === true
  }

  /** True if only records beyond a limit on keys or on waiting records could be delivered. */
  get isStalled(): boolean {
    return this.isScanFull && this.readyCount === 0
  }

  /** The number of records that wait for a turn of their key, or for a retry before it. */
  get withheldCount(): number {
    return this.#flight.count(WITHHELD) + (this.#keyed?.waitingCount ?? 0)
  }

  /** An upper bound of the scanned records that could be acquired now. */
  get readyCount(): number {
    return this.#flight.count(AVAILABLE) + (this.#keyed?.mayHaveTurns ? this.withheldCount : 0)
  }

  /** Returns the first record that waits only for a member, or else the end of the scanned ones. */
  firstReady(): number {
    const flight = this.#flight
    const nowMs = this.#deps.clock.nowMs()
    const isIdle = flight.count(ACQUIRED) === 0
    // While members work, a retry is about to be delivered, and says nothing about the backlog.
    const first = flight.ranges.find(({ deliveryState, deliveryCount, dueMs }) => {
      const isInLine = deliveryState === WITHHELD && isIdle && this.#keyed!.mayHaveTurns
      const isReady = isInLine || (deliveryState === AVAILABLE && (deliveryCount === 0 || isIdle))
      return isReady && dueMs <= nowMs
    })
    const inLine = this.#keyed?.turns.firstInLine() ?? Number.POSITIVE_INFINITY
    return Math.min(first?.firstOffset ?? flight.endOffset, inLine)
  }

  /** Counts the unfinished records below `inFlight.endOffset`. Returns false if it cannot yet. */
  countKeys(counts: KeyCounts, leftOut: LeftOut): boolean {
    return this.#keyed?.count(counts, leftOut) ?? false
  }

  stateOf(offset: number, keyId: number): 'waiting' | 'running' | 'finished' {
    const state = this.#flight.at(offset)?.deliveryState
    if (state === ACQUIRED) return 'running'
    if (state !== undefined) return state === ARCHIVING ? 'finished' : 'waiting'
    const isWaiting =
      offset >= this.#flight.endOffset || this.#keyed?.turns.isWaiting(offset, keyId)
    return isWaiting ? 'waiting' : 'finished'
  }

  isClearOf(keyId: number, belowOffset: number): boolean {
    return this.#keyed?.isClearOf(keyId, belowOffset) ?? false
  }

  get isAborting(): boolean {
    return this.#aborting.size > 0
  }

  /** Returns the cancelled records that the member holds. */
  cancelledOf(memberId: string): number[] {
    return [...this.#aborting].filter((offset) => this.#flight.at(offset)?.holder === memberId)
  }

  /** Called when more records of these keys are cancelled. */
  onCancelled(keyIds: Iterable<number>): void {
    for (const keyId of keyIds) this.#keyed?.turns.onCancelled(keyId)
    this.#applyCancellations()
  }

  #applyCancellations(): void {
    const open = this.#keyed?.takeCancelled() ?? []
    for (const offset of open) {
      // A record that has failed before its cancellation still gets its dead letter.
      if (this.#flight.at(offset)?.deliveryState !== ARCHIVING) this.#aborting.add(offset)
    }
    if (open.length > 0) this.#archiveCancelled()
  }

  /** A cancelled record keeps its lock, because the limits of its key apply while it runs. */
  #archiveCancelled(): void {
    for (const offset of this.#aborting) {
      const state = this.#flight.at(offset)?.deliveryState
      if (state === ACQUIRED) continue
      this.#aborting.delete(offset)
      if (state === undefined) continue
      this.#flight.update(offset, offset, state, (range) => this.#settle(range, ARCHIVED))
    }
  }

  /** Gives up the permits that a later load would count as used. Returns true if there were any. */
  unreserve(): boolean {
    return this.#keyed?.turns.unreserve() ?? false
  }

  /** Returns the changes since the last call, for the share coordinator. */
  takeChanges(): StoredState {
    const flight = this.#flight
    this.#hasChanges = false
    this.#hasNewLocks = false
    const previousId = this.#writeId
    const isFirst = previousId === 0 && this.isKeyed
    if (isFirst) {
      flight.storeAll()
      this.#keyed!.turns.storeAll()
    }
    const { endOffset } = flight
    const keys = this.#keyed?.onWriting() ?? {
      ...NO_KEYS,
      frontier: endOffset,
      countedTo: endOffset,
    }
    if (isFirst || previousId !== 0) this.#writeId = this.#deps.nextWriteId()
    const keyStates = this.#writeId === 0 ? [] : [{ ...keys, writeId: this.#writeId, previousId }]
    return {
      startOffset: flight.startOffset,
      batches: flight.takeChanges(this.#keepers),
      keyStates,
    }
  }

  /** Called once the changes taken so far are stored. Returns true if that may free records. */
  onStored(): boolean {
    this.#keyed?.onStored()
    return this.#keyed !== undefined && (this.#keyed.mayHaveTurns || !this.#settings.isKeyed)
  }

  /** Reads the keys of some more records, if keys take turns. Must precede each acquisition. */
  scanKeys(log: BatchSource): void {
    this.#refreshSettings()
    if (this.#flight.startOffset < log.startOffset) this.#archiveDeleted(log.startOffset)
    const keyed = this.#keyed
    const { scanBudget } = this.#deps
    if (keyed === undefined) {
      const usage = { ...NOTHING, open: this.#flight.ranges.length }
      this.#rangesMax = scanBudget.update(this, usage).open
      return
    }
    const deleted = keyed.scan(log, scanBudget.update(this, keyed.usage))
    const { waitingCount } = keyed
    this.#applyCancellations()
    if (keyed.isFull && keyed.waitingCount < waitingCount) log.defer()
    scanBudget.update(this, keyed.usage)
    if (deleted !== undefined) this.#onDeleted(deleted)
    // Keys stop taking turns only once their positions have been removed.
    if (!this.#settings.isKeyed && keyed.turns.hasChangedKeys) this.#hasChanges = true
  }

  /** Acquires records until the budget, the permits or the records run out. */
  acquire(log: BatchSource, budget: FetchBudget, permits = Number.POSITIVE_INFINITY): Delivery {
    const flight = this.#flight
    const keyed = this.#keyed
    const delivery = new Delivery(budget)
    const nowMs = this.#deps.clock.nowMs()
    const lockedUntilMs = this.#deps.clock.monotonicMs() + this.#settings.lockDurationMs
    // Records that have had their turn, and did not fit into an earlier response, go first.
    if (keyed !== undefined && this.#nextDeliverable(0, nowMs, budget) === undefined) {
      const wanted = Math.min(budget.records, this.#settings.inFlightMax - flight.active)
      keyed.giveTurns(Math.min(wanted, permits))
      delivery.isLimited = permits < wanted && keyed.turns.mayHaveTurns
    }
    for (let offset = flight.startOffset; budget.records > 0;) {
      const range = this.#nextDeliverable(offset, nowMs, budget)
      if (range === undefined) {
        offset = this.#scannedTo
        if (keyed === undefined && this.#scan(log, budget)) continue
        break
      }
      const { firstOffset } = range
      const batch = log.batchAt(firstOffset)
      if (batch === undefined) break
      // Compaction may have removed the records since they were scanned.
      const lastInBatch = Math.min(batch.lastOffset, range.lastOffset)
      if (this.#archiveHoles(batch, firstOffset, lastInBatch)) continue
      if (keyed !== undefined && this.#delay(batch, firstOffset, lastInBatch, nowMs)) {
        log.defer()
        continue
      }
      // More records than the limit are available after keys have stopped taking turns.
      const locks = delivery.fits(batch) ? this.#settings.inFlightMax - flight.count(ACQUIRED) : 0
      const wanted = Math.min(locks, this.#countToDeliver(range, batch, budget))
      const count = Math.min(wanted, permits - delivery.count)
      delivery.isLimited ||= count < wanted
      if (count <= 0) break
      offset = firstOffset + count
      const lastOffset = offset - 1
      const deliveryCount = range.deliveryCount + 1
      const wasAbandoned = budget.keepsLocks && range.cause === ABANDONED
      this.#lock(firstOffset, lastOffset, budget, lockedUntilMs)
      delivery.add(batch, { firstOffset, lastOffset, deliveryCount, wasAbandoned })
      if (this.#mustIsolate(range, budget)) budget.records = 0
    }
    if (keyed !== undefined) this.#wakeAt(keyed.wakeMs, nowMs)
    return delivery
  }

  #wakeAt(wallMs: number, nowMs: number): void {
    if (wallMs <= nowMs) return
    this.#deadlineMs = Math.min(this.#deadlineMs, this.#deps.clock.monotonicMs() + wallMs - nowMs)
  }

  #lock(firstOffset: number, lastOffset: number, budget: FetchBudget, untilMs: number): void {
    const { probe } = this.#deps
    const { memberId, keepsLocks } = budget
    if (keepsLocks) this.#keepers.add(memberId)
    this.#hasNewLocks ||= keepsLocks
    this.#keyed?.turns.onTurnEnded(firstOffset, lastOffset, true)
    this.#flight.update(firstOffset, lastOffset, AVAILABLE, (range) => {
      probe.delivered += sizeOf(range)
      if (range.deliveryCount > 0) probe.redelivered += sizeOf(range)
      range.deliveryState = ACQUIRED
      range.deliveryCount++
      range.holder = memberId
      range.isDirty ||= keepsLocks
      this.#lockUntil(range, untilMs)
    })
  }

  #lockUntil(range: Range, untilMs: number): void {
    range.lockedUntilMs = untilMs
    this.#deadlineMs = Math.min(this.#deadlineMs, untilMs)
  }

  /** Returns the first scanned records from `offset` on that the member may acquire now. */
  #nextDeliverable(offset: number, nowMs: number, budget: FetchBudget): Range | undefined {
    const flight = this.#flight
    if (flight.count(AVAILABLE) === 0) return undefined
    const { ranges } = flight
    const scannedTo = this.isKeyed ? flight.endOffset : this.#scannedTo
    for (let i = flight.indexOf(offset); i < ranges.length; i++) {
      const range = ranges[i]!
      if (range.firstOffset >= scannedTo) break
      if (range.deliveryState !== AVAILABLE) continue
      if (range.dueMs > nowMs) {
        this.#wakeAt(range.dueMs, nowMs)
        continue
      }
      // Two suspects in one process would both be blamed if one of them crashed it.
      if (this.#isSuspect(range, range.deliveryCount + 1) && budget.holdsSuspect()) continue
      const firstOffset = Math.max(offset, range.firstOffset)
      const lastOffset = Math.min(range.lastOffset, scannedTo - 1)
      if (firstOffset <= lastOffset) return { ...range, firstOffset, lastOffset }
    }
    return undefined
  }

  /**
   * Records that have failed several times are delivered apart from all others: half of them at a
   * time, and one at a time on the last attempt. This isolates a record that crashes its consumer.
   */
  #countToDeliver(range: Range, batch: LogBatch, budget: FetchBudget): number {
    const count = Math.min(range.lastOffset, batch.lastOffset) - range.firstOffset + 1
    if (!this.#mustIsolate(range, budget)) {
      return budget.isStrict ? Math.min(count, budget.records) : count
    }
    if (!budget.isUnused) return 0
    if (range.deliveryCount + 1 >= this.#limitFor(budget.keepsLocks)) return 1
    return Math.min(Math.ceil(count / 2), budget.records)
  }

  /** A member that keeps its locks also reports its failures, so a release is not a crash. */
  #mustIsolate({ deliveryCount, cause }: Range, { keepsLocks }: FetchBudget): boolean {
    if (this.#isPlainRetry(cause)) return false
    if (keepsLocks && cause !== ABANDONED && deliveryCount < this.#settings.deliveryLimit) {
      return false
    }
    return deliveryCount >= Math.ceil(this.#limitFor(keepsLocks) / 2)
  }

  /** Such a record has crashed nobody and has no last attempt, so it needs no isolation. */
  #isPlainRetry(cause: number): boolean {
    return cause === RELEASED && this.#settings.keepsRetrying
  }

  /** A member that keeps no locks can set only its group's limit, so it gets at least that. */
  #limitFor(keepsLocks: boolean): number {
    const { deliveryLimit, groupDeliveryLimit } = this.#settings
    return keepsLocks ? deliveryLimit : Math.max(deliveryLimit, groupDeliveryLimit)
  }

  #isSuspect({ cause }: Range, attempt: number): boolean {
    if (this.#isPlainRetry(cause)) return false
    const { deliveryLimit } = this.#settings
    return attempt > deliveryLimit || (attempt === deliveryLimit && cause === ABANDONED)
  }

  /** Whether the member holds the last attempt of a record whose previous holder disappeared. */
  holdsSuspect(memberId: string): boolean {
    return this.#flight.ranges.some(
      (range) => range.holder === memberId && this.#isSuspect(range, range.deliveryCount),
    )
  }

  /** Returns the offset of the next record to scan. Only unfinished records need it. */
  #nextToScan(): number {
    const flight = this.#flight
    const range = flight.ranges[flight.indexOf(this.#scannedTo)]
    return Math.max(this.#scannedTo, range?.firstOffset ?? flight.endOffset)
  }

  /** Scans one batch, or as much of it as fits in the window. Returns false if nothing was done. */
  #scan(log: BatchSource, budget: FetchBudget): boolean {
    const flight = this.#flight
    const firstOffset = Math.max(this.#nextToScan(), log.startOffset)
    const { inFlightMax } = this.#settings
    const room = Math.min(inFlightMax - flight.active, RETRYING_MAX - flight.retrying)
    const isNew = firstOffset >= flight.endOffset
    if (isNew && (room <= 0 || this.#isRetryingFull)) return false
    const batch = log.batchAt(firstOffset)
    if (batch === undefined) return false
    let { lastOffset } = batch
    if (batch.bytes !== undefined) {
      const limit = isNew ? firstOffset + room - 1 : flight.endOffset - 1
      // Part of a batch costs as many bytes as all of it, so leave the batch to a later request.
      if (isNew && lastOffset > limit && !budget.isUnused && !budget.isStrict) return false
      lastOffset = Math.min(lastOffset, limit)
      flight.extend(lastOffset, AVAILABLE)
    }
    this.#scannedTo = lastOffset + 1
    this.#archiveHoles(batch, firstOffset, lastOffset)
    if (batch.bytes !== undefined) this.#applyDelay(batch, firstOffset, lastOffset)
    return true
  }

  /** Returns the time before which the records of a batch are not delivered, or 0. */
  #dueMsOf(batch: LogBatch): number {
    const { deliveryDelayMs } = this.#settings
    if (deliveryDelayMs === 0) return 0
    return Math.min(batch.maxTimestampMs + deliveryDelayMs, Number.MAX_SAFE_INTEGER)
  }

  #applyDelay(batch: LogBatch, firstOffset: number, lastOffset: number): void {
    const dueMs = this.#dueMsOf(batch)
    this.#flight.update(firstOffset, lastOffset, AVAILABLE, (range) => {
      if (isUndelivered(range)) range.dueMs = dueMs
    })
  }

  /** Withholds records of one range that have had their turn before they are due. */
  #delay(batch: LogBatch, firstOffset: number, lastOffset: number, nowMs: number): boolean {
    const dueMs = this.#dueMsOf(batch)
    if (dueMs <= nowMs || !isUndelivered(this.#flight.at(firstOffset)!)) return false
    this.#keyed!.turns.onTurnEnded(firstOffset, lastOffset, false)
    this.#flight.update(firstOffset, lastOffset, AVAILABLE, (range) => this.#await(range, dueMs))
    return true
  }

  /** Lets an available range be delivered from `dueMs` on. */
  #await(range: Range, dueMs: number): void {
    range.dueMs = dueMs
    this.#keyed?.withhold(range)
  }

  /** Archives the offsets that have no record to deliver. Returns true if there were any. */
  #archiveHoles(batch: LogBatch, firstOffset: number, lastOffset: number): boolean {
    if (batch.bytes !== undefined && !batch.hasHoles) return false
    const records = batch.bytes === undefined ? [] : batch.records()
    if (records === undefined) return false
    const before = this.#flight.unfinished
    let next = firstOffset
    for (const { offset } of records) {
      if (offset < next || offset > lastOffset) continue
      this.#archiveMissing(next, offset - 1)
      next = offset + 1
    }
    this.#archiveMissing(next, lastOffset)
    return this.#flight.unfinished < before
  }

  /** Archives the records that retention or DeleteRecords has removed. */
  #archiveDeleted(logStartOffset: number): void {
    const flight = this.#flight
    const before = flight.unfinished + Math.max(0, logStartOffset - flight.endOffset)
    const waiting = this.#keyed?.dropBelow(logStartOffset) ?? 0
    this.#archiveMissing(0, logStartOffset - 1)
    const count = waiting + before - flight.unfinished
    if (count > 0) this.#onDeleted(count)
  }

  #onDeleted(count: number): void {
    this.#deps.probe.deleted += count
    this.losses.deleted += count
    this.#hasChanges = true
  }

  /** Archives offsets that are not in the log. A record that is held stays with its holder. */
  #archiveMissing(firstOffset: number, lastOffset: number): void {
    if (lastOffset < firstOffset) return
    for (const state of [WITHHELD, AVAILABLE]) {
      this.#flight.update(firstOffset, lastOffset, state, (one) => this.#settle(one, ARCHIVED))
    }
    this.#flight.extend(lastOffset, ARCHIVED)
  }

  /** Applies all acknowledgements, or none of them if one names a record that is not held. */
  acknowledge(memberId: string, all: readonly Acknowledgement[]): Failure | undefined {
    this.#refreshSettings()
    for (const acknowledgement of all) {
      if (acknowledgement.isDisowned) continue
      const message = this.#whyInvalid(memberId, acknowledgement)
      if (message !== undefined) return { errorCode: INVALID_RECORD_STATE, message }
    }
    const lockedUntilMs = this.#deps.clock.monotonicMs() + this.#settings.lockDurationMs
    for (const one of all) {
      const { firstOffset, lastOffset, type, delayMs, isPostponed, isDisowned, isFailed } = one
      if (isDisowned) {
        this.#disown(memberId, firstOffset, Math.min(lastOffset, this.#flight.endOffset - 1))
        continue
      }
      this.#flight.update(firstOffset, lastOffset, ACQUIRED, (range) => {
        this.#deps.probe.acknowledged[isFailed ? 'reject' : type] += sizeOf(range)
        if (type === 'accept') this.#settle(range, ACKNOWLEDGED)
        else if (type === 'gap') this.#settle(range, ARCHIVED)
        else if (type === 'reject') this.#giveUp(range, REJECTED)
        else if (type === 'renew') this.#lockUntil(range, lockedUntilMs)
        else if (isPostponed) this.#postpone(range, delayMs ?? 0)
        else this.#retry(range, RELEASED, false, delayMs)
      })
    }
    this.#archiveCancelled()
    return undefined
  }

  /** The member is alive, so its records are no crash suspects and need no backoff. */
  #disown(memberId: string, firstOffset: number, lastOffset: number): void {
    this.#flight.update(firstOffset, lastOffset, ACQUIRED, (range) => {
      if (range.holder === memberId) this.#retry(range, RELEASED, true, 0)
    })
  }

  #whyInvalid(memberId: string, acknowledgement: Acknowledgement): string | undefined {
    const { firstOffset, lastOffset, type } = acknowledgement
    const flight = this.#flight
    const notHeld = (offset: number) =>
      `The member does not hold the record at offset ${offset}. Its lock may have expired.`
    if (type === 'renew' && !this.#settings.isRenewalEnabled) {
      return 'Locks cannot be renewed, because share.renew.acknowledge.enable is false.'
    }
    // Kafka ignores acknowledgements below the start offset. But a confirmed renewal promises a
    // lock, and a confirmed accept that the record was finished by this member and no other way.
    const isPromise = type === 'renew' || type === 'accept'
    if (isPromise && firstOffset < flight.startOffset) return notHeld(firstOffset)
    if (lastOffset >= flight.endOffset) return notHeld(Math.max(firstOffset, flight.endOffset))
    for (let offset = Math.max(firstOffset, flight.startOffset); offset <= lastOffset;) {
      const range = flight.at(offset)
      if (range?.holder !== memberId) return notHeld(offset)
      offset = range.lastOffset + 1
    }
    return undefined
  }

  /**
   * Releases the records of a member whose session has ended. After an orderly close they have not
   * failed, so they are available again without a backoff.
   */
  releaseAll(memberId: string, isOrderly: boolean): void {
    const isKept = !isOrderly && this.#keepers.has(memberId)
    const untilMs = this.#deps.clock.monotonicMs() + RECONNECT_MS
    this.#updateHeld((range) => {
      if (range.holder !== memberId) return
      if (isKept) this.#lockUntil(range, Math.min(range.lockedUntilMs, untilMs))
      else if (isOrderly) this.#retry(range, RELEASED, true, 0)
      else this.#retry(range, ABANDONED, true)
    })
    this.#forgetKeepers()
  }

  /** Renews all locks of a member, and adds `extraMs` in which it cannot send requests. */
  extendAll(memberId: string, extraMs: number): void {
    if (!this.#settings.isRenewalEnabled || !this.#keepers.has(memberId)) return
    const untilMs = this.#deps.clock.monotonicMs() + this.#settings.lockDurationMs + extraMs
    this.#updateHeld((range) => {
      if (range.holder === memberId) range.lockedUntilMs = Math.max(range.lockedUntilMs, untilMs)
    })
  }

  #forgetKeepers(): void {
    if (this.#keepers.size === 0) return
    const holders = new Set(this.#flight.ranges.map(({ holder }) => holder))
    for (const memberId of this.#keepers) if (!holders.has(memberId)) this.#keepers.delete(memberId)
  }

  /**
   * Called when a member stops fetching the partition. If it holds just one record, on a spare
   * delivery, it declares that it processes that record alone, which makes the delivery the last.
   */
  onForgotten(memberId: string): void {
    const [held, other] = this.#flight.ranges.filter(({ holder }) => holder === memberId)
    if (held === undefined || other !== undefined || sizeOf(held) > 1) return
    const deliveryLimit = this.#limitFor(this.#keepers.has(memberId))
    if (held.deliveryCount > deliveryLimit) this.#alone.add(held.firstOffset)
  }

  /** Releases the records whose locks have expired. */
  expire(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    this.#deadlineMs = Number.POSITIVE_INFINITY
    this.#updateHeld((range) => {
      // Mutation test: share-lock-expires-early
      if (range.lockedUntilMs <= nowMs) this.#retry(range, ABANDONED, true)
      else this.#deadlineMs = Math.min(this.#deadlineMs, range.lockedUntilMs)
    })
  }

  #updateHeld(change: (range: Range) => void): void {
    this.#refreshSettings()
    this.#flight.update(0, this.#flight.endOffset - 1, ACQUIRED, change)
    this.#archiveCancelled()
  }

  /** Returns the records that are stored as archiving, provided that no write is in flight. */
  deadLetters(): StateBatch[] {
    if (this.#flight.count(ARCHIVING) === 0) return []
    const { deliveryLimit, spareDeliveries } = this.#settings
    const countMax = spareDeliveries > 0 ? deliveryLimit : Number.POSITIVE_INFINITY
    return this.#flight.ranges
      .filter(({ deliveryState, isDirty }) => deliveryState === ARCHIVING && !isDirty)
      .map((range) => ({ ...range, deliveryCount: Math.min(range.deliveryCount, countMax) }))
  }

  /** Called once the dead-letter records for these offsets are replicated. */
  archive(firstOffset: number, lastOffset: number): void {
    this.#flight.update(firstOffset, lastOffset, ARCHIVING, (one) => this.#settle(one, ARCHIVED))
  }

  /** A delivery is interrupted if it ends without an acknowledgement. */
  #retry(range: Range, cause: number, isInterrupted: boolean, delayMs?: number): void {
    const { probe, clock } = this.#deps
    const { spareDeliveries, keepsRetrying } = this.#settings
    const deliveryLimit = keepsRetrying
      ? Number.POSITIVE_INFINITY
      : this.#limitFor(this.#keepers.has(range.holder))
    const spare = isInterrupted && !this.#alone.has(range.firstOffset) ? spareDeliveries : 0
    if (cause === ABANDONED) probe.abandoned += sizeOf(range)
    if (range.deliveryCount >= deliveryLimit + spare) {
      probe.exhausted += sizeOf(range)
      const { firstOffset, lastOffset } = range
      if (isInterrupted && this.#settings.deadLetterTopic === '')
        this.#deps.onDropped?.({ firstOffset, lastOffset })
      this.#giveUp(range, cause)
      return
    }
    // Mutation test: share-release-keeps-lock
    this.#settle(range, AVAILABLE)
    const waitMs =
      delayMs ?? backoffMs(this.#settings, Math.min(range.deliveryCount, deliveryLimit))
    // The last delivery becomes a spare one, whose count tells the consumer to process it alone.
    if (spare > 0 && cause === ABANDONED && range.deliveryCount === deliveryLimit - 1) {
      range.deliveryCount = deliveryLimit
    }
    range.deliveryCount = Math.min(range.deliveryCount, DELIVERY_COUNT_MAX - 1)
    range.cause = cause
    this.#await(range, waitMs > 0 ? clock.nowMs() + waitMs : 0)
  }

  #postpone(range: Range, delayMs: number): void {
    this.#settle(range, AVAILABLE)
    range.deliveryCount--
    range.cause = POSTPONED
    this.#await(range, delayMs > 0 ? this.#deps.clock.nowMs() + delayMs : 0)
  }

  #giveUp(range: Range, cause: number): void {
    this.#settle(range, this.#settings.deadLetterTopic === '' ? ARCHIVED : ARCHIVING)
    range.cause = cause
    if (range.deliveryState === ARCHIVED) this.losses.discarded += sizeOf(range)
  }

  /** Ends the lock, if there is one, and marks the range for the next write. */
  #settle(range: Range, deliveryState: number): void {
    for (const offset of this.#alone) {
      if (offset >= range.firstOffset && offset <= range.lastOffset) this.#alone.delete(offset)
    }
    range.deliveryState = deliveryState
    range.holder = ''
    range.lockedUntilMs = 0
    range.dueMs = 0
    range.isDirty = true
    this.#hasChanges = true
  }

  /** Shortens the waits that began under a longer backoff than the group has now. */
  #limitBackoffs(): void {
    const nowMs = this.#deps.clock.nowMs()
    for (const state of [AVAILABLE, WITHHELD]) {
      this.#flight.update(0, this.#flight.endOffset - 1, state, (range) => {
        if (range.deliveryCount === 0 || range.cause === POSTPONED) return
        range.dueMs = Math.min(range.dueMs, nowMs + backoffMs(this.#settings, range.deliveryCount))
      })
    }
  }

  /** Applies changed settings to the records that are in flight. */
  #refreshSettings(): void {
    const flight = this.#flight
    const before = this.#settings
    const settings = this.#deps.settings()
    this.#settings = settings
    if (!settings.isKeyed && this.#keyed?.isEmpty) {
      this.#keyed = undefined
      this.#scannedTo = flight.startOffset
      flight.update(0, flight.endOffset - 1, WITHHELD, (range) => {
        range.deliveryState = AVAILABLE
      })
    }
    if (settings === before) return
    if (settings.isKeyed && this.#keyed === undefined) {
      this.#keyed = new KeyedBacklog(this.#deps.clock, flight, settings, this.#deps.isCancelled)
      this.#keyed.awaitWrite()
      this.#hasChanges = true
    }
    this.#keyed?.configure(settings)
    const { deliveryDelayMs, retryBackoffMs, retryBackoffMaxMs } = settings
    if (retryBackoffMs < before.retryBackoffMs || retryBackoffMaxMs < before.retryBackoffMaxMs) {
      this.#limitBackoffs()
    }
    if (deliveryDelayMs !== before.deliveryDelayMs) this.#forgetDelays()
  }

  /** Makes each record that has not been delivered get its delay from the present settings. */
  #forgetDelays(): void {
    this.#scannedTo = this.#flight.startOffset
    this.#flight.update(0, this.#flight.endOffset - 1, WITHHELD, (range) => {
      if (isUndelivered(range)) range.dueMs = Math.min(range.dueMs, DUE_NOW)
    })
  }
}

function isUndelivered({ deliveryCount, cause }: Range): boolean {
  return deliveryCount === 0 && cause !== POSTPONED
}
