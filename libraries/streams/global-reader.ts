/** Reads all partitions of the topics of global tables, outside the consumer group. */
import type { Cluster } from '../client/cluster.ts'
import { Fetcher } from '../client/fetcher.ts'
import type { GlobalTables } from './tasks/global-tables.ts'
import { TopicIds } from './topic-watch.ts'

const POLL_MS = 200

/** Called with the number of offsets that were deleted from a partition before they were read. */
type OnMissed = (topic: string, count: number) => void

export class GlobalReader {
  readonly #cluster: Cluster
  readonly #tables: GlobalTables
  readonly #consumer: Fetcher
  readonly #onMissed: OnMissed
  readonly #ids: TopicIds

  constructor(cluster: Cluster, tables: GlobalTables, retryTimeoutMs: number, onMissed: OnMissed) {
    this.#onMissed = onMissed
    this.#cluster = cluster
    this.#tables = tables
    this.#ids = new TopicIds(cluster, tables.topics)
    this.#consumer = new Fetcher(cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
      retryTimeoutMs,
      lane: 'global',
    })
  }

  /** Reads the rows that the topics have now. Like `poll`, throws KafkaError or ClientError. */
  async catchUp(): Promise<void> {
    await this.#assign()
    const ends = await Promise.all(
      this.#consumer.positions().map(({ topic, partition }) => {
        return this.#consumer.offset(topic, partition, 'latest')
      }),
    )
    while (this.#consumer.positions().some(({ offset }, at) => offset < ends[at]!)) {
      await this.#read()
    }
  }

  /** Waits briefly for changes and applies them. Returns false if there were none. */
  async poll(): Promise<boolean> {
    await this.#assign()
    return this.#read()
  }

  async #read(): Promise<boolean> {
    const records = await this.#consumer.poll()
    for (const topic of this.#ids.takeRecreated()) await this.#tables.clear(topic)
    await this.#tables.apply(records)
    return records.length > 0
  }

  /** Adds the partitions that are not being read yet. */
  async #assign(): Promise<void> {
    const known = this.#consumer.positions()
    const added: { topic: string; partition: number }[] = []
    for (const topic of this.#tables.topics) {
      const { length } = (await this.#cluster.topic(topic)).partitions
      const from = known.filter((one) => one.topic === topic).length
      for (let partition = from; partition < length; partition++) added.push({ topic, partition })
    }
    if (added.length === 0) return
    await this.#consumer.assign([...known, ...added])
    for (const { topic, partition, offset } of this.#consumer.positions()) {
      const isAdded = added.some((one) => one.topic === topic && one.partition === partition)
      if (isAdded && offset > 0) this.#onMissed(topic, offset)
    }
  }
}
