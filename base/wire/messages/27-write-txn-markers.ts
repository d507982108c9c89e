// WriteTxnMarkers, v1-2: sent by a transaction coordinator to partition leaders, and by
// administrators to abort a hanging transaction (KIP-664)
// v2 transaction version (KIP-890)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  markers: array({
    producerId: int64(),
    producerEpoch: int16(),
    transactionResult: bool(),
    topics: array({ name: string(), partitionIndexes: array(int32()) }),
    coordinatorEpoch: int32(),
    transactionVersion: int8({ since: 2, ignorable: true }),
  }),
})

const response = struct({
  markers: array({
    producerId: int64(),
    topics: array({
      name: string(),
      partitions: array({ partitionIndex: int32(), errorCode: int16() }),
    }),
  }),
})

export type WriteTxnMarkersRequest = Infer<typeof request>
export type WriteTxnMarkersResponse = Written<typeof response>

export const writeTxnMarkers = defineApiSchema({
  key: 27,
  name: 'WriteTxnMarkers',
  versions: [1, 2],
  flexibleSince: 1,
  request,
  response,
})
