/**
 * The transaction state machine of one shard: its transactional IDs, each with at most one open
 * transaction. It follows Kafka's coordinator for transaction version 1, where a producer keeps its
 * epoch, and version 2, where every commit or abort bumps the epoch (KIP-890).
 *
 * Invariants:
 * - Markers are written only after the outcome is replicated, so a failover cannot reverse it.
 * - An ID's next transaction starts only after all markers of the previous one are written.
 * - A producer with an older epoch is fenced and changes nothing.
 */
import { assert } from '../../../base/assert.ts'
import {
  CONCURRENT_TRANSACTIONS,
  INVALID_PRODUCER_ID_MAPPING,
  INVALID_TXN_STATE,
  NONE,
  NOT_COORDINATOR,
  PRODUCER_FENCED,
  TRANSACTION_ABORTABLE,
} from '../../../base/wire/errors.ts'
import { type Change, confirm, type Decision, response } from '../decision.ts'
import { type ShardPort, type StateMachine, sweepEvery } from '../shard.ts'
import { ScheduledTask } from '../timers.ts'
import type { AbortReason, TransactionDeps } from './options.ts'
import type { Partitions, Transaction, TransactionRecord, TransactionState } from './records.ts'
import { isIdle, NO_PARTITIONS, TransactionTable } from './transaction-table.ts'

/** The highest epoch. It is reserved for fencing and never given to a producer. */
const EPOCH_MAX = 32_767
const RETRY_MS = 500
const NONE_GIVEN = -1

/** The identity that a producer states in a request. */
export interface ProducerClaim {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
  /** See LateRequestGuard. Absent where the producer epoch already fences late requests. */
  readonly isLate?: () => boolean
}

export interface ProducerResult {
  readonly errorCode: number
  readonly producerId: number
  readonly producerEpoch: number
}

/** Tells the caller to try again with an unused producer ID. */
export const NEEDS_PRODUCER_ID = 'needs-producer-id'
export type MaybeProducer = ProducerResult | typeof NEEDS_PRODUCER_ID

type Decided<T> = Decision<T, TransactionRecord>

export class Transactions implements StateMachine<TransactionRecord> {
  readonly #byId = new TransactionTable()
  readonly #deps: TransactionDeps
  readonly #port: ShardPort<TransactionRecord>
  /** Timeouts of open transactions, by transactional ID. */
  readonly #deadlines = new Map<string, ScheduledTask>()
  /** Requests that wait for the markers of an ID's previous transaction. */
  readonly #waiting = new Map<string, Set<() => void>>()
  #isActive = false

  constructor(deps: TransactionDeps, port: ShardPort<TransactionRecord>) {
    this.#deps = deps
    this.#port = port
  }

  get sizeBytes(): number {
    return this.#byId.sizeBytes
  }

  get table(): Pick<TransactionTable, 'unfinished' | 'counts'> {
    return this.#byId
  }

  get(transactionalId: string): Transaction | undefined {
    return this.#byId.get(transactionalId)
  }

  /**
   * Implements `ProgressOf`. The result does not change when the coordinator completes a prepared
   * transaction, because the producer plays no part in that.
   */
  progressOf(transactionalId: string): string | undefined {
    const found = this.#byId.get(transactionalId)
    if (found === undefined) return undefined
    const { producerId, epoch, startedMs, state, updatedMs } = found
    return `${producerId} ${epoch} ${startedMs} ${state === 'Ongoing' ? updatedMs : 'idle'}`
  }

  all(): IterableIterator<[string, Transaction]> {
    return this.#byId.entries()
  }

  replay({ transactionalId, value }: TransactionRecord): void {
    this.#byId.set(transactionalId, value)
    if (value === null || !isEnding(value.state)) this.#release(transactionalId)
    if (this.#isActive) this.#watch(transactionalId, value)
  }

  activate(): void {
    this.#isActive = true
    for (const [id, transaction] of this.#byId.unfinished) {
      this.#watch(id, transaction)
      if (isEnding(transaction.state)) this.#writeMarkers(id)
    }
    sweepEvery(this.#port, this.#deps.options.idExpirationCheckMs, () => this.#expireAll())
  }

  deactivate(): void {
    this.#isActive = false
    for (const transactionalId of [...this.#waiting.keys()]) this.#release(transactionalId)
  }

  /** Calls back once, when the pending commit or abort completes or after `limitMs`. */
  whenComplete(transactionalId: string, limitMs: number, callback: () => void): void {
    const found = this.#byId.get(transactionalId)
    if (found === undefined || !isEnding(found.state)) {
      callback()
      return
    }
    const waiting = this.#waiting.getOrInsertComputed(transactionalId, () => new Set<() => void>())
    const deadline = new ScheduledTask(() => {
      waiting.delete(release)
      callback()
    })
    const release = () => {
      this.#port.timers.cancel(deadline)
      callback()
    }
    waiting.add(release)
    this.#port.timers.set(deadline, limitMs)
  }

  #release(transactionalId: string): void {
    const waiting = this.#waiting.get(transactionalId)
    if (waiting === undefined) return
    this.#waiting.delete(transactionalId)
    for (const release of waiting) release()
  }

  /**
   * Handles InitProducerId: fences the previous producer of the transactional ID and aborts its
   * open transaction. `freshId` is used if the transactional ID is new or its epochs are exhausted.
   */
  init(
    claim: ProducerClaim,
    timeoutMs: number,
    freshId: number | undefined,
  ): Decided<MaybeProducer> {
    const { transactionalId, producerId, producerEpoch } = claim
    const found = this.#byId.get(transactionalId)
    const isClaimed = producerId !== NONE_GIVEN
    const isCurrent = producerId === found?.producerId && producerEpoch === found.epoch
    // A delayed InitProducerId request would bump the epoch and fence its own producer.
    if ((!isClaimed || isCurrent) && claim.isLate?.() === true) return reject(NOT_COORDINATOR)
    if (found === undefined) {
      if (freshId === undefined) return response(NEEDS_PRODUCER_ID)
      return this.#give(transactionalId, { ...this.#fresh(freshId), timeoutMs })
    }
    if (isEnding(found.state)) return reject(CONCURRENT_TRANSACTIONS)
    if (found.state === 'Ongoing') {
      if (isClaimed && !isCurrent) return reject(PRODUCER_FENCED)
      // The producer retries, and then gets the epoch after the one used for the abort.
      const reason = isClaimed ? 'client' : 'fenced'
      // Mutation test: forget-open-transaction
      return { ...this.#fence(transactionalId, found, reason), response: CONCURRENT }
    }
    if (isClaimed && !isCurrent) {
      const isOwn = producerId === found.producerId || producerId === found.previousProducerId
      const hasMissedBump = (isOwn && producerEpoch === found.lastEpoch) || isRetryOf(claim, found)
      if (!hasMissedBump) return reject(PRODUCER_FENCED)
      if (found.epoch < EPOCH_MAX) return confirm(accepted(found))
    }
    const lastEpoch = isClaimed ? producerEpoch : NONE_GIVEN
    const next = { ...found, timeoutMs, lastEpoch, nextProducerId: -1 }
    if (found.epoch < EPOCH_MAX - 1) {
      return this.#give(transactionalId, { ...next, epoch: found.epoch + 1 })
    }
    if (freshId === undefined) return response(NEEDS_PRODUCER_ID)
    const rotated = { previousProducerId: found.producerId, producerId: freshId, epoch: 0 }
    return this.#give(transactionalId, { ...next, ...rotated })
  }

  #fresh(producerId: number): Transaction {
    return {
      producerId,
      previousProducerId: -1,
      nextProducerId: -1,
      epoch: 0,
      lastEpoch: NONE_GIVEN,
      timeoutMs: 0,
      state: 'Empty',
      partitions: NO_PARTITIONS,
      updatedMs: -1,
      startedMs: -1,
      version: 0,
    }
  }

  #give(transactionalId: string, next: Transaction): Decided<MaybeProducer> {
    assert(next.epoch >= 0 && next.epoch < EPOCH_MAX, 'the new producer epoch must be usable')
    const updatedMs = this.#deps.clock.nowMs()
    const value: Transaction = {
      ...next,
      state: 'Empty',
      partitions: NO_PARTITIONS,
      startedMs: -1,
      updatedMs,
    }
    return { records: [{ transactionalId, value }], response: accepted(value) }
  }

  /** Adds partitions to the transaction. The response is a Kafka error code. */
  add(claim: ProducerClaim, partitions: Partitions, version: number): Decided<number> {
    const { transactionalId } = claim
    const found = this.#byId.get(transactionalId)
    const error = this.#errorOf(claim, found)
    if (found === undefined || error !== NONE) return response(error)
    if (isEnding(found.state)) return response(CONCURRENT_TRANSACTIONS)
    const isOpen = found.state === 'Ongoing'
    if (isOpen && hasAll(found, partitions)) return confirm(NONE)
    const nowMs = this.#deps.clock.nowMs()
    const value: Transaction = {
      ...found,
      state: 'Ongoing',
      partitions: union(isOpen ? found.partitions : NO_PARTITIONS, partitions),
      startedMs: isOpen ? found.startedMs : nowMs,
      updatedMs: nowMs,
      version,
    }
    return { records: [{ transactionalId, value }], response: NONE }
  }

  /** Verifies that partitions are in the open transaction, before their leader's first append. */
  verify(claim: ProducerClaim, partitions: Partitions): Decided<number> {
    const found = this.#byId.get(claim.transactionalId)
    const error = this.#errorOf(claim, found)
    if (found === undefined || error !== NONE) return response(error)
    if (isEnding(found.state)) return response(CONCURRENT_TRANSACTIONS)
    const isIn = found.state === 'Ongoing' && hasAll(found, partitions)
    return isIn ? confirm(NONE) : response(TRANSACTION_ABORTABLE)
  }

  /** Handles EndTxn. In version 2 the response carries the next epoch, which may need `freshId`. */
  end(
    claim: ProducerClaim,
    isCommit: boolean,
    version: number,
    freshId: number | undefined,
  ): Decided<MaybeProducer> {
    const found = this.#byId.get(claim.transactionalId)
    if (found === undefined) return reject(INVALID_PRODUCER_ID_MAPPING)
    if (version >= 2) return this.#endAndBump(claim, found, isCommit, freshId)
    const error = this.#errorOf(claim, found)
    if (error !== NONE) return reject(error)
    if (found.state === 'Ongoing') return this.#end(claim.transactionalId, found, { isCommit })
    return this.#endAgain(found, isCommit)
  }

  #endAndBump(
    claim: ProducerClaim,
    found: Transaction,
    isCommit: boolean,
    freshId: number | undefined,
  ): Decided<MaybeProducer> {
    if (isRetryOf(claim, found)) {
      // The coordinator has aborted the transaction. Kafka Streams recovers from PRODUCER_FENCED,
      // whereas INVALID_TXN_STATE would stop its thread (KAFKA-20785).
      if (isCommit && found.isForcedAbort === true) return reject(PRODUCER_FENCED)
      const needsNewId = found.state === 'CompleteAbort' && found.epoch === EPOCH_MAX
      if (isCommit || !needsNewId) return this.#endAgain(found, isCommit)
      return this.#rotate(claim.transactionalId, found, freshId)
    }
    const error = this.#errorOf(claim, found)
    if (error !== NONE) return reject(error)
    if (isEnding(found.state)) return reject(CONCURRENT_TRANSACTIONS)
    // Without an open transaction, a commit is an error. An abort is allowed, because a producer
    // may abort before any of its records has reached a partition.
    if (found.state !== 'Ongoing' && isCommit) return reject(INVALID_TXN_STATE)
    const isExhausted = found.epoch >= EPOCH_MAX - 1
    if (isExhausted && freshId === undefined) return response(NEEDS_PRODUCER_ID)
    const nextProducerId = isExhausted ? freshId! : -1
    return this.#end(claim.transactionalId, found, { isCommit, bumps: true, nextProducerId })
  }

  /**
   * Assigns a new producer ID after a transaction timeout has used up the last epoch of the old
   * one.
   */
  #rotate(
    transactionalId: string,
    found: Transaction,
    freshId: number | undefined,
  ): Decided<MaybeProducer> {
    if (freshId === undefined) return response(NEEDS_PRODUCER_ID)
    const value = { ...found, previousProducerId: found.producerId, producerId: freshId, epoch: 0 }
    return { records: [{ transactionalId, value }], response: accepted(value) }
  }

  /** Handles a retried EndTxn whose first response may have been lost. */
  #endAgain(found: Transaction, isCommit: boolean): Decided<MaybeProducer> {
    switch (found.state) {
      case 'PrepareCommit':
        return reject(isCommit ? CONCURRENT_TRANSACTIONS : INVALID_TXN_STATE)
      case 'PrepareAbort':
        return reject(isCommit ? INVALID_TXN_STATE : CONCURRENT_TRANSACTIONS)
      case 'CompleteCommit':
        return isCommit ? confirm(accepted(found)) : reject(INVALID_TXN_STATE)
      case 'CompleteAbort':
        return isCommit ? reject(INVALID_TXN_STATE) : confirm(accepted(found))
      default:
        return reject(INVALID_TXN_STATE)
    }
  }

  #end(
    transactionalId: string,
    found: Transaction,
    how: { isCommit: boolean; bumps?: boolean; nextProducerId?: number },
  ): Decided<MaybeProducer> {
    const { isCommit, bumps = false, nextProducerId = -1 } = how
    const nowMs = this.#deps.clock.nowMs()
    const value: Transaction = {
      ...found,
      state: isCommit ? 'PrepareCommit' : 'PrepareAbort',
      partitions: found.state === 'Ongoing' ? found.partitions : NO_PARTITIONS,
      startedMs: found.state === 'Ongoing' ? found.startedMs : nowMs,
      updatedMs: nowMs,
      nextProducerId,
      isForcedAbort: false,
      ...(bumps && { epoch: found.epoch + 1, lastEpoch: found.epoch, version: 2 }),
    }
    if (isCommit) this.#deps.probe.committed++
    else this.#deps.probe.aborted.client++
    const response =
      nextProducerId === -1
        ? accepted(value)
        : { errorCode: NONE, producerId: nextProducerId, producerEpoch: 0 }
    return {
      records: [{ transactionalId, value }],
      response,
      replicated: () => this.#writeMarkers(transactionalId),
    }
  }

  /**
   * Aborts with a higher epoch, so that the producer can add nothing more to the transaction.
   * Unless another producer has taken over the transactional ID, the producer can obtain the new
   * epoch with EndTxn (abort) or InitProducerId and continue.
   */
  #fence(
    transactionalId: string,
    found: Transaction,
    reason: AbortReason,
  ): Change<TransactionRecord> {
    assert(
      found.state === 'Ongoing' && found.epoch < EPOCH_MAX,
      'an abort requires an open transaction and a spare epoch',
    )
    this.#deps.probe.aborted[reason]++
    const value: Transaction = {
      ...found,
      state: 'PrepareAbort',
      epoch: found.epoch + 1,
      ...(reason === 'fenced' ? { lastEpoch: NONE_GIVEN } : { lastEpoch: found.epoch, version: 2 }),
      isForcedAbort: true,
      updatedMs: this.#deps.clock.nowMs(),
    }
    return {
      records: [{ transactionalId, value }],
      response: undefined,
      replicated: () => this.#writeMarkers(transactionalId),
    }
  }

  #writeMarkers(transactionalId: string): void {
    const ending = this.#byId.get(transactionalId)
    if (!this.#isActive || ending === undefined || !isEnding(ending.state)) return
    const { producerId, epoch, partitions, version } = ending
    const isWanted = () => this.#isActive && this.#byId.get(transactionalId) === ending
    const isCommit = ending.state === 'PrepareCommit'
    const coordinatorEpoch = this.#port.epoch
    this.#deps.markers.write(
      {
        transactionalId,
        producerId,
        producerEpoch: epoch,
        coordinatorEpoch,
        isCommit,
        partitions,
        version,
      },
      isWanted,
      () => {
        if (isWanted()) this.#port.apply(this.#complete(transactionalId, ending))
      },
    )
  }

  #complete(transactionalId: string, ending: Transaction): Change<TransactionRecord> {
    const { producerId, nextProducerId } = ending
    const value: Transaction = {
      ...ending,
      state: ending.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort',
      partitions: NO_PARTITIONS,
      updatedMs: this.#deps.clock.nowMs(),
      nextProducerId: -1,
      ...(nextProducerId !== -1 && {
        previousProducerId: producerId,
        producerId: nextProducerId,
        epoch: 0,
      }),
    }
    return {
      records: [{ transactionalId, value }],
      response: undefined,
      // This record can wait to share a batch with the next transaction's. If a failover loses it,
      // the new coordinator only sends the markers again.
      isPatient: true,
      // If the log rejected the record, retry later. The markers are already written.
      settled: () => {
        if (this.#byId.get(transactionalId) === ending) {
          const again = new ScheduledTask(() => {
            if (this.#byId.get(transactionalId) !== ending) return
            this.#port.apply(this.#complete(transactionalId, ending))
          })
          this.#port.timers.set(again, RETRY_MS)
        }
        return undefined
      },
    }
  }

  *#expireAll(): Generator<TransactionRecord[]> {
    for (const entry of this.all()) yield this.#expire(...entry)
  }

  /** Deletes a transactional ID that has been idle for `transactional.id.expiration.ms`. */
  #expire(transactionalId: string, { state, updatedMs }: Transaction): TransactionRecord[] {
    const { expiryMs, options } = this.#deps
    const isExpired = isIdle(state) && expiryMs() - updatedMs >= options.idExpirationMs
    return isExpired ? [{ transactionalId, value: null }] : []
  }

  /** Sets or cancels the timer that aborts a transaction when its timeout expires. */
  #watch(transactionalId: string, value: Transaction | null): void {
    const { timers } = this.#port
    const old = this.#deadlines.get(transactionalId)
    if (value?.state !== 'Ongoing') {
      if (old !== undefined) timers.cancel(old)
      this.#deadlines.delete(transactionalId)
      return
    }
    if (old !== undefined) return
    const deadline = new ScheduledTask(() => this.#timeOut(transactionalId, deadline))
    this.#deadlines.set(transactionalId, deadline)
    const openMs = Math.max(0, this.#deps.clock.nowMs() - value.startedMs)
    timers.set(deadline, Math.max(0, value.timeoutMs - openMs))
  }

  #timeOut(transactionalId: string, deadline: ScheduledTask): void {
    const found = this.#byId.get(transactionalId)
    if (found?.state !== 'Ongoing') return
    const change = this.#fence(transactionalId, found, 'timeout')
    this.#port.apply({
      ...change,
      // Retry if the log rejected the record.
      settled: () => {
        if (this.#byId.get(transactionalId) === found) this.#port.timers.set(deadline, RETRY_MS)
        return undefined
      },
    })
  }

  #errorOf(claim: ProducerClaim, found: Transaction | undefined): number {
    if (found === undefined) return INVALID_PRODUCER_ID_MAPPING
    if (found.producerId !== claim.producerId) {
      // The producer already has the ID that takes over when the transaction completes.
      const isNext = found.nextProducerId !== -1 && found.nextProducerId === claim.producerId
      return isNext ? CONCURRENT_TRANSACTIONS : INVALID_PRODUCER_ID_MAPPING
    }
    // Reject the highest epoch too. A transaction started in it could never be aborted, because no
    // higher epoch is left to fence the producer.
    // Mutation test: fenced-producer-ends
    if (found.epoch !== claim.producerEpoch || found.epoch === EPOCH_MAX) return PRODUCER_FENCED
    return claim.isLate?.() === true ? NOT_COORDINATOR : NONE
  }
}

/** Whether the outcome is decided but not all markers are written yet. */
function isEnding(state: TransactionState): boolean {
  return state === 'PrepareCommit' || state === 'PrepareAbort' || state === 'PrepareEpochFence'
}

/**
 * Returns true if the request is a retry by a producer that missed the response with its new epoch
 * or producer ID. This applies only to transaction version 2.
 */
function isRetryOf({ producerId, producerEpoch }: ProducerClaim, found: Transaction): boolean {
  if (found.version < 2 || found.state === 'Ongoing' || found.state === 'Empty') return false
  const { lastEpoch = producerEpoch } = found
  if (lastEpoch !== producerEpoch) return false
  const isBumped = producerId === found.producerId && producerEpoch + 1 === found.epoch
  const isRotated =
    producerId === found.previousProducerId && producerEpoch === EPOCH_MAX - 1 && found.epoch === 0
  return isBumped || isRotated
}

function hasAll({ partitions }: Transaction, asked: Partitions): boolean {
  for (const [topic, indexes] of asked) {
    const known = partitions.get(topic)
    for (const index of indexes) if (known?.has(index) !== true) return false
  }
  return true
}

function union(one: Partitions, other: Partitions): Partitions {
  const all = new Map(one)
  for (const [topic, indexes] of other) {
    all.set(topic, new Set([...(all.get(topic) ?? []), ...indexes]))
  }
  return all
}

function accepted({ producerId, epoch }: Transaction): ProducerResult {
  return { errorCode: NONE, producerId, producerEpoch: epoch }
}

function errorResult(errorCode: number): ProducerResult {
  return { errorCode, producerId: -1, producerEpoch: -1 }
}

const CONCURRENT = errorResult(CONCURRENT_TRANSACTIONS)

function reject(errorCode: number): Decision<MaybeProducer, never> {
  return response(errorResult(errorCode))
}
