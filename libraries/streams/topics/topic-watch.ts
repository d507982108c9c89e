/** Detects input topics that gain partitions or are deleted while the application runs. */
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Cluster } from '../../client/cluster.ts'
import { externalTopicsOf } from '../graph/dataflow.ts'
import { type Definition, inputsOf } from '../graph/definition.ts'
import { internalTopicsOf } from '../graph/topics.ts'
import type { TopicPartition } from '../partition.ts'
import { enforceDeadlines } from './erasure.ts'
import type { PlacementDeps } from './placed-state.ts'
import { ClusterTopics } from './topic-facts.ts'
import { prepareTopics } from './topic-setup.ts'

const COUNTS_AGE_MS_MAX = 1000

/** Remembers topic IDs, because a name can come to mean another topic. */
export class TopicIds {
  readonly #cluster: Cluster
  readonly #ids: Map<string, string>

  constructor(cluster: Cluster, topics: readonly string[]) {
    this.#cluster = cluster
    this.#ids = new Map(topics.map((topic) => [topic, ZERO_UUID]))
  }

  /** Notes the IDs that are not known yet. */
  remember(): void {
    for (const [topic, id] of this.#ids) {
      if (id === ZERO_UUID) this.#ids.set(topic, this.#cluster.known(topic)?.id ?? ZERO_UUID)
    }
  }

  /** Returns the topics whose ID in the client's metadata has changed since the last call. */
  takeRecreated(): string[] {
    return [...this.#ids].flatMap(([topic, before]) => {
      const id = this.#cluster.known(topic)?.id ?? ZERO_UUID
      if (id === before || id === ZERO_UUID) return []
      this.#ids.set(topic, id)
      return before === ZERO_UUID ? [] : [topic]
    })
  }
}

export class TopicWatch {
  readonly facts: ClusterTopics
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #counts = new Map<string, number>()
  /** With counts that are no older than any grace, no window closes before an unknown partition. */
  readonly #countsAgeMsMax: number
  #countedMs = Number.NEGATIVE_INFINITY

  constructor(deps: PlacementDeps) {
    this.#cluster = deps.cluster
    this.#app = deps.app
    this.facts = new ClusterTopics(deps)
    const timings = deps.app.flow.nodes.flatMap((one) => one.timing ?? [])
    const gracesMs = timings.map(({ graceMs = COUNTS_AGE_MS_MAX }) => graceMs)
    this.#countsAgeMsMax = Math.min(COUNTS_AGE_MS_MAX, ...gracesMs)
  }

  /** Checks and creates the topics. Throws UserError, KafkaError or ClientError. */
  async prepare(): Promise<void> {
    await this.facts.readRetention()
    await this.#setUp()
    await this.#readFacts()
  }

  /** Returns true if a partition count has changed. Throws UserError, KafkaError or ClientError. */
  async check(): Promise<boolean> {
    for (const { changelog } of this.#app.globals) await this.#cluster.refresh(changelog)
    // Writing to a changelog need not reveal that it has a new ID.
    for (const topic of internalTopicsOf(this.#app)) {
      if (this.#cluster.known(topic) !== undefined) await this.#cluster.refresh(topic)
    }
    await this.#readFacts()
    return this.#checkCounts(inputsOf(this.#app))
  }

  /** Like `check`, but only counts the partitions of the input, unless it has just done so. */
  async checkGrowth(): Promise<boolean> {
    const nowMs = this.#cluster.clock.monotonicMs()
    if (nowMs - this.#countedMs < this.#countsAgeMsMax) return false
    const hasGrown = await this.#checkCounts(externalTopicsOf(this.#app.flow.nodes))
    this.#countedMs = nowMs
    return hasGrown
  }

  async #checkCounts(topics: readonly string[]): Promise<boolean> {
    const counts = await Promise.all(topics.map((topic) => this.#countOf(topic)))
    if (topics.every((topic, at) => counts[at] === this.#counts.get(topic))) return false
    await this.#setUp()
    return true
  }

  knows({ topic, partition }: TopicPartition): boolean {
    return partition < (this.#counts.get(topic) ?? 0)
  }

  async #setUp(): Promise<void> {
    await prepareTopics(this.#cluster, this.#app, (store) => this.facts.backupOf(store))
    for (const topic of inputsOf(this.#app)) this.#counts.set(topic, await this.#countOf(topic))
  }

  async #readFacts(): Promise<void> {
    // In an outage, the retries of one would pile up behind each failure of the other.
    await this.facts.readLimits()
    await this.facts.readPartitioners()
    await enforceDeadlines(this.#cluster, this.#app)
  }

  async #countOf(topic: string): Promise<number> {
    return (await this.#cluster.refresh(topic)).partitions.length
  }
}
