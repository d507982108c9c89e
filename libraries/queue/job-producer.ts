/** The producer settings with which jobs and dead letters are written. */
import type { Cluster } from '../client/cluster.ts'
import { Producer } from '../client/producer.ts'
import { explained } from './error-messages.ts'

/** How long adding a job is retried. */
export const DELIVERY_TIMEOUT_MS = 60_000

export function jobProducer(cluster: Cluster, createTopic: () => Promise<void>): Producer {
  return new Producer(cluster, {
    deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    // Batches are small, because a worker receives the whole batch of each job that it takes.
    batch: { records: 200, sizeBytes: 64 * 1024 },
    firstTurn: cluster.clock.nowMs(),
    createsTopics: false,
    createTopic,
    errorFor: (cause, topic) => explained(cause, cluster, topic),
  })
}
