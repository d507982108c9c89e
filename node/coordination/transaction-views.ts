/** The transactions that this node coordinates, as health checks and the HTTP API read them. */
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import type { TransactionCoordinator } from '../../kafka/coordinator/transaction/transaction-coordinator.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import { type AtCoordinator, UNFINISHED_STATES } from '../../libraries/client/admin/hanging.ts'

export interface UnfinishedTransaction extends AtCoordinator {
  readonly transactionalId: string
  readonly startedMs: number
  readonly updatedMs: number
  readonly timeoutMs: number
}

export interface CoordinatedTransactions {
  readonly transactions: readonly UnfinishedTransaction[]
  /** The partitions of `__transaction_state` whose transactions are included. */
  readonly loadedPartitions: number[]
}

export function coordinatedTransactions(
  coordinator: Pick<TransactionCoordinator, 'unfinished' | 'phase'>,
  image: MetadataImage,
): CoordinatedTransactions {
  const transactions: UnfinishedTransaction[] = []
  for (const [transactionalId, transaction] of coordinator.unfinished()) {
    const { producerId, previousProducerId, state, startedMs, updatedMs, timeoutMs } = transaction
    if (!UNFINISHED_STATES.includes(state)) continue
    transactions.push({
      transactionalId,
      state,
      startedMs,
      updatedMs,
      timeoutMs,
      producerIds: [producerId, previousProducerId],
      producerEpoch: transaction.epoch,
      partitions: [...transaction.partitions].flatMap(([topic, indexes]) =>
        [...indexes].map((partition) => ({ topic, partition })),
      ),
    })
  }
  const loadedPartitions = (image.topics.get(TRANSACTIONS_TOPIC.name)?.partitions ?? [])
    .map(({ index }) => index)
    .filter((index) => coordinator.phase(index) === 'active')
  return { transactions, loadedPartitions }
}
