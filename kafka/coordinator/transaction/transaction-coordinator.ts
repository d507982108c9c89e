/**
 * The transaction coordinator's interface to request handlers and other nodes. It routes each
 * transactional ID to its shard, and translates error codes for the client's API version. The state
 * machine is in transactions.ts.
 *
 * Invariant: each request gets exactly one response, and that response holds after a failover.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import { type Pattern, patternOf } from '../../../base/pattern.ts'
import { Slices } from '../../../base/slices.ts'
import type { Turn } from '../../../base/turn.ts'
import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import {
  CONCURRENT_TRANSACTIONS,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  INVALID_PRODUCER_EPOCH,
  INVALID_REGULAR_EXPRESSION,
  INVALID_REQUEST,
  INVALID_TRANSACTION_TIMEOUT,
  INVALID_TXN_STATE,
  NONE,
  NOT_COORDINATOR,
  PRODUCER_FENCED,
  TRANSACTION_ABORTABLE,
} from '../../../base/wire/errors.ts'
import type {
  FindCoordinatorRequest,
  FindCoordinatorResponse,
} from '../../../base/wire/messages/10-find-coordinator.ts'
import type {
  InitProducerIdRequest,
  InitProducerIdResponse,
} from '../../../base/wire/messages/22-init-producer-id.ts'
import type { AddedTransaction } from '../../../base/wire/messages/24-add-partitions-to-txn.ts'
import type { AddOffsetsToTxnRequest } from '../../../base/wire/messages/25-add-offsets-to-txn.ts'
import type { EndTxnRequest, EndTxnResponse } from '../../../base/wire/messages/26-end-txn.ts'
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '../../../base/wire/messages/27-write-txn-markers.ts'
import type {
  DescribeTransactionsRequest,
  DescribeTransactionsResponse,
} from '../../../base/wire/messages/65-describe-transactions.ts'
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../../../base/wire/messages/66-list-transactions.ts'
import type { RequestContext } from '../../api/define.ts'
import type { Admission, TransactionsPort } from '../../control.ts'
import type { AdmitState } from '../../state-budget.ts'
import { type Coordinator, type CoordinatorTopic, findCoordinators } from '../coordinator.ts'
import type { Decision } from '../decision.ts'
import { LateRequestGuard, type RequestOrigin } from '../late-requests.ts'
import type { CoordinatorLog } from '../log.ts'
import { costPerCharacter, MATCH_COST_MAX, PATTERN_COST_MAX, patternCost } from '../pattern-cost.ts'
import { CoordinatorProbe } from '../probe.ts'
import { fitsInRecord } from '../record-strings.ts'
import { CoordinatorRuntime } from '../runtime.ts'
import type { HeapShortage, Shard, ShardSize } from '../shard.ts'
import {
  type MarkerProbe,
  type MarkerWriter,
  type TransactionOptions,
  TransactionProbe,
} from './options.ts'
import {
  type Partitions,
  TRANSACTIONS_TOPIC,
  type TransactionRecord,
  transactionRecords,
} from './records.ts'
import {
  describedTransaction,
  listFilter,
  transactionListing,
  undescribed,
  unknownStates,
} from './transaction-reads.ts'
import { IDLE_ID_BYTES } from './transaction-table.ts'
import {
  type MaybeProducer,
  NEEDS_PRODUCER_ID,
  type ProducerClaim,
  type ProducerResult,
  Transactions,
} from './transactions.ts'

export interface TransactionCoordinatorDeps {
  readonly clock: Clock
  /** The time by which stored state expires. Defaults to `clock`. */
  readonly expiryMs?: () => number
  readonly turn: Turn
  readonly logger: Logger
  readonly options: TransactionOptions
  readonly stateTopic: CoordinatorTopic
  readonly markers: MarkerWriter
  admit(admission: Admission): Promise<number>
  /** Writes markers to this node's partitions. */
  writeMarkers(request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse>
  /**
   * Returns the partition that stores a group's offsets, creating the offsets topic on first use.
   * Returns undefined if the topic cannot be created.
   */
  offsetsOf(
    groupId: string,
  ): Promise<{ readonly topic: string; readonly partition: number } | undefined>
  /** Allocates an unused producer ID. Returns undefined if none is available now. */
  producerId(): Promise<number | undefined>
  /** Without these two, the state has no limit. */
  readonly admitState?: AdmitState
  readonly heapShortage?: HeapShortage
  /** Fault injection in simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
}

/** The first API versions that support PRODUCER_FENCED. */
const FENCED_SINCE = { init: 4, others: 2 }
const ABORTABLE_SINCE = 5
/** The first EndTxn version in which the producer continues with the epoch in the response. */
const BUMP_SINCE = 5
/** After waiting this long, a request gets CONCURRENT_TRANSACTIONS and the client retries. */
const COMPLETE_WITHIN_MS = 1000
const ANY_ID: Pattern = { matches: () => true }

/** Returns undefined if the pattern is invalid or too expensive. */
async function idPatternOf(text: string): Promise<Pattern | undefined> {
  if (text === '') return ANY_ID
  return patternCost(text) > PATTERN_COST_MAX ? undefined : await patternOf(text)
}
/** From this version on, brokers send AddPartitionsToTxn, to add or verify partitions (KIP-890). */
const BROKERS_SINCE = 4

export class TransactionCoordinator implements TransactionsPort, Coordinator {
  readonly topic = TRANSACTIONS_TOPIC
  readonly probe = new CoordinatorProbe()
  readonly transactions = new TransactionProbe()
  readonly markers: MarkerProbe
  readonly lateRequests: LateRequestGuard
  readonly #deps: TransactionCoordinatorDeps
  readonly #runtime: CoordinatorRuntime<Transactions, TransactionRecord>
  #commitHold: Promise<void> | undefined

  constructor(deps: TransactionCoordinatorDeps) {
    const { clock, turn, logger, options, markers } = deps
    this.#deps = deps
    this.markers = markers
    this.lateRequests = new LateRequestGuard(clock)
    const { expiryMs = () => clock.nowMs() } = deps
    const stateDeps = { clock, expiryMs, options, markers, probe: this.transactions }
    this.#runtime = new CoordinatorRuntime<Transactions, TransactionRecord>({
      clock,
      turn,
      logger,
      probe: this.probe,
      codec: transactionRecords,
      appendTimeoutMs: options.appendTimeoutMs,
      ...(deps.maybe && { maybe: deps.maybe }),
      heapShortage: deps.heapShortage,
      makeState: (port) => new Transactions(stateDeps, port),
      onActivated: (partition, transactions) => {
        this.lateRequests.onActivated(partition, (id) => transactions.progressOf(id))
      },
      onDeactivated: (partition) => this.lateRequests.onDeactivated(partition),
    })
  }

  onLeadership(partition: number, log: CoordinatorLog): void {
    this.lateRequests.onLeadership(partition, log.leaderEpoch)
    this.#runtime.onLeadership(partition, log)
  }

  phase(partition: number) {
    return this.#runtime.shard(partition)?.phase ?? 'unloaded'
  }

  onResignation(partition: number): void {
    this.lateRequests.onResignation(partition)
    this.#runtime.onResignation(partition)
  }

  shards(): Iterable<ShardSize> {
    return this.#runtime.shards()
  }

  close(): void {
    this.#runtime.close()
  }

  /** The transactional IDs are in `coordinatorKeys`. */
  async findCoordinator(
    { listener }: RequestContext,
    { coordinatorKeys }: FindCoordinatorRequest,
  ): Promise<FindCoordinatorResponse> {
    return findCoordinators(this.#deps.stateTopic, coordinatorKeys, listener)
  }

  async initProducerId(
    context: RequestContext,
    request: InitProducerIdRequest & { readonly transactionalId: string },
  ): Promise<InitProducerIdResponse> {
    const { transactionalId, transactionTimeoutMs, producerId, producerEpoch } = request
    if (!fitsInRecord(transactionalId)) return errorResult(INVALID_REQUEST)
    if (transactionTimeoutMs <= 0 || transactionTimeoutMs > this.#deps.options.timeoutMaxMs) {
      return errorResult(INVALID_TRANSACTION_TIMEOUT)
    }
    if (!this.#hasMemoryFor(transactionalId, context))
      return errorResult(COORDINATOR_LOAD_IN_PROGRESS)
    const claim = this.#guarded({ transactionalId, producerId, producerEpoch }, context)
    const response = await this.#withProducerId(transactionalId, (transactions, freshId) =>
      transactions.init(claim, transactionTimeoutMs, freshId),
    )
    const isKnown = context.apiVersion >= FENCED_SINCE.init
    return { ...response, errorCode: fencedAs(response.errorCode, isKnown) }
  }

  #hasMemoryFor(transactionalId: string, context: RequestContext): boolean {
    const transactions = this.#shardOf(transactionalId)?.state
    if (transactions === undefined || transactions.get(transactionalId) !== undefined) return true
    const bytes = IDLE_ID_BYTES + transactionalId.length
    return this.#deps.admitState?.('transactional-ids', context, bytes) === undefined
  }

  async addPartitions(
    context: RequestOrigin & Pick<RequestContext, 'apiVersion'>,
    request: AddedTransaction,
  ): Promise<number> {
    const { transactionalId, producerId, producerEpoch, verifyOnly, topics } = request
    const { apiVersion } = context
    const isOfBroker = apiVersion >= BROKERS_SINCE
    const producer = { transactionalId, producerId, producerEpoch }
    const claim = isOfBroker ? producer : this.#guarded(producer, context)
    const partitions: Partitions = new Map(
      topics.map(({ name, partitions }) => [name, new Set(partitions)]),
    )
    const error = await this.#perform(transactionalId, (transactions) =>
      verifyOnly
        ? transactions.verify(claim, partitions)
        : transactions.add(claim, partitions, isOfBroker ? 2 : 0),
    )
    if (error === TRANSACTION_ABORTABLE && apiVersion < ABORTABLE_SINCE) return INVALID_TXN_STATE
    return fencedAs(error, apiVersion >= FENCED_SINCE.others)
  }

  async addOffsets(
    context: RequestContext,
    { transactionalId, producerId, producerEpoch, groupId }: AddOffsetsToTxnRequest,
  ): Promise<number> {
    if (transactionalId === '') return INVALID_REQUEST
    const place = await this.#deps.offsetsOf(groupId)
    if (place === undefined) return COORDINATOR_NOT_AVAILABLE
    const claim = this.#guarded({ transactionalId, producerId, producerEpoch }, context)
    const partitions: Partitions = new Map([[place.topic, new Set([place.partition])]])
    const error = await this.#perform(transactionalId, (transactions) =>
      transactions.add(claim, partitions, 0),
    )
    return fencedAs(error, context.apiVersion >= FENCED_SINCE.others)
  }

  async endTxn(context: RequestContext, request: EndTxnRequest): Promise<EndTxnResponse> {
    const { transactionalId, producerId, producerEpoch, committed } = request
    if (transactionalId === '') return errorResult(INVALID_REQUEST)
    const { apiVersion } = context
    const version = apiVersion >= BUMP_SINCE ? 2 : 0
    const producer = { transactionalId, producerId, producerEpoch }
    const claim = version === 2 ? producer : this.#guarded(producer, context)
    const response = await this.#withProducerId(
      transactionalId,
      (transactions, freshId) => transactions.end(claim, committed, version, freshId),
      committed,
    )
    return {
      ...response,
      errorCode: fencedAs(response.errorCode, apiVersion >= FENCED_SINCE.others),
    }
  }

  /**
   * Asks a transaction's coordinator, which may be on another node, to verify or add a partition
   * that this node leads.
   */
  admit(admission: Admission): Promise<number> {
    return this.#deps.admit(admission)
  }

  writeMarkers(request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse> {
    return this.#deps.writeMarkers(request)
  }

  async describe(
    _context: unknown,
    { transactionalIds }: DescribeTransactionsRequest,
  ): Promise<DescribeTransactionsResponse> {
    const transactionStates = [...transactionalIds].map((id) => {
      const shard = this.#shardOf(id)
      const state = shard?.state
      return state === undefined
        ? undescribed(id, shard?.errorCode ?? NOT_COORDINATOR)
        : describedTransaction(id, state.get(id))
    })
    return { transactionStates }
  }

  async list(
    { apiVersion }: { readonly apiVersion: number },
    request: ListTransactionsRequest,
    mayDescribe: (transactionalId: string) => boolean,
  ): Promise<ListTransactionsResponse> {
    const { clock } = this.#deps
    const fail = (errorCode: number) => ({
      errorCode,
      unknownStateFilters: [],
      transactionStates: [],
    })
    const text = request.transactionalIdPattern ?? ''
    const pattern = await idPatternOf(text)
    if (pattern === undefined) return fail(INVALID_REGULAR_EXPRESSION)
    const unknownStateFilters = unknownStates(request)
    const isListed = await listFilter(request, clock)
    const { listingError } = this.#runtime
    if (listingError !== NONE) return { ...fail(listingError), unknownStateFilters }
    const cost = costPerCharacter(text)
    const transactionStates = transactionListing(apiVersion)
    const states = [...this.#runtime.shards()].flatMap(({ state }) => state ?? [])
    const slices = new Slices(clock)
    for (const state of states) {
      for (const [transactionalId, transaction] of state.all()) {
        if (isListed(transaction) && mayDescribe(transactionalId)) {
          // A single match cannot be interrupted.
          if (cost * transactionalId.length > MATCH_COST_MAX)
            return fail(INVALID_REGULAR_EXPRESSION)
          if (pattern.matches(transactionalId)) {
            const { producerId, state: transactionState } = transaction
            transactionStates.push({ transactionalId, producerId, transactionState })
          }
        }
        if (slices.isOver()) await slices.rest()
      }
    }
    return { errorCode: NONE, unknownStateFilters, transactionStates: transactionStates.finish() }
  }

  /** Yields the transactional IDs of all loaded shards on this node. */
  *snapshot() {
    for (const { state } of this.#runtime.shards()) {
      if (state !== undefined) yield* state.all()
    }
  }

  /** Like `snapshot`, without the IDs that have no transaction in progress. */
  *unfinished() {
    for (const { state } of this.#runtime.shards()) yield* state?.table.unfinished ?? []
  }

  /** Counts the transactional IDs of all loaded shards by state. */
  counts(): Map<string, number> {
    const counts = new Map([['Ongoing', 0]])
    for (const shard of this.#runtime.shards()) {
      for (const [state, count] of shard.state?.table.counts ?? []) {
        if (count > 0) counts.set(state, (counts.get(state) ?? 0) + count)
      }
    }
    return counts
  }

  /**
   * Delays the decision of every commit until the returned function is called. A backup uses this
   * to find a moment at which no commit has only some of its markers.
   */
  holdCommits(): () => void {
    let release = () => {}
    const hold = new Promise<void>((resolve) => {
      release = resolve
    })
    this.#commitHold = hold
    return () => {
      if (this.#commitHold === hold) this.#commitHold = undefined
      release()
    }
  }

  #guarded(claim: ProducerClaim, origin: RequestOrigin): ProducerClaim {
    const { transactionalId } = claim
    const isLate = () => {
      const { partition } = this.#shardOf(transactionalId)!
      return this.lateRequests.rejects(partition, transactionalId, origin)
    }
    return { ...claim, isLate }
  }

  #shardOf(transactionalId: string): Shard<Transactions, TransactionRecord> | undefined {
    const partitionCount = this.#deps.stateTopic.partitionCount()
    if (partitionCount === 0) return undefined
    return this.#runtime.shard(partitionOf(transactionalId, partitionCount))
  }

  async #perform(
    transactionalId: string,
    decide: (transactions: Transactions) => Decision<number, TransactionRecord>,
  ): Promise<number> {
    const ask = () => {
      const shard = this.#shardOf(transactionalId)
      return shard === undefined ? NOT_COORDINATOR : shard.perform(decide, (error) => error)
    }
    const error = await ask()
    return (await this.#isFree(transactionalId, error)) ? ask() : error
  }

  /**
   * Waits for the previous transaction's markers after CONCURRENT_TRANSACTIONS, and returns true if
   * the request should be tried again. A producer continues as soon as its commit or abort is
   * decided, so its next request often arrives early. Waiting here saves the client from polling.
   */
  async #isFree(transactionalId: string, error: number): Promise<boolean> {
    const transactions = this.#shardOf(transactionalId)?.state
    if (error !== CONCURRENT_TRANSACTIONS || transactions === undefined) return false
    await new Promise<void>((resolve) => {
      transactions.whenComplete(transactionalId, COMPLETE_WITHIN_MS, resolve)
    })
    return true
  }

  /** Runs `decide`, and runs it again with a new producer ID if it needs one. */
  async #withProducerId(
    transactionalId: string,
    decide: (
      transactions: Transactions,
      freshId: number | undefined,
    ) => Decision<MaybeProducer, TransactionRecord>,
    isCommit = false,
  ): Promise<ProducerResult> {
    const ask = (freshId: number | undefined): MaybeProducer | Promise<MaybeProducer> => {
      // Mutation test: backup-without-commit-hold
      if (isCommit && this.#commitHold) return this.#commitHold.then(() => ask(freshId))
      const shard = this.#shardOf(transactionalId)
      if (shard === undefined) return errorResult(NOT_COORDINATOR)
      return shard.perform((transactions) => decide(transactions, freshId), errorResult)
    }
    const first = await ask(undefined)
    const isEnding = first !== NEEDS_PRODUCER_ID && first.errorCode === CONCURRENT_TRANSACTIONS
    const isFree = isEnding && (await this.#isFree(transactionalId, first.errorCode))
    const response = isFree ? await ask(undefined) : first
    if (response !== NEEDS_PRODUCER_ID) return response
    const freshId = await this.#deps.producerId()
    if (freshId === undefined) return errorResult(COORDINATOR_NOT_AVAILABLE)
    const second = await ask(freshId)
    return second === NEEDS_PRODUCER_ID ? errorResult(COORDINATOR_NOT_AVAILABLE) : second
  }
}

function errorResult(errorCode: number): ProducerResult {
  return { errorCode, producerId: -1, producerEpoch: -1 }
}

/** Older clients know only INVALID_PRODUCER_EPOCH. */
function fencedAs(errorCode: number, isKnown: boolean): number {
  return errorCode === PRODUCER_FENCED && !isKnown ? INVALID_PRODUCER_EPOCH : errorCode
}
