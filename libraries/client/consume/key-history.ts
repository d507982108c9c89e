/**
 * Implements `read(topic, { key })`. No broker knows where a topic's producers have put a key, so
 * the client remembers which keys it has seen in each partition.
 *
 * Trusting the partitioner would give an empty history, without an error, for a topic that
 * librdkafka has written. A key in several partitions is an error, because timestamps cannot order
 * its records.
 */
import { UserError } from '../../../base/errors.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import type { Truncation } from '../fetcher.ts'
import type { Log } from '../observe/log.ts'
import type { OffsetSpec } from '../options/values.ts'
import { crc32, partitionForKey } from '../partitioner.ts'
import type { TopicView } from '../topic-table.ts'
import { ownKeyOf, withSortedProperties } from '../topics/own-key.ts'
import { mayWaitFor, type Topic } from '../topics/topic.ts'
import type { ConsumerRecord } from '../types.ts'
import { decoded } from './decode.ts'
import { gapError } from './gaps.ts'
import type { ConsumerDeps } from './group-consumer.ts'
import { GAP_REMEDY, Reading, type ReadingPlan } from './reading.ts'

type AnyTopic = Topic<unknown, unknown>
type Plan = Pick<ReadingPlan, 'isolation' | 'skipGaps' | 'signal'>

const FILTER_BYTES_MAX = 1024 * 1024
const TOPIC_BYTES_MAX = 16 * 1024 * 1024

/** A Bloom filter of a partition's keys below `offset`. A full one only makes reads slower. */
class SeenKeys {
  offset = 0
  readonly #bits: Uint8Array

  constructor(sizeBytes: number) {
    this.#bits = new Uint8Array(sizeBytes)
  }

  add(key: Buffer): void {
    for (const bit of this.#bitsOf(key)) this.#bits[bit >>> 3]! |= 1 << (bit & 7)
  }

  mayHave(key: Buffer): boolean {
    return this.#bitsOf(key).every((bit) => this.#bits[bit >>> 3]! & (1 << (bit & 7)))
  }

  /** The count is odd, because the keys of a partition may agree in a hash's last bits. */
  #bitsOf(key: Buffer): number[] {
    const count = 8 * this.#bits.length - 1
    return [partitionForKey(key, count), crc32(key) % count]
  }
}

interface SeenTopic {
  /** Everything that decides which keys a read finds. */
  readonly layout: string
  readonly decode: unknown
  readonly partitions: readonly SeenKeys[]
}

export class KeyHistories {
  readonly #deps: ConsumerDeps
  /** By topic name. */
  readonly #seen = new Map<string, SeenTopic>()

  constructor(deps: ConsumerDeps) {
    this.#deps = deps
  }

  async *read(
    topic: AnyTopic,
    view: TopicView,
    key: unknown,
    plan: Plan,
  ): AsyncGenerator<ConsumerRecord<unknown, unknown>, void> {
    const keys = withSortedProperties(topic.key!)
    const wanted = Buffer.from(keys.encode(key))
    const seen = this.#seenOf(topic, view, plan).partitions
    const resumed = seen.map((one): OffsetSpec => {
      return one.offset === 0 || one.mayHave(wanted) ? 'earliest' : { offset: one.offset }
    })
    let home: number | undefined
    // Retention may pass the other partitions, but must leave no hole in the history.
    const log: Log = (message, fields) => {
      if (fields.event !== 'client.offset_reset') this.#deps.host.log(message, fields)
      else if (fields['partition'] === home && !plan.skipGaps)
        reading.subscription.fail(gapError(fields as unknown as Truncation, GAP_REMEDY))
    }
    const deps = { ...this.#deps, host: { ...this.#deps.host, log } }
    const scope = { partitions: [...seen.keys()], from: 'earliest', until: 'latest' } as const
    const reading = new Reading(deps, topic.name, { ...plan, ...scope, resumed, skipGaps: true })
    const match = (raw: ConsumedRecord) => {
      const own = raw.key && ownKeyOf(keys, raw.key, raw.headers)
      const filter = seen[raw.partition]!
      if (raw.offset >= filter.offset) {
        if (own !== null) filter.add(own)
        filter.offset = raw.offset + 1
      }
      if (!own?.equals(wanted)) return undefined
      home ??= raw.partition
      if (raw.partition !== home) throw movedKeyError(raw, home, 'read the topic without key')
      return decoded(raw, topic)
    }
    const mayWait = mayWaitFor(topic)
    for await (const records of reading.batches()) {
      for (const raw of records) {
        if (reading.subscription.isClosing) break
        const record = mayWait ? (await reading.whenReady(() => match(raw)))?.value : match(raw)
        if (record !== undefined) yield record
      }
    }
  }

  #seenOf({ name, key }: AnyTopic, { id, partitions }: TopicView, plan: Plan): SeenTopic {
    const layout = `${id} ${partitions.length} ${plan.isolation}`
    const known = this.#seen.get(name)
    if (known?.layout === layout && known.decode === key!.decode) return known
    const sizeBytes = Math.min(FILTER_BYTES_MAX, Math.ceil(TOPIC_BYTES_MAX / partitions.length))
    const filters = partitions.map(() => new SeenKeys(sizeBytes))
    const seen = { layout, decode: key!.decode, partitions: filters }
    // Without an ID, a recreated topic would inherit the filters.
    if (id !== ZERO_UUID) this.#seen.set(name, seen)
    return seen
  }
}

/** Neither offsets nor the timestamps of producers order the records of two partitions. */
export function movedKeyError(record: ConsumedRecord, other: number, remedy: string): UserError {
  const { topic, partition, offset } = record
  return new UserError(
    `the key at ${topic}-${partition} offset ${offset} is in partition ${other} too, so the ` +
      'order of its records is unknown. Partitions were added, or the producers place keys ' +
      `differently; ${remedy}`,
    1,
    { code: 'conflict' },
  )
}
