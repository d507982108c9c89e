/**
 * Checks that equal keys meet. A key is misplaced if its own encoding does not hash to its
 * partition, or if it lists its JSON properties in a second order. Its record fails, unless the
 * program declares with 'any' that this is deliberate.
 *
 * The program has to declare that, because one partition per tenant and a broken partitioner can
 * produce identical bytes. With only a warning, a wrong program would commit wrong joins.
 */
import { UserError } from '../../../base/errors.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { crc32, type PartitionerName } from '../../client/partitioner.ts'
import { type Codec, encodeText } from '../../client/topics/codec.ts'
import { isExact } from '../../client/topics/own-key.ts'
import type { Node, Part, Source } from '../graph/graph.ts'
import {
  declaredIn,
  meetingRepartitioned,
  partitionBy,
  statefulSourcesOf,
} from '../graph/partitioners.ts'
import type { TopicFacts } from '../graph/topics.ts'
import type { KeyNotes, PropertyOrder } from '../partition.ts'
import { MisplacedKey } from '../record-error.ts'
import { notReadyIn } from '../stores/schema-codecs.ts'
import type { Input } from './input.ts'

/** The number of records of each partition on which the key codecs of its topics are compared. */
const CODEC_RECORDS = 100
/** The orders of a topic are committed in the metadata of its offsets, which holds only 4 KiB. */
const ORDERS_MAX = 8
/** The memory for the keys of a topic that have passed the check, and the overhead of each. */
const PASSED_BYTES_MAX = 2 * 1024 * 1024
const PASSED_ENTRY_BYTES = 64
/** A full cache is emptied once this many times its size has passed it by, as keys can change. */
const PASSED_TURNOVER = 16
const SECOND_ORDER = 'lists its JSON properties in another order than other keys'

/** Returns the checks of those input topics of a sub-topology whose keys reach state. */
export function keyChecksOf(part: Part, topics: TopicFacts): KeyCheck[] {
  const shared = { part, topics, orders: new Map<number, number>() }
  const sources = Map.groupBy(statefulSourcesOf(part), ({ source }) => source!.topic.name)
  return Array.from(sources.values(), (nodes) => new KeyCheck(nodes, shared))
}

interface KeyCheckDeps {
  readonly part: Part
  readonly topics: TopicFacts
  /** The first order of each set of properties in the sub-topology. See `PropertyOrder`. */
  readonly orders: Map<number, number>
}

const meetsRepartitioned = (part: Part, sources: readonly Node[]): boolean =>
  !meetingRepartitioned(part).isDisjointFrom(new Set(sources))

export class KeyCheck {
  readonly topic: string
  /** The findings to commit with the topic's offsets. */
  notes: KeyNotes | undefined
  readonly #nodes: readonly Node[]
  readonly #declared: Source['partitioner']
  readonly #meetsRepartitioned: boolean
  readonly #deps: KeyCheckDeps
  /** The shape of the last key that had the first order of its properties. */
  #shape = ''
  /** The partitions of structured keys that have passed, because encoding them again is slow. */
  #passed = { keys: new Map<string, number>(), hitCount: 0, offeredBytes: 0, partitionCount: 0 }

  constructor(nodes: readonly Node[], deps: KeyCheckDeps) {
    this.topic = nodes[0]!.source!.topic.name
    this.#nodes = nodes
    const own = nodes.map(({ source }) => source!.partitioner).find(Boolean)
    this.#declared = own ?? declaredIn(deps.part)
    this.#meetsRepartitioned = meetsRepartitioned(deps.part, nodes)
    this.#deps = deps
  }

  /**
   * Takes over the findings of another process or an earlier run that had the same rules. Throws
   * UserError if they show that misplaced keys have reached state.
   */
  learn({ declared, orders = [], misplacedBy }: KeyNotes): void {
    if (declared !== this.#declared) return
    const partitioner = this.#deps.topics.partitionerOf(this.topic)
    let fault = misplacedBy === partitioner ? wrongPartition(partitioner) : undefined
    for (const order of orders) if (!this.#addOrder(order)) fault ??= SECOND_ORDER
    if (fault === undefined || declared !== undefined) return
    const remedy = remedyOf(this.#deps.part, this.#nodes, fault)
    throw conflict(`an earlier key of ${this.topic} ${fault}. ${remedy}`)
  }

  /** Returns the check of an input's current record, which throws MisplacedKey or UserError. */
  checkerOf(input: Input): (node: Node) => void {
    const { topic, record, plan } = input
    let checkedCount = 0
    let checkedOffset = -1
    let fault: string | undefined
    return (node) => {
      const source = node.source!
      if (!record.hasKey || !source.topic.key || !this.#nodes.includes(node)) return
      const { offset } = record
      // A record enters once for each of its readers, and again after it has waited for a row.
      if (offset !== checkedOffset) {
        if (checkedCount++ < CODEC_RECORDS) {
          const isSplit = this.#deps.topics.partitionCount(topic) > 1
          if (isSplit) checkWindows(input)
          if (isSplit || plan.nodes[0]!.source!.handler) checkCodecs(input, source.topic.key)
        }
        fault = this.#cachedFaultOf(input, source)
        checkedOffset = offset
      }
      if (fault === undefined) return
      const isDeclared = (this.#declared ?? 'any') !== 'any'
      throw new MisplacedKey(
        `its key ${fault}`,
        remedyOf(this.#deps.part, this.#nodes, fault),
        isDeclared,
      )
    }
  }

  #cachedFaultOf(input: Input, source: Source): string | undefined {
    if (isExact(source.topic.key!)) return this.#faultOf(input, source)
    const partitionCount = this.#deps.topics.partitionCount(this.topic)
    const isOld = this.#passed.offeredBytes > PASSED_BYTES_MAX * PASSED_TURNOVER
    if (isOld || partitionCount !== this.#passed.partitionCount) {
      this.#passed = { keys: new Map(), hitCount: 0, offeredBytes: 0, partitionCount }
    }
    const passed = this.#passed
    const isFull = passed.offeredBytes > PASSED_BYTES_MAX
    // If keys rarely recur, looking them up costs more than it saves.
    const text = isFull && passed.hitCount < passed.keys.size ? undefined : input.record.keyText
    if (text !== undefined && passed.keys.get(text) === input.partition) {
      passed.hitCount++
      return undefined
    }
    const fault = this.#faultOf(input, source)
    passed.offeredBytes += (text?.length ?? 0) + PASSED_ENTRY_BYTES
    if (fault === undefined && !isFull) passed.keys.set(text!, input.partition)
    return fault
  }

  #faultOf(input: Input, { topic }: Source): string | undefined {
    const codec = topic.key!
    let key: unknown
    let bytes: Uint8Array | undefined
    try {
      if (!isExact(codec)) key = input.record.key(topic)
      if (!input.isOwn) bytes = isExact(codec) ? input.record.keyBytes! : codec.encode(key)
    } catch (error) {
      if (notReadyIn(error) !== undefined) throw error
      // The operator reports a key that its codec rejects.
      return undefined
    }
    const isAny = this.#declared === 'any'
    // Repartitioned records look for a key only in the partition to which it hashes.
    if (isAny && !this.#meetsRepartitioned) return undefined
    if (bytes !== undefined) {
      const { topics } = this.#deps
      const partitioner = topics.partitionerOf(this.topic)
      const count = topics.partitionCount(this.topic)
      // Mutation test: streams-ignore-misplaced
      if (count > 1 && partitionBy(partitioner, bytes, count) !== input.partition) {
        return wrongPartition(partitioner)
      }
    }
    if (isAny) return undefined
    const shape = codec.name.startsWith('json') ? shapeOf(key, false) : ''
    if (shape === '' || shape === this.#shape) return undefined
    const order = [crc32(Buffer.from(shapeOf(key, true))), crc32(Buffer.from(shape))] as const
    if (!this.#addOrder(order)) return SECOND_ORDER
    this.#shape = shape
    return undefined
  }

  /** Returns false if another order of the same properties came first. */
  #addOrder([set, order]: PropertyOrder): boolean {
    const isFirst = (this.#deps.orders.get(set) ?? order) === order
    const orders = this.notes?.orders ?? []
    const isNew = orders.length < ORDERS_MAX && !orders.some((one) => one[1] === order)
    if (isNew && isFirst) {
      this.#deps.orders.set(set, order)
      this.notes = { ...this.notes, declared: this.#declared, orders: [...orders, [set, order]] }
    }
    return isFirst
  }
}

export function wrongPartition(partitioner: PartitionerName): string {
  return `is not in the partition where the partitioner '${partitioner}' and its codec put it`
}

/** The first remedy is right for every cause. The others are offered only where they can be. */
export function remedyOf(part: Part, sources: readonly Node[], fault: string): string {
  const [{ source, store }, isSecondOrder] = [sources[0]!, fault === SECOND_ORDER]
  const { topic, isOwn, handler } = source!
  if (isOwn) return 'List the properties in one order in keyBy or groupBy, under a new name'
  const variable = topic.name.replace(/\W/g, '_')
  const key = isSecondOrder ? '(_, { a, b }) => ({ a, b })' : '(_, key) => key'
  const keyBy = `keyBy('${topic.name}-by-key', ${key}, ${variable}.key)`
  let any = `t.stream(${variable}, { partitioner: 'any' })`
  const then = isSecondOrder
    ? 'rename the operators after it'
    : 'pass the option accept that the start then asks for'
  let repair = `Use t.stream(${variable}).${keyBy}, and ${then}`
  if (handler !== undefined) any = `t.each('${handler}', ${variable}, { partitioner: 'any' }, ...)`
  else if (store !== undefined) {
    any = `t.table('${store.name}', ${variable}, { partitioner: 'any' })`
    const inputs = part.nodes.flatMap((one) => one.inputs)
    repair = inputs.every(({ node }) => !sources.includes(node))
      ? `Use t.table('${store.name}-all', ${variable}, { global: true }), or a repartitioned copy`
      : 'Read a repartitioned copy, and rename the table and the operators after it. To fill a ' +
        'compacted topic with the copy, run a second application that declares both topics with ' +
        `value: bytes, and calls ${any}.updates({ every: 'record' }).${keyBy}.to(copy)`
  }
  if (isSecondOrder) return `${repair}. If equal keys always have one order, declare that: ${any}`
  const remedy =
    `${repair}. If the producers write the same bytes as the key codec, it is enough to declare ` +
    "their partitioner ('java', 'librdkafka' or 'kafkajs-legacy')"
  if (meetsRepartitioned(part, sources)) return remedy
  return `${remedy}. If they put all records that must meet in one partition, declare that: ${any}`
}

/** Lists the property names at all levels of a key, in their own order or sorted. */
function shapeOf(value: unknown, isSorted: boolean): string {
  if (typeof value !== 'object' || value === null) return ''
  if (Array.isArray(value)) return value.map((item) => shapeOf(item, isSorted)).join('')
  const names = Object.keys(value)
  let shape = ''
  for (const name of isSorted ? names.sort() : names) {
    shape += `${name}:${shapeOf((value as Record<string, unknown>)[name], isSorted)},`
  }
  return `{${shape}}`
}

function checkWindows({ plan, topic }: Input): void {
  const other = plan.meets!.find(({ hasOtherWindows }) => hasOtherWindows)
  if (other === undefined) return
  throw new UserError(
    `topics ${topic} and ${other.name} are not co-partitioned, because the results of a window ` +
      'stay in the partition of their key without the window; repartition them with keyBy',
  )
}

function checkCodecs({ plan, topic, record }: Input, own: Codec<unknown>): void {
  const other = plan.meets!.find(({ key: codec, hasOtherWindows }) => {
    if (hasOtherWindows || codec === own) return false
    try {
      const key = own.decode(record.keyBytes!)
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
