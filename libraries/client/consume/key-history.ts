/**
 * Implements `read(topic, { key })`. No broker knows where a topic's producers have put a key, so
 * the client checks that itself, and remembers how far each partition has only its own keys. See
 * docs/internals/decisions/0072-key-history.md.
 */
import { UserError } from '../../../base/errors.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import type { OffsetSpec } from '../options/values.ts'
import type { Partitioner } from '../partitioner.ts'
import type { TopicView } from '../topic-table.ts'
import type { Codec } from '../topics/codec.ts'
import { ownKeyOf, withSortedProperties } from '../topics/own-key.ts'
import { mayWaitFor, type Topic } from '../topics/topic.ts'
import type { ConsumerRecord } from '../types.ts'
import { decoded } from './decode.ts'
import type { ConsumerDeps } from './group-consumer.ts'
import { Reading, type ReadingPlan } from './reading.ts'

type AnyTopic = Topic<unknown, unknown>
type AnyRecord = ConsumerRecord<unknown, unknown>
type Plan = Pick<ReadingPlan, 'isolation' | 'skipGaps' | 'signal'>

interface Checked {
  /** Everything that decides where a key belongs, and which records are read. */
  readonly layout: string
  readonly decode: unknown
  /** By partition, the offset below which every key belongs to that partition. */
  readonly offsets: number[]
}

export class KeyHistories {
  readonly #deps: ConsumerDeps
  readonly #partitioner: Partitioner
  /** By topic name. */
  readonly #checked = new Map<string, Checked>()

  constructor(deps: ConsumerDeps, partitioner: Partitioner) {
    this.#deps = deps
    this.#partitioner = partitioner
  }

  async *read(
    topic: AnyTopic,
    view: TopicView,
    key: unknown,
    plan: Plan,
  ): AsyncGenerator<AnyRecord, void> {
    const keys = withSortedProperties(topic.key!)
    const wanted = Buffer.from(keys.encode(key))
    const home = this.#partitioner(wanted, view.partitions.length) ?? 0
    const strays = await this.#findStrays(topic, view, { keys, wanted, home }, plan)
    const scope = { partitions: [home], from: 'earliest', until: 'latest' } as const
    const reading = new Reading(this.#deps, topic.name, { ...plan, ...scope })
    const mayWait = mayWaitFor(topic)
    const own: AnyRecord[] = []
    const match = (raw: ConsumedRecord) =>
      raw.key !== null && ownKeyOf(keys, raw.key, raw.headers).equals(wanted)
        ? decoded(raw, topic)
        : undefined
    for await (const records of reading.batches()) {
      for (const raw of records) {
        const record = mayWait ? (await reading.whenReady(() => match(raw)))?.value : match(raw)
        if (record === undefined) continue
        if (strays.length === 0) yield record
        else own.push(record)
      }
    }
    yield* merged([own, ...Map.groupBy(strays, ({ partition }) => partition).values()])
  }

  /** Returns the key's records in the other partitions. */
  async #findStrays(
    topic: AnyTopic,
    view: TopicView,
    { keys, wanted, home }: { keys: Codec<unknown>; wanted: Buffer; home: number },
    plan: Plan,
  ): Promise<AnyRecord[]> {
    const strays: AnyRecord[] = []
    const { offsets } = this.#checkedOf(topic, view, plan)
    const partitions = [...offsets.keys()].filter((partition) => partition !== home)
    if (partitions.length === 0) return strays
    const resumed = offsets.map((offset): OffsetSpec => (offset > 0 ? { offset } : 'earliest'))
    const scope = { partitions, resumed, from: 'earliest', until: 'latest' } as const
    // What retention has deleted since the last check is no longer part of any history.
    const quiet = { ...this.#deps, host: { ...this.#deps.host, log: this.#logUnlessReset } }
    const reading = new Reading(quiet, topic.name, { ...plan, ...scope, skipGaps: true })
    const mixed = new Set<number>()
    const check = (raw: ConsumedRecord) => {
      const { partition } = raw
      const own = raw.key && ownKeyOf(keys, raw.key, raw.headers)
      if (own !== null && this.#partitioner(own, offsets.length) !== partition) {
        mixed.add(partition)
        if (own.equals(wanted)) strays.push(decoded(raw, topic))
      } else if (!mixed.has(partition)) {
        offsets[partition] = Math.max(offsets[partition]!, raw.offset + 1)
      }
    }
    const mayWait = mayWaitFor(topic)
    for await (const records of reading.batches()) {
      for (const raw of records) {
        if (!mayWait) check(raw)
        else if ((await reading.whenReady(() => check(raw))) === undefined) break
      }
    }
    return strays
  }

  readonly #logUnlessReset: ConsumerDeps['host']['log'] = (message, fields) => {
    if (fields.event !== 'client.offset_reset') this.#deps.host.log(message, fields)
  }

  #checkedOf({ name, key }: AnyTopic, { id, partitions }: TopicView, plan: Plan): Checked {
    const layout = `${id} ${partitions.length} ${plan.isolation}`
    const known = this.#checked.get(name)
    if (known?.layout === layout && known.decode === key!.decode) return known
    const checked = { layout, decode: key!.decode, offsets: partitions.map(() => 0) }
    // Without an ID, a recreated topic would inherit the offsets.
    if (id !== ZERO_UUID) this.#checked.set(name, checked)
    return checked
  }
}

/** Orders the records of several partitions by their timestamps, and each partition by offset. */
function merged(partitions: readonly AnyRecord[][]): AnyRecord[] {
  const stacks = partitions.map((records) => records.toReversed())
  const timeOf = (stack: AnyRecord[] | undefined) => stack?.at(-1)?.timestampMs ?? Infinity
  const all: AnyRecord[] = []
  for (let left = partitions.flat().length; left > 0; left--) {
    const [first, second] = stacks.sort((a, b) => timeOf(a) - timeOf(b) || 0)
    if (timeOf(first) === timeOf(second)) throw unorderedError(first!.at(-1)!, second!.at(-1)!)
    all.push(first!.pop()!)
  }
  return all
}

function unorderedError(...records: AnyRecord[]): UserError {
  const places = records.map((one) => `${one.topic}-${one.partition} offset ${one.offset}`)
  return new UserError(
    `the order of the key's records is unknown, because ${places.join(' and ')} have the same ` +
      'timestamp; read the topic without key, and order the records yourself',
    1,
    { code: 'conflict' },
  )
}
