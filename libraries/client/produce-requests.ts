/** Sends the small batches of one turn of the event loop in one request per broker. */

import { produce } from '../../base/wire/messages/00-produce.ts'
import { queueJobs } from '../../base/wire/messages/1000-queue-jobs.ts'
import { type Infer, ZERO_UUID } from '../../base/wire/schema.ts'
import type { Cluster } from './cluster.ts'
import { ClientError } from './errors.ts'

export interface EncodedBatch {
  readonly topic: string
  /** The zero UUID if the broker does not report topic IDs. */
  readonly topicId: string
  readonly partition: number
  readonly records: Buffer
  /** Called just before the batch may reach the broker. Returns false to withdraw it. */
  readonly onSending: () => boolean
}

type ProduceResponse = Infer<typeof produce.response>

export interface ProduceResult {
  readonly result: ProduceResponse['responses'][number]['partitionResponses'][number]
  readonly nodeEndpoints: ProduceResponse['nodeEndpoints']
}

export interface ProduceSettings {
  readonly acks: -1 | 1
  readonly transactionalId: string | null
}

interface Request {
  readonly batches: EncodedBatch[]
  sizeBytes: number
  /** Sends the request before the end of the turn. */
  readonly start: () => void
  /** Keyed by `topic/partition`, with the topic's name or ID. */
  readonly results: Promise<ReadonlyMap<string, ProduceResult>>
}

/** Delay before asking other nodes whether an unresponsive leader is still the leader. */
const FIRST_CHECK_MS = 250
/** The last Produce version that uses topic names rather than IDs. */
const BY_NAME = 12
const BY_ID = 13
/** The last Produce version that does not implicitly add partitions to a transaction (KIP-890). */
const TRANSACTIONAL_VERSION = 11
/** The Java client's default `max.request.size`, which every broker is configured to accept. */
const REQUEST_BYTES = 1024 * 1024
/** A request of this size starts immediately, so that the broker works during further encoding. */
const START_BYTES = 64 * 1024

export class ProduceRequests {
  readonly #cluster: Cluster
  readonly #settings: ProduceSettings
  /** The request that is still collecting batches, by node ID. */
  readonly #open = new Map<number, Request>()
  /** Apache Kafka starts a request only after it has responded to the previous one. */
  #isPipelined = false

  constructor(cluster: Cluster, settings: ProduceSettings) {
    this.#cluster = cluster
    this.#settings = settings
  }

  /**
   * Sends a batch once, and returns its part of the response. A partition may have only one batch
   * in progress. Throws ClientError.
   */
  async send(leaderId: number, batch: EncodedBatch): Promise<ProduceResult> {
    let request = this.#open.get(leaderId)
    if (request === undefined || request.sizeBytes + batch.records.length > REQUEST_BYTES) {
      request = this.#begin(leaderId)
    }
    request.batches.push(batch)
    request.sizeBytes += batch.records.length
    if (this.#isPipelined && request.sizeBytes >= START_BYTES) request.start()
    const name = `${batch.topic}/${batch.partition}`
    const results = await request.results
    const result = results.get(`${batch.topicId}/${batch.partition}`) ?? results.get(name)
    if (result !== undefined) return result
    throw new ClientError('malformed', `the Produce response has no result for ${name}`)
  }

  #begin(leaderId: number): Request {
    const batches: EncodedBatch[] = []
    const { promise, resolve } = Promise.withResolvers<void>()
    const start = () => {
      if (this.#open.get(leaderId) === request) this.#open.delete(leaderId)
      resolve()
    }
    this.#cluster.clock.soon(start)
    const results = promise.then(() => this.#exchange(leaderId, batches))
    const request = { batches, sizeBytes: 0, start, results }
    this.#open.set(leaderId, request)
    return request
  }

  async #exchange(
    leaderId: number,
    batches: readonly EncodedBatch[],
  ): Promise<Map<string, ProduceResult>> {
    const connection = await this.#cluster.leaderNode(leaderId, batches)
    this.#isPipelined = connection.knows(queueJobs.key)
    const { timeoutMs } = this.#cluster.options
    const plain = batches.some(({ topicId }) => topicId === ZERO_UUID) ? BY_NAME : BY_ID
    const newest = this.#settings.transactionalId === null ? plain : TRANSACTIONAL_VERSION
    const topicData = topicDataOf(batches.filter(({ onSending }) => onSending()))
    if (topicData.length === 0) return new Map()
    const asked = connection.request(
      produce,
      { ...this.#settings, timeoutMs, topicData },
      timeoutMs * 2,
      Math.min(connection.version(produce as never), newest),
    )
    const { responses, nodeEndpoints } = await this.#cluster.waitFor(connection, asked, {
      firstLookMs: FIRST_CHECK_MS,
      looks: 1,
      isElsewhere: () => this.#cluster.isLedElsewhere(leaderId, batches),
    })
    const results = new Map<string, ProduceResult>()
    for (const { name, topicId, partitionResponses } of responses) {
      for (const result of partitionResponses) {
        results.set(`${name || topicId}/${result.index}`, { result, nodeEndpoints })
      }
    }
    return results
  }
}

function topicDataOf(batches: readonly EncodedBatch[]) {
  type Data = { name: string; topicId: string; partitionData: { index: number; records: Buffer }[] }
  const topics = new Map<string, Data>()
  for (const { topic: name, topicId, partition, records } of batches) {
    const key = topicId === ZERO_UUID ? name : topicId
    if (!topics.has(key)) topics.set(key, { name, topicId, partitionData: [] })
    topics.get(key)!.partitionData.push({ index: partition, records })
  }
  return [...topics.values()]
}
