/**
 * Imitates careless applications, each of which leaves state on the brokers and never returns. The
 * chaos tests and the churn benchmarks use it. To be fast, it sends only the requests that create
 * the state, and shares its connections among the applications.
 */
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import {
  errorName,
  isRetriableCode,
  NONE,
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
  TOPIC_ALREADY_EXISTS,
} from '../../base/wire/errors.ts'
import { produce } from '../../base/wire/messages/00-produce.ts'
import { offsetCommit } from '../../base/wire/messages/08-offset-commit.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { initProducerId } from '../../base/wire/messages/22-init-producer-id.ts'
import { addPartitionsToTxn } from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import { endTxn } from '../../base/wire/messages/26-end-txn.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import {
  GROUP_KEY,
  lookUpCoordinator,
  TRANSACTION_KEY,
} from '../../libraries/client/coordinator.ts'
import { ClientError, check, KafkaError } from '../../libraries/client/errors.ts'

export type ChurnKind = 'producers' | 'flink' | 'groups' | 'transactional-ids' | 'topics'

export interface ChurnCounts {
  accepted: number
  /** The applications that gave up after an error. */
  rejected: number
  /** The longest time that an application took, including its retries. */
  longestMs: number
  /** The number of failed attempts, by API and error. */
  readonly errors: Record<string, number>
}

export interface ChurnOptions {
  /** The number of partitions that each application writes to, commits or creates. */
  readonly partitions: number
  readonly replicas: number
}

interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
}

const TOPIC = 'churn'
const STATE_TOPICS = { [GROUP_KEY]: '__consumer_offsets', [TRANSACTION_KEY]: '__transaction_state' }
const VALUE = Buffer.from('churn')
const TRANSACTION_TIMEOUT_MS = 900_000
const PRODUCE_LANES = 8
/** The Java client's `retry.backoff.ms` and `retry.backoff.max.ms`. */
const BACKOFF_MS = 100
const BACKOFF_MS_MAX = 1000

const isMisrouted = (code: number) => code === NOT_COORDINATOR || code === NOT_LEADER_OR_FOLLOWER
const firstError = (codes: readonly number[]) => codes.find((code) => code !== NONE) ?? NONE

export class Churn {
  readonly counts: ChurnCounts = { accepted: 0, rejected: 0, longestMs: 0, errors: {} }
  readonly #cluster: Cluster
  readonly #replicas: number
  readonly #partitions: readonly number[]

  /** Closing `cluster` ends all retries. */
  constructor(cluster: Cluster, { partitions, replicas }: ChurnOptions) {
    this.#cluster = cluster
    this.#replicas = replicas
    this.#partitions = Array.from({ length: partitions }, (_, index) => index)
  }

  /** Creates the topic that the applications use. Returns false if that was rejected. */
  prepare(): Promise<boolean> {
    return this.#createTopic(TOPIC)
  }

  /**
   * Runs one application with a unique name. Producers retry as real clients do, whereas a group or
   * a topic is attempted once. Applications in the same lane share their connections.
   */
  async run(kind: ChurnKind, name: string, lane = 0): Promise<void> {
    const { clock } = this.#cluster
    const startMs = clock.monotonicMs()
    const isAccepted = await this.#act(kind, name, lane)
    this.counts.longestMs = Math.max(this.counts.longestMs, clock.monotonicMs() - startMs)
    if (isAccepted) this.counts.accepted++
    else if (!this.#cluster.isClosed) this.counts.rejected++
  }

  async #act(kind: ChurnKind, name: string, lane: number): Promise<boolean> {
    if (kind === 'topics') return this.#createTopic(name)
    if (kind === 'groups') return this.#commitOffsets(name, lane)
    const identity = await this.#initProducer(kind === 'producers' ? null : name, lane)
    if (identity === undefined) return false
    if (kind === 'producers') return this.#produce(null, identity, lane)
    return kind === 'transactional-ids' || this.#transact(name, identity, lane)
  }

  #createTopic(name: string): Promise<boolean> {
    const shape = { numPartitions: this.#partitions.length, replicationFactor: this.#replicas }
    const topics = [{ name, ...shape, assignments: [], configs: [] }]
    return this.#retry(createTopics, isMisrouted, async () => {
      const body = { topics, timeoutMs: this.#cluster.options.timeoutMs, validateOnly: false }
      const { errorCode } = (await this.#cluster.request(undefined, createTopics, body)).topics[0]!
      return errorCode === TOPIC_ALREADY_EXISTS ? NONE : errorCode
    })
  }

  #commitOffsets(groupId: string, lane: number): Promise<boolean> {
    const partitions = this.#partitions.map((partitionIndex) => {
      return { partitionIndex, committedOffset: 0, committedMetadata: '' }
    })
    const body = { groupId, memberId: '', topics: [{ name: TOPIC, partitions }] }
    return this.#retry(offsetCommit, isMisrouted, async () => {
      const nodeId = await this.#coordinator(GROUP_KEY, groupId)
      const { topics } = await this.#send(nodeId, lane, offsetCommit, 8, body)
      return firstError(topics[0]!.partitions.map(({ errorCode }) => errorCode))
    })
  }

  async #initProducer(transactionalId: string | null, lane: number): Promise<Identity | undefined> {
    const body = { transactionalId, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
    let identity: Identity | undefined
    await this.#retry(initProducerId, isRetriableCode, async () => {
      const nodeId =
        transactionalId === null
          ? (await this.#cluster.leader(TOPIC, lane % this.#partitions.length)).leaderId
          : await this.#coordinator(TRANSACTION_KEY, transactionalId)
      const response = await this.#send(nodeId, lane, initProducerId, 4, body)
      const { errorCode, producerId, producerEpoch } = response
      if (errorCode === NONE) identity = { producerId, producerEpoch }
      return errorCode
    })
    return identity
  }

  /** Writes one record to each partition, with one request to each leader. */
  #produce(transactionalId: string | null, identity: Identity, lane: number): Promise<boolean> {
    const { clock, options } = this.#cluster
    const records = encodeBatch(
      [{ timestampMs: Math.floor(clock.nowMs()), key: null, value: VALUE }],
      {
        ...identity,
        baseSequence: 0,
        isTransactional: transactionalId !== null,
      },
    )
    const unwritten = new Set(this.#partitions)
    const sendTo = async ([nodeId, indexes]: [number, number[]]) => {
      if (nodeId < 0) return NOT_LEADER_OR_FOLLOWER
      const topicData = [
        { name: TOPIC, partitionData: indexes.map((index) => ({ index, records })) },
      ]
      const body = { transactionalId, acks: -1, timeoutMs: options.timeoutMs, topicData }
      const { responses } = await this.#send(nodeId, lane, produce, 9, body)
      const results = responses[0]!.partitionResponses
      for (const { index, errorCode } of results) if (errorCode === NONE) unwritten.delete(index)
      return firstError(results.map(({ errorCode }) => errorCode))
    }
    return this.#retry(produce, isRetriableCode, async () => {
      const { partitions } = await this.#cluster.topic(TOPIC)
      const byLeader = Map.groupBy([...unwritten], (index) => partitions[index]!.leaderId)
      return firstError(await Promise.all([...byLeader].map(sendTo)))
    })
  }

  /** Writes and commits one checkpoint of one subtask of Flink's exactly-once sink. */
  async #transact(transactionalId: string, identity: Identity, lane: number): Promise<boolean> {
    const coordinator = () => this.#coordinator(TRANSACTION_KEY, transactionalId)
    const isAdded = await this.#retry(addPartitionsToTxn, isRetriableCode, async () => {
      const response = await this.#send(await coordinator(), lane, addPartitionsToTxn, 3, {
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: identity.producerId,
        v3AndBelowProducerEpoch: identity.producerEpoch,
        v3AndBelowTopics: [{ name: TOPIC, partitions: this.#partitions }],
      })
      const results = response.resultsByTopicV3AndBelow[0]!.resultsByPartition
      return firstError(results.map(({ partitionErrorCode }) => partitionErrorCode))
    })
    if (!isAdded || !(await this.#produce(transactionalId, identity, lane))) return false
    return this.#retry(endTxn, isRetriableCode, async () => {
      const body = { transactionalId, ...identity, committed: true }
      return (await this.#send(await coordinator(), lane, endTxn, 3, body)).errorCode
    })
  }

  /** Computes the coordinator from the metadata, once FindCoordinator has created its topic. */
  async #coordinator(keyType: keyof typeof STATE_TOPICS, key: string): Promise<number> {
    const topic = STATE_TOPICS[keyType]
    if (this.#cluster.known(topic) === undefined) {
      check((await lookUpCoordinator(this.#cluster, key, undefined, keyType)).errorCode, topic)
    }
    const { partitions } = await this.#cluster.topic(topic)
    return (await this.#cluster.leader(topic, partitionOf(key, partitions.length))).leaderId
  }

  async #send<Q extends Struct, S extends Struct>(
    nodeId: number,
    lane: number,
    api: ApiSchema<Q, S>,
    version: number,
    body: Written<Q>,
  ): Promise<Infer<S>> {
    // Only Produce requests are handled concurrently on one connection, so they have their own.
    const name = api.key === produce.key ? `produce ${lane % PRODUCE_LANES}` : String(lane)
    const connection = await this.#cluster.node(nodeId, name)
    return connection.request(api, body, this.#cluster.options.timeoutMs, version)
  }

  /** Returns whether an attempt succeeded. One that did not reach its broker is always retried. */
  async #retry(
    api: { readonly name: string },
    isRetried: (code: number) => boolean,
    attempt: () => Promise<number>,
  ): Promise<boolean> {
    const { errors } = this.counts
    for (let failures = 0; !this.#cluster.isClosed; failures++) {
      const code = await attempt().catch((error: unknown) => {
        if (error instanceof ClientError || error instanceof KafkaError) return undefined
        throw error
      })
      if (code === NONE) return true
      const key = `${api.name} ${code === undefined ? 'unreachable' : errorName(code)}`
      errors[key] = (errors[key] ?? 0) + 1
      if (code !== undefined && !isRetried(code)) return false
      if (code === undefined || isMisrouted(code)) {
        for (const topic of [TOPIC, ...Object.values(STATE_TOPICS)]) this.#cluster.suspect(topic)
      }
      await this.#cluster.pause(Math.min(BACKOFF_MS * 2 ** failures, BACKOFF_MS_MAX))
    }
    return false
  }
}

/**
 * The fault of the chaos tests. It creates up to `count` each of producers, groups and
 * transactional IDs, and stops early if `cluster` is closed.
 */
export async function churnAsFault(
  cluster: Cluster,
  options: {
    readonly prefix: string
    readonly count: number
    readonly nodes: number
    readonly lanes: number
  },
): Promise<ChurnCounts> {
  const { prefix, count, nodes, lanes } = options
  const churn = new Churn(cluster, { partitions: 2, replicas: Math.min(nodes, 3) })
  // If the topic is rejected, transactional IDs can still be created.
  await churn.prepare()
  const loops = (['producers', 'groups', 'transactional-ids'] as const).flatMap((kind) =>
    Array.from({ length: lanes }, async (_, lane) => {
      for (let at = lane; at < count && !cluster.isClosed; at += lanes) {
        await churn.run(kind, `${prefix}-${at}`, lane)
      }
    }),
  )
  await Promise.all(loops)
  return churn.counts
}
