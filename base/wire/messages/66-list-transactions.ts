// ListTransactions, v0-2 (KIP-664)
// v1 duration filter; v2 transactional ID pattern (KIP-1152)

import { FORWARD_BYTES_MAX } from '../../size-limits.ts'
import { defineApiSchema } from '../api-schema.ts'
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

const request = struct({
  stateFilters: array(string()),
  producerIdFilters: array(int64(), { lengthMax: FORWARD_BYTES_MAX / 8 }),
  durationFilter: int64({ since: 1, default: -1 }),
  transactionalIdPattern: nullableString({ since: 2, default: null }),
})

const response = struct({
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

export const listTransactions = defineApiSchema({
  key: 66,
  name: 'ListTransactions',
  versions: [0, 2],
  flexibleSince: 0,
  request,
  response,
})
