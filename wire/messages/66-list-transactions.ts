/** The request and response schemas of ListTransactions. */
import {
  array,
  type Infer,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

export const request = struct({
  stateFilters: array(string()),
  producerIdFilters: array(int64()),
  durationFilter: int64({ since: 1, default: -1 }),
  transactionalIdPattern: nullableString({ since: 2, default: null }),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  unknownStateFilters: array(string()),
  transactionStates: array({
    transactionalId: string(),
    producerId: int64(),
    transactionState: string(),
  }),
})

export type ListTransactionsRequest = Infer<typeof request>
export type ListTransactionsResponse = Written<typeof response>
