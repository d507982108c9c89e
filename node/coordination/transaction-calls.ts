/**
 * Transaction calls between nodes. A partition leader asks the coordinator whether the partition
 * belongs to a transaction, and the coordinator sends the commit or abort markers to the leaders.
 *
 * Invariants:
 * - A marker is retried until it is written, its partition is deleted, or another coordinator takes
 *   over.
 * - A marker that arrives late is not written, because it could end the next transaction.
 * - A coordinator adds only partitions that are in its metadata, so a partition that is missing
 *   when the marker is due has been deleted.
 */

import { Backoff } from '../../base/backoff.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { RpcError, type RpcPeer } from '../../base/rpc.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import {
  CONCURRENT_TRANSACTIONS,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  errorName,
  INVALID_PRODUCER_EPOCH,
  INVALID_TOPIC_EXCEPTION,
  INVALID_TXN_STATE,
  LEADER_NOT_AVAILABLE,
  NETWORK_EXCEPTION,
  NONE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  PRODUCER_FENCED,
  TRANSACTION_ABORTABLE,
} from '../../base/wire/errors.ts'
import type { AddedTransaction } from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '../../base/wire/messages/27-write-txn-markers.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import { addPartitionsToTxn } from '../../kafka/api/24-add-partitions-to-txn.ts'
import { writeTxnMarkers } from '../../kafka/api/27-write-txn-markers.ts'
import type { Api } from '../../kafka/api/define.ts'
import type { Admission } from '../../kafka/control.ts'
import { ScheduledTask, Timers } from '../../kafka/coordinator/timers.ts'
import type { MarkerWriter, TransactionEnd } from '../../kafka/coordinator/transaction/options.ts'
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import {
  decodeRequest,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  ForwardError,
} from '../../kafka/forward.ts'
import { ProtocolError, transactRequest, transactResponse } from '../../proto/codecs.ts'
import type { Hello, TransactRequest } from '../../proto/generated/messages.ts'
import { CLUSTER_TRANSACT } from '../../proto/methods.ts'
import { type CallRoute, callRoute } from '../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../peers/hello.ts'
import type { Partitions } from '../replicas/partitions.ts'

const RESPOND_WITHIN_MS = 10_000
const RETRY_FIRST_MS = 20
const RETRY_MAX_MS = 1000
/** A marker that has been failing for this long is reported. Failovers take less time. */
const STALLED_AFTER_MS = 30_000
/** Maximum markers per call. The rest wait for the next call. */
const MARKERS_MAX = 2000
const NO_ORDER = { sequence: 0, leaderEpochs: [] }

export interface TransactionCallsDeps {
  readonly self: SelfIdentity
  readonly clock: Clock
  readonly logger: Logger
  readonly partitions: Pick<Partitions, 'topic' | 'leader'>
  peer(nodeId: number): RpcPeer
  /** Returns the cluster's `odradek.version`. */
  level(): number
  /** Calls this node's transaction coordinator. */
  addPartitions(transaction: AddedTransaction): Promise<number>
  /** Writes markers to this node's partitions. */
  writeMarkers(request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse>
}

interface PendingEnd {
  readonly end: TransactionEnd
  readonly isWanted: () => boolean
  readonly done: () => void
  remaining: number
}

/** A marker that has yet to be written to one partition. */
interface PendingMarker {
  readonly ending: PendingEnd
  readonly topic: string
  readonly index: number
  /** The epoch of the leader to which the marker is sent. */
  leaderEpoch: number
  /** Undefined until a call has failed. */
  backoff?: Backoff
  /** Monotonic time of the first failure. */
  failingSinceMs?: number
}

/** A call to a coordinator that is sent once the present request has been handled. */
interface PendingCall {
  readonly transactions: AddedTransaction[]
  readonly reply: Promise<Infer<typeof addPartitionsToTxn.response> | undefined>
}

export class TransactionCalls implements MarkerWriter {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  failed = 0
  readonly #deps: TransactionCallsDeps
  readonly #stalled = new Set<PendingMarker>()
  /** Markers waiting for the next call, by node. A node has an entry while a call is in flight. */
  readonly #waiting = new Map<number, PendingMarker[]>()
  /** Keyed by transactional ID. */
  readonly #asking = new Map<string, PendingCall>()
  readonly #timers: Timers
  #sequence = 0
  /** The latest marker call received from each node. */
  readonly #newest = new Map<
    number,
    { readonly incarnationId: string; readonly sequence: number }
  >()

  constructor(deps: TransactionCallsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [transactRequest, transactResponse], (request, caller) =>
      this.#answer(request, caller),
    )
    this.#timers = new Timers(deps.clock)
  }

  close(): void {
    this.#timers.close()
  }

  get stalled(): number {
    return this.#stalled.size
  }

  /** Verifies or adds a partition with the transaction's coordinator; see TransactionsPort. */
  async admit(admission: Admission): Promise<number> {
    const { transactionalId, producerId, producerEpoch, topic, partition, adds } = admission
    const { knowsAbortable = adds } = admission
    const topics = [{ name: topic, partitions: [partition] }]
    const transaction = { transactionalId, producerId, producerEpoch, verifyOnly: !adds, topics }
    const error = await this.#ask(transaction)
    switch (error) {
      case TRANSACTION_ABORTABLE:
        return knowsAbortable ? error : INVALID_TXN_STATE
      // Not all clients retry these errors, but all retry NOT_ENOUGH_REPLICAS on the same node.
      case CONCURRENT_TRANSACTIONS:
        return adds ? error : NOT_ENOUGH_REPLICAS
      case PRODUCER_FENCED: // not valid in a Produce response
        return INVALID_PRODUCER_EPOCH
      case COORDINATOR_LOAD_IN_PROGRESS:
      case COORDINATOR_NOT_AVAILABLE:
      case NOT_COORDINATOR:
      case NETWORK_EXCEPTION:
        return NOT_ENOUGH_REPLICAS
      default:
        return error
    }
  }

  async #ask(transaction: AddedTransaction): Promise<number> {
    const { partitions, self } = this.#deps
    const topic = partitions.topic(TRANSACTIONS_TOPIC.name)
    if (topic === undefined) return COORDINATOR_NOT_AVAILABLE
    const index = partitionOf(transaction.transactionalId, topic.partitionCount)
    const { leaderId } = partitions.leader(topic, index)
    if (leaderId === self.nodeId) return this.#deps.addPartitions(transaction)
    if (leaderId < 0) return COORDINATOR_NOT_AVAILABLE
    const { transactions, reply } = this.#nextCall(leaderId, transaction.transactionalId)
    const at = transactions.push(transaction) - 1
    const results = (await reply)?.resultsByTransaction[at]?.topicResults[0]?.resultsByPartition
    return results?.[0]?.partitionErrorCode ?? NETWORK_EXCEPTION
  }

  /**
   * The partitions of one Produce request share a call. Different transactions do not, because the
   * response would wait for the slowest of them.
   */
  #nextCall(nodeId: number, transactionalId: string): PendingCall {
    let call = this.#asking.get(transactionalId)
    if (call === undefined) {
      const transactions: AddedTransaction[] = []
      const reply = Promise.resolve().then(() => {
        this.#asking.delete(transactionalId)
        return this.#call(nodeId, addPartitionsToTxn, { transactions })
      })
      call = { transactions, reply }
      this.#asking.set(transactionalId, call)
    }
    return call
  }

  write(end: TransactionEnd, isWanted: () => boolean, done: () => void): void {
    const ending: PendingEnd = { end, isWanted, done, remaining: 1 }
    for (const [topic, indexes] of end.partitions) {
      for (const index of indexes) {
        ending.remaining++
        this.#enqueue({ ending, topic, index, leaderEpoch: -1 })
      }
    }
    this.#settle(ending)
  }

  #settle(ending: PendingEnd): void {
    ending.remaining--
    if (ending.remaining === 0 && ending.isWanted()) ending.done()
  }

  #enqueue(marker: PendingMarker): void {
    const { partitions } = this.#deps
    const topic = partitions.topic(marker.topic)
    if (topic === undefined || marker.index >= topic.partitionCount) {
      this.#finish(marker) // the partition was deleted
      return
    }
    const { leaderId, leaderEpoch } = partitions.leader(topic, marker.index)
    if (leaderId < 0) {
      this.#retryLater(marker, LEADER_NOT_AVAILABLE)
      return
    }
    marker.leaderEpoch = leaderEpoch
    const waiting = this.#waiting.get(leaderId)
    if (waiting !== undefined) {
      waiting.push(marker)
      return
    }
    this.#waiting.set(leaderId, [marker])
    void this.#serve(leaderId)
  }

  #finish(marker: PendingMarker): void {
    this.#stalled.delete(marker)
    this.#settle(marker.ending)
  }

  #isWanted(marker: PendingMarker): boolean {
    if (marker.ending.isWanted()) return true
    this.#stalled.delete(marker)
    return false
  }

  /**
   * Gives up on a marker for a topic that does not accept transactional records, where there is no
   * transaction to end. Earlier releases let a producer add such a topic to its transaction.
   */
  #skip(marker: PendingMarker, errorCode: number): void {
    this.failed++
    this.#deps.logger.warn('Skipping a transaction marker for a topic that cannot hold one', {
      event: 'transaction.marker_skipped',
      ...logFields(marker, errorCode),
    })
    this.#finish(marker)
  }

  /**
   * Schedules another attempt. There is no retry limit, because giving up would leave the
   * transaction open in the partition.
   */
  #retryLater(marker: PendingMarker, errorCode: number): void {
    const { clock, logger } = this.#deps
    marker.failingSinceMs ??= clock.monotonicMs()
    const failingMs = clock.monotonicMs() - marker.failingSinceMs
    if (failingMs >= STALLED_AFTER_MS && !this.#stalled.has(marker)) {
      this.#stalled.add(marker)
      this.failed++
      logger.warn('Failed to write a transaction marker; still retrying', {
        event: 'transaction.marker_stalled',
        ...logFields(marker, errorCode),
      })
    }
    marker.backoff ??= new Backoff(RETRY_FIRST_MS, RETRY_MAX_MS)
    const again = new ScheduledTask(() => {
      if (this.#isWanted(marker)) this.#enqueue(marker)
    })
    this.#timers.set(again, marker.backoff.next())
  }

  /** Keeps one call in flight per node, and batches the markers that arrive in the meantime. */
  async #serve(nodeId: number): Promise<void> {
    await Promise.resolve() // let all markers of a transaction join the first call
    for (;;) {
      const waiting = this.#waiting.get(nodeId)!
      const now = waiting.splice(0, MARKERS_MAX).filter((marker) => this.#isWanted(marker))
      if (now.length === 0 && waiting.length === 0) {
        this.#waiting.delete(nodeId)
        return
      }
      if (now.length > 0) await this.#send(nodeId, now)
    }
  }

  async #send(nodeId: number, markers: readonly PendingMarker[]): Promise<void> {
    const { self, writeMarkers } = this.#deps
    const request = { markers: markers.map(markerOf) }
    const reply =
      nodeId === self.nodeId
        ? await writeMarkers(request)
        : await this.#call(nodeId, writeTxnMarkers, request, {
            sequence: ++this.#sequence,
            leaderEpochs: markers.map(({ leaderEpoch }) => leaderEpoch),
          })
    markers.forEach((marker, i) => {
      const errorCode = reply?.markers[i]?.topics[0]?.partitions[0]?.errorCode ?? NETWORK_EXCEPTION
      // INVALID_PRODUCER_EPOCH means that the producer has already written to the partition in a
      // later epoch, so this transaction has ended.
      if (errorCode === NONE || errorCode === INVALID_PRODUCER_EPOCH) this.#finish(marker)
      else if (errorCode === INVALID_TOPIC_EXCEPTION) this.#skip(marker, errorCode)
      else this.#retryLater(marker, errorCode)
    })
  }

  /** Returns undefined if the node does not respond. */
  async #call<Q extends Struct, S extends Struct>(
    nodeId: number,
    api: Api<Q, S>,
    request: Written<Q>,
    order: Pick<TransactRequest, 'sequence' | 'leaderEpochs'> = NO_ORDER,
  ): Promise<Infer<S> | undefined> {
    const { self, peer, logger } = this.#deps
    try {
      const hello = helloOf(self, nodeId)
      const encoded = encodeRequest(api, request, this.#deps.level())
      const bytes = transactRequest.encode({ hello, request: encoded, ...order })
      const reply = await peer(nodeId).call(CLUSTER_TRANSACT, bytes, RESPOND_WITHIN_MS)
      return decodeResponse(api, transactResponse.decode(reply).response as Buffer)
    } catch (error) {
      const isOfPeer = error instanceof ProtocolError || error instanceof ForwardError
      if (!(error instanceof RpcError) && !isOfPeer) throw error
      const { message } = error
      logger.debug('A node did not respond to a transaction request', {
        event: 'transaction.call_failed',
        node: nodeId,
        error: message,
      })
      return undefined
    }
  }

  async #answer({ request, sequence, leaderEpochs }: TransactRequest, caller: Hello) {
    // Mutation test: accept-late-marker
    if (sequence > 0 && this.#isLate(caller, sequence)) {
      throw new RpcError('denied', 'a newer marker request has already arrived')
    }
    try {
      return { response: await this.#handle(request as Buffer, leaderEpochs) }
    } catch (error) {
      if (error instanceof ForwardError) throw new RpcError('denied', error.message)
      throw error
    }
  }

  #isLate({ nodeId, incarnationId }: Hello, sequence: number): boolean {
    const newest = this.#newest.get(nodeId)
    if (newest?.incarnationId === incarnationId && sequence <= newest.sequence) return true
    this.#newest.set(nodeId, { incarnationId, sequence })
    return false
  }

  async #handle(bytes: Buffer, leaderEpochs: readonly number[]): Promise<Buffer> {
    const { api, version, request } = decodeRequest(bytes)
    if (api.key === writeTxnMarkers.key) {
      const response = await this.#writeMarkers(request as WriteTxnMarkersRequest, leaderEpochs)
      return encodeResponse(writeTxnMarkers, version, response)
    }
    if (api.key !== addPartitionsToTxn.key) {
      throw new ForwardError(
        'unsupported',
        `${api.name} is not a transaction request between nodes`,
      )
    }
    const { transactions } = request as { transactions: readonly AddedTransaction[] }
    const resultsByTransaction = await Promise.all(
      transactions.map(async (one) => {
        const partitionErrorCode = this.#isKnown(one)
          ? await this.#deps.addPartitions(one)
          : COORDINATOR_NOT_AVAILABLE
        const topicResults = one.topics.map(({ name, partitions }) => {
          const results = partitions.map((partitionIndex) => ({
            partitionIndex,
            partitionErrorCode,
          }))
          return { name, resultsByPartition: results }
        })
        return { transactionalId: one.transactionalId, topicResults }
      }),
    )
    const response = { errorCode: NONE, resultsByTransaction }
    return encodeResponse(addPartitionsToTxn, version, response)
  }

  /** Rejects markers for partitions whose leader epoch differs from the one they were sent for. */
  async #writeMarkers(
    { markers }: WriteTxnMarkersRequest,
    leaderEpochs: readonly number[],
  ): Promise<WriteTxnMarkersResponse> {
    const { partitions, writeMarkers } = this.#deps
    const isMoved = markers.map(({ topics }, i) => {
      const [{ name, partitionIndexes } = NO_PLACE] = topics
      const topic = partitions.topic(name)
      if (topic === undefined || leaderEpochs[i] === undefined) return false
      // Mutation test: accept-old-leader-marker
      return partitions.leader(topic, partitionIndexes[0] ?? -1).leaderEpoch !== leaderEpochs[i]
    })
    const written = await writeMarkers({ markers: markers.filter((_, i) => !isMoved[i]) })
    const results = written.markers.values()
    return {
      markers: markers.map((one, i) => (isMoved[i] ? notLeaderResult(one) : results.next().value!)),
    }
  }

  /** Whether all partitions exist in the local metadata, which may be older than the caller's. */
  #isKnown({ topics }: AddedTransaction): boolean {
    return topics.every(({ name, partitions }) => {
      const count = this.#deps.partitions.topic(name)?.partitionCount ?? 0
      return partitions.every((index) => index < count)
    })
  }
}

const NO_PLACE = { name: '', partitionIndexes: [] }

function notLeaderResult({ producerId, topics }: WriteTxnMarkersRequest['markers'][number]) {
  const rejected = topics.map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((partitionIndex) => {
      return { partitionIndex, errorCode: NOT_LEADER_OR_FOLLOWER }
    }),
  }))
  return { producerId, topics: rejected }
}

function logFields({ ending, topic, index }: PendingMarker, errorCode: number) {
  const { transactionalId, producerId } = ending.end
  return { transactionalId, producerId, topic, partition: index, error: errorName(errorCode) }
}

function markerOf({
  ending,
  topic,
  index,
}: PendingMarker): WriteTxnMarkersRequest['markers'][number] {
  const { producerId, producerEpoch, coordinatorEpoch, isCommit, version } = ending.end
  return {
    producerId,
    producerEpoch,
    coordinatorEpoch,
    transactionResult: isCommit,
    transactionVersion: version,
    topics: [{ name: topic, partitionIndexes: [index] }],
  }
}
