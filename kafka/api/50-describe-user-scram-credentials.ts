// DescribeUserScramCredentials, v0

import { request, response } from '../../wire/messages/50-describe-user-scram-credentials.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/50-describe-user-scram-credentials.ts'

export const describeUserScramCredentials = defineApi({
  key: 50,
  name: 'DescribeUserScramCredentials',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker }, request) => broker.users.describe(request),
  errorResponse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    results: [],
  }),
})
