/**
 * Writes jobs to a queue's topic. Each partition has one batch in flight, and the jobs that are
 * added meanwhile form the next one. A job fails only for a reason that concerns it.
 */
import { type Cluster, hasCode } from '../client/cluster.ts'
import { partitionForKey } from '../client/partitioner.ts'
import { Producer, type ProducerRecord, sizeOf } from '../client/producer.ts'
import { isTransient, persist } from '../client/retry.ts'
import {
  MESSAGE_TOO_LARGE,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  UNKNOWN_PRODUCER_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../wire/errors.ts'
import { explained } from './error-messages.ts'
import type { JobId } from './job.ts'

interface Pending {
  readonly record: ProducerRecord
  readonly resolve: (id: JobId) => void
  readonly reject: (error: unknown) => void
}

/** Batches are small, because a worker receives the whole batch of each job that it takes. */
const BATCH_RECORDS = 200
const BATCH_BYTES = 64 * 1024
const DELIVERY_TIMEOUT_MS = 60_000
/** The partition does not know this producer, which gets a new ID after any failure. */
const FORGOTTEN = [OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID]

export class Adder {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #createTopic: () => Promise<void>
  readonly #producer: Producer
  /** The jobs that have no partition yet. */
  #unplaced: Pending[] = []
  #isPlacing = false
  /** The batches of each partition that is being written, the first of which is sent next. */
  readonly #batches = new Map<number, { jobs: Pending[]; sizeBytes: number }[]>()
  readonly #tasks = new Set<Promise<void>>()
  #turn: number

  constructor(cluster: Cluster, topic: string, createTopic: () => Promise<void>) {
    this.#cluster = cluster
    this.#topic = topic
    this.#createTopic = createTopic
    this.#producer = new Producer(cluster, {
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
      splitsBatches: false,
      createsTopics: false,
    })
    // Short-lived processes must not all start with the same partition.
    this.#turn = Math.floor(cluster.clock.nowMs())
  }

  add(record: ProducerRecord): Promise<JobId> {
    return new Promise((resolve, reject) => {
      this.#unplaced.push({ record, resolve, reject })
      if (!this.#isPlacing) this.#run(this.#place())
    })
  }

  /** Waits for the jobs that are being added, and disconnects. */
  async close(): Promise<void> {
    while (this.#tasks.size > 0) await Promise.all(this.#tasks)
    await this.#cluster.close()
  }

  #run(task: Promise<void>): void {
    this.#tasks.add(task)
    void task.then(() => this.#tasks.delete(task))
  }

  /** Chooses the partitions of the jobs that are added in this turn of the event loop. */
  async #place(): Promise<void> {
    this.#isPlacing = true
    await new Promise<void>((resolve) => this.#cluster.clock.soon(resolve))
    try {
      const { partitions } = await this.#describeTopic()
      const all = partitions.map((_, index) => index)
      const led = all.filter((index) => partitions[index]!.leaderId >= 0)
      const open = led.length > 0 ? led : all
      if (led.length < all.length) this.#cluster.suspect(this.#topic)
      for (const job of this.#unplaced) {
        const { key } = job.record
        this.#enqueue(
          key ? partitionForKey(key, all.length) : open[this.#turn++ % open.length]!,
          job,
        )
      }
    } catch (error) {
      this.#fail(this.#unplaced, error)
    }
    this.#unplaced = []
    this.#isPlacing = false
  }

  /** Returns the topic's metadata, and creates the topic again if it has been deleted. */
  async #describeTopic() {
    const deadlineMs = this.#cluster.clock.monotonicMs() + DELIVERY_TIMEOUT_MS
    const describe = () =>
      persist(this.#cluster, deadlineMs, () => this.#cluster.topic(this.#topic))
    try {
      return await describe()
    } catch (error) {
      if (!hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) throw error
      await this.#createTopic()
      return describe()
    }
  }

  #enqueue(partition: number, job: Pending): void {
    let batches = this.#batches.get(partition)
    if (batches === undefined) {
      batches = []
      this.#batches.set(partition, batches)
      this.#run(Promise.resolve().then(() => this.#drain(partition)))
    }
    const sizeBytes = sizeOf(job.record)
    const last = batches.at(-1)
    if (last && last.jobs.length < BATCH_RECORDS && last.sizeBytes + sizeBytes <= BATCH_BYTES) {
      last.jobs.push(job)
      last.sizeBytes += sizeBytes
    } else batches.push({ jobs: [job], sizeBytes })
  }

  async #drain(partition: number): Promise<void> {
    const batches = this.#batches.get(partition)!
    for (let batch = batches.shift(); batch !== undefined; batch = batches.shift()) {
      const error = await this.#send(partition, batch.jobs)
      // After an outage has used up one timeout, the batches behind must not each wait for another.
      if (isTransient(error)) for (const { jobs } of batches.splice(0)) this.#fail(jobs, error)
    }
    this.#batches.delete(partition)
  }

  /** Settles the jobs, and returns the error if the batch failed. */
  async #send(partition: number, jobs: readonly Pending[]): Promise<unknown> {
    try {
      const records = jobs.map(({ record }) => ({ partition, ...record }))
      const ids = await this.#write(records)
      for (const [at, { resolve }] of jobs.entries()) resolve(ids[at]!)
      return undefined
    } catch (error) {
      if (jobs.length > 1 && hasCode(error, [MESSAGE_TOO_LARGE])) {
        for (const job of jobs) await this.#send(partition, [job])
      } else this.#fail(jobs, error)
      return error
    }
  }

  /** Sends a batch, and once more if the topic has been deleted since the last one. */
  async #write(records: readonly ProducerRecord[]): Promise<JobId[]> {
    try {
      return await this.#producer.send(this.#topic, records)
    } catch (error) {
      if (hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION]) && error.isFinal) await this.#createTopic()
      else if (!hasCode(error, FORGOTTEN)) throw error
      return this.#producer.send(this.#topic, records)
    }
  }

  #fail(jobs: readonly Pending[], error: unknown): void {
    const reason = explained(error, this.#cluster, this.#topic)
    for (const { reject } of jobs) reject(reason)
  }
}
