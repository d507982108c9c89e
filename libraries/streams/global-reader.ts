/** Reads all partitions of the topics of global tables, outside the consumer group. */

import { Fetcher } from '../client/fetcher.ts'
import { QUIET_MS, type RunContext } from './run-context.ts'
import { TopicIds } from './topic-watch.ts'

const POLL_MS = 200

export class GlobalReader {
  readonly #run: RunContext
  readonly #consumer: Fetcher
  readonly #ids: TopicIds

  constructor(run: RunContext) {
    this.#run = run
    this.#ids = new TopicIds(run.cluster, run.tasks.globals.topics)
    this.#consumer = new Fetcher(run.cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
      retryTimeoutMs: QUIET_MS,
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
    for (const topic of this.#ids.takeRecreated()) await this.#run.tasks.globals.clear(topic)
    await this.#run.tasks.globals.apply(records)
    return records.length > 0
  }

  /** Adds the partitions that are not being read yet. */
  async #assign(): Promise<void> {
    const known = this.#consumer.positions()
    const added: { topic: string; partition: number }[] = []
    for (const topic of this.#run.tasks.globals.topics) {
      const { length } = (await this.#run.cluster.topic(topic)).partitions
      const from = known.filter((one) => one.topic === topic).length
      for (let partition = from; partition < length; partition++) added.push({ topic, partition })
    }
    if (added.length === 0) return
    await this.#consumer.assign([...known, ...added])
    for (const { topic, partition, offset } of this.#consumer.positions()) {
      const isAdded = added.some((one) => one.topic === topic && one.partition === partition)
      const isMissed = isAdded && offset > 0 && !this.#run.topics.facts.isCompacted(topic)
      if (isMissed) this.#run.tasks.drops.add(topic, 'retention', offset)
    }
  }
}
