/** Lists, describes and aborts the transactions that coordinators know. */

import { INVALID_TXN_STATE } from '../../../base/wire/errors.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import { describeTransactions } from '../../../base/wire/messages/65-describe-transactions.ts'
import { listTransactions } from '../../../base/wire/messages/66-list-transactions.ts'
import type { Infer } from '../../../base/wire/schema.ts'
import { check } from '../errors.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'
import type { TransactionDescription, TransactionListing } from './types.ts'

type State = Infer<typeof describeTransactions.response>['transactionStates'][number]

/** The last version of InitProducerId without two-phase commit. */
const INIT_VERSION = 4

/** Returns the transactional IDs that one node coordinates. It makes one attempt. */
export async function transactionsOfNode(
  requests: AdminRequests,
  nodeId: number,
  filter: { readonly producerIds?: readonly number[]; readonly openForMs?: number | undefined },
): Promise<TransactionListing[]> {
  const { producerIds: producerIdFilters = [], openForMs: durationFilter = -1 } = filter
  const body = { stateFilters: [], producerIdFilters, durationFilter }
  const response = await requests.send({ to: { nodeId }, api: listTransactions, body })
  return succeeded(response, `transactions of node ${nodeId}`).transactionStates.map((one) => {
    const { transactionalId, transactionState: state, producerId } = one
    return { transactionalId, state, producerId, coordinator: nodeId }
  })
}

export function describeTransaction(
  requests: AdminRequests,
  transactionalId: string,
): Promise<TransactionDescription> {
  const body = { transactionalIds: [transactionalId] }
  return ask(requests, { to: { transactionalId }, api: describeTransactions, body }, (response) =>
    descriptionOf(succeeded(response.transactionStates[0], transactionalId)),
  )
}

export function descriptionOf(state: State): TransactionDescription {
  const { transactionalId, producerId, producerEpoch, transactionStartTimeMs } = state
  return {
    transactionalId,
    state: state.transactionState,
    producerId,
    producerEpoch,
    startedAtMs: transactionStartTimeMs > 0 ? transactionStartTimeMs : null,
    timeoutMs: state.transactionTimeoutMs,
    partitions: state.topics.flatMap(({ topic, partitions }) =>
      partitions.map((partition) => ({ topic, partition })),
    ),
  }
}

/**
 * Aborts an open transaction by taking over its transactional ID, which fences the producer. Throws
 * INVALID_TXN_STATE if none is open, or if the open one did not start at `startedAtMs`.
 */
export async function abortTransaction(
  requests: AdminRequests,
  transactionalId: string,
  startedAtMs?: number | null,
): Promise<void> {
  const now = await describeTransaction(requests, transactionalId)
  const isOpen = now.state === 'Ongoing'
  if (startedAtMs !== undefined && (!isOpen || now.startedAtMs !== startedAtMs)) {
    const ended = `the transaction of ${transactionalId} has ended in the meantime`
    check(INVALID_TXN_STATE, `${ended}; nothing was aborted`)
  }
  if (!isOpen) {
    check(
      INVALID_TXN_STATE,
      `${transactionalId} has no open transaction; its state is ${now.state}`,
    )
  }
  const body = { transactionalId, transactionTimeoutMs: now.timeoutMs, isAdministrative: true }
  const to = { transactionalId }
  const request = { to, api: initProducerId, body, newestVersion: INIT_VERSION, isChange: true }
  // The coordinator responds with CONCURRENT_TRANSACTIONS until the markers are written.
  await requests.retried(async () => {
    succeeded(await requests.send(request), `failed to abort transaction ${transactionalId}`)
  })
}
