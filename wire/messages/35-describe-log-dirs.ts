/** The request and response schemas of DescribeLogDirs. */
import {
  array,
  bool,
  type Infer,
  int16,
  int32,
  int64,
  string,
  struct,
  type Written,
} from '../schema.ts'

export const request = struct({
  topics: array(
    {
      topic: string(),
      partitions: array(int32()),
    },
    { nullable: true },
  ),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16({ since: 3, ignorable: true }),
  results: array({
    errorCode: int16(),
    logDir: string(),
    topics: array({
      name: string(),
      partitions: array({
        partitionIndex: int32(),
        partitionSize: int64(),
        offsetLag: int64(),
        isFutureKey: bool(),
      }),
    }),
    totalBytes: int64({ since: 4, default: -1, ignorable: true }),
    usableBytes: int64({ since: 4, default: -1, ignorable: true }),
    isCordoned: bool({ since: 5, ignorable: true }),
  }),
})

export type DescribeLogDirsRequest = Infer<typeof request>
export type DescribeLogDirsResponse = Written<typeof response>
