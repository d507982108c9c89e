/**
 * Writes one batch to its partition's leader, and retries it. Sequence numbers let the leader, or
 * its successor, detect a retried batch (idempotence, KIP-98).
 */

import { inTime } from '../../base/clock.ts'
import type { Codec } from '../../base/wire/batch/compression.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import {
  MESSAGE_TOO_LARGE,
  NOT_LEADER_OR_FOLLOWER,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  UNKNOWN_PRODUCER_ID,
  UNKNOWN_TOPIC_ID,
} from '../../base/wire/errors.ts'
import { initProducerId } from '../../base/wire/messages/22-init-producer-id.ts'
import type { Cluster, TopicOptions } from './cluster.ts'
import { ClientError, check, deliveryTimedOut, hasCode, KafkaError } from './errors.ts'
import { PRODUCE_CHANNEL } from './observe/channels.ts'
import { ProduceRequests } from './produce-requests.ts'
import type { OutgoingRecord } from './producer-record.ts'
import { isBeforeAppend, persist } from './retry.ts'
import type { TopicView } from './topic-table.ts'

export interface BatchWriterOptions {
  readonly acks?: -1 | 1
  readonly compression?: Codec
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

/** A producer ID and epoch, with the next sequence number of each partition. */
export interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
  readonly sequences: Map<string, number>
}

export interface OutgoingBatch {
  readonly topic: string
  /** The ID of the topic whose partition count has placed the records. */
  readonly topicId: string
  readonly partition: number
  readonly records: readonly OutgoingRecord[]
  /** No retry starts after this time. */
  readonly deadlineMs: number
  /** The write fails after this long, even while a request is pending. */
  readonly limitMs?: number
  /** Set by the writer once an attempt may have been appended without an acknowledgement. */
  isInDoubt: boolean
}

/** The progress of one write. */
interface Write {
  sizeBytes: number
  /** The error that caused the last retry. */
  failure: unknown
  /** Set when the write has been reported as failed. The batch must not be sent after that. */
  isExpired: boolean
}

const NOT_IDEMPOTENT = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
/** Limit on attempts that follow leader hints without a backoff, to avoid looping. */
const HOPS_MAX = 3
/** Limit on the new producer IDs that one batch tries. */
const IDENTITIES_MAX = 3
/**
 * The default `socket.request.max.bytes`, less room for the rest of a request. A broker closes the
 * connection without a response if a request is larger.
 */
const BATCH_BYTES_MAX = 100 * 1024 * 1024 - 1024

export class BatchWriter {
  readonly #cluster: Cluster
  readonly #options: BatchWriterOptions
  readonly #topicOptions: (topic: string) => TopicOptions
  readonly #requests: ProduceRequests
  #identity: Promise<Identity> | undefined

  constructor(
    cluster: Cluster,
    options: BatchWriterOptions,
    isCreatedByCaller: (topic: string) => boolean,
  ) {
    this.#cluster = cluster
    this.#options = options
    this.#topicOptions = (topic) => ({
      allowAutoTopicCreation: (options.createsTopics ?? true) && !isCreatedByCaller(topic),
    })
    this.#requests = new ProduceRequests(cluster, {
      acks: options.acks ?? -1,
      transactionalId: options.transaction?.transactionalId ?? null,
    })
  }

  /** Fetches a topic's metadata, which may create the topic. */
  refresh(topic: string): Promise<TopicView> {
    return this.#cluster.refresh(topic, this.#topicOptions(topic))
  }

  /**
   * Returns the offset of the first record, or -1 if it was not reported. A partition may have only
   * one batch in progress. Throws ClientError or KafkaError, with UNKNOWN_TOPIC_ID if the topic has
   * been recreated.
   */
  async write(batch: OutgoingBatch): Promise<number> {
    const { clock, options } = this.#cluster
    const startMs = clock.monotonicMs()
    const write: Write = { sizeBytes: 0, failure: undefined, isExpired: false }
    const expire = () => {
      write.isExpired = true
      // The pending request may still use its sequence numbers.
      if (batch.isInDoubt) this.#identity = undefined
      this.#cluster.onWriteRetried()
      return write.failure ?? deliveryTimedOut()
    }
    let error: unknown
    try {
      return await inTime(clock, batch.limitMs ?? Infinity, this.#write(batch, write), expire)
    } catch (thrown) {
      error = thrown
      throw thrown
    } finally {
      if (PRODUCE_CHANNEL.hasSubscribers) {
        const { topic, partition, records } = batch
        const result = { records: records.length, durationMs: clock.monotonicMs() - startMs, error }
        PRODUCE_CHANNEL.publish({
          clientId: options.clientId,
          topic,
          partition,
          sizeBytes: write.sizeBytes,
          ...result,
        })
      }
    }
  }

  async #write(batch: OutgoingBatch, write: Write): Promise<number> {
    const { topic, partition, records, deadlineMs } = batch
    const { acks, compression = 'none', transaction } = this.#options
    const timestampMs = this.#cluster.clock.nowMs()
    const onRetry = (error: unknown) => {
      write.failure = error
      this.#cluster.onWriteRetried()
    }
    const send = async (producer: typeof NOT_IDEMPOTENT) => {
      const isTransactional = transaction !== undefined
      const bytes = encodeBatch(records, { compression, isTransactional, timestampMs, ...producer })
      write.sizeBytes = bytes.length
      const attempt = () => this.#attempt(batch, write, bytes)
      const offset = await persist(this.#cluster, deadlineMs, attempt, onRetry)
      // Large buffers cause full garbage collections, even after `freeBuffer`, unless they are
      // freed immediately. After a failure, a request that is held back may still need the bytes.
      const buffer = bytes.buffer as ArrayBuffer
      if (write.failure === undefined && bytes.length === buffer.byteLength) buffer.transfer(0)
      return offset
    }
    if (acks === 1) return send(NOT_IDEMPOTENT)
    const name = `${topic}/${partition}`
    for (let identities = 1; ; identities++) {
      const identity =
        (await transaction?.join(topic, partition)) ??
        (await persist(this.#cluster, deadlineMs, () => this.#identify(), onRetry))
      const { producerId, producerEpoch, sequences } = identity
      const baseSequence = sequences.get(name) ?? 0
      try {
        const offset = await send({ producerId, producerEpoch, baseSequence })
        sequences.set(name, (baseSequence + records.length) % 0x8000_0000)
        return offset
      } catch (error) {
        const isForgotten = hasCode(error, [OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID])
        // Reusing sequence numbers that may have been used could make the next batch look like a
        // duplicate, acknowledged but not written.
        if (isForgotten || batch.isInDoubt) await this.#discard(identity)
        // The leader would have recognized the batch if an earlier attempt were in its log.
        const canRestart = isForgotten && transaction === undefined
        if (!canRestart || identities === IDENTITIES_MAX) throw error
      }
    }
  }

  /** Sends a batch to the leader, following leader hints in the response. */
  async #attempt(batch: OutgoingBatch, write: Write, records: Buffer): Promise<number> {
    const { topic, topicId, partition } = batch
    try {
      for (let hops = 1; ; hops++) {
        if ((await this.#cluster.topic(topic, this.#topicOptions(topic))).id !== topicId) {
          const text = `topic ${topic} was deleted and created again`
          throw new KafkaError(UNKNOWN_TOPIC_ID, text, true)
        }
        const { leaderId } = await this.#cluster.leader(topic, partition, this.#topicOptions(topic))
        const { isInDoubt } = batch
        const onSending = () => {
          batch.isInDoubt ||= !write.isExpired
          return !write.isExpired
        }
        const response = await this.#requests.send(leaderId, {
          topic,
          topicId,
          partition,
          records,
          onSending,
        })
        const { errorCode, errorMessage, baseOffset, currentLeader } = response.result
        if (errorCode === 0) return baseOffset
        if (isBeforeAppend(errorCode)) batch.isInDoubt = isInDoubt
        const isHinted =
          errorCode === NOT_LEADER_OR_FOLLOWER &&
          this.#cluster.learnLeader(batch, currentLeader, response.nodeEndpoints)
        if (isHinted && hops < HOPS_MAX) continue
        throw new KafkaError(errorCode, errorMessage ?? `${topic}/${partition}`)
      }
    } catch (error) {
      this.#cluster.suspect(topic)
      const isClosed = error instanceof ClientError && error.code === 'closed'
      if (!isClosed || !batch.isInDoubt || records.length <= BATCH_BYTES_MAX) throw error
      const text = `the broker closed the connection on a batch of ${records.length} bytes`
      throw new KafkaError(MESSAGE_TOO_LARGE, `${text}; see socket.request.max.bytes`)
    }
  }

  async #discard(identity: Identity): Promise<void> {
    const asked = this.#identity
    const current = await asked?.catch(() => undefined)
    if (current === identity && this.#identity === asked) this.#identity = undefined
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
