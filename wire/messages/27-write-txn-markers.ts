/** The request and response schemas of WriteTxnMarkers. */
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

export const request = struct({
  markers: array({
    producerId: int64(),
    producerEpoch: int16(),
    transactionResult: bool(),
    topics: array({ name: string(), partitionIndexes: array(int32()) }),
    coordinatorEpoch: int32(),
    transactionVersion: int8({ since: 2, ignorable: true }),
  }),
})

export const response = struct({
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
