// DeleteShareGroupOffsets, v0
// KIP-932

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  uuid,
  type Written,
} from '../schema.ts'

const request = struct({
  groupId: string(),
  topics: array({
    topicName: string(),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ default: null }),
  responses: array({
    topicName: string(),
    topicId: uuid(),
    errorCode: int16(),
    errorMessage: nullableString({ default: null }),
  }),
})

export type DeleteShareGroupOffsetsRequest = Infer<typeof request>
export type DeleteShareGroupOffsetsResponse = Written<typeof response>

export const deleteShareGroupOffsets = defineApiSchema({
  key: 92,
  name: 'DeleteShareGroupOffsets',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
