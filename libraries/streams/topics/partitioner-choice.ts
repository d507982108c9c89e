/**
 * Chooses the partitioner of a sub-topology, which its repartition topics, its queries and the
 * check of its keys all use. The input topics of other programs decide: by the declared
 * partitioner, or else the stored one, or else one that fits a sample of their keys. Until they do,
 * and if there are none, the partitioner is one that fits the state.
 */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { Cluster } from '../../client/cluster.ts'
import { BatchReader, type FetchedBatches } from '../../client/fetched-batches.ts'
import { Fetcher } from '../../client/fetcher.ts'
import { PARTITIONER_NAMES, type PartitionerName } from '../../client/partitioner.ts'
import { ownKeyOf } from '../../client/topics/own-key.ts'
import { errorOf, operatorOf, type Reason } from '../doubts.ts'
import { type Node, type Part, type Source, topicsOf } from '../graph/graph.ts'
import { declaredIn, partitionBy, statefulSourcesOf } from '../graph/partitioners.ts'
import { remedyOf, wrongPartition } from '../tasks/key-check.ts'
import { PlacedState, type PlacementDeps } from './placed-state.ts'

/** The number of distinct keys to sample, enough to make a chance match unlikely. */
const SAMPLE_KEYS = 12
const SAMPLE_BYTES = 32 * 1024
const SAMPLE_POLLS = 3
const INFERRED: readonly PartitionerName[] = ['java', 'librdkafka']

/** The partition of each sampled key. */
type Sample = Map<string, number>

/**
 * Finds the stores whose keys are not where the records of a version would look for them. This only
 * reads, because the notes are written once the version has started.
 */
export async function misplacedState(deps: PlacementDeps): Promise<Reason[]> {
  const reasons: Reason[] = []
  for (const part of deps.app.parts.filter(({ stores }) => stores.length > 0)) {
    const choice = new PartitionerChoice(deps, part)
    await choice.read().catch((error: unknown) => {
      if (choice.stranded === undefined) throw error
      reasons.push(choice.stranded)
    })
  }
  return reasons
}

export class PartitionerChoice {
  name: PartitionerName = 'java'
  /** False while all input keys fit both inferred partitioners. Afterwards, `name` is final. */
  isDecided = false
  /** Whether keys can be in other partitions than those of `name`, so that a query must search. */
  hasUnknownPlacement: boolean
  readonly hasRepartitionTopic: boolean
  /** Set when the choice has failed, because no candidate fits the state. */
  stranded: Reason | undefined
  readonly #deps: PlacementDeps
  readonly #part: Part
  readonly #state: PlacedState
  /** The input topics that other programs write, and whose keys meet state. */
  readonly #topics: readonly Source['topic'][]
  #isSampled = false

  constructor(deps: PlacementDeps, part: Part) {
    this.#deps = deps
    this.#part = part
    this.#state = new PlacedState(deps, part)
    // A table decides, because a stream is easier to repartition, and stops before it misses a row.
    const sources = statefulSourcesOf(part).toSorted((a, b) => Number(!a.store) - Number(!b.store))
    this.#topics = sources.flatMap(({ source }) => (source!.isOwn ? [] : [source!.topic]))
    this.hasRepartitionTopic = part.sources.some(({ source }) => source!.isOwn)
    this.hasUnknownPlacement = part.sources.some(({ source }) => source!.partitioner === 'any')
  }

  /** Chooses the partitioner if possible. Throws UserError if records would miss their state. */
  async read(): Promise<void> {
    if (this.#isSampled) return
    const declared = declaredIn(this.#part)
    if (declared !== undefined && declared !== 'any') return this.#decide(declared, this.#topics)
    const stored = this.#stored()
    if (stored !== undefined) await this.#decide(stored, [])
    for (const topic of this.#topics) {
      const sample = await sampleOf(this.#deps.cluster, topic.name)
      const codec = topic.key
      // A schema may not be loaded yet, so such keys are not decoded.
      if (codec !== undefined && codec.framing === undefined) {
        const isForeign = (key: Buffer) => !ownKeyOf(codec, key, []).equals(key)
        this.hasUnknownPlacement ||= [...sample.keys()].map(bytesOf).some(isForeign)
      }
      if (this.#count < 2) await this.#decide('java', [])
      if (this.#isAmbiguous(sample)) continue
      await this.#infer(topic, sample)
      this.#isSampled = sample.size === SAMPLE_KEYS
      return
    }
    if (this.isDecided) return
    const name = await this.#fitting([...this.#state.noted, ...this.#noted(), ...PARTITIONER_NAMES])
    // A fetched record may have decided meanwhile.
    if (this.isDecided) return
    this.name = name
    this.isDecided = this.#topics.length === 0
    await this.#state.note(name)
  }

  /** Chooses the partitioner before the first record that depends on it is processed. */
  async prepare(fetched: readonly FetchedBatches[]): Promise<void> {
    const topicOf = ({ topic }: FetchedBatches) => this.#topics.find((one) => one.name === topic)
    // Repartitioned records may look for the first rows that their table has had.
    if (!fetched.every(topicOf)) await this.read()
    for (const batches of fetched.filter(topicOf)) {
      for (const reader = new BatchReader(batches); !this.isDecided && reader.next();) {
        const { key, partition } = reader.record()
        const sample: Sample = new Map(key === null ? [] : [[textOf(key), partition]])
        if (this.#isAmbiguous(sample)) continue
        await this.read()
        if (!this.isDecided) await this.#infer(topicOf(batches)!, sample)
      }
    }
  }

  async #infer(topic: Source['topic'], sample: Sample): Promise<void> {
    if (!this.isDecided) {
      // Another process may have chosen since this one started.
      await this.#deps.notes.refresh()
      const stored = this.#stored()
      const inferred = INFERRED.find((name) => this.#fits(name, sample))
      const name = stored ?? inferred ?? this.#state.noted[0] ?? 'java'
      await this.#decide(name, stored === undefined ? [topic] : [])
    }
    this.hasUnknownPlacement ||= !this.#fits(this.name, sample)
  }

  /** Adopts the partitioner of the input, and notes it for the `topics` that have shown it. */
  async #decide(name: PartitionerName, topics: readonly Source['topic'][]): Promise<void> {
    if (this.isDecided) return
    await this.#fitting([name])
    for (const topic of topics) await this.#deps.notes.note(this.#keyOf(topic.name), name)
    await this.#state.note(name)
    this.name = name
    this.isDecided = true
  }

  /** Returns the first partitioner that fits the state. Throws UserError if none does. */
  async #fitting(candidates: readonly PartitionerName[]): Promise<PartitionerName> {
    let stranded: Node | undefined
    for (const name of new Set(candidates)) {
      const node = await this.#state.strandedBy(name)
      if (node === undefined) return name
      stranded ??= node
    }
    this.stranded = this.#reasonOf(stranded!, candidates)
    throw errorOf(this.#deps.app, [this.stranded])
  }

  #reasonOf(node: Node, candidates: readonly PartitionerName[]): Reason {
    if (node.source !== undefined) {
      const fault = `a key of ${node.source.topic.name} ${wrongPartition(candidates[0]!)}`
      return { text: `${fault}. ${remedyOf(this.#part, [node], fault)}` }
    }
    const inputs = this.#topics.map(({ name }) => name).join(' and ')
    const placed =
      candidates.length > 1
        ? 'were placed by no known partitioner'
        : `were not placed by the partitioner '${candidates[0]}' of ${inputs}`
    const name = operatorOf(node.store!)
    const problem = `the keys of ${name} ${placed}, so records would miss their state`
    const ways = ['If a change of the program has caused this, revert it to keep the state']
    if (this.#part.stores.some(({ source }) => source !== undefined)) {
      ways.push(
        'To keep the state and a lookup, read its table with { global: true } and a new name',
      )
    }
    if (!this.hasRepartitionTopic) {
      ways.push(
        "If no keyBy has placed the state, declare the producers' partitioner: 'java', " +
          "'librdkafka', 'kafkajs-legacy', or 'any' for a rule of their own",
      )
    }
    return { text: [problem, ...ways].join('. '), needsInput: true }
  }

  #keyOf(topic: string): string {
    return `partitioner ${topic} ${this.#deps.cluster.known(topic)?.id}`
  }

  #stored(): PartitionerName | undefined {
    return this.#noted(this.#topics.map(({ name }) => name))[0]
  }

  #noted(topics = topicsOf(this.#part)): PartitionerName[] {
    return topics.flatMap(
      (one) => (this.#deps.notes.noteOf(this.#keyOf(one)) as PartitionerName) ?? [],
    )
  }

  get #count(): number {
    return this.#deps.cluster.known(this.#topics[0]!.name)?.partitions.length ?? 1
  }

  #fits(name: PartitionerName, sample: Sample): boolean {
    return [...sample].every(([key, at]) => partitionBy(name, bytesOf(key), this.#count) === at)
  }

  #isAmbiguous(sample: Sample): boolean {
    return INFERRED.every((name) => this.#fits(name, sample))
  }
}

async function sampleOf(cluster: Cluster, topic: string): Promise<Sample> {
  const sample: Sample = new Map()
  const { length } = (await cluster.topic(topic)).partitions
  if (length < 2) return sample
  const options = { startAt: 'earliest', maxWaitMs: 0, partitionBytes: SAMPLE_BYTES } as const
  const consumer = new Fetcher(cluster, { ...options, isolation: 'committed' })
  await consumer.assign(Array.from({ length }, (_, partition) => ({ topic, partition })))
  for (let polls = 0; polls < SAMPLE_POLLS; polls++) {
    const records = await consumer.poll()
    for (const { key, partition } of records) {
      if (key !== null && sample.set(textOf(key), partition).size === SAMPLE_KEYS) return sample
    }
    if (records.length === 0) break
  }
  return sample
}
