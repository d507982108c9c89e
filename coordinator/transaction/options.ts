/** What the rules of transactions depend on: settings by Kafka's names, and the parts of the world. */
import type { Clock } from '../../base/clock.ts'
import type { Partitions } from './records.ts'

export interface TransactionOptions {
  /** transaction.max.timeout.ms */
  readonly timeoutMaxMs: number
  /** transactional.id.expiration.ms */
  readonly idExpirationMs: number
  /** transaction.remove.expired.transaction.cleanup.interval.ms */
  readonly idExpirationCheckMs: number
  /** Of records of `__transaction_state`. */
  readonly appendTimeoutMs: number
}

/** Kafka's. */
export const DEFAULT_TRANSACTION_OPTIONS: TransactionOptions = {
  timeoutMaxMs: 900_000,
  idExpirationMs: 604_800_000,
  idExpirationCheckMs: 3_600_000,
  appendTimeoutMs: 5000,
}

/** The end of one transaction, as its partitions are told. */
export interface TransactionEnd {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly isCommit: boolean
  /** Of KIP-890. */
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
   * Writes a marker to each partition, and asks again until all have it or are gone. Then calls
   * `done`, once; not when `isWanted` has said no meanwhile.
   */
  write(end: TransactionEnd, isWanted: () => boolean, done: () => void): void
}

export interface TransactionParts {
  readonly clock: Clock
  /** By which ids expire; `clock` says when they were used. */
  expiryMs(): number
  readonly options: TransactionOptions
  readonly markers: MarkerWriter
  readonly probe: TransactionProbe
}

/** Why a transaction was aborted. */
const ABORT_REASONS = [
  'client', // as its producer asked
  'timeout',
  'fenced', // another producer has taken the transactional id
] as const
export type AbortReason = (typeof ABORT_REASONS)[number]

export class TransactionProbe {
  committed = 0
  readonly aborted: Record<AbortReason, number> = { client: 0, timeout: 0, fenced: 0 }
  idsExpired = 0
}
