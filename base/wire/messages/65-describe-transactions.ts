// DescribeTransactions, v0 (KIP-664)

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
import { array, type Infer, int16, int32, int64, string, struct, type Written } from '../schema.ts'

const request = struct({
  transactionalIds: array(string(), { lengthMax: ELEMENTS_MAX }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  transactionStates: array({
    errorCode: int16(),
    transactionalId: string(),
    transactionState: string(),
    transactionTimeoutMs: int32(),
    transactionStartTimeMs: int64(),
    producerId: int64(),
    producerEpoch: int16(),
    topics: array({ topic: string(), partitions: array(int32()) }),
  }),
})

export type DescribeTransactionsRequest = Infer<typeof request>
export type DescribeTransactionsResponse = Written<typeof response>

export const describeTransactions = defineApiSchema({
  key: 65,
  name: 'DescribeTransactions',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
