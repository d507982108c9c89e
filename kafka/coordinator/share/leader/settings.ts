/** The group settings that govern delivery. kafka/config/group-settings.ts describes them. */

/** The limits of each key, where 0 means none. They do not apply to records without a key. */
export interface KeyLimits {
  /** The most records that have started and are not finished. */
  readonly keyConcurrency: number
  readonly keyRateLimit: number
  readonly keyRateIntervalMs: number
}

export interface DeliverySettings extends KeyLimits {
  readonly lockDurationMs: number
  readonly deliveryLimit: number
  /** Whether a record that reaches the limit is retried with a backoff, instead of archived. */
  readonly keepsRetrying: boolean
  /** The limit without the topic's entry in `share.topics`. */
  readonly groupDeliveryLimit: number
  /** The deliveries beyond the limit for a record that may have been interrupted by another. */
  readonly spareDeliveries: number
  /** The maximum number of unfinished records per share-partition, apart from waiting ones. */
  readonly inFlightMax: number
  readonly isRenewalEnabled: boolean
  readonly isolation: 'uncommitted' | 'committed'
  /** A number is the age in milliseconds of the first record to deliver. */
  readonly offsetReset: 'earliest' | 'latest' | number
  readonly retryBackoffMs: number
  readonly retryBackoffMaxMs: number
  readonly deliveryDelayMs: number
  /** Whether keys take turns. Otherwise records are delivered in offset order. */
  readonly isKeyed: boolean
  readonly isPaused: boolean
  /** The most deliveries from all partitions of the topic in `rateIntervalMs`, or 0 for any. */
  readonly rateLimit: number
  readonly rateIntervalMs: number
  /** Empty if the group has no dead-letter topic. */
  readonly deadLetterTopic: string
  readonly copiesDeadLetters: boolean
}

/** The first backoff of a record that has reached the delivery limit and is kept. */
const LATE_BACKOFF_MS = 1000

/** Returns how long a record waits after its `deliveryCount`th delivery has failed. */
export function backoffMs(settings: DeliverySettings, deliveryCount: number): number {
  const { retryBackoffMs, retryBackoffMaxMs, deliveryLimit, keepsRetrying } = settings
  const doubled = (firstMs: number, times: number) =>
    firstMs && Math.max(firstMs, Math.min(firstMs * 2 ** times, retryBackoffMaxMs))
  const isLate = keepsRetrying && deliveryCount >= deliveryLimit
  const lateMs = isLate ? doubled(LATE_BACKOFF_MS, deliveryCount - deliveryLimit) : 0
  return Math.max(lateMs, doubled(retryBackoffMs, deliveryCount - 1))
}
