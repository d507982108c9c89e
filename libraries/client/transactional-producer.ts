/**
 * A transactional producer, which commits its records and the consumer offsets that they derive
 * from atomically (KIP-98, KIP-447). It runs one transaction at a time, which must be aborted after
 * an error.
 *
 * Invariant: opening another producer with the same transactional ID fences this one permanently. A
 * fenced producer never reclaims the ID, because `open` names the producer's previous epoch, and
 * does not ask again once that has been rejected.
 */

import { nextTurn } from '../../base/slices.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import {
  CONCURRENT_TRANSACTIONS,
  ILLEGAL_GENERATION,
  INVALID_PRODUCER_EPOCH,
  INVALID_TXN_STATE,
  OPERATION_NOT_ATTEMPTED,
  PRODUCER_FENCED,
  UNKNOWN_SERVER_ERROR,
} from '../../base/wire/errors.ts'
import { initProducerId } from '../../base/wire/messages/22-init-producer-id.ts'
import { addPartitionsToTxn } from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import { addOffsetsToTxn } from '../../base/wire/messages/25-add-offsets-to-txn.ts'
import { endTxn } from '../../base/wire/messages/26-end-txn.ts'
import { txnOffsetCommit } from '../../base/wire/messages/28-txn-offset-commit.ts'
import type { Struct, Written } from '../../base/wire/schema.ts'
import type { Identity } from './batch-writer.ts'
import type { Cluster } from './cluster.ts'
import { CoordinatorLink, TRANSACTION_KEY } from './coordinator.ts'
import { check, hasCode, KafkaError, SendError } from './errors.ts'
import type { ReadPosition } from './fetcher.ts'
import { commitTopicsOf } from './group/offsets.ts'
import { publishCommits } from './observe/channels.ts'
import { type Delivered, type OutgoingRecord, Producer, type ProducerOptions } from './producer.ts'
import { persist } from './retry.ts'

export interface TransactionalProducerOptions extends Omit<ProducerOptions, 'acks'> {
  readonly transactionalId: string
  /** The coordinator aborts a transaction that stays open for longer than this. */
  readonly transactionTimeoutMs?: number
}

/** The group member on whose behalf offsets are committed. */
export interface ReadingMember {
  readonly group: string
  readonly memberId: string
  readonly generation: number
  readonly instanceId?: string | null
}

/** The last versions before KIP-890, in which clients add partitions and groups explicitly. */
const ADD_PARTITIONS_VERSION = 3
const END_VERSION = 4
const OFFSETS_VERSION = 4
const DEADLINE_MS = 60_000

/** In 'undecided', EndTxn was sent but got no response. commit() or abort() resolves it. */
type State = 'new' | 'ready' | 'open' | 'failed' | 'undecided' | 'fenced'

/** Partitions, by topic, that wait for the same AddPartitionsToTxn request. */
interface Joining {
  readonly topics: Map<string, number[]>
  readonly added: Promise<void>
}

export class TransactionalProducer {
  readonly #cluster: Cluster
  readonly #options: TransactionalProducerOptions
  readonly #producer: Producer
  readonly #coordinator: CoordinatorLink
  #identity: Identity | undefined
  #state: State = 'new'
  /** The partitions of the open transaction, so that each is added only once. */
  readonly #partitions = new Map<string, Promise<void>>()
  #joining: Joining | undefined
  readonly #sends = new Set<Promise<unknown>>()
  #hasOffsets = false
  /** True if the group rejected the offsets, without which the transaction must not commit. */
  #areOffsetsRejected = false
  /** True if sequence numbers may have been used, so the epoch must be bumped to reset them. */
  #needsEpoch = false
  /** True if abort() found that the transaction had already committed. */
  #isCommitted = false
  /** The number of attempts to send the open transaction's commit. */
  #commitAttempts = 0
  /** The proof that a successor has taken the ID. The coordinator forgets that on expiry. */
  #replaced: unknown

  constructor(cluster: Cluster, options: TransactionalProducerOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#coordinator = new CoordinatorLink(cluster, options.transactionalId, TRANSACTION_KEY)
    this.#producer = new Producer(cluster, {
      ...options,
      transaction: {
        transactionalId: options.transactionalId,
        join: (topic, partition) => this.#join(topic, partition),
      },
    })
  }

  get state(): State {
    return this.#state
  }

  /** True if the last commit was retried, so an attempt before its error may have succeeded. */
  get wasCommitRetried(): boolean {
    return this.#commitAttempts > 1
  }

  /**
   * Fences earlier producers with this transactional ID and aborts their open transaction. In state
   * 'fenced', it succeeds only if no other producer has taken the ID, as after a timeout (KIP-360).
   */
  async open(): Promise<void> {
    if (this.#replaced !== undefined) throw this.#replaced
    const before = this.#identity
    const response = await this.#ask(initProducerId, {
      transactionalId: this.#options.transactionalId,
      transactionTimeoutMs: this.#options.transactionTimeoutMs ?? DEADLINE_MS,
      producerId: before?.producerId ?? -1,
      producerEpoch: before?.producerEpoch ?? -1,
    }).catch((error: unknown) => {
      if (before !== undefined && isFencing(error)) this.#replaced = error
      throw error
    })
    const { producerId, producerEpoch } = response
    this.#identity = { producerId, producerEpoch, sequences: new Map() }
    this.#needsEpoch = false
    this.#settle()
    this.#state = 'ready'
  }

  begin(): void {
    if (this.#state !== 'ready')
      throw new Error(`cannot begin a transaction in state ${this.#state}`)
    this.#commitAttempts = 0
    this.#state = 'open'
  }

  send(topic: string, records: readonly OutgoingRecord[]): Promise<Delivered[]> {
    return this.#follow(() => this.#producer.send(topic, records))
  }

  /** Like `send`, but returns only the offset after the last record of each partition. */
  write(topic: string, records: readonly OutgoingRecord[]): Promise<Map<number, number>> {
    return this.#follow(() => this.#producer.write(topic, records))
  }

  async #follow<T>(send: () => Promise<T>): Promise<T> {
    this.#expectOpen()
    const sent = send()
    const settled = sent.catch((error: unknown) => this.#onFailure(error))
    this.#sends.add(settled)
    void settled.then(() => this.#sends.delete(settled))
    return sent
  }

  /**
   * Adds consumer offsets to the transaction. After ILLEGAL_GENERATION, this may be called again
   * with the member's new generation.
   */
  async sendOffsets(member: ReadingMember, positions: readonly ReadPosition[]): Promise<void> {
    this.#expectOpen()
    if (positions.length === 0) return
    try {
      await this.#sendOffsets(member, positions)
      this.#areOffsetsRejected = false
      publishCommits(this.#cluster.options.clientId, member.group, positions)
    } catch (error) {
      const isLate = error instanceof KafkaError && error.code === ILLEGAL_GENERATION
      if (isLate) this.#areOffsetsRejected = true
      else this.#onFailure(error)
      throw error
    }
  }

  async #sendOffsets(member: ReadingMember, positions: readonly ReadPosition[]): Promise<void> {
    const { transactionalId } = this.#options
    const { producerId, producerEpoch } = this.#identity!
    const producer = { transactionalId, producerId, producerEpoch }
    await this.#ask(addOffsetsToTxn, { ...producer, groupId: member.group })
    this.#hasOffsets = true
    const body = {
      ...producer,
      groupId: member.group,
      generationIdOrMemberEpoch: member.generation,
      memberId: member.memberId,
      groupInstanceId: member.instanceId ?? null,
      topics: commitTopicsOf(positions),
    }
    const link = new CoordinatorLink(this.#cluster, member.group)
    await persist(this.#cluster, this.#deadlineMs(), async () => {
      const { timeoutMs } = this.#cluster.options
      const options = { timeoutMs, newestVersion: OFFSETS_VERSION }
      const response = await link.ask(txnOffsetCommit, () => body, options)
      for (const topic of response.topics) {
        for (const { partitionIndex, errorCode } of topic.partitions) {
          if (errorCode !== 0) link.forget()
          check(errorCode, `offsets of ${topic.name}-${partitionIndex} in a transaction`)
        }
      }
    })
  }

  /**
   * Commits the transaction. Throws if any part of it failed. May be called again if the
   * coordinator did not respond.
   */
  async commit(): Promise<void> {
    await Promise.all(this.#sends)
    if (this.#state !== 'undecided') this.#expectOpen()
    if (this.#areOffsetsRejected)
      throw new Error('the group rejected the offsets; abort the transaction')
    if (this.#isKnown) {
      this.#state = 'undecided'
      await this.#end(true)
    }
    this.#settle()
    this.#state = 'ready'
  }

  /**
   * Aborts the transaction, including after an error. Throws INVALID_TXN_STATE if an earlier
   * commit() that got no response had succeeded; the next transaction may then begin.
   */
  async abort(): Promise<void> {
    const isUndecided = this.#state === 'undecided'
    if (this.#state !== 'failed' && !isUndecided) this.#expectOpen()
    await Promise.all(this.#sends)
    if (this.#isKnown) {
      try {
        await this.#end(false)
      } catch (error) {
        const isOver = error instanceof KafkaError && error.code === INVALID_TXN_STATE
        if (!isOver) throw error
        // If a commit was attempted, this error means that it succeeded. Otherwise it means that no
        // partition was ever added to the transaction.
        this.#isCommitted = isUndecided
      }
    }
    this.#settle()
    if (this.#needsEpoch) await this.open()
    this.#state = 'ready'
    if (!this.#isCommitted) return
    this.#isCommitted = false
    throw new KafkaError(INVALID_TXN_STATE, 'cannot abort a transaction that was already committed')
  }

  /** True if the coordinator may know of the transaction. */
  get #isKnown(): boolean {
    return this.#partitions.size > 0 || this.#hasOffsets
  }

  async #end(committed: boolean): Promise<void> {
    const { transactionalId } = this.#options
    const { producerId, producerEpoch } = this.#identity!
    const body = { transactionalId, producerId, producerEpoch, committed }
    try {
      await persist(this.#cluster, this.#deadlineMs(), async () => {
        if (committed) this.#commitAttempts++
        this.#expect((await this.#askOnce(endTxn, body, END_VERSION)).errorCode, transactionalId)
      })
    } catch (error) {
      this.#onFailure(error)
      throw error
    }
  }

  #settle(): void {
    this.#partitions.clear()
    this.#hasOffsets = false
    this.#areOffsetsRejected = false
  }

  /** Implements `Transaction.join` for the underlying producer. */
  async #join(topic: string, partition: number): Promise<Identity> {
    const identity = this.#identity!
    const name = `${topic}/${partition}`
    let joined = this.#partitions.get(name)
    if (joined === undefined) {
      this.#joining ??= this.#addSoon(identity)
      const { topics, added } = this.#joining
      if (topics.has(topic)) topics.get(topic)!.push(partition)
      else topics.set(topic, [partition])
      joined = added
      this.#partitions.set(name, joined)
    }
    await joined
    return identity
  }

  /** Adds all the partitions that join during this turn of the event loop with one request. */
  #addSoon(identity: Identity): Joining {
    const topics = new Map<string, number[]>()
    const added = nextTurn(this.#cluster.clock).then(() => {
      this.#joining = undefined
      return this.#add(topics, identity)
    })
    return { topics, added }
  }

  async #add(topics: Joining['topics'], identity: Identity): Promise<void> {
    const body = {
      v3AndBelowTransactionalId: this.#options.transactionalId,
      v3AndBelowProducerId: identity.producerId,
      v3AndBelowProducerEpoch: identity.producerEpoch,
      v3AndBelowTopics: [...topics].map(([name, partitions]) => ({ name, partitions })),
    }
    await persist(this.#cluster, this.#deadlineMs(), async () => {
      const response = await this.#askOnce(addPartitionsToTxn, body, ADD_PARTITIONS_VERSION)
      const results = response.resultsByTopicV3AndBelow.flatMap(({ name, resultsByPartition }) =>
        resultsByPartition.map(({ partitionIndex, partitionErrorCode: code }) => {
          return { code, context: `${name}-${partitionIndex} in a transaction` }
        }),
      )
      if (results.length === 0)
        this.#expect(UNKNOWN_SERVER_ERROR, 'empty AddPartitionsToTxn response')
      // If one partition is rejected, the others report OPERATION_NOT_ATTEMPTED.
      const failed = results.filter(({ code }) => code !== 0)
      const cause = failed.find(({ code }) => code !== OPERATION_NOT_ATTEMPTED) ?? failed[0]
      if (cause !== undefined) this.#expect(cause.code, cause.context)
    })
  }

  async #ask<Q extends Struct, S extends Struct>(api: ApiSchema<Q, S>, body: Written<Q>) {
    return persist(this.#cluster, this.#deadlineMs(), async () => {
      const response = await this.#askOnce(api, body)
      this.#expect((response as { errorCode: number }).errorCode, this.#options.transactionalId)
      return response
    })
  }

  #askOnce<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    body: Written<Q>,
    version?: number,
  ) {
    const { timeoutMs } = this.#cluster.options
    const options = { timeoutMs, ...(version !== undefined && { newestVersion: version }) }
    return this.#coordinator.ask(api, () => body, options)
  }

  #expect(errorCode: number, context: string): void {
    // The coordinator may have moved.
    if (errorCode !== 0 && errorCode !== CONCURRENT_TRANSACTIONS) this.#coordinator.forget()
    check(errorCode, context)
  }

  #deadlineMs(): number {
    return this.#cluster.clock.monotonicMs() + (this.#options.deliveryTimeoutMs ?? DEADLINE_MS)
  }

  #expectOpen(): void {
    if (this.#state === 'fenced') {
      throw new KafkaError(
        PRODUCER_FENCED,
        `fenced by a newer producer with transactional ID ${this.#options.transactionalId}, ` +
          'or by the coordinator after a transaction timed out',
      )
    }
    if (this.#state === 'failed') throw new Error('the transaction failed; abort it')
    if (this.#state === 'undecided')
      throw new Error('the transaction is being committed or aborted')
    if (this.#state !== 'open') throw new Error('no transaction is open')
  }

  #onFailure(failure: unknown): void {
    if (isFencing(failure)) this.#state = 'fenced'
    else if (this.#state === 'open') this.#state = 'failed'
    this.#needsEpoch = true
  }
}

/** Returns true if the error says that the producer's epoch is no longer current. */
export function isFencing(failure: unknown): boolean {
  const error = failure instanceof SendError ? failure.cause : failure
  return hasCode(error, [PRODUCER_FENCED, INVALID_PRODUCER_EPOCH])
}
