/**
 * Checks that keys which decode to equal values meet in one task, whoever has written them.
 *
 * A key that cannot meet its equals is a stray, and is logged. If strays are common, the cause is a
 * producer's partitioner or encoding, and the application stops. Strays that were written before
 * their topic gained partitions may have been replaced or have expired, so they are only logged.
 * Added partitions cannot be ruled out if the partitioner is unknown, so the same applies there.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { partitionForKey } from '../../client/partitioner.ts'
import { type Codec, encodeText } from '../../client/topics/codec.ts'
import type { TaskContext } from '../graph/graph.ts'
import { LONG_INTEGERS, ownKeyOf } from '../stores/foreign-records.ts'
import type { Store } from '../stores/store.ts'
import type { Input } from './input.ts'
import { Growth, isPlacedByRule, KeyRules, type Partitioner } from './key-rules.ts'

/** The first records of a topic and of each partition are all checked, and then a sample. */
const FIRST_RECORDS = 2000
const FIRST_OF_PARTITION = 100
const RECORDS_PER_SAMPLE = 101
/** The limits on the keys and on the sets of property names that are remembered for each topic. */
const HOMES_MAX = 5000
const HOME_KEY_BYTES_MAX = 256
const ORDERS_MAX = 100
/** The application stops if this fraction of the recent keys are strays, and this many more. */
const STRAY_FRACTION = 1 / 4
const STRAYS_MARGIN = 3
const RECENT_KEYS = 1000
const KEY_CHARACTERS_MAX = 200

export interface PlacementFacts {
  partitionCount(topic: string): number
  /** Returns the partitioner of a topic, if it is known not to be the default one. */
  partitionerOf(topic: string): Partitioner | undefined
  /** Whether a topic has had too few keys to tell which partitioner its sub-topology must use. */
  isUndecidedFor?(topic: string): boolean
}

/** Counts the strays among the distinct keys that could be compared with others. */
class Strays {
  #checkedCount = 0
  #strayCount = 0
  readonly #checked = new Set<string>()
  readonly #strays = new Set<string>()

  /** Returns true if the key is a stray, and strays are common. */
  add(text: string, isStray: boolean): boolean {
    if (!this.#checked.has(text) && ++this.#checkedCount >= RECENT_KEYS) this.#forget()
    this.#checked.add(text)
    if (!isStray) return false
    if (!this.#strays.has(text)) this.#strayCount++
    this.#strays.add(text)
    return this.#strayCount >= STRAY_FRACTION * this.#checkedCount + STRAYS_MARGIN
  }

  #forget(): void {
    this.#checkedCount /= 2
    this.#strayCount /= 2
    this.#checked.clear()
    this.#strays.clear()
  }
}

/** Counts how often each order of a set of property names has occurred. */
class Orders {
  readonly #sets = new Map<string, Map<string, number>>()
  #size = 0

  add(objects: readonly string[][]): void {
    for (const names of objects) {
      const [set, order] = [String(names.toSorted()), String(names)]
      const counts = this.#sets.get(set) ?? new Map<string, number>()
      if (!counts.has(order) && this.#size++ >= ORDERS_MAX) continue
      this.#sets.set(set, counts.set(order, (counts.get(order) ?? 0) + 1))
    }
  }

  /** Whether another order has occurred `countMin` times, and over `factor` times as often. */
  isOutnumbered(objects: readonly string[][], factor: number, countMin: number): boolean {
    return objects.some((names) => {
      const counts = this.#sets.get(String(names.toSorted())) ?? new Map<string, number>()
      const highest = Math.max(0, ...counts.values())
      return highest >= countMin && highest > factor * (counts.get(`${names}`) ?? 0)
    })
  }
}

/** Equal keys meet only if they have the same partition and the same order of properties. */
interface Home {
  readonly partition: number
  readonly order: string
  /** Whether the key is from a store, where it can be left over from an earlier partitioning. */
  readonly isStored: boolean
}

/** What this process has seen of the keys of one topic. */
class TopicKeys {
  /** The partitioners that fit its keys as they were written, and as the codec encodes them. */
  readonly rules = new KeyRules()
  readonly ownRules = new KeyRules()
  /** Whether the sampled records have the encoding of the codec. Undefined before the first. */
  hasOwnEncoding: boolean | undefined
  /** Where each key was last seen, by its ID. */
  readonly homes = new Map<string, Home>()
  readonly orders = new Orders()
  readonly growth = new Growth()
  isGrowthLogged = false
  /** The keys that miss those of other topics for their order or partition, or miss each other. */
  readonly ordering = new Strays()
  readonly placement = new Strays()
  readonly splitting = new Strays()
  recordCount = 0
  readonly #countsByPartition: number[] = []

  /** The name of the partitioner that fits the first keys, or undefined if no known one does. */
  get partitionerName(): string | undefined {
    return (this.hasOwnEncoding === undefined ? this.ownRules : this.rules).name
  }

  /** Counts a record, and returns whether its key is to be checked. */
  countRecord(partition: number): boolean {
    const count = (this.#countsByPartition[partition] ?? 0) + 1
    this.#countsByPartition[partition] = count
    if (++this.recordCount <= FIRST_RECORDS || count <= FIRST_OF_PARTITION) return true
    return this.recordCount % RECORDS_PER_SAMPLE === 0
  }

  /** Notes a key, and returns where it was before. */
  add({ key, written, id, objects, offset }: Sample, partition: number, count: number): Home {
    const home = { partition, order: String(objects), isStored: offset < 0 }
    const before = this.homes.get(id)
    const hasRoom = this.homes.size < HOMES_MAX && key.length <= HOME_KEY_BYTES_MAX
    if (before !== undefined || hasRoom) this.homes.set(id, home)
    this.orders.add(objects)
    this.ownRules.sample(key, partition, count)
    if (before?.partition !== partition) this.growth.sample(written ?? key, partition, count)
    return before ?? home
  }

  /** Whether the samples show that two topics place equal keys differently. */
  contradicts(other: TopicKeys, count: number): boolean {
    const differ = (a: KeyRules, b: KeyRules) => a.excludes(b, count) || b.excludes(a, count)
    // A partitioner can fit keys by chance once they are encoded again, as CRC-32 is linear.
    const isComparable = this.hasOwnEncoding === true || other.hasOwnEncoding === true
    return (
      differ(this.rules, other.rules) || (isComparable && differ(this.ownRules, other.ownRules))
    )
  }
}

/** A key as its codec encodes it. Its offset is -1 if it comes from a store. */
interface Sample {
  readonly key: Buffer
  readonly written?: Buffer
  readonly offset: number
  /** A text that equal keys have in common, whatever the order of their properties. */
  readonly id: string
  /** The property names of each object in a JSON key that has more than one. */
  readonly objects: readonly string[][]
}

interface Found extends Sample {
  readonly input: Input
}

export class CoPartitioning {
  readonly #facts: PlacementFacts
  readonly #warn: TaskContext['warn']
  readonly #topics = new Map<string, TopicKeys>()

  constructor(facts: PlacementFacts, warn: TaskContext['warn']) {
    this.#facts = facts
    this.#warn = warn
  }

  /** Checks the key of an input's current record. Throws UserError. */
  check(input: Input): void {
    const { topic, plan, record } = input
    const keys = this.#keysOf(topic)
    const written = keys.countRecord(input.index) ? record.keyBytes : null
    const codec = keyCodecOf(plan)
    if (written === null || codec === undefined) return
    const count = this.#facts.partitionCount(topic)
    if (count > 1) checkWindows(input)
    const isHandled = plan.nodes[0]!.source!.handler !== undefined
    if (keys.recordCount <= FIRST_RECORDS && (count > 1 || isHandled)) checkCodecs(input, written)
    const key = ownKeyOf(codec, written, record.rawHeaders)
    this.#compare({ ...sampleOf(codec, key, record.offset), input, written })
  }

  /** Checks keys that a store of a task has had since before its start. Throws UserError. */
  checkStored(inputs: readonly Input[], store: Store, keys: readonly string[]): void {
    const { changelog, key: codec } = store
    const checked = inputs.filter(({ plan }) => plan.meets !== undefined)
    // The state of an input that meets no other topic shows how its earlier keys were written.
    const input =
      checked.find(({ topic }) => topic === changelog) ??
      checked.find(({ plan }) => plan.meets!.length === 0 && keyCodecOf(plan) === codec)
    const count = this.#facts.partitionCount(inputs[0]!.topic)
    for (const stored of keys.map(bytesOf)) {
      // A handler of version 0.2 has stored its keys as they were written.
      const key = codec.framing === undefined ? ownKeyOf(codec, stored, []) : stored
      const sample = sampleOf(codec, key, -1)
      if (input !== undefined) this.#compare({ ...sample, input })
      if (input?.topic !== changelog) this.#keysOf(changelog).add(sample, inputs[0]!.index, count)
    }
  }

  #compare(found: Found): void {
    const { topic, plan, isOwn } = found.input
    const count = this.#facts.partitionCount(topic)
    this.#compareWithItself(found, count)
    if (found.offset >= 0) this.#compareOrders(found)
    if (count < 2 || (isOwn && plan.meets!.length === 0)) return
    const own = isOwn ? topic : plan.meets!.find((one) => one.isOwn)?.name
    if (own === undefined) this.#compareHomes(found, count)
    else this.#compareWithOwn(found, own, count)
  }

  /** The producers of one topic must write a key in one way, now and before the last restart. */
  #compareWithItself(found: Found, count: number): void {
    const { key, objects, offset, input } = found
    const { topic, index, plan, isOwn } = input
    const keys = this.#keysOf(topic)
    const isOutnumbered = offset >= 0 && keys.orders.isOutnumbered(objects, 1, 1)
    const isRejected =
      !isOwn && found.written?.equals(key) && keys.ownRules.rejects(key, index, count)
    const before = keys.add(found, index, count)
    // Keys that are written in two ways need not be equal, so these signs are only logged.
    if (isOutnumbered) {
      this.#report(found, inAnotherOrder(`most keys of ${topic}`))
    } else if (isRejected && !this.#isFromGrowth(found, [topic])) {
      this.#report(found, `does not follow the partitioner of the earlier keys of ${topic}`)
    }
    let problem: string | undefined
    let canStop = !plan.isTable && !before.isStored && offset >= 0
    // The application itself moves repartitioned keys when it learns of another partitioner.
    if (before.partition !== index && !isOwn) {
      // An aggregate that never expires is split for good, whatever has moved its keys.
      const isLasting =
        !plan.isTable && !plan.isTimed && !plan.hasHandler && plan.meets!.length === 0
      if (!isLasting && this.#isFromGrowth(found, [topic])) return
      canStop &&= isLasting || keys.partitionerName !== undefined
      problem = `has also been in partition ${before.partition}`
    } else if (offset >= 0 && before.order !== String(objects)) {
      problem = inAnotherOrder('an equal key before it')
    }
    if (canStop) this.#judge(found, keys.splitting, problem)
    else if (problem !== undefined) this.#report(found, problem)
  }

  /** Stores compare JSON keys as text, in which the order of the properties matters. */
  #compareOrders(found: Found): void {
    const { topic, plan } = found.input
    const having = (factor: number, countMin: number) =>
      plan.meets!.find(({ name }) => {
        return this.#keysOf(name).orders.isOutnumbered(found.objects, factor, countMin)
      })?.name
    // The first keys of a store are no fair sample, so only a clear majority can stop the program.
    const clear = having(1 / STRAY_FRACTION, 2)
    this.#judge(
      found,
      this.#keysOf(topic).ordering,
      clear && inAnotherOrder(`most keys of ${clear}`),
    )
    const other = clear === undefined ? having(1, 1) : undefined
    if (other !== undefined) this.#report(found, inAnotherOrder(`most keys of ${other}`))
  }

  /** A key that meets repartitioned ones must be where the application itself would put it. */
  #compareWithOwn(found: Found, own: string, count: number): void {
    const { key, input } = found
    const partitioner = this.#facts.partitionerOf(own) ?? partitionForKey
    const expected = partitioner(key, count)
    const isPlaced =
      expected === input.index ||
      (this.#facts.isUndecidedFor?.(own) === true && isPlacedByRule(key, input.index, count))
    const other = input.isOwn ? input.plan.meets![0]!.name : own
    const problem = isPlaced ? undefined : elsewhere(other, expected)
    const { placement, growth } = this.#keysOf(input.topic)
    const placing = input.isOwn || growth.excludes([partitioner]) ? [] : [input.topic]
    this.#judge(found, placement, problem, placing)
  }

  /** Topics of other programs may have any partitioner, as long as it is the same. */
  #compareHomes(found: Found, count: number): void {
    const { key, written, input } = found
    const keys = this.#keysOf(input.topic)
    const { rules } = keys
    const isSampled = !rules.isKnown
    if (isSampled && written !== undefined) {
      rules.sample(written, input.index, count)
      keys.hasOwnEncoding = keys.hasOwnEncoding !== false && written.equals(key)
    }
    for (const { name } of input.plan.meets!) {
      const other = this.#keysOf(name)
      // Added partitions do not explain a stray between two different partitioners.
      const placing = keys.growth.excludes(other.growth.partitioners) ? [] : [input.topic, name]
      if (isSampled && keys.contradicts(other, count) && !this.#isFromGrowth(found, placing)) {
        throw new UserError(
          `topics ${name} (${other.partitionerName ?? 'custom'}) and ${input.topic} ` +
            `(${rules.name ?? 'custom'}) are not co-partitioned, because their producers use ` +
            `different partitioners or encode keys differently; ${remedyFor(input)}`,
        )
      }
      const home = other.homes.get(found.id)?.partition
      if (home === undefined) continue
      const problem = home === input.index ? undefined : elsewhere(name, home)
      const isKnown = (keys.partitionerName ?? other.partitionerName) !== undefined
      if (isKnown || placing.length === 0) this.#judge(found, keys.placement, problem, placing)
      else if (problem && !this.#isFromGrowth(found, placing)) this.#report(found, problem)
    }
  }

  /** Whether added partitions explain a stray. Logs that once for each topic. */
  #isFromGrowth(found: Found, topics: readonly string[]): boolean {
    const topic = topics.find((one) => this.#keysOf(one).growth.hasGrown)
    if (topic === undefined) return false
    const keys = this.#keysOf(topic)
    if (keys.isGrowthLogged) return true
    keys.isGrowthLogged = true
    this.#report(
      found,
      `can miss its equals, as can other keys, because ${topic} seems to have gained partitions ` +
        'since some were written; write the rows of a table again, and use keyBy for a stream',
    )
    return true
  }

  /** `placing` are the topics whose added partitions could have caused the problem. */
  #judge(found: Found, strays: Strays, problem?: string, placing: readonly string[] = []): void {
    const isCommon = strays.add(found.id, problem !== undefined)
    if (problem === undefined || this.#isFromGrowth(found, placing)) return
    // Mutation test: streams-ignore-stray
    if (isCommon) throw new UserError(`${describe(found)} ${problem}; ${remedyFor(found.input)}`)
    this.#report(found, problem)
  }

  #report(found: Found, problem: string): void {
    const { topic, index: partition } = found.input
    const fields = { event: 'streams.key_misplaced', topic, partition, offset: found.offset }
    this.#warn(`${describe(found)} ${problem}`, fields)
  }

  #keysOf(topic: string): TopicKeys {
    return this.#topics.get(topic) ?? this.#topics.set(topic, new TopicKeys()).get(topic)!
  }
}

function describe({ input, key, offset }: Found): string {
  const text = key.toString('utf8', 0, KEY_CHARACTERS_MAX)
  return `the key ${text} in ${input.topic}-${input.index}${offset < 0 ? '' : ` offset ${offset}`}`
}

const inAnotherOrder = (others: string) => `has its properties in another order than ${others}`
const keyCodecOf = (plan: Input['plan']) => plan.nodes[0]!.source!.topic.key

function elsewhere(topic: string, partition: number): string {
  return (
    `is not co-partitioned with ${topic}, which has it in partition ${partition}, because a ` +
    'producer uses another partitioner or encodes keys differently'
  )
}

function remedyFor({ topic, plan }: Input): string {
  const isJson = keyCodecOf(plan)!.name === 'json'
  const order = isJson ? ', listing the properties of each key in one order' : ''
  return (
    `repartition ${topic} and the topics that it is joined with${order}. For a stream, use ` +
    'keyBy. For a table that is only looked up, use { global: true } and a new name. For any ' +
    'other table, run a second application that copies its topic with ' +
    't.table(...).updates().to(copy), and read the copy under a new name'
  )
}

function sampleOf({ name }: Codec<unknown>, key: Buffer, offset: number): Sample {
  const objects: string[][] = []
  const sample = { key, offset, objects, id: textOf(key) }
  if (name !== 'json' || !key.includes('{')) return sample
  try {
    const sorted: unknown = JSON.parse(key.toString(), (_, value: unknown) => {
      if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
      if (Object.keys(value).length > 1) objects.push(Object.keys(value))
      return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
    })
    // Parsing rounds long integers, which would make different keys equal.
    return { ...sample, id: JSON.stringify([sorted, sample.id.match(LONG_INTEGERS)?.sort()]) }
  } catch {
    // The record fails when it is decoded.
    return sample
  }
}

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
