/** Detects input topics that gain partitions or are deleted while the application runs. */
import type { Cluster } from '../client/cluster.ts'
import type { Log } from '../client/observe/log.ts'
import { type Definition, inputsOf } from './graph/definition.ts'
import type { TopicPartition } from './partition.ts'
import { ClusterTopics } from './topic-facts.ts'
import { prepareTopics } from './topic-setup.ts'

export class TopicWatch {
  readonly facts: ClusterTopics
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #log: Log
  readonly #counts = new Map<string, number>()
  #firstCounts: ReadonlyMap<string, number> = new Map()

  constructor(cluster: Cluster, app: Definition, log: Log) {
    this.#cluster = cluster
    this.#app = app
    this.#log = log
    this.facts = new ClusterTopics(cluster, app)
  }

  /** Checks and creates the topics. Throws UserError, KafkaError or ClientError. */
  async prepare(): Promise<void> {
    await this.facts.readRetention()
    await this.#setUp()
    this.#firstCounts = new Map(this.#counts)
    await this.#readFacts()
  }

  /** Returns true if a partition count has changed. Throws UserError, KafkaError or ClientError. */
  async check(): Promise<boolean> {
    for (const { changelog } of this.#app.globals) await this.#cluster.refresh(changelog)
    await this.#readFacts()
    for (const topic of inputsOf(this.#app)) {
      if ((await this.#countOf(topic)) === this.#counts.get(topic)) continue
      await this.#setUp()
      return true
    }
    return false
  }

  knows({ topic, partition }: TopicPartition): boolean {
    return partition < (this.#counts.get(topic) ?? 0)
  }

  /** Whether a partition was added while the application was running. */
  isAdded({ topic, partition }: TopicPartition): boolean {
    return partition >= (this.#firstCounts.get(topic) ?? Number.POSITIVE_INFINITY)
  }

  async #setUp(): Promise<void> {
    await prepareTopics(this.#cluster, this.#app, this.#log, (store) => this.facts.backupOf(store))
    for (const topic of inputsOf(this.#app)) this.#counts.set(topic, await this.#countOf(topic))
  }

  async #readFacts(): Promise<void> {
    // In an outage, the retries of one would pile up behind each failure of the other.
    await this.facts.readLimits()
    await this.facts.readPartitioners()
  }

  async #countOf(topic: string): Promise<number> {
    return (await this.#cluster.refresh(topic)).partitions.length
  }
}
