/**
 * Detects a last stable offset that is stuck. An open transaction may hold it back legitimately
 * until the transaction times out, and only the coordinator knows that timeout. A leader whose last
 * stable offset stalls therefore asks the coordinators about the blocking producer. The offset is
 * stuck if the transaction is overdue, or if no coordinator knows it (a hanging transaction,
 * KIP-664). While a coordinator cannot be asked, `transaction.max.timeout.ms` is the limit.
 */

import type { Clock } from '../../../base/clock.ts'
import type { RpcPeer } from '../../../base/rpc.ts'
import { type Steps, walk } from '../../../base/slices.ts'
import { TRANSACTIONS_TOPIC } from '../../../kafka/coordinator/transaction/records.ts'
import type { TransactionCoordinator } from '../../../kafka/coordinator/transaction/transaction-coordinator.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { willEnd } from '../../../libraries/client/admin/hanging.ts'
import { ownersRequest, ownersResponse } from '../../../proto/codecs.ts'
import type { OpenTransaction, TransactionOwner } from '../../../proto/generated/messages.ts'
import { CLUSTER_OWNERS } from '../../../proto/methods.ts'
import type { Partition } from '../../../replication/partition.ts'
import { coordinatedTransactions } from '../../coordination/transaction-views.ts'
import { type CallRoute, callRoute, unlessFailed } from '../../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../../peers/hello.ts'
import { STALL_MS } from './series.ts'

/** How long an offset stalls before the coordinators are asked, and how often they are asked. */
const ASK_AFTER_MS = 5000
const RESPONSE_TIMEOUT_MS = 2000
const QUERIES_MAX = 5000

export interface OpenTransactionsDeps {
  readonly self: SelfIdentity
  /** The cluster's time, which the coordinator uses for its timestamps. */
  readonly clock: Clock
  readonly coordinator: Pick<TransactionCoordinator, 'unfinished' | 'phase'>
  image(): MetadataImage
  peer(nodeId: number): RpcPeer
}

/** A partition whose last stable offset is below its high watermark. */
export interface Blocked {
  readonly replica: Partition
  readonly offset: number
  readonly sinceMs: number
  /** Undefined until the coordinators have given a conclusive response. */
  owner: TransactionOwner | 'none' | undefined
}

interface Owners {
  readonly owners: readonly TransactionOwner[]
  /** Partitions of `__transaction_state` that were searched. */
  readonly loadedPartitions: readonly number[]
}

export class OpenTransactions {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: OpenTransactionsDeps
  #blocked = new Map<Partition, Blocked>()
  #askAtMs = 0

  constructor(deps: OpenTransactionsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [ownersRequest, ownersResponse], (request) =>
      this.#search(request.transactions),
    )
  }

  *sample(replicas: Iterable<Partition>): Steps<Iterable<Blocked>> {
    const { clock } = this.#deps
    const found = new Map<Partition, Blocked>()
    yield* walk(replicas, (replica) => {
      if (replica.state !== 'leading' || replica.tier.rejectsClients) return
      const offset = replica.lastStableOffset
      if (offset >= replica.highWatermark) return
      // The transaction's marker may be in a corrupt range, which is reported separately. Advising
      // the operator to abort the transaction would be wrong in that case.
      if (replica.log.integrity.holes.some(({ toOffset }) => toOffset > offset)) return
      let blocked = this.#blocked.get(replica)
      if (blocked?.offset !== offset) {
        blocked = { replica, offset, sinceMs: clock.monotonicMs(), owner: undefined }
      }
      found.set(replica, blocked)
    })
    this.#blocked = found
    return found.values()
  }

  /** How long the last stable offset of a partition that this node leads has stalled. */
  blockedMs(replica: Partition): number {
    const blocked = this.#blocked.get(replica)
    const isStalled = blocked !== undefined && blocked.offset === replica.lastStableOffset
    return isStalled ? this.#deps.clock.monotonicMs() - blocked.sinceMs : 0
  }

  /** Asks the coordinators about offsets that have stalled for a while. */
  investigate(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs < this.#askAtMs) return
    const suspects: Blocked[] = []
    const transactions: OpenTransaction[] = []
    for (const blocked of this.#blocked.values()) {
      if (nowMs - blocked.sinceMs < ASK_AFTER_MS || suspects.length === QUERIES_MAX) continue
      const producer = blockingProducer(blocked)
      if (producer === undefined) continue
      suspects.push(blocked)
      const { topic, index: partition } = blocked.replica
      const { producerId, producerEpoch } = producer
      transactions.push({ producerId, producerEpoch, topic, partition })
    }
    if (suspects.length === 0) return
    this.#askAtMs = nowMs + ASK_AFTER_MS
    void this.#findOwners(suspects, transactions)
  }

  /**
   * Asks the coordinators which transaction blocks each partition. A transaction that ends during
   * the call is not misreported as hanging: its coordinator forgets it only after the markers are
   * replicated, and by then the last stable offset has moved and the suspect is discarded.
   */
  async #findOwners(suspects: Blocked[], transactions: OpenTransaction[]): Promise<void> {
    const partitions = this.#deps.image().topics.get(TRANSACTIONS_TOPIC.name)?.partitions ?? []
    const leaders = [...new Set(partitions.map(({ leader }) => leader))].filter((id) => id >= 0)
    const responses = await Promise.all(leaders.map((id) => this.#ask(id, transactions)))
    const searched = new Set(responses.flatMap(({ loadedPartitions }) => loadedPartitions))
    const owners = new Map(responses.flatMap((one) => one.owners).map((one) => [one.index, one]))
    const isConclusive = partitions.every(({ index }) => searched.has(index))
    suspects.forEach((suspect, index) => {
      suspect.owner = owners.get(index) ?? (isConclusive ? 'none' : suspect.owner)
    })
  }

  async #ask(nodeId: number, transactions: OpenTransaction[]): Promise<Owners> {
    const { self, peer } = this.#deps
    if (nodeId === self.nodeId) return this.#search(transactions)
    const request = ownersRequest.encode({ hello: helloOf(self, nodeId), transactions })
    const call = async () =>
      ownersResponse.decode(await peer(nodeId).call(CLUSTER_OWNERS, request, RESPONSE_TIMEOUT_MS))
    return (await unlessFailed(call)) ?? { owners: [], loadedPartitions: [] }
  }

  #search(transactions: readonly OpenTransaction[]): Owners {
    const { coordinator, clock, image } = this.#deps
    const { transactions: known, loadedPartitions } = coordinatedTransactions(coordinator, image())
    const byProducer = new Map(known.flatMap((one) => one.producerIds.map((id) => [id, one])))
    const owners = transactions.flatMap((open, index) => {
      const owner = byProducer.get(open.producerId)
      if (owner === undefined || !willEnd(open, owner)) return []
      const { transactionalId, state, startedMs, timeoutMs, updatedMs } = owner
      const dueMs = state === 'Ongoing' ? startedMs + timeoutMs : updatedMs
      return [{ index, transactionalId, state, isOverdue: clock.nowMs() > dueMs + STALL_MS }]
    })
    return { owners, loadedPartitions }
  }
}

/**
 * Returns the producer whose open transaction holds back the last stable offset. Returns
 * undefined if the transaction has ended and its marker is not replicated yet.
 */
export function blockingProducer({ replica, offset }: Blocked) {
  return replica.log.producers.describeOpen().find(({ currentTransactionStartOffset: start }) => {
    return start >= 0 && start <= offset
  })
}
