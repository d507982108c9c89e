/** Prepares an application's topics, and follows their counts, limits and partitioners. */

import { topicExists } from '../../client/admin/setup.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { FetchedBatches } from '../../client/fetched-batches.ts'
import type { PartitionerName } from '../../client/partitioner.ts'
import { externalTopicsOf } from '../graph/dataflow.ts'
import { changelogOf, type Definition, inputsOf, needsChangelog } from '../graph/definition.ts'
import { placedTopicsOf } from '../graph/partitioners.ts'
import { internalTopicsOf, rowTopicsOf, type TopicFacts } from '../graph/topics.ts'
import type { TopicPartition } from '../partition.ts'
import type { Store } from '../stores/store.ts'
import { enforceDeadlines } from './erasure.ts'
import { trySetting } from './internal-topic.ts'
import { PartitionerChoice } from './partitioner-choice.ts'
import type { PlacementDeps } from './placed-state.ts'
import { ADDED_BYTES, prepareTopics, rowBytesFor } from './topic-setup.ts'

/** Kafka's default `max.message.bytes`. */
const DEFAULT_MAX_BYTES = 1_048_588
/** The header of a batch and the lengths in a record, which count toward that limit. */
const BATCH_OVERHEAD_BYTES = 100
/** Allows for the key and the stamp of a row whose topic cannot be given more capacity. */
const ROW_OVERHEAD_BYTES = 1024
const COUNTS_AGE_MS_MAX = 1000

export class ClusterTopics implements TopicFacts {
  /** The size of a row that the internal topics accept by their settings. */
  #rowBytes = Infinity
  readonly #cluster: Cluster
  readonly #app: Definition
  /** The size limit of each topic that has been written to, or undefined while it is unknown. */
  readonly #maxBytes = new Map<string, number | undefined>()
  /** The topics of tables that lose no rows to retention. */
  readonly #compacted = new Set<string>()
  /** The size limit that was last requested for each internal topic. */
  readonly #requestedBytes = new Map<string, number>()
  /** The partitioner of each topic whose keys meet state or other keys. */
  readonly #choices = new Map<string, PartitionerChoice>()
  /** The partition counts with which the topics were last set up. */
  #counts: ReadonlyMap<string, number> = new Map()
  /** With counts that are no older than any grace, no window closes before an unknown partition. */
  readonly #countsAgeMsMax: number
  #countedMs = Number.NEGATIVE_INFINITY

  constructor(deps: PlacementDeps) {
    const { cluster, app } = deps
    this.#cluster = cluster
    this.#app = app
    const gracesMs = app.flow.nodes.flatMap(({ timing }) => timing?.graceMs ?? [])
    this.#countsAgeMsMax = Math.min(COUNTS_AGE_MS_MAX, ...gracesMs)
    for (const part of app.parts) {
      const choice = new PartitionerChoice(deps, part)
      if (part.stores.length === 0 && !choice.hasRepartitionTopic) continue
      for (const topic of placedTopicsOf(part)) this.#choices.set(topic, choice)
    }
    for (const { sink, store, source, calls } of app.flow.nodes) {
      const { topic: input, dead } = source ?? {}
      for (const topic of [sink?.topic, store?.changelog, input?.name, dead, calls?.deadLetter]) {
        if (topic !== undefined) this.#maxBytes.set(topic, undefined)
      }
    }
  }

  /** Checks and creates the topics. Throws UserError, KafkaError or ClientError. */
  async prepare(): Promise<void> {
    await this.#readRetention()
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
    const found = await Promise.all(topics.map((topic) => this.#cluster.refresh(topic)))
    if (found.every((one) => one.partitions.length === this.#counts.get(one.name))) return false
    await this.#setUp()
    return true
  }

  knows({ topic, partition }: TopicPartition): boolean {
    return partition < (this.#counts.get(topic) ?? 0)
  }

  async #setUp(): Promise<void> {
    this.#counts = await prepareTopics(this.#cluster, this.#app, (store) => this.backupOf(store))
  }

  async #readFacts(): Promise<void> {
    // In an outage, the retries of one would pile up behind each failure of the other.
    await this.#readLimits()
    await this.readPartitioners()
    await enforceDeadlines(this.#cluster, this.#app)
  }

  partitionCount(topic: string): number {
    return this.#cluster.known(topic)?.partitions.length ?? 0
  }

  /** A topic that has not been described is assumed to accept as much as any of the others. */
  maxBytes(topic: string): number {
    let limit = this.#maxBytes.get(topic)
    if (limit === undefined) {
      this.#maxBytes.set(topic, undefined)
      limit = Math.max(DEFAULT_MAX_BYTES, ...[...this.#maxBytes.values()].map((one) => one ?? 0))
    }
    return limit - BATCH_OVERHEAD_BYTES
  }

  get rowBytesMax(): number {
    return this.#rowBytes - ROW_OVERHEAD_BYTES
  }

  partitionerOf(topic: string): PartitionerName {
    return this.#choices.get(topic)?.name ?? 'java'
  }

  hasUnknownPlacement(topic: string): boolean {
    return this.#choices.get(topic)?.hasUnknownPlacement === true
  }

  lacksPartitioner(topic: string): boolean {
    return this.#choices.get(topic)?.isDecided === false
  }

  backupOf(store: Store): string | undefined {
    const isNeeded = !this.#compacted.has(store.changelog) || needsChangelog(this.#app, store)
    return isNeeded ? changelogOf(this.#app.name, store.name) : undefined
  }

  /** Whether the topic of a table loses no rows to retention. */
  isCompacted(topic: string): boolean {
    return this.#compacted.has(topic)
  }

  /** Whether a repartition topic is joined with a topic that has had too few records to tell. */
  get isUndecided(): boolean {
    return this.#choices.values().some((one) => one.hasRepartitionTopic && !one.isDecided)
  }

  /** Finds the tables that can lose rows. Call this once, before the topics are created. */
  async #readRetention(): Promise<void> {
    for (const store of this.#app.flow.stores.filter(({ isCopy }) => isCopy)) {
      const policy = await topicSetting(this.#cluster, store.changelog, 'cleanup.policy')
      if (policy === 'compact') this.#compacted.add(store.changelog)
      const backup = this.backupOf(store)
      if (backup !== undefined) this.#maxBytes.set(backup, undefined)
    }
  }

  async #readLimits(): Promise<void> {
    await Promise.all(
      [...this.#maxBytes.keys()].map(async (topic) => {
        // Reading a setting would wait for an output topic that only the first write creates.
        const isKnown = this.#cluster.known(topic) !== undefined
        if (!isKnown && !(await topicExists(this.#cluster, topic).catch(() => true))) return
        const limit = await topicSetting(this.#cluster, topic, 'max.message.bytes')
        if (limit !== undefined) this.#maxBytes.set(topic, Number(limit))
      }),
    )
    await this.#raiseLimits()
  }

  /** Lets the internal topics accept the records that the input topics accept. */
  async #raiseLimits(): Promise<void> {
    const rowTopics = rowTopicsOf(this.#app)
    const inputs = externalTopicsOf(this.#app.flow.nodes)
    const limits = inputs.map((topic) => this.#maxBytes.get(topic) ?? 0)
    const inputBytes = Math.max(0, ...limits)
    const rowBytes = rowBytesFor(inputBytes)
    for (const topic of internalTopicsOf(this.#app)) {
      const hasRows = rowTopics.includes(topic)
      if ((this.#maxBytes.get(topic) ?? Infinity) >= (hasRows ? rowBytes : inputBytes)) continue
      const limit = Math.min(hasRows ? rowBytes : inputBytes + ADDED_BYTES, 2 ** 31 - 1)
      if (this.#requestedBytes.get(topic) === limit) continue
      const isSet = await trySetting(this.#cluster, topic, { 'max.message.bytes': String(limit) })
      this.#requestedBytes.set(topic, limit)
      if (isSet) this.#maxBytes.set(topic, limit)
    }
    const rowLimits = rowTopics.map((topic) => this.#maxBytes.get(topic) ?? Infinity)
    this.#rowBytes = Math.min(...rowLimits)
  }

  async readPartitioners(): Promise<void> {
    for (const choice of new Set(this.#choices.values())) await choice.read()
  }

  /** Chooses the partitioners that fetched records depend on. */
  async choosePartitioners(fetched: readonly FetchedBatches[]): Promise<void> {
    for (const [choice, own] of Map.groupBy(fetched, ({ topic }) => this.#choices.get(topic))) {
      if (choice?.isDecided === false) await choice.prepare(own)
    }
  }
}
