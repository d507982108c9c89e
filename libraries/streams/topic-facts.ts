/** What the tasks need to know about the topics: size limits, retention and partitioners. */

import { bytesOf, textOf } from '../../base/byte-text.ts'
import { UserError } from '../../base/errors.ts'
import { topicExists } from '../client/admin/setup.ts'
import type { Cluster } from '../client/cluster.ts'
import { Fetcher } from '../client/fetcher.ts'
import { changelogOf, type Definition, hasDependents } from './graph/definition.ts'
import { type Part, type Source, topicsOf } from './graph/graph.ts'
import { CLOCK_KEY, PREFIX, storeKey } from './state/layout.ts'
import { ownKeyOf } from './stores/foreign-records.ts'
import type { Store } from './stores/store.ts'
import { KeyRules, type Partitioner } from './tasks/key-rules.ts'
import type { TopicFacts } from './tasks/task-manager.ts'
import { topicSetting } from './topic-setting.ts'

/** Kafka's default `max.message.bytes`. */
const DEFAULT_MAX_BYTES = 1_048_588
/** The header of a batch and the lengths in a record, which count toward that limit. */
const BATCH_OVERHEAD_BYTES = 100
const SAMPLE_BYTES = 32 * 1024
const SAMPLE_POLLS = 3

export class ClusterTopics implements TopicFacts {
  readonly #cluster: Cluster
  readonly #app: Definition
  /** The size limit of each topic that has been written to, or undefined while it is unknown. */
  readonly #maxBytes = new Map<string, number | undefined>()
  /** The topics of tables that lose no rows to retention. */
  readonly #compacted = new Set<string>()
  readonly #partitioners = new Map<string, Partitioner>()
  /** The changelogs of the sub-topologies whose keys follow no known partitioner. */
  readonly #unplaced = new Set<string>()
  /** The sub-topologies whose partitioner matters but has not been determined yet. */
  #undecided: readonly Part[]

  constructor(cluster: Cluster, app: Definition) {
    this.#cluster = cluster
    this.#app = app
    this.#undecided = app.parts.filter(({ sources, stores }) => {
      if (sources.every(({ source }) => source!.isOwn)) return false
      const isQueried = stores.some(({ kind }) => kind !== 'timers')
      return isQueried || sources.some(({ source }) => source!.isOwn)
    })
    for (const { sink, store, source, calls } of app.parts.flatMap(({ nodes }) => nodes)) {
      const { topic: input, dead } = source ?? {}
      for (const topic of [sink?.topic, store?.changelog, input?.name, dead, calls?.deadLetter]) {
        if (topic !== undefined) this.#maxBytes.set(topic, undefined)
      }
    }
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

  partitionerOf(topic: string): Partitioner | undefined {
    return this.#partitioners.get(topic)
  }

  hasUnknownPlacement(topic: string): boolean {
    return this.#unplaced.has(topic)
  }

  backupOf(store: Store): string | undefined {
    const isNeeded = !this.#compacted.has(store.changelog) || hasDependents(this.#app, store)
    return isNeeded ? changelogOf(this.#app.name, store.name) : undefined
  }

  /** Whether the topic of a table loses no rows to retention. */
  isCompacted(topic: string): boolean {
    return this.#compacted.has(topic)
  }

  /** Whether a repartition topic is joined with a topic that has had too few records to tell. */
  get isUndecided(): boolean {
    return this.#undecided.some(({ sources }) => sources.some(({ source }) => source!.isOwn))
  }

  /** Whether this is such a repartition topic. */
  isUndecidedFor(topic: string): boolean {
    return this.#undecided.some(({ sources }) => {
      return sources.some(({ source }) => source!.isOwn && source!.topic.name === topic)
    })
  }

  /** Finds the tables that can lose rows. Call this once, before the topics are created. */
  async readRetention(): Promise<void> {
    for (const { changelog } of this.#app.globals) {
      const policy = await topicSetting(this.#cluster, changelog, 'cleanup.policy')
      if (policy === 'compact') this.#compacted.add(changelog)
    }
    for (const { store } of this.#app.parts.flatMap(({ stores }) => stores)) {
      if (!store!.isCopy) continue
      const policy = await topicSetting(this.#cluster, store!.changelog, 'cleanup.policy')
      if (policy === 'compact') this.#compacted.add(store!.changelog)
      const backup = this.backupOf(store!)
      if (backup !== undefined) this.#maxBytes.set(backup, undefined)
    }
  }

  async readLimits(): Promise<void> {
    await Promise.all(
      [...this.#maxBytes.keys()].map(async (topic) => {
        if (await this.#isMissing(topic)) return
        const limit = await topicSetting(this.#cluster, topic, 'max.message.bytes')
        // Without the DescribeConfigs ACL, only the broker can tell that a record is too large.
        if (limit !== undefined)
          this.#maxBytes.set(topic, limit === null ? Infinity : Number(limit))
      }),
    )
  }

  /** Reading a setting would wait for an output topic that only the first write creates. */
  async #isMissing(topic: string): Promise<boolean> {
    if (this.#cluster.known(topic) !== undefined) return false
    return !(await topicExists(this.#cluster, topic).catch(() => true))
  }

  /**
   * Infers the partitioner of each sub-topology from the keys in its external topics, so that its
   * repartition topics and its queries use the same one. Throws UserError if that is too late.
   */
  async readPartitioners(): Promise<void> {
    for (const part of this.#undecided) {
      for (const { source } of part.sources) {
        if (source!.isOwn || !(await this.#readPartitioner(part, source!.topic))) continue
        this.#undecided = this.#undecided.filter((one) => one !== part)
        break
      }
    }
  }

  /** Returns false if the keys in the external topic do not tell yet. */
  async #readPartitioner(part: Part, { name, key: codec }: Source['topic']): Promise<boolean> {
    let isOwnEncoding = true
    const rules = await this.#sample(name, (key) => {
      // A schema may not be loaded yet, so such keys are not decoded.
      if (codec?.framing === undefined)
        isOwnEncoding &&= !codec || ownKeyOf(codec, key, []).equals(key)
      return key
    })
    const { isDecided, other } = rules
    const changelogs = part.stores.map(({ store }) => store!.changelog)
    if (rules.name === undefined || !isOwnEncoding) {
      for (const topic of changelogs) this.#unplaced.add(topic)
    }
    if (other === undefined) return isDecided || this.partitionCount(name) < 2
    if (part.sources.some((node) => node.source!.isOwn)) await this.#checkState(part, name)
    for (const topic of [...topicsOf(part), ...changelogs]) this.#partitioners.set(topic, other)
    return true
  }

  /** Throws UserError if a sub-topology has state whose keys another partitioner would move. */
  async #checkState({ stores }: Part, topic: string): Promise<void> {
    for (const { store } of stores) {
      const { isCopy, isPlaced, kind, changelog, name } = store!
      if (isCopy || !isPlaced || kind === 'subscriptions' || kind === 'join') continue
      const rules = await this.#sample(changelog, (key) => {
        const own = storeKey(kind, textOf(key))
        return own === undefined || own === CLOCK_KEY ? undefined : bytesOf(own.slice(PREFIX[kind]))
      })
      if (!rules.isDecided || rules.name !== 'murmur2') continue
      throw new UserError(
        `${topic} is partitioned with CRC-32, but the state of ${name} was partitioned with ` +
          `murmur2, so their keys are in different partitions; give ${name} a new name, or ` +
          `read ${topic} as a global table`,
      )
    }
  }

  async #sample(topic: string, keyOf: (key: Buffer) => Buffer | undefined): Promise<KeyRules> {
    const rules = new KeyRules()
    const count = (await this.#cluster.topic(topic)).partitions.length
    if (count < 2) return rules
    const options = { startAt: 'earliest', maxWaitMs: 0, partitionBytes: SAMPLE_BYTES } as const
    const consumer = new Fetcher(this.#cluster, options)
    await consumer.assign(Array.from({ length: count }, (_, partition) => ({ topic, partition })))
    for (let polls = 0; polls < SAMPLE_POLLS && !rules.isKnown; polls++) {
      const records = await consumer.poll()
      for (const { key, partition } of records) {
        const own = key === null ? undefined : keyOf(key)
        if (own !== undefined) rules.sample(own, partition, count)
      }
      if (records.length === 0) break
    }
    return rules
  }
}
