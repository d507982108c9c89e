/** Writes jobs or dead letters to one topic, with a client's producer if the queue has one. */
import type { Cluster } from '../client/cluster.ts'
import { SendError } from '../client/errors.ts'
import { partitionForKey } from '../client/partitioner.ts'
import {
  type Delivered,
  Producer,
  type ProducerRecord,
  type TopicOptions,
} from '../client/producer.ts'
import { explained } from './error-messages.ts'

export interface Connection {
  readonly cluster: Cluster
  readonly producer?: Producer | undefined
}

/** How long a queue without a client retries adding a job. */
const DELIVERY_TIMEOUT_MS = 60_000
/** Batches are small, because a worker receives the whole batch of each job that it takes. */
const BATCH = { records: 200, sizeBytes: 64 * 1024 }

export class JobProducer {
  /** Returns the topic to the producer's own options. */
  readonly close: () => void
  readonly #cluster: Cluster
  readonly #producer: Producer
  readonly #topic: string
  /** The sends since the last flush. */
  #round = new Round()
  #flushed: Promise<unknown> = Promise.resolve()

  constructor(
    { cluster, producer }: Connection,
    topic: string,
    ofTopic: Omit<TopicOptions, 'batch'>,
  ) {
    const options = { deliveryTimeoutMs: DELIVERY_TIMEOUT_MS, firstTurn: cluster.clock.nowMs() }
    this.#cluster = cluster
    this.#producer = producer ?? new Producer(cluster, options)
    this.#topic = topic
    this.close = this.#producer.configure(topic, { batch: BATCH, ...ofTopic })
  }

  get deliveryTimeoutMs(): number {
    return this.#producer.deliveryTimeoutMs
  }

  get responseTimeoutMs(): number {
    return this.#producer.responseTimeoutMs
  }

  async send(record: ProducerRecord): Promise<Delivered> {
    const round = this.#round
    round.pending++
    try {
      // Keys go by the default partitioner, as those of delayed jobs and schedules do.
      return (await this.#producer.send(this.#topic, [record], partitionForKey))[0]!
    } catch (error) {
      throw explained(error instanceof SendError ? error.cause : error, this.#cluster, this.#topic)
    } finally {
      if (--round.pending === 0) round.onSettled()
    }
  }

  /** Resolves when all earlier sends have settled. Those to other topics do not delay it. */
  flush(): Promise<unknown> {
    const round = this.#round
    if (round.pending === 0) return this.#flushed
    this.#round = new Round()
    const settled = new Promise<void>((resolve) => {
      round.onSettled = resolve
    })
    this.#flushed = this.#flushed.then(() => settled)
    return this.#flushed
  }
}

class Round {
  pending = 0
  onSettled = () => {}
}
