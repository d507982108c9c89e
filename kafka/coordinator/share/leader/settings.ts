/** The group settings that govern delivery. kafka/config/group-settings.ts describes them. */

export interface DeliverySettings {
  readonly lockDurationMs: number
  readonly deliveryLimit: number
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
  readonly isOrderedByKey: boolean
  readonly isPaused: boolean
  /** The most deliveries from all partitions of the topic in `rateIntervalMs`, or 0 for any. */
  readonly rateLimit: number
  readonly rateIntervalMs: number
  /** Empty if the group has no dead-letter topic. */
  readonly deadLetterTopic: string
  readonly copiesDeadLetters: boolean
}

/** Returns how long a record waits after its `deliveryCount`th delivery has failed. */
export function backoffMs(settings: DeliverySettings, deliveryCount: number): number {
  const { retryBackoffMs: firstMs, retryBackoffMaxMs: maxMs } = settings
  return Math.max(firstMs, Math.min(firstMs * 2 ** (deliveryCount - 1), maxMs))
}
