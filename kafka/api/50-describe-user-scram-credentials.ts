// DescribeUserScramCredentials, v0

import { NONE, RESOURCE_NOT_FOUND } from '../../wire/errors.ts'
import { alterUserScramCredentials } from './51-alter-user-scram-credentials.ts'
import { defineApi } from './define.ts'
import {
  type DescribeUsersRequest,
  type DescribeUsersResponse,
  request,
  response,
} from './messages/50-describe-user-scram-credentials.ts'

export type * from './messages/50-describe-user-scram-credentials.ts'

/**
 * The response on listeners without authentication, which reveals no users. It is not a top-level
 * error, because Kafka's tool also sends this request when it describes user quotas.
 */
function hidden({ users }: DescribeUsersRequest): DescribeUsersResponse {
  const results = [...(users ?? [])].map(({ name: user }) => ({
    user,
    errorCode: RESOURCE_NOT_FOUND,
    errorMessage: 'Users are listed only on listeners that require authentication.',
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
