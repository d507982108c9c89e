/** The request and response schemas of OffsetDelete. */
import { array, type Infer, int16, int32, string, struct, type Written } from '../schema.ts'

export const request = struct({
  groupId: string(),
  topics: array({
    name: string(),
    partitions: array({
      partitionIndex: int32(),
    }),
  }),
})

export const response = struct({
  errorCode: int16(),
  throttleTimeMs: int32({ default: 0, ignorable: true }),
  topics: array({
    name: string(),
    partitions: array({
      partitionIndex: int32(),
      errorCode: int16(),
    }),
  }),
})

export type OffsetDeleteRequest = Infer<typeof request>
export type OffsetDeleteResponse = Written<typeof response>
