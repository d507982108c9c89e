/** Settings and dependencies of the transaction state machine. */
import type { Clock } from '../../../base/clock.ts'
import type { Partitions } from './records.ts'

export interface TransactionOptions {
  /** transaction.max.timeout.ms */
  readonly timeoutMaxMs: number
  /** transactional.id.expiration.ms */
  readonly idExpirationMs: number
  /** transaction.remove.expired.transaction.cleanup.interval.ms */
  readonly idExpirationCheckMs: number
  /** Timeout for appends to `__transaction_state`. */
  readonly appendTimeoutMs: number
}

/** Kafka's defaults. */
export const DEFAULT_TRANSACTION_OPTIONS: TransactionOptions = {
  timeoutMaxMs: 900_000,
  idExpirationMs: 604_800_000,
  idExpirationCheckMs: 3_600_000,
  appendTimeoutMs: 5000,
}

/** The outcome of one transaction, from which its markers are written. */
export interface TransactionEnd {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly isCommit: boolean
  /** The transaction version (KIP-890). */
  readonly version: number
  readonly partitions: Partitions
}

export interface MarkerProbe {
  /** Markers that are still being retried after failing for a long time. */
  readonly stalled: number
  /** Markers that have stalled or were skipped since the process started. */
  readonly failed: number
}

export interface MarkerWriter extends MarkerProbe {
  /**
   * Writes a marker to each partition, retrying until every one has it or has been deleted. Then
   * calls `done` once, unless `isWanted` has returned false in the meantime.
   */
  write(end: TransactionEnd, isWanted: () => boolean, done: () => void): void
}

export interface TransactionDeps {
  readonly clock: Clock
  /** The time by which transactional IDs expire. `clock` records when they were last used. */
  expiryMs(): number
  readonly options: TransactionOptions
  readonly markers: MarkerWriter
  readonly probe: TransactionProbe
}

/** Why a transaction was aborted. */
const ABORT_REASONS = [
  'client', // requested by the producer
  'timeout',
  'fenced', // another producer took over the transactional ID
] as const
export type AbortReason = (typeof ABORT_REASONS)[number]

export class TransactionProbe {
  committed = 0
  readonly aborted: Record<AbortReason, number> = { client: 0, timeout: 0, fenced: 0 }
}
