/**
 * An idempotent producer. It keeps one batch in flight per partition, which preserves order.
 * Sequence numbers let the leader, or its successor, detect retried batches (idempotence, KIP-98).
 */

import { initProducerId } from '../kafka/api/22-init-producer-id.ts'
import { encodeBatch, type NewRecord } from '../wire/batch/records.ts'
import { MESSAGE_TOO_LARGE, NOT_LEADER_OR_FOLLOWER } from '../wire/errors.ts'
import { type Cluster, check, KafkaError, type TopicOptions } from './cluster.ts'
import { partitionForKey } from './partitioner.ts'
import { ProduceRequests } from './produce-requests.ts'
import { persist } from './retry.ts'
import type { PartitionLeader } from './topic-table.ts'

export interface ProducerRecord {
  readonly key?: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers?: readonly { key: string; value: Uint8Array | null }[]
  /** If omitted, the partition is chosen by key, or round-robin for records without a key. */
  readonly partition?: number
  readonly timestampMs?: number
}

export interface ProducerOptions {
  readonly acks?: -1 | 1
  readonly compression?: 'none' | 'gzip' | 'snappy' | 'lz4' | 'zstd'
  /** How long a send may be retried, measured from the call. */
  readonly deliveryTimeoutMs?: number
  /** Whether a batch that is too large for its topic is split and sent again. Default: true. */
  readonly splitsBatches?: boolean
  /** Whether the broker may create a missing topic. Default: true. */
  readonly createsTopics?: boolean
  /** Set when records are written in transactions; see TransactionalProducer. */
  readonly transaction?: Transaction
}

/** The hook through which a transaction learns of a partition before records are sent to it. */
export interface Transaction {
  readonly transactionalId: string
  /** Adds the partition to the transaction and resolves with the producer identity to use. */
  join(topic: string, partition: number): Promise<Identity>
}

export interface Delivered {
  readonly partition: number
  readonly offset: number
}

/** A producer ID and epoch, with the next sequence number of each partition. */
export interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
  readonly sequences: Map<string, number>
}

interface Batch {
  readonly topic: string
  readonly partition: number
  readonly records: readonly ProducerRecord[]
  readonly deadlineMs: number
}

const NO_PRODUCER_ID = { producerId: -1, producerEpoch: -1 }
/** Limit on attempts that follow leader hints without a backoff, to avoid looping. */
const HOPS_MAX = 3
/** Half of the default `max.message.bytes`. Larger sends are split into several batches. */
const BATCH_BYTES = 512 * 1024

/** A run of consecutive records. `first` is the first offset, or -1 if it was not reported. */
interface Run {
  readonly first: number
  readonly count: number
}

export class Producer {
  readonly #cluster: Cluster
  readonly #options: Required<Omit<ProducerOptions, 'transaction' | 'createsTopics'>>
  readonly #topicOptions: TopicOptions
  readonly #transaction: Transaction | undefined
  readonly #requests: ProduceRequests
  /** The last queued batch of each partition. */
  readonly #tails = new Map<string, Promise<unknown>>()
  #identity: Promise<Identity> | undefined
  #turn = 0

  constructor(cluster: Cluster, options: ProducerOptions = {}) {
    this.#cluster = cluster
    this.#transaction = options.transaction
    this.#topicOptions = { allowAutoTopicCreation: options.createsTopics ?? true }
    this.#options = {
      acks: options.acks ?? -1,
      compression: options.compression ?? 'none',
      deliveryTimeoutMs: options.deliveryTimeoutMs ?? 120_000,
      splitsBatches: options.splitsBatches ?? true,
    }
    this.#requests = new ProduceRequests(cluster, {
      acks: this.#options.acks,
      transactionalId: options.transaction?.transactionalId ?? null,
    })
  }

  /**
   * Sends the records, preserving their order within each partition. Throws KafkaError or
   * ClientError; records may have been written despite the error.
   */
  async send(topic: string, records: readonly ProducerRecord[]): Promise<Delivered[]> {
    const places: number[] = []
    const sent = await this.#sendAll(topic, records, places)
    const next = new Map([...sent].map(([partition, runs]) => [partition, offsetsOf(runs)]))
    return places.map((partition) => {
      return { partition, offset: next.get(partition)!.next().value! }
    })
  }

  /** Like `send`, but returns only the offset after the last record of each partition. */
  async write(topic: string, records: readonly ProducerRecord[]): Promise<Map<number, number>> {
    const sent = await this.#sendAll(topic, records)
    return new Map(
      [...sent].map(([partition, runs]) => {
        const { first, count } = runs.at(-1)!
        return [partition, first === -1 ? -1 : first + count]
      }),
    )
  }

  /** Returns the runs by partition. Appends each record's partition to `places`. */
  async #sendAll(
    topic: string,
    records: readonly ProducerRecord[],
    places?: number[],
  ): Promise<Map<number, Run[]>> {
    const deadlineMs = this.#cluster.clock.monotonicMs() + this.#options.deliveryTimeoutMs
    const { partitions } = await persist(this.#cluster, deadlineMs, () =>
      this.#cluster.topic(topic, this.#topicOptions),
    )
    const groups = new Map<number, ProducerRecord[]>()
    for (const record of records) {
      const partition = this.#choose(record, partitions)
      places?.push(partition)
      const group = groups.get(partition)
      if (group === undefined) groups.set(partition, [record])
      else group.push(record)
    }
    const sent = [...groups].map(async ([partition, all]) => {
      const batches = inBatches(all).map((batch) => {
        return this.#enqueue({ topic, partition, records: batch, deadlineMs })
      })
      return [partition, (await allOf(batches)).flat()] as const
    })
    return new Map(await allOf(sent))
  }

  #choose(record: ProducerRecord, partitions: readonly PartitionLeader[]): number {
    const count = partitions.length
    if (record.partition !== undefined) {
      if (record.partition >= count) check(3, `partition ${record.partition} does not exist`)
      return record.partition
    }
    if (record.key != null) return partitionForKey(record.key, count)
    // A record without a key can go anywhere, so skip partitions that have no leader.
    for (let tried = 1; tried < count; tried++) {
      const partition = this.#turn++ % count
      if (partitions[partition]!.leaderId >= 0) return partition
    }
    return this.#turn++ % count
  }

  #enqueue(batch: Batch): Promise<Run[]> {
    const name = nameOf(batch)
    const tail = this.#tails.get(name) ?? Promise.resolve()
    const sent = tail.then(() => this.#deliver(batch))
    const settled = sent.catch(() => undefined)
    this.#tails.set(name, settled)
    void settled.then(() => {
      if (this.#tails.get(name) === settled) this.#tails.delete(name)
    })
    return sent
  }

  async #deliver(batch: Batch): Promise<Run[]> {
    const { records } = batch
    try {
      return [{ first: await this.#deliverWhole(batch), count: records.length }]
    } catch (error) {
      const isTooLarge = error instanceof KafkaError && error.code === MESSAGE_TOO_LARGE
      if (!isTooLarge || records.length === 1 || !this.#options.splitsBatches) throw error
      // The topic has a lower size limit, so split the batch.
      const middle = records.length >> 1
      const before = await this.#deliver({ ...batch, records: records.slice(0, middle) })
      return [...before, ...(await this.#deliver({ ...batch, records: records.slice(middle) }))]
    }
  }

  async #deliverWhole(batch: Batch): Promise<number> {
    const { deadlineMs } = batch
    if (this.#options.acks !== -1) {
      const bytes = this.#encode(batch.records, { ...NO_PRODUCER_ID, baseSequence: -1 })
      return persist(this.#cluster, deadlineMs, () => this.#attempt(batch, bytes))
    }
    const identity =
      (await this.#transaction?.join(batch.topic, batch.partition)) ??
      (await persist(this.#cluster, deadlineMs, () => this.#identify()))
    const { producerId, producerEpoch, sequences } = identity
    const name = nameOf(batch)
    const baseSequence = sequences.get(name) ?? 0
    const bytes = this.#encode(batch.records, { producerId, producerEpoch, baseSequence })
    try {
      const offset = await persist(this.#cluster, deadlineMs, () => this.#attempt(batch, bytes))
      sequences.set(name, (baseSequence + batch.records.length) % 0x8000_0000)
      return offset
    } catch (error) {
      // It is unknown whether these sequence numbers were used. Reusing them could make the next
      // batch look like a duplicate, acknowledged but not written. Get a new producer ID instead.
      const current = await this.#identity?.catch(() => undefined)
      if (current === identity) this.#identity = undefined
      throw error
    }
  }

  #encode(
    records: readonly ProducerRecord[],
    identity: { producerId: number; producerEpoch: number; baseSequence: number },
  ): Buffer {
    return encodeBatch(completed(records, this.#cluster.clock.nowMs()), {
      compression: this.#options.compression,
      isTransactional: this.#transaction !== undefined,
      ...identity,
    })
  }

  /** Sends a batch to the leader, following leader hints in the response. */
  async #attempt(batch: Batch, bytes: Buffer): Promise<number> {
    try {
      for (let hops = 1; ; hops++) {
        const { leaderId } = await this.#cluster.leader(
          batch.topic,
          batch.partition,
          this.#topicOptions,
        )
        const { isHinted, ...result } = await this.#ask(leaderId, batch, bytes)
        if (result.errorCode === 0) return result.baseOffset
        if (isHinted && hops < HOPS_MAX) continue
        throw new KafkaError(result.errorCode, result.errorMessage ?? nameOf(batch))
      }
    } catch (error) {
      this.#cluster.suspect(batch.topic)
      throw error
    }
  }

  async #ask(leaderId: number, { topic, partition }: Batch, records: Buffer) {
    const place = { topic, partition }
    const { result, nodeEndpoints } = await this.#requests.send(leaderId, { ...place, records })
    const { errorCode, errorMessage, baseOffset, currentLeader } = result
    const isHinted =
      errorCode === NOT_LEADER_OR_FOLLOWER &&
      this.#cluster.learnLeader(place, currentLeader, nodeEndpoints)
    return { errorCode, errorMessage, baseOffset, isHinted }
  }

  #identify(): Promise<Identity> {
    if (this.#identity !== undefined) return this.#identity
    const asked = this.#askIdentity()
    this.#identity = asked
    asked.catch(() => {
      if (this.#identity === asked) this.#identity = undefined
    })
    return asked
  }

  async #askIdentity(): Promise<Identity> {
    const response = await this.#cluster.askAny(initProducerId, () => ({
      transactionalId: null,
      transactionTimeoutMs: 0x7fff_ffff,
      producerId: -1,
      producerEpoch: -1,
    }))
    check(response.errorCode, 'failed to get a producer ID')
    const { producerId, producerEpoch } = response
    return { producerId, producerEpoch, sequences: new Map() }
  }
}

/** Fills in default keys and timestamps. Returns the same array if none are missing. */
function completed(records: readonly ProducerRecord[], nowMs: number): readonly NewRecord[] {
  const isWhole = ({ key, timestampMs }: ProducerRecord) => {
    return key !== undefined && timestampMs !== undefined
  }
  if (records.every(isWhole)) return records as readonly NewRecord[]
  return records.map(({ key = null, timestampMs = nowMs, ...rest }) => {
    return { ...rest, key, timestampMs }
  })
}

/** Returns the total length of a record's key, value and headers. */
export function sizeOf({ key, value, headers }: ProducerRecord): number {
  let sizeBytes = (key?.length ?? 0) + (value?.length ?? 0)
  if (headers === undefined) return sizeBytes
  for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0)
  return sizeBytes
}

/** Splits records into batches of up to BATCH_BYTES, each with at least one record. */
function inBatches(records: readonly ProducerRecord[]): (readonly ProducerRecord[])[] {
  const batches: (readonly ProducerRecord[])[] = []
  let bytes = 0
  let start = 0
  for (let at = 0; at < records.length; at++) {
    const size = sizeOf(records[at]!)
    if (bytes + size > BATCH_BYTES && at > start) {
      batches.push(records.slice(start, at))
      start = at
      bytes = 0
    }
    bytes += size
  }
  if (start === 0) return records.length === 0 ? [] : [records]
  return [...batches, records.slice(start)]
}

/** Yields each record's offset, or -1 if it was not reported. */
function* offsetsOf(runs: readonly Run[]): Generator<number, undefined> {
  for (const { first, count } of runs) {
    for (let at = 0; at < count; at++) yield first === -1 ? -1 : first + at
  }
}

/** Like Promise.all, but waits for all promises to settle before rejecting. */
async function allOf<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises)
  return Promise.all(promises)
}

function nameOf({ topic, partition }: Batch): string {
  return `${topic}/${partition}`
}
