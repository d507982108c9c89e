/**
 * Samples the keys of a sub-topology's topics and stores, to learn how they have been placed.
 *
 * A key in an unexpected partition proves nothing, because it can be left over from an earlier
 * partitioning. It starts the search for records that miss their state (strays.ts). Windows and
 * joins in other processes cannot be searched, so for those the samples stop the application.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { partitionForKey } from '../../client/partitioner.ts'
import { encodeText } from '../../client/topics/codec.ts'
import type { TaskContext } from '../graph/graph.ts'
import { handlerKeyOf, isRounded, ownKeyOf, roundedKeyText } from '../stores/foreign-records.ts'
import type { Store } from '../stores/store.ts'
import type { Input } from './input.ts'
import { isPlacedByRule, KeyRules, Mixture, type Partitioner } from './key-rules.ts'
import { PropertyOrders } from './property-orders.ts'

/** The first records of a process and of each partition are all checked, and then a sample. */
const FIRST_RECORDS = 2000
const FIRST_OF_PARTITION = 100
const RECORDS_PER_SAMPLE = 101

export const REMEDY =
  'repartition the topics whose producers use another partitioner or key encoding, or that have ' +
  'gained partitions. For a stream, use keyBy, and list the properties of a JSON key in one ' +
  'order; if the operators after it have state that is split, give them new names. For a table ' +
  'that is only looked up, use { global: true } and a new name. For any other table, run a ' +
  'second application that copies its topic with t.table(...).updates(...).keyBy(...).to(copy), ' +
  'and read the copy under a new name'

export interface PlacementFacts {
  partitionCount(topic: string): number
  /** Returns the partitioner of a topic, if it is known not to be the default one. */
  partitionerOf(topic: string): Partitioner | undefined
  /** Whether a topic has had too few keys to tell which partitioner its sub-topology must use. */
  isUndecidedFor?(topic: string): boolean
}

export class Sampler {
  #count = 0
  readonly #countsByPartition: number[] = []

  get isAtStart(): boolean {
    return this.#count <= FIRST_RECORDS
  }

  /** Counts a record, and returns whether to check it. A higher `cost` makes samples rarer. */
  next(partition: number, cost = 1): boolean {
    const count = (this.#countsByPartition[partition] ?? 0) + 1
    this.#countsByPartition[partition] = count
    if (++this.#count <= FIRST_RECORDS || count <= FIRST_OF_PARTITION) return true
    return this.#count % (RECORDS_PER_SAMPLE * cost) === 0
  }
}

/** What this process has seen of the keys of one topic. */
class TopicKeys {
  readonly sampler = new Sampler()
  /** The partitioners that fit its keys as they were written, and as the codec encodes them. */
  readonly rules = new KeyRules()
  readonly ownRules = new KeyRules()
  readonly mixture = new Mixture()
  /** Whether the sampled records have the encoding of the codec. Undefined before the first. */
  hasOwnEncoding: boolean | undefined
  isStream = false
  isLogged = false
  isRounded = false

  get partitionerName(): string {
    return (this.hasOwnEncoding === undefined ? this.ownRules : this.rules).name ?? 'custom'
  }

  /** Whether the samples suggest that two topics place equal keys differently. */
  contradicts(other: TopicKeys, count: number): boolean {
    const differ = (a: KeyRules, b: KeyRules) => a.excludes(b, count) || b.excludes(a, count)
    // A partitioner can fit keys by chance once they are encoded again, as CRC-32 is linear.
    const isComparable = this.hasOwnEncoding === true || other.hasOwnEncoding === true
    return (
      differ(this.rules, other.rules) || (isComparable && differ(this.ownRules, other.ownRules))
    )
  }
}

export class CoPartitioning {
  /** Whether some key is not where the application would put it, or has a second property order. */
  isIrregular = false
  /** Whether the keys seem to follow several partitioners, and not just an unknown one. */
  isMixed = false
  readonly orders = new PropertyOrders()
  readonly #facts: PlacementFacts
  readonly #warn: TaskContext['warn']
  /** The number of partitions that this process has. */
  readonly #ownCount: () => number
  readonly #topics = new Map<string, TopicKeys>()
  /** For each partition, the number of sampled keys that belong there but are in another. */
  readonly #homes = new Map<number, number>()

  constructor(facts: PlacementFacts, warn: TaskContext['warn'], ownCount: () => number) {
    this.#facts = facts
    this.#warn = warn
    this.#ownCount = ownCount
  }

  /** The partitions in which misplaced keys belong, the most common first. */
  get homes(): number[] {
    return [...this.#homes].sort(([, a], [, b]) => b - a).map(([partition]) => partition)
  }

  /**
   * Returns the function that samples the key of an input's current record. It throws UserError.
   */
  checkerOf(input: Input): () => void {
    const { sampler } = this.#keysOf(input.topic)
    return () => {
      if (sampler.next(input.index)) this.#check(input)
    }
  }

  #check(input: Input): void {
    const { topic, plan, record, index } = input
    const keys = this.#keysOf(topic)
    const written = record.keyBytes
    const codec = keyCodecOf(plan)
    if (written === null || codec === undefined) return
    const count = this.#facts.partitionCount(topic)
    if (count > 1) checkWindows(input)
    const isHandled = plan.nodes[0]!.source!.handler !== undefined
    if (keys.sampler.isAtStart && (count > 1 || isHandled)) checkCodecs(input, written)
    const key = (isHandled ? handlerKeyOf : ownKeyOf)(codec, written, record.rawHeaders)
    if (!keys.isRounded && isRounded(codec, written, key)) {
      keys.isRounded = true
      const place = { topic, partition: index, offset: record.offset }
      this.#warn(roundedKeyText(place), { event: 'streams.key_rounded', ...place })
    }
    const isOwnEncoding = written.equals(key)
    if (isOwnEncoding && !input.isOwn && keys.ownRules.rejects(key, index, count)) {
      this.#doubt(input, 'does not follow the partitioner of the earlier keys of its topic')
    }
    if (!input.isOwn && keys.mixture.add(written, index, count)) {
      this.#doubt(input, 'is in a topic whose producers seem to use several partitioners')
    }
    if (!keys.rules.isKnown) keys.hasOwnEncoding = keys.hasOwnEncoding !== false && isOwnEncoding
    keys.rules.sample(written, index, count)
    keys.isStream = !plan.isTable
    this.#add(topic, key, index, codec.name)
    if (this.isIrregular && count > 1) this.#compare(input, key, count)
  }

  /** Notes keys that a store of a task has had since before its start. */
  addStored(inputs: readonly Input[], store: Store, keys: readonly string[]): void {
    const input = inputs.find(({ topic }) => topic === store.changelog)
    for (const key of keys.map(bytesOf)) {
      this.#add(store.changelog, key, inputs[0]!.index, store.key.name)
      const count = this.#facts.partitionCount(store.changelog)
      if (input?.plan.meets !== undefined) this.isMixed ||= this.#missesOwn(input, key, count)
    }
  }

  #add(topic: string, key: Buffer, partition: number, codecName: string): void {
    const count = this.#facts.partitionCount(topic)
    const partitioner = this.#facts.partitionerOf(topic) ?? partitionForKey
    this.#keysOf(topic).ownRules.sample(key, partition, count)
    if (codecName === 'json') this.orders.add(key)
    const home = partitioner(key, count)
    if (home !== partition) this.#homes.set(home, (this.#homes.get(home) ?? 0) + 1)
    this.isIrregular ||= this.orders.hasSeveral || home !== partition
  }

  #compare(input: Input, key: Buffer, count: number): void {
    const { topic, plan } = input
    const keys = this.#keysOf(topic)
    if (this.#missesOwn(input, key, count)) this.#doubt(input, 'is not where keyBy would put it')
    for (const { name } of plan.meets!) {
      const other = this.#keysOf(name)
      // The state of windows and joins cannot be searched in another process, and with CRC-32,
      // another encoding can put all of it there.
      const isHidden = this.#ownCount() < (keys.hasOwnEncoding === other.hasOwnEncoding ? 2 : count)
      const mustStop = plan.isTimed && keys.isStream && other.isStream && isHidden
      if ((keys.isLogged && !mustStop) || !keys.contradicts(other, count)) continue
      const names = `${name} (${other.partitionerName}) and ${topic} (${keys.partitionerName})`
      if (mustStop) throw new UserError(`topics ${names} are not co-partitioned; ${REMEDY}`)
      this.#doubt(
        input,
        `may miss its equals, because ${names} partition or encode keys differently`,
      )
    }
  }

  /** Whether a key meets repartitioned ones, and is not where the application would put it. */
  #missesOwn({ plan, index, isOwn }: Input, key: Buffer, count: number): boolean {
    const own = plan.meets!.find((one) => one.isOwn)?.name
    if (own === undefined || isOwn) return false
    if (this.#facts.isUndecidedFor?.(own) === true) return !isPlacedByRule(key, index, count)
    return (this.#facts.partitionerOf(own) ?? partitionForKey)(key, count) !== index
  }

  /** Logs the first sign of several partitioners in each topic. */
  #doubt({ topic, index: partition, record: { offset } }: Input, problem: string): void {
    const keys = this.#keysOf(topic)
    this.isMixed = true
    if (keys.isLogged) return
    keys.isLogged = true
    const fields = { event: 'streams.key_misplaced', topic, partition, offset }
    this.#warn(`the key at ${topic}-${partition} offset ${offset} ${problem}`, fields)
  }

  #keysOf(topic: string): TopicKeys {
    return this.#topics.get(topic) ?? this.#topics.set(topic, new TopicKeys()).get(topic)!
  }
}

const keyCodecOf = (plan: Input['plan']) => plan.nodes[0]!.source!.topic.key

function checkWindows({ plan, topic }: Input): void {
  const other = plan.meets!.find(({ hasOtherWindows }) => hasOtherWindows)
  if (other === undefined) return
  throw new UserError(
    `topics ${topic} and ${other.name} are not co-partitioned, because the results of a window ` +
      'stay in the partition of their key without the window; repartition them with keyBy',
  )
}

function checkCodecs({ plan, topic }: Input, bytes: Buffer): void {
  const own = keyCodecOf(plan)!
  const other = plan.meets!.find(({ key: codec, hasOtherWindows }) => {
    if (hasOtherWindows || codec === own) return false
    try {
      const key = own.decode(bytes)
      return encodeText(codec, key) !== encodeText(own, key)
    } catch {
      // The record fails later, or the other topic cannot have its key.
      return false
    }
  })
  if (other === undefined) return
  throw new UserError(
    `topics ${topic} (${own.name}) and ${other.name} (${other.key.name}) encode the same key ` +
      'differently, so they are not co-partitioned; give both the same key codec, or repartition ' +
      'one with keyBy',
  )
}
