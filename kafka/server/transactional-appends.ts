/**
 * The first records of a transaction in a partition wait until the coordinator of the transactional
 * id has said that the partition takes part: else nobody would tell it how the transaction ended, and
 * readers would wait for ever (KIP-890). Once they are in the log, more of them are appended at once.
 *
 * Invariant: the batches of one producer are appended in the order in which they came; when one is
 * refused, those behind it are too, until it has come again.
 */
import {
  CONCURRENT_TRANSACTIONS,
  NONE,
  NOT_ENOUGH_REPLICAS,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
} from '../../wire/errors.ts'
import type { PartitionPort } from '../broker.ts'
import type { Admission, TransactionsPort } from '../control.ts'

/** One batch that waits. */
export interface HeldAppend {
  readonly claim: Admission
  readonly baseSequence: number
  /** 0: append it now. Returns the error of the answer, as far as it is known. */
  proceed(error: number): number
}

/**
 * A rejected first batch of a transaction. A log accepts any sequence number from a producer that
 * it does not know, so until it does, this entry keeps later batches from overtaking the first. It
 * is void after a leader change, because the producer may have continued on another node.
 */
interface Refused {
  readonly leaderEpoch: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly error: number
}

/** The batch comes again: those behind it have to wait for that, and are told so. */
const PASSING: ReadonlySet<number> = new Set([CONCURRENT_TRANSACTIONS, NOT_ENOUGH_REPLICAS])

/** The transaction may end, and the next begin, while its coordinator is asked. */
const TRIES_MAX = 5
/** Producers that never came again are forgotten, the oldest first. */
const REFUSED_MAX = 10_000

export class TransactionalAppends {
  readonly #transactions: Pick<TransactionsPort, 'admit'>
  /** By partition and producer id. */
  readonly #held = new Map<PartitionPort, Map<number, HeldAppend[]>>()
  /** By topic id, partition and producer id. */
  readonly #refused = new Map<string, Refused>()

  constructor(transactions: Pick<TransactionsPort, 'admit'>) {
    this.#transactions = transactions
  }

  /** May a batch of the producer be appended without a question? */
  isOpen(partition: PartitionPort, producerId: number, producerEpoch: number): boolean {
    if (this.#held.size > 0 && this.#held.get(partition)?.has(producerId) === true) return false
    return partition.isInTransaction(producerId, producerEpoch)
  }

  hold(partition: PartitionPort, append: HeldAppend): void {
    const { producerId } = append.claim
    const ofPartition = this.#held.get(partition) ?? new Map<number, HeldAppend[]>()
    this.#held.set(partition, ofPartition)
    const queue = ofPartition.get(producerId)
    if (queue !== undefined) {
      queue.push(append)
      return
    }
    const fresh = [append]
    ofPartition.set(producerId, fresh)
    void this.#serve(partition, producerId, fresh)
  }

  async #serve(partition: PartitionPort, producerId: number, queue: HeldAppend[]): Promise<void> {
    for (let next = queue[0]; next !== undefined; next = queue[0]) {
      const isOpen = partition.isInTransaction(producerId, next.claim.producerEpoch)
      const before = isOpen ? undefined : this.#refusedBefore(partition, next)
      // Never in the step in which it came: its answer is not begun yet.
      const error = isOpen ? NONE : await (before ?? this.#ask(partition, next.claim))
      queue.shift()
      const outcome = next.proceed(error)
      if (!isOpen && before === undefined) this.#note(partition, next, outcome)
    }
    // In the same step: nobody would serve what comes into an empty queue.
    const ofPartition = this.#held.get(partition)!
    ofPartition.delete(producerId)
    if (ofPartition.size === 0) this.#held.delete(partition)
  }

  /** The error of a batch that is behind one that was refused. */
  #refusedBefore(
    partition: PartitionPort,
    { claim, baseSequence }: HeldAppend,
  ): number | undefined {
    const refused = this.#refused.get(keyOf(partition, claim.producerId))
    if (refused?.producerEpoch !== claim.producerEpoch) return undefined
    if (refused.leaderEpoch !== partition.leaderEpoch) return undefined
    if (partition.hasProducer(claim.producerId)) return undefined
    if (baseSequence <= refused.baseSequence) return undefined
    return PASSING.has(refused.error) ? OUT_OF_ORDER_SEQUENCE_NUMBER : refused.error
  }

  #note(partition: PartitionPort, { claim, baseSequence }: HeldAppend, error: number): void {
    const { producerId, producerEpoch } = claim
    const key = keyOf(partition, producerId)
    this.#refused.delete(key)
    if (error === NONE || partition.hasProducer(producerId)) return
    const { leaderEpoch } = partition
    this.#refused.set(key, { leaderEpoch, producerEpoch, baseSequence, error })
    if (this.#refused.size <= REFUSED_MAX) return
    this.#refused.delete(this.#refused.keys().next().value!)
  }

  async #ask(partition: PartitionPort, claim: Admission): Promise<number> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const marker = partition.lastMarkerOffset(claim.producerId)
      const error = await this.#transactions.admit(claim)
      if (error !== NONE || partition.lastMarkerOffset(claim.producerId) === marker) return error
    }
    return NOT_ENOUGH_REPLICAS
  }
}

function keyOf({ topicId, index }: PartitionPort, producerId: number): string {
  return `${topicId}/${index}/${producerId}`
}
