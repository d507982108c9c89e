/** The client with which streams tests produce input and read results. */
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { deleteTopics } from '../../base/wire/messages/20-delete-topics.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'

export type Pair = readonly [key: string, value: unknown]

const READ_WITHIN_MS = 60_000

export class Client {
  readonly cluster: Cluster
  readonly #producer: Producer

  constructor(brokers: readonly string[]) {
    this.cluster = new Cluster(
      { network: realNetwork, clock: realClock },
      { bootstrap: brokers, clientId: 'test', timeoutMs: 20_000 },
    )
    this.#producer = new Producer(this.cluster)
  }

  async send(topic: string, pairs: readonly Pair[]): Promise<void> {
    const records = pairs.map(([key, value]) => {
      return { key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)) }
    })
    await this.#producer.send(topic, records)
  }

  /** Waits for at least `count` committed records and returns them. */
  async read(
    topic: string,
    count: number,
    startAt: 'earliest' | 'latest' = 'earliest',
  ): Promise<Pair[]> {
    const { partitions } = await this.cluster.topic(topic, { allowAutoTopicCreation: true })
    const consumer = new Fetcher(this.cluster, {
      startAt,
      isolation: 'committed',
      maxWaitMs: 50,
    })
    await consumer.assign(partitions.map((_, partition) => ({ topic, partition })))
    const found: Pair[] = []
    const untilMs = realClock.monotonicMs() + READ_WITHIN_MS
    while (found.length < count) {
      if (realClock.monotonicMs() > untilMs) {
        throw new Error(`timed out after ${found.length} of ${count} records in ${topic}`)
      }
      for (const { key, value } of await consumer.poll()) {
        found.push([String(key), JSON.parse(String(value))])
      }
    }
    return found
  }

  /** Returns all currently committed records of the topic. */
  async readAll(topic: string): Promise<Pair[]> {
    const { partitions } = await this.cluster.topic(topic)
    const ends = new Fetcher(this.cluster, { startAt: 'latest', isolation: 'committed' })
    await ends.assign(partitions.map((_, partition) => ({ topic, partition })))
    const consumer = new Fetcher(this.cluster, { startAt: 'earliest', isolation: 'committed' })
    await consumer.assign(partitions.map((_, partition) => ({ topic, partition })))
    const found: Pair[] = []
    while (consumer.positions().some(({ offset }, i) => offset < ends.positions()[i]!.offset)) {
      for (const { key, value } of await consumer.poll()) {
        found.push([String(key), JSON.parse(String(value))])
      }
    }
    return found
  }

  async make(topic: string, numPartitions = 1): Promise<void> {
    const controller = await this.cluster.controller()
    const made = {
      name: topic,
      numPartitions,
      replicationFactor: 1,
      assignments: [],
      configs: [],
    }
    const body = { topics: [made], timeoutMs: READ_WITHIN_MS, validateOnly: false }
    await controller.request(createTopics, body, READ_WITHIN_MS)
  }

  async remove(topic: string): Promise<void> {
    const controller = await this.cluster.controller()
    const topics = [{ name: topic, topicId: ZERO_UUID }]
    const timeoutMs = READ_WITHIN_MS
    await controller.request(deleteTopics, { topics, topicNames: [topic], timeoutMs }, timeoutMs)
  }

  close(): Promise<void> {
    return this.cluster.close()
  }
}
