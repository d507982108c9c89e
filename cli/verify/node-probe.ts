/** The operations that verify one node. Each can be repeated, and retries until the timeout. */

import { findCoordinators } from '../../libraries/client/admin/nodes.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { untilLed } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { CoordinatorLink, GROUP_KEY, TRANSACTION_KEY } from '../../libraries/client/coordinator.ts'
import { ClientError, check } from '../../libraries/client/errors.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { commitOnce, committedOnce } from '../../libraries/client/group/offsets.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { persist } from '../../libraries/client/retry.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'

/** This many names all but certainly include one for each partition of a coordinator's topic. */
const CANDIDATE_COUNT = 500
const FETCH_WAIT_MS = 100
/** Below any practical `transaction.max.timeout.ms`, and ends a failed attempt soon. */
const TRANSACTION_TIMEOUT_MS = 10_000

interface Written {
  readonly value: Buffer
  readonly offset: number
}

export class NodeProbe {
  readonly nodeId: number
  /** The group and the transactional ID, once `aim` has chosen them. */
  readonly keys: { commit?: string; transaction?: string } = {}
  readonly #cluster: Cluster
  readonly #place: { readonly topic: string; readonly partition: number }
  readonly #fetcher: Fetcher
  #written: Written | undefined
  #producer: Producer | undefined
  readonly #name: string
  #count = 0

  /** Takes ownership of `cluster`. The node must lead the partition. Keys begin with `name`. */
  constructor(cluster: Cluster, nodeId: number, topic: string, partition: number, name: string) {
    this.#name = name
    this.#cluster = cluster
    this.nodeId = nodeId
    this.#place = { topic, partition }
    this.#fetcher = new Fetcher(cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: FETCH_WAIT_MS,
    })
  }

  /**
   * Chooses a group or a transactional ID that this node coordinates, or else one of `otherIds`.
   * Returns the coordinator's node ID.
   */
  aim(step: 'commit' | 'transaction', otherIds: readonly number[]): Promise<number> {
    const keyType = step === 'commit' ? GROUP_KEY : TRANSACTION_KEY
    const prefix = `${this.#name}-${this.nodeId}-`
    const keys = Array.from({ length: CANDIDATE_COUNT }, (_, at) => `${prefix}${at}`)
    return this.#retried(async () => {
      const coordinators = await findCoordinators(this.#cluster, this.nodeId, keyType, keys)
      const chosen =
        coordinators.find(({ nodeId }) => nodeId === this.nodeId) ??
        coordinators.find(({ nodeId }) => otherIds.includes(nodeId)) ??
        coordinators[0]!
      this.keys[step] = chosen.key
      return chosen.nodeId
    })
  }

  async write(): Promise<void> {
    this.#producer ??= new Producer(this.#cluster, this.#producerOptions)
    this.#written = await this.#send(this.#producer)
  }

  /** Reads the record of the last `write`. */
  read(): Promise<void> {
    return this.#readBack(this.#written!)
  }

  /** Commits the offset after the last record that was read, and fetches it again. */
  commit(): Promise<void> {
    const { timeoutMs } = this.#cluster.options
    const groupId = this.keys.commit!
    const committer = {
      groupId,
      memberId: '',
      generationIdOrMemberEpoch: -1,
      groupInstanceId: null,
    }
    const commit = {
      ...this.#place,
      offset: this.#written!.offset + 1,
      metadata: String(this.#cluster.clock.nowMs()),
    }
    return this.#retried(async () => {
      const link = new CoordinatorLink(this.#cluster, groupId)
      const [errorCode = 0] = await commitOnce(link, committer, [commit], timeoutMs)
      check(errorCode, `group ${groupId}`)
      const options = { requireStable: false, timeoutMs }
      const [found] = await committedOnce(link, groupId, [this.#place], options)
      if (found?.offset === commit.offset && found.metadata === commit.metadata) return
      throw new ClientError('malformed', `group ${groupId} does not have its committed offset`)
    })
  }

  /** Commits a transaction, and reads its record with read_committed. */
  async transaction(): Promise<void> {
    const options = {
      ...this.#producerOptions,
      transactionalId: this.keys.transaction!,
      transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
    }
    const producer = new TransactionalProducer(this.#cluster, options)
    await producer.open()
    producer.begin()
    const written = await this.#send(producer)
    await producer.commit()
    await this.#readBack(written)
    this.#written = written
  }

  get partition(): number {
    return this.#place.partition
  }

  untilLed(): Promise<void> {
    return untilLed(remoteRequests(this.#cluster), this.#place.topic)
  }

  /** The client follows a failover, which must not make the failed node pass. */
  async expectLeader(): Promise<void> {
    const { leaderId } = await this.#cluster.leader(this.#place.topic, this.partition)
    if (leaderId === this.nodeId) return
    throw new ClientError('unreachable', `the node lost its partition to node ${leaderId}`)
  }

  /** Fails the operations in flight. */
  close(): Promise<void> {
    return this.#cluster.close()
  }

  get #producerOptions() {
    return { createsTopics: false, deliveryTimeoutMs: this.#cluster.options.timeoutMs }
  }

  async #send(producer: Pick<Producer, 'send'>): Promise<Written> {
    const { topic, partition } = this.#place
    const value = Buffer.from(`probe ${++this.#count} of node ${this.nodeId}`)
    const [delivered] = await producer.send(topic, [{ key: null, value, partition }])
    return { value, offset: delivered!.offset }
  }

  async #readBack({ value, offset }: Written): Promise<void> {
    const where = `offset ${offset} of ${this.#place.topic}-${this.#place.partition}`
    await this.#fetcher.assign([{ ...this.#place, offset }])
    await this.#retried(async () => {
      const [record] = await this.#fetcher.poll()
      if (record === undefined) throw new ClientError('timeout', `${where} did not become readable`)
      if (record.offset === offset && record.value?.equals(value) === true) return
      throw new ClientError('malformed', `${where} does not have the acknowledged record`)
    })
  }

  #retried<T>(attempt: () => Promise<T>): Promise<T> {
    const { clock, options } = this.#cluster
    return persist(this.#cluster, clock.monotonicMs() + options.timeoutMs, attempt)
  }
}
