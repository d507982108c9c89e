/** The request and response schemas of DeleteShareGroupOffsets. */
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

export const request = struct({
  groupId: string(),
  topics: array({
    topicName: string(),
  }),
})

export const response = struct({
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
