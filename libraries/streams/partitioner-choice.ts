/**
 * Chooses the partitioner of a sub-topology, which its repartition topics, its queries and the
 * check of its keys all use: the declared one, or else the stored one, or else one that fits a
 * sample of its keys (decision 38).
 */

import { bytesOf, textOf } from '../../base/byte-text.ts'
import { UserError } from '../../base/errors.ts'
import { topicExists } from '../client/admin/setup.ts'
import type { Cluster } from '../client/cluster.ts'
import { BatchReader, type FetchedBatches } from '../client/fetched-batches.ts'
import { Fetcher } from '../client/fetcher.ts'
import { ownKeyOf } from '../client/topics/own-key.ts'
import type { Part, Source } from './graph/graph.ts'
import { declaredIn, type PartitionerName, partitionBy } from './graph/partitioners.ts'
import { CLOCK_KEY, PREFIX, storeKey } from './state/layout.ts'
import type { Store } from './stores/store.ts'

/** The number of distinct keys to sample, enough to make a chance match unlikely. */
const SAMPLE_KEYS = 12
const SAMPLE_BYTES = 32 * 1024
const SAMPLE_POLLS = 3
const INFERRED: readonly PartitionerName[] = ['java', 'librdkafka']

/** The partition of each sampled key. */
type Sample = Map<string, number>

/** The facts that are stored beside an application's topology. */
export interface StoredNotes {
  noteOf(key: string): string | undefined
  note(key: string, value: string): Promise<void>
  refresh(): Promise<void>
}

export class PartitionerChoice {
  /** Undefined while all keys fit both inferred partitioners. It does not change once it is set. */
  name: PartitionerName | undefined
  /** Whether keys can be in other partitions than those of `name`, so that a query must search. */
  hasUnknownPlacement: boolean
  readonly hasRepartitionTopic: boolean
  readonly #cluster: Cluster
  readonly #part: Part
  readonly #topology: StoredNotes
  /** The input topics that other programs write. */
  readonly #topics: readonly Source['topic'][]
  #isSampled = false

  constructor(cluster: Cluster, part: Part, topology: StoredNotes) {
    this.#cluster = cluster
    this.#part = part
    this.#topology = topology
    // A table decides, because a stream is easier to repartition, and stops before it misses a row.
    const sources = part.sources.toSorted((a, b) => Number(!a.store) - Number(!b.store))
    this.#topics = sources.flatMap(({ source }) => (source!.isOwn ? [] : [source!.topic]))
    this.hasRepartitionTopic = this.#topics.length < part.sources.length
    this.hasUnknownPlacement = part.sources.some(({ source }) => source!.partitioner === 'any')
  }

  /** Chooses the partitioner if possible. Throws UserError if a declared one strands state. */
  async read(): Promise<void> {
    if (this.#isSampled) return
    const declared = declaredIn(this.#part)
    if (declared !== undefined && declared !== 'any') return this.#declare(declared)
    this.name ??= this.#stored()
    for (const { name: topic, key: codec } of this.#topics) {
      const sample = await sampleOf(this.#cluster, topic)
      // A schema may not be loaded yet, so such keys are not decoded.
      if (codec !== undefined && codec.framing === undefined) {
        const isForeign = (key: Buffer) => !ownKeyOf(codec, key, []).equals(key)
        this.hasUnknownPlacement ||= [...sample.keys()].map(bytesOf).some(isForeign)
      }
      if (this.#count < 2) this.name ??= 'java'
      if (this.#isAmbiguous(sample)) continue
      await this.#infer(topic, sample)
      this.#isSampled = sample.size === SAMPLE_KEYS
      return
    }
  }

  /** Chooses the partitioner before the first record that depends on it is processed. */
  async prepare(fetched: readonly FetchedBatches[]): Promise<void> {
    const isExternal = ({ topic }: FetchedBatches) => this.#topics.some((one) => one.name === topic)
    // Repartitioned records may look for the first rows that their table has had.
    if (!fetched.every(isExternal)) await this.read()
    for (const batches of fetched.filter(isExternal)) {
      for (const reader = new BatchReader(batches); this.name === undefined && reader.next();) {
        const { key, partition } = reader.record()
        const sample: Sample = new Map(key === null ? [] : [[textOf(key), partition]])
        if (this.#isAmbiguous(sample)) continue
        await this.read()
        if (this.name === undefined) await this.#infer(batches.topic, sample)
      }
    }
  }

  async #declare(name: PartitionerName): Promise<void> {
    if (this.name !== undefined) return
    const store = this.#stored() === name ? undefined : await this.#strandedBy(name)
    if (store !== undefined) {
      const text = `the state of ${store} was not partitioned with the partitioner '${name}'`
      throw new UserError(`${text}; give ${store} a new name`, 1, { code: 'conflict' })
    }
    for (const topic of this.#topics) await this.#topology.note(this.#keyOf(topic.name), name)
    this.name = name
  }

  async #infer(topic: string, sample: Sample): Promise<void> {
    if (this.name === undefined) {
      const isCrc = this.#fits('librdkafka', sample) && !(await this.#strandedBy('librdkafka'))
      // Another process may have chosen since this one started.
      await this.#topology.refresh()
      const name = this.#stored() ?? (isCrc ? 'librdkafka' : 'java')
      if (this.#stored() === undefined) await this.#topology.note(this.#keyOf(topic), name)
      this.name ??= name
    }
    this.hasUnknownPlacement ||= !this.#fits(this.name, sample)
  }

  #keyOf(topic: string): string {
    return partitionerKeyOf(this.#cluster, topic)
  }

  #stored(): PartitionerName | undefined {
    const names = this.#topics.map(({ name }) => this.#topology.noteOf(this.#keyOf(name)))
    return names.find((name) => name !== undefined) as PartitionerName | undefined
  }

  get #count(): number {
    return this.#cluster.known(this.#topics[0]!.name)?.partitions.length ?? 1
  }

  #fits(name: PartitionerName, sample: Sample): boolean {
    return [...sample].every(([key, at]) => partitionBy(name, bytesOf(key), this.#count) === at)
  }

  #isAmbiguous(sample: Sample): boolean {
    return INFERRED.every((name) => this.#fits(name, sample))
  }

  /** Returns a store whose keys repartitioned records would no longer reach with a partitioner. */
  async #strandedBy(partitioner: PartitionerName): Promise<string | undefined> {
    const earlier = [this.#stored() ?? INFERRED].flat()
    for (const { store } of this.hasRepartitionTopic ? this.#part.stores : []) {
      const sample = await sampleState(this.#cluster, store!)
      const isFit = (one: PartitionerName) => this.#fits(one, sample)
      if (!isFit(partitioner) && earlier.some(isFit)) return store!.name
    }
    return undefined
  }
}

/** Returns the key under which the partitioner of an input topic is noted. */
export function partitionerKeyOf(cluster: Cluster, topic: string): string {
  return `partitioner ${topic} ${cluster.known(topic)?.id}`
}

/** Whether a store has a changelog whose entries show the record keys that placed them. */
export async function hasPlacedKeys(cluster: Cluster, store: Store): Promise<boolean> {
  const { isCopy, isPlaced, kind, changelog } = store
  if (isCopy || !isPlaced || kind === 'subscriptions' || kind === 'join') return false
  return cluster.known(changelog) !== undefined || topicExists(cluster, changelog)
}

/** Returns the record key in the key of a changelog entry, if it has one. */
export function recordKeyOf({ kind }: Store, key: string): string | undefined {
  const own = storeKey(kind, key)
  return own === CLOCK_KEY ? undefined : own?.slice(PREFIX[kind])
}

async function sampleState(cluster: Cluster, store: Store): Promise<Sample> {
  if (!(await hasPlacedKeys(cluster, store))) return new Map()
  return sampleOf(cluster, store.changelog, (key) => recordKeyOf(store, key))
}

async function sampleOf(
  cluster: Cluster,
  topic: string,
  keyOf = (key: string): string | undefined => key,
): Promise<Sample> {
  const sample: Sample = new Map()
  const { length } = (await cluster.topic(topic)).partitions
  if (length < 2) return sample
  const options = { startAt: 'earliest', maxWaitMs: 0, partitionBytes: SAMPLE_BYTES } as const
  const consumer = new Fetcher(cluster, options)
  await consumer.assign(Array.from({ length }, (_, partition) => ({ topic, partition })))
  for (let polls = 0; polls < SAMPLE_POLLS; polls++) {
    const records = await consumer.poll()
    for (const { key, partition } of records) {
      const own = key === null ? undefined : keyOf(textOf(key))
      if (own !== undefined && sample.set(own, partition).size === SAMPLE_KEYS) return sample
    }
    if (records.length === 0) break
  }
  return sample
}
