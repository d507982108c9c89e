// DescribeUserScramCredentials, v0

import { NONE, RESOURCE_NOT_FOUND } from '../../wire/errors.ts'
import {
  array,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { alterUserScramCredentials } from './51-alter-user-scram-credentials.ts'
import { defineApi } from './define.ts'

const request = struct({ users: array({ name: string() }, { nullable: true }) })

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString(),
  results: array({
    user: string(),
    errorCode: int16(),
    errorMessage: nullableString(),
    credentialInfos: array({ mechanism: int8(), iterations: int32() }),
  }),
})

export type DescribeUsersRequest = Infer<typeof request>
export type DescribeUsersResponse = Written<typeof response>

/**
 * The response on listeners without authentication, which reveals no users. It is not a top-level
 * error, because Kafka's tool also sends this request when it describes user quotas.
 */
function hidden({ users }: DescribeUsersRequest): DescribeUsersResponse {
  const results = [...(users ?? [])].map(({ name: user }) => ({
    user,
    errorCode: RESOURCE_NOT_FOUND,
    errorMessage: 'Users are shown only where clients log in.',
    credentialInfos: [],
  }))
  return { errorCode: NONE, errorMessage: null, results }
}

export const describeUserScramCredentials = defineApi({
  key: 50,
  name: 'DescribeUserScramCredentials',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker, apis }, request) =>
    apis.some(({ key }) => key === alterUserScramCredentials.key)
      ? broker.users.describe(request)
      : hidden(request),
  refuse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    results: [],
  }),
})
