// AddPartitionsToTxn, v0-5
// v2 PRODUCER_FENCED; v3 flexible; v4 batched transactions and verification (KIP-890), sent only by
// brokers; v5 TRANSACTION_ABORTABLE

import { defineApiSchema } from '../api-schema.ts'
import { array, bool, type Infer, int16, int32, int64, string, struct } from '../schema.ts'

const partitionResults = {
  name: string(),
  resultsByPartition: array({
    partitionIndex: int32(),
    partitionErrorCode: int16(),
  }),
}

const request = struct({
  transactions: array(
    {
      transactionalId: string(),
      producerId: int64(),
      producerEpoch: int16(),
      verifyOnly: bool(),
      topics: array({ name: string(), partitions: array(int32()) }),
    },
    { since: 4 },
  ),
  v3AndBelowTransactionalId: string({ until: 3 }),
  v3AndBelowProducerId: int64({ until: 3 }),
  v3AndBelowProducerEpoch: int16({ until: 3 }),
  v3AndBelowTopics: array({ name: string(), partitions: array(int32()) }, { until: 3 }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16({ since: 4, ignorable: true }),
  resultsByTransaction: array(
    { transactionalId: string(), topicResults: array(partitionResults) },
    { since: 4 },
  ),
  resultsByTopicV3AndBelow: array(partitionResults, { until: 3 }),
})

export type AddPartitionsToTxnRequest = Infer<typeof request>
export type AddedTransaction = AddPartitionsToTxnRequest['transactions'][number]

export const addPartitionsToTxn = defineApiSchema({
  key: 24,
  name: 'AddPartitionsToTxn',
  versions: [0, 5],
  flexibleSince: 3,
  request,
  response,
})
