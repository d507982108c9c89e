// DescribeUserScramCredentials, v0

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  bytes,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

/** Our own tag. A salt is no secret, because SCRAM sends it to anyone who names its user. */
const SALT_TAG = 10_000

const request = struct({
  users: array({ name: string() }, { nullable: true }),
  includeSalts: bool({ tag: SALT_TAG }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString(),
  results: array({
    user: string(),
    errorCode: int16(),
    errorMessage: nullableString(),
    credentialInfos: array({
      mechanism: int8(),
      iterations: int32(),
      salt: bytes({ tag: SALT_TAG }),
    }),
  }),
})

export type DescribeUsersRequest = Infer<typeof request>
export type DescribeUsersResponse = Written<typeof response>

export const describeUserScramCredentials = defineApiSchema({
  key: 50,
  name: 'DescribeUserScramCredentials',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
