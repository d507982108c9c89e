/**
 * Queues the first records of a transaction in a partition until the transaction coordinator
 * confirms that the partition is part of it (KIP-890). Otherwise the partition might never get a
 * marker, and the hanging transaction would block read_committed consumers forever. Later records
 * of the transaction are appended immediately.
 *
 * Invariant, for idempotence: a producer's batches are appended in arrival order. If one is
 * rejected, so are those after it, until it is retried.
 */
import {
  CONCURRENT_TRANSACTIONS,
  NONE,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
} from '../../../base/wire/errors.ts'
import type { PartitionPort } from '../../broker.ts'
import type { Admission, TransactionsPort } from '../../control.ts'

/** A batch that is waiting for verification. */
export interface UnverifiedAppend {
  readonly claim: Admission
  readonly baseSequence: number
  /** Appends the batch if `error` is 0, or else fails it. Returns the error known so far. */
  proceed(error: number): number
}

/**
 * Remembers that the first batch of a transaction was rejected. A log accepts any sequence number
 * from an unknown producer, so this entry keeps later batches from overtaking the first until the
 * log has state for the producer. It no longer applies after a leader change, because the producer
 * may have continued on another node.
 */
interface Rejected {
  readonly leaderEpoch: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly error: number
}

/** Errors that the producer retries. Later batches get OUT_OF_ORDER_SEQUENCE_NUMBER. */
const RETRIABLE: ReadonlySet<number> = new Set([CONCURRENT_TRANSACTIONS, NOT_ENOUGH_REPLICAS])

/** Verification is retried if the transaction ends while the coordinator is being asked. */
const TRIES_MAX = 5
/** Limit on remembered rejections. The oldest are evicted first. */
const REJECTED_MAX = 10_000

export class TransactionalAppends {
  readonly #transactions: Pick<TransactionsPort, 'admit'>
  /** Keyed by partition and producer ID. */
  readonly #unverified = new Map<PartitionPort, Map<number, UnverifiedAppend[]>>()
  /** Keyed by topic ID, partition and producer ID. */
  readonly #rejected = new Map<string, Rejected>()

  constructor(transactions: Pick<TransactionsPort, 'admit'>) {
    this.#transactions = transactions
  }

  /** Returns true if the producer's batch can be appended without asking the coordinator. */
  isOpen(partition: PartitionPort, producerId: number, producerEpoch: number): boolean {
    if (this.#unverified.size > 0 && this.#unverified.get(partition)?.has(producerId) === true)
      return false
    return partition.writes.isInTransaction(producerId, producerEpoch)
  }

  enqueue(partition: PartitionPort, append: UnverifiedAppend): void {
    const { producerId } = append.claim
    const ofPartition = this.#unverified.get(partition) ?? new Map<number, UnverifiedAppend[]>()
    this.#unverified.set(partition, ofPartition)
    const queue = ofPartition.get(producerId)
    if (queue !== undefined) {
      queue.push(append)
      return
    }
    const fresh = [append]
    ofPartition.set(producerId, fresh)
    void this.#serve(partition, producerId, fresh)
  }

  async #serve(
    partition: PartitionPort,
    producerId: number,
    queue: UnverifiedAppend[],
  ): Promise<void> {
    for (let next = queue[0]; next !== undefined; next = queue[0]) {
      const isOpen = partition.writes.isInTransaction(producerId, next.claim.producerEpoch)
      const before = isOpen ? undefined : this.#earlierRejection(partition, next)
      // A new batch must not proceed synchronously, because its response is still being written.
      const verdict = isOpen ? NONE : await (before ?? this.#ask(partition, next.claim))
      // After the coordinator's errors, a producer retries on the same node.
      const error = partition.writes.isReplaced === true ? NOT_LEADER_OR_FOLLOWER : verdict
      queue.shift()
      const outcome = next.proceed(error)
      if (!isOpen && before === undefined) this.#note(partition, next, outcome)
    }
    // Remove the empty queue synchronously, or a batch added to it would never be served.
    const ofPartition = this.#unverified.get(partition)!
    ofPartition.delete(producerId)
    if (ofPartition.size === 0) this.#unverified.delete(partition)
  }

  /** Returns an error code if the batch follows a rejected one, and otherwise undefined. */
  #earlierRejection(
    partition: PartitionPort,
    { claim, baseSequence }: UnverifiedAppend,
  ): number | undefined {
    const refused = this.#rejected.get(keyOf(partition, claim.producerId))
    if (refused?.producerEpoch !== claim.producerEpoch) return undefined
    if (refused.leaderEpoch !== partition.leaderEpoch) return undefined
    if (partition.writes.knowsSequence(claim.producerId)) return undefined
    if (baseSequence <= refused.baseSequence) return undefined
    return RETRIABLE.has(refused.error) ? OUT_OF_ORDER_SEQUENCE_NUMBER : refused.error
  }

  #note(partition: PartitionPort, { claim, baseSequence }: UnverifiedAppend, error: number): void {
    const { producerId, producerEpoch } = claim
    const key = keyOf(partition, producerId)
    this.#rejected.delete(key)
    if (error === NONE || partition.writes.knowsSequence(producerId)) return
    const { leaderEpoch } = partition
    this.#rejected.set(key, { leaderEpoch, producerEpoch, baseSequence, error })
    if (this.#rejected.size <= REJECTED_MAX) return
    this.#rejected.delete(this.#rejected.keys().next().value!)
  }

  async #ask(partition: PartitionPort, claim: Admission): Promise<number> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      if (partition.writes.isReplaced === true) return NOT_LEADER_OR_FOLLOWER
      const marker = partition.writes.lastMarkerOffset(claim.producerId)
      const error = await this.#transactions.admit(claim)
      if (error !== NONE || partition.writes.lastMarkerOffset(claim.producerId) === marker)
        return error
    }
    return NOT_ENOUGH_REPLICAS
  }
}

function keyOf({ topicId, index }: PartitionPort, producerId: number): string {
  return `${topicId}/${index}/${producerId}`
}
