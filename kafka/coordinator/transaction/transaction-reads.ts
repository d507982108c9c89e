/** Helpers for DescribeTransactions and ListTransactions (KIP-664). */

import type { Clock } from '../../../base/clock.ts'
import { Slices, walk } from '../../../base/slices.ts'
import { EncodedArray } from '../../../base/wire/encoded-array.ts'
import { NONE, TRANSACTIONAL_ID_NOT_FOUND } from '../../../base/wire/errors.ts'
import type { DescribeTransactionsResponse } from '../../../base/wire/messages/65-describe-transactions.ts'
import {
  type ListTransactionsRequest,
  type ListTransactionsResponse,
  listTransactions,
} from '../../../base/wire/messages/66-list-transactions.ts'
import { STATES, type Transaction, type TransactionState } from './records.ts'

type Described = DescribeTransactionsResponse['transactionStates'][number]

export function describedTransaction(
  transactionalId: string,
  transaction: Transaction | undefined,
): Described {
  if (transaction === undefined || transaction.state === 'Dead') {
    return undescribed(transactionalId, TRANSACTIONAL_ID_NOT_FOUND)
  }
  return {
    errorCode: NONE,
    transactionalId,
    transactionState: transaction.state,
    transactionTimeoutMs: transaction.timeoutMs,
    transactionStartTimeMs: transaction.startedMs,
    producerId: transaction.producerId,
    producerEpoch: transaction.epoch,
    topics: [...transaction.partitions].map(([topic, partitions]) => {
      return { topic, partitions: [...partitions] }
    }),
  }
}

export function undescribed(transactionalId: string, errorCode: number): Described {
  return {
    errorCode,
    transactionalId,
    transactionState: '',
    transactionTimeoutMs: 0,
    transactionStartTimeMs: 0,
    producerId: 0,
    producerEpoch: 0,
    topics: [],
  }
}

const isState = (name: string): name is TransactionState =>
  (STATES as readonly string[]).includes(name)

/** Returns the state filters that are not valid state names. */
export const unknownStates = ({ stateFilters }: Pick<ListTransactionsRequest, 'stateFilters'>) =>
  [...stateFilters].filter((name) => !isState(name))

type Listed = ListTransactionsResponse['transactionStates'][number]

export const transactionListing = (apiVersion: number): EncodedArray<Listed> =>
  new EncodedArray(listTransactions, apiVersion, 'transactionStates')

/** An empty filter matches everything. An unknown state name matches nothing. */
export async function listFilter(
  request: Pick<ListTransactionsRequest, 'stateFilters' | 'producerIdFilters' | 'durationFilter'>,
  clock: Clock,
): Promise<(transaction: Transaction) => boolean> {
  const states = new Set(request.stateFilters)
  const producerIds = new Set<number>()
  await new Slices(clock).finish(walk(request.producerIdFilters, (id) => producerIds.add(id)))
  const nowMs = clock.nowMs()
  const { durationFilter } = request
  return ({ state, producerId, startedMs }) => {
    if (state === 'Dead') return false
    if (states.size > 0 && !states.has(state)) return false
    if (producerIds.size > 0 && !producerIds.has(producerId)) return false
    return durationFilter < 0 || (startedMs >= 0 && nowMs - startedMs > durationFilter)
  }
}
