// AlterUserScramCredentials, v0

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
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

const request = struct({
  deletions: array({ name: string(), mechanism: int8() }),
  upsertions: array({
    name: string(),
    mechanism: int8(),
    iterations: int32(),
    salt: bytes(),
    saltedPassword: bytes(),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({ user: string(), errorCode: int16(), errorMessage: nullableString() }),
})

export type AlterUsersRequest = Infer<typeof request>
export type AlterUsersResponse = Written<typeof response>

export const alterUserScramCredentials = defineApiSchema({
  key: 51,
  name: 'AlterUserScramCredentials',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
